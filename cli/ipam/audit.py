"""Who holds which address and since when, from all sources: IP objects, annotations, ports in OVN. They must agree. Pure.

The IP objects are the record. The controller's leases are made again from them and from what objects ask for.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import msgspec

from ovnloom.core.base.net import address as normal
from ovnloom.core.base.net import is_address
from ovnloom.core.desired.values import AddressLease
from ovnloom.core.ipam.address_claims import OWNER_UNKNOWN
from ovnloom.core.ipam.allocator import Ipam
from ovnloom.core.ipam.ports import Port
from ovnloom.core.ipam.ranges import of_entries
from ovnloom.core.kube.attachments import pod_in_network, recorded_providers
from ovnloom.core.kube.kinds import IPS, NODES, PODS, SUBNETS, Ip, Node, Pod, Subnet
from ovnloom.core.kube.names import ALLOCATED, CONTROLLER, IP_ADDRESS, LOGICAL_SWITCH, OWNER_UID, port_of, recorded_node_port
from ovnloom.core.kube.resource import Key, Object


class Claim(NamedTuple):
    """*source* says that *port* has *address* of *subnet*."""

    address: str
    subnet: str
    port: str
    source: str


@dataclass(frozen=True, slots=True)
class Held:
    """One address. *since*: when its IP object was made (RFC 3339)."""

    address: str
    mac: str
    subnet: str
    owner: str
    since: str


@dataclass(frozen=True, slots=True)
class Finding:
    """*kind*: ``leak``, ``duplicate``, ``unrecorded`` or ``count``. *message* has the reason and the fix."""

    kind: str
    address: str
    subnet: str
    message: str


@dataclass(frozen=True, slots=True)
class Audit:
    """*note*: the answer about an address that nobody holds."""

    held: Sequence[Held]
    findings: Sequence[Finding]
    note: str = ""

    def of(self, subnet: str) -> Audit:
        """Only what concerns *subnet*."""
        return Audit([h for h in self.held if h.subnet == subnet], [f for f in self.findings if f.subnet == subnet])

    def about(self, address: str) -> Audit:
        """Only what concerns *address*. Raises ``ValueError`` if it is none."""
        wanted = str(normal(address))
        return Audit([h for h in self.held if wanted in h.address.split(",")], [f for f in self.findings if wanted in f.address.split(",")])


class Auditor:
    """*live*: the objects of the API server, by kind. *ports*: those of the northbound database. *ipam*: what the controller would
    have after a restart."""

    def __init__(self, live: Mapping[str, Mapping[Key, Object]], ports: Collection[Port], ipam: Ipam) -> None:
        def all_of(kind: Any) -> Collection[Any]:
            return live.get(kind.resource, {}).values()

        self._live, self._ports, self._ipam = live, ports, ipam
        self.subnets: dict[str, Subnet] = {s.metadata.name: s for s in all_of(SUBNETS)}
        self._ips: dict[str, Ip] = {ip.metadata.name: ip for ip in all_of(IPS)}
        self._pods: list[Pod] = [pod for pod in all_of(PODS) if not pod.spec.host_network]
        self._nodes: list[Node] = list(all_of(NODES))

    def audit(self) -> Audit:
        parts = (self._duplicates(), self._stale_ip_objects(), self._stale_ports(), self._unrecorded(), self._counts())
        findings = [finding for part in parts for finding in part]
        return Audit(sorted(self._held(), key=lambda h: (h.subnet, _order(h.address))), sorted(findings, key=lambda f: (f.kind, f.address)))

    def why_not_held(self, address: str) -> str:
        """Why nobody holds *address*, in a message."""
        wanted = str(normal(address))
        for name, subnet in self.subnets.items():
            if any(block.contains(normal(wanted)) for block in subnet.blocks):
                if wanted in _addresses_in(subnet.spec.gateway):
                    return f"{wanted} is the gateway of Subnet {name}"
                given = self._may_be_given(subnet, wanted)
                return f"{wanted} of Subnet {name} is free" if given else f"{wanted} is one of spec.excludeIps of Subnet {name}"
        return f"{wanted} is in no Subnet"

    @staticmethod
    def _with_owner(lease: AddressLease | None) -> AddressLease | None:
        """*lease*, unless it only keeps the addresses of a port whose owner is not known."""
        return lease if lease and lease.owner != OWNER_UNKNOWN else None

    def _leases(self, subnet: str) -> Iterator[AddressLease]:
        return filter(self._with_owner, self._ipam.leases(subnet))

    def _held(self) -> Iterator[Held]:
        recorded = {claim.port for claim in self._annotations()} | self._ips.keys()
        for subnet in self.subnets:
            for lease in self._leases(subnet):
                if lease.port in recorded:
                    ip = self._ips.get(lease.port)
                    since = (ip.metadata.creation_timestamp or "") if ip else ""
                    kept = "" if lease.owner.resource != IPS.resource else " (kept for the next pod of this name)"
                    owner = self._owner(ip, lease.port) if kept else str(lease.owner)
                    yield Held(lease.text, lease.mac, subnet, f"{owner}{kept}", since)

    # the sources

    def _annotations(self) -> Iterator[Claim]:
        for holder, port, name in (
            *(
                (pod_in_network(p, provider), port_of(p.metadata, provider), _pod(p))
                for p in self._pods
                if not p.finished
                for provider in recorded_providers(p.metadata.annotations)
            ),
            *((n, recorded_node_port(n.metadata), f"node {n.metadata.name}") for n in self._nodes),
        ):
            annotations = holder.metadata.annotations
            if annotations.get(ALLOCATED) == "true":
                for address in _addresses_in(annotations.get(IP_ADDRESS, "")):
                    yield Claim(address, annotations.get(LOGICAL_SWITCH, ""), port, f"the annotation of {name}")

    def _ip_objects(self) -> Iterator[Claim]:
        for name, ip in self._ips.items():
            for address in _addresses_in(f"{ip.spec.v4_ip_address},{ip.spec.v6_ip_address}"):
                yield Claim(address, ip.spec.subnet, name, f"IP object {name}")

    def _claims(self) -> Iterator[Claim]:
        yield from self._annotations()
        yield from self._ip_objects()
        for port in self._ports:
            yield from (Claim(address, port.switch, port.name, f"port {port.name} in OVN") for address in port.addresses)
        for name, subnet in self.subnets.items():
            yield from (
                Claim(address, name, f"gateway of {name}", f"the gateway of Subnet {name}")
                for address in _addresses_in(subnet.spec.gateway)
            )
            yield from (
                Claim(address, name, f"vip of {name}", f"spec.vips of Subnet {name}")
                for address in _addresses_in(",".join(subnet.spec.vips))
            )

    # what is wrong

    def _duplicates(self) -> Iterator[Finding]:
        """An address that two ports of one Vpc have. Subnets of different Vpcs may overlap."""
        by_address: dict[tuple[str, str], dict[str, list[Claim]]] = defaultdict(lambda: defaultdict(list))
        for claim in self._claims():
            if subnet := self.subnets.get(claim.subnet):
                by_address[subnet.spec.vpc, claim.address][claim.port].append(claim)
        for (_, address), by_port in by_address.items():
            if len(by_port) < 2:
                continue
            first = next(iter(by_port.values()))[0]
            if by_port.keys() <= {lease.port for lease in self._ipam.holders(first.subnet, address)}:  # one lends it to the other
                continue
            if all(self._is_of_same_node(address, port) for port in by_port):
                continue
            sides = " and by ".join(", ".join(claim.source for claim in claims) for claims in by_port.values())
            holder = self._with_owner(self._ipam.holder(first.subnet, address))
            way = f"it belongs to {holder.owner}: delete the other and create it with another address" if holder else "delete one of them"
            yield Finding("duplicate", address, first.subnet, f"{address} of Subnet {first.subnet} is held twice, by {sides}; {way}")

    def _stale_ip_objects(self) -> Iterator[Finding]:
        for name, ip in self._ips.items():
            held = ",".join(_addresses_in(f"{ip.spec.v4_ip_address},{ip.spec.v6_ip_address}"))
            lease = self._with_owner(self._ipam.lease(name))
            if ip.metadata.deletion_timestamp:
                kept = ", ".join(ip.metadata.finalizers)
                reason = f"is being deleted since {ip.metadata.deletion_timestamp} and a finalizer keeps it ({kept})"
            elif ip.spec.subnet not in self.subnets:
                reason = f"is of Subnet {ip.spec.subnet}, which does not exist"
            elif lease is None:
                reason = f"has no owner any more: {self._why_unowned(ip)}"
            elif lease.owner.resource != IPS.resource and ip.metadata.annotations.get(OWNER_UID, lease.uid) != lease.uid:
                reason = f"names an owner that is gone (uid {ip.metadata.annotations[OWNER_UID]}); {lease.owner} has the address now"
            elif held != lease.text:
                reason = f"says {held}, and {lease.owner} has {lease.text}"
            else:
                continue
            yield Finding("leak", held, ip.spec.subnet, f"IP object {name} ({held}) {reason}; {_cleaned_up(f'kubectl delete ip {name}')}")

    def _why_unowned(self, ip: Ip) -> str:
        name = self._owner(ip, ip.metadata.name)
        pod = self._live.get(PODS.resource, {}).get(Key(PODS.resource, ip.spec.namespace, ip.spec.pod_name))
        if not ip.spec.namespace:
            return f"there is no {name}"
        if not isinstance(pod, Pod):
            return f"there is no {name}"
        if pod.finished:
            return f"{name} has ended ({pod.status.phase})"
        return f"{name} has no address; ovnloom explain pod/{ip.spec.namespace}/{ip.spec.pod_name} says why"

    def _owner(self, ip: Ip | None, port: str) -> str:
        if ip is None:
            return port
        return f"pod {ip.spec.namespace}/{ip.spec.pod_name}" if ip.spec.namespace else f"node {ip.spec.pod_name}"

    def _stale_ports(self) -> Iterator[Finding]:
        for port in self._ports:
            subnet, lease, held = self.subnets.get(port.switch), self._with_owner(self._ipam.lease(port.name)), ",".join(port.addresses)
            if subnet is None or (lease and set(port.addresses) <= set(lease.addresses)):
                continue
            if port.addresses and all(self._is_of_same_node(address, port.name) for address in port.addresses):
                continue
            if port.ours and lease is None:
                message = f"port {port.name} of switch {port.switch} has {held}, and no pod or node of that name has an address"
                yield Finding("leak", held, port.switch, f"{message}; {_cleaned_up(f'ovn-nbctl lsp-del {port.name}')}")
            elif port.ours and lease:
                message = f"port {port.name} has {held} in OVN, and {lease.owner} has {lease.text}"
                yield Finding("leak", held, port.switch, f"{message}; {_cleaned_up('')}")
            elif inside := [address for address in port.addresses if self._may_be_given(subnet, address)]:
                yield Finding(
                    "unrecorded",
                    ",".join(inside),
                    port.switch,
                    f"port {port.name} of switch {port.switch}, which is not ours, has {','.join(inside)}, and a pod may get "
                    "the same: add it to spec.excludeIps, or remove the port",
                )

    def _is_of_same_node(self, address: str, port: str) -> bool:
        """Returns whether *port* is a node's, and that node holds *address*. While ``join`` is renumbered, it has two leases."""
        lease = self._ipam.lease(port)
        holder = self._ipam.holder(lease.subnet, address) if lease and lease.owner.resource == NODES.resource else None
        return bool(lease and holder and holder.owner == lease.owner)

    def _may_be_given(self, subnet: Subnet, address: str) -> bool:
        excluded = of_entries(subnet.spec.exclude_ips, lenient=True)
        number = normal(address)
        return number.value not in excluded[number.version] and any(block.contains(number) for block in subnet.blocks)

    def _unrecorded(self) -> Iterator[Finding]:
        """Addresses that are in an annotation and in no IP object: after a restart the IP objects count."""
        by_port: dict[str, list[Claim]] = defaultdict(list)
        for claim in self._annotations():
            by_port[claim.port].append(claim)
        for port, claims in by_port.items():
            ip = self._ips.get(port)
            recorded = set(_addresses_in(f"{ip.spec.v4_ip_address},{ip.spec.v6_ip_address}")) if ip else set()
            lacking = [claim.address for claim in claims if claim.address not in recorded]
            if lacking:
                what = f"IP object {port} says {','.join(sorted(recorded))}" if ip else f"there is no IP object {port}"
                way = f"{CONTROLLER} writes it when it leads; see its log if it stays so"
                message = f"{claims[0].source} says {','.join(lacking)}, and {what}: {way}"
                yield Finding("unrecorded", ",".join(lacking), claims[0].subnet, message)

    def _counts(self) -> Iterator[Finding]:
        for name, subnet in self.subnets.items():
            leases = list(self._leases(name))
            status = msgspec.json.decode(subnet.status) if subnet.status else {}
            pairs = ((4, "v4usingIPs", "v4"), (6, "v6usingIPs", "v6")) if self._ipam.usage(name) else ()
            for version, field, family in pairs:
                using = len({held for lease in leases if (held := getattr(lease, family))})  # one that is lent counts once
                if field in status and int(status[field]) != using:
                    yield Finding(
                        "count",
                        "",
                        name,
                        f"Subnet {name}: status.{field} is {int(status[field])}, and {using} IPv{version} addresses are held: {CONTROLLER} "
                        "corrects it within a second while it leads; restart it if it stays so",
                    )


def _cleaned_up(command: str) -> str:
    return f"{CONTROLLER} removes it while it leads" + (f"; if it stays: {command}" if command else "; see its log if it stays")


def _pod(pod: Pod) -> str:
    return f"pod {pod.metadata.namespace}/{pod.metadata.name}"


def _addresses_in(text: str) -> list[str]:
    """The addresses in *text*, in normal form; anything else is left out."""
    return [str(normal(part.strip())) for part in text.split(",") if is_address(part.strip())]


def _order(address: str) -> tuple[int, int]:
    first = normal(address.partition(",")[0])
    return first.version, first.value
