"""docs/upgrade.md, from a released commit to this checkout and back, with each kind of gateway, while a host has connections to the FIPs.

``OVNLOOM_UPGRADE_FROM`` names another commit that has these gateways. The tests run in their order on one cluster.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator

import pytest

from ovnloom.sandbox import install
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import Options
from ovnloom.sdk.laws.manifests import exported
from ovnloom.sdk.names import LOGICAL_ROUTER
from ovnloom.sdk.workloads import TEMPLATE_HASH
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Json, namespace_spec, pod_spec, yaml_stream
from tests.e2e.test_outages import EGRESS, NAT, OVN, Scene, custom, scene
from tests.plugins.acl.words import network_policy
from tests.upgrade.released import UPGRADE, Release, build_release, check_after, running
from tests.upgrade.traffic import ECHO, ECHO_PORT, Traffic, cluster_ip_paths, inside

__all__ = ["scene"]
pytestmark = pytest.mark.node
RELEASE_0_1, RELEASE_0_3 = "55e9cad0", "ba2bcd44"


@pytest.fixture(scope="module")
def release() -> Release:
    return build_release(default_cache(), os.environ.get("OVNLOOM_UPGRADE_FROM", RELEASE_0_1))


@pytest.fixture(scope="module")
def cluster(release: Release, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running(release, Options(), tmp_path_factory.mktemp("release")) as made:
        yield made


@pytest.fixture(scope="module")
def dns(scene: Scene) -> Iterator[None]:
    scene.cluster.create(custom("VpcDns", OVN, vpc=OVN, subnet=f"{OVN}-pods", replicas=1))
    scene.cluster.wait("condition=Ready", f"vpc-dnses/{OVN}")
    scene.cluster.wait("condition=Available", f"deployment/vpc-dns-{OVN}", namespace=SYSTEM)  # 0.1 says Ready too early
    yield
    scene.cluster.delete("vpc-dnses", OVN)


@pytest.fixture(scope="module")
def to_a_service(cluster: Cluster) -> Traffic:
    """Has connections to a Service, and packets to its Pod that a NetworkPolicy forbids."""
    spec = {"selector": {"pod": "server"}, "ports": [{"port": ECHO_PORT}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "server", "namespace": "shop"}, "spec": spec}
    only_the_client = [{"from": [{"podSelector": {"matchLabels": {"pod": "client"}}}]}]
    cluster.create(namespace_spec("shop"), service, network_policy("server", "shop", ingress=only_the_client))
    nodes = {"client": "node1", "server": "node2", "stranger": "node3"}
    pods = [pod_spec("shop", name, node=node, image=TOOLS, command=ECHO) for name, node in nodes.items()]
    client, server, stranger = cluster.run_pods("shop", *pods)
    address = cluster.get("service", "server", "shop")["spec"]["clusterIP"]
    return Traffic(cluster, cluster_ip_paths(inside(cluster, client), address), {"forbidden by a policy": (stranger, server)})


def templates(cluster: Cluster) -> dict[str, Json]:
    """The Pod templates that the controller writes, without what the upgrade notes say will change: image, nodes, one toleration."""
    workloads = [one for namespace in (SYSTEM, EGRESS) for one in cluster.all("deployment,statefulset", namespace)]
    found = {one["metadata"]["name"]: one["spec"]["template"] for one in workloads if one["metadata"].get("ownerReferences")}
    for name, template in found.items():
        if name.startswith("vpc-nat-gw-"):
            tolerations = template["spec"]["tolerations"]
            template["spec"]["tolerations"] = [one for one in tolerations if one.get("key") != "node.kubernetes.io/not-ready"]
        if not name.startswith("vpc-dns-"):
            template["metadata"]["annotations"].pop(TEMPLATE_HASH, None)
            template["spec"]["affinity"].pop("nodeAffinity", None)
            template["spec"] |= {"nodeSelector": None, "containers": [one | {"image": ""} for one in template["spec"]["containers"]]}
    return found


def approve_held_deletions(cluster: Cluster) -> None:
    """Shows the limitation rollback-held-rows, and takes the step of the manual."""
    in_controller = ("-n", SYSTEM, "exec", "deployment/kube-ovn-controller", "--")

    def held() -> list[str]:
        return re.findall(r"ovnloom approve (\w+)", cluster.kubectl(*in_controller, "sh", "-c", "ovnloom status 2>&1 || true"))

    cluster.eventually(held, "deletions that wait for approval")
    cluster.kubectl(*in_controller, "ovnloom", "approve", held()[0])


def switch_to(scene: Scene, tag: str, *helm: str, connected: tuple[str, ...] = (OVN, NAT)) -> None:
    """Runs Helm under traffic to the Vpcs *connected*. Afterwards the gateways have the image *tag*, and a new Pod has a network."""
    cluster = scene.cluster

    def all_have_it() -> bool:
        return {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in scene.gateway_pods()} == {tag}

    with scene.connections(print, helm[0], connected), install.explained(cluster.plan):
        install.run_helm(cluster.plan, *helm)
        install.wait_rollout(cluster.plan)
        cluster.eventually(all_have_it, f"gateways with the image {tag}", 300)
        scene.wait_for_replicas()
        if tag.startswith(RELEASE_0_1):
            approve_held_deletions(cluster)
        if tag == "dev":
            scene.check()
        else:
            scene.check_without_signal()
    check_after(cluster, helm[0])


def with_free_addresses() -> list[Json]:
    spec = {"type": "LoadBalancer", "loadBalancerClass": "ovnloom.io/ovn", "selector": {"pod": "none"}, "ports": [{"port": 80}]}
    metadata = {"name": "free", "namespace": OVN, "annotations": {LOGICAL_ROUTER: OVN}}
    return [
        custom("OvnEip", "free", externalSubnet="external"),
        custom("Vip", "free-1", subnet="ovn-default"),
        custom("Vip", "free-2", subnet="ovn-default"),
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec},
    ]


def read_stored(cluster: Cluster) -> list[Json]:
    listed = cluster.kubectl("get", "-o", "json", "-f", "-", stdin=yaml_stream(with_free_addresses()))
    return list(json.loads(listed)["items"])


def wait_for_addresses(cluster: Cluster) -> list[object]:
    def read() -> list[object]:
        eip, *vips, service = (stored.get("status", {}) for stored in read_stored(cluster))
        return [eip.get("v4Ip"), *(vip.get("v4ip") for vip in vips), service["loadBalancer"].get("ingress")]

    cluster.eventually(lambda: all(read()), "an address for each object")
    return read()


@pytest.fixture(scope="module")
def chosen_addresses(scene: Scene) -> Iterator[list[object]]:
    """Has the addresses that the earlier release chose."""
    scene.cluster.kubectl("create", "-f", "-", stdin=yaml_stream(with_free_addresses()))
    yield wait_for_addresses(scene.cluster)
    scene.cluster.kubectl("delete", "-f", "-", stdin=yaml_stream(with_free_addresses()))


@pytest.mark.usefixtures("dns", "chosen_addresses")
def test_upgrade(scene: Scene, to_a_service: Traffic) -> None:
    before = templates(scene.cluster)
    assert len(before) == 3, list(before)
    with to_a_service.running():
        switch_to(scene, "dev", *UPGRADE)
    assert templates(scene.cluster) == before, "a change of a template replaces the Pods"


def test_addresses_survive_the_upgrade_and_a_restore(cluster: Cluster, chosen_addresses: list[object]) -> None:
    assert wait_for_addresses(cluster) == chosen_addresses
    backup = [exported(stored) for stored in read_stored(cluster)]
    cluster.kubectl("delete", "-f", "-", stdin=yaml_stream(backup))
    cluster.kubectl("create", "-f", "-", stdin=yaml_stream(backup[::-1]))
    assert wait_for_addresses(cluster) == chosen_addresses


def test_rollback(scene: Scene, release: Release) -> None:
    """A NAT gateway of 0.1 may reset connections when it fails back, so none is held through it."""
    switch_to(scene, release.tag, "rollback", install.RELEASE, connected=(OVN,))


@pytest.mark.skipif(os.environ.get("OVNLOOM_UPGRADE_FROM") != RELEASE_0_3, reason="the manual has these commands for 0.3.0")
def test_rollback_of_ovn_first(scene: Scene, release: Release) -> None:
    switch_to(scene, "dev", *UPGRADE)
    with scene.connections(print, "rollback of OVN", (OVN,)):
        scene.cluster.kubectl("-n", SYSTEM, "rollout", "undo", "deployment/ovn-central", "daemonset/ovs-ovn")
        scene.cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/ovs-ovn")
    switch_to(scene, release.tag, "rollback", install.RELEASE, "--force-conflicts", connected=(OVN,))
