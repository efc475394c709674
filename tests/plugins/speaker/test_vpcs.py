"""BGP for Vpcs, in the controller: routed pools, announced Subnets and learned routes."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.plugins.nat.model import OVN_EIPS
from ovnloom.plugins.nat.rules import OVN_FIPS
from ovnloom.plugins.speaker.plugin import SpeakerPlugin
from ovnloom.plugins.speaker.settings import SpeakerConfig
from ovnloom.sdk import PODS, SUBNETS, VPCS, Kind
from ovnloom.sdk.bgp import BGP_ROUTES, BGP_SPEAKERS, LEARN_ROUTES, LEARNED_BY, POOL_PROVIDER, ROUTED_THROUGH
from ovnloom.sdk.names import BGP, EXTERNAL_SUBNET, LOAD_BALANCER_CLASS, LOGICAL_SWITCH
from ovnloom.sdk.services import SERVICES
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once, default_cluster
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.vpc.objects import Manifest, gateway, manifest, physical, unplugged, without_runtime

SETTINGS = {"neighborAddress": ["192.0.2.254"], "extendedNexthop": True, "learnRoutes": ["10.50.0.0/15", "10.66.0.0/16", "fd50::/16"]}
DEFAULT_ROUTES = [{"cidr": "0.0.0.0/0", "nextHopIP": "10.5.204.1"}, {"cidr": "::/0", "nextHopIP": "fd00:204::1"}]


def annotated(obj: Manifest, annotations: dict[str, str | None]) -> Manifest:
    return {**obj, "metadata": {**obj["metadata"], "annotations": annotations}}


def pool(name: str = "public", blocks: str = "203.0.113.0/24,2001:db8:113::/112", through: str = "external") -> Manifest:
    return annotated(manifest("Subnet", name, cidrBlock=blocks, provider=POOL_PROVIDER), {ROUTED_THROUGH: through})


def vpc(name: str, *, admitted: bool = False, **spec: Any) -> Manifest:
    made = manifest("Vpc", name, **{"enableExternal": True, "staticRoutes": DEFAULT_ROUTES, **spec})
    return annotated(made, {ROUTED_THROUGH: "external" if admitted else None})


def inside(name: str, *, announced: bool = False, blocks: str = "10.66.0.0/24,fd00:66::/64") -> Manifest:
    return annotated(manifest("Subnet", f"{name}-pods", vpc=name, cidrBlock=blocks), {BGP: "true" if announced else None})


def speaking(number: int, *, ready: bool = True) -> Manifest:
    node = gateway(number, ready=ready)
    node["metadata"]["labels"][BGP] = "true"
    return node


@built_once
def network() -> FakeCluster:
    """Returns a cluster with the pool ``public``, and the Vpcs blue and lime with a Pod each. Their ports have the hosts 2 and 3."""
    others = [plugin for plugin in load(CONTROLLER, Config()).plugins if plugin.name != "speaker"]
    cluster = FakeCluster(*others, SpeakerPlugin(SpeakerConfig.model_validate(SETTINGS), ClusterConfig()))
    cluster.apply(speaking(1), speaking(2), *physical(cidr="10.5.204.0/24,fd00:204::/64"))
    for name in ("blue", "lime"):
        cluster.apply(vpc(name), inside(name))
        cluster.apply(pod(name, annotations={LOGICAL_SWITCH: f"{name}-pods"}))
    cluster.apply(pool())
    cluster.apply(manifest("OvnEip", "web", externalSubnet="public", v4Ip="203.0.113.7", v6Ip="2001:db8:113::7"))
    return cluster


def routes(cluster: FakeCluster) -> dict[str, str]:
    announced = {}
    for route in cluster.caches[BGP_ROUTES.resource].all():
        announced |= {str(block): str(next_hop) for block, next_hop in cluster.get(BGP_ROUTES, route.metadata.name).routes.items()}
    return announced


def ready(cluster: FakeCluster, kind: Kind[Any], name: str) -> tuple[bool, str]:
    [condition] = (one for one in plain(cluster.get(kind, name))["status"]["conditions"] if one["type"] == "Ready")
    return condition["status"] == "True", condition.get("message", "")


def fip(target: str = "blue", **spec: Any) -> Manifest:
    return manifest("OvnFip", "web", ovnEip="web", ipName=f"{target}.default", **spec)


def test_an_ovneip_of_a_pool_is_announced_while_a_rule_is_in_effect() -> None:
    cluster = network()
    used = cluster.engine.rendering.view().addresses_in_use("external")
    assert not routes(cluster) and not cluster.failures
    cluster.apply(fip(type="distributed"))
    assert routes(cluster) == {"203.0.113.7/32": "10.5.204.2", "2001:db8:113::7/128": "fd00:204::2"}
    assert "a gateway node has the address" in ready(cluster, OVN_FIPS, "web")[1]
    assert "BGP announces 203.0.113.7/32 via 10.5.204.2" in " ".join(cluster.ask("explain", OVN_EIPS, "web"))
    assert cluster.engine.rendering.view().addresses_in_use("external") == used
    again = cluster.restarted()
    assert not again.units and not again.writes

    cluster.apply(fip("lime"))
    assert routes(cluster)["203.0.113.7/32"] == "10.5.204.3"
    cluster.delete(PODS, "lime", "default")
    assert not routes(cluster)


@pytest.mark.parametrize("fault", ["not ready", "no carrier"])
def test_routes_outlast_one_gateway_node_but_not_the_last(fault: str) -> None:
    def fail(number: int) -> None:
        cluster.apply(speaking(number, ready=False) if fault == "not ready" else unplugged(number))

    cluster = network()
    cluster.apply(fip(), vpc("lime", admitted=True), inside("lime", announced=True))
    before, writes = routes(cluster), len(cluster.writes)
    assert len(before) == 4
    fail(1)
    assert not [write for write in cluster.writes[writes:] if write.key.resource == BGP_ROUTES.resource]
    fail(2)
    assert not routes(cluster)
    cluster.apply(speaking(1), unplugged(1, None))
    assert routes(cluster) == before


def test_routes_stay_while_the_gateway_nodes_report_that_they_are_not_ready() -> None:
    """The limitation not-ready-gateway."""
    cluster = network()
    cluster.apply(fip(), vpc("lime", admitted=True), inside("lime", announced=True))
    before = routes(cluster)
    cluster.apply(without_runtime(speaking(1)))
    assert ready(cluster, VPCS, "blue") == (True, "")
    cluster.apply(without_runtime(speaking(2)))
    assert before and routes(cluster) == before
    is_ready, message = ready(cluster, VPCS, "blue")
    assert not is_ready and "is ready (n1, n2)" in message


def test_a_vpc_says_that_its_gateway_nodes_are_unreachable() -> None:
    """The limitation silent-kubelet."""
    cluster = network()
    cluster.apply(fip(), speaking(1, ready=False))
    assert "unreachable" not in ready(cluster, VPCS, "blue")[1]
    cluster.apply(speaking(2, ready=False))
    is_ready, message = ready(cluster, VPCS, "blue")
    assert not is_ready and "are unreachable (n1, n2)" in message and not routes(cluster)
    cluster.apply(speaking(2))
    assert "unreachable" not in ready(cluster, VPCS, "blue")[1] and routes(cluster)


def test_a_load_balancer_of_a_pool_is_announced_while_it_has_endpoints() -> None:
    cluster = network()
    balanced = service(type="LoadBalancer", loadBalancerClass=LOAD_BALANCER_CLASS, loadBalancerSourceRanges=["198.51.100.0/24"])
    cluster.apply(annotated(balanced, {EXTERNAL_SUBNET: "public", "ovn.kubernetes.io/logical_router": "blue"}))
    assert not routes(cluster)
    cluster.apply(piece(endpoint("10.66.0.2", "blue")))
    assert routes(cluster) == {"203.0.113.2/32": "10.5.204.2"}
    assert plain(cluster.get(SERVICES, "web", "default"))["status"]["loadBalancer"]["ingress"][0]["ip"] == "203.0.113.2"
    assert [key for key in cluster.rows("ACL") if key.startswith("Logical_Switch/external|") and key.endswith("ip4.dst == 203.0.113.2")]
    assert "BGP announces 203.0.113.2/32" in " ".join(cluster.ask("explain", SERVICES, "web", "default"))
    cluster.delete(SERVICES, "web", "default")
    assert not routes(cluster)


@pytest.mark.parametrize(
    ("made", "words"),
    [
        (pool("more", "203.0.113.128/25"), "overlaps"),
        (pool("more", "10.16.0.0/24"), "overlaps Subnet ovn-default of the default Vpc"),
        (pool("more", "10.5.0.0/16"), "overlaps Subnet external of the default Vpc"),
        (pool("more", "10.96.0.0/24"), "overlaps the Service range"),
        (pool("more", "198.51.100.0/24", "blue-pods"), "Subnet blue-pods is not an external Subnet"),
        (pool("more", "198.51.100.0/24", "nowhere"), "there is no Subnet 'nowhere'"),
        (pool("more", "198.51.100.0/24", ""), "is missing"),
        (annotated(manifest("Subnet", "more", cidrBlock="198.51.100.0/24"), {ROUTED_THROUGH: "external"}), "set spec.provider"),
    ],
)
def test_a_pool_is_refused(made: Manifest, words: str) -> None:
    cluster = network()
    cluster.apply(made)
    is_ready, message = ready(cluster, SUBNETS, "more")
    assert not is_ready and words in message
    assert ready(cluster, SUBNETS, "public") == (True, "")


def test_a_later_subnet_of_the_default_vpc_takes_no_announced_block() -> None:
    cluster = network()
    cluster.apply(fip(), vpc("lime", admitted=True), inside("lime", announced=True))
    before = routes(cluster)
    for name, block in (("one", "203.0.113.0/25"), ("two", "10.66.0.0/16")):
        cluster.apply(manifest("Subnet", name, cidrBlock=block))
        is_ready, message = ready(cluster, SUBNETS, name)
        assert not is_ready and "which BGP announces" in message
    assert routes(cluster) == before == routes(cluster.restarted())


def test_a_pool_needs_the_plugin_and_a_speaker() -> None:
    cluster = network()
    cluster.apply(*({**gateway(number), "metadata": {"name": f"n{number}", "labels": {BGP: None}}} for number in (1, 2)))
    assert "no speaker announces its addresses" in ready(cluster, SUBNETS, "public")[1]

    without = default_cluster()
    assert "speaker" not in [plugin.name for plugin in without.plugins.plugins]
    without.apply(gateway(1), *physical(), vpc("blue", staticRoutes=[]), inside("blue"), pool(blocks="203.0.113.0/24"))
    without.apply(pod("blue", annotations={LOGICAL_SWITCH: "blue-pods"}), manifest("OvnEip", "web", externalSubnet="public"), fip())
    assert ready(without, OVN_FIPS, "web") == (
        False,
        "spec.ovnEip: Subnet public is a routed pool, and nothing announces its addresses; enable the plugin speaker",
    )


def test_a_subnet_is_announced_if_its_vpc_is_admitted_and_its_block_is_free() -> None:
    cluster = network()
    cluster.apply(inside("lime", announced=True))
    assert not routes(cluster) and "Vpc 'lime' is not admitted" in ready(cluster, SUBNETS, "lime-pods")[1]
    cluster.apply(vpc("lime", admitted=True))
    of_lime = {"10.66.0.0/24": "10.5.204.3", "fd00:66::/64": "fd00:204::3"}
    assert routes(cluster) == of_lime

    cluster.apply(vpc("blue", admitted=True), inside("blue", announced=True))
    assert routes(cluster) == of_lime == routes(cluster.restarted()), "an older Subnet takes nobody's routes"
    assert "overlaps Subnet lime-pods, which BGP announces" in ready(cluster, SUBNETS, "blue-pods")[1]
    cluster.apply(pool("more", "10.66.0.0/16"))
    assert not ready(cluster, SUBNETS, "more")[0] and routes(cluster) == of_lime
    cluster.delete(SUBNETS, "more")

    cluster.apply(inside("lime"))
    assert routes(cluster) == {"10.66.0.0/24": "10.5.204.2", "fd00:66::/64": "fd00:204::2"}
    cluster.apply(vpc("blue", admitted=True, staticRoutes=DEFAULT_ROUTES[:1]))
    assert routes(cluster) == {"10.66.0.0/24": "10.5.204.2"}
    cluster.apply(vpc("blue", admitted=True, staticRoutes=[]))
    assert not routes(cluster) and "no route through Subnet external" in ready(cluster, SUBNETS, "blue-pods")[1]


def report(node: str, *learned: str) -> Manifest:
    return {
        "apiVersion": BGP_SPEAKERS.api_version,
        "kind": BGP_SPEAKERS.kind,
        "metadata": {"name": node},
        "status": {"learnedRoutes": learned},
    }


def test_a_vpc_learns_routes_within_its_filter() -> None:
    def learned(name: str) -> set[str]:
        rows = cluster.rows("Logical_Router_Static_Route")
        return {f"{row['ip_prefix']} {row['nexthop']}" for key, row in rows.items() if key.startswith(f"{name}|")} - before

    cluster, before = network(), set[str]()
    static = [*DEFAULT_ROUTES, {"cidr": "10.50.9.0/24", "nextHopIP": "10.5.204.99"}]
    cluster.apply(
        annotated(vpc("blue", staticRoutes=static), {ROUTED_THROUGH: "external", LEARN_ROUTES: "10.50.0.0/16, 10.66.0.0/16,fd50::/32"})
    )
    before = learned("blue") | learned("lime")
    cluster.apply(
        report("n1", "10.50.1.0/24 via 192.0.2.254", "10.50.2.0/24 via 10.5.204.77", "fd50:0:1::/48 via fd00::fe"),
        report("n2", "10.50.1.0/24 via 192.0.2.253", "10.51.0.0/24 via 192.0.2.254", "10.50.9.0/24 via 192.0.2.254", "nonsense"),
    )
    wanted = {"10.50.1.0/24 10.5.204.1", "10.50.2.0/24 10.5.204.77", "fd50:0:1::/48 fd00:204::1"}
    assert learned("blue") == wanted and not learned("lime") and not cluster.failures
    assert "has learned the route to 10.50.2.0/24 via 10.5.204.77 by BGP" in cluster.ask("explain", VPCS, "blue")
    marked = [row for row in cluster.rows("Logical_Router_Static_Route").values() if LEARNED_BY in row["external_ids"]]
    assert len(marked) == len(wanted) and not cluster.restarted().units

    cluster.apply(report("n2", "10.50.1.0/24 via 192.0.2.253", "10.66.0.128/25 via 192.0.2.254"))
    assert learned("blue") == wanted, "no route takes traffic from the Vpc's own Subnets"
    cluster.apply(without_runtime(speaking(1)))
    assert learned("blue") == wanted, "the speaker still runs"
    cluster.apply(speaking(1, ready=False))
    assert learned("blue") == {"10.50.1.0/24 10.5.204.1"}


@pytest.mark.parametrize(
    ("annotations", "words"),
    [
        ({LEARN_ROUTES: "10.50.0.0/16"}, "has no effect without"),
        ({ROUTED_THROUGH: "other"}, "has no port in Subnet 'other'"),
        ({ROUTED_THROUGH: "external", LEARN_ROUTES: "all"}, "'all' is not a CIDR block"),
        ({ROUTED_THROUGH: "external", LEARN_ROUTES: "10.99.0.0/16"}, "add it to plugins.speaker.learnRoutes"),
    ],
)
def test_an_annotation_without_effect_is_told(annotations: dict[str, str | None], words: str) -> None:
    cluster = network()
    cluster.apply(annotated(vpc("blue"), annotations))
    assert words in cluster.failures[-1].message


def test_replies_of_pods_on_the_vlan_pass_untracked_or_the_pool_warns() -> None:
    cluster = network()
    acl = 'Logical_Switch/external|to-lport|2|900|outport == "localnet.external" && ip4.dst == 203.0.113.0/24'
    assert acl in cluster.rows("ACL")
    cluster.apply(manifest("Subnet", "external", private=True))
    is_ready, message = ready(cluster, SUBNETS, "public")
    assert acl not in cluster.rows("ACL") and is_ready and "may not get their replies" in message


def test_an_ovnfip_warns_if_its_target_is_announced() -> None:
    cluster = network()
    cluster.apply(vpc("blue", admitted=True), inside("blue", announced=True), fip())
    assert "no reply at the target's own address" in ready(cluster, OVN_FIPS, "web")[1]
