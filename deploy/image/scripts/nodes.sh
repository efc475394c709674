# shellcheck shell=bash
# Sourced by start-db.sh: how nodes reach the southbound database when there is TLS, or EXTRA_RELAYS.
#
# The databases' own servers trust one authority, that of the control plane (TLS_DIR), on all their ports, the Raft ones too. Nodes have certificates of
# another authority (NODE_CA_DIR), which only the server here knows: a relay (ovsdb-server(1)) of the southbound database, where each client has OVN's role
# ovn-controller and may change only what is its own chassis'.
NODE_CA_DIR=${NODE_CA_DIR:-/var/run/node-ca}

# Not by a local database, as the others: what is no database of OVN's has no roles, and a node could write there who may connect.
relay_config() { # relay_config PORT
  local address remotes="" role=""
  [ "$PROTOCOL" = tcp ] || role='"role":"ovn-controller",'
  for address in $(listen_on); do
    remotes+=",\"p$PROTOCOL:$1:$(bracket "$address")\":{$role\"inactivity-probe\":${SB_PROBE_INTERVAL:-60000}}"
  done
  echo "{\"remotes\":{${remotes#,}},\"databases\":{\"OVN_Southbound\":{\"service-model\":\"relay\",\"source\":{\"unix:$RUN_DIR/ovnsb_db.sock\":{}}}}}"
}
prepare_nodes() {
  rm -f "$RUN_DIR/$relay.ctl"
  relay_config "$relay_port" >"$RUN_DIR/$relay.json"
}
run_nodes() {
  local keys=()
  [ "$PROTOCOL" = tcp ] || keys=("--private-key=$NODE_CA_DIR/tls.key" "--certificate=$NODE_CA_DIR/tls.crt" "--ca-cert=$NODE_CA_DIR/ca.crt")
  log_to "ovn/ovsdb-server-$relay"
  use_jemalloc
  exec ovsdb-server "${LOGGING[@]}" "${keys[@]}" --pidfile="$RUN_DIR/$relay.pid" --overwrite-pidfile --unixctl="$RUN_DIR/$relay.ctl" \
    --config-file="$RUN_DIR/$relay.json"
}
stop_nodes() { orderly "$relay.ctl" "$1"; }
relay=nodes relay_port=6649 # the keeper of an extra relay has its own

run_signer() { exec ovnloom signer --authority "$NODE_CA_DIR" --sb "unix:$RUN_DIR/ovnsb_db.sock"; }
stop_signer() { kill -TERM "$1" 2>/dev/null; }
