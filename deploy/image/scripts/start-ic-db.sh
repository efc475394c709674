#!/bin/bash
# ovn-ic-server: the two databases that joined clusters share. With the argument `ready`: whether both are served here.
#
# NODE_IPS   addresses of all members, comma separated; more than one makes a Raft cluster
# POD_IP     this member's address among them; POD_IPS: every address to listen on
# TS_NUM     how many transit switches there are
# ENABLE_SSL, ELECTION_TIMER (ms), IC_NB_PORT (6645), IC_SB_PORT (6646), PROBE_PORT
# shellcheck disable=SC2317,SC2329  # keeper.sh calls the functions
set -uo pipefail
umask 077
cd "$(dirname "$0")" || exit 1
ME=${POD_IP:?POD_IP must name the address of this member}
NODE_IPS=${NODE_IPS:-$ME}
. ./keeper.sh
. ./databases.sh
TLS_DIR=${TLS_DIR:-/var/run/ic-tls}
TLS=()

# The functions get _ic_nb or _ic_sb, so that files and sockets have the names that OVN's tools expect.
client_port() { if [ "$1" = _ic_nb ]; then echo "${IC_NB_PORT:-6645}"; else echo "${IC_SB_PORT:-6646}"; fi; }
socket_of() { echo "unix:$RUN_DIR/ovn$1_db.sock"; }

[ "${1:-}" != ready ] || exec ./probes.py interconnect ready
if [ "$PROTOCOL" = ssl ]; then
  for file in ca.crt tls.crt tls.key; do
    [ -r "$TLS_DIR/$file" ] && continue
    log "$TLS_DIR/$file cannot be read: the Secret ovn-ic-server-tls needs ca.crt, tls.crt and tls.key"
    exit 1
  done
  TLS=("--private-key=$TLS_DIR/tls.key" "--certificate=$TLS_DIR/tls.crt" "--ca-cert=$TLS_DIR/ca.crt")
fi
mkdir -p "$DB_DIR" "$RUN_DIR"

prepare() { # prepare DATABASE READ_ONLY
  local address remotes
  remotes="\"p$(socket_of "$1")\":{}"
  rm -f "$RUN_DIR/ovn$1_db".{ctl,sock,caught-up}
  databases prepare "ic-${1#_ic_}" "${LIVED:--}" || return 1
  for address in $(tr , ' ' <<<"${POD_IPS:-$ME}"); do
    remotes+=",\"p$PROTOCOL:$(client_port "$1"):$(bracket "$address")\":{\"read-only\":$2,\"inactivity-probe\":30000}"
  done
  echo "{\"remotes\":{$remotes},\"databases\":{\"$DB_DIR/ovn$1_db.db\":{}}}" >"$RUN_DIR/ovn$1_db.json"
}
serve() { exec ovsdb-server "${LOGGING[@]}" "${TLS[@]}" --unixctl="$RUN_DIR/ovn$1_db.ctl" --config-file="$RUN_DIR/ovn$1_db.json"; }
settle() { await "$RUN_DIR $2" test -S "$RUN_DIR/ovn$1_db.sock" && databases settle "ic-${1#_ic_}" "$2"; } # false if its server ended
orderly() { ovs-appctl -T 3 -t "$RUN_DIR/ovn$1_db.ctl" exit >/dev/null 2>&1 || kill -TERM "$2" 2>/dev/null; }

transit_switches() { # ts, ts1, … with Kube-OVN's blocks. One that has addresses keeps them; those beyond TS_NUM go
  local ctl=(ovn-ic-nbctl --no-leader-only -t 10 --db="$(socket_of _ic_nb)") index name words=(init)
  for ((index = 0; index < 16; index++)); do
    name=ts${index#0}
    if ((index < ${TS_NUM:-1})); then
      words+=(-- --may-exist ts-add "$name" -- add Transit_Switch "$name" external_ids)
      words+=("subnet=\"169.254.$((100 + index)).0/24,fe80:a9fe:$(printf %x $((100 + index)))::/112\"")
    else words+=(-- --if-exists ts-del "$name"); fi
  done
  "${ctl[@]}" "${words[@]}"
}

# Other clusters only read the northbound database: they cannot add or remove transit switches, which become switches in every cluster.
prepare_nb() { prepare _ic_nb true; }
prepare_sb() { prepare _ic_sb false; }
run_nb() { serve _ic_nb; }
run_sb() { serve _ic_sb; }
started_nb() {
  settle _ic_nb "$1" || return
  until transit_switches; do
    kill -0 "$1" 2>/dev/null || return
    sleep 1
  done
  touch "$RUN_DIR/ovn_ic_nb_db.caught-up"
}
started_sb() { settle _ic_sb "$1" && touch "$RUN_DIR/ovn_ic_sb_db.caught-up"; }
stop_nb() { orderly _ic_nb "$1"; }
stop_sb() { orderly _ic_sb "$1"; }
run_probes() { exec ./probes.py interconnect serve "$PROBE_PORT"; }
stop_probes() { kill -TERM "$1" 2>/dev/null; }

keepers=()
for name in nb sb ${PROBE_PORT:+probes}; do
  keep "$name" &
  keepers+=($!)
done
trap 'trap "" TERM INT; kill -TERM "${keepers[@]}" 2>/dev/null; wait "${keepers[@]}"; exit 0' TERM INT
wait -n "${keepers[@]}"
log "a keeper ended, which must not happen; ending the container"
exit 1
