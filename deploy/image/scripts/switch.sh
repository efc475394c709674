# shellcheck shell=bash
# Sourced by start-ovs.sh: how ovs-vswitchd starts and ends without disturbing traffic.
#
# The kernel's datapath forwards known flows while no ovs-vswitchd runs. A new one would empty it, and drop everything until ovn-controller has
# given it flows. So it starts with flow-restore-wait, and leaves the datapath alone until it has the flows of the one before, or new ones.
RESTORED=$T/restored # exists when ovn-controller may connect to the switch that runs
WAIT_BEFORE_CLEAR=1000 # ms in which ovn-controller completes its flows, before it replaces those that work
BFD_COMES_UP=6 # seconds

# The bridges of physical networks have NICs of the node, often its only one. Addresses move there only while kube-ovn-cni runs, so after a
# boot the NICs have them. The switch would cut the node off if it took such a NIC now: it forgets these bridges, and kube-ovn-cni makes them anew.
give_nics_back() {
  local bridge network kept=()
  for bridge in $(vsctl --bare --columns=name find Bridge 'external_ids:ovnloom-network!=""'); do
    network=$(vsctl get Bridge "$bridge" external_ids:ovnloom-network | tr -d '"')
    if [ -e "$R/uplinks/$network.json" ] && [ -e "/sys/class/net/$bridge" ]; then
      kept+=("$bridge")
    else
      log "$bridge goes until kube-ovn-cni makes it again: its NIC serves the node"
      vsctl del-br "$bridge"
    fi
  done
  [ ! -d $R/uplinks ] || python3 -m ovnloom.plugins.underlay.uplink.give_back $R/uplinks "${kept[@]}"
}
# No Pod follows for now, and kube-ovn-cni may be gone too. The node needs its NICs to hear of the next Pod and to pull its image.
give_nics_back_for_good() { [ ! -d $R/uplinks ] || python3 -m ovnloom.plugins.underlay.uplink.give_back --ending $R/uplinks; }

# $R/flows has a file for each bridge that must not pass a packet without certain flows, such as those that keep clear tunnels off the wire.
has_required_flows() { compgen -G "$R/flows/*" >/dev/null; }
add_required_flows() { # fails until the switch and its database have answered to everything
  local bridges bridge
  has_required_flows || return 0
  bridges=$(vsctl list-br) || return 1
  for bridge in $bridges; do
    [ ! -f "$R/flows/$bridge" ] || ovs-ofctl -O OpenFlow14 add-flows "$bridge" "$R/flows/$bridge" || return 1
  done
}
kernel_has_flows() { [ "$DATAPATH_TYPE" = system ] && [[ $(ovs-dpctl show ovs-system 2>/dev/null) =~ flows:\ [1-9] ]]; }
max_hold() { # seconds that a switch without saved flows waits for ovn-controller's. No bridge takes new connections meanwhile
  if [ "$(vsctl list-br)" = br-int ]; then echo 300; else echo 20; fi # another bridge may be the way to the southbound database
}
retry() { # retry PID COMMAND…: until it succeeds; false if PID has ended
  until "${@:2}"; do
    nap 1
    kill -0 "$1" 2>/dev/null || return 1
  done
}
restore_flows() { # sets `restored` to 0 if there were any; fails if the switch did not answer
  ./flows.py restore "$1"
  restored=$?
  ((restored < 2))
}
accept_small_fragments() { # by default, connection tracking in userspace refuses those of links with an MTU below 1200
  ovs-appctl -T 10 -t "$R/ovs-vswitchd.$1.ctl" dpctl/ipf-set-min-frag netdev@ovs-netdev v4 400 >/dev/null ||
    log "the switch may drop IPv4 fragments of less than 1200 bytes"
}

# A new switch takes its BFD sessions for down until they are up again, seconds later, and would drop what it has to send to gateways.
tunnels() { vsctl --bare --columns=name find Interface "bfd_status:forwarding=$1"; } # tunnels true|false: alive or dead
live_tunnels="" dead_tunnels=""
note_tunnels() { # a database that restarts forgets their state
  local live
  live=$(tunnels true 2>/dev/null) && [ -n "$live" ] || return 0
  live_tunnels=$live dead_tunnels=$(tunnels false)
}
trust_tunnels() { # trust_tunnels PID: those that were alive stay so for a moment
  local name force=(ovs-appctl -T 10 -t "$R/ovs-vswitchd.$1.ctl" bfd/set-forwarding)
  "${force[@]}" true >/dev/null || return 0
  for name in $dead_tunnels; do "${force[@]}" "$name" normal >/dev/null; done
  { nap $BFD_COMES_UP && "${force[@]}" normal >/dev/null; } &
}
drain_gateways() { # before the switch is taken from another Pod. Kube-OVN's controller would not move them
  local seconds=${DRAIN_TIMEOUT:-90}
  running ovs-vswitchd >/dev/null && running ovsdb-server >/dev/null && has_table ovnloom && [ -n "$(tunnels true)" ] || return 0
  [ ! -e $T/deleted ] || seconds=8 # the old Pod does not wait much longer
  choose_certificate
  interruptible python3 -m ovnloom.agent.drain "$(southbound)" "$(<$C/system-id.conf)" "$seconds" "${TLS[@]#*=}" || true
}

prepare_switch() {
  note_tunnels
  rm -f $RESTORED
  give_nics_back || true
  match_northd false || true # it must give this switch flows; on a full disk nothing can be written, and the switch must start
  # With this key, ovn-controller 26.03.1 takes flow-restore-wait for its own, and would release the switch too early.
  vsctl remove Open_vSwitch . external_ids ovn-managed-flow-restore-wait \
    -- set Open_vSwitch . other_config:flow-restore-wait=true || ! has_required_flows || return 1
  ! running ovs-vswitchd >/dev/null || ./flows.py save
  [ -z "$stopping" ] && end_daemon ovs-vswitchd || return 1
  [ -O $R/db.sock ] || chown "$EUID" $R/db.sock
  rm -f $R/*.mgmt $R/*.snoop $R/ovs-vswitchd.*.ctl # stale sockets look as if the switch were there
}
run_switch() {
  [ "$DATAPATH_TYPE" = system ] || use_jemalloc # in userspace it allocates 32 buffers for each port whenever a packet arrives at any
  log_to openvswitch/ovs-vswitchd && exec ovs-vswitchd "${LOGGING[@]}" --pidfile --overwrite-pidfile unix:$R/db.sock
}
started_switch() {
  local restored seconds release=(remove Open_vSwitch . other_config flow-restore-wait)
  local delay=(set Open_vSwitch . "external_ids:ovn-ofctrl-wait-before-clear=$WAIT_BEFORE_CLEAR")
  retry "$1" restore_flows "$1" && retry "$1" add_required_flows || return 1
  end_daemon ovn-controller # after a crash: a new one connects at once, and is sure to come after the marker of flows.py
  if ((restored == 0)); then
    release+=(-- "${delay[@]}")
  elif kernel_has_flows; then
    seconds=$(max_hold)
    log "there are no saved flows: the kernel's stay until ovn-controller has written new ones, for at most $seconds s"
    vsctl "${delay[@]}"
    touch $RESTORED
    timeout "$seconds" ./flows.py replaced
  fi
  [ -z "$live_tunnels" ] || trust_tunnels "$1"
  kill -0 "$1" 2>/dev/null && retry "$1" vsctl "${release[@]}" || return 1
  [ -z "$TUNNEL_NIC" ] || take_addresses "$1"
  [ "$DATAPATH_TYPE" = system ] || accept_small_fragments "$1"
  touch $RESTORED
  retry "$1" ./flows.py replaced || return 1
  decide ready || return 0
  vsctl remove Open_vSwitch . external_ids ovn-ofctrl-wait-before-clear
  rm -f $R/handover $T/started-*
  touch "$STARTED"
}
stop_switch() {
  ./flows.py save
  ./events.py end "$1"
}
