#!/bin/bash
# ovn-reader: a relay (ovsdb-server(1)) of both databases of the ovn-central on this node, through which nobody can write.
#
# A server trusts one authority on all its ports. This one has an authority of its own, so the key of its clients opens no other server.
# Their locks and their load stay here, too.
#
# POD_IP     this node's address; POD_IPS: every address to listen on
# ENABLE_SSL, ENABLE_BIND_LOCAL_IP (true), PROBE_PORT
# shellcheck disable=SC2317,SC2329  # keeper.sh calls the functions
set -uo pipefail
umask 077
cd "$(dirname "$0")" || exit 1
ME=${POD_IP:?POD_IP must name the address of this node}
. ./keeper.sh
export RUN_DIR=${RUN_DIR:-/tmp/reader}
CENTRAL_DIR=${CENTRAL_DIR:-/run/ovn}
TLS_DIR=${TLS_DIR:-/var/run/tls}
PORT=10675
TLS=()
if [ "$PROTOCOL" = ssl ]; then
  for file in cacert cert key; do
    [ -r "$TLS_DIR/$file" ] && continue
    log "ENABLE_SSL is true, but $TLS_DIR/$file cannot be read: the Secret kube-ovn-reader-tls needs cacert, cert and key"
    exit 1
  done
  TLS=("--private-key=$TLS_DIR/key" "--certificate=$TLS_DIR/cert" "--ca-cert=$TLS_DIR/cacert")
fi
mkdir -p "$RUN_DIR"

relay_of() { echo "{\"service-model\":\"relay\",\"source\":{\"unix:$CENTRAL_DIR/ovn$1_db.sock\":{}}}"; } # relay_of nb|sb
prepare_reader() {
  local address remotes="" databases
  for address in $(listen_on); do
    remotes+=",\"p$PROTOCOL:$PORT:$(bracket "$address")\":{\"read-only\":true,\"inactivity-probe\":180000}"
  done
  databases="\"OVN_Northbound\":$(relay_of nb),\"OVN_Southbound\":$(relay_of sb)"
  rm -f "$RUN_DIR/reader.ctl"
  echo "{\"remotes\":{${remotes#,}},\"databases\":{$databases}}" >"$RUN_DIR/reader.json"
}
run_reader() {
  use_jemalloc
  exec ovsdb-server "${LOGGING[@]}" "${TLS[@]}" --unixctl="$RUN_DIR/reader.ctl" --config-file="$RUN_DIR/reader.json"
}
stop_reader() { kill -TERM "$1" 2>/dev/null; }
run_probes() { exec ./probes.py reader serve "$PROBE_PORT"; }
stop_probes() { kill -TERM "$1" 2>/dev/null; }

keepers=()
for name in reader ${PROBE_PORT:+probes}; do
  keep "$name" &
  keepers+=($!)
done
trap 'trap "" TERM INT; kill -TERM "${keepers[@]}" 2>/dev/null; wait "${keepers[@]}"; exit 0' TERM INT
wait -n "${keepers[@]}"
log "a keeper ended, which must not happen; ending the container"
exit 1
