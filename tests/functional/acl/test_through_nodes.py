"""Real packets under policies that name ``join`` or the API server, and under a baseline in a private Subnet."""

from __future__ import annotations

import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from typing import Any

import pytest

from ovnloom.plugins.acl.admin import ANPS
from ovnloom.plugins.acl.model import NETWORK_POLICIES
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.vpcnode.plugin import VpcNodePlugin
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.agent.test_on_a_node import eventually
from tests.functional.gateway.live import JOIN, NODE, OUTSIDE, PORT, live_cluster
from tests.functional.nat.test_ways import Site, are_unanswered
from tests.plugins.acl.test_node_services import endpoints, service
from tests.plugins.acl.words import admin_policy, namespace, network_policy, node, subnet
from tests.plugins.underlay.objects import manifest

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
OTHER_NODE = ("192.0.2.1", "2001:db8::1")  # this host has them too, so it can send with them
DUAL: dict[str, Any] = {"cidrBlock": "10.30.0.0/24,fd00:30::/64", "namespaces": ["d"]}
WEB = ("10.30.0.5", "fd00:30::5")


@pytest.fixture
async def site(bed: Bed) -> AsyncIterator[Site]:
    async with live_cluster(bed, AclPlugin, VpcNodePlugin) as live, AsyncExitStack() as stack:
        await live.apply(namespace("d"))
        yield Site(live, stack)


async def is_shut(site: Site, client: str, targets: tuple[str, ...], port: int = PORT) -> bool:
    site.heard.clear()
    flows = [await site.flow(client, target, port) for target in targets]
    return await are_unanswered(*flows) and not site.heard


async def test_a_block_of_join_admits_another_node(site: Site) -> None:
    live = site.live
    await live.apply(subnet(**DUAL, private=True))
    await site.start("blue", 30, web=5)
    await live.ovn.apply(node("node2", *OTHER_NODE), network_policy("web", "d"))
    await live.settled()
    flows = []
    for source, target in zip(OTHER_NODE * 2, WEB * 2, strict=True):
        flows.append(await site.socket(NODE, socket.AF_INET6 if ":" in source else socket.AF_INET))
        flows[-1].bind((source, 0))
        flows[-1].connect((target, PORT))
    assert await are_unanswered(*flows[:2]) and not site.heard, "also in a private Subnet"

    blocks = [{"ipBlock": {"cidr": cidr}} for cidr in JOIN["cidrBlock"].split(",")]
    await live.ovn.apply(network_policy("web", "d", ingress=[{"from": blocks}]))
    await live.settled()
    for flow in flows[2:]:
        flow.send(b"?")
    await eventually(lambda: len(site.heard) == 2, "a datagram of each family")


async def test_policies_for_the_endpoints_of_the_api_server_apply_in_a_custom_vpc(site: Site) -> None:
    live, cluster_ips = site.live, ("10.96.0.1", "fd00:10:96::1")
    live.spaces["api"] = live.outside
    await site.serve("api")
    rules = f"ip daddr {cluster_ips[0]} udp dport 443 dnat ip to {OUTSIDE[0]}:{PORT}; "  # as kube-proxy has them
    rules += f"ip6 daddr {cluster_ips[1]} udp dport 443 dnat ip6 to [{OUTSIDE[1]}]:{PORT};"
    sh("nft", f"table inet proxy {{ chain services {{ type nat hook prerouting priority dstnat; {rules} }}; }}")
    site.stack.callback(sh, "nft", "delete table inet proxy")
    await live.apply(
        service("default", "kubernetes", list(cluster_ips), port=443, targetPort=PORT, protocol="UDP"),
        *(endpoints("default", "kubernetes", PORT, one, protocol="UDP") for one in OUTSIDE),
        manifest("Vpc", "red", namespaces=["d"]),
        subnet(**DUAL, vpc="red"),
        network_policy("out", "d", policyTypes=["Egress"]),
    )
    await site.start("blue", 30, web=5)
    assert await is_shut(site, "web", cluster_ips, 443)

    blocks = [f"{OUTSIDE[0]}/32", f"{OUTSIDE[1]}/128"]
    to_api = {"to": [{"ipBlock": {"cidr": cidr}} for cidr in blocks], "ports": [{"port": PORT, "protocol": "UDP"}]}
    await live.apply(network_policy("out", "d", policyTypes=["Egress"], egress=[to_api]))
    assert all(await site.ask("web", cluster_ips, 443))

    await live.ovn.delete(NETWORK_POLICIES, "out", "d")
    await live.apply(admin_policy(egress=[{"action": "Deny", "to": [{"networks": blocks}]}]))
    assert await is_shut(site, "web", cluster_ips, 443)
    await live.ovn.delete(ANPS, "strict")
    await live.settled()
    assert all(await site.ask("web", cluster_ips, 443))


async def test_the_baseline_applies_in_a_private_subnet(site: Site) -> None:
    live = site.live
    await live.apply(subnet(**DUAL, private=True))
    await site.start("blue", 30, web=5, friend=6, stranger=7)
    await live.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "stranger", "namespace": "d", "labels": {"a": "b"}}})
    strangers = {"pods": {"namespaceSelector": {}, "podSelector": {"matchLabels": {"a": "b"}}}}
    baseline = {**admin_policy("default", ingress=[{"action": "Deny", "from": [strangers]}]), "kind": "BaselineAdminNetworkPolicy"}
    await live.apply(baseline)
    assert await is_shut(site, "stranger", WEB)
    assert all(await site.ask("friend", WEB))
    assert all(await site.ask("web", ("10.30.0.7", "fd00:30::7"))), "the stranger's replies pass"
