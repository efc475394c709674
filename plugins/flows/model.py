"""Flows as the API returns them, and what a viewer may know of one."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Literal

import msgspec
from msgspec.structs import replace

from ovnloom.sdk.aggregation import Rights

Verdict = Literal["allowed", "dropped", "sent", "audited"]
DENIED = ("dropped", "audited")
_ADMIN = "policy.networking.k8s.io"
NAMESPACED = {"Service": "services", "NetworkPolicy": "networkpolicies.networking.k8s.io"}
CLUSTER_SCOPED = {
    "Node": "nodes",
    "Subnet": "subnets.kubeovn.io",
    "Vpc": "vpcs.kubeovn.io",
    "SecurityGroup": "security-groups.kubeovn.io",
    "AdminNetworkPolicy": f"adminnetworkpolicies.{_ADMIN}",
    "BaselineAdminNetworkPolicy": f"baselineadminnetworkpolicies.{_ADMIN}",
    "ClusterNetworkPolicy": f"clusternetworkpolicies.{_ADMIN}",
}
RESOURCES = {"Pod": "pods", **NAMESPACED, **CLUSTER_SCOPED}


class Endpoint(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """*kind* is Pod, Service, Node or Address. It has no *name* if the viewer may not know it.

    *network* is that of a secondary interface. *shared*: the Pod holds the address beside its own, such as that of a Vip.
    *domain* is the DNS name by which the source of the flow has looked up an Address.
    """

    kind: str
    address: str
    namespace: str = ""
    name: str = ""
    workload: str = ""
    network: str = ""
    shared: bool = False
    domain: str = ""

    @property
    def group(self) -> tuple[str, ...]:
        """The same for all Pods of a workload, and for all addresses of a domain."""
        if self.domain:
            return self.kind, self.domain
        return (
            (self.kind, self.namespace, self.workload or self.name, self.network)
            if self.namespace and not self.shared
            else (self.kind, self.namespace, self.address)
        )

    def seen_with(self, rights: Rights) -> Endpoint:
        return (
            self
            if not self.name or rights.may_list(RESOURCES[self.kind], self.namespace)
            else Endpoint(self.kind, self.address, shared=self.shared)
        )

    def __str__(self) -> str:
        if self.kind == "Pod" and self.name:
            return f"{self.namespace}/{self.workload}"
        if self.namespace:
            return f"svc/{self.namespace}/{self.name}"
        return f"node/{self.name}" if self.name else self.domain or self.address


class Rule(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """The object whose row decided. *field* is where it has the rule; *isolation*: it selects the Pod, and no rule allows the flow.

    *audited*: it would drop the flow if the audited policies were enforced. *domain* is the name or wildcard that it is for.
    """

    kind: str
    direction: str
    action: str
    namespace: str = ""
    name: str = ""
    field: str = ""
    isolation: bool = False
    match: str = ""
    audited: bool = False
    domain: str = ""

    def seen_with(self, rights: Rights) -> Rule:
        if rights.may_list(RESOURCES.get(self.kind, ""), self.namespace):
            return self if rights.everything else replace(self, match="")
        return Rule(self.kind, self.direction, self.action, isolation=self.isolation, audited=self.audited)


class Flow(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel", gc=False):
    """*count* packets between the times *first* and *time*: first packets of connections, or dropped ones.

    *local*: the source is the node of the destination, which no policy keeps out; or this is a reply to it that came too late.
    *addresses* are the latest ones of the destination's domain, if it had several.
    """

    time: float
    first: float
    count: int
    source: Endpoint
    destination: Endpoint
    protocol: str
    port: int
    verdict: Verdict
    reason: str = ""
    rules: tuple[Rule, ...] = ()
    service: Endpoint | None = None
    service_port: int = 0
    local: bool = False
    addresses: tuple[str, ...] = ()

    @property
    def path(self) -> Hashable:
        """The same for the samples of one packet."""
        return self.source, self.destination.address, self.protocol, self.port

    @property
    def between_pods(self) -> Hashable:
        return self.source, self.destination.domain or self.destination, self.protocol, self.port, *self._outcome

    @property
    def between_workloads(self) -> Hashable:
        source = () if self.local and self.source.kind == "Node" else self.source.group
        return *source, *self.destination.group, self.protocol, self.port, *self._outcome

    @property
    def _outcome(self) -> tuple[Hashable, ...]:
        """The verdict and its cause. Each policy has its own count of what it denies."""
        denying = [rule for rule in self.rules if rule.action != "allow"] if self.verdict in DENIED else []
        return self.verdict, self.reason, *((rule.kind, rule.namespace, rule.name, rule.field) for rule in denying)

    def seen_with(self, rights: Rights) -> Flow | None:
        """``None`` unless one end is in a Namespace that the viewer sees."""
        if rights.everything:
            return self
        if not (rights.sees(self.source.namespace) or rights.sees(self.destination.namespace)):
            return None
        return replace(
            self,
            source=self.source.seen_with(rights),
            destination=self.destination.seen_with(rights),
            service=self.service.seen_with(rights) if self.service else None,
            rules=tuple(rule.seen_with(rights) for rule in self.rules),
        )
