"""Reads the part of a large cluster that one trace depends on: some Namespaces, and the objects that belong to none.

Pods, Services and policies matter to a packet only if it has their addresses. So the excerpt begins with the Namespaces of the two ends
and of gateways, and grows by those of the addresses that the trace meets, until it meets no others.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

import msgspec

from ovnloom.cli.live import ANSWER, LISTS
from ovnloom.cli.trace.ends import AddressEnd, PodEnd, ServiceEnd, TraceRequest
from ovnloom.cli.trace.journey import Journey, Passage
from ovnloom.cli.trace.mentions import addresses_in
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.northbound import Northbound
from ovnloom.cli.trace.question import SERVICES
from ovnloom.core.base import net
from ovnloom.core.base.net import Address
from ovnloom.core.config import Config
from ovnloom.core.kube.attachments import recorded_providers
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.kinds import IPS, NAMESPACES, NODES, PODS, SUBNETS, Node, Pod, Subnet
from ovnloom.core.kube.names import IP_ADDRESS, LOGICAL_SWITCH, annotation_for, port_of
from ovnloom.core.kube.pod_config import POD_CONFIGS, PodConfig
from ovnloom.core.kube.reflector import PAGE_SIZE
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.core.kube.wire import decode, decode_page
from ovnloom.core.plugin_host.plugins import PluginSet
from ovnloom.sdk.names import AUDIT
from ovnloom.sdk.simulation.dry_run import DryRun
from ovnloom.sdk.simulation.memory import Database

SMALL = 500  # ports. With fewer, the whole cluster is read about as fast
MAX_SHARE = 0.5  # of all ports. An excerpt with more saves too little
POLICIES = "networkpolicies.networking.k8s.io"
BY_NAMESPACE = frozenset(
    (
        PODS.resource,
        "deployments.apps",
        "endpointslices.discovery.k8s.io",
        POLICIES,
        "statefulsets.apps",
        "virtualmachineinstancemigrations.kubevirt.io",
        "virtualmachineinstances.kubevirt.io",
        "virtualmachines.kubevirt.io",
    )
)


class NeedsWholeCluster(Exception):
    """An excerpt cannot answer, or would not be faster. The message says why."""


UNREADABLE = (ApiError, ConnectionError, TimeoutError, msgspec.DecodeError)


class Excerpt:
    """*namespaces* are those that it has. Its coroutines raise ``NeedsWholeCluster``, or one of ``UNREADABLE``."""

    def __init__(self, client: Client, northbound: Northbound, plugins: PluginSet, config: Config) -> None:
        self._client, self._northbound, self._plugins, self._config = client, northbound, plugins, config
        self._kinds = {kind.resource: kind for kind in plugins.kinds}
        self._objects: dict[str, list[Object]] = {resource: [] for resource in self._kinds}
        self._services: list[Object] = []  # of all Namespaces
        self._services_with: dict[Address, set[str]] = {}  # their Namespaces, by the addresses that they mention
        self._all_namespaces: set[str] = set()
        self.namespaces: set[str] = set()

    async def begin(self, asked: TraceRequest) -> None:
        """Reads what belongs to no Namespace, and the Namespaces that *asked* is sure to need."""
        async with asyncio.timeout(ANSWER):
            await self._northbound.read_ports()
            if len(self._northbound.ports) < SMALL:
                raise NeedsWholeCluster("the cluster is small")
            await self._northbound.read_other_tables()  # before the objects, as for the whole cluster
            await self._read_shared_objects()
        gateways = {config.spec.namespace for config in self._objects.get(POD_CONFIGS.resource, ()) if isinstance(config, PodConfig)}
        ends = {end.namespace for end in (asked.source, asked.target) if isinstance(end, PodEnd | ServiceEnd)}
        await self.add({self._config.cluster.namespace, "default", *gateways, *ends})
        # what the first trace would show to be missing
        await self.add(self._namespaces_with(self._addresses_of_ends(asked)))
        await self.add(self._tracking_namespaces(self._switches_of_ends(asked)))
        await self.add(await self._namespaces_with_policies())

    async def add(self, namespaces: Iterable[str]) -> bool:
        """Reads the objects of *namespaces*. Returns whether one of them is new."""
        new = self._all_namespaces.intersection(namespaces) - self.namespaces
        if not new:
            return False
        self.namespaces |= new
        if len(self._ports()) > MAX_SHARE * len(self._northbound.ports):
            raise NeedsWholeCluster("the trace concerns most of the cluster")
        async with asyncio.timeout(LISTS):
            for namespace in sorted(new):
                await self._read_namespace(namespace)
        return True

    async def dry_run(self) -> DryRun:
        """Returns one in which nothing is rendered yet."""
        database = Database(await self._northbound.copy(self._ports()))
        dry_run = DryRun(self._plugins, self._plugins.kinds, database)
        dry_run.load_excerpt(self._objects)
        return dry_run

    async def grow(self, journey: Journey, network: LogicalNetwork) -> bool:
        """Adds the Namespaces that may have a word in *journey*. Returns ``False`` if it has them all, so that *journey* holds."""
        destinations = set(_destinations(journey))
        switches = {place for passage in _passages(journey) for place in passage.path.places if place in network.switches}
        wanted = self._namespaces_with(_addresses_met(journey)) | self._tracking_namespaces(switches)
        wanted |= await self._namespaces_at_nodes(destinations)
        if await self.add(wanted):
            return True
        for address in {journey.sent.src, *(address for address, _ in destinations)}:
            if self._is_in_a_subnet(address) and not self._is_settled(address, network):
                raise NeedsWholeCluster(f"any object may have {address}, or get it next")
        return False

    # which Namespaces

    def _addresses_of_ends(self, asked: TraceRequest) -> set[Address]:
        addresses = set()
        for end in (asked.source, asked.target):
            if isinstance(end, AddressEnd):
                addresses.add(end.address)
            elif isinstance(end, ServiceEnd):
                addresses.update(*map(_mentioned, _named(self._services, end.namespace, end.name)))
        return addresses

    def _switches_of_ends(self, asked: TraceRequest) -> Iterator[str]:
        for end in (asked.source, asked.target):
            if isinstance(end, PodEnd):
                for pod in _named(self._objects[PODS.resource], end.namespace, end.name):
                    yield pod.metadata.annotations.get(LOGICAL_SWITCH, "")

    def _namespaces_with(self, addresses: Iterable[Address]) -> set[str]:
        """Returns those whose Services or ports have one of *addresses*, or an address behind it."""
        namespaces: set[str] = set()
        for outer in addresses:
            namespaces.update(self._services_with.get(outer, ()))
            for address in (outer, *self._northbound.behind(outer)):
                namespaces.update(*map(self._namespaces_of, self._northbound.ports_with(address)))
        return namespaces

    def _tracking_namespaces(self, switches: Iterable[str]) -> set[str]:
        """Returns enough Namespaces for *switches* to track connections as they do with all: one policy or Service makes them do so."""
        by_uid = {service.metadata.uid: service.metadata.namespace for service in self._services}
        namespaces: set[str] = set()
        for switch in switches:
            with_policy = [self._namespaces_of(port) for port in self._northbound.tracked_ports(switch)]
            with_service = [{by_uid[uid]} for uid in self._northbound.balancer_owners(switch) if uid in by_uid]
            for choices in (with_policy, with_service):
                if choices and not any(choice <= self.namespaces for choice in choices):
                    namespaces |= min(choices, key=sorted)
        return namespaces

    async def _namespaces_with_policies(self) -> set[str]:
        """Returns one with an enforced policy and one with an audited one, where needed: Subnets and nodes have rows while any exists."""
        by_mode: dict[bool, set[str]] = {}
        for policy in await self._list(replace(self._kinds[POLICIES], struct=Object)) if POLICIES in self._kinds else ():
            is_audited = policy.metadata.annotations.get(AUDIT) == "true"
            by_mode.setdefault(is_audited, set()).add(policy.metadata.namespace)
        return {min(namespaces) for namespaces in by_mode.values() if namespaces.isdisjoint(self.namespaces)}

    async def _namespaces_at_nodes(self, destinations: Iterable[tuple[Address, int]]) -> set[str]:
        """Returns those that have one of *destinations* as a NodePort or a host port."""
        nodes = [node for node in self._objects.get(NODES.resource, ()) if isinstance(node, Node)]
        namespaces = set()
        for address, number in destinations:
            for node in nodes:
                if number and address in map(net.address, node.internal_ips):
                    namespaces |= {service.metadata.namespace for service in self._services if number in _node_ports(service)}
                    pods = await self._list(self._kinds[PODS.resource], selector=f"spec.nodeName={node.metadata.name}")
                    namespaces |= {pod.metadata.namespace for pod in pods if number in _host_ports(pod)}
        return namespaces

    def _namespaces_of(self, port: str) -> set[str]:
        """Returns those that the name of *port* may mean: in ``POD.NAMESPACE[.PROVIDER]``, the other two parts may have dots."""
        return self._all_namespaces.intersection(port.split(".")[1:])

    def _ports(self) -> list[str]:
        """Returns the UUIDs of the ports that are not of a Namespace which is left out."""
        kept = []
        for uuid, name in self._northbound.ports.items():
            namespaces = self._namespaces_of(name)
            if not namespaces or not namespaces.isdisjoint(self.namespaces):
                kept.append(uuid)
        return kept

    def _is_in_a_subnet(self, address: Address) -> bool:
        subnets = (subnet for subnet in self._objects[SUBNETS.resource] if isinstance(subnet, Subnet))
        return any(block.contains(address) for subnet in subnets for block in subnet.applied_blocks)

    def _is_settled(self, address: Address, network: LogicalNetwork) -> bool:
        """Returns whether a router answers for *address*, or the Pods and nodes that have it in the excerpt have it in the database too."""
        if holders := network.holders(address):
            owners = {port.cause.object.resource if port.cause.object else "" for port in holders}
            in_database = set(self._northbound.ports_with(address))
            return owners <= {PODS.resource, NODES.resource} and {port.name for port in holders} == in_database
        return any(network.answering(switch, address) for switch in network.switches.values())

    # reading objects

    async def _read_shared_objects(self) -> None:
        for resource, kind in reversed(self._kinds.items()):  # in the order of ``DryRun.load``
            if resource == SERVICES:
                self._services = await self._list(kind)
            elif resource not in BY_NAMESPACE and resource != IPS.resource:
                self._objects[resource] = await self._list(kind)
        self._all_namespaces = {namespace.metadata.name for namespace in self._objects[NAMESPACES.resource]}
        for service in self._services:
            for address in _mentioned(service):
                self._services_with.setdefault(address, set()).add(service.metadata.namespace)

    async def _read_namespace(self, namespace: str) -> None:
        for resource in sorted(BY_NAMESPACE & self._kinds.keys()):
            self._objects[resource] += await self._list(self._kinds[resource], namespace)
        if SERVICES in self._kinds:
            self._objects[SERVICES] += [service for service in self._services if service.metadata.namespace == namespace]
        pods = [pod for pod in self._objects[PODS.resource] if pod.metadata.namespace == namespace]
        for name in sorted({name for pod in pods for name in self._unconfirmed_ports(pod)}):
            self._objects[IPS.resource] += await self._get(self._kinds[IPS.resource], name)

    def _unconfirmed_ports(self, pod: Object) -> Iterator[str]:
        """Yields the interfaces of *pod* whose addresses no port has. Only for these does the IP object decide."""
        for provider in recorded_providers(pod.metadata.annotations):
            port = port_of(pod.metadata, provider)
            addresses = addresses_in(pod.metadata.annotations.get(annotation_for(provider, IP_ADDRESS), ""))
            if not all(port in self._northbound.ports_with(address) for address in addresses):
                yield port

    async def _list(self, kind: Kind[Object], namespace: str = "", selector: str = "") -> list[Object]:
        selectors = ",".join(filter(None, (kind.field_selector, selector)))
        params = {"limit": str(PAGE_SIZE), **({"fieldSelector": selectors} if selectors else {})}
        objects: list[Object] = []
        while True:
            try:
                page = decode_page(kind, await self._client.request("GET", kind.path(namespace or kind.namespace), params=params))
            except ApiError as error:
                if kind.optional and (error.not_found or (error.status == 403 and kind.may_be_forbidden)):
                    return []
                raise
            objects += page.items
            if not page.continue_token:
                return objects
            params["continue"] = page.continue_token

    async def _get(self, kind: Kind[Object], name: str) -> list[Object]:
        try:
            return [decode(kind, await self._client.request("GET", kind.path(name=name)))]
        except ApiError as error:
            if error.not_found:
                return []
            raise


def _named(objects: Iterable[Object], namespace: str, name: str) -> list[Object]:
    return [obj for obj in objects if (obj.metadata.namespace, obj.metadata.name) == (namespace, name)]


def _mentioned(obj: Object) -> set[Address]:
    return addresses_in(msgspec.json.encode(obj).decode())


def _node_ports(service: Object) -> list[int]:
    ports: Sequence[Mapping[str, int]] = msgspec.to_builtins(getattr(service, "spec", {})).get("ports", ())
    return [port.get("nodePort", 0) for port in ports]


def _host_ports(pod: Object) -> list[int]:
    return [port.host_port for port in pod.ports] if isinstance(pod, Pod) else []


def _passages(journey: Journey) -> list[Passage]:
    return [*journey.request.passages, *(journey.reply.passages if journey.reply else ())]


def _destinations(journey: Journey) -> Iterator[tuple[Address, int]]:
    """Yields each address and port that the request is sent to, or would be with another endpoint."""
    yield journey.sent.dst, journey.sent.port
    for leg in journey.request.legs:
        if isinstance(leg, Passage):
            yield from ((packet.dst, packet.port) for packet in (leg.packet, leg.path.last) if packet)
            yield from leg.path.backends
        elif leg.sent:
            yield leg.sent.destination, leg.sent.port


def _addresses_met(journey: Journey) -> set[Address]:
    """Returns the addresses that request and reply have on their way, and those that the rows on it name, such as next hops."""
    met = {journey.sent.src, *(address for address, _ in _destinations(journey))}
    for passage in _passages(journey):
        path, last = passage.path, passage.path.last or passage.packet
        met.update(filter(None, (passage.packet.src, passage.packet.gateway, last.src, last.dst, path.neighbour, *path.next_hops)))
        for step in path.steps:
            met |= addresses_in(f"{step.note} {step.cause.detail if step.cause else ''}")
    return met
