"""Security groups, and the lists of Subnets."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Literal

import pytest

from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.values import Contribution
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.kube.names import IP_ADDRESS
from ovnloom.core.kube.resource import Key, Object
from ovnloom.core.reading.view import View
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.security_group import GROUPS_ANNOTATION, SECURITY_GROUPS
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.names import ALLOWED_NAMESPACES
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.words import acls, addresses, ports, said, security_group, subnet

RULE = {"ipVersion": "ipv4", "protocol": "tcp", "priority": 1, "remoteType": "address", "remoteAddress": "192.0.2.0/24", "policy": "allow"}
WEB = {**RULE, "portRangeMin": 80, "portRangeMax": 90}
DENY = "ovn.sg.kubeovn.deny.all"


def member(name: str, groups: str) -> dict[str, object]:
    return pod(name, annotations={GROUPS_ANNOTATION: groups})


def test_members_and_the_group_that_shuts_off(world: FakeCluster) -> None:
    world.apply(security_group("a-b"), security_group("c"), member("x", "a-b, c"), pod("z"))
    assert ports(world, "ovn.sg.a.b") == ports(world, "ovn.sg.c") == ports(world, DENY) == {"x.default"}
    assert len(addresses(world, "ovn.sg.a.b.associated.v4")) == 1
    ids = world.rows("Logical_Switch_Port")["x.default"]["external_ids"]
    assert (ids["security_groups"], ids["associated_sg_a-b"]) == ("a-b/c", "true")  # type: ignore[index, call-overload]
    assert {(d, t, p, a) for d, t, p, _, a in acls(world, DENY)} == {
        *((d, t, 2003, "drop") for d in ("to-lport", "from-lport") for t in (2, 3)),
        ("to-lport", 2, 2004, "allow-related"),
    }
    world.delete(PODS, "x", "default")
    assert not ports(world, DENY)
    world.delete(SECURITY_GROUPS, "c")
    world.delete(SECURITY_GROUPS, "a-b")
    assert {name for name in world.rows("Port_Group") if name.startswith("ovn.sg")} == {DENY}
    assert not world.failures


def test_who_names_a_group_that_does_not_exist_is_shut_off_and_told(world: FakeCluster) -> None:
    """Whether there are other groups or not; a default group is nobody's slip."""
    world.apply(member("x", "late, "), member("y", ""))
    assert ports(world, DENY) == {"x.default"}
    assert {(failure.key.name, failure.reason) for failure in world.failures} == {("x", "SecurityGroupNotFound")}
    assert set(said(world).splitlines()) == {
        "annotation ovn.kubernetes.io/security_groups: there is no SecurityGroup 'late', so it lets nothing through to or from pod "
        "default/x; create it, or name another one"
    }
    explained = DryRunResult(world, known=True).of(Key("pods", "default", "x"))
    assert set(explained.warnings) == set(said(world).splitlines()) and not explained.errors
    world.apply(security_group("other"), member("z", "other,late"))
    assert ports(world, DENY) == {"x.default", "z.default"}
    world.failures.clear()
    world.apply(security_group("late"))
    assert ports(world, "ovn.sg.late") == ports(world, DENY) == {"x.default", "z.default"}
    assert not world.failures
    assert not world.engine.errors
    world.delete(SECURITY_GROUPS, "late")
    assert ports(world, DENY) == {"x.default", "z.default"}, "a group that goes opens nobody"


def test_a_group_keeps_no_address_of_a_pod_that_went_while_nobody_looked(world: FakeCluster) -> None:
    """Though others are refused since the start, and what stands in their name stays. The address is given to somebody else."""
    world.apply(subnet(private=True), security_group("a"), security_group("b"), *(member(name, "a") for name in ("gone", "stays", "left")))
    kept = world.engine.ipam.lease("stays.default").v4
    assert len(addresses(world, "ovn.sg.a.associated.v4")) == 3
    world.put(subnet(private=True, acls=[{"direction": "up"}]))  # refused from now on
    world.put({**member("stays", "a"), "metadata": {"name": "stays", "annotations": {IP_ADDRESS: "ten"}}})  # the same, of a member
    world.put(member("left", "b"))
    world.remove(PODS, "gone", "default")
    again = world.restarted()
    assert again.engine.rendering.incomplete
    assert addresses(again, "ovn.sg.a.associated.v4") == {kept}
    assert ports(again, "ovn.sg.a") == {"stays.default"}
    again.delete(PODS, "stays", "default")
    assert again.engine.rendering.incomplete
    assert addresses(again, "ovn.sg.a.associated.v4") == set()


def test_a_plugin_that_fails_after_a_restart_opens_nobody(world: FakeCluster) -> None:
    class Failing(AclPlugin):
        @hookimpl
        def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
            if isinstance(obj, Pod):
                raise ZeroDivisionError
            return super().desired_state(obj, view)

    world.apply(security_group("a"), member("x", "a"), member("gone", "a"))
    before = addresses(world, "ovn.sg.a.associated.v4")
    world.remove(PODS, "gone", "default")
    again = world.restarted(VpcPlugin, SubnetPlugin, NodePlugin, Failing)
    assert ports(again, DENY) == ports(again, "ovn.sg.a") == {"x.default"}
    assert len(addresses(again, "ovn.sg.a.associated.v4") & before) == 1


def test_no_group_opens_the_one_that_shuts_off(world: FakeCluster) -> None:
    """Its name becomes the same where OVN allows no dash."""
    world.apply(security_group("kubeovn-deny-all", ingressRules=[WEB]), member("x", "kubeovn-deny-all"))
    assert not world.failures
    assert {action for _, _, priority, _, action in acls(world, DENY) if priority == 2003} == {"drop"}
    assert not [one for one in acls(world, DENY) if one[2] == 18483]


def test_a_rule_for_a_group_that_does_not_exist_is_told(world: FakeCluster) -> None:
    world.apply(security_group(ingressRules=[{**WEB, "remoteType": "securityGroup", "remoteSecurityGroup": "late"}]))
    assert "spec.ingressRules[0].remoteSecurityGroup: there is no SecurityGroup 'late'" in said(world)
    assert not [one for one in acls(world, "ovn.sg.web") if one[2] == 18483]
    world.failures.clear()
    world.apply(security_group("late"))
    assert [one for one in acls(world, "ovn.sg.web") if one[2] == 18483]
    assert not world.failures


def test_rules(world: FakeCluster) -> None:
    back = {
        **WEB,
        "remoteType": "securityGroup",
        "remoteSecurityGroup": "other",
        "policy": "pass",
        "localAddress": "10.16.0.9",
        "priority": 3,
    }
    ping = {**RULE, "protocol": "icmp", "ipVersion": "ipv6", "remoteAddress": "2001:db8::1", "policy": "drop", "priority": 4}
    world.apply(security_group("other"), security_group(ingressRules=[WEB], egressRules=[back, ping], allowSameGroupTraffic=True))
    found = {one for one in acls(world, "ovn.sg.web") if one[2] != 2005 and "$others." not in one[3]}
    assert found == {
        ("to-lport", 2, 18483, "outport == @ovn.sg.web && ip4 && ip4.src == 192.0.2.0/24 && 80 <= tcp.dst <= 90", "allow-related"),
        (
            "from-lport", 2, 18481,
            "inport == @ovn.sg.web && ip4 && ip4.dst == $ovn.sg.other.associated.v4 && ip4.src == 10.16.0.9 && 80 <= tcp.dst <= 90", "pass",
        ),
        ("from-lport", 2, 18480, "inport == @ovn.sg.web && ip6 && ip6.dst == 2001:db8::1 && icmp6", "drop"),
        ("to-lport", 2, 2004, "outport == @ovn.sg.web && ip4 && ip4.src == $ovn.sg.web.associated.v4", "allow-related"),
        ("to-lport", 2, 2004, "outport == @ovn.sg.web && ip6 && ip6.src == $ovn.sg.web.associated.v6", "allow-related"),
        ("from-lport", 2, 2004, "inport == @ovn.sg.web && ip4 && ip4.dst == $ovn.sg.web.associated.v4", "allow-related"),
        ("from-lport", 2, 2004, "inport == @ovn.sg.web && ip6 && ip6.dst == $ovn.sg.web.associated.v6", "allow-related"),
    }  # fmt: skip
    world.delete(SECURITY_GROUPS, "other")
    assert not [one for one in acls(world, "ovn.sg.web") if "sg.other" in one[3]]


def test_tier_1_is_ovns_3(world: FakeCluster) -> None:
    world.apply(security_group(tier=1, ingressRules=[WEB]))
    assert {tier for _, tier, _, _, _ in acls(world, "ovn.sg.web")} == {3}


def test_status(world: FakeCluster) -> None:
    world.apply(security_group(ingressRules=[WEB]))
    status = [
        write.body["status"] for write in world.writes if write.verb == "status" and write.key.resource == "security-groups.kubeovn.io"
    ]
    assert status[-1]["portGroup"] == "ovn.sg.web"
    assert status[-1]["ingressLastSyncSuccess"] is True
    assert status[-1]["ingressMd5"] != status[-1]["egressMd5"]


def test_the_default_group_is_for_other_vpcs(world: FakeCluster) -> None:
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "red"}, "spec": {}}, subnet("red-net", vpc="red"))
    world.apply(security_group("default-securitygroup"))
    world.apply(pod("x", annotations={"ovn.kubernetes.io/logical_switch": "red-net"}), pod("y"))
    assert ports(world, "ovn.sg.default.securitygroup") == ports(world, DENY) == {"x.default"}


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"tier": 2}, "spec.tier: 2 is unknown; choose 0 or 1"),
        (
            {"ingressRules": [{**WEB, "policy": "open"}]},
            "spec.ingressRules[0].policy: 'open' is unknown; choose allow, drop, deny or pass",
        ),
        ({"tier": 1, "ingressRules": [{**WEB, "policy": "pass"}]}, "'pass' is for tier 0 only; choose allow or drop"),
        ({"egressRules": [{**WEB, "remoteAddress": "1.2.3.4 || ip"}]}, "remoteAddress: '1.2.3.4 || ip' is no address or CIDR block"),
        ({"egressRules": [{**WEB, "remoteAddress": "fd00::1"}]}, "remoteAddress: 'fd00::1' is no address or CIDR block of 'ipv4'"),
        ({"egressRules": [{**WEB, "remoteAddress": "010.0.0.0/8"}]}, "is no address or CIDR block of 'ipv4'; write 10.0.0.0/8"),
        ({"egressRules": [{**WEB, "localAddress": "x"}]}, "localAddress: 'x' is no address"),
        ({"ingressRules": [RULE]}, "portRangeMin: 0 to 0 is no range of ports"),
        ({"ingressRules": [{**WEB, "sourcePortRangeMin": 9, "sourcePortRangeMax": 8}]}, "sourcePortRangeMin: 9 to 8 is no range of ports"),
        ({"ingressRules": [{**WEB, "priority": 0}]}, "priority: is missing; choose 1 to 16384"),
        ({"ingressRules": [{**WEB, "protocol": "tcp || ip"}]}, "protocol: 'tcp || ip' is unknown"),
        ({"ingressRules": [{**WEB, "remoteType": "securityGroup"}]}, "remoteSecurityGroup: is missing"),
    ],
)
def test_faults(world: FakeCluster, spec: dict[str, Any], message: str) -> None:
    world.apply(security_group(**spec), member("x", "web"))
    assert message in said(world)
    assert {priority for _, _, priority, _, _ in acls(world, "ovn.sg.web")} == {2005}
    assert world.get(PODS, "x", "default").metadata.annotations[IP_ADDRESS], "its members are shut off, but start"
    assert ports(world, DENY) == {"x.default"}


def test_a_group_that_becomes_faulty_keeps_its_rules(world: FakeCluster) -> None:
    world.apply(security_group(ingressRules=[WEB]))
    before = acls(world, "ovn.sg.web")
    world.apply(security_group(tier=7, ingressRules=[]))
    assert acls(world, "ovn.sg.web") == before
    assert acls(world.restarted(), "ovn.sg.web") == before


def test_deny_is_drop(world: FakeCluster) -> None:
    """Kube-OVN's manual has this word."""
    groups = [security_group(name, ingressRules=[{**WEB, "policy": name}]) for name in ("deny", "drop")]
    world.apply(*groups)
    assert not world.failures
    lists = [{(match.replace(name, ""), action) for *_, match, action in acls(world, f"ovn.sg.{name}")} for name in ("deny", "drop")]
    assert lists[0] == lists[1] and "drop" in {action for _, action in lists[0]}


@pytest.mark.parametrize("mode", ["strict", "trusting"])
def test_who_may_be_a_member_is_told_where_users_distrust_each_other(mode: Literal["strict", "trusting"]) -> None:
    cluster = ClusterConfig(tenants=mode)
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin, cluster=cluster)
    named = security_group("named")
    named["metadata"]["annotations"] = {ALLOWED_NAMESPACES: "shop"}
    world.apply(security_group("web"), named)
    told = [message for message in world.ask("admission_warnings", SECURITY_GROUPS, "web") if "all Namespaces may be members" in message]
    assert len(told) == (mode == "strict")
    assert not [message for message in world.ask("admission_warnings", SECURITY_GROUPS, "named") if "members" in message]


def test_a_private_subnet(world: FakeCluster) -> None:
    world.apply(subnet(private=True, allowSubnets=["10.16.0.0/16"]))
    assert not world.failures
    assert acls(world, "blue") == {
        ("to-lport", 2, 1000, "ip", "drop"),
        ("to-lport", 2, 1001, 'outport == "blue-ovn-cluster" && ip', "allow-related"),
        ("to-lport", 2, 1001, "flags.loopback && ip", "allow-related"),
        ("to-lport", 2, 3000, "ip4.src == 100.64.0.0/16", "allow-related"),
        ("to-lport", 2, 3000, "ip4.src == $nodes.ip4", "allow-related"),
        ("to-lport", 2, 1001, "ip4.src == 10.30.0.0/24", "allow-related"),
        ("to-lport", 2, 1001, "ip4.src == 10.16.0.0/16", "allow-related"),
    }
    world.apply(subnet(private=False))
    assert not acls(world, "blue")


def test_a_private_subnet_has_its_own_rules_too(world: FakeCluster) -> None:
    mine = {"direction": "to-lport", "priority": 3100, "match": "ip4.src == 10.30.0.9", "action": "drop"}
    world.apply(subnet(private=True, acls=[mine]))
    assert {("to-lport", 2, 3100, "ip4.src == 10.30.0.9", "drop"), ("to-lport", 2, 1000, "ip", "drop")} <= acls(world, "blue")


def test_a_private_subnet_that_is_replaced_stays_shut(world: FakeCluster) -> None:
    """`kubectl replace` takes out the defaults that the controller has filled in."""
    bare = subnet(private=True, namespaces=["default"])
    world.apply(bare, "{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: default}, spec: {nodeName: n1}}")
    before, done = acls(world, "blue"), len(world.units)
    world.put(subnet(private=True, vpc=None, gateway=None, enableLb=None))
    world.settle()
    assert acls(world, "blue") == before
    assert not [op for unit in world.units[done:] for op in unit.ops if getattr(op, "table", "") in ("ACL", "Logical_Switch")]


def test_of_two_equal_rules_one_stays_when_the_other_goes(world: FakeCluster) -> None:
    one = {"direction": "to-lport", "priority": 1111, "match": "ip4.src == 192.0.2.1", "action": "drop"}
    other = one | {"action": "allow"}
    for entries, left in (([one, other], [one]), ([other, one], [one]), ([one, other], [other])):
        world.apply(subnet(acls=entries))
        world.apply(subnet(acls=left))
        assert {rule[4] for rule in acls(world, "blue")} == {left[0]["action"]}


def test_probes_pass_with_security_groups_alone(world: FakeCluster) -> None:
    assert not acls(world, "ovn-default")
    world.apply(security_group("web"), member("p", "web"))
    assert acls(world, "ovn-default")


def test_lists_of_a_subnet(world: FakeCluster) -> None:
    one = {"direction": "to-lport", "priority": 1111, "match": "ip4.src == 192.0.2.1", "action": "drop"}
    world.apply(subnet(acls=[one], allowEWTraffic=True))
    both = "ip4.src == 10.30.0.0/24 && ip4.dst == 10.30.0.0/24"
    assert {one for one in acls(world, "blue") if "$others." not in one[3]} == {
        ("to-lport", 2, 1111, "ip4.src == 192.0.2.1", "drop"),
        ("to-lport", 2, 1900, both, "allow"),
        ("from-lport", 2, 1900, both, "allow"),
    }


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"direction": "up"}, "spec.acls[0].direction: 'up' is unknown"),
        ({"action": "open"}, "spec.acls[0].action: 'open' is unknown"),
        ({"match": "ip4.scr == 10.0.0.1"}, "spec.acls[0].match: OVN cannot read 'ip4.scr == 10.0.0.1': there is no field ip4.scr, did you"),
        ({"priority": 40000}, "spec.acls[0].priority: 40000 is not possible"),
        ({"match": " "}, "spec.acls[0].match: is empty"),
    ],
)
def test_faults_of_lists(world: FakeCluster, change: dict[str, Any], message: str) -> None:
    world.apply(subnet(acls=[{"direction": "to-lport", "priority": 1, "match": "ip", "action": "drop", **change}]))
    assert message in said(world)


def test_without_the_plugin_the_fields_are_refused() -> None:
    from tests.plugins.acl.conftest import NodePlugin, SubnetPlugin, VpcPlugin

    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(subnet(private=True))
    assert "spec.private: is not supported" in said(world)


def test_a_group_that_names_namespaces_has_only_their_pods(world: FakeCluster) -> None:
    group = security_group("web")
    group["metadata"]["annotations"] = {ALLOWED_NAMESPACES: "shop, default"}
    world.apply(group, member("x", "web"), pod("y", "evil", annotations={GROUPS_ANNOTATION: "web"}))
    assert ports(world, "ovn.sg.web") == {"x.default"} and len(addresses(world, "ovn.sg.web.associated.v4")) == 1
    assert ports(world, DENY) == {"x.default", "y.evil"}, "who may not be a member is shut off, not open"
    assert "SecurityGroup web is for other Namespaces" in said(world) and "can add evil to its annotation ovnloom.io/namespaces" in said(
        world
    )
    group["metadata"]["annotations"] = {ALLOWED_NAMESPACES: None}
    world.apply(group)
    assert ports(world, "ovn.sg.web") == {"x.default", "y.evil"}


def test_the_api_server_may_refuse_a_wrong_group_and_lets_a_stored_one_be_changed(world: FakeCluster) -> None:
    rule = {"ipVersion": "4", "protocol": "all", "priority": 1, "remoteType": "address", "remoteAddress": "10.0.0.1", "policy": "allow"}
    wrong = {"apiVersion": "kubeovn.io/v1", "kind": "SecurityGroup", "metadata": {"name": "wrong"}, "spec": {"ingressRules": [rule]}}
    assert any("spec.ingressRules[0].ipVersion: '4' is unknown" in message for message in world.refused(wrong))
    world.apply(wrong)
    assert not world.refused({**wrong, "metadata": {"name": "wrong", "labels": {"team": "a"}}})
