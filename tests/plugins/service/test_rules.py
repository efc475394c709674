"""SwitchLBRules: an address of one's own, and the health of those who answer it."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ovnloom.core.kube.kinds import IPS, PODS
from ovnloom.core.kube.naming import LABEL_1035
from ovnloom.plugins.service.model import SERVICES, SWITCH_LB_RULES
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.service.words import endpoint, members, piece, service, vips

LB = "switch-lb-rule:front:tcp"


def rule(**spec: Any) -> dict[str, Any]:
    whole = {
        "vip": "10.0.0.5",
        "namespace": "shop",
        "selector": ["app:web"],
        "ports": [{"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}],
        **spec,
    }
    return {"apiVersion": "kubeovn.io/v1", "kind": "SwitchLBRule", "metadata": {"name": "front"}, "spec": whole}


def answering(world: FakeCluster, *, of: str = "slr-front") -> tuple[str, dict[str, Any]]:
    """A pod and the slice that Kubernetes makes of it for a headless Service."""
    world.apply(pod("p", "shop"))
    address: str = world.get(PODS, "p", "shop").metadata.annotations["ovn.kubernetes.io/ip_address"]
    numbers = [{"name": "http", "protocol": "TCP", "port": 8080}]
    found = piece(endpoint(address, "p"), of=of, namespace="shop", ports=numbers)
    found["metadata"]["labels"]["service.kubernetes.io/headless"] = ""
    return address, found


def ready(world: FakeCluster) -> dict[str, str]:
    [found] = json.loads(bytes(world.get(SWITCH_LB_RULES, "front").status))["conditions"]
    return dict(found)


def test_a_headless_service_finds_the_pods(world: FakeCluster) -> None:
    world.apply(rule(sessionAffinity="ClientIP"))
    made = world.get(SERVICES, "slr-front", "shop")
    assert made.spec.selector == {"app": "web"}
    assert (made.spec.cluster_ip, made.spec.ports[0].target_port) == ("None", 8080)
    assert made.metadata.annotations["ovn.kubernetes.io/switch_lb_vip"] == "10.0.0.5"
    assert made.metadata.owner_references[0].name == "front"
    assert vips(world, LB) == {"10.0.0.5:80": ""}
    address, slice_ = answering(world)
    world.apply(slice_)
    assert vips(world, LB) == {"10.0.0.5:80": f"{address}:8080"}
    assert world.rows("Load_Balancer")[LB]["selection_fields"] == {"ip_src", "ipv6_src"}
    assert members(world) == {LB}
    status = world.get(SWITCH_LB_RULES, "front").status
    assert b'"ports":"80/TCP"' in bytes(status)
    assert b'"service":"shop/slr-front"' in bytes(status)


def test_a_label_that_is_taken_out_of_the_selector_goes(world: FakeCluster) -> None:
    world.apply(rule(selector=["app:web", "track:v1"]))
    world.apply(rule(selector=["app:web"]))
    assert world.get(SERVICES, "slr-front", "shop").spec.selector == {"app": "web"}


def test_health_is_asked_from_an_address_that_is_reserved(world: FakeCluster) -> None:
    address, slice_ = answering(world)
    world.apply(rule(), slice_)
    row = world.rows("Load_Balancer")[LB]
    port, _, asking = row["ip_port_mappings"][address].partition(":")
    assert port == "p.shop"
    [page] = [ip for ip in world.caches[f"{IPS.plural}.kubeovn.io"].all() if ip.metadata.name.startswith("slr-")]
    assert page.spec.v4_ip_address == asking  # type: ignore[attr-defined]  # an IP object
    assert asking not in ("", address)
    [check] = world.rows("Load_Balancer_Health_Check").values()
    assert check["vip"] == "10.0.0.5:80"
    [replies] = [acl for acl in world.rows("ACL").values() if "$svc_monitor_mac" in acl["match"]]
    assert (replies["action"], replies["options"]) == ("allow", {"apply-after-lb": "true"}), "where egress policies would drop them"
    assert check["options"] == {"timeout": "20", "interval": "5", "success_count": "3", "failure_count": "3"}
    world.apply(pod("new", "shop"))
    assert world.get(PODS, "new", "shop").metadata.annotations["ovn.kubernetes.io/ip_address"] != asking
    # the address stays the same over a restart, and nothing is written
    writes = world.database.transactions
    other = world.restarted()
    assert other.rows("Load_Balancer")[LB]["ip_port_mappings"] == row["ip_port_mappings"]
    assert (other.database.transactions, other.writes) == (writes, [])


def test_health_checks_can_be_turned_off_and_everything_goes(world: FakeCluster) -> None:
    _, slice_ = answering(world)
    world.apply(rule(), slice_)
    quiet = rule()
    quiet["metadata"]["annotations"] = {"ovn.kubernetes.io/service_health_check": "false"}
    world.apply(quiet)
    assert not world.rows("Load_Balancer_Health_Check")
    assert not world.rows("Load_Balancer")[LB]["ip_port_mappings"]
    assert not [ip for ip in world.caches["ips.kubeovn.io"].all() if ip.metadata.name.startswith("slr-")]
    world.delete(SWITCH_LB_RULES, "front")
    assert not world.rows("Load_Balancer")
    assert world.get(SERVICES, "slr-front", "shop") is None


def test_listed_pods_are_checked_unless_another_address_cannot_be(world: FakeCluster) -> None:
    address, _ = answering(world)
    world.apply(rule(endpoints=[address]))
    row = world.rows("Load_Balancer")[LB]
    assert row["ip_port_mappings"][address].startswith("p.shop:") and len(world.rows("Load_Balancer_Health_Check")) == 1
    assert row["options"]["ct_flush"] == "true", "an address that is taken off the list loses its connections"
    writes, other = world.database.transactions, world.restarted()
    assert (other.database.transactions, other.writes) == (writes, [])
    other.apply(rule(endpoints=[address, "203.0.113.7"]))
    assert not other.rows("Load_Balancer_Health_Check"), "OVN would leave the host outside without traffic"


def test_listed_addresses_and_both_families(world: FakeCluster) -> None:
    world.apply(rule(vip="10.0.0.5,fd00::5", endpoints=["10.16.0.9", "fd00::9", "10.16.0.8"]))
    assert vips(world, LB) == {"10.0.0.5:80": "10.16.0.8:8080,10.16.0.9:8080", "[fd00::5]:80": "[fd00::9]:8080"}
    assert world.get(SERVICES, "slr-front", "shop").spec.selector == {}


@pytest.mark.parametrize("entry", ["app: web", " app :web "])
def test_blanks_in_a_selector_do_not_count(world: FakeCluster, entry: str) -> None:
    world.apply(rule(selector=[entry]))
    assert not world.failures and world.get(SERVICES, "slr-front", "shop").spec.selector == {"app": "web"}


def test_an_address_that_nobody_has_is_left_out_and_the_others_answer(world: FakeCluster) -> None:
    address, _ = answering(world)
    listing = rule(endpoints=[address, "10.16.7.7"])
    [warning] = world.review(listing).warnings
    assert "10.16.7.7 is an address of Subnet ovn-default that nobody has" in warning, "kubectl says it at once"
    world.apply(listing)
    assert vips(world, LB) == {"10.0.0.5:80": f"{address}:8080"}
    assert ready(world)["status"] == "True" and "that nobody has" in ready(world)["message"]
    world.apply(pod("late", "shop", annotations={"ovn.kubernetes.io/ip_address": "10.16.7.7"}))
    assert vips(world, LB) == {"10.0.0.5:80": f"{address}:8080,10.16.7.7:8080"} and not ready(world)["message"]
    world.apply(rule(endpoints=["10.16.8.8"]))
    assert ready(world)["status"] == "False" and vips(world, LB) == {"10.0.0.5:80": "10.16.8.8:8080"}
    world.apply("{apiVersion: kubeovn.io/v1, kind: Subnet, metadata: {name: ovn-default}, spec: {excludeIps: [10.16.8.1..10.16.8.9]}}")
    assert ready(world)["status"] == "True", "whoever excludes an address knows who has it"


def test_it_moves_to_another_namespace(world: FakeCluster) -> None:
    world.apply(rule())
    world.apply(rule(namespace="other"))
    assert world.get(SERVICES, "slr-front", "shop") is None
    assert world.get(SERVICES, "slr-front", "other") is not None


def test_an_annotation_of_a_service_gives_no_address(world: FakeCluster) -> None:
    """In Kube-OVN any author of a Service can claim any address so."""
    claiming = service(clusterIP="None")
    claiming["metadata"]["annotations"] = {"ovn.kubernetes.io/switch_lb_vip": "10.16.0.1"}
    world.apply(claiming, piece(endpoint("10.16.0.9")))
    assert not world.rows("Load_Balancer")


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ({"vip": "10.0.0.5,10.0.0.6"}, "spec.vip"),
        ({"vip": ""}, "spec.vip"),
        ({"vip": "10.0.0.5 || ip4"}, "spec.vip"),
        ({"namespace": "A b"}, "spec.namespace"),
        ({"selector": ["app=web"]}, "spec.selector: 'app=web' is not a label"),
        ({"selector": []}, "who answers"),
        ({"endpoints": ["x"]}, "spec.endpoints"),
        ({"ports": []}, "spec.ports: is missing"),
        ({"ports": [{"port": 0, "targetPort": 80, "protocol": "TCP"}]}, "spec.ports[0].port: 0"),
        ({"ports": [{"port": 80, "targetPort": 70000, "protocol": "TCP"}]}, "spec.ports[0].targetPort: 70000"),
        ({"ports": [{"port": 80, "targetPort": 80, "protocol": "tcp"}]}, "spec.ports[0].protocol: 'tcp'"),
        ({"ports": [{"port": 80, "targetPort": 80}, {"port": 80, "targetPort": 81}]}, "is there twice"),
        ({"sessionAffinity": "Always"}, "spec.sessionAffinity"),
    ],
)
def test_faults_are_said_and_the_last_good_state_stays(world: FakeCluster, spec: dict[str, Any], words: str) -> None:
    world.apply(rule(endpoints=["10.16.0.9"]))
    before = vips(world, LB)
    world.apply(rule(**{"endpoints": [], **spec}))
    assert any(words in failure.message for failure in world.failures), world.failures
    assert vips(world, LB) == before
    assert b'"Ready","status":"False"' in bytes(world.get(SWITCH_LB_RULES, "front").status)


def called(name: str, **spec: Any) -> dict[str, Any]:
    return {**rule(**spec), "metadata": {"name": name}}


@pytest.mark.parametrize("name", ["web.v2", "web-v2", "x" * 59, "x" * 60, "a.b-" * 60 + "c", "0"])
def test_a_rule_may_have_any_name(world: FakeCluster, name: str) -> None:
    """Of a Service the API server takes less: no dots, 63 characters."""
    world.apply(called(name))
    [made] = [one for one in world.caches["services"].all() if one.metadata.name.startswith("slr-")]
    assert not LABEL_1035.broken(made.metadata.name)
    assert (made.metadata.name == f"slr-{name}") is not bool(LABEL_1035.broken(f"slr-{name}"))
    assert set(world.rows("Load_Balancer")) == {f"switch-lb-rule:{name}:tcp"}
    assert made.metadata.name.encode() in bytes(world.get(SWITCH_LB_RULES, name).status)


def test_names_that_become_alike_stay_apart(world: FakeCluster) -> None:
    world.apply(*(called(name) for name in ("web.v2", "web-v2", "web.v-2")))
    assert len({one.metadata.name for one in world.caches["services"].all()}) == 3


def test_ports_get_the_names_that_a_service_needs(world: FakeCluster) -> None:
    ports = [
        {"port": 80, "targetPort": 8080, "protocol": "TCP"},
        {"name": "HTTPS_", "port": 443, "targetPort": 8443, "protocol": "TCP"},
        {"name": "dns", "port": 53, "targetPort": 53, "protocol": "UDP"},
    ]
    world.apply(rule(ports=ports, endpoints=["10.16.0.9"]))
    assert [port.name for port in world.get(SERVICES, "slr-front", "shop").spec.ports] == ["tcp-80", "tcp-443", "dns"]
    assert vips(world, LB) == {"10.0.0.5:80": "10.16.0.9:8080", "10.0.0.5:443": "10.16.0.9:8443"}
    world.apply(rule(ports=ports[:1]))
    assert [port.name for port in world.get(SERVICES, "slr-front", "shop").spec.ports] == [""]


def test_a_namespace_that_does_not_exist_is_said(world: FakeCluster) -> None:
    world.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}}, rule())
    assert world.get(SERVICES, "slr-front", "shop") is None
    assert b"there is no Namespace 'shop'" in bytes(world.get(SWITCH_LB_RULES, "front").status)
    world.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}})
    assert world.get(SERVICES, "slr-front", "shop") is not None
    assert b'"Ready","status":"True"' in bytes(world.get(SWITCH_LB_RULES, "front").status)


def vip(**spec: object) -> dict[str, object]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Vip", "metadata": {"name": "entry"}, "spec": {"subnet": "ovn-default", **spec}}


def test_further_subnets_are_served_by_the_balancers_of_a_vips_vpc() -> None:
    world = default_cluster()
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "blue"}, "spec": {}})
    for name, spec in {
        "far": {"vpc": "blue", "cidrBlock": "10.30.0.0/24"},
        "off": {"cidrBlock": "10.31.0.0/24", "enableLb": False},
    }.items():
        world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec})

    def groups(subnet: str) -> list[str]:
        names = {row.uuid: name for name, row in world.rows("Load_Balancer_Group").items()}
        return sorted(names[uuid] for uuid in world.rows("Logical_Switch")[subnet]["load_balancer_group"])

    assert (groups("far"), groups("off")) == (["cluster-blue"], [])
    world.apply(vip(type="switch_lb_vip", attachSubnets=["far", "off", "ovn-default", "nowhere"]))
    assert (groups("far"), groups("off")) == (["cluster-blue", "cluster-ovn-cluster"], ["cluster-ovn-cluster"])
    assert [f.message for f in world.failures] == [
        "spec.attachSubnets: there is no Subnet 'nowhere'; create it, or take it out of the list"
    ]
    world.apply(vip(type="", attachSubnets=["far"]))
    assert "has no effect without spec.type: switch_lb_vip" in world.failures[-1].message
    assert (groups("far"), groups("off"), groups("ovn-default")) == (["cluster-blue"], [], ["cluster-ovn-cluster"])
