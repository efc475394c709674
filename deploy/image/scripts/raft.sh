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

prepare_db() { # prepare_db nb|sb
  local file=$DB_DIR/ovn${1}_db.db
  if [ -e "$file" ] && [ ! -s "$file" ]; then archive "$file" "$file is empty"; fi
  if [ -e "$file" ] && ! ovsdb-tool db-name "$file" >/dev/null 2>&1; then archive "$file" "$file is not a database"; fi
  # a server that ended at once may have met damage further inside
  if [ -e "$file" ] && ((${LIVED:-9} < 2)) && broken "$file"; then archive "$file" "$file is damaged"; fi
  if ((${#MEMBERS[@]} == 1)); then single "$1" "$file"; else member "$1" "$file"; fi
}

single() { # one member: a standalone file
  if [ ! -e "$2" ]; then
    ovsdb-tool create "$2" "$(schema_file "$1")"
    return
  fi
  if ovsdb-tool db-is-clustered "$2"; then # there were more members
    archive "$2" "one member is left, its file becomes a standalone one" || return 1
    ovsdb-tool cluster-to-standalone "$2" "$ASIDE" || return 1
  fi
  convert_file "$1" "$2"
}

member() { # one of several members: a Raft file
  local contents own alone=""
  contents=$(schema_file "$1")
  own=$(raft_address "$1" "$ME")
  if [ -e "$2" ]; then
    if ovsdb-tool db-is-standalone "$2"; then alone=yes # there was one member: maybe this one
    elif [ "$(ovsdb-tool db-local-address "$2")" = "$own" ]; then return 0
    else archive "$2" "its member had the address $(ovsdb-tool db-local-address "$2"), this one has $own" || return 1; fi
  fi
  if [ -n "$alone" ] || [ "$ME" = "${MEMBERS[0]}" ]; then
    case $(cluster_elsewhere "$1") in
    none)
      # The first member creates the cluster, but for one that the others have let go first, because it alone had the database.
      if [ "$ME" = "${MEMBERS[0]}" ] || waits "$1" "${MEMBERS[0]}"; then
        if [ -n "$alone" ]; then
          archive "$2" "there are ${#MEMBERS[@]} members now, the standalone file becomes a Raft one" || return 1
          contents=$ASIDE
        fi
        log "$1: no other member has a cluster: creating it"
        ovsdb-tool --election-timer="${ELECTION_TIMER:-5000}" create-cluster "$2" "$contents" "$own"
        return
      fi
      log "$1: waiting for the first member, ${MEMBERS[0]}, which may have a cluster"
      return 1
      ;;
    leaderless)
      log "$1: the other members have a cluster without a leader; waiting, for a second cluster beside it would lose theirs"
      return 1
      ;;
    esac
  fi
  [ -z "$alone" ] || archive "$2" "another member has the database, this one joins it" || return 1
  local address remote=()
  for address in $(others); do remote+=("$(raft_address "$1" "$address")"); done
  log "$1: joining by ${remote[*]}"
  ovsdb-tool join-cluster "$2" "$(schema_of "$1")" "$own" "${remote[@]}"
}

# A member that lost its file joins under a new identity; the old one would count towards the majority for ever.
forget_former_self() { # forget_former_self nb|sb
  ((${#MEMBERS[@]} > 1)) || return 0
  local control=$RUN_DIR/ovn${1}_db.ctl schema line id
  schema=$(schema_of "$1")
  while read -r line; do
    [[ $line == *" at $(raft_address "$1" "$ME"))"* && $line != *"(self)"* ]] || continue
    id=${line%% *}
    log "$1: removing this member's former identity $id"
    ovs-appctl -T 10 -t "$control" cluster/kick "$schema" "$id"
  done < <(ovs-appctl -T 5 -t "$control" cluster/status "$schema")
}
