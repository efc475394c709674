"""Vips: shared by pods, had by one, answered by the router, for machines; and what their authors hear."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.plugins.vip.model import AAPS, PORT_VIPS, VIP, VIPS
from ovnloom.sdk import IPS, NAMESPACES, PODS, SUBNETS
from ovnloom.sdk.names import ALLOW_ANY_SENDER, IP_ADDRESS, NETWORKS, OWN_ADDRESSES_ONLY
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import built_once, default_cluster
from tests.core.ipam.test_audit import audit
from tests.plugins.subnet.test_attachments import network

ENTRY = "10.16.0.100"


def vip(name: str = "entry", **spec: Any) -> dict[str, Any]:
    spec = {"subnet": "ovn-default", "namespace": "shop", "v4ip": ENTRY, **spec}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Vip", "metadata": {"name": name}, "spec": spec}


def subnet(name: str, cidr: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": {"cidrBlock": cidr, **spec}}


def ports(cluster: FakeCluster) -> dict[str, Any]:
    return dict(cluster.rows("Logical_Switch_Port"))


def address(cluster: FakeCluster, name: str, space: str = "shop") -> str:
    lease = cluster.engine.ipam.lease(f"{name}.{space}")
    return lease.text if lease else ""


def status(cluster: FakeCluster, name: str = "entry") -> dict[str, Any]:
    return dict(msgspec.json.decode(cluster.get(VIPS, name).status))


def told(cluster: FakeCluster, name: str) -> str:
    return next((failure.message for failure in reversed(cluster.failures) if failure.key.name == name), "")


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}")
    return made


def test_pods_share_an_address_and_may_send_with_it(cluster: FakeCluster) -> None:
    web = {"app": "web"}
    cluster.apply(
        vip(selector=["app:web"]),
        *(pod(name, "shop", annotations={AAPS: "entry"}, labels=web) for name in ("b", "a")),
        pod("c", "shop", annotations={AAPS: "entry"}),
        pod("d", "shop", labels=web),
    )
    assert cluster.get(VIPS, "entry").metadata.finalizers == ["kubeovn.io/kube-ovn-controller"]
    port = ports(cluster)["entry"]
    assert (port["type"], port["options"]) == ("virtual", {"virtual-ip": ENTRY, "virtual-parents": "a.shop,b.shop"})
    own, more = sorted(ports(cluster)["a.shop"]["port_security"])
    mac = own.split()[0]
    assert {own, more} == {f"{mac} {address(cluster, 'a')}", f"{mac} {ENTRY}"}
    assert not any(ENTRY in entry for name in "cd" for entry in ports(cluster)[f"{name}.shop"]["port_security"])
    assert "Vip entry is for pods with the labels app=web" in told(cluster, "c")
    assert status(cluster)["v4ip"] == ENTRY and status(cluster)["conditions"][0]["status"] == "True"
    again = cluster.restarted()
    assert not again.writes and not again.units
    again.delete(PODS, "a", "shop")
    assert ports(again)["entry"]["options"]["virtual-parents"] == "b.shop"
    again.delete(VIPS, "entry")
    assert "entry" not in ports(again) and len(ports(again)["b.shop"]["port_security"]) == 1
    assert again.get(VIPS, "entry") is None and again.get(IPS, "vip-entry") is None


def test_a_pod_that_sends_as_anybody_is_not_limited_by_a_vip(cluster: FakeCluster) -> None:
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "annotations": {ALLOW_ANY_SENDER: "true"}}})
    cluster.apply(vip(), pod("a", "shop", annotations={AAPS: "entry", OWN_ADDRESSES_ONLY: "false"}))
    assert not ports(cluster)["a.shop"]["port_security"]


def test_further_interfaces_share_addresses_too(cluster: FakeCluster) -> None:
    """A Vip is for the interface in its Subnet, and an address of the Subnet's own for the interface whose annotation names it."""
    shared, blue = "10.91.0.100", "blue.shop.ovn.kubernetes.io/"
    cluster.apply(network("blue", namespace="shop"), subnet("blue", "10.91.0.0/24", provider="blue.shop.ovn", vips=["10.91.0.50"]))
    cluster.apply(vip(subnet="blue", v4ip=shared), vip("home"))
    for name, mine in (("a", "entry,home"), ("b", "entry")):
        notes = {NETWORKS: "blue", AAPS: mine, PORT_VIPS.replace("ovn.kubernetes.io/", blue): "10.91.0.50"}
        cluster.apply(pod(name, "shop", annotations=notes))
    for now in (cluster, cluster.restarted()):
        assert not now.failures
        parents = {name: ports(now)[name]["options"]["virtual-parents"] for name in ("entry", "home", "blue-vip-10.91.0.50")}
        of_interfaces = "a.shop.blue.shop.ovn,b.shop.blue.shop.ovn"
        assert parents == {"entry": of_interfaces, "home": "a.shop", "blue-vip-10.91.0.50": of_interfaces}
        security = {name: " ".join(ports(now)[name]["port_security"]).split() for name in ("a.shop", "a.shop.blue.shop.ovn", "b.shop")}
        assert [name for name in security if shared in security[name]] == ["a.shop.blue.shop.ovn"]
        assert [name for name in security if ENTRY in security[name]] == ["a.shop"]
    cluster.apply(pod("c", "shop", annotations={AAPS: "entry"}))
    assert "Vip entry is of Subnet blue, and the pod is in ovn-default; name one of that" in told(cluster, "c")


def test_one_pod_has_the_address_and_the_next_gets_it(cluster: FakeCluster) -> None:
    cluster.apply(vip(macAddress="02:00:00:00:00:0a"), pod("a", "shop", annotations={VIP: "entry"}))
    assert ports(cluster)["a.shop"]["addresses"] == {f"02:00:00:00:00:0a {ENTRY}"} and "entry" not in ports(cluster)
    again = cluster.restarted()
    assert not again.writes and not again.units
    again.apply(pod("b", "shop", annotations={VIP: "entry"}), pod("thief", "other", annotations={IP_ADDRESS: ENTRY}))
    assert not address(again, "b") and told(again, "b").startswith(f"{ENTRY} of subnet ovn-default is held by pods/shop/a")
    again.delete(PODS, "a", "shop")
    assert address(again, "b") == ENTRY and not address(again, "thief", "other")


def test_a_vip_takes_a_free_address_and_keeps_it(cluster: FakeCluster) -> None:
    cluster.apply(vip(v4ip=""))
    held = status(cluster)["v4ip"]
    assert held == "10.16.0.2"
    cluster.apply(pod("a", "shop"))
    again = cluster.restarted()
    again.apply(pod("b", "shop"))
    assert status(again)["v4ip"] == held and {address(again, "a"), address(again, "b")} == {"10.16.0.3", "10.16.0.4"}
    again.apply(vip(v4ip="10.16.0.9"))
    assert status(again)["v4ip"] == "10.16.0.9", "its author may choose another"


def test_both_families(cluster: FakeCluster) -> None:
    cluster.apply(subnet("web", "10.20.0.0/24,fd20::/120", namespaces=["shop"]), vip(subnet="web", v4ip="10.20.0.9", v6ip="fd20::9"))
    cluster.apply(pod("a", "shop", annotations={AAPS: "entry"}))
    found = {name: ports(cluster)[name]["options"] for name in ("entry", "entry/ipv6")}
    assert found == {
        "entry": {"virtual-ip": "10.20.0.9", "virtual-parents": "a.shop"},
        "entry/ipv6": {"virtual-ip": "fd20::9", "virtual-parents": "a.shop"},
    }


def test_the_router_answers_for_a_service(cluster: FakeCluster) -> None:
    cluster.apply(vip("one", type="switch_lb_vip", v4ip="10.16.0.50"), vip("two", type="switch_lb_vip", v4ip="10.16.0.51"))
    assert ports(cluster)["ovn-default-ovn-cluster"]["options"]["arp_proxy"] == "10.16.0.50 10.16.0.51"
    assert "one" not in ports(cluster) and status(cluster, "one")["type"] == "switch_lb_vip"
    cluster.delete(VIPS, "one")
    assert ports(cluster)["ovn-default-ovn-cluster"]["options"]["arp_proxy"] == "10.16.0.51"
    cluster.delete(VIPS, "two")
    assert "arp_proxy" not in ports(cluster)["ovn-default-ovn-cluster"]["options"]


def test_a_machine_has_a_port(cluster: FakeCluster) -> None:
    cluster.apply(vip("vm", type="kube_host_vm_vip", macAddress="02:00:00:00:00:0b"))
    assert ports(cluster)["vm.shop"]["addresses"] == {f"02:00:00:00:00:0b {ENTRY}"} and ports(cluster)["vm.shop"]["type"] == ""
    again = cluster.restarted()
    assert not again.writes and not again.units
    again.apply(pod("vm", "shop"))
    assert "port vm.shop belongs to vips.kubeovn.io/vm" in told(again, "vm")
    again.delete(VIPS, "vm")
    again.delete(PODS, "vm", "shop")
    assert again.engine.ipam.holder("ovn-default", ENTRY) is None


def test_addresses_that_a_subnet_lists(cluster: FakeCluster) -> None:
    cluster.apply(subnet("web", "10.20.0.0/29", vips=["10.20.0.2"], namespaces=["shop"]))
    cluster.apply(pod("a", "shop", annotations={PORT_VIPS: "10.20.0.2"}))
    port = ports(cluster)["web-vip-10.20.0.2"]
    assert (port["type"], port["options"]) == ("virtual", {"virtual-ip": "10.20.0.2", "virtual-parents": "a.shop"})
    assert address(cluster, "a") == "10.20.0.3", "nobody gets it as their own"
    cluster.apply({**subnet("web", "10.20.0.0/29"), "spec": {"vips": []}})
    assert "web-vip-10.20.0.2" not in ports(cluster)
    assert not [failure for failure in cluster.failures if failure.key.resource == SUBNETS.resource]


@pytest.mark.parametrize("name", ["web.shop", "node-n3", "blue-ovn-cluster"])
def test_a_vip_leaves_the_ports_of_others_alone(cluster: FakeCluster, name: str) -> None:
    cluster.apply(vip(name), pod("a", "shop", annotations={AAPS: name}))
    cluster.apply(pod("web", "shop"), node("n3", "192.168.0.13"), subnet("blue", "10.30.0.0/24"))
    for now in (cluster, cluster.restarted()):
        assert ports(now)[name]["type"] != "virtual" and not now.failures
        shared = ports(now)[f"vip/{name}"]
        assert (shared["type"], shared["options"]) == ("virtual", {"virtual-ip": ENTRY, "virtual-parents": "a.shop"})


def test_an_address_may_be_spelled_otherwise(cluster: FakeCluster) -> None:
    cluster.apply(subnet("web", "10.20.0.0/24,fd20::/120", vips=["fd20:0::5", "fd20::5"], namespaces=["shop"]))
    cluster.apply(pod("a", "shop", annotations={PORT_VIPS: "fd20:0:0::5"}))
    assert ports(cluster)["web-vip-fd20::5"]["options"] == {"virtual-ip": "fd20::5", "virtual-parents": "a.shop"}
    cluster.apply(vip("vm", type="kube_host_vm_vip", subnet="web", v4ip="", v6ip="fd20:0::9"))
    before = ports(cluster)["vm.shop"]["addresses"]
    again = cluster.restarted()
    assert ports(again)["vm.shop"]["addresses"] == before and not again.writes and not again.units


def test_a_vip_without_an_address_is_not_ready(cluster: FakeCluster) -> None:
    cluster.apply(subnet("web", "10.20.0.0/24", vpc="nowhere"), vip(subnet="web", v4ip=""))
    [ready] = status(cluster)["conditions"]
    assert ready["status"] == "False" and "Subnet 'web' has no address" in ready["message"]
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "nowhere"}})
    assert status(cluster)["v4ip"] == "10.20.0.2" and status(cluster)["conditions"][0]["status"] == "True"


def test_the_router_answers_at_the_port_of_the_right_subnet(cluster: FakeCluster) -> None:
    """Subnet b in Vpc c-d and Subnet b-c in Vpc d: the usual name of both ports is b-c-d."""
    cluster.apply(*({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": name}} for name in ("c-d", "d")))
    cluster.apply(subnet("b", "10.20.0.0/24", vpc="c-d"), vip("one", type="switch_lb_vip", subnet="b", v4ip="10.20.0.9"))
    cluster.apply(subnet("b-c", "10.21.0.0/24", vpc="d"), vip("two", type="switch_lb_vip", subnet="b-c", v4ip="10.21.0.9"))
    answered = {
        port["external_ids"]["ls"]: port["options"]["arp_proxy"] for port in ports(cluster).values() if "arp_proxy" in port["options"]
    }
    assert answered == {"b": "10.20.0.9", "b-c": "10.21.0.9"}


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"subnet": ""}, "spec.subnet: is missing"),
        ({"subnet": "x" * 10_000}, "there is no Subnet 'xxx"),
        ({"v4ip": "10.99.0.1"}, "10.99.0.1 is not in 10.16.0.0/16"),
        ({"v4ip": 'x" || 1 == 1'}, "is not an IPv4 address"),
        ({"v4ip": "fd00::1"}, "spec.v4ip: 'fd00::1' is not an IPv4 address"),
        ({"v6ip": "fd00::1"}, "spec.v6ip: fd00::1 is not in 10.16.0.0/16"),
        ({"v4ip": "10.16.0.1"}, "10.16.0.1 is the gateway"),
        ({"v4ip": "10.16.0.2"}, "held by pods/shop/first"),
        ({"macAddress": "01:00:00:00:00:01"}, "is a group or zero MAC address"),
        ({"type": "floating"}, "spec.type: 'floating' is unknown"),
        ({"selector": ["app"]}, "spec.selector: 'app' is not key:value"),
        ({"selector": ["a:b"] * 101}, "spec.selector: has 101 entries; give at most 100"),
    ],
)
def test_a_slip_is_told_and_the_last_good_state_stays(cluster: FakeCluster, change: dict[str, Any], message: str) -> None:
    cluster.apply(pod("first", "shop"))
    cluster.apply(vip(), pod("a", "shop", annotations={AAPS: "entry"}))
    before = ports(cluster)["entry"]["options"]
    cluster.apply(vip(**change))
    assert message in told(cluster, "entry") and len(told(cluster, "entry")) < 300
    assert ports(cluster)["entry"]["options"] == before and status(cluster)["conditions"][0]["status"] == "False"


@pytest.mark.parametrize("key", [VIP, AAPS])
def test_tenants_use_only_the_vips_of_their_namespace(cluster: FakeCluster, key: str) -> None:
    cluster.apply(vip(), pod("a", "other", annotations={key: "entry"}), pod("b", "shop", annotations={key: "nowhere || 1"}))
    assert "Vip entry is for other Namespaces" in told(cluster, "a") and "there is no Vip 'nowhere || 1'" in told(cluster, "b")
    assert all(ENTRY not in entry for name, port in ports(cluster).items() if name != "entry" for entry in port["port_security"])
    assert ("a.other" in ports(cluster)) == (key == AAPS)
    cluster.apply(vip("late", v4ip="10.16.0.101"), pod("c", "shop", annotations={key: "late"}))
    assert not told(cluster, "c")


def test_a_vip_that_names_no_namespace_is_for_those_who_have_its_subnet_alone(cluster: FakeCluster) -> None:
    cluster.apply(subnet("own", "10.20.0.0/24", namespaces=["shop"]), subnet("both", "10.21.0.0/24", namespaces=["shop", "other"]))
    for name in ("own", "both", "ovn-default"):
        cluster.apply(vip(f"of-{name}", subnet=name, namespace="", v4ip=""))
        cluster.apply(pod(f"in-{name}", "shop", annotations={VIP: f"of-{name}"}))
        warned = cluster.ask("admission_warnings", VIPS, f"of-{name}")
        assert bool(address(cluster, f"in-{name}")) is (name == "own") is not ("spec.namespace: is missing" in str(warned))
    assert address(cluster, "in-own") == status(cluster, "of-own")["v4ip"]


def test_a_pod_that_may_not_have_a_vip_takes_it_from_nobody(cluster: FakeCluster) -> None:
    """Neither one that gets no network, nor one that names the Vip when it has an address already."""
    cluster.apply(vip(), pod("a", "shop", annotations={AAPS: "entry"}), pod("runs", "other"))
    cluster.apply(*(pod(name, "other", annotations={VIP: "entry"}) for name in ("new", "runs")))
    assert "Vip entry is for other Namespaces" in told(cluster, "new") and not address(cluster, "new", "other")
    for now in (cluster, cluster.restarted()):
        assert ports(now)["entry"]["options"] == {"virtual-ip": ENTRY, "virtual-parents": "a.shop"}
    assert address(now, "runs", "other") not in ("", ENTRY)
    now.apply(pod("b", "shop", annotations={VIP: "entry"}))
    assert address(now, "b") == ENTRY and "entry" not in ports(now), "one that has it has it alone"
    now.delete(PODS, "b", "shop")
    assert ports(now)["entry"]["options"]["virtual-parents"] == "a.shop"


def test_a_vip_does_not_tell_the_address_of_another(cluster: FakeCluster) -> None:
    cluster.apply(pod("vm", "shop"))
    cluster.apply(vip("vm", type="kube_host_vm_vip"))
    for now in (cluster, cluster.restarted()):
        found = status(now, "vm")
        assert found["conditions"][0]["status"] == "False" and not any(found.get(field) for field in ("v4ip", "v6ip", "mac")), found
    now.delete(PODS, "vm", "shop")
    assert status(now, "vm")["v4ip"] == ENTRY and status(now, "vm")["conditions"][0]["status"] == "True"


def test_a_pod_before_its_vip(cluster: FakeCluster) -> None:
    cluster.apply(pod("a", "shop", annotations={AAPS: "entry"}), pod("b", "shop", annotations={VIP: "own"}))
    assert not address(cluster, "b")
    cluster.apply(vip(), vip("own", v4ip="10.16.0.101"))
    assert ports(cluster)["entry"]["options"]["virtual-parents"] == "a.shop" and address(cluster, "b") == "10.16.0.101"


def test_many_vips_of_a_pod(cluster: FakeCluster) -> None:
    cluster.apply(vip(), pod("a", "shop", annotations={AAPS: ",".join(["entry", *(f"v{n}" for n in range(5000))])}))
    assert any("has 5001 Vips; give at most 100" in failure.message for failure in cluster.failures)
    assert cluster.get(NAMESPACES, "shop") and ports(cluster)["entry"]["options"]["virtual-parents"] == "a.shop"


def test_a_vip_that_kube_ovn_made_can_be_deleted(cluster: FakeCluster) -> None:
    old = vip()
    old["metadata"]["finalizers"] = ["kubeovn.io/kube-ovn-controller"]
    cluster.apply(old)
    cluster.delete(VIPS, "entry")
    assert cluster.get(VIPS, "entry") is None and cluster.engine.ipam.holder("ovn-default", ENTRY) is None


def test_the_audit_finds_nothing_wrong_with_addresses_that_are_kept_or_lent(cluster: FakeCluster) -> None:
    cluster.apply(
        vip(),
        vip("vm", type="kube_host_vm_vip", v4ip="10.16.0.101"),
        vip("lb", type="switch_lb_vip", v4ip="10.16.0.102"),
        pod("a", "shop", annotations={VIP: "entry"}),
        {"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": "later.shop"}, "spec": {"subnet": "ovn-default"}},
    )
    assert [finding.message for finding in audit(cluster).findings] == []


def test_a_vip_whose_change_was_refused_keeps_its_address_over_a_restart() -> None:
    cluster = default_cluster()
    cluster.apply(vip(namespace=""), vip("other", namespace="", v4ip="10.16.0.101"))
    cluster.apply(vip(namespace="", v4ip="10.16.0.101"), vip("rival", namespace=""))
    restarted = cluster.restarted()
    assert [ip.spec.pod_name for ip in restarted.caches[IPS.resource].all() if ENTRY in ip.addresses] == ["entry"]


def test_two_vips_swap_their_addresses_and_can_then_be_lent(cluster: FakeCluster) -> None:
    other = "10.16.0.101"
    cluster.apply(vip(), vip("other", v4ip=other))
    cluster.apply(vip(v4ip=other))
    cluster.apply(vip("other"))
    assert (status(cluster)["v4ip"], status(cluster, "other")["v4ip"]) == (other, ENTRY)
    cluster.apply(pod("one", "shop", annotations={VIP: "entry"}), pod("two", "shop", annotations={VIP: "other"}))
    assert (address(cluster, "one"), address(cluster, "two")) == (other, ENTRY)
