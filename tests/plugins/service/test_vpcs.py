"""Whose pods reach a Service: those of the Vpc that its endpoints are in."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ovnloom.core.kube.kinds import PODS, SUBNETS
from ovnloom.plugins.service.model import SERVICES, SWITCH_LB_RULES
from ovnloom.sdk.testing import FakeCluster, pod
from tests.plugins.service.words import endpoint, members, piece, service, vips

BLUE = """
apiVersion: kubeovn.io/v1
kind: Vpc
metadata: {name: blue}
spec: {}
---
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: team}
spec: {vpc: blue, cidrBlock: 10.16.0.0/24, namespaces: [team]}
"""


def blue(world: FakeCluster) -> str:
    """A Vpc with a Subnet and a pod, whose address is answered."""
    world.apply(BLUE, pod("p", "team"))
    address: str = world.get(PODS, "p", "team").metadata.annotations["ovn.kubernetes.io/ip_address"]
    return address


def vpc(world: FakeCluster, namespace: str = "team") -> str:
    noted: str = world.get(SERVICES, "web", namespace).metadata.annotations["ovn.kubernetes.io/vpc"]
    return noted


def test_the_vpc_of_its_pods_and_where_it_was_last(world: FakeCluster) -> None:
    address = blue(world)
    world.apply(BLUE.replace("[team]", "[]"), service(namespace="team"))
    assert vpc(world) == "ovn-cluster"
    world.apply(piece(endpoint(address, "p"), namespace="team"))
    assert vpc(world) == "blue"
    assert (members(world), members(world, "blue")) == (set(), {"team/web:tcp"})
    groups = {row["name"]: uuid for uuid, row in world.database.replica.table("Load_Balancer_Group").items()}
    assert world.rows("Logical_Switch")["team"]["load_balancer_group"] == {groups["cluster-blue"]}
    world.apply(piece(namespace="team"))  # scaled to nothing: it refuses where it was
    assert members(world, "blue") == {"team/web:tcp"}
    assert vips(world, "team/web:tcp") == {"10.96.0.10:80": ""}


def namespace(name: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def test_without_pods_it_is_for_the_vpc_of_its_namespace(world: FakeCluster) -> None:
    world.apply(BLUE, namespace("team"), service(namespace="team", selector={"app": "web"}))
    assert (members(world), members(world, "blue")) == (set(), {"team/web:tcp"})
    assert vips(world, "team/web:tcp") == {"10.96.0.10:80": ""}
    assert "is reached from the pods of Vpc blue" in world.ask("explain", SERVICES, "web", "team")


def test_without_a_selector_it_follows_its_namespace(world: FakeCluster) -> None:
    world.apply(namespace("team"), service(namespace="team", type="NodePort"), piece(endpoint("192.168.0.2"), namespace="team"))
    assert vpc(world) == "ovn-cluster"
    world.apply(BLUE)
    assert (members(world), members(world, "blue")) == (set(), {"team/web:tcp"})
    assert not world.failures, "nodes reach such an endpoint"
    world.apply(BLUE.replace("[team]", "[]"), BLUE.replace("blue", "green").replace("name: team", "name: other"))
    assert vpc(world) == "green"


@pytest.mark.parametrize(
    ("of_vpc", "of_subnet"),
    [
        ("namespaces: [team], defaultSubnet: team", ""),
        ("namespaces: [team]", "default: true"),
        ("namespaces: [team]", ""),
        ("", "namespaceSelectors: [{matchLabels: {tenant: blue}}]"),
        ("", "namespaceSelectors: [{matchLabels: {tenant: green}}]"),
    ],
)
def test_the_vpc_of_a_namespace_is_that_of_its_new_pods(world: FakeCluster, of_vpc: str, of_subnet: str) -> None:
    labelled = namespace("team")
    labelled["metadata"]["labels"] = {"tenant": "blue"}
    world.apply(labelled, service(namespace="team"))
    world.apply(BLUE.replace("spec: {}", f"spec: {{{of_vpc}}}").replace("/24, namespaces: [team]", f"/24, {of_subnet}"))
    world.apply(pod("p", "team"))
    assert vpc(world) == world.get(PODS, "p", "team").metadata.annotations["ovn.kubernetes.io/logical_router"]


def test_pods_of_the_host_s_network_count_as_outside(world: FakeCluster) -> None:
    on_host = {**pod("p", "team"), "spec": {"nodeName": "n1", "hostNetwork": True}}
    world.apply(namespace("team"), on_host, service(namespace="team", selector={"app": "web"}))
    world.apply(piece(endpoint("192.0.2.1", "p"), namespace="team"), BLUE)
    assert vpc(world) == "blue"


def test_listed_addresses_of_the_default_vpc_keep_it_there(world: FakeCluster) -> None:
    world.apply(BLUE, namespace("team"), service(namespace="team"), piece(endpoint("10.16.7.7"), namespace="team"))
    assert vpc(world) == "ovn-cluster"
    world.apply(piece(endpoint("10.16.0.7"), namespace="team"))  # both Vpcs have it
    assert vpc(world) == "blue"


def test_the_api_server_s_service_stays_in_the_default_vpc(world: FakeCluster) -> None:
    world.apply(BLUE.replace("[team]", "[default]"), namespace("default"))
    world.apply(service("kubernetes"), piece(endpoint("192.0.2.1"), of="kubernetes"))
    assert members(world) == {"default/kubernetes:tcp"}


def test_a_restart_does_not_move_it_from_its_pods_to_its_namespace(world: FakeCluster) -> None:
    world.apply(BLUE, namespace("team"), pod("q", "team", annotations={"ovn.kubernetes.io/logical_switch": "ovn-default"}))
    world.apply(service(namespace="team", selector={"app": "web"}), piece(endpoint("10.16.0.2", "q"), namespace="team"))
    before = world.database.transactions
    restarted = world.restarted()
    assert (vpc(restarted), restarted.database.transactions, restarted.writes) == ("ovn-cluster", before, [])


def test_endpoints_of_another_vpc_are_left_out(world: FakeCluster) -> None:
    address = blue(world)
    world.apply(pod("q", "team", annotations={"ovn.kubernetes.io/logical_switch": "ovn-default"}))
    other = world.get(PODS, "q", "team").metadata.annotations["ovn.kubernetes.io/ip_address"]
    assert address == other  # one address, two networks
    world.apply(service(namespace="team"), piece(endpoint(other, "q"), endpoint(address, "p"), endpoint("192.168.0.2"), namespace="team"))
    assert vpc(world) == "ovn-cluster"
    assert vips(world, "team/web:tcp") == {"10.96.0.10:80": f"{other}:8080,192.168.0.2:8080"}


def test_a_slice_speaks_only_for_pods_of_its_namespace(world: FakeCluster) -> None:
    address = blue(world)
    world.apply(service(), piece({**endpoint(address), "targetRef": {"kind": "Pod", "name": "p", "namespace": "team"}}))
    assert vpc(world, "default") == "ovn-cluster"
    assert members(world, "blue") == set()


def test_the_annotation_decides_and_must_name_a_vpc(world: FakeCluster) -> None:
    blue(world)
    asking = service(namespace="team")
    asking["metadata"]["annotations"] = {"ovn.kubernetes.io/logical_router": "blue"}
    world.apply(asking, piece(endpoint("192.168.0.2"), namespace="team"))
    assert members(world, "blue") == {"team/web:tcp"}
    asking["metadata"]["annotations"] = {"ovn.kubernetes.io/logical_router": "nowhere\n"}
    world.apply(asking)
    assert members(world, "blue") == {"team/web:tcp"}
    [failure] = set(world.failures)
    assert "no Subnet is in a Vpc 'nowhere\\n'" in failure.message


def test_the_last_subnet_takes_its_group_along(world: FakeCluster) -> None:
    blue(world)
    assert "cluster-blue" in world.rows("Load_Balancer_Group")
    world.delete(SUBNETS, "team")
    world.delete(PODS, "p", "team")
    assert world.get(SUBNETS, "team") is None
    assert set(world.rows("Load_Balancer_Group")) == {"cluster-ovn-cluster"}
    assert not world.failures


def listing(*endpoints: str, **notes: str) -> dict[str, Any]:
    ports = [{"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}]
    annotations = {f"ovn.kubernetes.io/{name}": value for name, value in notes.items()}
    spec = {"vip": "10.0.0.5", "endpoints": list(endpoints), "ports": ports}
    return {"apiVersion": "kubeovn.io/v1", "kind": "SwitchLBRule", "metadata": {"name": "front", "annotations": annotations}, "spec": spec}


def ready(world: FakeCluster) -> tuple[bool, str]:
    [one] = json.loads(bytes(world.get(SWITCH_LB_RULES, "front").status))["conditions"]
    return one["status"] == "True", one["message"]


LB = "switch-lb-rule:front:tcp"


def test_a_rule_is_for_the_vpc_of_who_holds_its_endpoints(world: FakeCluster) -> None:
    address = blue(world)  # the default Subnet has it in its block, too
    world.apply(listing(address))
    assert (members(world), members(world, "blue")) == (set(), {LB})
    assert vips(world, LB) == {"10.0.0.5:80": f"{address}:8080"}
    assert ready(world) == (True, "")
    world.delete(PODS, "p", "team")
    assert ready(world) == (
        False,
        f"spec.endpoints: {address} is an address of Subnet ovn-default and team that nobody has; list addresses of pods that run",
    )
    world.apply(pod("p", "team", annotations={"ovn.kubernetes.io/ip_address": address}))
    assert ready(world) == (True, "")


def test_endpoints_of_two_vpcs(world: FakeCluster) -> None:
    both = blue(world)
    here, there = "10.16.0.77", "10.16.0.78"
    for name, namespace, address in ("a", "default", both), ("b", "default", here), ("c", "team", there):
        world.apply(pod(name, namespace, annotations={"ovn.kubernetes.io/ip_address": address}))
    world.apply(listing(here, there))
    ok, message = ready(world)
    assert not ok
    assert message.startswith(f"spec.endpoints: {there} is in Vpc blue, but this rule is for Vpc ovn-cluster; make a rule for each Vpc")
    assert vips(world, LB) == {"10.0.0.5:80": f"{here}:8080"}
    world.apply(listing(both))
    assert ready(world)[1].startswith(f"spec.endpoints: {both} is there in the Vpcs blue and ovn-cluster; say by the annotation")
    world.apply(listing(both, there))  # the other one says which is meant
    assert ready(world) == (True, "")
    assert members(world, "blue") == {LB}
    world.apply(listing(both, logical_router="ovn-cluster"))
    assert ready(world) == (True, "")
    assert members(world) == {LB}


def test_an_endpoint_outside_is_reached_from_the_default_vpc(world: FakeCluster) -> None:
    world.apply(listing("192.0.2.7"))
    assert members(world) == {LB}
    assert ready(world) == (True, "")


def test_a_rule_must_name_what_exists(world: FakeCluster) -> None:
    for notes, words in (
        ({"logical_router": "nowhere"}, "no Subnet is in a Vpc 'nowhere'"),
        ({"logical_switch": "none"}, "no Subnet 'none'"),
    ):
        world.apply(listing("192.0.2.7", **notes))
        ok, message = ready(world)
        assert not ok
        assert words in message
        world.delete(SWITCH_LB_RULES, "front")
