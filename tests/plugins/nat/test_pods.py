"""The annotations ``eip`` and ``snat`` of Pods, and who may use which address outside."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.plugins.nat.model import OVN_EIPS
from ovnloom.plugins.nat.pods import EIP, SNAT
from ovnloom.plugins.nat.rules import OVN_FIPS, RULES
from ovnloom.sdk import IPS, PODS
from ovnloom.sdk.names import ALLOWED_NAMESPACES, TENANTS
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import built_once
from tests.plugins.events import complaints
from tests.plugins.nat.test_rules import translated
from tests.plugins.nat.words import EXTERNAL, eip, outside, told
from tests.plugins.underlay.objects import manifest

X, Y = "10.5.204.110", "10.5.204.111"


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    return outside(manifest("Vpc", "ovn-cluster", enableExternal=True))


def annotated(name: str, namespace: str = "default", **notes: Any) -> dict[str, Any]:
    return pod(name, namespace, annotations={f"ovn.kubernetes.io/{key}": value for key, value in notes.items()})


def test_a_pod_has_an_address_outside_and_several_share_one(cluster: FakeCluster) -> None:
    cluster.apply(annotated("web", eip=X), annotated("a", snat=Y), annotated("b", snat=Y), pod("plain"))
    assert not complaints(cluster)
    all_rows = {("dnat_and_snat", X, "10.16.0.2"), ("snat", Y, "10.16.0.3"), ("snat", Y, "10.16.0.4")}
    assert translated(cluster) == all_rows
    again = cluster.restarted()
    assert not again.writes and not again.units
    again.apply(annotated("web", eip="10.5.204.112"), annotated("a", snat=None))
    assert translated(again) == {("dnat_and_snat", "10.5.204.112", "10.16.0.2"), ("snat", Y, "10.16.0.4")}
    assert again.get(OVN_EIPS, f"pods-{X}") is None, "its address is free"
    again.delete(PODS, "web", "default")
    again.delete(PODS, "b", "default")
    assert not translated(again) and not any(again.caches[kind.resource].all() for kind in RULES)
    assert [one.metadata.name for one in again.caches[OVN_EIPS.resource].all()] == ["ovn-cluster-external"]


def test_what_a_pod_had_goes_also_if_nobody_saw_it_go(cluster: FakeCluster) -> None:
    cluster.apply(annotated("web", eip=X))
    cluster.caches[PODS.resource].remove(next(iter(cluster.caches[PODS.resource])))
    again = cluster.restarted()
    assert not translated(again) and again.get(OVN_FIPS, f"pods-{X}") is None and again.get(OVN_EIPS, f"pods-{X}") is None


@pytest.mark.parametrize(
    ("notes", "message"),
    [
        ({"eip": "mine"}, f"annotation {EIP}: 'mine' is not an address"),
        ({"eip": "192.0.2.7"}, "Vpc ovn-cluster has no external Subnet that contains 192.0.2.7"),
        ({"snat": "10.5.204.101"}, f"annotation {SNAT}: 10.5.204.101 is in use; choose another"),
        ({"eip": X}, f"annotation {EIP}: {X} is in use by first.default"),
    ],
)
def test_the_author_hears_of_a_mistake_and_the_pod_starts(cluster: FakeCluster, notes: dict[str, str], message: str) -> None:
    cluster.apply(annotated("first", eip=X), annotated("wrong", **notes))
    assert message in told(cluster, "wrong")
    assert cluster.get(PODS, "wrong", "default").metadata.annotations["ovn.kubernetes.io/routed"] == "true"


def test_teams_have_addresses_of_their_own(cluster: FakeCluster) -> None:
    """Hosts outside may know a team by the address that they see."""
    cluster.apply(eip("office", v4Ip=Y), annotated("web", "shop", snat=X))
    cluster.apply(annotated("spy", "other", snat=X), annotated("thief", "other", eip=Y))
    assert len(translated(cluster)) == 1
    assert "10.5.204.110 belongs to an OvnEip that is for other Namespaces" in told(cluster, "spy")
    assert f"its owner can add other to its annotation {ALLOWED_NAMESPACES}" in told(cluster, "thief")
    office = eip("office")
    office["metadata"]["annotations"] = {ALLOWED_NAMESPACES: "other"}
    cluster.apply(office)
    assert {outer for _, outer, _ in translated(cluster)} == {X, Y}


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_a_quota_of_pods_limits_the_addresses_of_a_namespace(cluster: FakeCluster, phase: str) -> None:
    """A Pod has two at most, however often it asks for others. One that has ended, which the quota does not count, has none."""

    def taken() -> set[str]:
        return {ip.spec.v4_ip_address for ip in cluster.caches[IPS.resource].all() if ip.spec.subnet == "external"} - {"10.5.204.101"}

    for last in (110, 120, 130):
        eip_address, snat_address = f"10.5.204.{last}", f"10.5.204.{last + 1}"
        cluster.apply(annotated("greedy", "shop", eip=eip_address, snat=snat_address))
        assert taken() == {eip_address, snat_address}
    cluster.apply(annotated("greedy", "shop", eip=f"{X},{Y}"))
    assert taken() == {snat_address}
    cluster.apply(annotated("greedy", "shop", eip=X) | {"status": {"phase": phase}})
    assert not taken()


def test_a_subnet_outside_says_whom_it_is_for(cluster: FakeCluster) -> None:
    cluster.apply({**EXTERNAL, "metadata": {"name": "external", "annotations": {ALLOWED_NAMESPACES: "shop"}}})
    cluster.apply(annotated("web", "shop", eip=X), annotated("no", "other", eip=Y), pod("plain", "other"), eip("e"))
    assert len(translated(cluster)) == 1 and "Subnet external, which is for other Namespaces" in told(cluster, "no")
    cluster.apply(manifest("OvnFip", "no", ovnEip="e", ipName="plain.other"))
    assert len(translated(cluster)) == 1 and "Subnet external of OvnEip e is for other Namespaces" in told(cluster, "no")


def test_explain_says_by_which_addresses_a_pod_is_reached_and_seen(cluster: FakeCluster) -> None:
    rule = {"ovnEip": "e", "ipName": "web.default"}
    cluster.apply(annotated("web", eip=X), pod("plain"), eip("e"))
    cluster.apply(
        manifest("OvnDnatRule", "ssh", **rule, externalPort="2222", internalPort="22"),
        manifest("OvnFip", "late", **rule, v4Ip="10.16.0.9"),
        manifest("OvnSnatRule", "all", ovnEip="e", vpcSubnet="ovn-default"),
    )
    web, plain = ("\n".join(cluster.ask("explain", PODS, name, "default")) for name in ("web", "plain"))
    assert f"external hosts reach it at {X}, the source of its outgoing traffic (OvnFip pods-{X})" in web
    assert "external hosts reach its port 22/tcp at 10.5.204.102, port 2222 (OvnDnatRule ssh)" in web
    assert "OvnFip late names it, but is not applied: spec.v4Ip" in web
    assert plain.endswith("its outgoing traffic has the source 10.5.204.102 (OvnSnatRule all), if it leaves through Subnet external")
    assert "is used by OvnDnatRule ssh" in "\n".join(cluster.ask("explain", OVN_EIPS, "e"))


def test_an_eip_stays_with_its_pod_and_then_passes_to_one_that_waits(cluster: FakeCluster) -> None:
    cluster.apply(annotated("waits"), annotated("web", eip=X))
    cluster.apply(annotated("waits", eip=X))
    again = cluster.restarted()
    assert translated(again) == {("dnat_and_snat", X, "10.16.0.3")} and not again.writes
    again.delete(PODS, "web", "default")
    assert translated(again) == {("dnat_and_snat", X, "10.16.0.2")}


def test_the_address_of_a_pod_that_is_invalid_at_a_restart_stays(cluster: FakeCluster) -> None:
    cluster.apply(annotated("web", snat=X))
    cluster.apply(annotated("web", routes="nowhere"))
    again = cluster.restarted()
    assert told(again, "web") and translated(again) == {("snat", X, "10.16.0.2")}
    assert not again.get(OVN_EIPS, f"pods-{X}").metadata.deletion_timestamp


EXCLUDED = "10.5.204.7"


@pytest.mark.parametrize("annotation", ["eip", "snat"])
def test_tenants_get_an_excluded_address_only_through_an_ovn_eip(cluster: FakeCluster, annotation: str) -> None:
    """It may belong to a host in that network."""
    cluster.apply(annotated("web", "shop", **{annotation: EXCLUDED}))
    assert f"{EXCLUDED} is in spec.excludeIps of Subnet external" in told(cluster, "web")
    assert not translated(cluster) and cluster.get(OVN_EIPS, f"pods-{EXCLUDED}") is None
    reserved = eip("reserved", v4Ip=EXCLUDED)
    reserved["metadata"]["annotations"] = {ALLOWED_NAMESPACES: "shop"}
    cluster.apply(reserved)
    assert {external for _, external, _ in translated(cluster)} == {EXCLUDED}


def test_an_address_that_is_kept_for_a_pod_is_of_its_namespace(cluster: FakeCluster) -> None:
    """As that of a stopped machine. A rule that was accepted meanwhile would stay when the pod comes."""
    cluster.apply({**EXTERNAL, "metadata": {"name": "external", "annotations": {ALLOWED_NAMESPACES: "shop"}}})
    for namespace in ("other", "shop"):
        cluster.apply(manifest("IP", f"db.{namespace}", subnet="ovn-default", namespace=namespace, podName="db"))
    cluster.apply(eip("x", v4Ip=X), manifest("OvnFip", "refused", ovnEip="x", ipName="db.other"))
    cluster.apply(eip("y", v4Ip=Y), manifest("OvnFip", "admitted", ovnEip="y", ipName="db.shop"))
    assert "other" in told(cluster, "refused")
    assert {external for _, external, _ in translated(cluster)} == {Y}


def test_trusted_pods_may_name_an_excluded_address(cluster: FakeCluster) -> None:
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kube-system", "annotations": {TENANTS: "trusting"}}})
    cluster.apply(annotated("web", eip=EXCLUDED))
    assert translated(cluster) == {("dnat_and_snat", EXCLUDED, "10.16.0.2")}


@pytest.mark.parametrize(
    ("address", "holder"),
    [("10.5.204.254", "the gateway of subnet external"), ("10.5.204.200", "the address of node n2"), ("10.5.204.201", "direct")],
)
def test_addresses_of_others_cannot_be_taken(cluster: FakeCluster, address: str, holder: str) -> None:
    cluster.apply(node("n2", "10.5.204.200"), annotated("direct", logical_switch="external", ip_address="10.5.204.201"))
    cluster.apply(annotated("web", eip=address), eip("taker", v4Ip=address))
    assert holder in told(cluster, "web") and holder in told(cluster, "taker")
    assert not translated(cluster) and not cluster.get(OVN_EIPS, "taker").status.ready and cluster.get(OVN_EIPS, f"pods-{address}") is None
