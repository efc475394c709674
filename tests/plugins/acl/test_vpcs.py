"""Pods of two Vpcs may have the same address. A policy lets in the pod that it names, and not the other one."""

from __future__ import annotations

from collections.abc import Iterable

import pytest

from ovnloom.core.kube.kinds import PODS, SUBNETS
from ovnloom.core.ovn.ops import Insert
from ovnloom.plugins.acl.security_group import GROUPS_ANNOTATION
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import Cluster, Contribution, Kind, Object, Plugin, View, hookimpl
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.acl.test_vectors import Judge
from tests.plugins.acl.words import addresses, admin_policy, network_policy, packet, ports, rendered, security_group, subnet, watched

CLIENT = {"podSelector": {"matchLabels": {"app": "client"}}}
BLOCK = "10.30.0.0/24"
ASKING = {"red": "red-client", "blue": "blue-other"}  # both 10.30.0.7


def vpc(name: str) -> dict[str, object]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": name}, "spec": {}}


def on(network: str, name: str, address: str, app: str) -> dict[str, object]:
    notes = {"ovn.kubernetes.io/logical_switch": network, "ovn.kubernetes.io/ip_address": address}
    return pod(name, annotations=notes, labels={"app": app})


@pytest.fixture
def twins(world: FakeCluster) -> FakeCluster:
    """In red the pod 10.30.0.7 is a client, in blue another one has this address; each Vpc has a server."""
    world.apply(vpc("red"), vpc("blue"), subnet("red-net", vpc="red", cidrBlock=BLOCK), subnet("blue-net", vpc="blue", cidrBlock=BLOCK))
    world.apply(on("red-net", "red-client", "10.30.0.7", "client"), on("blue-net", "blue-other", "10.30.0.7", "other"))
    world.apply(on("red-net", "red-server", "10.30.0.9", "server"), on("blue-net", "blue-server", "10.30.0.9", "server"))
    assert not world.failures
    return world


def reaches(world: FakeCluster, network: str, source: str, target: str) -> bool:
    judge = Judge(world)
    judge.switch = judge.network.switches[network]
    [mine], [theirs] = (world.rows("Logical_Switch_Port")[f"{name}.default"]["addresses"] for name in (source, target))  # type: ignore[misc]
    src, dst = (str(row).split()[1] for row in (mine, theirs))
    return judge.verdict(packet(src, dst, "tcp", 80, f"{source}.default", f"{target}.default")) == "A"


SERVERS = {"matchLabels": {"app": "server"}}
FRONT = {"protocol": "tcp", "priority": 1, "portRangeMin": 1, "portRangeMax": 90}
FRONT |= {"remoteType": "securityGroup", "remoteSecurityGroup": "front"}


def join(world: FakeCluster, **groups: str) -> None:
    """Pods become members of security groups, by name with ``_`` for ``-``."""
    for name, group in groups.items():
        found = world.get(PODS, name.replace("_", "-"), "default").metadata
        notes = {**found.annotations, GROUPS_ANNOTATION: group}
        world.put(pod(found.name, annotations=notes, labels=found.labels))
    world.settle()
    assert not world.failures


@pytest.mark.parametrize(
    ("policy", "lets_in"), [("allow", {"red": True, "blue": False}), ("drop", {"red": False, "blue": True})], ids=["allow", "drop"]
)
def test_a_rule_for_a_security_group(twins: FakeCluster, policy: str, lets_in: dict[str, bool]) -> None:
    everybody = {
        "ipVersion": "ipv4",
        "protocol": "all",
        "priority": 2,
        "remoteType": "address",
        "remoteAddress": "0.0.0.0/0",
        "policy": "allow",
    }
    rules = [{**FRONT, "ipVersion": "ipv4", "policy": policy}, *([everybody] if policy == "drop" else [])]
    twins.apply(security_group("front", egressRules=[everybody]), security_group("web", ingressRules=rules))
    join(twins, red_client="front", red_server="web", blue_server="web")
    assert {vpc: reaches(twins, f"{vpc}-net", asks, f"{vpc}-server") for vpc, asks in ASKING.items()} == lets_in
    again = twins.restarted()
    assert not again.units and not again.writes
    join(twins, blue_other="front")
    assert reaches(twins, "blue-net", "blue-other", "blue-server") == lets_in["red"]


def test_traffic_within_a_security_group(twins: FakeCluster) -> None:
    twins.apply(security_group("web", allowSameGroupTraffic=True))
    join(twins, red_client="web", red_server="web", blue_server="web")
    assert reaches(twins, "red-net", "red-client", "red-server")
    assert not reaches(twins, "blue-net", "blue-other", "blue-server")


def test_security_groups_keep_their_names_where_no_vpc_is_separate(world: FakeCluster) -> None:
    """They have sets for a Vpc as long as it has addresses of another one, and members there."""
    world.apply(security_group("front"), security_group("web", ingressRules=[{**FRONT, "ipVersion": "ipv4", "policy": "allow"}]))
    world.apply(vpc("red"), subnet("red-net", vpc="red", cidrBlock=BLOCK), pod("here"), on("red-net", "there", "10.30.0.7", "client"))
    join(world, here="front,web", there="front,web")
    rows = {table: set(world.rows(table)) for table in ("Port_Group", "Address_Set", "ACL")}
    assert ports(world, "ovn.sg.web") == {"here.default", "there.default"}
    world.apply(vpc("blue"), subnet("blue-net", vpc="blue", cidrBlock=BLOCK))
    assert ports(world, "ovn.sg.web") == {"here.default"} and addresses(world, "ovn.sg.front.associated.v4") != {"10.30.0.7"}
    [apart] = [name for name in set(world.rows("Port_Group")) - rows["Port_Group"] if name.startswith("ovn.sg.web_")]
    assert ports(world, apart) == {"there.default"}
    assert world.rows("Port_Group")["ovn.sg.web"]["external_ids"]["vpc_red"] == apart  # type: ignore[index, call-overload]
    world.delete(SUBNETS, "blue-net")
    assert {table: set(world.rows(table)) for table in rows} == rows
    assert not world.failures


@pytest.mark.parametrize("by", ["policy", "group"])
def test_a_pod_that_is_refused_since_the_start_keeps_its_rules(twins: FakeCluster, by: str) -> None:
    """Whoever else is in its Vpc: it is still what the rules were made for."""
    if by == "policy":
        twins.apply(network_policy(podSelector=SERVERS, ingress=[{"from": [CLIENT]}]))
    else:
        twins.apply(security_group("front"), security_group("web", ingressRules=[{**FRONT, "ipVersion": "ipv4", "policy": "allow"}]))
        join(twins, red_client="front", red_server="web", blue_server="web")
    lists = set(twins.rows("ACL"))
    for name in ("red-server", "blue-server"):
        twins.put({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "annotations": {"ovn.kubernetes.io/ip_address": "ten"}}})
    again = twins.restarted()
    assert again.engine.rendering.incomplete
    assert set(again.rows("ACL")) == lists
    for name in ("red-server", "blue-server"):
        again.delete(PODS, name, "default")
    assert not again.engine.rendering.incomplete and set(again.rows("ACL")) < lists


def test_a_network_policy(twins: FakeCluster) -> None:
    twins.apply(network_policy(podSelector=SERVERS, ingress=[{"from": [CLIENT]}]))
    assert reaches(twins, "red-net", "red-client", "red-server")
    assert not reaches(twins, "blue-net", "blue-other", "blue-server")
    again = twins.restarted()
    assert not again.units and not again.writes


def test_an_administrators_policy(twins: FakeCluster) -> None:
    subject = {"pods": {"podSelector": SERVERS}}
    twins.apply(admin_policy(subject=subject, ingress=[{"action": "Deny", "from": [{"pods": CLIENT}]}]))
    assert not reaches(twins, "red-net", "red-client", "red-server")
    assert reaches(twins, "blue-net", "blue-other", "blue-server")


def test_vpcs_part_and_meet_again(world: FakeCluster) -> None:
    """What there is for separate Vpcs comes and goes with them; the default Vpc's pods stay in the group that scripts know."""
    world.apply(pod("here", labels={"app": "client"}), network_policy(ingress=[{"from": [CLIENT]}]))
    groups, sets = set(world.rows("Port_Group")), set(world.rows("Address_Set"))
    world.apply(vpc("red"), subnet("red-net", vpc="red", cidrBlock="10.30.0.0/24"), on("red-net", "there", "10.30.0.7", "client"))
    assert (set(world.rows("Port_Group")), set(world.rows("Address_Set"))) == (groups, sets), "one set will do"
    assert ports(world, "web.default") == {"here.default", "there.default"}
    world.apply(vpc("blue"), subnet("blue-net", vpc="blue", cidrBlock="10.30.0.0/16"))
    assert ports(world, "web.default") == {"here.default"}
    [apart] = set(world.rows("Port_Group")) - groups
    assert ports(world, apart) == {"there.default"} and apart.startswith("web.default_")
    assert {"10.30.0.7"} in [addresses(world, name) for name in world.rows("Address_Set")]
    world.delete(SUBNETS, "blue-net")
    assert (set(world.rows("Port_Group")), set(world.rows("Address_Set"))) == (groups, sets)
    assert ports(world, "web.default") == {"here.default", "there.default"}
    world.delete(PODS, "there", "default")
    assert not world.failures


def test_the_first_pod_of_a_vpc_is_isolated_with_its_port(twins: FakeCluster) -> None:
    """However many others are rendered at once."""
    twins.apply(network_policy(podSelector={"matchLabels": {"app": "late"}}, ingress=[{"from": [CLIENT]}]))
    twins.put(on("blue-net", "late", "10.30.0.20", "late"))
    step = twins.engine.step
    twins.engine.step = lambda replica, **clock: step(replica, limit=1, **clock)  # type: ignore[method-assign]  # as in a burst of pods
    with watched(twins) as transactions:
        twins.settle()
    made = next(ops for ops in transactions if any(isinstance(op, Insert) and op.columns.get("name") == "late.default" for op in ops))
    assert "drop" in [op.columns.get("action") for op in made if isinstance(op, Insert) and op.table == "ACL"]


def test_another_vpc_with_these_addresses_costs_policies_nothing(twins: FakeCluster) -> None:
    twins.apply(network_policy(podSelector=SERVERS, ingress=[{"from": [CLIENT]}]))
    with rendered(twins) as keys:
        twins.apply(vpc("green"), subnet("green-net", vpc="green", cidrBlock=BLOCK))
    resources = {key.resource for key in keys}
    assert "subnets.kubeovn.io" in resources and "networkpolicies.networking.k8s.io" not in resources


class OfOneVpc(Plugin):
    """Nobody asks for a set but this one."""

    name, requires, cluster_object = "of-one-vpc", ("subnet",), True

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [PODS]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Cluster):
            view.address_set(namespaces={}, vpc="red")
        return ()


def test_a_set_for_one_vpc_gets_later_pods_too() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, OfOneVpc)
    world.apply(vpc("red"), vpc("blue"), subnet("red-net", vpc="red", cidrBlock=BLOCK), subnet("blue-net", vpc="blue", cidrBlock=BLOCK))
    world.apply(on("red-net", "late", "10.30.0.7", "client"), on("blue-net", "other", "10.30.0.8", "client"))
    assert [row["addresses"] for name, row in world.rows("Address_Set").items() if name.endswith("_v4")] == [{"10.30.0.7"}]


def test_the_first_pod_of_a_vpc_that_names_a_group_which_became_invalid(twins: FakeCluster) -> None:
    """It starts, shut off, and its author hears why. Those of the other Vpc keep the last good rules."""
    everybody = {"ipVersion": "ipv4", "protocol": "all", "priority": 2, "remoteType": "address", "remoteAddress": "0.0.0.0/0"}
    office = security_group("office", ingressRules=[{**FRONT, "ipVersion": "ipv4", "policy": "allow"}])
    twins.apply(security_group("front", egressRules=[{**everybody, "policy": "allow"}]), office)
    join(twins, red_client="front", red_server="office")
    twins.apply(security_group("office", ingressRules=[{**FRONT, "ipVersion": "ipv5"}]))
    notes = {GROUPS_ANNOTATION: "office", "ovn.kubernetes.io/logical_switch": "blue-net"}
    twins.apply(pod("late", annotations=notes))
    [message] = {failure.message for failure in twins.failures if failure.key.name == "late"}
    assert message.startswith("SecurityGroup office is not valid, so it lets nothing through to or from pod default/late, the first that")
    assert "spec.ingressRules[0].ipVersion: 'ipv5'" in message
    assert twins.get(PODS, "late", "default").metadata.annotations["ovn.kubernetes.io/routed"] == "true"
    assert not reaches(twins, "blue-net", "blue-other", "late") and reaches(twins, "red-net", "red-client", "red-server")
    twins.failures.clear()
    twins.apply(office)
    join(twins, blue_other="front")
    assert reaches(twins, "blue-net", "blue-other", "late")
