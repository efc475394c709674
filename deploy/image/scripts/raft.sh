# shellcheck shell=bash
# Sourced by start-db.sh and start-ic-db.sh: which database file a member starts with. What NB holds is rendered again from the API, and SB from NB,
# so a file that no server can read is put aside, never mended by hand.
DB_DIR=${DB_DIR:-/etc/ovn}
RUN_DIR=${RUN_DIR:-/run/ovn}
SCHEMA_DIR=${SCHEMA_DIR:-/usr/share/ovn}

. "$(dirname "${BASH_SOURCE[0]}")/schema.sh"

NO_CLUSTER=00000000-0000-0000-0000-000000000000

schema_of() { if [ "$1" = nb ]; then echo OVN_Northbound; else echo OVN_Southbound; fi; }
client_port() { if [ "$1" = nb ]; then echo 6641; else echo 6642; fi; }
raft_port() { if [ "$1" = nb ]; then echo 6643; else echo 6644; fi; }
raft_address() { echo "$PROTOCOL:$(bracket "$2"):$(raft_port "$1")"; } # raft_address nb|sb ADDRESS
others() {
  local address
  for address in "${MEMBERS[@]}"; do [ "$address" = "$ME" ] || echo "$address"; done
}
members_before() { # those that come before this one in NODE_IPS
  local address
  for address in "${MEMBERS[@]}"; do
    [ "$address" != "$ME" ] || break
    echo "$address"
  done
}
is_own_address() { # is_own_address nb|sb RAFT_ADDRESS: with any protocol. Kube-OVN puts IPv4 addresses in brackets too
  local address=${2#*:}
  [ "${address//[][]/}" = "$ME:$(raft_port "$1")" ]
}
schema_file() { echo "$SCHEMA_DIR/ovn-$1.ovsschema"; }

ASIDE="" BACKUPS=5 # the last one's name; how many are kept of each database
name_backup() { ASIDE=$1.backup-$(date -u +%Y%m%d%H%M%S-%N); }
drop_old_backups() { # drop_old_backups FILE
  local old
  find "$(dirname "$1")" -maxdepth 1 -name "$(basename "$1").backup-[0-9]*-[0-9]*" | sort | head -n "-$BACKUPS" | while read -r old; do rm -f "$old"; done
}
archive() { # archive FILE REASON
  name_backup "$1"
  mv "$1" "$ASIDE" || return 1
  rm -f "$(dirname "$1")/.$(basename "$1").~lock~"
  log "$2: kept as $ASIDE"
  drop_old_backups "$1"
}

database_of() { # database_of nb|sb ADDRESS: the row of the database in that member's _Server, or nothing if it does not answer
  local port schema
  port=$(client_port "$1")
  schema=$(schema_of "$1")
  ovsdb-client "${TLS[@]}" -t 3 query "$PROTOCOL:$(bracket "$2"):$port" \
    "[\"_Server\",{\"op\":\"select\",\"table\":\"Database\",\"where\":[[\"name\",\"==\",\"$schema\"]],\"columns\":[\"cid\",\"connected\",\"index\",\"leader\",\"model\"]}]" 2>/dev/null
}
in_cluster() { [[ $1 == *'"cid":["uuid",'* && $1 != *"$NO_CLUSTER"* ]]; } # in_cluster ROW: a member that waits to join does not know its cluster yet
cluster_elsewhere() { # cluster_elsewhere nb|sb -> none | alone: a member has a database that is no cluster's | leaderless | led
  local address row state=none
  for address in $(others); do
    row=$(database_of "$1" "$address") || continue
    if [[ $row == *'"model":"standalone"'* ]]; then
      [ $state = leaderless ] || state=alone
    elif ! in_cluster "$row"; then
      continue
    elif [[ $row == *'"connected":true'* ]]; then
      echo led
      return
    else
      state=leaderless
    fi
  done
  echo $state
}
waits() { # waits nb|sb ADDRESS: that member is there, and waits for a cluster that it can join
  local row
  row=$(database_of "$1" "$2") && [[ $row == *'"model":"clustered"'* ]] && ! in_cluster "$row"
}
all_wait() { # all_wait nb|sb "ADDRESS…"
  local address
  for address in $2; do waits "$1" "$address" || return 1; done
}

index_in() { [[ $1 =~ \"index\":([0-9]+) ]] && echo "${BASH_REMATCH[1]}" || echo 0; } # index_in ROW: how far that member's log is applied
catch_up() { # catch_up nb|sb PID: returns when this member has what the others had just now; false if its server, which is PID, ended
  local address index name wanted=0
  for address in $(others); do
    index=$(index_in "$(database_of "$1" "$address")")
    ((index <= wanted)) || wanted=$index
  done
  ((wanted > 0)) || return 0
  name=$(schema_of "$1")
  local reached="\"where\":[[\"name\",\"==\",\"$name\"],[\"index\",\">=\",$wanted]],\"columns\":[\"name\"],\"until\":\"==\",\"rows\":[{\"name\":\"$name\"}]"
  until [ "$(ovsdb-client transact "unix:$RUN_DIR/ovn$1_db.sock" "[\"_Server\",{\"op\":\"wait\",\"table\":\"Database\",$reached}]" 2>/dev/null)" = '[{}]' ]; do
    kill -0 "$2" 2>/dev/null || return 1
    nap 1
  done
}

broken() { # broken FILE: no server can start with it
  if ovsdb-tool db-is-clustered "$1" 2>/dev/null; then ! ovsdb-tool check-cluster "$1" >/dev/null 2>&1
  elif ovsdb-tool db-is-standalone "$1" 2>/dev/null; then ! ovsdb-tool query "$1" "[\"$(ovsdb-tool db-name "$1")\"]" >/dev/null 2>&1
  else true; fi
}

has_room() { # has_room nb|sb: twice what probes.py asks for
  local status=0
  head -c 2M /dev/zero 2>/dev/null >"$DB_DIR/.room-$1" || { status=1 && log "$1: waiting until $DB_DIR has room"; }
  rm -f "$DB_DIR/.room-$1"
  return $status
}
prepare_db() { # prepare_db nb|sb
  local file=$DB_DIR/ovn${1}_db.db
  ((${#MEMBERS[@]} == 1)) || has_room "$1" || return 1
  rm -f "$RUN_DIR/ovn$1_db.placeholder"
  if [ -e "$file" ] && [ ! -s "$file" ]; then archive "$file" "$file is empty"; fi
  if [ -e "$file" ] && ! ovsdb-tool db-name "$file" >/dev/null 2>&1; then archive "$file" "$file is not a database"; fi
  # a server that ended at once may have met damage further inside
  if [ -e "$file" ] && ((${LIVED:-9} < 2)) && broken "$file"; then archive "$file" "$file is damaged"; fi
  if ((${#MEMBERS[@]} == 1)); then single "$1" "$file"; else member "$1" "$file"; fi
}

make_standalone() { archive "$1" "$2" && ovsdb-tool cluster-to-standalone "$1" "$ASIDE"; } # make_standalone FILE REASON

single() { # one member: a standalone file
  if [ ! -e "$2" ]; then
    ovsdb-tool create "$2" "$(schema_file "$1")"
    return
  fi
  if ovsdb-tool db-is-clustered "$2"; then # there were more members
    make_standalone "$2" "one member is left, its file becomes a standalone one" || return 1
  fi
  convert_file "$1" "$2"
}

member() { # one of several members: a Raft file
  local contents own address alone="" rejoining="" remote=()
  contents=$(schema_file "$1")
  own=$(raft_address "$1" "$ME")
  if [ -e "$2.leaving" ]; then # see move_to_tls
    [ ! -e "$2" ] || archive "$2" "this member joins again, with TLS" || return 1
    rejoining=yes
  fi
  if [ -e "$2" ] && ovsdb-tool db-is-clustered "$2"; then
    address=$(ovsdb-tool db-local-address "$2")
    if is_own_address "$1" "$address" && [[ $PROTOCOL == ssl || $address == tcp:* ]]; then return 0
    elif ! ovsdb-tool db-cid "$2" >/dev/null 2>&1; then rm -f "$2" # it never joined, and has no data
    else make_standalone "$2" "its member had the address $address, this one has $own" || return 1; fi
  fi
  [ ! -e "$2" ] || alone=yes
  if [ -n "$alone" ] || [ "$ME" = "${MEMBERS[0]}" ]; then
    case $(cluster_elsewhere "$1") in
    none)
      if [ -z "$alone" ]; then
        if all_wait "$1" "$(others)"; then create_cluster "$1" "$2" "$contents"; else create_placeholder "$1" "$2"; fi
        return
      elif all_wait "$1" "$(members_before)"; then
        archive "$2" "there are ${#MEMBERS[@]} members now, the standalone file becomes a Raft one" && create_cluster "$1" "$2" "$ASIDE"
        return
      else
        log "$1: waiting for $(members_before | xargs), which may have a cluster"
        return 1
      fi
      ;;
    leaderless)
      log "$1: the other members have a cluster without a leader; waiting, for a second cluster beside it would lose theirs"
      return 1
      ;;
    esac
  fi
  [ -z "$alone" ] || archive "$2" "another member has the database, this one joins it" || return 1
  for address in $(others); do remote+=("$(raft_address "$1" "$address")"); done
  # after TLS was turned on, the others may still have their Raft addresses without it
  [ -z "$rejoining" ] || remote+=("${remote[@]/#ssl:/tcp:}")
  log "$1: joining by ${remote[*]}"
  ovsdb-tool join-cluster "$2" "$(schema_of "$1")" "$own" "${remote[@]}"
}
create_cluster() { # create_cluster nb|sb FILE CONTENTS
  log "$1: no other member has a cluster: creating it"
  ovsdb-tool --election-timer="${ELECTION_TIMER:-5000}" create-cluster "$2" "$3" "$(raft_address "$1" "$ME")"
}
# A member that does not answer may have the data. Meanwhile the first one serves a database that joins nobody, which tells the others that it has
# none. It must not speak Raft yet: they would remember its server ID, and ignore the one that it gets when it creates the cluster.
create_placeholder() { # create_placeholder nb|sb FILE
  log "$1: waiting for all of $(others | xargs): an empty cluster is created only if none of them has data"
  ovsdb-tool join-cluster "$2" "$(schema_of "$1")" "unix:$RUN_DIR/ovn$1_db.placeholder" "unix:$RUN_DIR/nobody"
}
placeholder_is_done() { # placeholder_is_done nb|sb: its server has to restart, to create the cluster or to join one
  [ -S "$RUN_DIR/ovn$1_db.placeholder" ] && { all_wait "$1" "$(others)" || [ "$(cluster_elsewhere "$1")" != none ]; }
}

servers() { # servers nb|sb -> a line for each server of the cluster: ID ADDRESS self|other
  ovs-appctl -T 5 -t "$RUN_DIR/ovn$1_db.ctl" cluster/status "$(schema_of "$1")" |
    sed -En 's/^ +(\w+) \(\w+ at ([^)]+)\) \(self\).*/\1 \2 self/p; t; s/^ +(\w+) \(\w+ at ([^)]+)\).*/\1 \2 other/p'
}
is_replaced() { # is_replaced nb|sb RAFT_ADDRESS: it is not in NODE_IPS, and does not answer. One that answers may have a newer list
  local address=${2#*:}
  address=${address%:*} address=${address//[][]/}
  [[ ,$NODE_IPS, != *,$address,* ]] && ! database_of "$1" "$address" >/dev/null
}
# These would count towards the majority for ever: a dead member that was replaced, and this one's identity from before it lost its file.
forget_former_members() { # forget_former_members nb|sb
  ((${#MEMBERS[@]} > 1)) || return 0
  local id address who
  while read -r id address who; do
    [ "$who" = other ] && { is_own_address "$1" "$address" || is_replaced "$1" "$address"; } || continue
    log "$1: removing the former member $id at $address"
    ovs-appctl -T 10 -t "$RUN_DIR/ovn$1_db.ctl" cluster/kick "$(schema_of "$1")" "$id"
  done < <(servers "$1")
}

# The protocol is part of a member's Raft address, which cannot change. So after TLS was turned on, the members keep their cluster without it
# until all of them have the keys. Then they leave and join again, one after the other.
is_next_for_tls() { # is_next_for_tls nb|sb
  local known address
  known=$(servers "$1" | tr -d '[]')
  (($(wc -l <<<"$known") == ${#MEMBERS[@]})) || return 1
  for address in $(members_before); do [[ $known == *" ssl:$address:$(raft_port "$1") "* ]] || return 1; done
  for address in $(others); do [[ $(database_of "$1" "$address") == *'"connected":true'* ]] || return 1; done
}
move_to_tls() { # move_to_tls nb|sb PID: ends the server, which is PID, when it has left the cluster
  rm -f "$DB_DIR/ovn$1_db.db.leaving" # it has joined
  [ "$PROTOCOL" = ssl ] && ((${#MEMBERS[@]} > 1)) && servers "$1" | grep -q ' tcp:.* self$' || return 0
  log "$1: Raft goes on without TLS until all members have it"
  until is_next_for_tls "$1"; do
    nap 2
    kill -0 "$2" 2>/dev/null || return 1
  done
  touch "$DB_DIR/ovn$1_db.db.leaving" && ovs-appctl -T 10 -t "$RUN_DIR/ovn$1_db.ctl" cluster/leave "$(schema_of "$1")" || return 1
  ovsdb-client -t 60 wait "unix:$RUN_DIR/ovn$1_db.sock" "$(schema_of "$1")" removed
  "stop_$1" "$2"
}
