"""Routes and policies of Vpcs: one spelling of each, and a message for what OVN would leave out."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.plugins.vpc.model import VPCS, destination
from ovnloom.sdk import SUBNETS
from ovnloom.sdk.testing import FakeCluster

SUBNET = {
    "apiVersion": "kubeovn.io/v1",
    "kind": "Subnet",
    "metadata": {"name": "net"},
    "spec": {"vpc": "red", "cidrBlock": "10.1.0.0/24,fd01::/112"},
}


def vpc(**spec: object) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "red"}, "spec": spec}


def route(cidr: str, hop: str) -> dict[str, str]:
    return {"cidr": cidr, "nextHopIP": hop}


def policy(match: str, hop: str, action: str = "reroute") -> dict[str, Any]:
    return {"priority": 10, "match": match, "action": action, "nextHopIP": hop}


def ready(world: FakeCluster) -> dict[str, str]:
    found: dict[str, str] = msgspec.json.decode(world.get(VPCS, "red").status)["conditions"][0]
    return found


@pytest.mark.parametrize(
    ("spelled", "normal"),
    [
        ("10.0.0.7/24", "10.0.0.0/24"),
        ("10.0.0.0/255.255.255.0", "10.0.0.0/24"),
        ("10.0.0.7", "10.0.0.7"),
        ("FD00:0::7/64", "fd00::/64"),
        ("0.0.0.0/0", "0.0.0.0/0"),
    ],
)
def test_one_spelling(spelled: str, normal: str) -> None:
    assert destination(spelled) == normal


@pytest.mark.parametrize("spelled", ["", "010.0.0.0/8", "10.0.0.0/255.0.255.0", "::ffff:10.0.0.0/104", " 10.0.0.0/8", "10.0.0.0/33"])
def test_what_has_no_one_meaning_is_refused(world: FakeCluster, spelled: str) -> None:
    world.apply(SUBNET, vpc(staticRoutes=[route(spelled, "10.1.0.9")]))
    assert ready(world)["status"] == "False" and "spec.staticRoutes[0].cidr" in ready(world)["message"]


def test_rows_have_the_normal_form(world: FakeCluster) -> None:
    world.apply(SUBNET, vpc(staticRoutes=[route("10.9.0.7/16", "10.1.0.9")], policyRoutes=[policy("ip6", " FD01::9 ")]))
    assert ready(world)["status"] == "True"
    assert "red||dst-ip|10.9.0.0/16|10.1.0.9" in world.rows("Logical_Router_Static_Route")
    assert world.rows("Logical_Router_Policy")["red|10|ip6"]["nexthops"] == {"fd01::9"}


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ({"staticRoutes": [route("10.9.0.0/16", "10.2.0.9")]}, "spec.staticRoutes[0].nextHopIP: no Subnet of Vpc red has 10.2.0.9"),
        (
            {"staticRoutes": [route("10.9.0.0/16", "fd01::9")]},
            "spec.staticRoutes[0]: 10.9.0.0/16 and fd01::9 are of different address families",
        ),
        ({"policyRoutes": [policy("ip4", "10.2.0.9")]}, "spec.policyRoutes[0].nextHopIP: no Subnet of Vpc red has 10.2.0.9"),
        (
            {"policyRoutes": [policy("ip4", "", "allow"), policy("ip4", "", "drop")]},
            "spec.policyRoutes[1]: has the priority and match of spec.policyRoutes[0]",
        ),
        ({"defaultSubnet": "ovn-default"}, "spec.defaultSubnet: Subnet ovn-default is in Vpc ovn-cluster; name one of Vpc red"),
    ],
)
def test_what_does_nothing_is_said_and_the_rest_is_made(world: FakeCluster, spec: dict[str, Any], words: str) -> None:
    good = route("10.8.0.0/16", "10.1.0.9")
    world.apply(SUBNET, vpc(**{**spec, "staticRoutes": [*spec.get("staticRoutes", []), good]}))
    assert ready(world)["status"] == "False" and ready(world)["message"].startswith(words)
    assert "red||dst-ip|10.8.0.0/16|10.1.0.9" in world.rows("Logical_Router_Static_Route")


def test_a_vpc_is_ready_before_its_first_subnet(world: FakeCluster) -> None:
    world.apply(vpc(staticRoutes=[route("10.9.0.0/16", "10.1.0.9")]))
    assert ready(world)["status"] == "True"


def test_one_route_twice_is_one_row(world: FakeCluster) -> None:
    world.apply(SUBNET, vpc(staticRoutes=[route("10.9.0.0/16", "10.1.0.9"), route("10.9.0.1/16", "10.1.0.9")]))
    assert ready(world)["status"] == "True" and not world.failures


def subnet(name: str, cidr: str, **spec: Any) -> dict[str, Any]:
    return SUBNET | {"metadata": {"name": name}, "spec": {"cidrBlock": cidr, **spec}}


def default_routes(world: FakeCluster, vpc: str = "ovn-cluster") -> set[tuple[str, str]]:
    """Table and next hop."""
    rows = {key: row for key, row in world.rows("Logical_Router_Static_Route").items() if key.startswith(f"{vpc}|")}
    return {(str(row["route_table"]), str(row["nexthop"])) for row in rows.values() if row["ip_prefix"] == "0.0.0.0/0"}


def test_each_table_of_the_default_vpc_has_the_way_out(world: FakeCluster) -> None:
    static = [route("192.168.50.0/24", "10.16.0.9") | {"routeTable": "t"}, route("0.0.0.0/0", "10.16.0.9") | {"routeTable": "own"}]
    world.apply(vpc(staticRoutes=static) | {"metadata": {"name": "ovn-cluster"}})
    assert default_routes(world) == {("", "100.64.0.1"), ("t", "100.64.0.1"), ("own", "10.16.0.9")}
    world.apply(subnet("a", "10.1.0.0/24", routeTable="t"), subnet("b", "10.2.0.0/24", routeTable="empty"))
    assert default_routes(world) == {("", "100.64.0.1"), ("t", "100.64.0.1"), ("own", "10.16.0.9"), ("empty", "100.64.0.1")}
    assert not world.restarted().units and not world.failures


def test_the_route_of_a_subnet_is_in_its_table(world: FakeCluster) -> None:
    world.apply(vpc(), subnet("a", "10.1.0.0/24", vpc="red", routeTable="t"), subnet("b", "10.2.0.0/24", vpc="red"))
    rows = world.rows("Logical_Router_Static_Route").values()
    assert {("10.1.0.0/24", "t"), ("10.2.0.0/24", "")} <= {(str(row["ip_prefix"]), str(row["route_table"])) for row in rows}


def test_several_next_hops_as_kube_ovn_writes_them(world: FakeCluster) -> None:
    """The second is as Kube-OVN's controller itself writes it into a Vpc with ``enableBfd``."""
    first = {**route("10.9.0.0/16", "10.1.0.8"), "ecmpMode": "ecmp"}
    second = {**route("10.9.0.0/16", "10.1.0.9"), "ecmpMode": "ecmp_symmetric_reply", "bfdId": "d3f1"}
    world.apply(SUBNET, vpc(staticRoutes=[first, second]))
    assert ready(world)["status"] == "True"
    made = {
        row["nexthop"]: row["options"] for row in world.rows("Logical_Router_Static_Route").values() if row["ip_prefix"] == "10.9.0.0/16"
    }
    assert made == {"10.1.0.8": {}, "10.1.0.9": {"ecmp_symmetric_reply": "true"}}
    told = list(dict.fromkeys(failure.message for failure in world.failures))
    assert len(told) == 2 and "spec.staticRoutes[1].bfdId: BFD works only for next hops" in told[0] and "another next hop" in told[1]
    world.apply(vpc(staticRoutes=[{**first, "ecmpMode": "all"}]))
    assert "spec.staticRoutes[0].ecmpMode: 'all' is unknown" in ready(world)["message"]


def ways(world: FakeCluster, vpc: str = "red") -> set[str]:
    """Each static route of *vpc*: ``POLICY PREFIX NEXTHOP``."""
    rows = {key: row for key, row in world.rows("Logical_Router_Static_Route").items() if key.startswith(f"{vpc}|")}
    return {f"{''.join(row['policy'])} {row['ip_prefix']} {row['nexthop']}" for row in rows.values()}


def test_the_routes_of_an_author_are_not_beaten_by_those_to_gateways(world: FakeCluster) -> None:
    """OVN prefers the longer prefix, be it of the source."""
    to_gateways = {"src-ip 10.1.0.0/24 10.1.0.1", "src-ip fd01::/112 fd01::1"}
    world.apply(vpc(), SUBNET)
    assert ways(world) == to_gateways
    world.apply(vpc(staticRoutes=[route("10.9.0.0/24", "10.1.0.9")]))
    assert ways(world) == to_gateways | {"dst-ip 10.9.0.0/24 10.1.0.9", "dst-ip 0.0.0.0/0 10.1.0.1"}
    world.apply(vpc(staticRoutes=[route("10.9.0.0/16", "10.1.0.9")]))
    assert ways(world) == {"dst-ip 10.9.0.0/16 10.1.0.9", "dst-ip 0.0.0.0/0 10.1.0.1", "src-ip fd01::/112 fd01::1"}
    world.apply(vpc(staticRoutes=[route("0.0.0.0/0", "10.1.0.9"), route("10.1.0.0/24", "10.1.0.8") | {"policy": "policySrc"}]))
    assert ways(world) == {"dst-ip 0.0.0.0/0 10.1.0.9", "src-ip 10.1.0.0/24 10.1.0.8", "src-ip fd01::/112 fd01::1"}


def test_a_larger_subnet_is_reached_from_a_smaller_one(world: FakeCluster) -> None:
    world.apply(vpc(), SUBNET, subnet("large", "10.8.0.0/16", vpc="red"))
    assert ways(world) == {"dst-ip 0.0.0.0/0 10.8.0.1", "src-ip fd01::/112 fd01::1"}


def test_a_source_route_of_an_author_replaces_that_to_the_gateway(world: FakeCluster) -> None:
    world.apply(vpc(staticRoutes=[route("10.1.0.0/24", "10.1.0.8") | {"policy": "policySrc"}]), SUBNET)
    assert ways(world) == {"src-ip 10.1.0.0/24 10.1.0.8", "src-ip fd01::/112 fd01::1"}


def by_source(cidr: str, hop: str, table: str = "") -> dict[str, str]:
    return route(cidr, hop) | {"policy": "policySrc", "routeTable": table}


def test_a_source_route_for_several_subnets_replaces_theirs(world: FakeCluster) -> None:
    world.apply(vpc(staticRoutes=[by_source("10.0.0.0/8", "10.1.0.8")]), SUBNET)
    assert ways(world) == {"src-ip 10.0.0.0/8 10.1.0.8", "src-ip fd01::/112 fd01::1"}


def test_source_routes_that_would_hide_a_network_come_last(world: FakeCluster) -> None:
    static = [by_source("10.1.0.0/24", "10.1.0.8"), *(by_source("10.1.0.64/26", hop) for hop in ("10.1.0.6", "10.1.0.7"))]
    static += [by_source("10.0.0.0/14", "10.1.0.5", "t"), route("172.16.0.0/12", "10.1.0.9")]
    world.apply(vpc(staticRoutes=static, policyRoutes=[policy("tcp", "", "allow")]), SUBNET)
    world.apply(subnet("other", "10.2.0.0/16", vpc="red", routeTable="t"))
    rows = [row for key, row in world.rows("Logical_Router_Policy").items() if key.startswith("red|") and row["priority"] <= 10]
    sources, connected = "ip4.src == {10.1.0.0/26, 10.1.0.64/26, 10.1.0.128/25}", "10.1.0.0/24, 10.2.0.0/16"
    assert {
        " ".join((*row["chain"], row["match"], row["action"], *row["jump_chain"], *sorted(row["nexthops"]))).strip() for row in rows
    } == {
        "tcp jump source_routes",
        f"{sources} jump source_routes",
        f"source_routes {sources} && ip4.dst == {{{connected}, 172.16.0.0/12}} allow",
        "source_routes ip4.src == {10.1.0.0/26, 10.1.0.128/25} reroute 10.1.0.8",
        "source_routes ip4.src == {10.1.0.64/26} reroute 10.1.0.6 10.1.0.7",
        "ip4.src == {10.2.0.0/16} jump source_routes",
        f"source_routes ip4.src == {{10.2.0.0/16}} && ip4.dst == {{{connected}}} allow",
        "source_routes ip4.src == {10.2.0.0/16} reroute 10.1.0.5",
    }
    assert {table for table, _ in default_routes(world, "red")} == {"", "t"}, "else no policy would see the packets"
    assert not any(way.startswith("src-ip 10.") for way in ways(world)) and not world.failures


def test_a_reroute_policy_leaves_replies_to_their_node(world: FakeCluster) -> None:
    world.apply(vpc(policyRoutes=[policy("ip4", "10.16.0.9")]) | {"metadata": {"name": "ovn-cluster"}})
    assert any(key.startswith("ovn-cluster|31300|") for key in world.rows("Logical_Router_Policy"))


def test_the_subnet_of_a_refused_vpc_says_so(world: FakeCluster) -> None:
    def subnet_ready() -> dict[str, str]:
        return dict(msgspec.json.decode(world.get(SUBNETS, "net").status)["conditions"][-1])

    world.apply(vpc(staticRoutes=[route("nowhere", "10.1.0.9")]), SUBNET)
    words = "spec.vpc: Vpc red is invalid and has no router, so the Subnet waits; correct that Vpc: spec.staticRoutes[0].cidr"
    assert subnet_ready()["status"] == "False" and words in subnet_ready()["message"]
    assert any(failure.key.name == "net" and words in failure.message for failure in world.failures)
    for static in ([], [route("nowhere", "10.1.0.9")]):  # the last good router stays
        world.apply(vpc(staticRoutes=static))
        assert subnet_ready()["status"] == "True"


def test_a_route_leads_to_the_ipv6_next_hop_of_a_policy(world: FakeCluster) -> None:
    """By the policy alone OVN would not find its MAC address."""
    world.apply(SUBNET, vpc(policyRoutes=[policy("ip6", "fd01::9"), policy("ip4", "10.1.0.9")]))
    assert "dst-ip fd01::9/128 fd01::9" in ways(world) and not any("10.1.0.9" in way for way in ways(world))
