"""What a migration keeps in the cluster, and where it stands. The progress is not stored: it is read from the objects."""

from __future__ import annotations

import base64
import gzip
import json
from collections.abc import Iterator
from dataclasses import asdict, dataclass

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.migrate import objects
from ovnloom.cli.migrate.chart import RELEASE
from ovnloom.cli.migrate.objects import AGENT, CENTRAL, CONTROLLER, Json, is_kube_ovn
from ovnloom.core.kube.names import OWNER_UID

SECRET = "ovnloom-migration"
SWITCH_APP, PARKED_APP = "ovs", "ovs-kube-ovn"  # the label app of ovs-ovn, and of its old Pod while the new one starts beside it
NAT_GATEWAY, EGRESS_GATEWAY = GATEWAY_LABELS = ("ovn.kubernetes.io/vpc-nat-gw", "ovn.kubernetes.io/vpc-egress-gateway")
OURS, THEIRS, CHANGING = "ovnloom", "Kube-OVN", "changing"


@dataclass
class Saved:
    """Kube-OVN's *installation* as it was, and the *values* for our chart."""

    installation: list[Json]
    values: Json

    def write(self, cluster: Cluster) -> None:
        data = {"saved.json.gz": base64.b64encode(gzip.compress(json.dumps(asdict(self)).encode(), mtime=0)).decode()}
        objects.apply(cluster, [secret(cluster) | {"data": data}])

    @classmethod
    def read(cls, cluster: Cluster) -> Saved | None:
        found = objects.get(cluster, "secret", SECRET)
        return cls(**json.loads(gzip.decompress(base64.b64decode(found[0]["data"]["saved.json.gz"])))) if found else None


def secret(cluster: Cluster) -> Json:
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET, "namespace": cluster.namespace}}


def pods(cluster: Cluster, *apps: str, node: str = "") -> list[Pod]:
    """Also those that are starting or ending."""
    where = [f"--field-selector=spec.nodeName={node}"] if node else []
    return [Pod.read(pod) for pod in objects.get(cluster, "pods", "-l", f"app in ({','.join(apps)})", *where)]


def owner(some: list[Pod]) -> str:
    """Whose these Pods are, once all are ready."""
    owners = {THEIRS if is_kube_ovn(pod.object) else OURS for pod in some}
    settled = all(pod.ready and pod.app != PARKED_APP and "deletionTimestamp" not in pod.object["metadata"] for pod in some)
    return owners.pop() if settled and len(owners) == 1 else CHANGING


def nodes(cluster: Cluster) -> dict[str, str]:
    """The owner of each node. Masters come last."""
    by_node: dict[str, list[Pod]] = {}
    for pod in pods(cluster, SWITCH_APP, PARKED_APP, AGENT):
        by_node.setdefault(pod.node, []).append(pod)
    masters = {pod.node for pod in pods(cluster, CENTRAL)}
    names = sorted(by_node.keys() - {""}, key=lambda name: (name in masters, name))
    return {name: owner(by_node[name]) if len(by_node[name]) > 1 else CHANGING for name in names}


def gateways(cluster: Cluster, *, ours: bool) -> list[Json]:
    """The workloads of NAT and egress gateways."""
    found = (obj for label in GATEWAY_LABELS for obj in cluster.objects("deployments,statefulsets", "-A", "-l", label))
    return [obj for obj in found if (OWNER_UID in obj["metadata"].get("annotations", ())) == ours]


def releases(cluster: Cluster, *labels: str) -> list[Json]:
    """The Secrets in which Helm keeps our release."""
    return objects.get(cluster, "secrets", "-l", ",".join(("owner=helm", f"name={RELEASE}", *labels)))


@dataclass
class Progress:
    started: bool
    nodes: dict[str, str]
    controller: str
    databases: str
    gateways_left: list[str]
    release: bool

    @classmethod
    def read(cls, cluster: Cluster) -> Progress:
        left = [f"{obj['metadata']['namespace']}/{obj['metadata']['name']}" for obj in gateways(cluster, ours=False)]
        parts = owner(pods(cluster, CONTROLLER)), owner(pods(cluster, CENTRAL))
        return cls(bool(objects.get(cluster, "secret", SECRET)), nodes(cluster), *parts, left, bool(releases(cluster, "status=deployed")))

    def lines(self) -> Iterator[str]:
        partial = "partial; continue with `migrate start` or `migrate rollback`"
        yield f"takeover    {'complete' if self.release else partial if self.started else 'none'}"
        changing = [name for name, whose in self.nodes.items() if whose == CHANGING]
        done = sum(whose == OURS for whose in self.nodes.values())
        yield f"nodes       {done} of {len(self.nodes)} run ovnloom" + (
            f"; changing or not ready: {', '.join(changing)}" if changing else ""
        )
        yield f"controller  {self.controller}" + (": new Pods wait for their network" if self.controller == CHANGING else "")
        yield f"databases   {self.databases}"
        yield f"gateways    {'of Kube-OVN: ' + ', '.join(self.gateways_left) if self.gateways_left else 'none left to replace'}"
