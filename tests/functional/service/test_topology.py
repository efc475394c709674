"""A Service whose endpoints are for a zone each, and a pod that asks it from either: real packets through a switch in user space."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.ovn.session import Session
from ovnloom.sdk.names import HAIRPIN_IPS
from ovnloom.sdk.testing import pod
from tests.functional.acl.chassis import Chassis
from tests.functional.ovn_server import Ovn
from tests.functional.service.bridge import Bridge
from tests.functional.service.test_affinity import DUAL, ENDPOINTS, MANY, Clients, pcap
from tests.functional.service.test_itself import arrived
from tests.plugins.service.words import endpoint, piece, service

pytestmark = [pytest.mark.ovn, pytest.mark.on_demand]

PROTOCOLS = ("tcp", "udp")
PORTS = [{"name": protocol, "port": 80, "protocol": protocol.upper()} for protocol in PROTOCOLS]
NUMBERS = [{"name": protocol, "port": 8080, "protocol": protocol.upper()} for protocol in PROTOCOLS]
BOTH: dict[str, Any] = {"clusterIP": "10.96.0.10", "clusterIPs": ["10.96.0.10", "fd00:96::10"]}
LONG = "w" + 61 * "-" + "b"  # in the name of a variable twice as long


def node(name: str, zone: str, address: str) -> dict[str, Any]:
    meta = {"name": name, "labels": {"topology.kubernetes.io/zone": zone}, "annotations": {"ovn.kubernetes.io/chassis": name}}
    return {
        "apiVersion": "v1", "kind": "Node", "metadata": meta, "status": {"addresses": [{"type": "InternalIP", "address": address}]},
    }  # fmt: skip


def nodes(here: str, there: str) -> tuple[dict[str, Any], ...]:
    """The zones of the node with this switch, and of another."""
    return node("n1", here, "192.168.0.2"), node("n2", there, "192.168.0.3")


async def test_a_pod_meets_the_endpoints_of_its_zone(ovn: Ovn) -> None:
    ovn.northd()
    chassis, session = Chassis(ovn), Session("OVN_Northbound", ovn.remote("nb"))
    await session.start()
    bridge = Bridge(ovn, session)
    subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "dual"}, "spec": DUAL}
    await bridge.apply(subnet, *MANY, *map(pod, ENDPOINTS), *nodes("left", "right"))
    chassis.plug(*(f"{name}.default" for name in ("a", *ENDPOINTS)))
    for number, name in enumerate(("a", *ENDPOINTS)):
        chassis.vsctl("set", "Interface", f"p{number}", f"options:tx_pcap={pcap(ovn, name)}")
    tcp, udp = ([Clients(bridge, protocol, family) for family in (4, 6)] for protocol in PROTOCOLS)

    async def serve(policy: str = "Cluster", **zones: str) -> None:
        """Endpoints by the zones that they are for, or with the *policy* Local by their nodes."""
        slices = []
        for family in (0, 1):
            ends = [endpoint(bridge.address(name).split(",")[family], name, node=zone, zone=zone) for name, zone in zones.items()]
            slices.append(piece(*ends, of=LONG, name=f"web-{family}", ports=NUMBERS))
        await bridge.apply(service(LONG, **BOTH, ports=PORTS, internalTrafficPolicy=policy), *slices)
        chassis.flows()

    def met(seconds: float = 60) -> set[str]:
        """By new connections; with UDP from the same ports as before, as a client does that knows of nothing."""
        for kind in udp:
            kind.port = 40000
        return {name for kind in (*tcp, *udp) for name in kind.ask(seconds).values()}

    await serve(x="left", y="right")
    assert met() == {"x"}
    await serve(z="left", y="right")
    assert met() == {"z"}
    await bridge.apply(*nodes("right", "left"))
    chassis.flows()
    assert met() == {"y"}
    await serve(x="left")
    assert met() == {"x"}
    await serve("Local", x="n2", y="n1")
    assert met() == {"y"}
    await serve("Local", x="n2")
    assert not met(seconds=3)
    # its own endpoint
    await serve(a="right", x="left")
    ovn.appctl("vswitchd", "netdev-dummy/receive", "p0", tcp[0].packet(2))
    assert arrived(pcap(ovn, "a"), HAIRPIN_IPS["ip4"], bridge.address("a").split(",")[0])
    ends = [endpoint(f"192.168.0.{n}", zone=zone) for n, zone in ((2, "left"), (3, "right"))]
    await bridge.apply(service(LONG, LONG, clusterIP="10.96.0.11"), piece(*ends, of=LONG, namespace=LONG))
    chassis.flows()
    assert "nat(dst=192.168.0.3:8080)" in ovn.run("ovs-ofctl", "-O", "OpenFlow15", "dump-groups", f"unix:{ovn.home}/br-int.mgmt")
    assert "parsing" not in (ovn.home / "controller.log").read_text()
    await session.stop()
