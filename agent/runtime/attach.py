"""The CNI command ADD: attaches a pod to a network.

It waits for the controller's annotations and for ovn-controller's flows. Events wake it; it does not poll.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial

import structlog

from ovnloom.agent.base.metrics import ADDRESS, FLOWS, ROUTE, CniMetrics
from ovnloom.agent.flows.ra_guard import router_id
from ovnloom.agent.node.host import Host
from ovnloom.agent.pod_network.pods import POD_UID, PodNetworks
from ovnloom.agent.pods import macvlan, neighbours, source_routes, veth
from ovnloom.agent.pods.announce import announce
from ovnloom.agent.pods.attachment import (
    ADDRESSES,
    CONTAINER,
    MACVLANS,
    MADE_WITH,
    NETWORK,
    POD_INTERFACE,
    PublishedAttachment,
    attachment_of,
    routes_of,
)
from ovnloom.agent.pods.ip_object import IpObjects
from ovnloom.agent.pods.pod_ports import PodPorts
from ovnloom.agent.pods.request import (
    ENVIRONMENT,
    FAILED,
    INTERFACE,
    TRY_AGAIN,
    CniError,
    Request,
    WantedRoute,
)
from ovnloom.agent.pods.veth import PodInterface, host_end
from ovnloom.agent.runtime import gateways, result
from ovnloom.agent.runtime.cilium import ChainedCilium
from ovnloom.core.base.errors import shown
from ovnloom.core.base.wait import Signal
from ovnloom.core.desired.host import BRIDGE, Route
from ovnloom.core.kube.attachments import interfaces_of, is_selected
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import ApiError
from ovnloom.core.kube.kinds import Pod, Subnet
from ovnloom.core.kube.names import ALLOCATED, CONFIGURED_BY, DEFAULT_PROVIDER, LOGICAL_SWITCH, NETWORKS, ROUTED, VENDOR, in_ovn, machine_of
from ovnloom.core.kube.pod_config import ConfiguredInterface, PodConfig
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.kernel.values import version
from ovnloom.sdk.internal.undo import Undo
from ovnloom.sdk.names import PROVIDER_NETWORK, VLAN_ID, VXLAN_PORTS
from ovnloom.sdk.switch import ovs

log = structlog.get_logger()

# Annotation of the mirror pod of a static pod: the uid that the kubelet, and so the runtime, use for the pod.
_STATIC_UID = "kubernetes.io/config.hash"
WATCH_DELAY = 2.0  # seconds that the agent's watch may be behind the runtime; then the API server is asked for the pod


class _Progress:
    """The state of an ADD: what it waits for, for the error message after a timeout."""

    def __init__(self) -> None:
        self.waiting_for = "an earlier request for the same container"
        self.began = time.monotonic()
        self.seen = False  # whether the watch has shown the pod
        self.deadline: asyncio.Timeout | None = None
        self.cancelled_with: CniError | None = None

    def cancel(self, reason: CniError) -> None:
        """The interface is no longer needed: the ADD undoes its steps and fails with *reason*."""
        if self.cancelled_with is None and self.deadline is not None and not self.deadline.expired():
            self.cancelled_with = reason
            self.deadline.reschedule(0)


class Attaching:
    """Attaches this node's *pods*. *pods_changed* signals changes of pods.

    | parameter | meaning |
    |---|---|
    | ``routes`` | returns the routes that plugins add for an attachment, by its interface's name. Raises ``CniError`` |
    | ``mtu`` | returns the MTU of an attachment's link; its Subnet may be unknown yet |
    | ``port_ids`` | returns the ``external_ids`` that plugins set on an attachment's port |
    | ``applied`` | returns when everything that plugins want because of a port is applied to the node |
    | ``get_pod`` | reads a pod, by namespace and name, from the API server. Raises ``ApiError`` |
    | ``networks`` | for pods that have a PodConfig |
    | ``timeout`` | of ADD, in seconds |
    """

    def __init__(
        self,
        switch: ovs.Switch,
        ports: PodPorts,
        host: Host,
        pods: Cache[Pod],
        subnets: Cache[Subnet],
        pods_changed: Signal,
        ip_objects: IpObjects,
        *,
        routes: Callable[[PublishedAttachment, str], tuple[Route, ...]],
        mtu: Callable[[PublishedAttachment, Subnet | None], int],
        port_ids: Callable[[PublishedAttachment, str], Mapping[str, str]],
        applied: Callable[[str], Awaitable[None]],
        get_pod: Callable[[str, str], Awaitable[Pod | None]],
        networks: PodNetworks,
        cilium: ChainedCilium,
        metrics: CniMetrics,
        timeout: float = 200.0,
    ) -> None:
        self._switch, self._ports, self._host = switch, ports, host
        self._pods, self._subnets, self._pods_changed = pods, subnets, pods_changed
        self._ip_objects, self._routes, self._get_pod, self._timeout = ip_objects, routes, get_pod, timeout
        self._mtu, self._port_ids, self._applied = mtu, port_ids, applied
        self._adding: dict[_Progress, Request] = {}
        self._metrics, self._networks, self._cilium = metrics, networks, cilium
        pods_changed.listen(self._cancel_obsolete)

    async def add(self, request: Request) -> bytes:
        progress = _Progress()
        try:
            with self._registered(request, progress):
                async with (
                    asyncio.timeout(self._timeout) as progress.deadline,
                    self._ports.locked(host_end(request.container, request.interface)),
                ):
                    with _open_netns(request) as namespace:
                        return await self._add(request, namespace, progress)
        except TimeoutError as error:
            if progress.cancelled_with:
                raise progress.cancelled_with from None
            raise CniError(TRY_AGAIN, f"gave up after {self._timeout:g} s of waiting for {progress.waiting_for}") from error

    @contextmanager
    def _registered(self, request: Request, progress: _Progress) -> Iterator[None]:
        self._adding[progress] = request
        try:
            yield
        finally:
            del self._adding[progress]

    def cancel(self, container: str, interface: str) -> None:
        """*interface* of *container* is no longer needed; with ``eth0`` no other one is. An ADD for it undoes its steps and fails."""
        for progress, request in self._adding.items():
            if request.container == container and interface in (INTERFACE, request.interface):
                progress.cancel(CniError(FAILED, f"container {container} is being deleted"))

    def _cancel_obsolete(self) -> None:
        for progress, request in list(self._adding.items()):
            try:
                _pod_to_attach(self._pods, request, progress)
            except CniError as reason:
                progress.cancel(reason)

    async def _require_pod(self, request: Request, progress: _Progress) -> None:
        """Raises ``CniError`` if the pod no longer exists. If it was deleted before this request came, the watch never shows it."""
        try:
            async with asyncio.timeout(WATCH_DELAY):
                await self._pods_changed.wait_for(lambda: _pod_to_attach(self._pods, request, progress))
        except TimeoutError:
            try:
                pod = await self._get_pod(request.namespace, request.pod)
            except ApiError as error:
                log.warning("pod.unknown", pod=f"{request.namespace}/{request.pod}", reason=str(error))
                return
            if pod is None or not _is_requested(pod, request):
                raise CniError(
                    FAILED, f"the API server has no pod {request.namespace}/{request.pod} with uid {request.uid or 'any'}"
                ) from None

    async def _add(self, request: Request, namespace: int, progress: _Progress) -> bytes:
        await self._require_pod(request, progress)
        with self._metrics.waiting(ADDRESS):
            attachment = await self._pods_changed.wait_for(lambda: self._published_attachment(request, progress, routed=False))
        if request.only_addresses:
            return await self._add_addresses(request, attachment, namespace, progress)
        with self._metrics.waiting(ROUTE):  # none, unless Kube-OVN's controller published the address: ours writes both at once
            attachment = await self._pods_changed.wait_for(lambda: self._published_attachment(request, progress))
        progress.waiting_for = "the node's own network (see the agent's /readyz)"
        await self._host.changes.wait_for(lambda: self._host.mtu or None)
        await self._switch.changes.wait_until(lambda: self._switch.connected and BRIDGE in self._switch.bridges)
        await self._networks.restore_connections(attachment.pod, namespace)
        async with Undo() as undo:
            if CONFIGURED_BY in attachment.pod.metadata.annotations:
                pod_interface = await self._attach_configured(request, attachment, namespace, progress, undo)
            else:
                await _route_first_by_source(request, attachment, namespace)
                pod_interface = await self._attach(request, attachment, namespace, progress, undo, {})
                await _route_by_source(request, attachment, namespace, pod_interface.all_routes)
                if pod_interface.route_mtu:
                    await netns.inside(namespace, lambda: veth.limit_routes(pod_interface))
            name, seconds = f"{request.namespace}/{request.pod}", round(time.monotonic() - progress.began, 3)
            log.info("pod.attached", pod=name, port=pod_interface.host, addresses=pod_interface.addresses, seconds=seconds)
            return result.added(pod_interface, request.netns, request.version)

    async def _attach(
        self, request: Request, attachment: PublishedAttachment, namespace: int, progress: _Progress, undo: Undo, marks: Mapping[str, str]
    ) -> PodInterface:
        """Makes an interface with its port on the switch. *marks* are further ``external_ids`` of the port."""
        pod_interface = self._interface_for(request, attachment)
        self._require_own_name(request, pod_interface.host)
        await self._check_neighbours(attachment)
        await self._ports.remove([pod_interface.host])  # of an earlier ADD: the userspace datapath would go on reading its device
        undo.push("veth", lambda: netns.in_thread(lambda: veth.delete(pod_interface.host)))
        await netns.in_thread(lambda: veth.create(pod_interface, namespace))
        await self._cilium.prepare(attachment.pod, pod_interface)
        progress.waiting_for = f"the IP object {attachment.port}, by which the controller says what {attachment.name} has"
        ip = await self._ip_objects.wait_for(attachment.port, lambda ip: ip if attachment.confirmed_by(ip) else None)
        inside = asyncio.create_task(netns.inside(namespace, lambda: veth.configure(pod_interface)))
        try:
            undo.push("port", lambda: self._ports.remove([pod_interface.host]))
            more_ids = {**self._port_ids(attachment, pod_interface.host), **router_id(attachment, ip), **marks}
            await self._add_port(request, pod_interface, attachment, more_ids)
        finally:
            await inside
        progress.waiting_for = f"ovn-controller to install the flows of {pod_interface.host} (external_ids:ovn-installed)"
        if "vxlan" in self._switch.external_ids.get("ovn-encap-type", ""):
            progress.waiting_for += f"; with tunnels of type vxlan a Subnet has room for {VXLAN_PORTS} ports, and more get none"
        with self._metrics.waiting(FLOWS):
            await self._switch.changes.wait_for(lambda: self._has_flows(pod_interface.host))
        progress.waiting_for = f"what plugins want of {pod_interface.host} (see the agent's /readyz)"
        await self._applied(pod_interface.host)  # no packet leaves before the pod's rates are set
        await announce(pod_interface, namespace)
        return pod_interface

    async def _attach_configured(
        self, request: Request, attachment: PublishedAttachment, namespace: int, progress: _Progress, undo: Undo
    ) -> PodInterface:
        """As ``_attach``, for a pod with a PodConfig. With ``eth0`` come its secondary interfaces; then its state is applied."""
        pod, config = await self._pods_changed.wait_for(lambda: self._configured_pod(request, progress))
        further = [one for one in config.spec.interfaces if request.interface == INTERFACE and not is_selected(pod, one.provider)]
        port, marks = host_end(request.container, request.interface), {POD_UID: pod.metadata.uid}
        macvlans = [interface for interface in further if not in_ovn(interface.provider)]
        await self.detach([port])  # what an earlier ADD of this container has made
        try:
            first_marks = {**marks, MACVLANS: ",".join(interface.name for interface in macvlans)} if macvlans else marks
            pod_interface = await self._attach(request, attachment, namespace, progress, undo, first_marks)
            for interface in further:
                published = PublishedAttachment(pod, interface.provider)
                if interface in macvlans:
                    await self._add_macvlan(interface, published, namespace, progress, undo)
                else:
                    asked = replace(request, interface=interface.name, provider=interface.provider, routes=())
                    async with self._ports.locked(host_end(request.container, interface.name)):
                        await self._attach(asked, published, namespace, progress, undo, {**marks, MADE_WITH: port})
        except (CniError, OSError) as error:
            self._networks.failed(pod, (error.strerror if isinstance(error, OSError) else "") or str(error))
            raise
        progress.waiting_for = f"what plugin {config.spec.plugin} wants inside the pod"
        undo.push("state inside", lambda: self._networks.release([port]))
        if message := await self._networks.apply(pod, netns.local_path(request.netns, request.netns_inode), port):
            raise CniError(FAILED, f"{attachment.name} is not as its PodConfig says: {message}")
        return pod_interface

    def _configured_pod(self, request: Request, progress: _Progress) -> tuple[Pod, PodConfig] | None:
        """The pod of *request* and its PodConfig, once the controller has published all interfaces in there."""
        if (pod := _pod_to_attach(self._pods, request, progress)) is None:
            return None
        if (config := self._networks.configs.of(pod)) is None:
            plugin = shown(pod.metadata.annotations.get(CONFIGURED_BY, ""))
            progress.waiting_for = f"the PodConfig of plugin {plugin}, which the annotation {CONFIGURED_BY} names; Events may say more"
            return None
        for interface in config.spec.interfaces:
            published = PublishedAttachment(pod, interface.provider)
            if interface.addressed and not (published.has_address or published.has_mac_alone):
                progress.waiting_for = f"the controller to give {published.name} an address; its Events may say why not"
                return None
        return pod, config

    async def _add_macvlan(
        self, interface: ConfiguredInterface, attachment: PublishedAttachment, namespace: int, progress: _Progress, undo: Undo
    ) -> None:
        subnet = self._subnets.get("", interface.subnet)
        nic = interface.nic or await netns.in_thread(lambda: macvlan.nic_in(subnet.blocks if subnet else ()))
        if not nic:
            fix = f"name the NIC, or let Multus make the interface (annotation {NETWORKS})"
            raise CniError(FAILED, f"interface {interface.name}: no NIC of the node has an address in Subnet {interface.subnet}; {fix}")
        if interface.addressed:
            progress.waiting_for = f"the IP object {attachment.port}, by which the controller says what {attachment.name} has"
            await self._ip_objects.wait_for(attachment.port, lambda ip: attachment.confirmed_by(ip, only_addresses=True))
        pod_interface = PodInterface(
            host=nic,
            name=interface.name,
            mac=macvlan.mac_for(attachment.pod.metadata.uid, interface.name),
            addresses=attachment.addresses if interface.addressed else (),
            gateways=attachment.gateways if interface.addressed else (),
            mtu=subnet.spec.mtu if subnet else 0,
            checksum=None,
            has_default_route=attachment.has_default_route(interface.name),
        )
        undo.push("macvlan", lambda: netns.inside(namespace, lambda: macvlan.delete([interface.name])))
        await netns.in_thread(lambda: macvlan.create(pod_interface, namespace))
        await netns.inside(namespace, lambda: veth.configure(pod_interface))
        await announce(pod_interface, namespace)

    async def detach(self, ports: Collection[str]) -> None:
        """Call it before *ports* are removed: ends the work inside their pods, and deletes the macvlans that came with them."""
        await self._networks.release(ports)
        for port in ports:
            interface = self._switch.interfaces.get(port)
            if interface and (names := interface.external_ids.get(MACVLANS)):
                with suppress(FileNotFoundError, ValueError), netns.opened(interface.external_ids["pod_netns"]) as namespace:
                    await netns.inside(namespace, partial(macvlan.delete, names.split(",")))

    async def _add_addresses(self, request: Request, attachment: PublishedAttachment, namespace: int, progress: _Progress) -> bytes:
        """ADD for another plugin, which makes the interface itself."""
        progress.waiting_for = f"the IP object {attachment.port}, by which the controller says what {attachment.name} has"
        await self._ip_objects.wait_for(attachment.port, lambda ip: attachment.confirmed_by(ip, only_addresses=True))
        defaults = [WantedRoute("", gateway) for gateway in attachment.gateways] if attachment.has_default_route(request.interface) else []
        routes = {route.destination: route for route in routes_of([*defaults, *request.routes], request.interface)}
        await _route_first_by_source(request, attachment, namespace)
        await _route_by_source(request, attachment, namespace, routes.values())
        if versions := {version(destination) for destination in routes if destination.endswith("/0")}:
            await netns.inside(namespace, lambda: veth.remove_default_routes(versions))
        log.info("pod.addressed", pod=f"{request.namespace}/{request.pod}", interface=request.interface, addresses=attachment.addresses)
        return result.addressed(attachment.addresses, attachment.gateways, routes.values(), request.version)

    def _published_attachment(self, request: Request, progress: _Progress, *, routed: bool = True) -> PublishedAttachment | None:
        """What the controller has published for *request*, once there is an address and, if it is to be *routed*, its port is committed."""
        pod = _pod_to_attach(self._pods, request, progress)
        if pod is None:
            return None
        attachment = attachment_of(pod, request.provider, request.interface)
        if attachment.has_mac_alone:
            _require_no_address(request, attachment)
        if not (attachment.has_address or attachment.has_mac_alone):
            progress.waiting_for = (
                f"the controller to give {attachment.name} an address (annotation {attachment.key(ALLOCATED)}; its Events may say why not)"
            )
        elif routed and attachment.annotation(ROUTED) != "true":
            progress.waiting_for = f"the port of {attachment.name} in OVN (annotation {attachment.key(ROUTED)})"
        else:
            return attachment
        return None

    def _interface_for(self, request: Request, attachment: PublishedAttachment) -> PodInterface:
        subnet = self._subnets.get("", attachment.annotation(LOGICAL_SWITCH))
        mtu, route_mtu = self._mtus(request, attachment, subnet)
        return PodInterface(
            host=host_end(request.container, request.interface),
            name=request.interface,
            mac=attachment.mac,
            addresses=attachment.addresses,
            gateways=attachment.gateways,
            mtu=mtu,
            checksum=not self._switch.userspace,
            routes=(*routes_of(request.routes, request.interface), *self._routes(attachment, request.interface)),
            takes_advertisements=attachment.has_mac_alone or (subnet is not None and subnet.spec.enable_ipv6_ra),
            has_default_route=attachment.has_default_route(request.interface),
            route_mtu=route_mtu,
        )

    def _mtus(self, request: Request, attachment: PublishedAttachment, subnet: Subnet | None) -> tuple[int, int]:
        """Of the device and of its routes. On a VLAN with a router of OVN, a pod receives what hosts send, and sends what tunnels carry.

        A guest and a gateway have routes of their own, so the device that leads them into the Vpc has the smaller MTU.
        """
        link, meta = self._mtu(attachment, subnet), attachment.pod.metadata
        if not subnet or subnet.spec.mtu or not subnet.on_router or link <= self._host.mtu:
            return link, 0
        if machine_of(meta) or (CONFIGURED_BY in meta.annotations and request.interface == INTERFACE):
            return self._host.mtu, 0
        return link, self._host.mtu

    async def _check_neighbours(self, attachment: PublishedAttachment) -> None:
        """Raises ``CniError`` if a host on the VLAN of *attachment* has one of its addresses, or its gateway does not answer."""
        network, subnet = attachment.annotation(PROVIDER_NETWORK), self._subnets.get("", attachment.annotation(LOGICAL_SWITCH))
        mappings = self._switch.external_ids.get(ovs.BRIDGE_MAPPINGS, "").split(",")
        bridge = next((bridge for name, _, bridge in (mapping.partition(":") for mapping in mappings) if name == network), "")
        if not (network and bridge and subnet):
            return
        vlan = neighbours.Vlan(bridge, int(attachment.annotation(VLAN_ID) or 0))
        addresses = [address.partition("/")[0] for address in attachment.addresses]
        outside = not (subnet.spec.logical_gateway or subnet.spec.disable_gateway_check)
        await neighbours.check(vlan, attachment.mac, addresses, attachment.gateways if outside else (), subnet.metadata.name)

    def _require_own_name(self, request: Request, port: str) -> None:
        """Raises ``CniError`` if another container has *port*: only ports for ``eth0`` have many letters of its id in their names."""
        held = self._switch.interfaces.get(port)
        if held and held.external_ids.get(CONTAINER, request.container) != request.container:
            raise CniError(TRY_AGAIN, f"port {port} is another pod's; the container runtime makes a new sandbox, with another id")

    async def _add_port(
        self, request: Request, pod_interface: PodInterface, attachment: PublishedAttachment, more_ids: Mapping[str, str]
    ) -> None:
        addresses = ",".join(address.partition("/")[0] for address in pod_interface.addresses)
        ids = {
            "iface-id": attachment.port,
            "vendor": VENDOR,
            "pod_name": request.pod,
            "pod_namespace": request.namespace,
            "pod_netns": netns.local_path(request.netns, request.netns_inode),
            ADDRESSES: addresses,
            **gateways.port_id(pod_interface, attachment),
            **more_ids,
        }
        if request.provider != DEFAULT_PROVIDER:
            ids |= {NETWORK: request.provider, CONTAINER: request.container, POD_INTERFACE: request.interface}
        # two interfaces with one iface-id would fight for the port: an earlier sandbox of the pod may have left one
        stale = {pod_interface.host, *(interface.name for interface in self._switch.by_iface_id(attachment.port))}
        await self.detach(stale - {pod_interface.host})
        await self._switch.commit([*self._ports.removals(stale), *ovs.add_port(BRIDGE, pod_interface.host, external_ids=ids)])

    def _has_flows(self, port: str) -> bool | None:
        interface = self._switch.interfaces.get(port)
        if interface is None:
            raise CniError(TRY_AGAIN, f"port {port} was removed from {BRIDGE} before its flows were installed")
        if interface.error:
            raise CniError(TRY_AGAIN, f"the switch cannot use {port}: {interface.error}")
        return True if interface.external_ids.get("ovn-installed") == "true" else None


@contextmanager
def _open_netns(request: Request) -> Iterator[int]:
    with ExitStack() as stack:
        try:
            namespace = stack.enter_context(netns.opened(netns.local_path(request.netns, request.netns_inode)))
        except FileNotFoundError as error:
            raise CniError(ENVIRONMENT, f"CNI_NETNS: there is no {request.netns}") from error
        except ValueError as error:
            raise CniError(ENVIRONMENT, f"CNI_NETNS: {error}") from error
        yield namespace


def _needs_source_routes(request: Request, attachment: PublishedAttachment) -> bool:
    """Not a pod with a PodConfig, whose plugin routes for it, nor that of a virtual machine, whose guest does."""
    meta = attachment.pod.metadata
    return request.interface != INTERFACE and attachment.has_address and CONFIGURED_BY not in meta.annotations and not machine_of(meta)


async def _route_first_by_source(request: Request, attachment: PublishedAttachment, namespace: int) -> None:
    """Before a secondary interface gets its routes. Another CNI plugin may have made ``eth0``."""
    if _needs_source_routes(request, attachment):
        provider = interfaces_of(attachment.pod).get(INTERFACE)
        first_gateways = PublishedAttachment(attachment.pod, provider).default_gateways if provider else ()
        await netns.inside(namespace, lambda: source_routes.add_first(first_gateways))


async def _route_by_source(request: Request, attachment: PublishedAttachment, namespace: int, routes: Iterable[Route]) -> None:
    if _needs_source_routes(request, attachment):
        add = partial(source_routes.add_further, request.interface, attachment.addresses, attachment.default_gateways, routes)
        await netns.inside(namespace, add)


def _is_requested(pod: Pod, request: Request) -> bool:
    return request.uid in ("", pod.metadata.uid, pod.metadata.annotations.get(_STATIC_UID))


def _pod_to_attach(pods: Cache[Pod], request: Request, progress: _Progress) -> Pod | None:
    """The pod of *request*; ``None`` if the watch has not shown it yet. Raises ``CniError`` if it needs no network any more."""
    name = f"{request.namespace}/{request.pod}"
    pod = pods.get(request.namespace, request.pod)
    if pod is None or not _is_requested(pod, request):
        if progress.seen:
            raise CniError(FAILED, f"pod {name} was deleted meanwhile")
        known = f", not {pod.metadata.uid}," if pod else ""
        progress.waiting_for = f"pod {name} with uid {request.uid or 'any'}{known} to be bound to this node by the API server"
        return None
    if _STATIC_UID in pod.metadata.annotations:  # the kubelet recreates a deleted mirror pod, and the static pod keeps running
        return pod
    progress.seen = True
    if pod.metadata.deletion_timestamp:
        raise CniError(FAILED, f"pod {name} is being deleted, so it gets no network any more")
    if pod.finished:
        raise CniError(FAILED, f"pod {name} has ended ({pod.status.phase}), so it gets no network any more")
    return pod


def _require_no_address(request: Request, attachment: PublishedAttachment) -> None:
    """Raises ``CniError`` if somebody needs an address that *attachment* does not have. The kubelet starts no pod without one."""
    subnet = attachment.annotation(LOGICAL_SWITCH)
    if request.only_addresses:
        raise CniError(FAILED, f"{attachment.name} has no address: its Subnet has none to give; write spec.cidrBlock, or leave `ipam` out")
    if request.interface == INTERFACE:
        message = f"Subnet {subnet} has none to give, and Kubernetes starts no pod without; use it for a secondary interface"
        raise CniError(FAILED, f"{attachment.name} has no address: {message}, or write its spec.cidrBlock")
