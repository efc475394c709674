"""Who is announced, from the API server's objects to blocks: no BIRD, no network."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import count, permutations
from typing import Any

import pytest
from structlog.testing import capture_logs

from ovnloom import sdk
from ovnloom.core.kube.resource import Metadata, OwnerReference, key_of
from ovnloom.plugins.speaker.announcer import Announcer, SpeakerLocation
from ovnloom.plugins.speaker.model import (
    GATEWAY_NAME,
    IPS,
    MOST_OF_POD,
    PODS,
    SUBNETS,
    Condition,
    Eip,
    EipSpec,
    EipStatus,
    Ip,
    IpSpec,
    Namespace,
    Pod,
    PodSpec,
    PodStatus,
    Service,
    ServiceSpec,
    Subnet,
    SubnetSpec,
    SubnetStatus,
)
from ovnloom.plugins.speaker.plugin import SpeakerPlugin
from ovnloom.plugins.speaker.settings import SpeakerConfig
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.names import ALLOW_ROUTES, BGP, NETWORKS, OWNER_UID, TENANTS
from ovnloom.sdk.testing import FakeCluster, cluster_with
from ovnloom.sdk.testing import pod as manifest
from tests.copies import default_cluster
from tests.plugins.subnet.test_attachments import network
from tests.plugins.subnet.test_attachments import subnet as attached_subnet

P = BGP.removesuffix("bgp")
SHOP = "10.16.0.0/16,fd00:10:16::/112"
_versions = count(1)


def meta(name: str, namespace: str = "", generation: int = 0, **notes: str) -> Metadata:
    annotations = {P + key: value for key, value in notes.items()}
    return Metadata(name=name, namespace=namespace, generation=generation, annotations=annotations, resource_version=str(next(_versions)))


def subnet(bgp: str = "", cidr: str = SHOP, vpc: str = "", seen: int = 1, generation: int = 1) -> Subnet:
    """*seen*: the generation that it is ready with."""
    notes = {"bgp": bgp} if bgp else {}
    return Subnet(meta("shop", generation=generation, **notes), SubnetSpec(cidr, vpc), SubnetStatus([Condition("Ready", "True", seen)]))


def pod(name: str = "web", node: str = "here", phase: str = "Running", **notes: str) -> Pod:
    return Pod(meta(name, "shop", **notes), PodSpec(node), PodStatus(phase))


def ip(name: str = "web", address: str = "10.16.0.7,fd00:10:16::7", subnet: str = "shop", port: str = "", uid: str = "") -> Ip:
    """What the controller gave the pod *name*."""
    v4, _, v6 = address.partition(",")
    found = Ip(meta(port or f"{name}.shop"), IpSpec(name, "shop", subnet, v4, v6))
    found.metadata.annotations = {OWNER_UID: uid}
    return found


def default_subnet(tenants: str) -> Subnet:
    found = subnet()
    found.metadata.name, found.metadata.annotations = "ovn-default", {TENANTS: tenants}
    return found


def namespace(allow: str = "true") -> Namespace:
    found = Namespace(meta("shop"))
    found.metadata.annotations = {ALLOW_ROUTES: allow}
    return found


class Heard(Announcer):
    """*changes* counts how often routes came or went."""

    def __init__(self, **settings: Any) -> None:
        self.changes = 0
        super().__init__(SpeakerConfig(**settings), SpeakerLocation("here", gateway="nat1"), self._count)

    def _count(self) -> None:
        self.changes += 1

    def told(self, *objects: Subnet | Pod | Ip | Namespace | Service | Eip) -> Heard:
        caches = {cache.kind.struct: cache for cache in (self.subnets, self.pods, self.ips, self.namespaces, self.services, self.eips)}
        for obj in objects:
            caches[type(obj)].upsert(obj)  # type: ignore[attr-defined]  # each cache is of its kind
        return self

    @property
    def blocks(self) -> set[str]:
        return {*self.routes.family(4), *self.routes.family(6)}


WHOLE, WEB = {"10.16.0.0/16", "fd00:10:16::/112"}, {"10.16.0.7/32", "fd00:10:16::7/128"}


@pytest.mark.parametrize(
    ("of_subnet", "of_pod", "here", "elsewhere"),
    [
        ("", None, set(), set()),
        ("false", None, set(), set()),
        ("true", None, WHOLE | WEB, WHOLE | WEB),
        ("cluster", None, WHOLE | WEB, WHOLE | WEB),
        ("local", None, WEB, set()),
        ("true", "false", WHOLE, WHOLE),
        ("true", "local", WHOLE | WEB, WHOLE),
        ("", "true", WEB, WEB),
        ("local", "cluster", WEB, WEB),
        ("klaster", None, set(), set()),
    ],
)
def test_what_annotations_mean(of_subnet: str, of_pod: str | None, here: set[str], elsewhere: set[str]) -> None:
    notes = {} if of_pod is None else {"bgp": of_pod}
    for node, wanted in (("here", here), ("there", elsewhere)):
        objects = subnet(of_subnet), ip(), pod(node=node, **notes)
        for order in permutations(objects):  # whatever comes first
            assert Heard().told(*order).blocks == wanted


def test_a_pod_has_a_route_as_long_as_its_address() -> None:
    heard = Heard().told(subnet("local"), ip(), pod(phase="Pending"))
    assert heard.blocks == WEB
    assert heard.told(pod(phase="Succeeded")).blocks == set()
    assert heard.told(pod()).blocks == WEB
    heard.ips.remove(key_of(IPS, ip()))
    assert heard.blocks == set()
    assert heard.told(ip()).blocks == WEB
    heard.pods.remove(key_of(PODS, pod()))
    assert heard.blocks == set()


def test_an_address_of_two_pods_goes_with_the_last() -> None:
    heard = Heard().told(subnet("local"), ip("old"), ip("new"), pod("old"), pod("new"))
    heard.pods.remove(key_of(PODS, pod("old")))
    assert heard.blocks == WEB


def test_a_kept_address_waits_for_the_new_pod() -> None:
    """A StatefulSet's pod has the name of the one before, and its IP object a moment later."""
    new = pod()
    new.metadata.uid = "new"
    heard = Heard().told(subnet("local"), ip(uid="old"), new)
    assert heard.blocks == set()
    assert heard.told(ip(uid="new")).blocks == WEB


def test_a_machine_is_reached_on_both_nodes_while_it_moves() -> None:
    """Its IP object has the machine's name, its pods have others."""
    old, new = pod("launcher-1", "there"), pod("launcher-2", "here")
    for one in (old, new):
        one.metadata.owner_references = [OwnerReference("VirtualMachineInstance", "db", "run", True)]
    heard = Heard().told(subnet("local"), old, ip("db", uid="run"))
    assert heard.blocks == set()
    assert heard.told(new).blocks == WEB


def test_every_network_of_a_pod_counts() -> None:
    second = Subnet(meta("second", bgp="true"), SubnetSpec("10.17.0.0/16"), SubnetStatus([Condition("Ready", "True")]))
    also = ip(address="10.17.0.9", subnet="second", port="web.shop.net1.shop.ovn")
    assert Heard().told(subnet(), second, ip(), also, pod()).blocks == {"10.17.0.0/16", "10.17.0.9/32"}
    assert Heard().told(subnet(), second, ip(), also, pod(bgp="local", node="there")).blocks == {"10.17.0.0/16"}
    second.spec.provider = "lan.default"  # of macvlan: OVN brings nothing there
    assert Heard().told(subnet(), second, ip(), also, pod()).blocks == set()


def test_one_pod_has_not_any_number_of_routes() -> None:
    many = [ip(address=f"10.16.1.{number}", port=f"web.shop.net{number}") for number in range(MOST_OF_POD + 5)]
    with capture_logs() as logs:
        assert len(Heard().told(subnet("local"), *many, pod()).blocks) == MOST_OF_POD
    assert logs[-1] == {
        "event": "pod.announced_in_part",
        "log_level": "warning",
        "pod": "shop/web",
        "addresses": MOST_OF_POD + 5,
        "announced": MOST_OF_POD,
    }


def test_a_pod_cannot_announce_what_it_has_not() -> None:
    """Whoever may write pods may write their annotations, in clusters of both kinds."""
    notes = {"bgp": "true", "logical_switch": "shop", "ip_address": "10.16.0.99,10.16.0.98"}
    for tenants in ("strict", "trusting"):
        assert Heard().told(default_subnet(tenants), subnet("local"), pod(**notes)).blocks == set()
        assert Heard().told(default_subnet(tenants), subnet("local"), ip(), pod(**notes)).blocks == WEB


@pytest.mark.parametrize("address", ["8.8.8.8", "10.17.0.1", "fd00::1", "10.16.0.7/8", "no address", ""])
def test_nobody_gets_the_traffic_of_strangers(address: str) -> None:
    assert Heard().told(subnet("local"), ip(address=address), pod()).blocks == set()


@pytest.mark.parametrize(
    ("of_subnet", "of_pod", "strict", "allowed"),
    [
        ("", "true", set(), WEB),
        ("", "local", set(), WEB),
        ("false", "true", set(), WEB),
        ("local", "false", set(), set()),
        ("local", "klaster", set(), set()),
        ("local", "", set(), set()),
        ("true", "local", WHOLE | WEB, WHOLE | WEB),
    ],
)
def test_among_users_who_distrust_each_other_pods_can_only_ask_for_less(
    of_subnet: str, of_pod: str, strict: set[str], allowed: set[str]
) -> None:
    heard = Heard().told(default_subnet("strict"), subnet(of_subnet), ip(), pod(bgp=of_pod))
    assert heard.blocks == strict
    assert heard.told(namespace()).blocks == allowed
    assert heard.told(namespace("false")).blocks == strict
    assert heard.told(default_subnet("trusting")).blocks == allowed


def test_a_pod_asks_other_speakers_only_where_it_may() -> None:
    heard = Heard().told(default_subnet("strict"), subnet("local"), ip(), pod(bgp="cluster", node="there"))
    assert heard.blocks == set()
    assert heard.told(namespace()).blocks == WEB


def test_routes_beyond_the_limit_wait() -> None:
    def told(*pods: str) -> tuple[str, ...]:
        return tuple(one for name in pods for one in (f"10.16.0.{name}/32",))

    heard = Heard(maxRoutes=2).told(subnet("local"), *(ip(name, f"10.16.0.{name}") for name in "1234"))
    heard.told(pod("3"), pod("1"), pod("2"))
    assert tuple(heard.routes.family(4)) == told("3", "1") and heard.routes.left_out(4) == 1
    heard.pods.remove(key_of(PODS, pod("3")))
    assert tuple(heard.routes.family(4)) == told("1", "2") and not heard.routes.left_out(4)


def test_after_a_restart_the_older_ones_have_their_routes() -> None:
    young, old = pod("1"), pod("2")
    young.metadata.creation_timestamp, old.metadata.creation_timestamp = "2026-02-01T00:00:00Z", "2026-01-01T00:00:00Z"
    heard = Heard(maxRoutes=1).told(subnet("local"), ip("1", "10.16.0.1"), ip("2", "10.16.0.2"), young, old)
    heard.settle()
    assert heard.routes.family(4) == ["10.16.0.2/32"]


def test_other_vpcs_are_not_announced() -> None:
    assert Heard().told(subnet("true", vpc="ovn-cluster"), ip(), pod()).blocks == WHOLE | WEB
    assert Heard().told(subnet("true", vpc="green"), ip(), pod()).blocks == set()


def test_a_wrong_subnet_keeps_its_routes() -> None:
    heard = Heard().told(subnet("true"), ip(), pod())
    wrong = subnet("true", cidr="0.0.0.0/0", generation=2)
    assert heard.told(wrong).blocks == WHOLE | WEB
    assert heard.told(subnet("local", cidr="0.0.0.0/0", generation=2)).blocks == WEB  # the annotation is right
    assert heard.told(subnet("true", cidr="10.0.0.0/8", seen=2, generation=2)).blocks == {"10.0.0.0/8", "10.16.0.7/32"}
    heard.subnets.remove(key_of(SUBNETS, wrong))
    assert heard.blocks == set()
    assert Heard().told(wrong).blocks == set()


def test_what_changes_no_route_wakes_nobody() -> None:
    heard = Heard().told(subnet("true"), ip(), pod())
    before = heard.changes
    heard.told(pod(color="red"), subnet("cluster"))
    assert heard.changes == before


def service(name: str, *addresses: str, bgp: str = "true", kind: str = "ClusterIP") -> Service:
    return Service(meta(name, "shop", bgp=bgp), ServiceSpec(kind, list(addresses)))


def test_cluster_ips() -> None:
    asked = [
        service("web", "10.96.0.7", "fd00:10:96::7"),
        service("headless", "None"),
        service("silent", "10.96.0.8", bgp="false"),
        service("outside", "10.96.0.9", kind="LoadBalancer"),
    ]
    assert Heard().told(*asked).blocks == {"10.96.0.7/32", "fd00:10:96::7/128"}


def test_where_users_distrust_each_other_a_service_needs_its_namespaces_permission() -> None:
    heard = Heard().told(default_subnet("strict"), service("web", "10.96.0.7"))
    assert heard.blocks == set()
    assert heard.told(namespace()).blocks == {"10.96.0.7/32"}
    assert heard.told(namespace("false")).blocks == set()
    assert heard.told(default_subnet("trusting")).blocks == {"10.96.0.7/32"}


def test_its_author_hears_why_it_is_not_announced() -> None:
    cluster = cluster_with(SpeakerPlugin(SpeakerConfig(announceClusterIp=True), ClusterConfig()))
    asking = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": "shop", "annotations": {BGP: "true"}},
        "spec": {"clusterIP": "10.96.0.7", "clusterIPs": ["10.96.0.7"], "ports": [{"port": 80}]},
    }
    allowed = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "annotations": {ALLOW_ROUTES: "true"}}}
    cluster.apply({**allowed, "metadata": {"name": "shop"}}, asking)
    [failure] = cluster.failures
    assert "routers are not told of the Service" in failure.message and f'Namespace shop with {ALLOW_ROUTES}: "true"' in failure.message
    cluster.failures.clear()
    cluster.apply(allowed)
    assert not cluster.failures


def eip(name: str, address: str, gateway: str, *, ready: bool = True) -> Eip:
    found = Eip(meta(name, bgp="true"), EipSpec(address, "", gateway), EipStatus(ready))
    found.metadata.labels = {GATEWAY_NAME: gateway}
    return found


def test_eips_of_the_gateway_on_this_node() -> None:
    def gateway(node: str, phase: str = "Running", namespace: str = "kube-system") -> Pod:
        return Pod(meta("vpc-nat-gw-nat1-0", namespace), PodSpec(node), PodStatus(phase))

    heard = Heard(nodeRouteEipMode=True).told(eip("a", "192.0.2.7", "nat1"), eip("b", "192.0.2.8", "nat2"))
    assert heard.blocks == set()
    assert heard.told(gateway("here", namespace="shop")).blocks == set()
    assert heard.told(gateway("here")).blocks == {"192.0.2.7/32"}
    assert heard.told(gateway("there")).blocks == set()


def test_eips_of_one_gateway() -> None:
    asked = [eip("a", "192.0.2.7", "nat1"), eip("b", "192.0.2.8", "nat2"), eip("c", "192.0.2.9", "nat1", ready=False)]
    assert Heard(natGwMode=True).told(*asked).blocks == {"192.0.2.7/32"}


@pytest.mark.parametrize(
    ("settings", "kinds"),
    [
        ({}, ["subnets", "namespaces", "ips", "pods", "bgp-routes"]),
        ({"announceClusterIp": True}, ["subnets", "namespaces", "ips", "pods", "bgp-routes", "services"]),
        ({"nodeRouteEipMode": True}, ["subnets", "namespaces", "ips", "pods", "bgp-routes", "iptables-eips"]),
        ({"natGwMode": True, "announceClusterIp": True}, ["iptables-eips"]),
    ],
)
def test_only_what_is_needed_is_watched(settings: dict[str, Any], kinds: Iterable[str]) -> None:
    assert [cache.kind.plural for cache in Heard(**settings).caches] == kinds


@pytest.mark.parametrize(
    ("said", "spec", "words"),
    [
        ("klaster", {}, "'klaster' means nothing, and nothing is announced"),
        ("true", {"vpc": "green"}, "Vpc 'green' is not admitted to BGP"),
        ("true", {"nat_outgoing": True}, "with natOutgoing, UDP by other nodes than the pod's gets no reply"),
        ("local", {"nat_outgoing": True}, ""),
        ("false", {"vpc": "green"}, ""),
        ("cluster", {}, ""),
    ],
)
def test_who_writes_the_annotation_is_warned(said: str, spec: dict[str, Any], words: str) -> None:
    plugin = SpeakerPlugin(SpeakerConfig(), ClusterConfig())
    view = default_cluster().engine.rendering.view()
    heard = list(plugin.admission_warnings(sdk.Subnet(meta("shop", bgp=said), sdk.SubnetSpec(**spec)), view))
    assert (len(heard) == 1 and words in heard[0]) if words else not heard


@pytest.mark.parametrize(
    ("tenants", "of_subnet", "of_namespace", "of_pod", "told"),
    [
        ("strict", "", "", "true", True),
        ("strict", "local", "", "cluster", True),
        ("strict", "local", "", "local", False),
        ("strict", "", "true", "true", False),
        ("strict", "", "", "false", False),
        ("trusting", "", "", "true", False),
    ],
)
def test_the_author_of_a_pod_is_told_what_does_not_count(tenants: str, of_subnet: str, of_namespace: str, of_pod: str, told: bool) -> None:
    """By ``kubectl``, and by an Event: who writes a Deployment sees no warning."""
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, SpeakerPlugin, cluster=ClusterConfig(tenants=tenants))
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "annotations": {ALLOW_ROUTES: of_namespace}}})
    cluster.apply(
        {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "ovn-default", "annotations": {BGP: of_subnet}}},
        manifest("web", "shop", annotations={BGP: of_pod}),
    )
    for heard in (cluster.ask("admission_warnings", sdk.PODS, "web", "shop"), [failure.message for failure in cluster.failures]):
        assert any(ALLOW_ROUTES in message for message in heard) == told, heard


def test_that_is_told_for_each_of_its_interfaces() -> None:
    cluster = cluster_with(SpeakerPlugin)
    cluster.apply(network("blue"), network("red"), attached_subnet("blue", "10.91.0.0/24"), attached_subnet("red", "10.92.0.0/24"))
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "red", "annotations": {BGP: "true"}}})
    cluster.apply(manifest("web", annotations={BGP: "true", NETWORKS: "blue,red"}))
    about = {failure.message.partition("'true' does not count in Subnet ")[2].partition(",")[0] for failure in cluster.failures}
    assert about == {"ovn-default", "blue"}
