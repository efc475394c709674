"""Traffic that a change does not concern. Each request has a new socket, is sent once, and may take its time."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass

from tests.e2e import node_logs
from tests.e2e.cluster import SYSTEM, Cluster, Json, Pod, namespace_spec, pod_spec, subnet_spec
from tests.e2e.paths.probe import DNS_PORT
from tests.e2e.paths.probes import End, Probes, Request

STEADY, IN_VPC, CHANGING = "e2e-bystanders", "e2e-bystanders-vpc", "e2e-bystanders-new"
PORT = 7100
INTERVAL = 0.05  # seconds
RELOADING = 0.5  # seconds around the change of a link or a route


@dataclass(frozen=True, slots=True)
class Bystanders:
    """The clients are on *node*. The requests *across* go to another one."""

    cluster: Cluster
    probes: Probes
    node: str
    local: list[Request]
    across: list[Request]

    @contextmanager
    def undisturbed(self) -> Iterator[None]:
        """Fails for each lost request, unless it is explained by the limitation tunnel-route-reload."""
        with self.probes.repeating([*self.local, *self.across], INTERVAL) as sent:
            yield
            self.cluster.settle()
        reloads = node_logs.route_reloads(self.cluster)
        lost = []
        for request, at, failure in sent:
            is_known = request in self.across and any(abs(moment - at) < RELOADING for moment in reloads)
            if failure and not is_known:
                when = time.strftime("%T", time.gmtime(at))
                where = "another node" if request in self.across else "its node"
                lost.append(f"{when} {request.client.name} -> {request.address} {request.protocol} on {where}: {failure}")
        assert sent
        assert not lost, "\n".join([f"{len(lost)} of {len(sent)} requests are lost", *lost[:30]])


def vpc(name: str) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": name}, "spec": {"namespaces": [name]}}


def subnet(cluster: Cluster, name: str, number: int, **spec: object) -> Json:
    return subnet_spec(name, cluster.plan.families(f"10.233.{number}.0/24", f"fd00:233:{number}::/112"), **spec)


def end_of(pod: Pod) -> End:
    return End(pod.name, pod.node, pod.mac, pod.addresses)


def service(name: str) -> Json:
    spec = {"selector": {"pod": name}, "ipFamilyPolicy": "PreferDualStack", "ports": [{"port": PORT, "protocol": "UDP"}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": STEADY}, "spec": spec}


def requests_to(cluster: Cluster, client: Pod, server: Pod) -> list[Request]:
    cluster_ips = cluster.get("service", server.name, STEADY)["spec"]["clusterIPs"]
    pings = [Request(end_of(client), address, 0, "icmp") for address in server.addresses.values()]
    return pings + [Request(end_of(client), address, PORT, "udp") for address in cluster_ips]


@contextmanager
def bystanders_on(cluster: Cluster, nodes: Sequence[str]) -> Iterator[Bystanders]:
    """Runs them on two of *nodes*, one of which has the cluster's DNS."""
    [dns] = cluster.all("pod", SYSTEM, "--selector=k8s-app=kube-dns")
    node = dns["spec"]["nodeName"]
    other = next(name for name in nodes if name != node)
    cluster.create(*map(namespace_spec, (STEADY, IN_VPC, CHANGING)), service("near"), service("far"))
    cluster.create(vpc(IN_VPC), subnet(cluster, f"{IN_VPC}-pods", 0, vpc=IN_VPC, namespace=IN_VPC))
    cluster.create(pod_spec(IN_VPC, "tenant", node=node))
    places = {"client": node, "near": node, "far": other}
    client, near, far = cluster.run_pods(STEADY, *(pod_spec(STEADY, name, node=place) for name, place in places.items()))
    queries = [Request(end_of(pod), cluster.plan.dns, DNS_PORT, "udp") for pod in (client, cluster.pod(IN_VPC, "tenant"))]
    with closing(Probes(cluster, nodes)) as probes:
        probes.serve([(end_of(near), PORT), (end_of(far), PORT)])
        cluster.settle(STEADY)
        yield Bystanders(cluster, probes, node, queries + requests_to(cluster, client, near), requests_to(cluster, client, far))
    cluster.delete("namespace", STEADY, IN_VPC, CHANGING, wait=False)
    cluster.delete("subnet", f"{IN_VPC}-pods", wait=False)
    cluster.delete("vpc", IN_VPC, wait=False)
