# shellcheck shell=bash
# Sourced by start-ovs.sh: where the tunnels of this node end.
# TUNNEL_NIC  the NIC that br-phy takes over (netdev only, else empty)      ENCAP_IP  the tunnels' address
# ADDRESSES   with prefix length, of TUNNEL_NIC or of br-phy, which keeps them in its external_ids: after the first start
#             they are no longer on the NIC, and after a reboot not on br-phy
# KEPT_ADDRESSES  those that br-phy had in its external_ids before this start
TUNNEL_NIC="" ENCAP_IP="" ADDRESSES=() KEPT_ADDRESSES=""

matching_nic() { # the first NIC that IFACE names
  local pattern name
  IFS=, read -ra patterns <<<"$IFACE"
  for pattern in "${patterns[@]}"; do
    for name in /sys/class/net/*; do
      name=${name##*/}
      if [[ $name =~ ^($pattern)$ ]]; then
        echo "$name"
        return 0
      fi
    done
  done
  log "no NIC matches IFACE=$IFACE; there are: $(ls -x -w 0 /sys/class/net)"
  return 1
}
addresses_of() { # global addresses with prefix length, IPv4 first. One that expires or moves, as a virtual one does, comes last, or not at all
  ip -4 -o address show dev "$1" scope global | awk '{print $4}'
  ip -6 -o address show dev "$1" scope global | awk '!/ (temporary|deprecated|dadfailed) / {print ($4 ~ /\/128$/), $4}' | sort -s -k1,1 | cut -d' ' -f2
}
routes_of() { # those that somebody made; a router's advertisements come again by themselves
  { ip -4 route show dev "$1" && ip -6 route show dev "$1"; } 2>/dev/null | grep -vE 'proto (kernel|ra)' | sed 's/ linkdown//' | tr '\n' ';'
}
kept() { vsctl --if-exists get Bridge br-phy "external_ids:$1" 2>/dev/null | tr -d '"'; }

bridge_addresses() { # bridge_addresses NIC PATTERN: those of one family that br-phy is to have. What somebody has set since the last start counts
  local on_nic on_bridge="" recorded
  on_nic=$(addresses_of "$1")
  [ ! -e /sys/class/net/br-phy ] || on_bridge=$(addresses_of br-phy | grep "$2") # the kernel keeps it, also without the switch's database
  recorded=$(grep "$2" <<<"$KEPT_ADDRESSES")
  if grep -q "$2" <<<"$on_nic"; then grep "$2" <<<"$on_nic"
  elif [ -z "$on_bridge" ]; then [ -n "$on_nic" ] || grep . <<<"$recorded"
  elif grep -qvxFf <(echo "$on_bridge") <<<"$recorded"; then echo "$on_bridge" # one has been replaced, or none is recorded
  else echo "$recorded"; fi                                                    # further ones, such as a virtual address, are not ours to restore
}

find_tunnel() {
  local nic
  if [ -z "$IFACE" ]; then
    [ "$DATAPATH_TYPE" = system ] || {
      log "DATAPATH_TYPE=netdev needs IFACE: a NIC of its own for the tunnels, because the switch takes it over"
      return 1
    }
    ENCAP_IP=${POD_IPS%%,*}
    [ -n "$ENCAP_IP" ] || {
      log "neither IFACE nor POD_IPS names an address for the tunnels"
      return 1
    }
    return 0
  fi
  nic=$(matching_nic) || return 1
  mapfile -t ADDRESSES < <(addresses_of "$nic")
  if [ "$DATAPATH_TYPE" = netdev ]; then
    TUNNEL_NIC=$nic
    if [ -n "$(ip route show default dev "$nic")$(ip -6 route show default dev "$nic")" ]; then
      log "the default route leaves by $nic: were the switch to take it over, a dead ovs-vswitchd would cut off the node; IFACE must be another NIC"
      return 1
    fi
    KEPT_ADDRESSES=$(kept addresses | tr ' ' '\n')
    mapfile -t ADDRESSES < <(bridge_addresses "$nic" '[.]'; bridge_addresses "$nic" :)
  fi
  ((${#ADDRESSES[@]})) || {
    log "$nic has no address for the tunnels"
    return 1
  }
  ENCAP_IP=${ADDRESSES[0]%/*}
}

make_br_phy() {
  local routes
  routes=$(routes_of "$TUNNEL_NIC")
  if [ -z "$routes" ]; then
    routes=$(kept routes)
    # With another address there may be other routes. Those of before may have gone with the old address, and still be right.
    [ "${ADDRESSES[*]}" = "${KEPT_ADDRESSES//$'\n'/ }" ] || routes=$(tr ';' '\n' <<<"$routes$(routes_of br-phy)" | awk 'NF && !seen[$0]++' | tr '\n' ';')
  fi
  [ -n "$routes" ] || routes=$(routes_of br-phy)
  vsctl --may-exist add-br br-phy -- set Bridge br-phy datapath_type=netdev fail_mode=standalone external_ids:vendor=kube-ovn \
    external_ids:nic="$TUNNEL_NIC" external_ids:addresses="\"${ADDRESSES[*]}\"" external_ids:routes="\"$routes\"" \
    -- --may-exist add-port br-phy "$TUNNEL_NIC" \
    -- set Interface br-phy mtu_request="$(<"/sys/class/net/$TUNNEL_NIC/mtu")" # by itself br-phy stays at 1500, and pods get 100 less
}

take_addresses() { # take_addresses PID: the addresses and routes of the NIC move to br-phy, each time the switch starts
  local address route words
  # With the socket, the switch has given br-phy its final MAC: a change of it loses IPv6 addresses.
  await "$R links $1" test -e /sys/class/net/br-phy -a -S $R/br-phy.mgmt || return 1
  ip address flush dev "$TUNNEL_NIC" scope global
  # The kernel still hears what the NIC receives, and would answer ARP for br-phy's addresses with the NIC's own MAC. A node that believes it
  # sends its tunnels' packets past the switch.
  ip link set "$TUNNEL_NIC" up arp off
  for address in $KEPT_ADDRESSES; do # first, because the kernel deletes the newer addresses of a network with its oldest
    [[ " ${ADDRESSES[*]} " == *" $address "* ]] || ip address del "$address" dev br-phy 2>/dev/null
  done
  for address in "${ADDRESSES[@]}"; do
    if [[ $address == *:* ]]; then ip address replace "$address" dev br-phy nodad; else ip address replace "$address" dev br-phy; fi
  done
  ip link set br-phy up
  # What leaves a tap with an unfinished checksum is sent unfinished by the userspace datapath.
  ethtool -K br-phy tx off >/dev/null 2>&1 || true
  while IFS= read -r -d ';' route; do
    IFS=' ' read -ra words <<<"$route"
    ((${#words[@]} == 0)) || ip route replace "${words[@]}" dev br-phy
  done <<<"$(kept routes)"
}
