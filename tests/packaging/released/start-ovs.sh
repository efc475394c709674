#!/bin/bash
# ovs-ovn: the node's Open vSwitch database, the switch, and ovn-controller.
#
# NODE_NAME, POD_IPS (the node's addresses), NODE_IPS (members of ovn-central), ENABLE_SSL
# DATAPATH_TYPE  system: the kernel's module; netdev: userspace. Then br-phy takes over the tunnel NIC and its addresses, because
#                the userspace datapath sends its tunnels only by a bridge of its own.
# IFACE          the NIC of the tunnels, a name or regular expressions, comma separated; empty: the node's own address is used
# TUNNEL_TYPE, OVN_REMOTE_PROBE_INTERVAL (ms), OVN_REMOTE_OPENFLOW_INTERVAL (s)
set -uo pipefail
cd "$(dirname "$0")" || exit 1
: "${NODE_NAME:?NODE_NAME must name the node}" "${NODE_IPS:?NODE_IPS must name the members of ovn-central}"
DATAPATH_TYPE=${DATAPATH_TYPE:-system} IFACE=${IFACE:-}
R=/run/openvswitch C=/etc/openvswitch
. ./keeper.sh
. ./tunnel.sh
. ./match.sh
. ./certificate.sh

case $DATAPATH_TYPE in
netdev) ;;
system)
  modprobe -a openvswitch geneve vxlan 2>/dev/null || true
  [ -e /sys/module/openvswitch ] || {
    log "this kernel has no openvswitch module: load it, or install with networking.DATAPATH_TYPE=netdev and networking.IFACE"
    exit 1
  }
  ;;
*)
  log "DATAPATH_TYPE is $DATAPATH_TYPE; valid are system, netdev"
  exit 1
  ;;
esac
mkdir -p $R $C /run/ovn
rm -f $R/*.mgmt $R/*.snoop $R/*.ctl /run/ovn/*.ctl
SCHEMA=/usr/share/openvswitch/vswitch.ovsschema
[ -s $C/conf.db ] || { rm -f $C/conf.db && ovsdb-tool create $C/conf.db $SCHEMA; } || exit 1
# Kube-OVN, or an older image, may have made it. kube-ovn-cni reads columns that only this version has.
[ "$(ovsdb-tool needs-conversion $C/conf.db $SCHEMA)" = no ] || ovsdb-tool convert $C/conf.db $SCHEMA || log "$C/conf.db keeps its older schema"
# Of the node's name: with an empty disk it is the same chassis again. Another one could not have the tunnels' address, which the old one holds.
# CLUSTER_NAME keeps it apart from a node of the same name in a joined cluster.
[ -s $C/system-id.conf ] || python3 -c 'import sys, uuid; print(uuid.uuid5(uuid.NAMESPACE_URL, "ovnloom/chassis/" + sys.argv[1]))' "${CLUSTER_NAME:+$CLUSTER_NAME/}$NODE_NAME" >$C/system-id.conf

vsctl() { ovs-vsctl --no-wait -t 10 "$@"; }

prepare_database() { rm -f $R/db.sock; }
run_database() { log_to openvswitch/ovsdb-server && exec ovsdb-server "${LOGGING[@]}" --pidfile --overwrite-pidfile --remote=punix:$R/db.sock $C/conf.db; }
stop_database() { ovs-appctl -T 2 -t ovsdb-server exit >/dev/null 2>&1 || kill -TERM "$1" 2>/dev/null; }

# The bridges of physical networks have NICs of the node, often its only one. Addresses move there only while kube-ovn-cni runs, so after a
# boot the NICs have them. The switch would cut the node off if it took such a NIC now: it forgets these bridges, and kube-ovn-cni makes them anew.
give_nics_back() {
  local bridge network kept=()
  for bridge in $(vsctl --bare --columns=name find Bridge 'external_ids:ovnloom-network!=""'); do
    network=$(vsctl get Bridge "$bridge" external_ids:ovnloom-network | tr -d '"')
    if [ -e "$R/uplinks/$network.json" ] && [ -e "/sys/class/net/$bridge" ]; then
      kept+=("$bridge")
    else
      log "$bridge goes until kube-ovn-cni makes it again: since the node has booted, its NIC serves the node"
      vsctl del-br "$bridge"
    fi
  done
  [ ! -d $R/uplinks ] || python3 -m ovnloom.agent.uplink.give_back $R/uplinks "${kept[@]}"
}

# $R/flows has a file for each bridge that must not pass a packet without certain flows, such as those that keep clear tunnels off the wire.
# With flow-restore-wait a new switch passes none.
hold_packets() { ! compgen -G "$R/flows/*" >/dev/null || vsctl set Open_vSwitch . other_config:flow-restore-wait=true; }
restore_flows() { # fails until the switch and its database have answered to everything
  local held bridge
  held=$(vsctl --if-exists get Open_vSwitch . other_config:flow-restore-wait) || return 1
  [ -n "$held" ] || return 0
  held=$(vsctl list-br) || return 1
  for bridge in $held; do
    [ -f "$R/flows/$bridge" ] || continue
    [ -S "$R/$bridge.mgmt" ] && ovs-ofctl -O OpenFlow14 add-flows "$bridge" "$R/flows/$bridge" || return 1
  done
  vsctl remove Open_vSwitch . other_config flow-restore-wait
}

STARTED="" AGAIN=""
prepare_switch() {
  give_nics_back || true
  rm -f $R/*.mgmt $R/*.snoop # stale sockets look as if the switch were there
  AGAIN=$STARTED STARTED=1
  match_northd false || true # it has no flows that could be kept; on a full disk nothing can be written, and the switch must start
  hold_packets
}
run_switch() { log_to openvswitch/ovs-vswitchd && exec ovs-vswitchd "${LOGGING[@]}" --pidfile --overwrite-pidfile unix:$R/db.sock; }
started_switch() {
  until restore_flows; do
    kill -0 "$1" 2>/dev/null || return 1
    sleep 0.05
  done
  [ -z "$TUNNEL_NIC" ] || take_addresses "$1"
  [ -n "$AGAIN" ] || return 0
  # A new switch has no flows. A fresh ovn-controller connects at once, the old one waits out a back-off of a second.
  await "$1" $R/br-int.mgmt && kill -KILL "$(cat /run/ovn/ovn-controller.pid)" 2>/dev/null
}
stop_switch() { ovs-appctl -T 2 -t ovs-vswitchd exit >/dev/null 2>&1 || kill -TERM "$1" 2>/dev/null; }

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
  until [ -S $R/br-int.mgmt ] && certified; do
    [ -z "$stopping" ] || return 1
    pause 0.02
  done
  configured || log "ovn-controller starts when kube-ovn-cni has configured this node"
  until configured; do
    [ -z "$stopping" ] || return 1
    pause 0.1
  done
}
started_controller() { match_when_equal "$1"; }
run_controller() { log_to ovn/ovn-controller && exec ovn-controller "${LOGGING[@]}" "${TLS[@]}" --pidfile --overwrite-pidfile unix:$R/db.sock; }
# The chassis and the flows stay: the next pod takes them over.
stop_controller() { ovn-appctl -T 3 -t "/run/ovn/ovn-controller.$(cat /run/ovn/ovn-controller.pid).ctl" exit --restart >/dev/null 2>&1 || kill -TERM "$1" 2>/dev/null; }

await() { # await PID SOCKET: false if the process ended instead
  until [ -S "$2" ]; do
    kill -0 "$1" 2>/dev/null || return 1
    sleep 0.02
  done
}

declare -A keeper=()
renewing=""
start() {
  keep "$1" &
  keeper[$1]=$!
}
finish() { # finish STATUS: an orderly end, the database last
  trap '' TERM INT
  [ -z "$renewing" ] || kill -TERM "$renewing" 2>/dev/null
  for name in controller switch database; do
    [ -n "${keeper[$name]:-}" ] || continue
    kill -TERM "${keeper[$name]}" 2>/dev/null
    wait "${keeper[$name]}"
  done
  exit "$1"
}
trap 'finish 0' TERM INT
start database
until ovs-vsctl --no-wait -t 2 init 2>/dev/null; do sleep 0.05; done
find_tunnel || finish 1
switch_version=$(ovs-vswitchd --version) # its first line ends with it
[ "${TUNNEL_TYPE:-geneve}" != vxlan ] || log "TUNNEL_TYPE is vxlan: OVN then has room for 2047 ports in each Subnet, and pods beyond get no network; geneve has room for 32767"
choose_certificate
ends=$ENCAP_IP default_end=()
if vsctl get Open_vSwitch . external_ids:ovn-encap-ip-default >/dev/null 2>&1; then # the agent has added addresses of further networks
  held=$(vsctl get Open_vSwitch . external_ids:ovn-encap-ip | tr -d '"')
  [[ $held != *,* ]] || ends+=,${held#*,}
  default_end=(external_ids:ovn-encap-ip-default="\"$ENCAP_IP\"")
fi
vsctl set Open_vSwitch . ovs_version="$(sed -n '1s/.* //p' <<<"$switch_version")" db_version="$(ovsdb-tool db-version $C/conf.db)" \
  external_ids:system-id="$(cat $C/system-id.conf)" external_ids:hostname="$NODE_NAME" \
  external_ids:ovn-remote="\"$(southbound)\"" external_ids:ovn-encap-type="${TUNNEL_TYPE:-geneve}" external_ids:ovn-encap-ip="\"$ends\"" "${default_end[@]}" \
  external_ids:ovn-bridge-datapath-type="$DATAPATH_TYPE" external_ids:ovn-remote-probe-interval="${OVN_REMOTE_PROBE_INTERVAL:-10000}" \
  external_ids:ovn-openflow-probe-interval="${OVN_REMOTE_OPENFLOW_INTERVAL:-180}" external_ids:ovn-monitor-all=true || finish 1
vsctl --may-exist add-br br-int -- set Bridge br-int datapath_type="$DATAPATH_TYPE" fail_mode=secure external_ids:vendor=kube-ovn || finish 1
[ -z "$TUNNEL_NIC" ] || make_br_phy || finish 1
configured || silence_tunnels
start switch
start controller
if [ "$PROTOCOL" = ssl ]; then
  keep_certificate &
  renewing=$!
fi
wait -n "${keeper[@]}"
log "a keeper ended, which must not happen; ending the container"
finish 1
