"""start-frr.sh as it runs in a replica of an egress gateway with EVPN, against a router with FRR."""

from __future__ import annotations

import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from ovnloom.sdk.names import FRR_CONFIG
from tests.functional.egressgateway.test_frr import BGP, template_of
from tests.functional.probes import in_a_row
from tests.packaging.box import PATH, SCRIPTS, Box, wait_for
from tests.packaging.conftest import product_root
from tests.plugins.vpc.objects import manifest

pytestmark = pytest.mark.kernel

IN_EVPN, OUTSIDE = "198.51.100.1", "203.0.113.1"
# What kube-ovn-cni gives a replica, and a Pod of the Vpc behind its eth0.
REPLICA = """
mkdir /run/frr; echo 1 >/proc/sys/net/ipv4/ip_forward
ip -batch - <<END
netns add pod
link add eth0 up type veth peer name eth0 netns pod
address add 10.85.0.1/24 dev eth0
address add 192.0.2.1/24 dev net1
link set net1 up
route add default via 192.0.2.2
END
nsenter --net=/run/netns/pod ip -batch - <<END
link set eth0 up
address add 10.85.0.2/24 dev eth0
route add default via 10.85.0.1
END
"""
# It has one address in its VRF, which it announces, and one outside, which only packets that miss the tunnel reach.
ROUTER = f"""
mkdir /run/frr; chown frr: /run/frr
ip -batch - <<END
address add 192.0.2.2/24 dev net1
link set net1 up
address add {OUTSIDE}/32 dev lo
route add 10.85.0.0/24 via 192.0.2.1
link add tenant up type vrf table 7
link add bridge up master tenant type bridge
link add tunnel up master bridge type vxlan id 1016 local 192.0.2.2 dstport 4789 nolearning
address add {IN_EVPN}/32 dev tenant
END
cat >/tmp/frr.conf <<END
vrf tenant
 vni 1016
exit-vrf
router bgp 65001
 bgp router-id 192.0.2.2
 no bgp ebgp-requires-policy
 neighbor 192.0.2.1 remote-as 65000
 neighbor 192.0.2.1 password {BGP["password"]}
 address-family l2vpn evpn
  neighbor 192.0.2.1 activate
  advertise-all-vni
router bgp 65001 vrf tenant
 bgp router-id 192.0.2.2
 no bgp network import-check
 address-family ipv4 unicast
  network {IN_EVPN}/32
 address-family l2vpn evpn
  advertise ipv4 unicast
  route-target both 65000:1016
END
for daemon in mgmtd zebra bgpd; do /usr/lib/frr/$daemon --daemon --vty_port 0 >/dev/null 2>&1; done
vtysh -f /tmp/frr.conf
"""
ARRIVED = "nstat -asz IcmpInEchos | awk '/Echos/ {print $2}'"


@pytest.mark.on_demand
def test_traffic_leaves_by_the_evpn_and_by_nothing_else(tmp_path: Path) -> None:
    confs = manifest("BgpConf", "fabric", **BGP), manifest("EvpnConf", "tenant", vni=1016, routeTargets=["65000:1016"])
    config = template_of(*confs, bgpConf="fabric", evpnConf="tenant")["metadata"]["annotations"][FRR_CONFIG]
    with closing(Box(product_root())) as replica, closing(Box(product_root())) as router:

        def ping(address: str) -> bool:
            return replica.succeeds("nsenter", "--net=/run/netns/pod", "ping", "-n", "-c", "1", "-W", "2", address)

        subprocess.run(["ip", "link", "add", "net1", "netns", replica.pid, "type", "veth", "peer", "net1", "netns", router.pid], check=True)
        replica.shell(f"set -e; {REPLICA}")
        Path(replica.path("/tmp/frr.conf")).write_text(config)
        Path(replica.path("/tmp/start-frr.sh")).write_text((SCRIPTS / "start-frr.sh").read_text().replace("/etc/gateway", "/tmp"))
        shutil.copy(SCRIPTS / "events.py", replica.path("/tmp"))
        with (tmp_path / "log").open("wb") as log:
            script = subprocess.Popen(replica.words(("bash", "/tmp/start-frr.sh", "1016")), stdout=log, stderr=log, env={"PATH": PATH})
        router.shell(f"set -e; {ROUTER}")
        wait_for(lambda: ping(IN_EVPN))  # FRR gives no signal
        in_a_row(lambda: ping(IN_EVPN))
        arrived = router.shell(ARRIVED)
        assert not ping(OUTSIDE) and router.shell(ARRIVED) == arrived
        assert "unreachable default" in replica.run("ip", "-6", "route", "show", "vrf", "vrf-vpn")
    script.wait()
