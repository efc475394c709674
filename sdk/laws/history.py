"""The laws for a long life: only the present objects count, and the changes of one tenant do not reach another."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from random import Random
from typing import TYPE_CHECKING, Any, cast

import msgspec

from ovnloom.core.base import net
from ovnloom.core.kube.kinds import IPS, NODES, PODS, Ip
from ovnloom.core.kube.names import ALLOCATED, ANNOTATION, IP_ADDRESS, LOGICAL_SWITCH, MAC_ADDRESS
from ovnloom.core.process import admission
from ovnloom.sdk.laws.clusters import LONGEST_TOMBSTONE, Cluster, Refused
from ovnloom.sdk.laws.edits import Edit, edits_of
from ovnloom.sdk.laws.manifests import Identity, Manifest, identity
from ovnloom.sdk.laws.state import Fact, differences, node_facts, objects_in, row_facts, status_facts
from ovnloom.sdk.simulation.dry_run import merged, plain
from ovnloom.sdk.testing import FakeCluster

if TYPE_CHECKING:
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.resource import Object
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.sdk.laws.scenario import Scenario

ADDRESS_ANNOTATIONS = (ALLOCATED, IP_ADDRESS, MAC_ADDRESS, LOGICAL_SWITCH)
LAST_VPC = ANNOTATION + "vpc"  # of a Service
DELETIONS, RESTARTS = 0.25, 0.3  # shares of the steps
BYSTANDER = "bystander"
TENANT: Sequence[Manifest] = (
    {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": BYSTANDER}},
    {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": BYSTANDER}, "spec": {"namespaces": [BYSTANDER]}},
    {
        "apiVersion": "kubeovn.io/v1",
        "kind": "Subnet",
        "metadata": {"name": f"{BYSTANDER}s"},
        "spec": {"vpc": BYSTANDER, "cidrBlock": "10.251.0.0/24", "namespaces": [BYSTANDER]},
    },
    {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": BYSTANDER, "namespace": BYSTANDER}, "spec": {"nodeName": "n1"}},
    {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": BYSTANDER, "namespace": "kube-system"}, "spec": {"nodeName": "n1"}},
)


class Life:
    """Takes the example through edits, deletions and restarts. ``present`` has what its authors have written last."""

    def __init__(self, scenario: Scenario, cluster: Cluster) -> None:
        self._scenario, self._cluster = scenario, cluster
        self._random = Random(scenario.seed)
        self._original = {identity(manifest): manifest for manifest in scenario.example}
        self.present = dict(self._original)
        self.told: list[str] = []
        self._unused_edits: list[Edit] = []

    def step(self, webhook: FakeCluster | None = None) -> None:
        """Makes one change that *webhook* admits. Sometimes no controller runs meanwhile."""
        self.told.append("")
        if self._random.random() < RESTARTS:
            self._cluster.stop()
            self.told[-1] = "while no controller runs, "
        changed = [name for name, manifest in self._original.items() if self.present.get(name) != manifest]
        if not self.present or self._random.random() < len(changed) / (len(changed) + 1):
            self.revert(self._random.choice(changed))
        elif self._random.random() < DELETIONS or not self._refill_edits():
            self._delete(self._random.choice(list(self.present)))
        else:
            self._edit(self._unused_edits.pop(), webhook)

    def revert(self, name: Identity) -> None:
        self.told[-1] += f"{name} is applied as in the example; "
        self._apply(self._original[name])

    def start_over(self) -> None:
        """Deletes all objects, as the owner of one that stays Terminating would, and applies the example."""
        self.told[-1] += "all is deleted and applied again; "
        for manifest in reversed(self._original.values()):
            if self._cluster.get(manifest):
                self._cluster.delete(manifest)
        self._cluster.settle()
        for manifest in self._original.values():
            self._apply(manifest)

    def _refill_edits(self) -> bool:
        """Returns whether there are edits. Each has its turn before one is repeated."""
        if not self._unused_edits:
            for manifest in self._original.values():
                self._unused_edits += edits_of(manifest, self._scenario.kinds[manifest["kind"]])
            self._random.shuffle(self._unused_edits)
        return bool(self._unused_edits)

    def _edit(self, edit: Edit, webhook: FakeCluster | None) -> None:
        if webhook and _is_refused(edit.manifest, webhook):
            self._cluster.settle()
            return
        self.told[-1] += f"{edit.description}; "
        self._apply(edit.manifest)

    def _apply(self, manifest: Manifest) -> None:
        try:
            self._cluster.apply(manifest)
        except Refused as refusal:
            self.told[-1] += f"the API server refuses that ({refusal!s:.80}); "
        else:
            self.present[identity(manifest)] = manifest
        self._cluster.settle()

    def _delete(self, name: Identity) -> None:
        self.told[-1] += f"{name} is deleted; "
        manifest = self.present.pop(name)
        self._cluster.delete(manifest)
        self._cluster.settle()
        if self._cluster.get(manifest):
            self.start_over()

    @property
    def story(self) -> str:
        """Returns the last few steps, for a message."""
        return "".join(self.told[-3:]).removesuffix("; ")


def _is_refused(manifest: Manifest, webhook: FakeCluster) -> bool:
    kind = webhook.kind_of(manifest)
    old = webhook.merge(kind, manifest)[0]
    new = msgspec.json.decode(msgspec.json.encode(manifest), type=kind.struct)
    return bool(admission.review_change(kind, new, old, webhook.plugins, webhook.engine.rendering.view()).refused)


def history(scenario: Scenario) -> Iterator[str]:
    """Yields how the cluster differs, after the first step that makes it differ, from one that was given the present objects.

    While an object is invalid its last good state stays, so there is nothing to compare.
    """
    if not scenario.example:
        return
    cluster = scenario.cluster_with(scenario.example)
    life = Life(scenario, cluster)
    fresh = _without_history(scenario, cluster, life)
    usual = {failure.message for failure in fresh.failures}
    for _ in range(scenario.steps):
        life.step(fresh)
        cluster.expire_tombstones()
        cluster.settle_statuses()
        fresh = _without_history(scenario, cluster, life)
        if not {failure.message for failure in fresh.failures} <= usual:
            continue
        expected = _comparable_rows(fresh.database.replica, fresh.caches)
        found = _comparable_rows(cluster.replica, cluster.caches)
        if _all_is_published(fresh):
            expected |= node_facts(scenario.agent, objects_in(fresh.caches))
            found |= node_facts(scenario.agent, objects_in(cluster.caches))
            expected |= _comparable_statuses(fresh.caches, life)
            found |= _comparable_statuses(cluster.caches, life)
        if wrong := differences(expected, found):
            yield from (f"after this ({life.story}), the cluster {difference}" for difference in wrong)
            return


def _without_history(scenario: Scenario, cluster: Cluster, life: Life) -> FakeCluster:
    """Returns a new cluster with the present objects. Of *cluster* it gets their uids and addresses, and what nobody applies."""
    fresh = FakeCluster(*scenario.plugins())
    given = [*_bare_nodes(cluster), *_of_api_server(cluster)]
    manifests = {identity(manifest): manifest for manifest in given} | life.present
    for manifest in manifests.values():
        stored = cluster.get(manifest) or manifest
        metadata = _identifying(stored)
        if manifest["kind"] == "Service" and not _has_pod_endpoint(cluster, life):
            metadata["annotations"] = {key: value for key, value in stored["metadata"].get("annotations", {}).items() if key == LAST_VPC}
        fresh.put(merged(manifest, {"metadata": metadata, **_former_gateway(manifest, stored)}))
    for ip in cast("list[Ip]", cluster.caches[IPS.resource].all()):
        fresh.put({"apiVersion": IPS.api_version, "kind": IPS.kind, **plain(ip)})
    fresh.settle()
    fresh.elapse(LONGEST_TOMBSTONE)  # objects that a plugin creates come one after the other
    return fresh


def _former_gateway(manifest: Manifest, stored: Manifest) -> Manifest:
    """Returns the ``excludeIps`` that the controller filled in for another gateway in the same block. That address stays reserved."""
    if manifest["kind"] != "Subnet" or "excludeIps" in manifest.get("spec", {}):
        return {}
    spec = stored.get("spec", {})
    excluded = spec.get("excludeIps") or []
    is_of_the_gateway = set(excluded) <= set(spec.get("gateway", "").split(","))
    if is_of_the_gateway or not all(net.contains(spec.get("cidrBlock", ""), address) for address in excluded):
        return {}
    return {"spec": {"excludeIps": excluded}}


def _has_pod_endpoint(cluster: Cluster, life: Life) -> bool:
    """Returns whether an EndpointSlice has the address of a Pod. Without one, a Service stays in its last Vpc on purpose."""
    of_pods = set[str]()
    for pod in cluster.caches[PODS.resource].all():
        of_pods.update(pod.metadata.annotations.get(IP_ADDRESS, "").split(","))
    endpoints = chain.from_iterable(one.get("endpoints") or () for one in life.present.values() if one["kind"] == "EndpointSlice")
    return any(of_pods.intersection(endpoint.get("addresses", ())) for endpoint in endpoints)


def _all_is_published(fresh: FakeCluster) -> bool:
    """Returns whether no object waits for a row that another program makes, as ovn-ic makes transit switches."""
    keys = chain.from_iterable(fresh.caches.values())
    return all(fresh.engine.pending_rows.rows_committed(key) for key in keys)


def _bare_nodes(cluster: Cluster) -> Iterator[Manifest]:
    for node in cluster.caches[NODES.resource].all():
        document = plain(node)
        own = {key: value for key, value in node.metadata.annotations.items() if key.endswith("/chassis")}
        metadata = {"name": node.metadata.name, "labels": node.metadata.labels, "annotations": own}
        yield {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": document["status"]}


def _of_api_server(cluster: Cluster) -> Iterator[Manifest]:
    """Yields the Service that a real API server creates for itself, and its endpoints."""
    for cache in cluster.caches.values():
        if cache.kind.kind in ("Service", "EndpointSlice") and (obj := cache.get("default", "kubernetes")):
            yield {"apiVersion": cache.kind.api_version, "kind": cache.kind.kind, **plain(obj)}


def _identifying(stored: Manifest) -> dict[str, Any]:
    metadata = stored["metadata"]
    addresses = {key: value for key, value in metadata.get("annotations", {}).items() if key in ADDRESS_ANNOTATIONS}
    identifying = {"uid": metadata.get("uid"), "creationTimestamp": metadata.get("creationTimestamp")}
    return identifying | ({"annotations": addresses} if stored["kind"] in ("Pod", "Node") else {})


def _comparable_rows(replica: Replica, caches: Mapping[str, Cache[Object]]) -> set[Fact]:
    """Returns the rows without what is chosen once and then kept: the MAC addresses of router ports, and which gateway node is active."""
    naming_a_node = tuple(f"external_ids:{key.name}=" for key in caches[NODES.resource])
    facts = {fact for fact in row_facts(replica) if not _is_rank_of_gateway(fact) and not fact.text.startswith(naming_a_node)}
    ports = [fact for fact in facts if fact.place.startswith("Logical_Router_Port ") and fact.text.startswith("mac=")]
    for port in ports:
        mac, name = port.text.removeprefix("mac="), f"<MAC of {port.place}>"
        facts = {Fact(fact.place.replace(mac, name), fact.text.replace(mac, name)) for fact in facts}
    return facts


def _comparable_statuses(caches: Mapping[str, Cache[Object]], life: Life) -> set[Fact]:
    """Returns the statuses without the fields that name a node, such as the active gateway."""
    naming_a_node = tuple(f"={key.name}" for key in caches[NODES.resource])
    return {fact for fact in status_facts(caches, life.present.values()) if not fact.text.endswith(naming_a_node)}


def _is_rank_of_gateway(fact: Fact) -> bool:
    return fact.place.startswith(("Gateway_Chassis ", "HA_Chassis ")) and fact.text.startswith("priority=")


def bystanders(scenario: Scenario) -> Iterator[str]:
    """Yields what a tenant with a Vpc of its own and a Pod of the default Vpc lose while the example lives beside them."""
    if not scenario.example:
        return
    cluster = scenario.cluster_with(TENANT)
    uids = {(cluster.get(manifest) or manifest)["metadata"].get("uid") for manifest in TENANT}

    def theirs() -> set[Fact]:
        on_nodes = {fact for fact in node_facts(scenario.agent, objects_in(cluster.caches)) if fact.place.endswith(f"/{BYSTANDER}")}
        return row_facts(cluster.replica, uids) | on_nodes

    before = theirs()
    life = Life(scenario, cluster)
    life.told.append("")
    life.start_over()
    for _ in range(scenario.steps):
        if lost := differences(before, before & theirs()):
            yield from (f"after this ({life.story}), a bystander {difference}" for difference in lost)
            return
        life.step()
