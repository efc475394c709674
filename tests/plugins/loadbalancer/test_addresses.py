"""Which Service gets which address, and when it gives it back."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.plugins.loadbalancer.model import ATTACHMENT_PROVIDER, SERVICES
from ovnloom.plugins.loadbalancer.plugin import LoadBalancerPlugin
from ovnloom.plugins.loadbalancer.settings import LoadBalancerConfig
from ovnloom.sdk import SUBNETS, ClusterConfig
from ovnloom.sdk.names import ALLOWED_NAMESPACES, ASSIGNED_IPS, EXTERNAL_SUBNET, LOAD_BALANCER_IPS
from ovnloom.sdk.testing import pod
from tests.plugins.events import complaints
from tests.plugins.loadbalancer.words import CHOSEN, DUAL, FIRST, FIRST6, balanced, connected, ingress, on_router, records, told
from tests.plugins.service.words import members, vips
from tests.plugins.vpc.objects import manifest, physical

PROVIDER = "lb-svc-attachment.kube-system"
OF_PROVIDER = f"{PROVIDER}.kubernetes.io/logical_switch"


def classless(annotations: dict[str, Any], **spec: Any) -> dict[str, Any]:
    return balanced(annotations=annotations, loadBalancerClass="", **spec)


def with_ingress(service: dict[str, Any], address: str) -> dict[str, Any]:
    return {**service, "status": {"loadBalancer": {"ingress": [{"ip": address}]}}}


@pytest.mark.parametrize(
    ("service", "address"),
    [
        (balanced(), FIRST),
        (balanced(loadBalancerIP=CHOSEN), CHOSEN),
        (classless({EXTERNAL_SUBNET: "external"}), FIRST),
        (classless({LOAD_BALANCER_IPS: CHOSEN}), CHOSEN),
        (classless({ATTACHMENT_PROVIDER: PROVIDER, OF_PROVIDER: "external"}, loadBalancerIP=CHOSEN), CHOSEN),
        (classless({OF_PROVIDER: "external"}), FIRST),
        (with_ingress(classless({OF_PROVIDER: "external"}), CHOSEN), CHOSEN),
    ],
)
def test_ways_to_ask(service: dict[str, Any], address: str) -> None:
    cluster = connected(service)
    assert (ingress(cluster), records(cluster), on_router(cluster)) == ([address], [address], {f"{address}:80": "10.16.0.2:8080"})
    assert not complaints(cluster)


def test_the_subnet_of_a_provider() -> None:
    wire = physical("wire", "10.7.0.0/24", tag=7, provider=f"{PROVIDER}.ovn")
    cluster = connected(*wire, classless({ATTACHMENT_PROVIDER: PROVIDER}))
    assert records(cluster) == ["10.7.0.2"]


@pytest.mark.parametrize(
    ("service", "message"),
    [
        (classless({}), ""),
        (balanced(loadBalancerClass="metallb.io/metallb"), ""),
        (balanced(annotations={EXTERNAL_SUBNET: "external"}, loadBalancerClass="example.com/lb"), "is for another implementation"),
        (classless({EXTERNAL_SUBNET: "external", "metallb.io/address-pool": "office"}), "metallb.io/address-pool is for another"),
        (classless({EXTERNAL_SUBNET: "external"}), "another implementation has given it '192.0.2.80'"),
        (classless({EXTERNAL_SUBNET: "external"}, type="NodePort"), "has no effect without spec.type: LoadBalancer"),
    ],
)
def test_services_of_others_are_left_alone(service: dict[str, Any], message: str) -> None:
    cluster = connected(with_ingress(service, "192.0.2.80"))
    assert (ingress(cluster), records(cluster), on_router(cluster)) == (["192.0.2.80"], [], {})
    assert message in told(cluster) and bool(message) == bool(cluster.failures)


def test_services_without_a_class_are_not_fought_over_with_metallb() -> None:
    """MetalLB empties the ``status`` of such a Service whenever it finds an address there that is in none of its pools."""
    pool = {"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": {"name": "office", "namespace": "metallb-system"}}
    service = classless({EXTERNAL_SUBNET: "external"})
    cluster = connected(service)
    cluster.apply(pool)
    assert ingress(cluster) == [FIRST], "a MetalLB with a class of its own leaves it alone"
    for is_connected in (False, True):
        cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=is_connected))
    assert ingress(cluster) == [FIRST] and on_router(cluster), "an outage does not cost it its address"
    cluster.apply({**service, "status": {"loadBalancer": {"ingress": []}}})
    assert (ingress(cluster), records(cluster), on_router(cluster)) == ([], [], {})
    assert "MetalLB takes Services without a class; create the Service again with spec.loadBalancerClass" in told(cluster)
    assert ingress(connected(pool, balanced())) == [FIRST]


def test_as_the_default_class_it_needs_no_annotation() -> None:
    cluster = connected(classless({}))
    as_default = LoadBalancerPlugin(LoadBalancerConfig(default_class=True), ClusterConfig())
    assert ingress(cluster.restarted(*(as_default if one.name == as_default.name else one for one in cluster.plugins.plugins))) == [FIRST]


def test_the_author_of_a_subnet_of_macvlan_hears_what_to_write() -> None:
    macvlan = manifest("Subnet", "attach-subnet", provider=PROVIDER, cidrBlock="172.18.0.0/16")
    service = classless({ATTACHMENT_PROVIDER: PROVIDER}, loadBalancerIP="172.18.0.18")
    cluster = connected(macvlan)
    assert "create a ProviderNetwork and a Vlan" in cluster.review(service).warnings[0]
    cluster.apply(service)
    assert "Subnet attach-subnet is for interfaces of another CNI plugin" in told(cluster) and not records(cluster)
    assert vips(cluster) == {"10.96.0.20:80": "10.16.0.2:8080"}, "its ClusterIP works"


def test_families_come_and_go() -> None:
    cluster = connected(balanced("web", "blue"))
    cluster.apply(balanced("web", "blue", clusterIPs=DUAL))
    assert ingress(cluster, "web", "blue") == [FIRST, FIRST6]
    assert on_router(cluster, "blue") == {f"{FIRST}:80": "10.66.0.2:8080", f"[{FIRST6}]:80": "[fd00:66::2]:8080"}
    cluster.apply(balanced("web", "blue", {LOAD_BALANCER_IPS: "FD00:204::0150"}, clusterIPs=DUAL))
    assert ingress(cluster, "web", "blue") == [FIRST, "fd00:204::150"]
    cluster.apply(balanced("web", "blue", {LOAD_BALANCER_IPS: None}))
    assert ingress(cluster, "web", "blue") == records(cluster) == [FIRST] and not cluster.failures


def test_a_family_that_the_subnet_lacks_is_named() -> None:
    cluster = connected(*physical("dmz", "10.7.0.0/24", tag=7), manifest("Vpc", "blue", extraExternalSubnets=["dmz"]))
    cluster.apply(balanced("web", "blue", {EXTERNAL_SUBNET: "dmz"}, clusterIPs=DUAL))
    assert ingress(cluster, "web", "blue") == ["10.7.0.3"] and "Subnet dmz has no IPv6 addresses" in told(cluster)


@pytest.mark.parametrize("announced", [False, True])
def test_a_restart_changes_nothing(announced: bool) -> None:
    cluster = connected(manifest("Subnet", "external", enableExternalLBAddress=announced), balanced("first", clusterIP="10.96.0.21"))
    cluster.apply(balanced(), balanced("web", "blue", clusterIPs=["10.96.0.22", DUAL[1]]))
    cluster.delete(SERVICES, "first", "default")
    again = cluster.restarted()
    assert (again.units, again.writes, again.failures) == ([], [], [])
    assert ingress(again) == ["10.5.204.104"]


@pytest.mark.parametrize("while_down", [False, True])
@pytest.mark.parametrize("change", [{"spec": {"type": "ClusterIP"}}, {"metadata": {"annotations": {EXTERNAL_SUBNET: None}}}, None])
def test_the_address_is_given_back(change: dict[str, Any] | None, while_down: bool) -> None:
    cluster = connected(classless({EXTERNAL_SUBNET: "external"}))
    if change:
        meta = {"name": "web", **change.get("metadata", {})}
        cluster.put({"apiVersion": "v1", "kind": "Service", **change, "metadata": meta})
    else:
        cluster.remove(SERVICES, "web", "default")
    cluster = cluster.restarted() if while_down else cluster
    cluster.settle()
    assert (records(cluster), on_router(cluster), cluster.rows("Logical_Router_Policy", LoadBalancerPlugin)) == ([], {}, {})
    assert "default/web:outside:tcp" not in members(cluster)
    if change:
        assert ingress(cluster) == [] and ASSIGNED_IPS not in cluster.get(SERVICES, "web", "default").metadata.annotations
    cluster.apply(balanced("next", clusterIP="10.96.0.21", loadBalancerIP=FIRST))
    assert ingress(cluster, "next") == [FIRST]


@pytest.mark.parametrize(
    ("wrong", "message"),
    [
        (balanced(loadBalancerIP="ten"), "'ten' is not an address"),
        (balanced(loadBalancerIP=CHOSEN), f"{CHOSEN} is in use by services/default/other"),
        (balanced(loadBalancerIP="fd00:204::9"), "which is not in spec.ipFamilies"),
        (balanced(annotations={LOAD_BALANCER_IPS: "10.5.204.151,10.5.204.152"}), "or one of each family"),
        (balanced(annotations={LOAD_BALANCER_IPS: "10.5.204.151"}, loadBalancerIP="10.5.204.152"), "leave one of them out"),
        (balanced(annotations={EXTERNAL_SUBNET: "nowhere"}), "there is no Subnet 'nowhere'"),
    ],
)
def test_a_wrong_change_keeps_the_address_also_over_a_restart(wrong: dict[str, Any], message: str) -> None:
    cluster = connected(balanced(), balanced("other", clusterIP="10.96.0.21", loadBalancerIP=CHOSEN))
    cluster.apply(wrong)
    for one in (cluster, cluster.restarted()):
        assert message in told(one) and told(one).endswith(f"Until then it keeps {FIRST}")
        assert ingress(one) == [FIRST] and on_router(one)[f"{FIRST}:80"] == "10.16.0.2:8080"


def test_an_address_that_another_namespace_keeps_does_not_name_its_pod() -> None:
    cluster = connected(manifest("IP", "db.blue", subnet="external", namespace="blue", podName="db", v4IpAddress=CHOSEN))
    cluster.apply(balanced(loadBalancerIP=CHOSEN))
    assert f"{CHOSEN} is in use;" in told(cluster)


def test_an_address_in_use_is_taken_when_it_is_free() -> None:
    cluster = connected(balanced("web", "blue", clusterIP="10.96.0.21", loadBalancerIP=CHOSEN))
    cluster.apply(balanced(loadBalancerIP=CHOSEN))
    assert f"{CHOSEN} is in use;" in told(cluster) and ingress(cluster) == [], "whose it is in another Namespace is not said"
    cluster.delete(SERVICES, "web", "blue")
    assert ingress(cluster) == [CHOSEN] and on_router(cluster, "blue") == {}


@pytest.mark.parametrize("count", [2, 3])
def test_services_swap_their_addresses(count: int) -> None:
    def asking(number: int, for_number: int) -> dict[str, Any]:
        return balanced(f"s{number}", clusterIP=f"10.96.0.{30 + number}", loadBalancerIP=addresses[for_number % count])

    addresses = [f"10.5.204.{160 + number}" for number in range(count)]
    cluster = connected(*(asking(number, number) for number in range(count)))
    cluster.apply(balanced("late", clusterIP="10.96.0.21", loadBalancerIP=addresses[0]))
    for number in range(count):
        assert ingress(cluster, "s0") == addresses[:1]
        cluster.apply(asking(number, number + 1))
    for now in (cluster, cluster.restarted()):
        assert [ingress(now, f"s{number}")[0] for number in range(count)] == [*addresses[1:], addresses[0]]
        assert ingress(now, "late") == []


def test_a_full_subnet() -> None:
    cluster = connected(*physical("small", "10.7.0.0/30", tag=7))
    cluster.apply(pod("last", annotations={"ovn.kubernetes.io/logical_switch": "small"}))
    cluster.apply(balanced(annotations={EXTERNAL_SUBNET: "small"}))
    assert "small" in told(cluster) and not records(cluster) and vips(cluster)


def test_a_subnet_that_is_being_deleted_goes_with_the_last_service() -> None:
    cluster = connected(*physical("dmz", "10.7.0.0/24", tag=7), balanced(annotations={EXTERNAL_SUBNET: "dmz"}))
    cluster.delete(SUBNETS, "dmz")
    cluster.apply(balanced("late", annotations={EXTERNAL_SUBNET: "dmz"}, clusterIP="10.96.0.21"))
    assert "Subnet dmz is being deleted" in told(cluster, "late") and records(cluster) == ["10.7.0.2"]
    cluster.delete(SERVICES, "web", "default")
    assert cluster.get(SUBNETS, "dmz") is None


def test_the_subnet_has_to_admit_the_namespace() -> None:
    def admitting(namespaces: str) -> dict[str, Any]:
        return {**manifest("Subnet", "external"), "metadata": {"name": "external", "annotations": {ALLOWED_NAMESPACES: namespaces}}}

    cluster = connected(admitting("others"), balanced())
    assert "Subnet external is for other Namespaces" in told(cluster) and not records(cluster)
    cluster.apply(admitting("others,default"))
    assert ingress(cluster) == [FIRST]
    cluster.apply(admitting("others"))
    assert (ingress(cluster), records(cluster), on_router(cluster)) == ([], [], {})
