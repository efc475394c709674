"""What no enabled plugin serves is told; a plugin that serves it ends that."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli.plan.plan import plan_changes
from ovnloom.core.kube.kinds import NAMESPACES, PODS, SUBNETS, Pod, Subnet, SubnetSpec
from ovnloom.core.kube.names import NETWORKS
from ovnloom.core.kube.resource import Metadata
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.core.plugin_host.unsupported import IGNORE, NOT_SUPPORTED, REFUSE, UnsupportedFields
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, cluster_with, node, pod
from tests.copies import default_cluster
from tests.plugins.subnet.test_attachments import network
from tests.plugins.subnet.test_attachments import subnet as attached_subnet

WORDS = {SUBNETS: {"spec.vlan": REFUSE, "spec.mtu": IGNORE}, PODS: {"example.com/rate": IGNORE, "example.com/home": REFUSE}}
PREFIX = "ovn.kubernetes.io/"
MIRROR = PREFIX + "mirror"
Json = dict[str, Any]


def config_map(name: str) -> Json:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "kube-system"}}


def policy_for(networks: str) -> Json:
    metadata = {"name": "closed", "namespace": "default", "annotations": {PREFIX + "network_policy_for": networks}}
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": {"podSelector": {}}}


def test_fields_and_annotations() -> None:
    unsupported = UnsupportedFields([WORDS])
    subnet = Subnet(spec=SubnetSpec(vlan="blue", mtu=1400))
    assert list(unsupported.refused(subnet)) == ["spec.vlan: is not supported by this version; leave it out"]
    assert unsupported.ignored(subnet) == ["spec.mtu: is not supported by this version, and ignored"]
    asking = Pod(Metadata(annotations={"example.com/rate": "5", "example.com/home": "x"}))
    assert list(unsupported.refused(asking)) == ["annotation example.com/home: 'x' is not supported by this version; leave it out"]
    assert unsupported.ignored(asking) == ["annotation example.com/rate: '5' is not supported by this version, and ignored"]


@pytest.mark.parametrize("value", ["", "false"])
def test_who_asks_for_nothing_hears_nothing(value: str) -> None:
    unsupported = UnsupportedFields([WORDS])
    assert not unsupported.ignored(Pod(Metadata(annotations={"example.com/rate": value, "example.com/other": "5"})))
    assert not unsupported.ignored(Subnet()) and not list(unsupported.refused(Subnet()))


def test_a_field_that_nobody_could_see_is_a_mistake() -> None:
    with pytest.raises(ValueError, match=r"Subnet has no field spec\.colour"):
        UnsupportedFields([{SUBNETS: {"spec.colour": REFUSE}}])


def test_a_plugin_that_serves_a_word_ends_the_complaint() -> None:
    class Mirrors(Plugin):
        name = "mirrors"
        supported_fields = (f"Pod.{MIRROR}", "Subnet.spec.enableDHCP", "Subnet.spec.vlan")

    subnet = {
        "apiVersion": "kubeovn.io/v1",
        "kind": "Subnet",
        "metadata": {"name": "a"},
        "spec": {"cidrBlock": "10.1.0.0/24", "enableDHCP": True, "vlan": "blue"},
    }
    asking = pod("web", annotations={MIRROR: "true"})
    without, having = FakeCluster(VpcPlugin, SubnetPlugin), FakeCluster(VpcPlugin, SubnetPlugin, Mirrors)
    for world in (without, having):
        world.apply(subnet, asking)
    assert {(failure.key.name, failure.reason) for failure in without.failures} == {
        ("a", "ValidateLogicalSwitchFailed"),
        ("a", NOT_SUPPORTED),
        ("web", NOT_SUPPORTED),
    }
    assert not having.failures
    assert "a" in having.rows("Logical_Switch") and "a" not in without.rows("Logical_Switch")
    assert "web.default" in without.rows("Logical_Switch_Port"), "it starts without what is ignored"


def test_what_is_listed_is_on_kinds_that_somebody_reads() -> None:
    known = {kind for plugin in (VpcPlugin, SubnetPlugin) for kind in plugin.if_unsupported}
    assert {SUBNETS, PODS, NAMESPACES} <= known


def test_an_author_hears_once_what_is_ignored() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(pod("web", annotations={MIRROR: "true"}), {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}})
    assert [failure.reason for failure in world.failures] == [NOT_SUPPORTED]
    world.apply(pod("web", labels={"a": "b"}))
    assert len(world.failures) == 1
    again = world.restarted()
    assert not again.failures and not again.writes
    again.apply(pod("web", annotations={MIRROR: "other"}))
    assert [failure.reason for failure in again.failures] == [NOT_SUPPORTED]
    pending = plan_changes(again)
    again.put(pod("new", annotations={MIRROR: "true"}))
    assert pending.empty and not plan_changes(again).problems


def test_what_was_there_before_the_controller_is_told_at_its_first_start() -> None:
    """Kube-OVN's ConfigMaps turn features on, and nobody touches them when the cluster changes hands."""
    world = FakeCluster(VpcPlugin, SubnetPlugin)
    world.put({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kube-system"}})
    world.put(config_map("vpc-dns-config"))
    world.put(pod("web", annotations={MIRROR: "true"}))
    world.engine.mark_all()  # as a process does when it begins to lead
    world.settle()
    assert [(failure.key.name, failure.reason) for failure in world.failures] == [("vpc-dns-config", NOT_SUPPORTED)]
    assert not world.restarted().failures


def annotated(kind: str, version: str = "v1", **annotations: str) -> dict[str, object]:
    notes = {f"ovn.kubernetes.io/{word}": value for word, value in annotations.items()}
    spec = {"spec": {"cidrBlock": "10.9.0.0/24"}} if kind == "Subnet" else {}
    return {"apiVersion": version, "kind": kind, "metadata": {"name": "one", "annotations": notes}, **spec}


@pytest.mark.parametrize(
    ("manifest", "meant"),
    [
        (annotated("Pod", ip_adress="10.16.0.9"), "ip_address"),
        (annotated("Namespace", logical_swich="a"), "logical_switch"),
        (annotated("Node", tunnel_interfaces="eth1"), "tunnel_interface"),
        (annotated("Service", service_healthcheck="false"), "service_health_check"),
        (annotated("Subnet", "kubeovn.io/v1", pbg="true"), "bgp"),
        (annotated("Service", **{"bgp-vip": "true"}), "bgp"),  # not vip, which means nothing there
        (annotated("NetworkPolicy", "networking.k8s.io/v1", enable_logs="true"), "enable_log"),
        (annotated("AdminNetworkPolicy", "policy.networking.k8s.io/v1alpha1", log_acl_action="drop"), "log_acl_actions"),
    ],
)
def test_who_misspells_an_annotation_is_told_once_what_it_is_called(manifest: dict[str, Any], meant: str) -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin, ServicePlugin)
    world.apply(manifest)
    [key] = manifest["metadata"]["annotations"]
    told = [failure for failure in world.failures if failure.reason == NOT_SUPPORTED]
    assert [one.message for one in told] == [f"annotation {key}: is unknown and has no effect; did you mean ovn.kubernetes.io/{meant}?"]
    world.apply({**manifest, "metadata": {"name": "one", "labels": {"a": "b"}}})
    again = world.restarted()
    assert [failure for failure in (*world.failures, *again.failures) if failure.reason == NOT_SUPPORTED] == told


@pytest.mark.parametrize(
    ("manifest", "places"),
    [
        (annotated("Namespace", ip_address="10.16.0.9"), "Node or Pod"),
        (annotated("Namespace", security_groups="web"), "Pod"),
        (annotated("Node", mirror="true"), "Pod"),
        (annotated("Pod", tunnel_interface="eth1"), "Node"),
        (annotated("Service", enable_log="true"), "NetworkPolicy"),
        (annotated("Subnet", "kubeovn.io/v1", logical_router="red"), "Pod or Service or SwitchLBRule"),
        (annotated("Vpc", "kubeovn.io/v1", bgp="true"), "Pod or Service or Subnet"),
    ],
)
def test_an_annotation_on_the_wrong_kind_is_told_once(manifest: dict[str, Any], places: str) -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin, ServicePlugin)
    world.apply(manifest)
    [key] = manifest["metadata"]["annotations"]
    told = f"annotation {key}: is ignored on this kind of object; it belongs on a {places}"
    assert [(failure.reason, failure.message) for failure in world.failures] == [(NOT_SUPPORTED, told)]
    assert not world.restarted().failures
    assert told in world.review({**manifest, "metadata": {**manifest["metadata"], "name": "other"}}).warnings


def test_what_the_controllers_write_is_in_its_place() -> None:
    """Kube-OVN's, too, which may have written it before an upgrade."""
    written = {
        "Namespace": {"logical_switch": "a", "cidr": "10.9.0.0/24", "exclude_ips": "10.9.0.1", "ip_pool": "p"},
        "Node": dict.fromkeys(("ip_address", "mac_address", "cidr", "gateway", "logical_switch", "port_name", "chassis"), "x"),
        "Service": {"vpc": "ovn-cluster", "logical_router": "ovn-cluster", "logical_switch": "a", "service_health_check": "false"},
    }
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin, ServicePlugin)
    for kind, notes in written.items():
        assert not [m for m in world.review(annotated(kind, **notes)).warnings if "belongs on" in m]


SECOND = "second.default.ovn.kubernetes.io/"


@pytest.mark.parametrize(
    ("manifest", "supported", "words"),
    [
        (
            config_map("ovn-ic-config"),
            "ConfigMap.name ovn-ic-config",
            "ovn-ic-config: is not supported by this version, and ignored; joining clusters needs the plugin interconnect",
        ),
    ],
)
def test_what_kube_ovns_manual_has_people_write_is_answered_until_a_plugin_serves_it(manifest: Json, supported: str, words: str) -> None:
    class Serves(Plugin):
        name, supported_fields = "serves", (supported,)

    without, having = default_cluster(), cluster_with(Serves)
    for cluster in (without, having):
        cluster.apply(manifest)
    [told] = without.failures
    assert told.reason == NOT_SUPPORTED and words in told.message, "an Event"
    [warning] = without.review(manifest).warnings
    assert warning == told.message, "and at once, by kubectl"
    assert not having.failures and not having.review(manifest).warnings


@pytest.mark.parametrize(
    "manifest",
    [
        pod("web", annotations={PREFIX + "default_route": "true", SECOND + "mirror": "false", "app.kubernetes.io/limit": "5"}),
        pod("web", annotations={"container.apparmor.security.beta.kubernetes.io/limit": "runtime/default"}),
        node("n2", "192.0.2.2", labels={PREFIX + "external-gw": "false"}),
        config_map("coredns"),
        policy_for("ovn"),
    ],
)
def test_nobody_is_told_of_what_asks_for_nothing(manifest: Json) -> None:
    cluster = default_cluster()
    cluster.apply(manifest)
    assert not cluster.failures and not cluster.review(manifest).warnings


def test_what_nothing_is_like_is_told_without_advice() -> None:
    [message] = UnsupportedFields().ignored(Pod(Metadata(annotations={"ovn.kubernetes.io/zzz": "1"})))
    assert message == "annotation ovn.kubernetes.io/zzz: is unknown and has no effect"


def test_annotations_of_others_and_of_controllers_are_no_slips() -> None:
    """Of others are those of another domain, a part of ours included."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin, ServicePlugin)
    free = {"example.com/ip_adress": "1", "ovn.kubernetes.io.example.com/x": "1"}
    written = {f"ovn.kubernetes.io/{word}": "1" for word in ("virtualmachine", "vpc_nat_gw_init", "generate-hash")}
    world.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1", "annotations": {"ovn.kubernetes.io/chassis": "c"}}})
    world.apply(pod("web", annotations={**free, **written}))
    assert "ovn.kubernetes.io/allocated" in world.get(PODS, "web", "default").metadata.annotations, "what is published is known, too"
    assert not world.failures


def test_a_plugin_that_serves_an_annotation_makes_it_known() -> None:
    unsupported = UnsupportedFields(supported={"Pod.ovn.kubernetes.io/colour"})
    assert not unsupported.ignored(Pod(Metadata(annotations={"ovn.kubernetes.io/colour": "red"})))
    [message] = unsupported.ignored(Pod(Metadata(annotations={"ovn.kubernetes.io/color": "red"})))
    assert message.endswith("did you mean ovn.kubernetes.io/colour?")


def test_a_misspelt_annotation_is_told_beside_an_invalid_one() -> None:
    cluster = default_cluster()
    cluster.apply(pod("web", annotations={PREFIX + "ingress_rat": "5", PREFIX + "egress_rate": "fast"}))
    told = [failure.message for failure in cluster.failures]
    assert any("ingress_rat: is unknown and has no effect; did you mean" in message for message in told)
    assert any("egress_rate: 'fast'" in message for message in told)


BLUE = "blue.default.ovn.kubernetes.io/"


@pytest.mark.parametrize(
    ("networks", "annotation", "told"),
    [
        ("", BLUE + "ip_address", "has no effect, for the pod is not in that network; add default/blue to its annotation k8s.v1.cni"),
        ("blue@net1", BLUE + "ip_address", ""),
        ("blue", BLUE + "ip_adress", "is unknown and has no effect; did you mean blue.default.ovn.kubernetes.io/ip_address?"),
        ("blue@data", "blue.default.kubernetes.io/ip_address.data", ""),
        (
            "blue",
            BLUE + "aaps",
            "'10.91.0.9' is not supported by this version, and ignored; write ovn.kubernetes.io/aaps, which is for all",
        ),
        ("blue", BLUE + "vip", "'10.91.0.9' is not supported by this version, and ignored; only eth0 can have it"),
        ("", "lan.default.kubernetes.io/ip_address", "has no effect, for the pod is not in that network; add default/lan"),
        ("", "scheduler.alpha.kubernetes.io/critical-pod", ""),
        ("", "somebody.elses.kubernetes.io/note", ""),
    ],
)
def test_annotations_for_networks_that_the_pod_is_not_in(networks: str, annotation: str, told: str) -> None:
    cluster = default_cluster()
    cluster.apply(network("blue"), attached_subnet("blue", "10.91.0.0/24"))
    asking = pod("web", annotations={NETWORKS: networks, annotation: "10.91.0.9"})
    warned = cluster.review(asking).warnings
    cluster.apply(asking)
    for messages in (warned, [failure.message for failure in cluster.failures]):
        assert (len(messages) == 1 and f"annotation {annotation}: {told}" in messages[0]) if told else not messages
