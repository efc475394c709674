"""PodConfig: who gets one, its secondary interfaces, and the node's report."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

import pytest

from ovnloom.sdk import (
    IPS,
    POD_CONFIGS,
    PODS,
    STATEFULSETS,
    Annotations,
    Contribution,
    ExtraInterface,
    Fields,
    Invalid,
    Kind,
    Object,
    Plugin,
    Pod,
    Status,
    View,
    config_of,
    hookimpl,
    key_of,
    pod_config,
)
from ovnloom.sdk.names import ALLOW_ANY_SENDER, CONFIGURED_BY, NETWORKS
from ovnloom.sdk.node import InterfaceAddresses, PodNetworkState, Sysctl
from ovnloom.sdk.testing import FakeCluster, cluster_with, counts, pod


class TargetSpec(Fields):
    address: str = ""


class TargetStatus(Status):
    ready: bool = False


class Target(Object):
    spec: TargetSpec = TargetSpec()
    status: TargetStatus = TargetStatus()


TARGETS = Kind("example.com", "v1", "targets", "Target", Target, namespaced=False)
WIRE = ExtraInterface("net1", "wire")
SUBNETS = """
{apiVersion: kubeovn.io/v1, kind: Subnet, metadata: {name: wire}, spec: {cidrBlock: "198.51.100.0/24,2001:db8::/64"}}
---
{apiVersion: kubeovn.io/v1, kind: Subnet, metadata: {name: lan}, spec: {cidrBlock: 203.0.113.0/24, provider: lan.kube-system}}
"""


class Relay(Plugin):
    name = "relay"
    namespace = "kube-system"
    interfaces: tuple[ExtraInterface, ...] = (WIRE,)

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [PODS, TARGETS]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Pod) and obj.metadata.labels.get("app") == "relay":
            entries = {target.metadata.name: target.spec for target in view.list(TARGETS)}
            yield pod_config(self, obj, view, entries, namespace=self.namespace, interfaces=self.interfaces, forwards=True)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        relay = view.get(PODS, "relay", self.namespace)
        config = relay and config_of(relay, view)
        return {"ready": bool(config and config.is_applied(obj.metadata.name, obj.spec))} if isinstance(obj, Target) else None


def relay_pod(namespace: str = "kube-system", **annotations: str) -> dict[str, object]:
    return pod("relay", namespace, labels={"app": "relay"}, annotations={CONFIGURED_BY: "relay", **annotations})


def target(name: str, address: str) -> dict[str, object]:
    return {"apiVersion": "example.com/v1", "kind": "Target", "metadata": {"name": name}, "spec": {"address": address}}


def cluster_of(**attributes: object) -> FakeCluster:
    cluster = cluster_with(type("Relay", (Relay,), attributes))
    cluster.apply(SUBNETS)
    return cluster


def interfaces_of_relay(cluster: FakeCluster) -> Mapping[str, InterfaceAddresses]:
    seen: dict[str, InterfaceAddresses] = {}

    class RelayAgent(Plugin):
        @hookimpl
        def pod_network(self, interfaces: Mapping[str, InterfaceAddresses]) -> Iterable[PodNetworkState]:
            seen.update(interfaces)
            yield Sysctl("net/ipv4/ip_forward", "1")

    assert cluster.pod_network(RelayAgent, "relay", "kube-system") == [Sysctl("net/ipv4/ip_forward", "1")]
    return seen


def test_hook_pod_network_knows_the_further_interfaces() -> None:
    cluster = cluster_of(interfaces=(replace(WIRE, addresses=("198.51.100.9", "2001:db8::9")), ExtraInterface("net2", "lan", "eth1")))
    cluster.apply(relay_pod())
    interfaces = interfaces_of_relay(cluster)
    assert list(interfaces) == ["eth0", "net1", "net2"] and not cluster.failures
    assert interfaces["net1"] == InterfaceAddresses(("198.51.100.9/24", "2001:db8::9/64"), ("198.51.100.1", "2001:db8::1"))
    assert interfaces["net2"] == InterfaceAddresses(("203.0.113.2/24",), ("203.0.113.1",))
    ports = {name: row for name, row in cluster.rows("Logical_Switch_Port").items() if name.startswith("relay.")}
    assert ports.keys() == {"relay.kube-system", "relay.kube-system.net1.ovnloom.ovn"}
    assert not any(row["port_security"] for row in ports.values())
    assert not cluster.restarted().writes


def test_with_multus_the_interface_has_the_name_of_the_annotation() -> None:
    cluster = cluster_of(interfaces=(ExtraInterface("net1", "lan"),))
    config = '{"type": "macvlan", "ipam": {"type": "kube-ovn", "provider": "lan.kube-system"}}'
    metadata = {"name": "lan", "namespace": "kube-system"}
    cluster.apply(
        {"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", "metadata": metadata, "spec": {"config": config}}
    )
    cluster.apply(relay_pod(**{NETWORKS: "lan@outside"}))
    assert list(interfaces_of_relay(cluster)) == ["eth0", "outside"] and not cluster.failures


def test_a_copy_in_another_namespace_gets_nothing() -> None:
    cluster = cluster_of()
    forged = {"net1.ovnloom.ovn.kubernetes.io/allocated": "true", "net1.ovnloom.ovn.kubernetes.io/logical_switch": "wire"}
    cluster.apply(relay_pod("shop", **forged))
    assert cluster.pod_config("relay", "shop") is None
    assert any("is not in Namespace kube-system" in failure.message for failure in cluster.failures)
    assert cluster.get(IPS, "relay.shop.net1.ovnloom.ovn") is None
    assert all(row["port_security"] for name, row in cluster.rows("Logical_Switch_Port").items() if name.startswith("relay."))


def test_the_namespace_of_a_tenant_needs_a_permission() -> None:
    cluster = cluster_of(namespace="shop")
    cluster.apply("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}", relay_pod("shop"))
    assert cluster.pod_config("relay", "shop") is None and ALLOW_ANY_SENDER in cluster.failures[-1].message
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "annotations": {ALLOW_ANY_SENDER: "true"}}})
    assert cluster.pod_config("relay", "shop")


@pytest.mark.parametrize(
    ("interfaces", "message"),
    [
        ((ExtraInterface("eth0", "wire"),), "a name that the pod does not have yet"),
        ((ExtraInterface("net1", "none"),), "there is no Subnet"),
        ((ExtraInterface("net1", "lan", "eth1; x"),), "is not the name of a network device"),
        ((ExtraInterface("net1", "lan", "eth1"), ExtraInterface("net2", "lan", "eth1")), "in the network lan.kube-system already"),
    ],
)
def test_an_interface_that_cannot_be_made(interfaces: tuple[ExtraInterface, ...], message: str) -> None:
    cluster = cluster_of(interfaces=interfaces)
    cluster.apply(relay_pod())
    assert cluster.pod_config("relay", "kube-system") is None and message in cluster.failures[-1].message


def test_a_rule_is_ready_when_the_node_says_so_and_others_stay_ready() -> None:
    cluster = cluster_of()
    cluster.apply(target("a", "10.0.0.1"), target("b", "10.0.0.2"), relay_pod())

    def ready() -> list[bool]:
        return [cluster.get(TARGETS, name).status.ready for name in "ab"]

    assert ready() == [False, False]
    cluster.report_applied("relay", "kube-system")
    assert ready() == [True, True]
    cluster.writes.clear()
    cluster.apply(target("b", "10.0.0.3"))
    assert ready() == [True, False]
    assert counts(cluster.writes) == {("patch", POD_CONFIGS.resource): 1, ("status", TARGETS.resource): 1}
    cluster.delete(TARGETS, "a")
    cluster.report_applied("relay", "kube-system")
    config = cluster.pod_config("relay", "kube-system")
    assert config and config.all_applied and list(config.status.applied) == ["b"]


def test_addresses_stay_if_the_config_is_deleted_and_go_with_the_pod() -> None:
    cluster = cluster_of()
    cluster.apply(relay_pod())
    cluster.writes.clear()
    cluster.delete(POD_CONFIGS, "relay.kube-system")
    assert counts(cluster.writes) == {("create", POD_CONFIGS.resource): 1}
    cluster.delete(PODS, "relay", "kube-system")
    assert cluster.get(POD_CONFIGS, "relay.kube-system") is None and cluster.get(IPS, "relay.kube-system.net1.ovnloom.ovn") is None


def test_a_pod_of_a_stateful_set_gets_the_address_of_its_further_interface_back() -> None:
    cluster = cluster_of()
    cluster.apply("{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: relay, namespace: kube-system}}")
    owner = {
        "kind": "StatefulSet",
        "name": "relay",
        "uid": cluster.get(STATEFULSETS, "relay", "kube-system").metadata.uid,
        "controller": True,
    }
    manifest = pod("relay-0", "kube-system", labels={"app": "relay"}, annotations={CONFIGURED_BY: "relay"}, ownerReferences=[owner])
    cluster.apply(manifest)
    port = "relay-0.kube-system.net1.ovnloom.ovn"
    before = cluster.get(IPS, port).addresses
    cluster.delete(PODS, "relay-0", "kube-system")
    cluster.writes.clear()
    cluster.apply(manifest)
    assert cluster.get(IPS, port).addresses == before and ("delete", IPS.resource) not in counts(cluster.writes)


class RelayOfTargets(Relay):
    """It returns the PodConfig for another object than the pod, and takes over a pod without the annotation."""

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        relay = view.get(PODS, "relay", self.namespace)
        if isinstance(obj, Target) and relay:
            if not obj.spec.address:
                raise Invalid("spec.address: is missing")
            yield Annotations(key_of(PODS, relay), {CONFIGURED_BY: self.name})
            if CONFIGURED_BY in relay.metadata.annotations:
                yield pod_config(self, relay, view, {}, namespace=self.namespace, forwards=True)


def test_a_pod_that_is_taken_over_keeps_its_config_while_its_object_is_invalid() -> None:
    cluster = cluster_with(RelayOfTargets)
    cluster.apply(pod("relay", "kube-system"))
    cluster.apply(target("a", "10.0.0.1"))
    assert not cluster.rows("Logical_Switch_Port")["relay.kube-system"]["port_security"]
    cluster.apply(target("a", ""))
    assert cluster.restarted().pod_config("relay", "kube-system")


def test_annotations_count_for_a_further_interface() -> None:
    cluster, prefix = cluster_of(), "net1.ovnloom.ovn.kubernetes.io/"
    cluster.apply(relay_pod(**{f"{prefix}egress_rate": "10", f"{prefix}ip_address": "198.51.100.9"}))
    assert cluster.get(IPS, "relay.kube-system.net1.ovnloom.ovn").addresses[0] == "198.51.100.9"
    [limit] = cluster.rows("QoS").values()
    assert "relay.kube-system.net1.ovnloom.ovn" in limit["match"] and not cluster.failures


def test_a_shared_address_does_not_bring_port_security_back() -> None:
    cluster = cluster_of()
    cluster.apply("{apiVersion: kubeovn.io/v1, kind: Vip, metadata: {name: shared}, spec: {subnet: ovn-default, namespace: kube-system}}")
    cluster.apply(relay_pod(**{"ovn.kubernetes.io/aaps": "shared"}))
    assert not cluster.rows("Logical_Switch_Port")["relay.kube-system"]["port_security"] and not cluster.failures


def test_explain_says_what_the_node_reports() -> None:
    cluster = cluster_of()
    cluster.apply(target("a", "10.0.0.1"), relay_pod(), pod("copy", annotations={CONFIGURED_BY: "relay"}))
    assert "has no PodConfig" in " ".join(cluster.ask("explain", PODS, "copy", "default"))
    cluster.report_applied("relay", "kube-system", error="no such device")
    assert "0 of 1 entries are in effect: no such device" in " ".join(cluster.ask("explain", PODS, "relay", "kube-system"))
