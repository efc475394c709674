"""docs/metallb.md, with MetalLB's own controller, speaker and manifest."""

from __future__ import annotations

import json
import re
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from ovnloom.sandbox import addons, datacentre
from ovnloom.sandbox.command import run
from ovnloom.sandbox.plan import OUTSIDE, bracketed, in_vlan, management, number_of
from ovnloom.sdk.names import EXTERNAL_SUBNET, LOAD_BALANCER_CLASS
from tests.addons.helpers import applied, custom, example, server, upgrade
from tests.e2e.cluster import PORT, Cluster, Json, curl, subnet_spec
from tests.functional.speaker.routers import Bird, remove, root

pytestmark = pytest.mark.e2e
METALLB, PAGE = "metallb-system", "metallb.md"


@pytest.fixture(scope="module", autouse=True)
def metallb(cluster: Cluster) -> Iterator[None]:
    assert cluster.plan.dual, "these tests need both address families"
    source, archives = addons.build_metallb(cluster.plan.cache)
    addons.load(cluster.plan, archives)
    with applied(cluster, (source / "config/manifests/metallb-native.yaml").read_text()):
        for workload in ("deployment/controller", "daemonset/speaker"):
            cluster.kubectl("-n", METALLB, "rollout", "status", workload, "--timeout=180s")
        yield


def service(namespace: str, name: str, pod: str, annotations: dict[str, str], **spec: object) -> Json:
    ports = [{"port": 80, "targetPort": PORT}]
    whole = {"type": "LoadBalancer", "selector": {"pod": pod}, "ports": ports, "ipFamilyPolicy": "PreferDualStack", **spec}
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": namespace, "annotations": annotations},
        "spec": whole,
    }


def ingress(cluster: Cluster, namespace: str, name: str) -> list[str]:
    return [entry["ip"] for entry in cluster.get("service", name, namespace)["status"]["loadBalancer"].get("ingress", ())]


def expose(cluster: Cluster, namespace: str, pod: str, policy: str, **spec: object) -> list[str]:
    """Makes the Service ``<pod>-<policy>``; its addresses."""
    name = f"{pod}-{policy.lower()}"
    cluster.create(service(namespace, name, pod, {}, externalTrafficPolicy=policy, **spec))
    cluster.eventually(lambda: bool(ingress(cluster, namespace, name)), f"address of {name}", 60)
    cluster.settle(namespace)
    return ingress(cluster, namespace, name)


def seen_from(cluster: Cluster, host: str, address: str) -> str:
    """Returns the source that the Pod sees in each connection, from the first one on that MetalLB lets *host* open."""
    first = cluster.first_answer(host, curl(address, 80, "clientip", seconds=3))
    source = cluster.source(host, address, 80)
    assert first.startswith(f"{bracketed(source)}:")
    return source


def test_l2_on_the_network_of_the_nodes(cluster: Cluster, namespace: str) -> None:
    _, neighbour = cluster.run_pods(namespace, server(namespace, "web", "node2"), server(namespace, "neighbour", "node1"))
    with applied(cluster, example(PAGE, "name: nodes")):
        local, everywhere = (expose(cluster, namespace, "web", policy) for policy in ("Local", "Cluster"))
        assert [seen_from(cluster, "out", address) for address in local] == ["172.31.0.253", "fd00:172:31::253"]
        assert len([seen_from(cluster, "out", address) for address in everywhere]) == 2
        for address in (*local, *everywhere):
            assert cluster.source(neighbour, address, 80) in neighbour.addresses.values()
        cluster.delete("service", "--all", namespace=namespace)
    cluster.eventually(lambda: "172.31.0.20" not in cluster.northbound("lb-list"), "end of the addresses in OVN", 30)


@pytest.fixture
def router(cluster: Cluster) -> Iterator[Bird]:
    home = Path(tempfile.mkdtemp(prefix="metallb-", dir="/run"))
    bird = Bird(cluster.plan.space("out"), home, root("routers"), management(OUTSIDE))
    bird.start(",".join(cluster.node_address(node, "4") for node in cluster.plan.nodes), "passive yes;", families=[4])
    yield bird
    bird.stop()
    run(["ip", "-n", bird.space, "route", "flush", "proto", "bird"], check=False)
    remove(home, root("routers"))


def test_bgp(cluster: Cluster, namespace: str, router: Bird) -> None:
    def has_next_hops(address: str, *nodes: str) -> bool:
        found = re.findall(r"via (\S+)", router.birdc("show", "route", f"{address}/32"))
        return set(found) == {cluster.node_address(node, "4") for node in nodes}

    cluster.run_pods(namespace, server(namespace, "web", "node2"))
    with applied(cluster, example(PAGE, "kind: BGPPeer")):
        [local], [everywhere] = (expose(cluster, namespace, "web", policy, ipFamilyPolicy="SingleStack") for policy in ("Local", "Cluster"))
        cluster.eventually(partial(has_next_hops, local, "node2"), "route by the Pod's node", 60)
        cluster.eventually(partial(has_next_hops, everywhere, *cluster.plan.nodes), "routes by all nodes", 60)
        assert seen_from(cluster, "out", local) == management(OUTSIDE)
        assert seen_from(cluster, "out", everywhere) != management(OUTSIDE)
        cluster.delete("service", "--all", namespace=namespace)
        cluster.eventually(partial(has_next_hops, local), "end of the route", 30)


@pytest.fixture(scope="module")
def nics(cluster: Cluster) -> Iterator[None]:
    """The nodes have addresses in the network without a tag, as its hosts have."""
    for node in cluster.plan.nodes:
        v4, v6 = datacentre.addresses(cluster.plan, 0, number_of(node)).split(",")
        cluster.on(node, "sysctl", "net.ipv6.conf.eth2.disable_ipv6=0")
        cluster.on(node, "sh", "-ec", f"ip address add {v4}/24 dev eth2; ip address add {v6}/64 dev eth2 nodad")
    yield
    for node in cluster.plan.nodes:
        cluster.on(node, "ip", "address", "flush", "dev", "eth2")


@contextmanager
def provider_network(cluster: Cluster) -> Iterator[None]:
    with applied(cluster, example(PAGE, "kind: ProviderNetwork")):
        cluster.wait("condition=Ready", "provider-network/net1")
        yield
    cluster.delete("provider-network", "net1")
    for node in cluster.plan.nodes:
        cluster.eventually(lambda node=node: "br-net1" not in cluster.on(node, "ip", "link"), "end of the bridge")  # type: ignore[misc]


def restart_speakers(cluster: Cluster) -> None:
    cluster.kubectl("-n", METALLB, "rollout", "restart", "daemonset/speaker")
    cluster.kubectl("-n", METALLB, "rollout", "status", "daemonset/speaker", "--timeout=180s")


@pytest.fixture(scope="module")
def wire(cluster: Cluster, nics: None) -> Iterator[None]:
    with provider_network(cluster):
        restart_speakers(cluster)  # the limitation metallb-late-interface
        yield


def test_l2_in_a_subnet_on_a_vlan(cluster: Cluster, namespace: str, wire: None) -> None:
    host, clients = "untagged", ["172.28.0.253", "fd00:172:28::253"]
    with applied(cluster, example(PAGE, "enableExternalLBAddress")):
        cluster.wait("condition=Ready", "subnet/wire")
        pods = [server(namespace, "wired", "node2", "wire"), server(namespace, "overlay", "node2")]
        *_, neighbour = cluster.run_pods(namespace, *pods, server(namespace, "neighbour", "node1", "wire"))
        overlay, wired = (expose(cluster, namespace, pod, "Local") for pod in ("overlay", "wired"))
        everywhere = expose(cluster, namespace, "wired", "Cluster")
        assert [seen_from(cluster, host, address) for address in overlay] == clients
        assert [seen_from(cluster, host, address) for address in wired] == ["172.28.0.2", "fd00:172:28::2"]
        assert "see a node's address instead of the client's" in cluster.warning(namespace, "wired-local", "ServedInPart")
        assert len([seen_from(cluster, host, address) for address in everywhere]) == 2
        annotations = cluster.get("service", "wired-local", namespace)["metadata"]["annotations"]
        assert annotations["ovn.kubernetes.io/service_external_ip_from_subnet"] == "wire"
        for address in (*wired, *everywhere):
            assert cluster.hostname(neighbour, address, 80) == "wired"
        cluster.delete("service,pod", "--all", namespace=namespace)
    cluster.delete("subnet", "wire")


@pytest.fixture
def prefer_local(cluster: Cluster) -> Iterator[None]:
    upgrade(cluster, {"func": {"ENABLE_OVN_LB_PREFER_LOCAL": True}})
    yield
    upgrade(cluster, {})


def test_pods_on_a_vlan_see_the_client_if_the_chart_says_so(cluster: Cluster, namespace: str, wire: None, prefer_local: None) -> None:
    host, clients = "untagged", ["172.28.0.253", "fd00:172:28::253"]
    with applied(cluster, example(PAGE, "enableExternalLBAddress")):
        cluster.wait("condition=Ready", "subnet/wire")
        [neighbour] = cluster.run_pods(namespace, server(namespace, "neighbour", "node1", "wire"))
        cluster.run_pods(namespace, server(namespace, "wired", "node2", "wire"))
        addresses = expose(cluster, namespace, "wired", "Local")
        assert [seen_from(cluster, host, address) for address in addresses] == clients
        for address in addresses:
            assert cluster.hostname(neighbour, address, 80) == "wired"

        cluster.delete("pod", "wired", namespace=namespace)
        cluster.run_pods(namespace, server(namespace, "wired", "node3", "wire"))
        cluster.settle(namespace)
        assert [seen_from(cluster, host, address) for address in addresses] == clients
        assert not cluster.all("events", namespace, "--field-selector=reason=ServedInPart")
        cluster.delete("service,pod", "--all", namespace=namespace)
    cluster.delete("subnet", "wire")


@pytest.mark.parametrize("u2o", [False, True], ids=["plain", "u2o"])
def test_pods_on_a_vlan_are_seen_from_any_node(cluster: Cluster, namespace: str, wire: None, prefer_local: None, u2o: bool) -> None:
    """One node announces the address, another has an endpoint too, and the third has none."""
    endpoints = [server(namespace, f"web-{node}", node, "wire") for node in ("node2", "node3")]
    for endpoint in endpoints:
        endpoint["metadata"]["labels"] = {"pod": "web"}
    with applied(cluster, example(PAGE, "enableExternalLBAddress")):
        cluster.kubectl("patch", "subnet", "wire", "--type=merge", "-p", json.dumps({"spec": {"u2oInterconnection": u2o}}))
        cluster.wait("condition=Ready", "subnet/wire")
        cluster.run_pods(namespace, *endpoints)
        clients = cluster.run_pods(namespace, *(server(namespace, f"client-{node}", node, "wire") for node in cluster.plan.nodes))
        addresses = expose(cluster, namespace, "web", "Local")
        assert [seen_from(cluster, "untagged", address) for address in addresses] == ["172.28.0.253", "fd00:172:28::253"]
        for client in clients:
            assert [cluster.source(client, address, 80) for address in addresses] == list(client.addresses.values())
        cluster.delete("service,pod", "--all", namespace=namespace)
    cluster.delete("subnet", "wire")


def test_each_service_has_one_load_balancer(cluster: Cluster, namespace: str, wire: None) -> None:
    """MetalLB's pool has no address for a Service that does not name it. Then MetalLB empties ``status``, and writes nothing else."""
    pool = example(PAGE, "name: nodes").replace("  addresses:", "  autoAssign: false\n  addresses:")
    external = subnet_spec("external", "172.28.20.0/24", vlan="outside", gateway=in_vlan(20, 254), excludeIps=[in_vlan(20, OUTSIDE)])
    cluster.run_pods(namespace, server(namespace, "web", "node1"))
    cluster.kubectl("label", "node", "node2", "ovn.kubernetes.io/external-gw=true")
    with applied(cluster, pool, custom("Vlan", "outside", id=20, provider="net1"), external):
        try:
            cluster.kubectl("patch", "vpc", "ovn-cluster", "--type=merge", '--patch={"spec": {"enableExternal": true}}')
            single = partial(service, namespace, pod="web", ipFamilyPolicy="SingleStack")
            cluster.create(
                single("ours", annotations={}, loadBalancerClass=LOAD_BALANCER_CLASS),
                single("theirs", annotations={"metallb.io/address-pool": "nodes"}),
                single("unclear", annotations={EXTERNAL_SUBNET: "external"}),
            )
            assert "MetalLB takes Services without a class" in cluster.warning(namespace, "unclear", "Invalid")
            cluster.eventually(lambda: all(ingress(cluster, namespace, name) for name in ("ours", "theirs")), "addresses", 60)
            versions = [obj["metadata"]["resourceVersion"] for obj in cluster.all("service", namespace)]
            [ours], [theirs] = (ingress(cluster, namespace, name) for name in ("ours", "theirs"))
            cluster.settle(namespace)
            assert cluster.source("vlan20", ours, 80) == in_vlan(20, OUTSIDE)
            assert seen_from(cluster, "out", theirs)
            assert [obj["metadata"]["resourceVersion"] for obj in cluster.all("service", namespace)] == versions
        finally:
            cluster.delete("service", "--all", namespace=namespace)
            cluster.kubectl("patch", "vpc", "ovn-cluster", "--type=merge", '--patch={"spec": {"enableExternal": false}}')
            cluster.kubectl("label", "node", "node2", "ovn.kubernetes.io/external-gw-")
