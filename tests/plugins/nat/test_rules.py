"""OvnFip, OvnSnatRule and OvnDnatRule: what they translate, whom they follow, and what their authors hear."""

from __future__ import annotations

from itertools import permutations
from typing import Any
from uuid import uuid4

import msgspec
import pytest

from ovnloom.core.ovn.ops import Insert, Mutate, Ref
from ovnloom.plugins.nat.model import OVN_EIPS
from ovnloom.plugins.nat.rules import OVN_DNAT_RULES, OVN_FIPS, OVN_SNAT_RULES, RULES
from ovnloom.sdk import IPS, PODS, SUBNETS, VPCS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once
from tests.plugins.nat.words import eip, outside, told
from tests.plugins.underlay.objects import manifest
from tests.plugins.vpc.test_port_names import rebuilt

NAT = [
    "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}",
    manifest("Vpc", "blue", namespaces=["shop"], enableExternal=True),
    manifest("Subnet", "blue-1", cidrBlock="10.80.0.0/24", vpc="blue", namespaces=["shop"]),
]
A, B, E1, E2 = "10.80.0.2", "10.80.0.3", "10.5.204.102", "10.5.204.103"


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    """Pods ``a`` and ``b`` in Vpc ``blue``, and two OvnEips."""
    made = outside(*NAT)
    made.apply(pod("a", "shop"), pod("b", "shop"), eip("e1"), eip("e2"))
    assert not made.failures
    return made


def fip(name: str = "f", **spec: Any) -> dict[str, Any]:
    return manifest("OvnFip", name, **{"ovnEip": "e1", "ipName": "a.shop", **spec})


def snat(name: str = "s", **spec: Any) -> dict[str, Any]:
    return manifest("OvnSnatRule", name, **{"ovnEip": "e1", **spec})


def dnat(name: str = "d", **spec: Any) -> dict[str, Any]:
    return manifest("OvnDnatRule", name, **{"ovnEip": "e1", "ipName": "a.shop", "externalPort": "80", "internalPort": "8080", **spec})


def translated(cluster: FakeCluster) -> set[tuple[str, str, str]]:
    return {(row["type"], row["external_ip"], row["logical_ip"]) for row in cluster.rows("NAT").values()}


def balanced(cluster: FakeCluster) -> dict[str, Any]:
    return {name: dict(row["vips"]) for name, row in cluster.rows("Load_Balancer").items()}


def status(cluster: FakeCluster, name: str) -> dict[str, Any]:
    [found] = [obj for kind in RULES if (obj := cluster.get(kind, name))]
    return dict(msgspec.json.decode(found.status))


def why(cluster: FakeCluster, name: str) -> str:
    [ready] = status(cluster, name)["conditions"]
    assert (ready["status"] == "True") == status(cluster, name)["ready"]
    return str(ready["message"])


def test_each_kind_translates_and_says_so(cluster: FakeCluster) -> None:
    cluster.apply(fip(), snat(vpcSubnet="blue-1", ovnEip="e2"), dnat(ovnEip="e2"))
    assert translated(cluster) == {("dnat_and_snat", E1, A), ("snat", E2, "10.80.0.0/24")}
    assert balanced(cluster) == {"d": {f"{E2}:80": f"{A}:8080"}}
    [router] = [row for name, row in cluster.rows("Logical_Router").items() if name == "blue"]
    assert router["load_balancer"] == {cluster.rows("Load_Balancer")["d"].uuid}
    assert status(cluster, "f").items() >= {"vpc": "blue", "v4Eip": E1, "v4Ip": A, "ready": True}.items()
    assert status(cluster, "s").items() >= {"vpc": "blue", "v4Eip": E2, "v4IpCidr": "10.80.0.0/24", "ready": True}.items()
    ports = {"externalPort": "80", "internalPort": "8080", "protocol": "tcp", "ipName": "a.shop"}
    assert status(cluster, "d").items() >= {"v4Eip": E2, "v4Ip": A, "ready": True, **ports}.items()
    assert [cluster.get(OVN_EIPS, name).status.nat for name in ("e1", "e2")] == ["fip", "dnat,snat"]
    assert cluster.get(OVN_EIPS, "e1").status.vpc == "blue"
    again = cluster.restarted()
    assert not again.writes and not again.units and not again.failures
    for kind, name in ((OVN_FIPS, "f"), (OVN_SNAT_RULES, "s"), (OVN_DNAT_RULES, "d")):
        again.delete(kind, name)
        assert again.get(kind, name) is None
    assert not translated(again) and not balanced(again) and not again.get(OVN_EIPS, "e2").status.nat


def test_a_rule_follows_its_pod(cluster: FakeCluster) -> None:
    cluster.apply(fip())
    cluster.delete(PODS, "a", "shop")
    assert not translated(cluster) and "there is no IP object 'a.shop'" in why(cluster, "f")
    cluster.apply(pod("z", "shop", annotations={"ovn.kubernetes.io/ip_address": A}))
    assert not translated(cluster), "nobody else who gets the address is reached by it"
    cluster.apply(pod("a", "shop"))
    [(_, outer, inner)] = translated(cluster)
    assert outer == E1 and inner not in (A, B) and status(cluster, "f")["v4Ip"] == inner


def test_a_change_replaces_the_rule_in_one_step(cluster: FakeCluster) -> None:
    cluster.apply(fip(), dnat(ovnEip="e2"))
    before = len(cluster.units)
    cluster.apply(fip(ipName="b.shop"), dnat(ovnEip="e2", externalPort="81"))
    assert sum(unit.key.resource != "tombstones" for unit in cluster.units[before:]) == 2
    assert translated(cluster) == {("dnat_and_snat", E1, B)} and balanced(cluster) == {"d": {f"{E2}:81": f"{A}:8080"}}


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"ovnEip": "nowhere"}, "spec.ovnEip: there is no OvnEip 'nowhere'"),
        ({"ipName": "c.shop"}, "there is no IP object 'c.shop'"),
        ({"vpc": "red"}, "IP object 'a.shop' is in Vpc blue, not in 'red'"),
        ({"ipName": "", "vpc": "blue", "v4Ip": "10.16.0.9"}, "no Subnet of Vpc blue has 10.16.0.9"),
        ({"ipName": "", "v4Ip": "10.80.0.9"}, "spec.vpc: is missing"),
        ({"v4Ip": "ten"}, "spec.v4Ip: 'ten' is not an IPv4 address"),
        ({"ipName": ""}, "spec: has no target"),
        ({"ipName": "node-n1"}, "its gateway is not a Vpc's router"),
        ({"ovnEip": "e2"}, "address of e2 is taken by OvnFip other"),
    ],
)
def test_a_wrong_change_leaves_the_last_good_rule_in_force(cluster: FakeCluster, change: dict[str, str], message: str) -> None:
    cluster.apply(fip("other", ovnEip="e2", ipName="b.shop"), fip())
    cluster.apply(fip(**change))
    for now in (cluster, cluster.restarted()):
        assert translated(now) == {("dnat_and_snat", E1, A), ("dnat_and_snat", E2, B)}
        assert message in why(now, "f") and "the previous rule stays in effect" in why(now, "f")
        assert status(now, "f")["v4Eip"] == E1
    cluster.delete(PODS, "a", "shop")
    assert translated(cluster) == {("dnat_and_snat", E2, B)}, "also a rule that stays follows its pod"


def test_rules_swap_their_addresses_and_ports(cluster: FakeCluster) -> None:
    cluster.apply(eip("e3"), fip("one"), fip("two", ovnEip="e2", ipName="b.shop"))
    cluster.apply(dnat("web", ovnEip="e3"), dnat("db", ovnEip="e3", ipName="b.shop", externalPort="81"))
    cluster.apply(fip("one", ovnEip="e2"), dnat("web", ovnEip="e3", externalPort="81"))
    assert translated(cluster) == {("dnat_and_snat", E1, A), ("dnat_and_snat", E2, B)}

    cluster.apply(fip("two", ipName="c.shop"))
    assert translated(cluster) == {("dnat_and_snat", E1, A), ("dnat_and_snat", E2, B)}, "an invalid rule gives nothing up"

    cluster.apply(fip("two", ipName="b.shop"), dnat("db", ovnEip="e3", ipName="b.shop"))
    for now in (cluster, cluster.restarted()):
        assert translated(now) == {("dnat_and_snat", E2, A), ("dnat_and_snat", E1, B)}
        assert balanced(now) == {"web": {"10.5.204.104:81": f"{A}:8080"}, "db": {"10.5.204.104:80": f"{B}:8080"}}
        assert all(status(now, name)["ready"] for name in ("one", "two", "web", "db"))


def test_ovn_eips_swap_their_addresses(cluster: FakeCluster) -> None:
    cluster.apply(fip("one"), fip("two", ovnEip="e2", ipName="b.shop"))
    cluster.apply(eip("e1", v4Ip=E2))
    cluster.apply(eip("e2", v4Ip=E1))
    for now in (cluster, cluster.restarted()):
        assert translated(now) == {("dnat_and_snat", E2, A), ("dnat_and_snat", E1, B)}


def test_who_has_an_address_or_port_keeps_it_and_both_hear_of_it(cluster: FakeCluster) -> None:
    cluster.apply(fip("first"), dnat("web", ovnEip="e2"), snat("all", ovnEip="e2", vpcSubnet="blue-1"))
    before = translated(cluster), balanced(cluster)
    late = (
        fip("late", ipName="b.shop"),
        dnat("late-web", ovnEip="e2", ipName="b.shop"),
        snat("late-all", vpc="blue", v4IpCidr="10.80.0.0/24"),
    )
    cluster.apply(*late)
    for now in (cluster, cluster.restarted()):
        assert (translated(now), balanced(now)) == before
        for name, has in (("late", "first"), ("late-web", "web"), ("late-all", "all")):
            assert "is taken by" in why(now, name) and has in why(now, name)
    assert "late conflicts with this rule" in told(cluster, "first") and "late-web conflicts" in told(cluster, "web")
    cluster.delete(OVN_FIPS, "first")
    cluster.delete(OVN_DNAT_RULES, "web")
    cluster.delete(OVN_SNAT_RULES, "all")
    assert translated(cluster) == {("dnat_and_snat", E1, B), ("snat", E1, "10.80.0.0/24")} and balanced(cluster) == {
        "late-web": {f"{E2}:80": f"{B}:8080"}
    }


def test_an_older_rule_does_not_take_what_a_younger_has(cluster: FakeCluster) -> None:
    cluster.apply(fip("old"), fip("young", ovnEip="e2", ipName="b.shop"))
    cluster.apply(fip("old", ovnEip="e2"))
    assert translated(cluster) == {("dnat_and_snat", E1, A), ("dnat_and_snat", E2, B)}
    cluster.apply(fip("third", ipName="b.shop"))
    assert "taken by OvnFip old" in why(cluster, "third")
    cluster.delete(OVN_FIPS, "young")
    assert translated(cluster) == {("dnat_and_snat", E2, A), ("dnat_and_snat", E1, B)}, "one after the other gets what it waits for"


def test_an_address_outside_is_for_one_vpc(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "red", enableExternal=True), manifest("Subnet", "red-1", cidrBlock="10.81.0.0/24", vpc="red"))
    cluster.apply(dnat(), dnat("other", ipName="", vpc="red", v4Ip="10.81.0.9", externalPort="81"))
    assert set(balanced(cluster)) == {"d"} and "OvnEip e1 is for Vpc blue, because of OvnDnatRule d" in why(cluster, "other")
    cluster.delete(OVN_DNAT_RULES, "d")
    assert set(balanced(cluster)) == {"other"}


def test_any_order_of_deletion_works(cluster: FakeCluster) -> None:
    cluster.apply(fip(), dnat())
    cluster.delete(OVN_EIPS, "e1")
    assert cluster.get(OVN_EIPS, "e1").metadata.deletion_timestamp and translated(cluster) == {("dnat_and_snat", E1, A)}
    assert "is used by OvnFip f, OvnDnatRule d" in cluster.get(OVN_EIPS, "e1").status.conditions[0]["message"]
    late = dnat("late", externalPort="81")
    cluster.apply({**late, "metadata": {"name": "late", "creationTimestamp": "2026-01-02T00:00:00Z"}})
    assert "OvnEip e1 is being deleted" in why(cluster, "late")
    now = cluster.restarted()
    now.delete(OVN_FIPS, "f")
    assert now.get(OVN_EIPS, "e1")
    now.delete(OVN_DNAT_RULES, "d")
    assert now.get(OVN_EIPS, "e1") is None and not translated(now)
    now.apply(eip("e3", v4Ip=E1))
    assert now.get(OVN_EIPS, "e3").status.ready, "its address is free"


@pytest.mark.parametrize("order", [*permutations(("vpc", "external", "eips"))], ids="-".join)
def test_nothing_hangs_if_the_network_is_deleted_before_the_rules(cluster: FakeCluster, order: tuple[str, ...]) -> None:
    cluster.apply(fip(), snat(ovnEip="blue-external", vpcSubnet="blue-1"), dnat(ovnEip="e2"))
    objects = {
        "vpc": [(VPCS, "blue"), (SUBNETS, "blue-1")],
        "external": [(SUBNETS, "external")],
        "eips": [(OVN_EIPS, "e1"), (OVN_EIPS, "e2")],
    }
    deleted = [*(obj for group in order for obj in objects[group]), (OVN_FIPS, "f"), (OVN_SNAT_RULES, "s"), (OVN_DNAT_RULES, "d")]
    for kind, name in deleted:
        cluster.delete(kind, name)
    for name in "ab":
        cluster.delete(PODS, name, "shop")
    assert not [name for kind, name in (*deleted, (OVN_EIPS, "blue-external"), (IPS, "blue-external")) if cluster.get(kind, name)]
    assert not translated(cluster) and not balanced(cluster) and "blue" not in cluster.rows("Logical_Router")


@pytest.mark.parametrize("steps", range(4))
def test_rules_that_are_deleted_at_once_leave_nothing(cluster: FakeCluster, steps: int) -> None:
    for obj in (eip("quick", v4Ip="10.5.204.150"), fip(ovnEip="quick"), snat(vpcSubnet="blue-1"), dnat()):
        cluster.put(obj)
    for _ in range(steps):
        cluster.step()
    for kind, name in ((OVN_EIPS, "quick"), (OVN_FIPS, "f"), (OVN_SNAT_RULES, "s"), (OVN_DNAT_RULES, "d")):
        cluster.remove(kind, name)
    cluster.apply(eip("next", v4Ip="10.5.204.150"))
    assert not translated(cluster) and not balanced(cluster) and cluster.get(OVN_EIPS, "next").status.ready


def test_a_rebuild_restores_the_rules(cluster: FakeCluster) -> None:
    cluster.apply(fip(), snat(ovnEip="blue-external", vpcSubnet="blue-1"), dnat(ovnEip="e2"))
    before = translated(cluster), balanced(cluster), cluster.rows("Logical_Router_Port")["blue-external"]["mac"]
    again = rebuilt(cluster)
    assert (translated(again), balanced(again), again.rows("Logical_Router_Port")["blue-external"]["mac"]) == before


def test_rules_go_with_the_port_of_the_router(cluster: FakeCluster) -> None:
    cluster.apply(fip(), snat(ovnEip="e2", ipName="b.shop"), dnat(ovnEip="e2"))
    cluster.apply(manifest("Vpc", "blue", enableExternal=False))
    assert not translated(cluster) and not balanced(cluster)
    for name in "fsd":
        assert "Vpc blue has no port in Subnet external" in why(cluster, name)
    cluster.apply(manifest("Vpc", "blue", enableExternal=True))
    assert len(translated(cluster)) == 2 and balanced(cluster)


def test_an_address_that_is_deleted_goes_when_its_rule_has_another(cluster: FakeCluster) -> None:
    cluster.apply(fip())
    cluster.delete(OVN_EIPS, "e1")
    cluster.apply(fip(ovnEip="nowhere"))
    assert cluster.get(OVN_EIPS, "e1") and translated(cluster) == {("dnat_and_snat", E1, A)}
    cluster.apply(fip(ovnEip="e2"))
    assert cluster.get(OVN_EIPS, "e1") is None and translated(cluster) == {("dnat_and_snat", E2, A)}


def test_leading_zeros_do_not_hide_a_port(cluster: FakeCluster) -> None:
    cluster.apply(dnat())
    assert "port 80/tcp of e1 is taken by OvnDnatRule d" in str(cluster.refused(dnat("late", ipName="b.shop", externalPort="080")))
    assert "'00000199999' is not a port" in str(cluster.refused(dnat("huge", externalPort="00000199999")))


def test_kubectl_says_what_is_wrong(cluster: FakeCluster) -> None:
    cluster.apply(fip())
    for wrong, message in (
        (fip("late", ipName="b.shop"), "address of e1 is taken by OvnFip f"),
        (fip(ipName="node-n1"), "its gateway is not a Vpc's router"),
        (dnat(externalPort="http"), "spec.externalPort: 'http' is not a port"),
    ):
        [refused] = cluster.refused(wrong)
        assert message in refused
    not_yet = cluster.review(fip("early", ovnEip="e2", ipName="c.shop"))
    assert not not_yet.refused and "there is no IP object 'c.shop'" in not_yet.warnings[0]
    assert not cluster.refused(fip(ipName="b.shop")) and not cluster.refused_deletion(OVN_EIPS, "e1")


def test_rows_of_kube_ovn_are_taken_over(cluster: FakeCluster) -> None:
    """It marks none of them."""
    uuid, router = str(uuid4()), cluster.rows("Logical_Router")["blue"].uuid
    row = {"type": "dnat_and_snat", "external_ip": E1, "logical_ip": A}
    cluster.external_write(Insert("NAT", uuid, row), Mutate("Logical_Router", router, "nat", insert=(Ref(uuid),)))
    cluster.apply(fip())
    assert status(cluster, "f")["ready"] and [row.uuid for row in cluster.rows("NAT").values()] == [uuid]
    cluster.delete(OVN_FIPS, "f")
    assert not translated(cluster)


def test_rules_may_use_the_address_of_the_router(cluster: FakeCluster) -> None:
    """It is shown as an OvnEip. One that somebody makes before chooses it."""
    shown = cluster.get(OVN_EIPS, "blue-external")
    assert (shown.spec.type, shown.status.v4_ip, shown.status.ready) == ("lrp", "10.5.204.101", True)
    cluster.apply(snat(ovnEip="blue-external", vpcSubnet="blue-1"), dnat(ovnEip="blue-external"))
    assert translated(cluster) == {("snat", "10.5.204.101", "10.80.0.0/24")} and balanced(cluster) == {
        "d": {"10.5.204.101:80": f"{A}:8080"}
    }
    cluster.apply(eip("red-external", type="lrp", v4Ip="10.5.204.200"), manifest("Vpc", "red", enableExternal=True))
    [networks] = [row["networks"] for name, row in cluster.rows("Logical_Router_Port").items() if name == "red-external"]
    assert networks == {"10.5.204.200/24"} and cluster.get(OVN_EIPS, "red-external").status.v4_ip == "10.5.204.200"
    cluster.apply(manifest("Vpc", "blue", enableExternal=False))
    cluster.delete(OVN_SNAT_RULES, "s")
    cluster.delete(OVN_DNAT_RULES, "d")
    assert cluster.get(OVN_EIPS, "blue-external") is None and not cluster.restarted().writes


def test_the_eip_of_a_router_goes_with_a_port_that_no_controller_saw_go(cluster: FakeCluster) -> None:
    cluster.put(manifest("Vpc", "blue", enableExternal=False))
    assert cluster.restarted().get(OVN_EIPS, "blue-external") is None


@pytest.mark.parametrize(
    "mistake", [manifest("Subnet", "external", gateway="192.0.2.1"), manifest("Vpc", "blue", staticRoutes=[{"cidr": "x"}])]
)
def test_the_eip_of_a_router_outlasts_a_mistake_and_a_restart(cluster: FakeCluster, mistake: dict[str, Any]) -> None:
    uid = cluster.get(OVN_EIPS, "blue-external").metadata.uid
    cluster.apply(mistake)
    kept = cluster.restarted().get(OVN_EIPS, "blue-external")
    assert (kept.metadata.uid, kept.metadata.deletion_timestamp) == (uid, None)
