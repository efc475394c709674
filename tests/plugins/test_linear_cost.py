"""One object cannot stop the controller: whatever a user writes costs no more than in proportion to its length.

That holds when it comes, when one entry of it changes or all, when it shrinks and when it goes. Many objects may share what becomes of
them, too. Work is counted, not timed: functions that are called, and comparisons of text, because a search in a list calls no function.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from functools import partial
from types import FrameType
from typing import Any

import msgspec
import pytest
from structlog.testing import capture_logs

from ovnloom.core.config import Config
from ovnloom.core.desired.check import check_and_pack
from ovnloom.core.desired.packed import PackedContributions
from ovnloom.core.desired.values import Annotations, Contribution, MapEntries, Row, SetElement
from ovnloom.core.engine import hook_calls
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NODES, PODS, Pod
from ovnloom.core.kube.names import LOGICAL_ROUTER
from ovnloom.core.kube.resource import Key, Kind
from ovnloom.core.ovn import columns
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER, Plugin
from ovnloom.core.reading.view import View
from ovnloom.sdk import testing
from ovnloom.sdk.names import IP_ADDRESS, LOAD_BALANCER_CLASS, LOGICAL_SWITCH
from ovnloom.sdk.simulation import dry_run, memory
from ovnloom.sdk.testing import FakeCluster, cluster_with, pod
from tests.plugins.acl.words import admin_policy, network_policy, security_group, subnet
from tests.plugins.limits import all_limits
from tests.plugins.nat.test_rules import NAT
from tests.plugins.nat.words import EXTERNAL, eip
from tests.plugins.underlay.objects import network, vlan
from tests.plugins.vpc.objects import gateway
from tests.thorough import on_demand

SIZE = 10  # entries; each object is tried with as many, twice and three times as many
SORTING = 100  # calls: what costs a little more than linear. One call for each pair of entries would be 200
HARMLESS = 32  # a limit so low needs no proof
TWO = (("big", "10.96.0.9"), ("bigger", "10.96.0.8"))  # Services
PHASES = ("comes", "changes in one entry", "changes in all", "shrinks", "goes")
FOR_OVN = (Row, MapEntries, SetElement)  # the other contributions go on to the API server, or are addresses
TEST_DOUBLES = {memory.__file__, testing.__file__, dry_run.__file__}

Manifests = Sequence[Mapping[str, Any]]
Named = Mapping[tuple[str, str], Mapping[str, Any]]
Maker = Callable[[Sequence[int]], Manifests]  # an object with one entry for each number


def custom(kind: str, **spec: Any) -> Manifests:
    return [{"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": "big"}, "spec": spec}]


def egress_gateway(**spec: Any) -> Manifests:
    """A VpcEgressGateway, with all that it needs."""
    allowed = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": "default", "annotations": {"ovnloom.io/allow-port-security-off": "true"}},
    }
    outside = {**custom("Subnet", cidrBlock="203.0.113.0/24", provider="way.default")[0], "metadata": {"name": "way"}}
    own = {**custom("Vpc", namespaces=["default"])[0], "metadata": {"name": "own"}}  # in others it may not carry these blocks
    inside = {**custom("Subnet", cidrBlock="198.51.100.0/24", vpc="own")[0], "metadata": {"name": "inside"}}
    return [allowed, outside, own, inside, *custom("VpcEgressGateway", vpc="own", internalSubnet="inside", externalSubnet="way", **spec)]


def balanced(**spec: Any) -> Manifests:
    """A RouterLBRule, with all that it needs."""
    outside = [gateway(1), network(), vlan("office", 204), EXTERNAL, *NAT[1:], eip("out")]
    return [*outside, *custom("RouterLBRule", vpc="blue", ovnEip="out", **spec)]


def block(n: int) -> str:
    return f"10.{100 + (n >> 8)}.{n & 255}.0/24"


def address(n: int) -> str:
    return f"10.99.{n >> 8}.{n & 255}"


def ports(numbers: Iterable[int]) -> list[dict[str, Any]]:
    return [{"name": f"p{n}", "port": n + 1, "targetPort": n + 1, "protocol": "TCP"} for n in numbers]


def service(numbers: Iterable[int], name: str = "big", **spec: Any) -> dict[str, Any]:
    spec = {"clusterIP": "10.96.0.9", "clusterIPs": ["10.96.0.9"], "ports": ports(numbers), **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "default"}, "spec": spec}


def endpoints(numbers: Iterable[int], **more: Any) -> dict[str, Any]:
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": "big", "namespace": "default", "labels": {"kubernetes.io/service-name": "big"}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [address(n)], **more} for n in numbers],
        "ports": ports([0]),
    }


def kept_address(n: int) -> dict[str, Any]:
    """That of a pod of the StatefulSet ``big``."""
    spec = {"podName": f"big-{n}", "namespace": "default", "subnet": "ovn-default", "podType": "StatefulSet", "v4IpAddress": f"10.16.9.{n}"}
    return {"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": f"big-{n}.default"}, "spec": spec}


def group_rule(n: int) -> dict[str, Any]:
    rule = {"ipVersion": "ipv4", "protocol": "tcp", "remoteType": "address", "policy": "allow", "portRangeMin": 1, "portRangeMax": 9}
    return {**rule, "priority": n + 1, "remoteAddress": block(n)}


def named_namespace(name: str, annotation: str, text: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "annotations": {annotation: text}}}


def annotated(key: str, text: str) -> dict[str, Any]:
    return pod("big", annotations={f"ovn.kubernetes.io/{key}": text})


def allowed(*peers: Mapping[str, Any], **rule: Any) -> dict[str, Any]:
    return {"to": list(peers), **rule}


def selecting(n: int) -> dict[str, Any]:
    return {"podSelector": {"matchLabels": {"app": f"a{n}"}}}


def blocked(n: int) -> dict[str, Any]:
    return {"ipBlock": {"cidr": block(n), "except": [block(n).replace("/24", "/32")]}}


def route(n: int) -> dict[str, str]:
    return {"cidr": block(n), "nextHopIP": "10.0.0.1"}


def nat(*sources: str) -> dict[str, Any]:
    return {"action": "nat", "match": {"srcIPs": ",".join(sources)}}


def nat_gateway(*more: Mapping[str, Any], **spec: Any) -> Manifests:
    """A VpcNatGateway with its Pod, and all that it needs."""
    wire = {"name": "wire", "annotations": {"ovnloom.io/nic": "eth1"}}
    outside = {**custom("Subnet", cidrBlock="198.51.100.0/24", provider="wire.default")[0], "metadata": wire}
    replica = pod("big-0", "kube-system", labels={"app": "vpc-nat-gw-big"}, annotations={"ovn.kubernetes.io/vpc_nat_gw": "big"})
    return [outside, *more, *custom("VpcNatGateway", vpc="ovn-cluster", subnet="ovn-default", externalSubnets=["wire"], **spec), replica]


def rate_limit(n: int) -> dict[str, str]:
    return {"name": f"r{n}", "direction": "egress", "rateMax": "1", "matchType": "ip", "matchValue": f"dst {block(n)}"}


LIMITED: dict[str, Maker] = {
    "VpcNatGateway spec.routes entries": lambda ns: nat_gateway(routes=[{"cidr": block(n)} for n in ns]),
    "VpcNatGateway spec.internalCIDRs entries": lambda ns: nat_gateway(internalCIDRs=[block(n) for n in ns]),
    "VpcNatGateway spec.internalSubnets entries": lambda ns: nat_gateway(internalSubnets=["ovn-default" for _ in ns]),
    "QoSPolicy spec.bandwidthLimitRules entries": lambda ns: nat_gateway(
        *custom("QoSPolicy", bindingType="NATGW", bandwidthLimitRules=[rate_limit(n) for n in ns]), qosPolicy="big"
    ),
    "VpcEgressGateway spec.policies ipBlocks and subnets": lambda ns: egress_gateway(
        policies=[{"snat": snat, "ipBlocks": [block(n) for n in ns if n % 2 == snat]} for snat in (True, False)]
    ),
    "policy spec rules and peers that are selectors": lambda ns: [
        network_policy("big", egress=[allowed(selecting(n)) for n in (*range(100, 131), *ns)])
    ],
    "policy spec rules, peers, exceptions and ports": lambda ns: [
        network_policy("big", egress=[allowed(blocked(n), ports=[{"port": n + 1}]) for n in ns]),
        admin_policy("big", egress=[{"action": "Deny", "to": [{"networks": [block(n)]}]} for n in ns]),
    ],
    "policy spec labels and values that selectors name": lambda ns: [
        network_policy("big", podSelector={"matchExpressions": [{"key": "app", "operator": "In", "values": [f"a{n}" for n in ns]}]})
    ],
    "policy spec domain names": lambda ns: [
        admin_policy("big", egress=[{"action": "Allow", "to": [{"domainNames": [f"d{n}.example.org" for n in ns]}]}])
    ],
    "policy spec pairs of a peer and a port": lambda ns: [
        network_policy("big", egress=[allowed(*map(blocked, ns), ports=[{"port": n} for n in range(1, 9)])])
    ],
    "Pod annotation ovn.kubernetes.io/security_groups groups": lambda ns: [annotated("security_groups", ",".join(f"g{n}" for n in ns))],
    "Pod annotation ovn.kubernetes.io/port_vips addresses": lambda ns: [annotated("port_vips", ",".join(map(address, ns)))],
    "Pod annotation ovn.kubernetes.io/aaps Vips": lambda ns: [annotated("aaps", ",".join(f"v{n}" for n in ns))],
    "Namespace its StatefulSets and VirtualMachines addresses kept for pods that are gone": lambda ns: [
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "big", "namespace": "default"}, "spec": {"replicas": 99}},
        *map(kept_address, ns),
    ],
    "Service spec.ports ports, times its addresses": lambda ns: [service(ns)],
    "Service endpoints endpoints, times its ports and addresses": lambda ns: [service([0]), endpoints(ns)],
    "Service endpoints with hints endpoints, times its ports, addresses and the nodes": lambda ns: [
        service([0]),
        endpoints(ns, hints={"forZones": [{"name": "a"}]}),
    ],
    "Service endpoints with session affinity endpoints, times a protocol's ports and addresses": lambda ns: [
        service([0], sessionAffinity="ClientIP"),
        endpoints(ns),
    ],
    "Service endpoints of a load balancer characters for their names, addresses and ports": lambda ns: [
        *(gateway(1), network(), vlan("office", 204), EXTERNAL, *custom("Vpc", enableExternal=True)),
        *custom("Subnet", vpc="big", cidrBlock="10.99.0.0/24"),
        pod("behind", annotations={LOGICAL_SWITCH: "big", IP_ADDRESS: address(2)}),
        service(ns, type="LoadBalancer", loadBalancerClass=LOAD_BALANCER_CLASS),
        endpoints([2], targetRef={"kind": "Pod", "name": "behind"}) | {"ports": ports(ns)},
    ],
    "Service spec.loadBalancerSourceRanges blocks": lambda ns: [
        *(gateway(1), network(), vlan("office", 204), EXTERNAL, *custom("Vpc", enableExternal=True)),
        *custom("Subnet", vpc="big", cidrBlock="10.66.0.0/24"),
        service([0], type="LoadBalancer", loadBalancerClass=LOAD_BALANCER_CLASS, loadBalancerSourceRanges=[*map(block, ns)])
        | {"metadata": {"name": "big", "namespace": "default", "annotations": {LOGICAL_ROUTER: "big"}}},
    ],
    "SwitchLBRule spec.endpoints entries": lambda ns: custom(
        "SwitchLBRule", vip="10.1.1.1", endpoints=[*map(address, ns)], ports=ports([0])
    ),
    "SwitchLBRule spec.ports entries": lambda ns: custom("SwitchLBRule", vip="10.1.1.1", endpoints=["10.1.1.2"], ports=ports(ns)),
    "RouterLBRule spec.endpoints entries": lambda ns: balanced(endpoints=[*map(address, ns)], ports=ports([0])),
    "RouterLBRule spec.ports entries": lambda ns: balanced(endpoints=["10.1.1.2"], ports=ports(ns)),
    "RouterLBRule spec.selector entries": lambda ns: balanced(selector=[f"l{n}:a" for n in ns], ports=ports([0])),
    "SecurityGroup spec.ingressRules and spec.egressRules rules": lambda ns: [
        security_group("big", ingressRules=[group_rule(n) for n in ns], egressRules=[group_rule(n) for n in ns])
    ],
    "Subnet spec.gatewayNode nodes": lambda ns: [subnet("big", gatewayType="centralized", gatewayNode=",".join(f"n{n}" for n in ns))],
    "Subnet spec.gatewayNodeSelectors selectors": lambda ns: [
        subnet("big", gatewayType="centralized", gatewayNodeSelectors=[{"matchLabels": {"n": f"{n}"}} for n in ns])
    ],
    "Subnet spec.natOutgoingPolicyRules rules": lambda ns: [
        subnet("big", natOutgoing=True, natOutgoingPolicyRules=[nat(f"10.30.0.{n}") for n in ns])
    ],
    "Subnet spec.natOutgoingPolicyRules addresses and blocks": lambda ns: [
        subnet("big", natOutgoing=True, natOutgoingPolicyRules=[nat(*(f"10.30.0.{n}" for n in ns))])
    ],
    "Subnet spec.acls entries": lambda ns: [
        subnet("big", acls=[{"direction": "to-lport", "priority": n, "match": f"ip4.src == {block(n)}", "action": "drop"} for n in ns])
    ],
    "Subnet spec.allowSubnets entries": lambda ns: [subnet("big", private=True, allowSubnets=[*map(block, ns)])],
    "Subnet spec.excludeIps entries": lambda ns: [subnet("big", excludeIps=[f"10.30.0.{2 * n + 2}" for n in ns])],
    "Subnet spec.namespaces entries": lambda ns: [subnet("big", namespaces=[f"n{n}" for n in ns])],
    "Subnet spec.namespaceSelectors entries": lambda ns: [subnet("big", namespaceSelectors=[{"matchLabels": {"n": f"{n}"}} for n in ns])],
    "Vip spec.attachSubnets entries": lambda ns: custom(
        "Vip", subnet="ovn-default", type="switch_lb_vip", attachSubnets=[f"s{n}" for n in ns]
    ),
    "Vip spec.selector entries": lambda ns: custom("Vip", subnet="ovn-default", namespace="default", selector=[f"l{n}:x" for n in ns]),
    "IPPool spec.ips entries": lambda ns: custom("IPPool", subnet="ovn-default", ips=[f"10.16.9.{2 * n}" for n in ns]),
    "IPPool spec.namespaces entries": lambda ns: custom(
        "IPPool", subnet="ovn-default", ips=["10.16.9.1"], namespaces=[f"n{n}" for n in ns]
    ),
    "Vpc spec.staticRoutes entries": lambda ns: custom("Vpc", staticRoutes=[*map(route, ns)]),
    "Vpc spec.policyRoutes entries": lambda ns: custom(
        "Vpc", policyRoutes=[{"priority": n, "match": f"ip4.src == {block(n)}", "action": "drop"} for n in ns]
    ),
    "Vpc spec.namespaces entries": lambda ns: custom("Vpc", namespaces=[f"n{n}" for n in ns]),
    "ProviderNetwork spec.customInterfaces entries": lambda ns: custom(
        "ProviderNetwork", defaultInterface="eth0", customInterfaces=[{"interface": f"eth{n}", "nodes": [f"n{n}"]} for n in ns]
    ),
}
OTHERS: dict[str, Maker] = {
    "external addresses that two Services have": lambda ns: [
        named_namespace("default", "ovnloom.io/allow-external-ips", ",".join(f"192.0.{n >> 5}.{n}" for n in ns)),
        *(service([0], name, clusterIP=own, clusterIPs=[own], externalIPs=[f"192.0.{n >> 5}.{n}" for n in ns]) for name, own in TWO),
    ],
    "ports at an external address that two Services have": lambda ns: [
        named_namespace("default", "ovnloom.io/allow-external-ips", "192.0.2.9"),
        *(service(ns, name, clusterIP=own, clusterIPs=[own], externalIPs=["192.0.2.9"]) for name, own in TWO),
    ],
    "labels, annotations and ports of a Pod": lambda ns: [
        {
            **pod("big", labels={f"l{n}": "x" for n in ns}, annotations={f"example.com/{n}": "x" for n in ns}),
            "spec": {"nodeName": "n1", "containers": [{"ports": [{"name": f"p{n}", "containerPort": n + 1} for n in ns]}]},
        }
    ],
    "labels and annotations of a Namespace": lambda ns: [
        {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": "big", "labels": {f"l{n}": "x" for n in ns}, "annotations": {f"example.com/{n}": "x" for n in ns}},
        }
    ],
}
OBJECTS = {**LIMITED, **OTHERS}
SLOW = ("RouterLBRule ", "Service spec.loadBalancerSourceRanges ", "Service endpoints of ")  # each of these needs a network outside
NAMES = [pytest.param(name, marks=on_demand) if name.startswith(SLOW) else name for name in OBJECTS]


class Text(str):
    """A text that calls a function when it is compared."""

    __slots__ = ()
    __hash__ = str.__hash__

    def __eq__(self, other: object) -> bool:
        return str.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return str.__ne__(self, other)


def with_text(value: Any, text_type: type[str] = Text) -> Any:
    """*value*, in which each string is a *text_type*."""
    converted = partial(with_text, text_type=text_type)
    match value:
        case str():
            return text_type(value)
        case msgspec.Struct():
            return type(value)(*map(converted, msgspec.structs.astuple(value)))
        case tuple() if hasattr(value, "_fields"):
            return type(value)(*map(converted, value))
        case tuple() | frozenset():
            return type(value)(map(converted, value))
        case Mapping():
            return {converted(name): converted(one) for name, one in value.items()}
        case _:
            return value


def packed_with_text(contributions: Iterable[Any], kinds: Container[str]) -> PackedContributions:
    plain = [with_text(one, str) if isinstance(one, FOR_OVN) else one for one in contributions]  # a plugin may pass on a row's text
    found = check_and_pack(plain, kinds)
    return {packed: [with_text(one) if isinstance(one, FOR_OVN) else one for one in group] for packed, group in found.items()}


def count_comparisons(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hook_calls, "check_and_pack", packed_with_text)
    monkeypatch.setattr(columns, "intern", lambda text: sys.intern(str(text)))


class Calls:
    """Counts calls of the product's functions, and comparisons of ``Text``."""

    def __init__(self) -> None:
        self.number = 0

    def __enter__(self) -> Calls:
        sys.settrace(self._count)
        return self

    def __exit__(self, *error: object) -> None:
        sys.settrace(None)

    def _count(self, frame: FrameType, event: str, _: object) -> None:
        self.number += frame.f_code.co_filename not in TEST_DOUBLES


@pytest.fixture(scope="module")
def cluster() -> FakeCluster:
    cluster = cluster_with()
    cluster.apply(pod("web", labels={"app": "a1"}), pod("shop"))
    return cluster


def replace(cluster: FakeCluster, there: Named, wanted: Named) -> None:
    for manifest in wanted.values():
        cluster.put(manifest)
    for manifest in (one for name, one in there.items() if name not in wanted):
        kind = cluster.kind_of(manifest)
        cluster.remove(kind, manifest["metadata"]["name"], "default" if kind.namespaced else "")
    cluster.settle()


def by_name(manifests: Manifests) -> Named:
    return {(manifest["kind"], manifest["metadata"]["name"]): manifest for manifest in manifests}


def fill_memories(cluster: FakeCluster, make: Maker) -> None:
    """What the product remembers of each address and text for ever, it learns before anything is counted."""
    objects = by_name(make(range(2 * 3 * SIZE)))
    replace(cluster, {}, objects)
    replace(cluster, objects, {})


def costs(cluster: FakeCluster, make: Maker, size: int) -> list[int]:
    """What each of ``PHASES`` costs an object of *size* entries."""
    found = []
    there: Named = {}
    for entries in (range(size), [size, *range(1, size)], range(size, 2 * size), range(size, size * 3 // 2), []):
        wanted = by_name(make(entries)) if entries else {}
        with Calls() as calls:
            replace(cluster, there, wanted)
        found.append(calls.number)
        there = wanted
    return found


@pytest.mark.parametrize("name", NAMES)
def test_the_last_entries_cost_as_much_as_the_first(cluster: FakeCluster, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    count_comparisons(monkeypatch)
    fill_memories(cluster, OBJECTS[name])
    with capture_logs() as logs:
        once, twice, thrice = (costs(cluster, OBJECTS[name], SIZE * times) for times in (1, 2, 3))
    assert not [line for line in logs if line["event"] == "plugin.failed"], "a plugin that fails costs little"
    for phase, one, two, three in zip(PHASES, once, twice, thrice, strict=True):
        assert three - two <= max(0, two - one) + SORTING, f"when it {phase}: {one}, {two}, {three} calls"


class Crowd(Plugin):
    """Its pods share a port group with their ports, one address, one entry of a map and an annotation of their node."""

    requires = ("subnet",)

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [PODS]

    @hookimpl
    def desired_state(self, obj: Pod, view: View) -> Iterable[Contribution]:
        if lease := view.address_of(obj):
            group = RowKey("Port_Group", "crowd")
            yield Row("Port_Group", {"name": "crowd"})
            yield MapEntries(group, "external_ids", {"shared": "yes"})
            yield SetElement(group, "ports", RowKey("Logical_Switch_Port", lease.port))
            yield Row("Address_Set", {"name": "crowd"})
            yield SetElement(RowKey("Address_Set", "crowd"), "addresses", "192.0.2.1")
            yield Annotations(Key(NODES.resource, "", "n1"), {"example.com/crowd": "yes"})


def test_the_last_pod_of_a_crowd_costs_as_much_as_the_first(monkeypatch: pytest.MonkeyPatch) -> None:
    count_comparisons(monkeypatch)
    cluster = cluster_with(Crowd)
    came, went = [], []
    for number in range(60):
        with Calls() as calls:
            cluster.apply(pod(f"p{number}"))
        came.append(calls.number)
    assert len(cluster.rows("Port_Group")["crowd"]["ports"]) == 60
    for number in range(60):
        with Calls() as calls:
            cluster.delete(PODS, f"p{number}", "default")
        went.append(calls.number)
    assert came[50] <= came[20] + SORTING and went[50] <= went[20] + SORTING, (came, went)
    assert not cluster.failures


def test_the_last_policy_for_a_pod_costs_as_much_as_the_first(monkeypatch: pytest.MonkeyPatch) -> None:
    count_comparisons(monkeypatch)
    cluster = cluster_with()
    cluster.apply(*(pod(f"p{number}") for number in range(5)))
    came, went = [], []
    for number in range(40):
        with Calls() as calls:
            cluster.apply(network_policy(f"n{number}", ingress=[{"from": [selecting(number)]}]))
        came.append(calls.number)
    for number in range(40):
        with Calls() as calls:
            cluster.delete(cluster.kind_of(network_policy()), f"n{number}", "default")
        went.append(calls.number)
    assert came[35] <= came[15] + SORTING and went[25] <= went[5] + SORTING, (came, went)


def test_every_limit_is_tried() -> None:
    limits = all_limits(load(CONTROLLER, Config()))
    of_one_object = [one for one in limits if one.field != "spec.enableExternal"]  # that counts Vpcs: see vpc/test_crowds.py
    assert {f"{one.kind} {one.field} {one.what}" for one in of_one_object if one.most > HARMLESS} == LIMITED.keys()
