#!/bin/bash
# ovn-central: the northbound and southbound databases, northd, and `ovnloom central` beside them. With ENABLE_SSL also `nodes`, by which nodes reach
# the southbound database, and `signer`, which signs their certificates.
#
# NODE_IPS   addresses of all members, comma separated; more than one makes a Raft cluster
# POD_IP     this member's address among them; POD_IPS: every address to listen on
# ENABLE_SSL, ENABLE_BIND_LOCAL_IP (true), NB_PROBE_INTERVAL, SB_PROBE_INTERVAL (ms), OVN_NORTHD_PROBE_INTERVAL (ms),
# OVN_NORTHD_N_THREADS, ELECTION_TIMER (ms), PROBE_PORT, EXTRA_RELAYS (0)
set -uo pipefail
umask 007 # kube-ovn-monitor speaks to the sockets, and has no more of root than the group
cd "$(dirname "$0")" || exit 1
ME=${POD_IP:?POD_IP must name the address of this member}
NODE_IPS=${NODE_IPS:-$ME}
. ./keeper.sh
. ./databases.sh
. ./nodes.sh
TLS_DIR=${TLS_DIR:-/var/run/tls}
TLS=()
need() { # need FOLDER SECRET FILE…
  local file
  for file in "${@:3}"; do
    [ -r "$1/$file" ] || {
      log "ENABLE_SSL is true, but $1/$file cannot be read: is the Secret $2 there, with ${*:3}?"
      exit 1
    }
  done
}
if [ "$PROTOCOL" = ssl ]; then
  need "$TLS_DIR" kube-ovn-tls cacert cert key
  need "$NODE_CA_DIR" kube-ovn-node-ca ca.crt ca.key tls.crt tls.key
  TLS=("--private-key=$TLS_DIR/key" "--certificate=$TLS_DIR/cert" "--ca-cert=$TLS_DIR/cacert")
fi
[[ ,$NODE_IPS, == *,$ME,* ]] || {
  log "this member's address $ME is not in NODE_IPS=$NODE_IPS: set MASTER_NODES of the chart to the addresses of the nodes labelled kube-ovn/role=master"
  exit 1
}
mkdir -p "$DB_DIR" "$RUN_DIR"

# Where to listen is this member's own affair, so it stands in a local database beside the replicated one. Other members read in it which schema
# this one's image has.
local_config() { # local_config nb|sb PORT PROBE_MS
  local file=$RUN_DIR/local-$1.db address schema operations="" names="" n=0
  schema=$(ovsdb-tool schema-version "$SCHEMA_DIR/ovn-$1.ovsschema") || return 1
  for address in $(listen_on); do
    operations+="{\"op\":\"insert\",\"table\":\"Connection\",\"uuid-name\":\"c$n\",\"row\":{\"target\":\"p$PROTOCOL:$2:$(bracket "$address")\",\"inactivity_probe\":$3,\"external_ids\":[\"map\",[[\"schema\",\"$schema\"]]]}},"
    names+=",[\"named-uuid\",\"c$n\"]"
    n=$((n + 1))
  done
  rm -f "$file" "$file"~* "$RUN_DIR/.local-$1.db.~lock~"
  ovsdb-tool create "$file" /usr/share/openvswitch/local-config.ovsschema &&
    ovsdb-tool transact "$file" "[\"Local_Config\",$operations{\"op\":\"insert\",\"table\":\"Config\",\"row\":{\"connections\":[\"set\",[${names#,}]]}}]" >/dev/null
}

server() { # server nb|sb
  use_jemalloc
  exec ovsdb-server "${LOGGING[@]}" "${TLS[@]}" --pidfile="$RUN_DIR/ovn$1_db.pid" --overwrite-pidfile --unixctl="$RUN_DIR/ovn$1_db.ctl" \
    --remote=punix:"$RUN_DIR/ovn$1_db.sock" --remote=db:Local_Config,Config,connections "$DB_DIR/ovn$1_db.db" "$RUN_DIR/local-$1.db"
}
orderly() { ovs-appctl -T 3 -t "$RUN_DIR/$1" exit >/dev/null 2>&1 || kill -TERM "$2" 2>/dev/null; } # a Raft leader hands over first

fresh() { rm -f "$RUN_DIR/ovn$1_db.ctl" "$RUN_DIR/ovn$1_db.sock" "$RUN_DIR/ovn$1_db.caught-up" "$RUN_DIR/ovn$1_db.next"; } # what a killed server left answers nobody
prepare_nb() { fresh nb && databases prepare nb "${LIVED:--}" && local_config nb 6641 "${NB_PROBE_INTERVAL:-180000}"; }
prepare_sb() { fresh sb && databases prepare sb "${LIVED:--}" && local_config sb 6642 "${SB_PROBE_INTERVAL:-60000}"; }
run_nb() { log_to ovn/ovsdb-server-nb && server nb; }
run_sb() { log_to ovn/ovsdb-server-sb && server sb; }
started_nb() { settle nb "$1" && nb_options && databases move-to-tls nb "$1"; }
started_sb() { settle sb "$1" && sb_init && databases move-to-tls sb "$1"; }
sb_init() { until ovn-sbctl --no-leader-only -t 60 --db="unix:$RUN_DIR/ovnsb_db.sock" init; do sleep 1; done; }
stop_nb() { orderly ovnnb_db.ctl "$1"; }
stop_sb() { orderly ovnsb_db.ctl "$1"; }

# A small database beside the real one: kube-ovn-monitor writes there, to see whether the disk takes what this server writes. Raft members keep a full
# disk to themselves, and in OVN's own databases any such row would make ovn-northd compute everything anew.
add_probe() {
  local file=$DB_DIR/ovn$1_probe.db
  [ -s "$file" ] || ovsdb-tool create "$file" <(echo '{"name":"Probe","version":"1.0.0","tables":{"Probe":{"columns":{"written":{"type":"integer"}},"isRoot":true}}}')
  ovs-appctl -t "$RUN_DIR/ovn$1_db.ctl" ovsdb-server/add-db "$file" >/dev/null || rm -f "$file" # damaged: the next start makes another
}
ask_when_there() { # ask_when_there DAEMON PID COMMAND…: false if it ended instead
  until await "$RUN_DIR $2" test -S "$RUN_DIR/$1.ctl" && ovs-appctl -t "$RUN_DIR/$1.ctl" "${@:3}" >/dev/null 2>&1; do
    kill -0 "$2" 2>/dev/null || return 1
    nap 1
  done
}
settle() { # settle nb|sb PID: false if the server ended
  ask_when_there "ovn$1_db" "$2" ovsdb-server/memory-trim-on-compaction on || return 1
  add_probe "$1"
  databases settle "$1" "$2" && touch "$RUN_DIR/ovn$1_db.caught-up" # readiness asks for it: the next member may be taken down
}
# With the backoff, northd rests as long as its last run took. Under churn that makes batches, which cost it and all nodes hardly more than one change.
nb_options() { # any member may write: a follower passes it on; writing what is there already changes nothing
  local nb=(ovn-nbctl --no-leader-only -t 60 --db="unix:$RUN_DIR/ovnnb_db.sock")
  until "${nb[@]}" init && "${nb[@]}" set NB_Global . options:use_logical_dp_groups=true options:northd-backoff-interval-ms=200 \
    options:northd_probe_interval="${OVN_NORTHD_PROBE_INTERVAL:-5000}" \
    options:bfd-min-rx=400 options:bfd-mult=4; do sleep 1; done # ms, packets: a gateway that is silent for longer is dead. A switch restarts in 1.1 s
}

# Kube-OVN's rows rely on its patches of OVN. Until the controller has replaced them, the flows that its northd wrote stay as they are.
router_ownership() { # router_ownership -> inherited: all are Kube-OVN's | own | unknown: the database does not answer, for example during an election
  local ids
  if ! ids=$(ovn-nbctl --no-leader-only -t 10 --db="unix:$RUN_DIR/ovnnb_db.sock" --bare --columns=external_ids list Logical_Router 2>/dev/null); then echo unknown
  elif [[ $ids == *vendor=kube-ovn* && $ids != *ovnloom=* ]]; then echo inherited
  else echo own; fi
}
await_takeover() { # await_takeover PID: false if northd, which is PID, ended
  local logged=""
  while kill -0 "$1" 2>/dev/null; do
    case $(router_ownership) in
    own) return 0 ;;
    unknown) log "ovn-northd stays paused: the northbound database does not answer"; nap 1 ;;
    inherited)
      [ -n "$logged" ] || log "ovn-northd is paused until kube-ovn-controller has taken over the rows of Kube-OVN"
      logged=yes
      grep -qm1 ovnloom= < <(ovsdb-client -t 60 monitor "unix:$RUN_DIR/ovnnb_db.sock" OVN_Northbound Logical_Router external_ids 2>/dev/null)
      ;;
    esac
  done
  return 1
}
prepare_northd() { # at the start of the pod: northd would wait out a back-off of a second
  await "$RUN_DIR" test -S "$RUN_DIR/ovnnb_db.sock" -a -S "$RUN_DIR/ovnsb_db.sock" || return 1
  paused=()
  if ((${#MEMBERS[@]} > 1)) || [ "$(router_ownership)" != own ]; then paused=(--dry-run); fi
}
run_northd() {
  local nb sb
  if ((${#MEMBERS[@]} == 1)); then nb=unix:$RUN_DIR/ovnnb_db.sock sb=unix:$RUN_DIR/ovnsb_db.sock; else nb=$(remotes 6641) sb=$(remotes 6642); fi
  log_to ovn/ovn-northd
  use_jemalloc
  exec ovn-northd "${paused[@]}" "${LOGGING[@]}" "${TLS[@]}" --pidfile="$RUN_DIR/ovn-northd.pid" --overwrite-pidfile --unixctl="$RUN_DIR/ovn-northd.ctl" \
    --ovnnb-db="$nb" --ovnsb-db="$sb" --n-threads="${OVN_NORTHD_N_THREADS:-1}"
}
slow_down() { # slow_down PID FILE: up to OVN 26.03.2, a paused northd takes a whole CPU. While FILE is there it gets a tenth, enough to answer probes
  nap 1
  while [ -e "$2" ] && kill -STOP "$1" 2>/dev/null; do
    nap 0.9
    kill -CONT "$1" 2>/dev/null
    nap 0.1
  done
}
started_northd() {
  ((${#paused[@]})) || return 0
  local waiting=$RUN_DIR/ovn-northd.$1.waiting ended=""
  touch "$waiting"
  slow_down "$1" "$waiting" &
  databases await-schema nb "$1" && databases await-schema sb "$1" && await_takeover "$1" || ended=yes
  rm -f "$waiting"
  [ -n "$ended" ] || ask_when_there ovn-northd "$1" resume # its successor has the same socket, and must stay paused
}
stop_northd() { ovs-appctl -T 3 -t "$RUN_DIR/ovn-northd.ctl" exit >/dev/null 2>&1 || kill -TERM "$1" 2>/dev/null; }
run_central() {
  local roles=()
  [ "$PROTOCOL" = tcp ] || roles=(--roles)
  exec ovnloom central --nb "unix:$RUN_DIR/ovnnb_db.sock" --sb "unix:$RUN_DIR/ovnsb_db.sock" --northd "$RUN_DIR/ovn-northd.ctl" "${roles[@]}"
}
stop_central() { kill -TERM "$1" 2>/dev/null; }
run_probes() { RUN_DIR=$RUN_DIR exec ./probes.py central serve "$PROBE_PORT"; }
stop_probes() { kill -TERM "$1" 2>/dev/null; }

find "$RUN_DIR" -mindepth 1 -delete # the folder is the node's: the pod before this one may have had other daemons
declare -A keeper=()
daemons=(nb sb northd)
[ "$PROTOCOL" = tcp ] || daemons+=(nodes)
[ -z "${PROBE_PORT:-}" ] || daemons+=(probes)
if [ -n "${POD_NAME:-}" ]; then # outside Kubernetes there is nothing to label, and nobody who asks
  daemons+=(central)
  [ "$PROTOCOL" = tcp ] || daemons+=(signer)
fi
for name in "${daemons[@]}"; do
  keep "$name" &
  keeper[$name]=$!
done
for port in "${RELAY_PORTS[@]}"; do
  relay=nodes-$port relay_port=$port keep nodes &
  keeper[$port]=$!
done
stop() {
  trap '' TERM INT
  for name in probes signer central "${RELAY_PORTS[@]}" nodes northd sb nb; do # readers before what they read
    [ -n "${keeper[$name]:-}" ] || continue
    kill -TERM "${keeper[$name]}" 2>/dev/null
    wait "${keeper[$name]}"
  done
  exit 0
}
trap stop TERM INT
wait -n "${keeper[@]}"
log "a keeper ended, which must not happen; ending the container"
exit 1
