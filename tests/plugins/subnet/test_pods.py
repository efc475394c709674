"""Pods and the Subnets they belong to."""

from __future__ import annotations

import pytest
import yaml

from ovnloom.core.kube.kinds import IPS, PODS, STATEFULSETS, SUBNETS
from ovnloom.core.kube.names import IP_ADDRESS
from ovnloom.core.ovn.ops import Update
from ovnloom.core.ovn.schema import derived_mac
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster

SUBNET = """
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: blue}
spec: {cidrBlock: 10.20.0.0/24, namespaces: [team]}
"""
SMALL = """
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: small}
spec: {cidrBlock: 10.21.0.0/30, namespaces: [tight]}
"""
STATEFULSET = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web, namespace: team, uid: u}
spec: {replicas: 2}
"""
OWNED = {"ownerReferences": [{"kind": "StatefulSet", "name": "web", "uid": "u", "controller": True}]}


def address(world: FakeCluster, name: str, namespace: str = "team") -> str | None:
    found = world.get(PODS, name, namespace)
    return found.metadata.annotations.get("ovn.kubernetes.io/ip_address") if found else None


def test_a_pod_seen_before_its_subnet_waits_for_a_fresh_cache(world: FakeCluster) -> None:
    world.put(pod("early", "team"))  # a version newer than anything the Subnet cache knows
    batch = world.engine.step(world.database.replica)
    assert batch.refresh == {"subnets.kubeovn.io"}
    world.engine.done(batch, world.commit(batch.units))
    assert address(world, "early") is None
    world.put(yaml.safe_load(SUBNET))
    world.engine.refreshed("subnets.kubeovn.io")
    world.settle()
    assert address(world, "early") == "10.20.0.2"


def test_a_full_subnet_says_so_and_serves_when_an_address_is_free(world: FakeCluster) -> None:
    world.apply(SMALL, pod("a", "tight"), pod("b", "tight"))
    assert address(world, "a", "tight") == "10.21.0.2"
    assert address(world, "b", "tight") is None
    [failure] = {f for f in world.failures if f.key.name == "b"}
    assert "small" in failure.message
    world.apply(pod("other"))
    assert address(world, "other", "default") is not None
    world.delete(PODS, "a", "tight")
    assert address(world, "b", "tight") == "10.21.0.2"


@pytest.mark.parametrize(
    ("annotation", "words"),
    [
        ({"ip_address": "10.99.0.1"}, ["annotation ovn.kubernetes.io/ip_address: 10.99.0.1", "blue"]),
        ({"ip_address": "10.20.0.1"}, ["10.20.0.1"]),
        ({"ip_address": "10.20.0.2"}, ["10.20.0.2", "held by", "holder"]),
        ({"ip_address": "no address"}, ["'no address'", "not an address"]),
        ({"ip_address": '10.20.0.9" || ip4.src == 0.0.0.0/0'}, ["not an address"]),
        ({"ip_address": "x" * 10_000}, ["not an address", "…"]),
        ({"ip_address": "10.20.0.9\n10.20.0.10"}, ["not an address"]),
        ({"ip_address": "10.20.0.9,10.20.0.10"}, ["one family"]),
        ({"mac_address": "0a:00:00:00:00:0g"}, ["not a MAC"]),
        ({"logical_switch": "nowhere"}, ["no Subnet 'nowhere'"]),
        ({"logical_switch": 'x" || 1 == 1'}, ["no Subnet"]),
    ],
)
def test_hostile_or_wrong_annotations(world: FakeCluster, annotation: dict[str, str], words: list[str]) -> None:
    world.apply(SUBNET, pod("holder", "team", annotations={"ovn.kubernetes.io/ip_address": "10.20.0.2"}))
    rows = set(world.rows("Logical_Switch_Port"))
    world.apply(pod("bad", "team", annotations={f"ovn.kubernetes.io/{k}": v for k, v in annotation.items()}))
    failures = [f for f in world.failures if f.key.name == "bad"]
    assert failures and len(failures[-1].message) < 400
    for word in words:
        assert word in failures[-1].message
    assert set(world.rows("Logical_Switch_Port")) == rows
    assert world.get(PODS, "bad", "team").metadata.annotations.get("ovn.kubernetes.io/allocated") is None
    world.apply(pod("good", "team"))
    assert address(world, "good")


def test_an_author_who_pretends_to_have_an_address_gets_no_more_than_who_asks(world: FakeCluster) -> None:
    pretended = {"allocated": "true", "ip_address": "10.20.0.1", "logical_switch": "blue", "mac_address": "0a:00:00:00:00:01"}
    world.apply(SUBNET, pod("liar", "team", annotations={f"ovn.kubernetes.io/{k}": v for k, v in pretended.items()}))
    assert "liar.team" not in world.rows("Logical_Switch_Port")
    assert [f for f in world.failures if f.key.name == "liar"]


def test_after_a_restart_an_author_who_pretends_does_not_come_before_the_holder(world: FakeCluster) -> None:
    world.apply(SUBNET, pod("holder", "team"))
    held = address(world, "holder")
    assert held
    pretended = {"allocated": "true", "ip_address": held, "logical_switch": "blue"}
    again = FakeCluster(*world.plugins.plugins)
    again._versions, again.database = world._versions, world.database
    for name in ("other-liar", "liar"):  # both are seen before the holder
        again.put(pod(name, "team", annotations={f"ovn.kubernetes.io/{k}": v for k, v in pretended.items()}))
    for name, cache in world.caches.items():
        for obj in cache.all():
            again.caches[name].upsert(obj)
    again.engine.mark_all()
    again.settle()
    lease = again.engine.ipam.lease("holder.team")
    assert lease and lease.v4 == held
    assert held not in str(again.rows("Logical_Switch_Port")["liar.team"]["addresses"])  # it is taken for a restored Pod
    assert [f for f in again.failures if f.key.name == "liar"] and not [f for f in again.failures if f.key.name == "holder"]


def test_a_page_that_names_no_mac_changes_none(world: FakeCluster) -> None:
    world.apply(SUBNET, pod("p", "team"))
    port = world.rows("Logical_Switch_Port")["p.team"].columns
    world.put({"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": "p.team"}, "spec": {"macAddress": ""}})
    again = world.restarted()
    assert again.rows("Logical_Switch_Port")["p.team"].columns == port
    assert not again.units


def test_a_pod_made_again_under_its_name_gets_a_new_address(world: FakeCluster) -> None:
    world.apply(SUBNET, pod("p", "team"))
    first = address(world, "p")
    world.delete(PODS, "p", "team")
    world.apply(pod("p", "team"))
    assert address(world, "p") not in (None, first)


def test_a_statefulset_pod_keeps_its_address(world: FakeCluster) -> None:
    world.apply(SUBNET, STATEFULSET, pod("web-0", "team", **OWNED), pod("web-1", "team", **OWNED))
    first, mac = address(world, "web-0"), world.get(IPS, "web-0.team").spec.mac_address
    world.delete(PODS, "web-0", "team")
    assert world.get(IPS, "web-0.team") and "web-0.team" in world.rows("Logical_Switch_Port")
    again = world.restarted()
    again.apply(pod("other", "team"), pod("web-0", "team", **OWNED))
    assert address(again, "other") not in (None, first)
    assert address(again, "web-0") == first
    assert again.get(IPS, "web-0.team").spec.mac_address == mac


@pytest.mark.parametrize("namespace", ["team", "unbound"])
def test_a_statefulset_pod_keeps_its_address_until_the_next_one_is_served(world: FakeCluster, namespace: str) -> None:
    """It is made before the scheduler has placed it, and waits for a fresh cache when no Subnet is bound to its namespace."""
    statefulset = yaml.safe_load(STATEFULSET) | {"metadata": {"name": "web", "namespace": namespace, "uid": "u"}}
    placed = pod("web-0", namespace, **OWNED)
    world.apply(SUBNET, statefulset, placed)
    first = address(world, "web-0", namespace)
    world.delete(PODS, "web-0", namespace)
    world.apply({**placed, "spec": {}}, pod("rival", namespace))
    assert world.get(IPS, f"web-0.{namespace}")
    world.apply(placed)
    assert address(world, "web-0", namespace) == first != address(world, "rival", namespace)


def test_a_scaled_down_statefulset_gives_addresses_back(world: FakeCluster) -> None:
    world.apply(SUBNET, STATEFULSET, pod("web-0", "team", **OWNED), pod("web-1", "team", **OWNED))
    world.delete(PODS, "web-1", "team")
    assert world.get(IPS, "web-1.team")
    world.apply(STATEFULSET.replace("replicas: 2", "replicas: 1"))
    assert world.get(IPS, "web-1.team") is None
    assert "web-1.team" not in world.rows("Logical_Switch_Port")
    world.delete(PODS, "web-0", "team")
    world.delete(STATEFULSETS, "web", "team")
    assert world.get(IPS, "web-0.team") is None


def test_a_deleted_ip_object_of_a_living_pod_is_written_again(world: FakeCluster) -> None:
    world.apply(SUBNET, pod("p", "team"))
    world.delete(IPS, "p.team")
    assert world.get(IPS, "p.team").spec.v4_ip_address == address(world, "p")


@pytest.mark.parametrize("policy", ["Always", "OnFailure", "Never"])
@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_a_finished_pod_gives_its_address_back(world: FakeCluster, phase: str, policy: str) -> None:
    """An evicted pod is Failed although its policy is Always."""
    world.apply(SUBNET, pod("job", "team"))
    assert "job.team" in world.rows("Logical_Switch_Port")
    world.apply({**pod("job", "team"), "spec": {"nodeName": "n1", "restartPolicy": policy}, "status": {"phase": phase}})
    assert world.get(IPS, "job.team") is None
    assert "job.team" not in world.rows("Logical_Switch_Port")


def test_a_subnet_in_use_stays_until_its_last_pod_is_gone(world: FakeCluster) -> None:
    world.apply(SUBNET, pod("p", "team"))
    world.delete(SUBNETS, "blue")
    assert world.get(SUBNETS, "blue") and "blue" in world.rows("Logical_Switch")
    world.delete(PODS, "p", "team")
    assert world.get(SUBNETS, "blue") is None
    assert "blue" not in world.rows("Logical_Switch")
    assert "ovn-cluster-blue" not in world.rows("Logical_Router_Port")


TWO_SUBNETS = """
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: red}
spec: {cidrBlock: 10.22.0.0/29, excludeIps: [10.22.0.2..10.22.0.6], namespaces: [both]}
---
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: yellow}
spec: {cidrBlock: 10.22.0.8/30, namespaces: [both]}
"""


@pytest.mark.parametrize(
    ("asked", "reason", "words"),
    [
        ("10.22.0.5", "AddressConflict", ["10.22.0.5 of subnet red is held by pods/both/holder"]),
        ("10.22.0.1", "AddressConflict", ["10.22.0.1 is the gateway of subnet red"]),
        ("10.99.0.1", "AddressOutOfRange", ["10.99.0.1 is not an address of any of the subnets red (10.22.0.0/29), yellow (10.22.0.8/30)"]),
        ("", "NoAvailableAddress", ["none of the subnets red, yellow has a free address"]),
    ],
)
def test_of_several_subnets_the_one_that_has_the_address_says_why_not(
    world: FakeCluster, asked: str, reason: str, words: list[str]
) -> None:
    world.apply(TWO_SUBNETS, pod("holder", "both", annotations={"ovn.kubernetes.io/ip_address": "10.22.0.5"}), pod("last", "both"))
    assert address(world, "holder", "both") == "10.22.0.5" and address(world, "last", "both") == "10.22.0.10"
    world.apply(pod("late", "both", annotations={"ovn.kubernetes.io/ip_address": asked} if asked else {}))
    [failure] = {f for f in world.failures if f.key.name == "late"}
    assert failure.reason == "AcquireAddressFailed" and f"({reason})" in failure.message
    for word in words:
        assert word in failure.message


def test_an_annotation_that_cannot_be_read_has_the_reason_of_kube_ovn(world: FakeCluster) -> None:
    world.apply(SUBNET, pod("bad", "team", annotations={"ovn.kubernetes.io/mac_address": "x"}))
    [failure] = set(world.failures)
    assert (failure.reason, failure.cause) == ("ValidatePodNetworkFailed", "InvalidMac")


def test_a_statefulset_pod_takes_its_port_over_without_a_warning(world: FakeCluster) -> None:
    """For a moment the page in the ledger and the next pod both say the port."""
    world.apply(SUBNET, STATEFULSET, pod("web-0", "team", **OWNED))
    world.delete(PODS, "web-0", "team")
    world.apply(pod("web-0", "team", **OWNED))
    assert not world.failures


def test_a_router_ports_mac_is_nobodys(world: FakeCluster) -> None:
    def refused(among: FakeCluster, name: str, mac: str) -> bool:
        among.apply(pod(name, "team", annotations={"ovn.kubernetes.io/mac_address": mac}))
        found = {f.message for f in among.failures if f.key.name == name}
        return any(mac in message and "belongs to a router port" in message for message in found)

    world.put(yaml.safe_load(SUBNET))
    router = "ovn-cluster-blue"
    assert refused(world, "first", derived_mac(router))  # the port is made in the same batch
    gateway = world.rows("Logical_Router_Port")[router]
    assert gateway["mac"] == derived_mac(router) and refused(world, "second", gateway["mac"])
    world.external_write(Update("Logical_Router_Port", gateway.uuid, {"mac": "02:00:00:00:00:07"}))  # stays, as the one that Kube-OVN chose
    world.settle()
    assert refused(world, "third", "02:00:00:00:00:07") and not refused(world, "fourth", derived_mac(router))
    assert refused(world.restarted(), "fifth", "02:00:00:00:00:07")
    for name in ("first", "second", "third", "fourth"):
        world.delete(PODS, name, "team")
    world.delete(SUBNETS, "blue")
    world.apply(SUBNET.replace("blue", "green"))
    assert not refused(world, "sixth", "02:00:00:00:00:07")


EVICTED = {"status": {"phase": "Failed", "reason": "Evicted"}}


@pytest.mark.parametrize("seen", ["each", "eviction", "end", "nothing"])
def test_the_successor_of_an_evicted_statefulset_pod_finds_its_address(world: FakeCluster, seen: str) -> None:
    """*seen*: which of the steps the controller has time for, before the next pod of that name is there."""
    placed = pod("web-0", "team", **OWNED)
    world.apply(SUBNET, STATEFULSET, placed, pod("web-1", "team", **OWNED))
    first = address(world, "web-0")
    world.put({**placed, **EVICTED})
    if seen in ("each", "eviction"):
        world.settle()
        assert world.get(IPS, "web-0.team").spec.v4_ip_address == first
        world.apply(pod("rival", "team"))
        assert address(world, "rival") not in (None, first)
    world.remove(PODS, "web-0", "team")
    if seen in ("each", "end"):
        world.settle()
    world.put({**placed, "spec": {}})  # not scheduled yet
    if seen != "nothing":
        world.settle()
    world.apply(placed, pod("late", "team"))
    assert address(world, "web-0") == first and address(world, "late") not in (None, first)
    assert not world.failures


def test_an_evicted_statefulset_pod_keeps_its_address_over_a_restart(world: FakeCluster) -> None:
    placed = pod("web-0", "team", **OWNED)
    world.apply(SUBNET, STATEFULSET, placed)
    first = address(world, "web-0")
    world.apply({**placed, **EVICTED})
    again = world.restarted()
    again.apply(pod("other", "team"))
    again.delete(PODS, "web-0", "team")
    again.apply(placed)
    assert address(again, "web-0") == first
    again.apply({**placed, **EVICTED})
    again.apply(STATEFULSET.replace("replicas: 2", "replicas: 0"))
    assert again.get(IPS, "web-0.team") is None and again.engine.ipam.lease("web-0.team") is None


def test_a_pod_that_fails_before_it_was_served_costs_nothing(world: FakeCluster) -> None:
    world.apply(SUBNET)
    before = world.database.transactions, len(world.writes)
    world.apply({**pod("rejected", "team"), "status": {"phase": "Failed", "reason": "OutOfcpu"}})
    world.delete(PODS, "rejected", "team")
    assert (world.database.transactions, len(world.writes)) == before and not world.failures


def test_nobody_who_waits_gets_the_address_of_an_evicted_statefulset_pod(world: FakeCluster) -> None:
    placed = pod("web-0", "tight", **OWNED)
    statefulset = yaml.safe_load(STATEFULSET) | {"metadata": {"name": "web", "namespace": "tight", "uid": "u"}}
    world.apply(SMALL, statefulset, placed, pod("waits", "tight"))
    world.apply({**placed, **EVICTED})
    assert address(world, "waits", "tight") is None
    world.delete(PODS, "web-0", "tight")
    world.apply(placed)
    assert address(world, "web-0", "tight") == "10.21.0.2"
    world.delete(STATEFULSETS, "web", "tight")
    world.apply({**placed, **EVICTED})
    assert address(world, "waits", "tight") == "10.21.0.2"


def test_who_comes_for_the_address_of_one_that_just_went_is_served_without_a_warning(world: FakeCluster) -> None:
    fixed = {"ovn.kubernetes.io/ip_address": "10.20.0.9"}
    world.apply(SUBNET, SMALL, pod("old", "team", annotations=fixed), pod("last", "tight"))
    world.remove(PODS, "old", "team")
    world.remove(PODS, "last", "tight")
    world.apply(pod("new", "team", annotations=fixed), pod("next", "tight"))
    assert (address(world, "new"), address(world, "next", "tight")) == ("10.20.0.9", "10.21.0.2")
    assert not world.failures


def test_a_mac_in_conflict_is_told_before_a_full_subnet(world: FakeCluster) -> None:
    world.apply(TWO_SUBNETS, pod("late", "both", annotations={"ovn.kubernetes.io/mac_address": derived_mac("ovn-cluster-yellow")}))
    [failure] = set(world.failures)
    assert failure.cause == "MacConflict" and failure.message.endswith("(AddressConflict, MacConflict)")


def test_a_mac_is_written_as_its_author_spells_it(world: FakeCluster) -> None:
    spelled, key = "00:00:00:53:6B:B6", "ovn.kubernetes.io/mac_address"
    world.apply(pod("web", "team", annotations={key: spelled}))
    assert world.get(PODS, "web", "team").metadata.annotations[key] == world.get(IPS, "web.team").spec.mac_address == spelled
    assert world.rows("Logical_Switch_Port")["web.team"]["addresses"] == {f"{spelled.lower()} {address(world, 'web')}"}
    again = world.restarted()
    assert not again.writes and not again.units


def test_a_running_pod_keeps_its_address_and_its_author_hears_it(world: FakeCluster) -> None:
    world.apply(pod("web"))
    held = world.get(PODS, "web", "default").metadata.annotations[IP_ADDRESS]
    world.apply(pod("web", annotations={IP_ADDRESS: "10.16.0.77"}))
    assert world.get(PODS, "web", "default").metadata.annotations[IP_ADDRESS] == held
    assert f"ip_address: the pod keeps {held} as long as it lives; to have '10.16.0.77', recreate it" in world.failures[-1].message
    told = len(world.failures)
    assert len(world.restarted().failures) == 0 and len(world.failures) == told


def test_a_restart_writes_nothing_while_a_statefulsets_pod_is_away(world: FakeCluster) -> None:
    owner = {"kind": "StatefulSet", "name": "db", "uid": "u", "controller": True}
    world.apply({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db", "uid": "u"}, "spec": {"replicas": 1}})
    world.apply(pod("db-0", ownerReferences=[owner]))
    world.delete(PODS, "db-0", "default")
    again = world.restarted()
    assert not again.writes and not again.units
    again.apply(pod("db-0", ownerReferences=[owner]))
    assert again.rows("Logical_Switch_Port")["db-0.default"]["addresses"] == world.rows("Logical_Switch_Port")["db-0.default"]["addresses"]


def test_a_subnet_gets_its_second_family_while_pods_run(world: FakeCluster) -> None:
    """Its author gives the block alone: the gateway of the second family is filled in a moment later."""
    world.apply(SUBNET, pod("old", "team"))
    held = address(world, "old")
    both = yaml.safe_load(SUBNET)
    both["spec"]["cidrBlock"] += ",fd00:20::/64"
    world.put(both)
    world.apply(pod("new", "team"))
    assert not world.failures
    assert (address(world, "old"), address(world, "new")) == (held, "10.20.0.3,fd00:20::2")
    assert world.get(PODS, "new", "team").metadata.annotations["ovn.kubernetes.io/gateway"] == "10.20.0.1,fd00:20::1"
    assert world.rows("Logical_Router_Port")["ovn-cluster-blue"]["networks"] == {"10.20.0.1/24", "fd00:20::1/64"}


def test_the_status_follows_a_second_family(world: FakeCluster) -> None:
    """Readers see the second gateway before it is stored, so that only the generation tells its write from an echo."""
    subnet = yaml.safe_load(SUBNET)
    world.apply({**subnet, "metadata": {**subnet["metadata"], "generation": 1}})
    subnet["spec"]["cidrBlock"] += ",fd00:20::/112"
    world.apply(subnet)
    stored = plain(world.get(SUBNETS, "blue"))
    assert stored["status"]["v6availableIPs"] == 65533
    assert {condition["observedGeneration"] for condition in stored["status"]["conditions"]} == {stored["metadata"]["generation"]}


def test_a_pod_that_became_invalid_keeps_its_ip_object_at_a_restart() -> None:
    cluster = default_cluster()
    cluster.apply(pod("web"))
    cluster.apply(pod("web", annotations={"ovn.kubernetes.io/routes": "x"}))
    again = cluster.restarted()
    assert not again.writes
    again.delete(PODS, "web", "default")
    assert again.get(IPS, "web.default") is None
