"""What a policy costs and means, as people are told."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from types import FrameType

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ovnloom.core.base.net import Network, network
from ovnloom.core.config import ClusterConfig
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.resource import Object
from ovnloom.core.reading.view import View
from ovnloom.plugins.acl.flows import WORK, Pieces, flows, masks
from ovnloom.plugins.acl.model import NETWORK_POLICIES
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.security_group import SECURITY_GROUPS
from ovnloom.plugins.acl.settings import AclConfig
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import admin_policy, namespace, network_policy, node, security_group


def pieces(block: Network, holes: Iterable[Network]) -> int:
    return Pieces().of(block, holes)


SIZES = {"web": 3, "one": 1, "none": 0, "front_v4": 100, "empty_v4": 0}
FRONT = {"podSelector": {"matchLabels": {"app": "front"}}}


@pytest.mark.parametrize(
    ("match", "action", "wanted"),
    [
        ("outport == @one && ip4", "pass", 1),
        ("outport == @one && ip4", "allow-related", 2),
        ("outport == @web && ip", "drop", 2 * 2 * 3),
        ("outport == @none && ip", "drop", 0),
        # one dimension, two, and two of which one is empty
        ("outport == @one && ip4.src == {$front_v4}", "pass", 100),
        ("outport == @web && ip4.src == {$front_v4}", "pass", 3 + 100 + 1),
        ("outport == @web && ip4.src == {$empty_v4}", "pass", 0),
        ("outport == @web && ip4.src == {$front_v4, 10.0.0.0/8}", "pass", 3 + 101 + 1),
        # ports: a list of one protocol is a dimension, of several they are alternatives
        ("outport == @web && ip4.src == {$front_v4} && ((tcp.dst == {80, 443}))", "pass", 3 + 100 + 2 + 1),
        ("outport == @web && ip4.src == {$front_v4} && ((tcp.dst == {80, 443}) || (udp.dst == {53}))", "pass", 3 * (3 + 100 + 1)),
        ("outport == @web && ip4 && ((8 <= tcp.dst <= 9) || (udp.dst == {53}))", "pass", (3 + 2 + 1) + 3),
        ("inport == @one && (tcp || udp || sctp)", "pass", 3 * 2),
        ("outport == @one && icmp6.type == {130, 134} && icmp6.code == 0 && ip.ttl == 255", "pass", 2),
        ("inport == @one && ip4.dst == 10.0.0.0/8 && ip4.dst != {10.1.0.0/16}", "pass", 8),
        ("outport == @one && ip4 && ip6", "allow-related", 0),
    ],
)
def test_flows_of_a_list(match: str, action: str, wanted: int) -> None:
    assert flows(match, action, SIZES.__getitem__) == wanted


def test_ranges_and_holes_as_ovn_writes_them() -> None:
    assert [masks(*span) for span in ((80, 80), (8000, 8999), (1, 65534), (0, 65535), (9, 8))] == [1, 15, 30, 32, 0]
    block, holes = network("10.0.0.0/8"), [network(h) for h in ("10.1.0.0/16", "10.3.0.0/20")]
    assert (pieces(block, holes[:1]), pieces(block, holes)) == (8, 11)
    many = [network(f"10.{37 * n % 256}.{91 * n % 256}.0/24") for n in range(30)]
    counted = Pieces()
    assert counted.of(block, many) > 1000 and not counted.all_counted


PRIVATE = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16"]


def multiplied(block: str, holes: list[str]) -> int:
    """As OVN does it: each bit in which an address differs from a hole is an alternative; what another one covers is dropped."""
    whole, terms = network(block), {(0, 0)}  # mask and value
    width = 128 if whole.version == 6 else 32
    for hole in map(network, holes):
        bits = [1 << (width - 1 - place) for place in range(whole.prefix, hole.prefix)]
        found = {(m | bit, v | (bit & ~hole.first)) for m, v in terms for bit in bits if not m & bit or (v ^ hole.first) & bit}
        terms = {(m, v) for m, v in found if not any((n, w) != (m, v) and n & m == n and v & n == w for n, w in found)}
    return len(terms)


def test_the_internet_without_private_ranges() -> None:
    assert [pieces(network("0.0.0.0/0"), map(network, PRIVATE[:n])) for n in range(6)] == [1, 8, 32, 130, 225, 393]


@given(st.lists(st.tuples(st.integers(0, 2**16 - 1), st.integers(9, 16)), max_size=3))
def test_pieces_are_those_of_ovns_multiplication(holes: list[tuple[int, int]]) -> None:
    blocks = [f"10.{number >> 8}.{number & 255}.0/{prefix}" for number, prefix in holes]
    assert pieces(network("10.0.0.0/8"), map(network, blocks)) == multiplied("10.0.0.0/8", blocks)


def world(**settings: object) -> FakeCluster:
    from tests.plugins.acl.conftest import NodePlugin, SubnetPlugin, VpcPlugin

    made = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin(AclConfig.model_validate(settings), ClusterConfig()))
    made.apply(node("n1", "192.168.0.2"), node("n2", "192.168.0.3"))
    made.apply(*(pod(f"w{n}", node="n1" if n < 3 else "n2", labels={"app": "web"}) for n in range(5)))
    made.apply(*(pod(f"f{n}", node="n2", labels={"app": "front"}) for n in range(20)))
    return made


def asked(world: FakeCluster, hook: str, obj: Object) -> list[str]:
    view = View(world.caches, world.engine.ipam, world.engine.errors, world.engine.sets)
    return [message for outcome in world.plugins.fan_out(hook, obj=obj, view=view) for message in outcome.result or ()]


POLICY = network_policy(podSelector={"matchLabels": {"app": "web"}}, ingress=[{"from": [FRONT]}])


def test_a_policy_is_explained() -> None:
    found = world()
    found.apply(POLICY)
    selects, peers, costs = asked(found, "explain", found.get(NETWORK_POLICIES, "web", "default"))
    assert selects == "selects 5 pods: default/w0, default/w1, default/w2, default/w3, default/w4"
    assert peers.startswith("a peer is whoever is in $as.") and "_v4: 20 addresses: 10.16.0." in peers and peers.endswith(", …")
    # isolation: two families, two kinds of packets, three pods; peers: a conjunction
    assert (
        costs
        == f"is 3 access control lists of port group web.default: about {12 + 2 * (3 + 20 + 1)} flows on node n1, which has 3 of the pods"
    )
    found.apply(network_policy("idle", podSelector={"matchLabels": {"app": "none"}}))
    assert asked(found, "explain", found.get(NETWORK_POLICIES, "idle", "default"))[0] == "selects no pod"


def test_a_security_group_is_explained() -> None:
    found = world()
    rule = {"ipVersion": "ipv4", "protocol": "tcp", "priority": 1, "policy": "allow", "portRangeMin": 80, "portRangeMax": 80}
    remote = {**rule, "remoteType": "securityGroup", "remoteSecurityGroup": "front"}
    found.apply(security_group("web", ingressRules=[remote]), security_group("front"))
    notes = {"ovn.kubernetes.io/security_groups": "front"}
    found.apply(
        *(pod(f"f{n}", node="n2", annotations=notes) for n in range(4)),
        pod("w0", annotations={**notes, "ovn.kubernetes.io/security_groups": "web"}),
    )
    selects, peers, costs = asked(found, "explain", found.get(SECURITY_GROUPS, "web"))
    assert selects == "selects 1 pod: default/w0"
    assert peers.startswith("a peer is whoever is in $ovn.sg.front.associated.v4: 4 addresses: ")
    assert costs.endswith("flows on node n1, which has 1 of the pods")


def test_a_pod_is_told_who_selects_it() -> None:
    found = world()
    found.apply(namespace("other"), POLICY, network_policy("all", "other"), admin_policy(subject={"namespaces": {}}), security_group("sg"))
    found.apply(pod("w0", labels={"app": "web"}, annotations={"ovn.kubernetes.io/security_groups": "sg"}))
    by = {name: asked(found, "explain", found.get(PODS, name, "default")) for name in ("w0", "f0")}
    assert by["w0"] == ["is selected by NetworkPolicy default/web, AdminNetworkPolicy strict, SecurityGroup sg"]
    assert by["f0"] == ["is selected by AdminNetworkPolicy strict"]
    assert asked(world(), "explain", found.get(PODS, "w0", "default")) == ["is not selected by any policy"]


def test_who_writes_a_dear_policy_is_warned() -> None:
    """Before it is stored, and also where nothing of it was rendered yet."""
    found = world(warnFlows=59)
    found.put(POLICY)
    [warning] = asked(found, "admission", found.get(NETWORK_POLICIES, "web", "default"))
    assert warning == "costs about 60 flows on node n1, which has 3 of its pods (limit 59): name fewer peers or ports"
    for enough in (60, 0):
        assert not asked(world(warnFlows=enough), "admission", found.get(NETWORK_POLICIES, "web", "default"))


def steps(world: FakeCluster, policy: dict[str, object]) -> int:
    """How many functions of flows.py are called before the author of *policy* has an answer."""
    world.put(policy)
    found = 0

    def count(frame: FrameType, event: str, _: object) -> None:
        nonlocal found
        found += event == "call" and frame.f_code.co_filename.endswith("acl/flows.py")

    before = sys.getprofile()
    sys.setprofile(count)
    try:
        asked(world, "admission", world.get(NETWORK_POLICIES, "web", "default"))
    finally:
        sys.setprofile(before)
    return found


def with_exceptions(blocks: int, exceptions: int) -> dict[str, object]:
    peers = [
        {
            "ipBlock": {
                "cidr": f"{10 + n}.0.0.0/8",
                "except": [f"{10 + n}.{37 * m % 256}.{(91 * m + n) % 256}.0/24" for m in range(exceptions)],
            }
        }
        for n in range(blocks)
    ]
    return network_policy(podSelector={"matchLabels": {"app": "web"}}, ingress=[{"from": peers}])


def test_an_answer_about_a_policy_costs_the_same_on_a_node_and_on_200() -> None:
    small, large = world(), world()
    large.apply(*(node(f"m{n}", f"192.168.1.{n}") for n in range(200)))
    large.apply(*(pod(f"m{n}.{m}", node=f"m{n}", labels={"app": "web"}) for n in range(200) for m in range(1 + n % 3)))
    policy = with_exceptions(1, 60)
    assert steps(small, policy) == steps(large, policy)
    assert steps(world(warnFlows=0), policy) < 2


def test_many_blocks_with_exceptions_are_counted_as_far_as_there_is_time() -> None:
    """Their author is warned all the same: what is too much to count here is too much for the nodes."""
    found = world()
    assert steps(found, with_exceptions(20, 60)) < WORK
    [warning] = asked(found, "admission", found.get(NETWORK_POLICIES, "web", "default"))
    assert warning.startswith("costs more flows than can be counted, at least ") and "on node n1, which has 3 of its pods" in warning


def test_a_rule_that_means_nobody_is_told_before_it_is_stored() -> None:
    found = world(warnFlows=0)
    rule = {"ipVersion": "ipv4", "protocol": "all", "priority": 1, "policy": "allow", "remoteType": "securityGroup"}
    found.put(security_group("web", ingressRules=[{**rule, "remoteSecurityGroup": "none"}]))
    warnings = asked(found, "admission", found.get(SECURITY_GROUPS, "web"))
    assert any(one.startswith("spec.ingressRules[0].remoteSecurityGroup: there is no SecurityGroup 'none'") for one in warnings), warnings


def test_annotations_without_meaning_are_told() -> None:
    found = world()
    notes = {
        "network_policy_for": "x",
        "network_policy_enforcement": "hard",
        "enable_log": "yes",
        "log_acl_actions": "deny",
        "acl_log_meter_rate": "9/s",
    }
    found.put(network_policy("bad", annotations={f"ovn.kubernetes.io/{key}": value for key, value in notes.items()}))
    warnings = asked(found, "admission", found.get(NETWORK_POLICIES, "bad", "default"))
    assert [warning.split(":")[0].rpartition("/")[2] for warning in warnings] == list(notes)
    notes = {
        "network_policy_for": "ovn",
        "network_policy_enforcement": "lax",
        "enable_log": "true",
        "log_acl_actions": "allow",
        "acl_log_meter_rate": "9",
    }
    found.put(network_policy("good", annotations={f"ovn.kubernetes.io/{key}": value for key, value in notes.items()}))
    assert not asked(found, "admission", found.get(NETWORK_POLICIES, "good", "default"))


def test_an_answer_looks_at_as_many_pods_as_there_is_time_for() -> None:
    """Quietly: only a policy that is dear already is told, and that it may be dearer."""
    found = world(warnFlows=20)
    found.put(POLICY)
    policy = found.get(NETWORK_POLICIES, "web", "default")
    for comparisons, words in ((1000, "costs about 60 flows"), (14, "costs at least 38 flows"), (0, "")):
        view = View(found.caches, found.engine.ipam, found.engine.errors, found.engine.sets, comparisons=comparisons)
        said = [message for outcome in found.plugins.fan_out("admission", obj=policy, view=view) for message in outcome.result or ()]
        assert "".join(said).startswith(words) and len(said) == bool(words), said
