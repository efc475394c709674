"""The law for backups: objects that are exported and created again keep their addresses."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from random import Random
from typing import TYPE_CHECKING, cast

from ovnloom.core.kube.kinds import IPS, NODES, Ip
from ovnloom.core.kube.names import IP_ADDRESS, LOGICAL_SWITCH, pod_port
from ovnloom.sdk.laws.manifests import Manifest, exported, identity
from ovnloom.sdk.simulation.dry_run import merged, plain

if TYPE_CHECKING:
    from ovnloom.sdk.laws.clusters import Cluster
    from ovnloom.sdk.laws.scenario import Scenario

NOT_RESTORED = ("Node", "Namespace")  # they are there before the rest


def restore(scenario: Scenario) -> Iterator[str]:
    """Yields each address that is different after a restore, in the same cluster or in an empty one."""
    random = Random(scenario.seed)
    example = _without_fixed_addresses(scenario)
    cluster = scenario.cluster_with(example)
    before = _addresses(cluster)
    objects = [manifest for manifest in example if manifest["kind"] not in NOT_RESTORED]
    backup = [exported(cluster.get(manifest) or manifest) for manifest in objects]
    records = _exported_ip_objects(cluster)

    for manifest in reversed(objects):
        cluster.delete(manifest)
    cluster.settle()
    _create(cluster, backup, random)
    yield from _changes("in the same cluster", before, _addresses(cluster))

    cluster = scenario.cluster_with(manifest for manifest in example if manifest["kind"] in NOT_RESTORED)
    _create(cluster, [*backup, *records], random)
    yield from _changes("in an empty cluster, with the IP objects", before, _addresses(cluster))

    authored = {identity(manifest): manifest for manifest in example}
    for pod in backup:
        if pod["kind"] == "Pod":
            yield from _taken_address(cluster, pod, authored[identity(pod)])


def _without_fixed_addresses(scenario: Scenario) -> Sequence[Manifest]:
    """Returns the example without the fields that name an object's own address, so that the controller has to choose."""
    ips = _ip_objects(scenario.cluster_with(scenario.example))
    example: list[Manifest] = []
    for manifest in scenario.example:
        own = [ip.spec.ip_address for ip in ips if ip.spec.pod_name == manifest["metadata"]["name"]]
        addresses = ",".join(own).split(",")
        fixed = {name: None for name, value in manifest.get("spec", {}).items() if value and value in addresses}
        example.append(merged(manifest, {"spec": fixed}) if fixed else manifest)
    return example


def _ip_objects(cluster: Cluster) -> list[Ip]:
    """Returns all but those of nodes, which a restore leaves alone."""
    ips = cast("list[Ip]", cluster.caches[IPS.resource].all())
    return [ip for ip in ips if not any(owner.kind == NODES.kind for owner in ip.metadata.owner_references)]


def _addresses(cluster: Cluster) -> dict[str, str]:
    return {ip.metadata.name: f"{ip.spec.ip_address} {ip.spec.mac_address}".strip() for ip in _ip_objects(cluster)}


def _exported_ip_objects(cluster: Cluster) -> list[Manifest]:
    return [exported({"apiVersion": IPS.api_version, "kind": IPS.kind, **plain(ip)}) for ip in _ip_objects(cluster)]


def _create(cluster: Cluster, backup: Sequence[Manifest], random: Random) -> None:
    """Creates the objects in any order, slowly enough for the controller to see each on its own. Those that exist are skipped."""
    for manifest in random.sample(backup, len(backup)):
        if cluster.get(manifest) is None:
            cluster.apply(manifest)
            cluster.settle()


def _changes(where: str, before: Mapping[str, str], after: Mapping[str, str]) -> Iterator[str]:
    for port, addresses in sorted(before.items()):
        if after.get(port) != addresses:
            yield f"restored {where}, {port} has {after.get(port, 'no address')} instead of {addresses}"


def _taken_address(cluster: Cluster, pod: Manifest, authored: Manifest) -> Iterator[str]:
    """Restores *pod* after another one has taken its address. It has to wait only if its author asked for that address."""
    _, namespace, name = identity(pod)
    annotations = pod["metadata"].get("annotations", {})
    if IP_ADDRESS not in annotations or IP_ADDRESS in authored["metadata"].get("annotations", {}):
        return
    cluster.delete(pod)
    cluster.settle()
    taken = {key: annotations[key] for key in (IP_ADDRESS, LOGICAL_SWITCH)}
    cluster.apply({**authored, "metadata": {"name": f"{name}-newcomer", "namespace": namespace, "annotations": taken}})
    cluster.settle()
    cluster.apply(pod)
    cluster.settle()
    if pod_port(namespace, name) not in _addresses(cluster):
        yield f"the restored {identity(pod)} waits for {annotations[IP_ADDRESS]}, which its author did not ask for"
