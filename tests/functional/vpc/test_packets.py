"""Packets of pods in Vpcs: to a host outside by a gateway node, to the pods of a peer, and past a gateway that dies and returns."""

from __future__ import annotations

from itertools import permutations

import pytest

from ovnloom.core.config import Config
from ovnloom.core.ovn.ops import Update
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.sdk import PODS
from ovnloom.sdk.names import ANNOTATION, IP_ADDRESS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.agent.node import need_node, sh, wait
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.functional.vpc.site import Site, answers, answers_once, site, wait_for_answers, without_loss
from tests.plugins.vpc.objects import Manifest, gateway, manifest, physical

pytestmark = [pytest.mark.node, pytest.mark.ovn]

OUTSIDE, LIME, ROSE = "10.5.204.254", "10.66.0.0/24", "10.67.0.0/24"
CENTRAL, FIP = "10.71.0.0/24", "10.5.204.150"
HOST = "hosting-chassis"


def start(nodes: Site, world: FakeCluster, name: str, namespace: str, node: str) -> str:
    """The namespace of a pod's interface."""
    notes = {key.removeprefix(ANNOTATION): value for key, value in world.get(PODS, name, namespace).metadata.annotations.items()}
    address = f"{notes['ip_address']}/{notes['cidr'].rpartition('/')[2]}"
    return nodes.pod(node, f"{name}.{namespace}", notes["mac_address"], address, notes["gateway"])


def hosting_chassis(ovn: Ovn) -> str:
    return ovn.nbctl("--if-exists", "get", "Logical_Router_Port", "lime-external", "status:hosting-chassis").strip().strip('"')


def gateway_order(world: FakeCluster) -> list[int]:
    """The numbers of the gateway nodes of the Vpc ``lime``, the preferred one first."""
    rows = [row for row in world.rows("Gateway_Chassis").values() if "lime" in str(row["name"])]
    return [int(str(row["chassis_name"])[1]) for row in sorted(rows, key=lambda row: -int(str(row["priority"])))]


async def test_ways_out_and_to_a_peer(ovn: Ovn, connect: Open) -> None:
    need_node()
    recorder = Recorder(FakeCluster(*load(CONTROLLER, Config()).plugins))
    world = recorder.world
    world.apply(*(gateway(number) for number in (1, 2, 3)), *physical(gateway=OUTSIDE, tag=0))
    for name, block, own, other, remote in (("lime", LIME, 1, 2, ROSE), ("rose", ROSE, 2, 1, LIME)):
        world.apply(f"{{apiVersion: v1, kind: Namespace, metadata: {{name: {name}}}}}")
        peerings = [{"remoteVpc": "rose" if name == "lime" else "lime", "localConnectIP": f"169.254.0.{own}/30"}]
        routes = [{"cidr": remote, "nextHopIP": f"169.254.0.{other}"}, {"cidr": "0.0.0.0/0", "nextHopIP": OUTSIDE}]
        if name == "lime":  # is a peer of the default Vpc, too
            peerings.append({"remoteVpc": "ovn-cluster", "localConnectIP": "169.254.1.1/30"})
            routes += [{"cidr": block, "nextHopIP": "169.254.1.2"} for block in ("10.16.0.0/16", CENTRAL)]
        world.apply(manifest("Vpc", name, namespaces=[name], enableExternal=True, vpcPeerings=peerings, staticRoutes=routes))
        world.apply(manifest("Subnet", f"{name}-1", vpc=name, cidrBlock=block, namespaces=[name]))
    back = {"vpcPeerings": [{"remoteVpc": "lime", "localConnectIP": "169.254.1.2/30"}]}
    world.apply(manifest("Vpc", "ovn-cluster", staticRoutes=[{"cidr": LIME, "nextHopIP": "169.254.1.1"}], **back))
    gone = gateway_order(world)[0]
    left = [number for number in (1, 2, 3) if number != gone]
    by_gateway = {"gatewayType": "centralized", "gatewayNode": f"n{left[0]}", "namespaces": ["central"]}
    world.apply(
        "{apiVersion: v1, kind: Namespace, metadata: {name: central}}", manifest("Subnet", "central", cidrBlock=CENTRAL, **by_gateway)
    )
    world.apply(pod("a", "lime", f"n{left[0]}"), pod("b", "rose", f"n{left[1]}"))
    world.apply(pod("c", "default", f"n{left[1]}"), pod("d", "central", f"n{left[1]}"))
    world.apply(pod("e", "lime", f"n{left[1]}"), manifest("OvnEip", "e", v4Ip=FIP), manifest("OvnFip", "e", ovnEip="e", ipName="e.lime"))
    assert not world.failures
    ovn.northd()
    ovn.nbctl("set", "NB_Global", ".", "options:bfd-min-rx=400", "options:bfd-mult=4")  # as start-db.sh does
    session = await connect(ovn.remote("nb"))
    await recorder.write(session)
    with site(ovn, f"{OUTSIDE}/24") as nodes:
        for number in (1, 2, 3):
            nodes.node(number)
        [network] = world.rows("Logical_Router_Port")["lime-external"]["networks"]  # type: ignore[misc]
        router = str(network).partition("/")[0]
        sh("ip", "-n", nodes.outside, "route", "add", LIME, "via", router)
        a, b = start(nodes, world, "a", "lime", f"n{left[0]}"), start(nodes, world, "b", "rose", f"n{left[1]}")
        others = [start(nodes, world, name, namespace, f"n{left[1]}") for name, namespace in (("c", "default"), ("d", "central"))]
        start(nodes, world, "e", "lime", f"n{left[1]}")
        nodes.introduce()
        for node, peer in permutations(("n1", "n2", "n3"), 2):
            nodes.wait_for_bfd(node, peer, "up")
        wait(lambda: hosting_chassis(ovn) == f"c{gone}", "port on the first gateway")
        nodes.settle()
        assert answers(a, "10.67.0.2"), "the way to the peer"
        assert answers(b, "10.66.0.2"), "and back"
        for space, (name, namespace) in zip(others, (("c", "default"), ("d", "central")), strict=True):
            address = world.get(PODS, name, namespace).metadata.annotations[IP_ADDRESS]
            assert answers(a, address), f"the way to pod {name} of the default Vpc"
            assert answers(space, "10.66.0.2"), "and back, before its way out of the cluster"
        assert answers(a, OUTSIDE), "the way to the host outside"
        assert answers(nodes.outside, router)
        assert answers(nodes.outside, FIP), "the way in by an OvnFip"
        nodes.freeze(f"n{gone}")
        wait_for_answers(a, OUTSIDE, "way out by another gateway, without the controller")
        wait_for_answers(nodes.outside, "10.66.0.2", "way back")
        wait_for_answers(nodes.outside, FIP, "way in by the OvnFip through another gateway")
        # the controller hears of it, and lets the port stay there
        wait(lambda: hosting_chassis(ovn) not in ("", f"c{gone}"), "other gateway in the port's status")
        host = hosting_chassis(ovn)
        world.external_write(
            Update("Logical_Router_Port", world.rows("Logical_Router_Port")["lime-external"].uuid, {"status": {HOST: host}})
        )
        recorder.transactions.clear()
        world.settle()
        await recorder.write(session)
        nodes.thaw(f"n{gone}")
        ovn.nbctl("--wait=hv", "sync")
        # A packet may be lost here: until it notices that it was away, the node still sends ARP with the router's MAC address.
        wait(lambda: all(answers_once(a, OUTSIDE) for _ in range(20)), "steady way out after the first gateway is back")
        wait(lambda: hosting_chassis(ovn) == host, "port on the gateway that took over")

        async def change(node: Manifest) -> None:
            world.apply(node)
            await recorder.write(session)

        # A node that reboots has forgotten the port, and nothing is lost. Pings from outside notice if the physical switch is misled.
        nodes.crash(f"n{gone}")
        await change(gateway(gone, ready=False))
        for number in left:
            nodes.wait_for_bfd(f"n{number}", f"n{gone}", "down")
        ovn.nbctl("set", "NB_Global", ".", "options:bfd-mult=100")  # from here on a busy machine must not look like a dead node
        wait_for_answers(nodes.outside, "10.66.0.2", "way in while the first gateway is down")
        with without_loss(nodes.outside, "10.66.0.2"), without_loss(a, OUTSIDE):
            nodes.boot(f"n{gone}")
            for number in left:
                nodes.wait_for_bfd(f"n{gone}", f"n{number}", "up")
            await change(gateway(gone))
            ovn.nbctl("--wait=hv", "sync")
            # Nor when a label is removed and put back. Another node than the last could claim the port for an instant, by a race in OVN.
            last = gateway_order(world)[-1]
            for label, gateways in (("false", 2), ("true", 3)):
                await change(gateway(last, label=label))
                ovn.nbctl("--wait=hv", "sync")
                assert len(gateway_order(world)) == gateways
            for number in {1, 2, 3} - {last}:
                nodes.wait_for_bfd(f"n{last}", f"n{number}", "up")
            ovn.nbctl("--wait=hv", "sync")
        assert hosting_chassis(ovn) == host
