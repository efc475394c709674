#!/bin/bash
# FRR in a replica of an egress gateway (plugins/egressgateway/frr.py writes its configuration).
#
#     start-frr.sh          BGP: bgpd alone, as any user and without capabilities
#     start-frr.sh VNI      EVPN: puts eth0 into a VRF, and goes on as with "daemons"
#     start-frr.sh daemons  mgmtd, zebra and bgpd; ends when one of them does
#     start-frr.sh ready    succeeds while there is a connection to a neighbour
set -eu
state=/var/run/frr

if [ "${1:-}" = ready ]; then
  [ -n "$(ss -Htn state established dport = :179)" ]
  exit
fi

external() { ip -o "-$1" address show dev net1 scope global | awk '{ sub("/.*", "", $4); print $4; exit }'; }
address4=$(external 4) address6=$(external 6)
# without IPv4 the router ID is made of the IPv6 address
router_id=${address4:-$(echo "$address6" | cksum | awk '{ print "10." int($1 / 65536) % 256 "." int($1 / 256) % 256 "." $1 % 256 }')}
sed "/ password /!{s/ROUTER_ID/$router_id/; s/ADDRESS4/$address4/; s/ADDRESS6/$address6/}" /etc/gateway/frr.conf >$state/frr.conf
options=(--vty_port 0 --log stdout --log-level informational)
only_connects=(--skip_runas --bgp_port 0)

if [ $# = 0 ]; then
  # The configuration names the next hops, which bgpd cannot look up without zebra. It would miss zebra in its log every second.
  /usr/lib/frr/bgpd "${options[@]}" "${only_connects[@]}" --no_zebra --v6-with-v4-nexthops --config_file $state/frr.conf |
    grep --line-buffered -v zclient
  exit 1
fi

if [ "$1" != daemons ]; then
  # a container that is started again finds the devices there
  ip link show vrf-vpn &>/dev/null || ip link add vrf-vpn type vrf table 200
  ip link show br-vpn &>/dev/null || ip link add br-vpn type bridge
  ip link show vxlan-vpn &>/dev/null || ip link add vxlan-vpn type vxlan id "$1" local "$address4" dstport 4789 nolearning
  # Without a last route, what the EVPN has no route for would fall through to the main table, and leave by net1 outside the tunnel.
  # FRR reads the metric as distance 255, so every route that it learns wins.
  ip -4 route replace unreachable default table 200 metric 4278198272
  [ ! -e /proc/net/if_inet6 ] || ip -6 route replace unreachable default table 200 metric 4278198272
  ip link set vrf-vpn up
  ip link set br-vpn master vrf-vpn up
  ip link set vxlan-vpn master br-vpn up
  ip link set eth0 master vrf-vpn
fi

rm -f $state/*.vty
: >$state/vtysh.conf
as_root=(--user root --group frrvty)
/usr/lib/frr/mgmtd "${options[@]}" "${as_root[@]}" &
/usr/lib/frr/zebra "${options[@]}" "${as_root[@]}" &
/usr/lib/frr/bgpd "${options[@]}" "${only_connects[@]}" --config_file /dev/null &
listen() { [ -e $state/mgmtd.vty ] && [ -e $state/zebra.vty ] && [ -e $state/bgpd.vty ]; }
daemons=$(jobs -p)
# shellcheck disable=SC2086
until listen; do read -r || exit 1; done < <(exec "$(dirname "$0")/events.py" watch $state $daemons)
vtysh --config_dir $state --inputfile $state/frr.conf
wait -n
exit 1
