"""Waits until a change has reached the nodes, by the signals of each component on its way. No packet is sent for that."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TYPE_CHECKING

from ovnloom.sandbox.plan import bracketed
from tests.e2e.api import Json

if TYPE_CHECKING:
    from tests.e2e.cluster import Cluster

SYSTEM = "kube-system"
CONTROLLER_PORT, AGENT_PORT = 10660, 10665
KUBE_PROXY_METRICS = "http://127.0.0.1:10249/metrics"
PROXY_RULES = "kubeproxy_sync_proxy_rules_"
# The round that is running may have begun before the change.
REVALIDATE = "ovs-appctl -T 60 revalidator/wait && ovs-appctl -T 60 revalidator/wait"


def settle(cluster: Cluster, *namespaces: str) -> None:
    """Waits for the controller, the agents, OVN and the datapath's caches. For the Services of *namespaces* also for kube-proxy."""
    sync_controller(cluster)
    for namespace in namespaces:
        cluster.eventually(partial(_endpoints_are_current, cluster, namespace), f"the EndpointSlices of {namespace}")
    with ThreadPoolExecutor(3 * len(cluster.plan.nodes)) as pool:
        list(pool.map(partial(_sync, cluster, AGENT_PORT), cluster.plan.nodes))
        sync_controller(cluster)  # it reacts to its own writes, and to those of the agents
        wait_for_flows(cluster)
        jobs = [pool.submit(_revalidate, cluster, node) for node in cluster.plan.nodes]
        jobs += [pool.submit(_sync, cluster, AGENT_PORT, node) for node in cluster.plan.nodes]  # for stale connections
        if namespaces:
            jobs += [pool.submit(_sync_kube_proxy, cluster, node) for node in cluster.plan.nodes]
        for job in jobs:
            job.result()


def wait_for_flows(cluster: Cluster) -> None:
    """Waits until every node has the flows for the northbound database. Earlier releases have no other signal."""
    cluster.eventually(partial(_flows_are_installed, cluster), "the flows of all nodes")


def wait_for_bfd(cluster: Cluster) -> None:
    """Waits until the nodes monitor each other, as they do for a Subnet with several gateways. Until then a gateway may serve for another.

    Call it after ``settle``, and only while all nodes are up.
    """
    for node in cluster.plan.nodes:
        cluster.eventually(partial(_bfd_is_up, cluster, node), f"the BFD sessions of {node}")
    settle(cluster)


def _bfd_is_up(cluster: Cluster, node: str) -> bool:
    [switch] = cluster.all("pod", SYSTEM, "--selector=app=ovs", f"--field-selector=spec.nodeName={node},status.phase=Running")
    find = ("ovs-vsctl", "--bare", "--columns=name", "find", "Interface", "bfd:enable=true")
    monitored = cluster.in_container(switch, *find).split()
    alive = cluster.in_container(switch, *find, "bfd_status:forwarding=true").split()
    return set(monitored) == set(alive)


def sync_controller(cluster: Cluster) -> None:
    """Waits until the controller has reconciled all changes so far."""

    def synced() -> bool:
        leader = cluster.get("lease", "kube-ovn-controller", SYSTEM)["spec"].get("holderIdentity")
        if not leader:
            return False
        return _request_sync(cluster, CONTROLLER_PORT, cluster.get("pod", leader, SYSTEM)["spec"]["nodeName"])

    cluster.eventually(synced, "the controller's /sync")


def _sync(cluster: Cluster, port: int, node: str) -> None:
    cluster.eventually(partial(_request_sync, cluster, port, node), f"/sync at port {port} of {node}")


def _request_sync(cluster: Cluster, port: int, node: str) -> bool:
    scheme = "https" if cluster.plan.containers else "http"  # machines alone run the chart's defaults
    address = bracketed(cluster.node_address(node, cluster.families[0]))
    return cluster.on(node, "curl", "-sSkg", "--fail", f"{scheme}://{address}:{port}/sync") == "ok\n"


def _flows_are_installed(cluster: Cluster) -> bool:
    cluster.northbound("--timeout=60", "--wait=hv", "sync")
    return True


def _revalidate(cluster: Cluster, node: str) -> None:
    def revalidated() -> bool:
        switches = cluster.all("pod", SYSTEM, "--selector=app=ovs", f"--field-selector=spec.nodeName={node},status.phase=Running")
        for switch in switches:
            cluster.in_container(switch, "sh", "-c", REVALIDATE)
        return bool(switches)

    cluster.eventually(revalidated, f"revalidation on {node}")


def _sync_kube_proxy(cluster: Cluster, node: str) -> None:
    def synced() -> bool:
        samples = {}
        for line in cluster.on(node, "curl", "-sS", "--fail", KUBE_PROXY_METRICS).splitlines():
            if line.startswith(PROXY_RULES):
                name, _, value = line.removeprefix(PROXY_RULES).rpartition(" ")
                samples[name] = float(value)
        # Before 1.33 both families share one sample.
        has_families = "last_queued_timestamp_seconds" not in samples
        for family in cluster.families:
            labels = f'{{ip_family="IPv{family}"}}' if has_families else ""
            if samples[f"last_queued_timestamp_seconds{labels}"] > samples.get(f"last_timestamp_seconds{labels}", 0):
                return False
        return not samples["endpoint_changes_pending"] and not samples["service_changes_pending"]

    cluster.eventually(synced, f"kube-proxy on {node}")


def _endpoints_are_current(cluster: Cluster, namespace: str) -> bool:
    """Compares the EndpointSlices of *namespace* with its Services and Pods."""
    pods = [pod for pod in cluster.all("pod", namespace) if _is_ready(pod)]
    wanted = set()
    selecting = [service for service in cluster.all("service", namespace) if service["spec"].get("selector")]
    for service in selecting:
        for pod in pods:
            wanted |= _endpoints_of(service, pod)

    names = {service["metadata"]["name"] for service in selecting}
    published = set()
    for endpoint_slice in cluster.all("endpointslices", namespace):
        name = endpoint_slice["metadata"]["labels"].get("kubernetes.io/service-name")
        if name not in names:
            continue
        for endpoint in endpoint_slice["endpoints"] or ():
            if endpoint["conditions"].get("ready"):
                published |= {(name, endpoint["addresses"][0], port["port"]) for port in endpoint_slice["ports"] or ()}
    return published == wanted


def _endpoints_of(service: Json, pod: Json) -> set[tuple[str, str, int]]:
    """Returns the Service's name, an address and a port for each endpoint that *pod* is."""
    spec = service["spec"]
    if not spec["selector"].items() <= pod["metadata"].get("labels", {}).items():
        return set()
    endpoints = set()
    for address in (entry["ip"] for entry in pod["status"]["podIPs"]):
        family = "IPv6" if ":" in address else "IPv4"
        if family in spec["ipFamilies"]:
            endpoints |= {(service["metadata"]["name"], address, port["targetPort"]) for port in spec["ports"]}
    return endpoints


def _is_ready(pod: Json) -> bool:
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", ())}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]
