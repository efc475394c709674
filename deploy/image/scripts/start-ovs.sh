#!/bin/bash
# ovs-ovn: the node's Open vSwitch database, the switch, and ovn-controller.
#
# NODE_NAME, POD_IPS (the node's addresses), NODE_IPS (members of ovn-central), EXTRA_RELAYS (on each of them), ENABLE_SSL
# DATAPATH_TYPE  system: the kernel's module; netdev: userspace. Then br-phy takes over the tunnel NIC and its addresses, because
#                the userspace datapath sends its tunnels only by a bridge of its own.
# IFACE          the NIC of the tunnels, a name or regular expressions, comma separated; empty: the node's own address is used
# TUNNEL_TYPE, OVN_REMOTE_PROBE_INTERVAL (ms), OVN_REMOTE_OPENFLOW_INTERVAL (s), DISABLE_MODULES_MANAGEMENT, PROBE_PORT
# POD_UID, POD_GENERATION  which Pod this is, and of which template of its DaemonSet
# SUCCESSOR_TIMEOUT (s)    how long the switch runs on after SIGTERM, for the next Pod to take over
# DRAIN_TIMEOUT (s)        how long a new Pod waits for gateways to leave the node
# HANDOVER_TIMEOUT (s)     how long a new Pod has to become ready, before the old one gets the switch back; up to five times that on a busy node
# shellcheck disable=SC2317,SC2329  # keeper.sh calls the functions
[ "${1:-}" = --hands-over ] || exec bash "$0" --hands-over # so that other Pods see it (handover.sh)
set -uo pipefail
cd "$(dirname "$0")" || exit 1
: "${NODE_NAME:?NODE_NAME must name the node}" "${NODE_IPS:?NODE_IPS must name the members of ovn-central}"
DATAPATH_TYPE=${DATAPATH_TYPE:-system} IFACE=${IFACE:-}
R=/run/openvswitch C=/etc/openvswitch SCHEMA=/usr/share/openvswitch/vswitch.ovsschema
mkdir -p $R $C /run/ovn
. ./keeper.sh
. ./handover.sh
. ./tunnel.sh
. ./match.sh
. ./certificate.sh
. ./switch.sh

vsctl() { ovs-vsctl --no-wait "$@"; }

check_node() { # before anything is taken from another Pod
  local said="DISABLE_MODULES_MANAGEMENT is true, so it was not loaded" daemon pid
  case $DATAPATH_TYPE in
  netdev) ;;
  system)
    [ "${DISABLE_MODULES_MANAGEMENT:-}" = true ] || said=$(modprobe -a openvswitch geneve vxlan 2>&1)
    genl ctrl get name ovs_datapath >/dev/null 2>&1 || { # loaded or built in
      log "this kernel has no openvswitch module (${said//$'\n'/; }): load it, or install with networking.DATAPATH_TYPE=netdev and networking.IFACE"
      return 1
    }
    ;;
  *)
    log "DATAPATH_TYPE is $DATAPATH_TYPE; valid are system, netdev"
    return 1
    ;;
  esac
  for daemon in ovsdb-server ovs-vswitchd ovn-controller; do
    pid=$(running $daemon) && grep -qE '/(ovs|ovn|openvswitch)[^/]*[.]service$' "/proc/$pid/cgroup" || continue
    log "$daemon runs as a service of this node, with the sockets that ovs-ovn needs: stop and disable that service"
    return 1
  done
  if [ -L $C/conf.db ] && [ ! -e $C/conf.db ]; then # as in /etc/openvswitch of Debian and Ubuntu
    log "conf.db in OPENVSWITCH_DIR is a link to $(readlink $C/conf.db), which this Pod cannot see: set OPENVSWITCH_DIR to the folder of that file"
    return 1
  fi
  SWITCH_VERSION=$(ovs-vswitchd --version) && OVN_SERIES=$(ovn_series) && ovsdb-server --version >/dev/null || {
    log "the programs of this image do not run on this node"
    return 1
  }
  ! running ovsdb-server >/dev/null || find_tunnel
}

prepare_database() { freeze_former_pod && end_daemon ovsdb-server && rm -f $R/db.sock $R/ovsdb-server.*.ctl; }
run_database() { log_to openvswitch/ovsdb-server && exec ovsdb-server "${LOGGING[@]}" --pidfile --overwrite-pidfile --remote=punix:$R/db.sock $C/conf.db; }
admit_former_switch() { # Kube-OVN's runs as nobody. Without its database it handles no packet, and does not tell its flows
  local pid user
  pid=$(running ovs-vswitchd) && read -r _ user _ < <(grep ^Uid: "/proc/$pid/status") && ((user != EUID)) || return 0
  chown "$user" $R/db.sock
}
started_database() {
  await "$R $1" test -S $R/db.sock || return 0
  admit_former_switch
  [ -z "${LIVED:-}" ] || give_nics_back # while it was down, kube-ovn-cni may have given a NIC back without removing its bridge
  await "$R $1" test ! -S $R/db.sock || return 0
  nap 1 # a server that ends deletes its socket itself
  kill -0 "$1" 2>/dev/null || return 0
  if former_pod_that_runs >/dev/null; then kill -HUP $$; else kill -TERM "$1"; fi
}
stop_database() { ./events.py end "$1"; }
rescue_database() { # the server that runs has another file, or its own was deleted. An empty database would cut off all Pods
  [ ! -s $C/conf.db ] || return 0
  log "there is no $C/conf.db: it is copied from the database that runs"
  ovsdb-client -t 30 backup unix:$R/db.sock >$C/conf.db.tmp && mv $C/conf.db.tmp $C/conf.db || return 0
  [ -s $C/system-id.conf ] || vsctl get Open_vSwitch . external_ids:system-id | tr -d '"' >$C/system-id.conf
}
make_database_file() {
  [ -s $C/conf.db ] || { rm -f $C/conf.db && ovsdb-tool create $C/conf.db $SCHEMA; } || return 1
  # Kube-OVN, or an older image, may have made it. kube-ovn-cni reads columns that only this version has.
  [ "$(ovsdb-tool needs-conversion $C/conf.db $SCHEMA)" = no ] || ovsdb-tool convert $C/conf.db $SCHEMA || log "$C/conf.db keeps its older schema"
}
configure_database() {
  local first=$ENCAP_IP ends more=() held
  [ "${TUNNEL_TYPE:-geneve}" != vxlan ] || log "TUNNEL_TYPE is vxlan: OVN then has room for 2047 ports in each Subnet, and pods beyond get no network; geneve has room for 32767"
  held=$(vsctl --if-exists get Open_vSwitch . external_ids:ovn-encap-ip | tr -d '"')
  if vsctl get Open_vSwitch . external_ids:ovnloom-configured-encap-ip >/dev/null 2>&1; then # the Node's annotation names another device
    first=${held%%,*}
    more+=(external_ids:ovnloom-configured-encap-ip="\"$ENCAP_IP\"")
  fi
  ends=$first
  if vsctl get Open_vSwitch . external_ids:ovn-encap-ip-default >/dev/null 2>&1; then # the agent has added addresses of further networks
    [[ $held != *,* ]] || ends+=,${held#*,}
    more+=(external_ids:ovn-encap-ip-default="\"$first\"")
  fi
  vsctl set Open_vSwitch . ovs_version="$(sed -n '1s/.* //p' <<<"$SWITCH_VERSION")" db_version="$(ovsdb-tool db-version $C/conf.db)" \
    external_ids:system-id="$(cat $C/system-id.conf)" external_ids:hostname="$NODE_NAME" \
    external_ids:ovn-remote="\"$(southbound)\"" external_ids:ovn-encap-type="${TUNNEL_TYPE:-geneve}" external_ids:ovn-encap-ip="\"$ends\"" "${more[@]}" \
    external_ids:ovn-bridge-datapath-type="$DATAPATH_TYPE" external_ids:ovn-remote-probe-interval="${OVN_REMOTE_PROBE_INTERVAL:-10000}" \
    external_ids:ovn-openflow-probe-interval="${OVN_REMOTE_OPENFLOW_INTERVAL:-180}" external_ids:ovn-monitor-all="${OVN_MONITOR_ALL:-true}" &&
    vsctl --may-exist add-br br-int -- set Bridge br-int datapath_type="$DATAPATH_TYPE" fail_mode=secure external_ids:vendor=kube-ovn &&
    { [ -z "$TUNNEL_NIC" ] || make_br_phy; }
}

# Once its tunnels are alive, a gateway gets packets, and without the rules of kube-ovn-cni it loses them. So after the node has booted,
# ovn-controller, which makes the tunnels, waits for these rules. Beside another CNI plugin there are none.
OLD_ADDRESS=$(ip -o address show dev ovn0 scope global 2>/dev/null) # kube-ovn-cni gave it: only this pod is new, not the node
has_table() { nft list table inet "$1" >/dev/null 2>&1; }
configured() {
  local awaited # a plugin may name a table of its own, without which no tunnel may be used
  [ "${NON_PRIMARY_CNI:-}" = true ] || [ -n "$OLD_ADDRESS" ] || has_table ovnloom || return 1
  awaited=$(vsctl --if-exists get Open_vSwitch . external_ids:ovnloom-awaited-table | tr -d '"') || return 1
  [ -z "$awaited" ] || has_table "$awaited"
}
silence_tunnels() { # their BFD sessions are in the database, and would tell other nodes that this one is alive
  local row
  for row in $(vsctl --bare --columns=_uuid find Interface 'bfd!={}'); do vsctl clear Interface "$row" bfd; done
}

prepare_controller() {
  await "$C /run" certified && await $T test -e $RESTORED || return 1
  configured || {
    log "ovn-controller starts when kube-ovn-cni has configured this node"
    await "nftables $C $R" configured && await $T test -e $RESTORED
  } && rm -f /run/ovn/ovn-controller.*.ctl
}
started_controller() { match_when_equal "$1"; }
run_controller() { log_to ovn/ovn-controller && use_jemalloc && exec ovn-controller "${LOGGING[@]}" "${TLS[@]}" --pidfile --overwrite-pidfile unix:$R/db.sock; }
stop_controller() { ./events.py end "$1"; } # by a signal the chassis and the flows stay, for the next Pod

run_probes() { exec ./probes.py switch serve "$PROBE_PORT"; }
stop_probes() { kill -TERM "$1" 2>/dev/null; }

give_up() { # give_up REASON: a Pod that has never been ready ends, if another one can run the switch
  [ ! -e "$STARTED" ] && { another_pod_waits || former_pod_waits; } && decide failed || return 0
  log "$1: the old Pod gets the switch back"
  kill -USR2 $$
}
crashed() { # runs in the keeper of that daemon
  if [ "$1" != probes ] && [ -e $T/ceding ]; then
    stopping=leave
  else
    give_up "$1 has ended before this Pod was ready"
  fi
}
limit_handover() { # while the node is short of CPU, time counts a fifth
  local timeout=${HANDOVER_TIMEOUT:-300} began=$SECONDS step left load busy
  step=$(((timeout + 29) / 30)) left=$((5 * timeout)) busy=$((2 * $(getconf _NPROCESSORS_ONLN)))
  while ((left > 0)); do
    nap $step
    [ -e $R/handover ] && touch -c $R/handover || return 0
    read -r load _ </proc/loadavg
    left=$((left - (${load%.*} > busy ? step : 5 * step)))
  done
  give_up "not ready after $((SECONDS - began)) s ($(./probes.py switch ready))"
}

declare -A keeper=()
helpers=() probes="" handed_over=""
start() {
  keep "$1" &
  keeper[$1]=$!
}
in_background() {
  "$@" &
  helpers+=($!)
}
start_daemons() { # each replaces that of the Pod before, the switch last: until then it forwards
  rm -f $RESTORED $T/outcome $T/deleted $T/ceding
  in_background hear_request
  ! running ovsdb-server >/dev/null || { note_tunnels && rescue_database; }
  freeze_former_pod && end_daemon ovn-controller && prepare_database && make_database_file || return 1
  [ ! -e $R/handover ] || in_background limit_handover
  # Of the node's name: with an empty disk it is the same chassis again. Another one could not have the tunnels' address, which the old one holds.
  # CLUSTER_NAME keeps it apart from a node of the same name in a joined cluster.
  [ -s $C/system-id.conf ] || python3 -c 'import sys, uuid; print(uuid.uuid5(uuid.NAMESPACE_URL, "ovnloom/chassis/" + sys.argv[1]))' "${CLUSTER_NAME:+$CLUSTER_NAME/}$NODE_NAME" >$C/system-id.conf
  start database
  until await $R test -S $R/db.sock && vsctl init 2>/dev/null; do
    [ -z "$stopping" ] || return 0
    pause 0.2
  done
  find_tunnel || return 1
  choose_certificate
  configure_database || return 1
  configured || silence_tunnels
  start switch
  start controller
  [ "$PROTOCOL" = tcp ] || in_background keep_certificate
}
stop_helpers() {
  ((${#helpers[@]} == 0)) || kill -TERM "${helpers[@]}" 2>/dev/null
  helpers=()
}
stop_keeper() {
  [ -z "${keeper[$1]:-}" ] || { kill -TERM "${keeper[$1]}" 2>/dev/null && outlast "${keeper[$1]}"; }
  unset "keeper[$1]"
}
allow_downgrade() { # Open vSwitch before 3.5 allows three prefixes, and would start with an empty database. ovn-controller sets them again
  local table
  for table in $(vsctl -t 5 --bare --columns=_uuid list Flow_Table 2>/dev/null); do vsctl -t 5 remove Flow_Table "$table" prefixes ipv6_src; done
}
stop_daemons() { # the database last
  stop_helpers
  stop_keeper controller
  stop_keeper switch
  restore_former_settings
  allow_downgrade
  stop_keeper database
}
hand_over() { # the daemons run on until the next owner ends them
  stop_helpers
  touch $R/handover
  ((${#keeper[@]} == 0)) || kill -USR1 "${keeper[@]}" 2>/dev/null
  left=("${keeper[@]}") keeper=()
  [ -n "$status" ] || flock -s 7
  flock -u 9
}
await_successor() { # after SIGTERM. The DaemonSet makes the next Pod as soon as this one is being deleted
  [ -e "$STARTED" ] && ((${SUCCESSOR_TIMEOUT:-0} > 0)) && ./probes.py switch live >/dev/null || return 0
  log "the switch runs on for at most $SUCCESSOR_TIMEOUT s, for another Pod to take over"
  touch $T/deleted
  stopping=$asked
  interruptible nap "$SUCCESSOR_TIMEOUT"
}
end_as_owner() {
  [ -n "$asked" ] || [ "$status" != 0 ] || another_pod_waits || former_pod_waits || await_successor
  if another_pod_waits; then
    hand_over
  elif former_pod_waits; then
    stop_daemons
    thaw_former_pod
  else
    stop_helpers
    give_nics_back_for_good
    stop_daemons
    rm -f $R/handover
  fi
}
finish() { # the container's end would kill daemons that the next owner has not replaced yet
  local pid
  flock -u 9 && flock -u 8 && flock -u 7
  rm -f "$STARTED"
  for pid in $(jobs -pr); do
    [[ " ${left[*]} " != *" $pid "* ]] || timeout 60 ./events.py watch "$pid" >/dev/null
  done
  [ -z "$probes" ] || kill -TERM "$probes"
  exit "$status"
}

check_node || exit 1
status="" asked="" displaced="" stopping="" left=()
trap 'status=${status:-0} stopping=1' TERM INT
trap 'status=${status:-1} stopping=1' USR2
trap 'asked=1 stopping=1' USR1
trap 'displaced=1 stopping=1' HUP
if [ -n "${PROBE_PORT:-}" ]; then
  keep probes &
  probes=$!
fi
! is_newest || { await_current_agent && drain_gateways; }
while take_turn; do
  start_daemons || status=${status:-1} stopping=1
  [ -n "$stopping" ] || wait -n "${keeper[@]}"
  if [ -z "$stopping" ] && [ ! -e $T/ceding ]; then
    log "a keeper ended, which must not happen; ending the container"
    status=1
  fi
  if [ -n "$status" ]; then
    end_as_owner
    break
  elif [ -e $T/ceding ] && [ -z "$asked" ]; then
    log "Kube-OVN's Pod is taking over: the switch runs until it is replaced, and this Pod stands by"
    rm -f $RESTORED
    stop_keeper controller
    hand_over
    displaced=1
  elif [ -n "$displaced" ]; then
    log "a Pod that cannot take over has started: this one makes way"
    stop_daemons
    flock -u 9
    [ -e "$STARTED" ] || status=1 # it is the older one: the next container takes over from it
  else
    log "handing over to the next Pod; this one stands by"
    hand_over
  fi
  stopping=$status handed_over=1 asked=""
  [ -z "$displaced" ] || ! former=$(former_pod_that_runs) || await "$former" false
  displaced=""
done
status=${status:-1}
finish
