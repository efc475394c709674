"""ovn-northd compiles the way out, and ovn-trace follows a packet along it."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.config import Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.sdk.testing import FakeCluster, pod
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.plugins.gateway.conftest import node, subnet

pytestmark = pytest.mark.ovn

PLUGINS = ("vpc", "subnet", {"node": {"cidr": "100.64.0.0/16,fd00:100:64::/112"}}, "gateway")
BLOCKS = "10.20.0.0/24,fd20::/112"


@pytest.mark.parametrize(
    ("spec", "ends"),
    [
        ({"gatewayNode": "n2"}, {"node-n2"}),
        ({"gatewayNode": "n2,n3"}, {"exit@nodes"}),
        ({"gatewayNode": "n1,n2,n3", "enableEcmp": True}, {"exit@nodes"}),
    ],
)
async def test_a_packet_leaves_by_the_gateways(ovn: Ovn, connect: Open, spec: dict[str, Any], ends: set[str]) -> None:
    recorder = Recorder(FakeCluster(*load(CONTROLLER, Config(plugins=PLUGINS)).plugins))
    world = recorder.world
    world.apply(*(node(number) for number in (1, 2, 3)), subnet(cidrBlock=BLOCKS, namespaces=["shop"], **spec), pod("web", "shop"))
    ovn.northd()
    for number in (1, 2, 3):
        ovn.sbctl("chassis-add", f"c{number}", "geneve", f"127.0.0.{number}")
    await recorder.write(await connect(ovn.remote("nb")))
    ovn.nbctl("--wait=sb", "sync")
    [addresses] = world.rows("Logical_Switch_Port")["web.shop"]["addresses"]  # type: ignore[misc]
    mac, v4, v6 = str(addresses).split()
    router = world.rows("Logical_Router_Port")["ovn-cluster-web"]["mac"]
    for packet in (f"ip4.src == {v4} && ip4.dst == 198.51.100.1", f"ip6.src == {v6} && ip6.dst == 2001:db8::1"):
        flow = f'inport == "web.shop" && eth.src == {mac} && eth.dst == {router} && ip.ttl == 64 && {packet}'
        seen = ovn.trace("web", flow)
        assert any(f'output to "{end}"' in seen for end in ends), seen
