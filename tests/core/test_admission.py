"""What the API server is answered before it stores an object: warnings, or a refusal where that is wanted."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import msgspec
import pytest

from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import STATEFULSETS, StatefulSet
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.core.process import admission
from ovnloom.core.reading.view import View
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster
from tests.copies import default_cluster

PREFIX = "ovn.kubernetes.io/"


@pytest.fixture
def world() -> FakeCluster:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, ServicePlugin, AclPlugin)
    world.settle()
    return world


def asked(world: FakeCluster, group: str, kind: str, obj: object, old: object = None, *, refuse: bool = False) -> dict[str, Any]:
    request = {"uid": "u", "kind": {"group": group, "version": "v1", "kind": kind}, "object": obj, "oldObject": old}
    body = msgspec.json.encode({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request})
    view = View(world.caches, world.engine.ipam, world.engine.errors, world.engine.sets)
    response: dict[str, Any] = msgspec.json.decode(admission.answer(body, world.kinds.values(), world.plugins, view, refuse=refuse))[
        "response"
    ]
    return response


def subnet(**spec: object) -> dict[str, Any]:
    metadata = {"name": "net", "creationTimestamp": "2027-01-01T00:00:00Z"}
    return {"metadata": metadata, "spec": {"cidrBlock": "10.1.0.0/24", **spec}}


def pod(**notes: str) -> dict[str, Any]:
    return {"metadata": {"name": "web", "namespace": "default", "annotations": {PREFIX + key: value for key, value in notes.items()}}}


def pod_in(namespace: str, **notes: str) -> dict[str, Any]:
    return {"metadata": {**pod(**notes)["metadata"], "namespace": namespace}}


def vpc(name: str = "v", **spec: object) -> dict[str, Any]:
    return {"metadata": {"name": name}, "spec": spec}


OUTSIDE = subnet(gateway="10.2.0.1")

REFUSED = [
    ("kubeovn.io", "Subnet", OUTSIDE, "subnet: spec.gateway: 10.2.0.1 is not in spec.cidrBlock"),
    ("kubeovn.io", "Subnet", subnet(cidrBlock="10.16.3.0/24"), "overlaps 10.16.0.0/16 of Subnet ovn-default"),
    ("kubeovn.io", "Vpc", {"metadata": {"name": "v"}, "spec": {"policyRoutes": [{"action": "shrug"}]}}, "vpc: spec.policyRoutes[0].action"),
    ("kubeovn.io", "SwitchLBRule", {"metadata": {"name": "r"}, "spec": {"vip": "x"}}, "service: spec.vip: 'x'"),
    ("", "Pod", pod(ip_address="10.10.10.10.10"), "'10.10.10.10.10' is not an address"),
    ("", "Pod", pod(vip="web"), "vip: 'web' is not supported"),
    ("apps", "Deployment", {"spec": {"template": pod(mac_address="mine")}}, "'mine' is not a MAC address"),
    ("apps", "StatefulSet", {"spec": {"template": pod(ip_pool="web")}}, "ip_pool: 'web' is not supported"),
    ("batch", "CronJob", {"spec": {"jobTemplate": {"spec": {"template": pod(mac_address="mine")}}}}, "'mine' is not a MAC address"),
]
TOLD = [
    ("kubeovn.io", "Subnet", subnet(enableDHCP=True), "spec.enableDHCP: is not supported by this version, and ignored"),
    ("kubeovn.io", "Subnet", subnet(vpc="nowhere"), "there is no Vpc 'nowhere' yet"),
    ("kubeovn.io", "Vpc", {"metadata": {"name": "v"}, "spec": {"defaultSubnet": "none"}}, "there is no Subnet 'none'"),
    ("", "Pod", pod(logical_switch="nowhere"), "there is no Subnet 'nowhere'"),
    ("", "Pod", pod(ip_address="10.99.0.1"), "10.99.0.1 is not an address of subnet ovn-default (10.16.0.0/16)"),
    ("", "Pod", pod(security_groups="guests"), "there is no SecurityGroup 'guests'; until there is one the pod is shut off"),
    ("", "Pod", pod(ingress_rate="3"), "ingress_rate: '3' is not supported by this version, and ignored"),
]


# With all plugins. Its own Subnet is "own", 10.77.0.0/24, for Namespace "hand"; there is a Vip "web" for pods with the label app=web.
NEVER_RIGHT = [
    ("", "Pod", pod_in("hand", ip_address="10.77.9.9"), "10.77.9.9 is not an address of subnet own (10.77.0.0/24)"),
    ("", "Pod", pod_in("hand", logical_switch="own", ip_address="10.77.9.9"), "10.77.9.9 is not an address of subnet own"),
    (
        "apps",
        "Deployment",
        {"metadata": {"namespace": "hand"}, "spec": {"template": pod(ip_address="10.77.9.9")}},
        "not an address of subnet own",
    ),
    ("", "Pod", pod_in("hand", ip_address="fd00::9"), "subnet own has no IPv6 addresses"),
    ("", "Pod", pod_in("hand", ip_address="10.77.0.1"), "10.77.0.1 is the gateway of subnet own; choose another address"),
    ("", "Pod", pod_in("hand", ip_address="10.77.0.0"), "10.77.0.0 is not an address of subnet own (10.77.0.0/24); choose one inside it"),
    ("", "Pod", pod_in("hand", ip_address="10.77.0.255"), "10.77.0.255 is not an address of subnet own"),
    ("", "Pod", pod_in("hand", ip_pool="10.77.9.9,10.77.9.10"), "10.77.9.9 is not an address of subnet own"),
    ("", "Pod", pod_in("hand", ip_family="ipv6"), "ip_family: requested ip family IPv6 does not match subnet own protocol IPv4"),
    ("", "Pod", pod_in("hand", mac_address="01:00:00:00:00:01"), "mac_address: 01:00:00:00:00:01 is a group or zero MAC address"),
    ("", "Pod", pod_in("hand", mac_address="00:00:00:00:00:00"), "00:00:00:00:00:00 is a group or zero MAC address"),
    ("", "Pod", pod_in("hand", routes="10.0.0.0/8"), "annotation ovn.kubernetes.io/routes: '10.0.0.0/8' is not a list of routes"),
    ("", "Pod", pod_in("hand", routes='[{"dst": "10.0.0.0/8", "gw": "10.16.0.9"}]'), "'10.16.0.9' is not an address of the pod's Subnet"),
    ("", "Pod", pod_in("hand", aaps="web"), "Vip web is for pods with the labels app=web"),
    ("kubeovn.io", "Vpc", vpc(staticRoutes=[{"cidr": "10.0.0.0/8", "nextHopIP": "fd00::1"}]), "of different address families"),
    (
        "kubeovn.io",
        "Vpc",
        vpc(policyRoutes=[{"match": "ip4", "action": "drop"}, {"match": "ip4", "action": "allow"}]),
        "only one of them counts",
    ),
    ("kubeovn.io", "IPPool", {"metadata": {"name": "p"}, "spec": {"subnet": "own", "ips": ["10.77.0.9"]}}, "is in IPPool other, too"),
    (
        "networking.k8s.io",
        "NetworkPolicy",
        {"metadata": {"annotations": {PREFIX + "enable_log": "yes"}}},
        "'yes' is neither true nor false",
    ),
]
MAY_STILL_COME = [
    ("", "Pod", pod_in("default", ip_address="10.77.9.9"), "10.77.9.9 is not an address of subnet ovn-default"),
    ("", "Pod", pod_in("default", ip_family="ipv6"), "requested ip family IPv6 does not match subnet ovn-default protocol IPv4"),
    ("", "Pod", pod(vip="later"), "there is no Vip 'later'"),
    ("", "Pod", pod(aaps="later"), "there is no Vip 'later'"),
    ("", "Pod", pod(ip_pool="later"), "IPPool 'later' does not exist"),
    ("", "Pod", pod(logical_router="later"), "there is no Vpc 'later'"),
    ("", "Pod", pod_in("default", logical_switch="own"), "Subnet own is for other Namespaces; its owner can add default"),
    ("kubeovn.io", "Vip", {"metadata": {"name": "v"}, "spec": {"subnet": "later"}}, "there is no Subnet 'later'"),
    ("kubeovn.io", "IP", {"metadata": {"name": "web.default"}, "spec": {"subnet": "later"}}, "there is no Subnet 'later'"),
    ("", "Service", pod(logical_router="later"), "no Subnet is in a Vpc 'later'"),
    (
        "kubeovn.io",
        "Vpc",
        vpc(staticRoutes=[{"cidr": "10.0.0.0/8", "nextHopIP": "10.9.9.9"}], name="blue"),
        "no Subnet of Vpc blue has 10.9.9.9",
    ),
]


@pytest.mark.parametrize(("group", "kind", "obj", "words"), REFUSED)
def test_what_will_never_be_served(world: FakeCluster, group: str, kind: str, obj: dict[str, Any], words: str) -> None:
    warned = asked(world, group, kind, obj)
    assert warned["allowed"] and any(words in message for message in warned["warnings"])
    refused = asked(world, group, kind, obj, refuse=True)
    assert not refused["allowed"] and words in refused["status"]["message"]
    assert not any(words in message for message in refused["warnings"]), "once is enough"


@pytest.mark.parametrize(("group", "kind", "obj", "words"), TOLD)
def test_what_may_heal_or_works_without_is_only_told(world: FakeCluster, group: str, kind: str, obj: dict[str, Any], words: str) -> None:
    response = asked(world, group, kind, obj, refuse=True)
    assert response["allowed"] and any(words in message for message in response["warnings"])


@pytest.fixture(scope="module")
def with_all_plugins() -> FakeCluster:
    cluster = default_cluster()
    cluster.apply("""
apiVersion: kubeovn.io/v1
kind: Vpc
metadata: {name: blue}
---
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: sky}
spec: {vpc: blue, cidrBlock: 10.78.0.0/24}
---
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: own}
spec: {cidrBlock: 10.77.0.0/24, namespaces: [hand]}
---
apiVersion: kubeovn.io/v1
kind: Vip
metadata: {name: web}
spec: {subnet: own, namespace: hand, selector: ["app:web"]}
---
apiVersion: kubeovn.io/v1
kind: IPPool
metadata: {name: other}
spec: {subnet: own, ips: [10.77.0.8..10.77.0.10]}
""")
    return cluster


@pytest.mark.parametrize(("group", "kind", "obj", "words"), NEVER_RIGHT)
def test_what_contradicts_itself_or_what_is_there_is_refused(
    with_all_plugins: FakeCluster, group: str, kind: str, obj: dict[str, Any], words: str
) -> None:
    assert asked(with_all_plugins, group, kind, obj)["allowed"], "unless the administrator wants it"
    refused = asked(with_all_plugins, group, kind, obj, refuse=True)
    assert not refused["allowed"] and words in refused["status"]["message"], refused


@pytest.mark.parametrize(("group", "kind", "obj", "words"), MAY_STILL_COME)
def test_what_is_missing_and_may_still_come_is_only_told(
    with_all_plugins: FakeCluster, group: str, kind: str, obj: dict[str, Any], words: str
) -> None:
    response = asked(with_all_plugins, group, kind, obj, refuse=True)
    assert response["allowed"] and any(words in message for message in response["warnings"]), response


def test_the_pods_of_a_deployment_have_the_labels_of_its_template(with_all_plugins: FakeCluster) -> None:
    template = {"metadata": {**pod(aaps="web")["metadata"], "labels": {"app": "web"}}}
    deployment = {"metadata": {"namespace": "hand"}, "spec": {"template": template}}
    assert asked(with_all_plugins, "apps", "Deployment", deployment, refuse=True) == {"uid": "u", "allowed": True, "warnings": []}


class Counts(Plugin):
    """Of a third party, that reads StatefulSets."""

    name = "counts"

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [STATEFULSETS]

    @hookimpl
    def admission_warnings(self, obj: Object) -> Iterable[str]:
        if isinstance(obj, StatefulSet) and obj.spec.replicas > 2:
            yield f"spec.replicas: {obj.spec.replicas} are many"


def test_a_plugin_that_reads_statefulsets_is_asked_about_them() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, Counts)
    world.settle()
    pods = pod(ip_address="10.99.0.1")
    warnings = asked(world, "apps", "StatefulSet", {"metadata": {"name": "db"}, "spec": {"replicas": 3, "template": pods}})["warnings"]
    assert (
        warnings[0] == "counts: spec.replicas: 3 are many"
        and "10.99.0.1 is not an address of subnet ovn-default (10.16.0.0/16)" in warnings[1]
    )


def test_what_is_in_order(world: FakeCluster) -> None:
    for group, kind, obj in (
        ("kubeovn.io", "Subnet", subnet()),
        ("", "Pod", pod(ip_address="10.16.0.9")),
        ("apps", "Deployment", {"spec": {}}),
    ):
        assert asked(world, group, kind, obj, refuse=True) == {"uid": "u", "allowed": True, "warnings": []}


def test_a_kind_that_no_enabled_plugin_reads_is_answered() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin)
    [told] = asked(world, "kubeovn.io", "Vip", {"metadata": {"name": "web"}}, refuse=True)["warnings"]
    assert told.startswith("no enabled plugin of ovnloom serves Vip: nothing is made of this object until one does")
    assert not asked(world, "networking.k8s.io", "NetworkPolicy", {"metadata": {"name": "web"}})["warnings"], (
        "another CNI plugin may serve it"
    )


def test_what_was_wrong_before_may_be_changed_and_deleted(world: FakeCluster) -> None:
    assert asked(world, "kubeovn.io", "Subnet", {**OUTSIDE, "metadata": {"name": "net", "labels": {"a": "b"}}}, OUTSIDE, refuse=True)[
        "allowed"
    ]
    assert not asked(world, "kubeovn.io", "Subnet", subnet(gateway="10.3.0.1"), OUTSIDE, refuse=True)["allowed"]
    going = {**OUTSIDE, "metadata": {"name": "net", "deletionTimestamp": "2026-01-01T00:00:00Z"}}
    assert asked(world, "kubeovn.io", "Subnet", going, refuse=True) == {"uid": "u", "allowed": True, "warnings": []}
