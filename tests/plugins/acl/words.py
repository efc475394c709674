"""Short ways to say common objects, and to ask what came of them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.walk import Packet, deciding_rule, verdict_of
from ovnloom.core.base.net import address
from ovnloom.core.engine.batch import Batch
from ovnloom.core.kube.names import CHASSIS
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.ops import Op
from ovnloom.sdk.testing import FakeCluster


def node(name: str, *addresses: str, **labels: str) -> dict[str, Any]:
    status = {"addresses": [{"type": "InternalIP", "address": address} for address in addresses]}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels, "annotations": {CHASSIS: f"chassis-{name}"}},
        "status": status,
    }


def namespace(name: str, **labels: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {"kubernetes.io/metadata.name": name, **labels}}}


def network_policy(name: str = "web", namespace: str = "default", annotations: dict[str, str] | None = None, **spec: Any) -> dict[str, Any]:
    meta = {"name": name, "namespace": namespace, "annotations": annotations or {}}
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": meta, "spec": {"podSelector": {}, **spec}}


def admin_policy(name: str = "strict", annotations: dict[str, str] | None = None, **spec: Any) -> dict[str, Any]:
    meta = {"name": name, "annotations": annotations or {}}
    spec = {"priority": 5, "subject": {"namespaces": {}}, **spec}
    return {"apiVersion": "policy.networking.k8s.io/v1alpha1", "kind": "AdminNetworkPolicy", "metadata": meta, "spec": spec}


def cluster_policy(name: str = "strict", **spec: Any) -> dict[str, Any]:
    spec = {"tier": "Admin", "priority": 5, "subject": {"namespaces": {}}, **spec}
    return {"apiVersion": "policy.networking.k8s.io/v1alpha2", "kind": "ClusterNetworkPolicy", "metadata": {"name": name}, "spec": spec}


def security_group(name: str = "web", **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "SecurityGroup", "metadata": {"name": name}, "spec": spec}


def subnet(name: str = "blue", **spec: Any) -> dict[str, Any]:
    spec = {"cidrBlock": "10.30.0.0/24", **spec}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}


def packet(src: str, dst: str, protocol: str, port: int, inport: str = "", outport: str = "") -> Packet:
    return Packet(address(src), address(dst), protocol, port, inport=inport, outport=outport)


def passes(world: FakeCluster, switch: str, sent: Packet) -> bool:
    """Returns whether the ACLs of *switch* let *sent* out of its ``inport``, or else into its ``outport``."""
    network = LogicalNetwork(world.engine.store)
    direction, stages = ("to-lport", (False,)) if sent.outport else ("from-lport", (False, True))
    rules = [deciding_rule(network, network.switches[switch], sent, direction, after_balancing=after) for after in stages]
    return all(verdict_of(rule).passes for rule in rules)


def acls(world: FakeCluster, parent: str) -> set[tuple[str, int, int, str, str]]:
    """(direction, tier, priority, match, action) of the ACLs of *parent*, a port group or switch. Not those of ``keep_blocked``."""
    return {
        (str(row["direction"]), int(row["tier"]), int(row["priority"]), str(row["match"]), str(row["action"]))  # type: ignore[arg-type]
        for row in world.rows("ACL").values()
        if row["external_ids"]["parent"] == parent and (row["priority"], row["action"]) != (0, "pass")  # type: ignore[call-overload, index]
    }


def said(world: FakeCluster) -> str:
    """All messages that authors heard."""
    return "\n".join(failure.message for failure in world.failures)


def addresses(world: FakeCluster, name: str) -> set[str]:
    return set(world.rows("Address_Set")[name]["addresses"])  # type: ignore[arg-type]


def ports(world: FakeCluster, group: str) -> set[str]:
    names = {row.uuid: name for name, row in world.rows("Logical_Switch_Port").items()}
    return {names[uuid] for uuid in world.rows("Port_Group")[group]["ports"]}  # type: ignore[union-attr]


@contextmanager
def rendered(world: FakeCluster) -> Iterator[list[Key]]:
    """The objects that are rendered while it lasts."""
    keys, step = list[Key](), world.step

    def counted() -> Batch:
        batch = step()
        keys.extend(batch.rendered)
        return batch

    world.step = counted  # type: ignore[method-assign]  # an observer in between
    yield keys
    world.step = step  # type: ignore[method-assign]


@contextmanager
def watched(world: FakeCluster) -> Iterator[list[list[Op]]]:
    """The operations of each transaction while it lasts."""
    transactions: list[list[Op]] = []
    commit = world.database.commit

    def committed(ops: Iterable[Op]) -> None:
        transactions.append(list(ops))
        commit(transactions[-1])

    world.database.commit = committed  # type: ignore[method-assign]  # an observer in between, the database is the same
    yield transactions
    world.database.commit = commit  # type: ignore[method-assign]
