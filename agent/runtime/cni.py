"""The CNI commands of the container runtime. ``attach`` has ADD; DEL, CHECK, GC and STATUS are here."""

from __future__ import annotations

from collections.abc import Callable

import structlog

from ovnloom.agent.pods import veth
from ovnloom.agent.pods.attachment import CONTAINER, MADE_WITH, NETWORK, PublishedAttachment, attachment_of
from ovnloom.agent.pods.pod_ports import PodPorts
from ovnloom.agent.pods.request import (
    DIFFERS,
    FAILED,
    INTERFACE,
    NOT_AVAILABLE,
    TRY_AGAIN,
    UNKNOWN_CONTAINER,
    CniError,
    PreviousResult,
    Request,
)
from ovnloom.agent.pods.veth import PodInterface, host_end
from ovnloom.agent.runtime import gateways
from ovnloom.agent.runtime.attach import Attaching
from ovnloom.core.desired.host import BRIDGE, Route
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import ApiError
from ovnloom.core.kube.kinds import Pod
from ovnloom.core.kube.names import DEFAULT_PROVIDER, VENDOR, machine_of
from ovnloom.core.kube.resource import Metadata
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.switch import ovs

log = structlog.get_logger()


class CniHandler:
    """Handles the requests of the container runtime for this node's *pods*. *unready* returns what the agent lacks to attach pods, as
    messages.
    """

    def __init__(
        self, switch: ovs.Switch, ports: PodPorts, pods: Cache[Pod], attaching: Attaching, unready: Callable[[], list[str]]
    ) -> None:
        self._switch, self._ports, self._pods, self._attaching, self._unready = switch, ports, pods, attaching, unready

    async def handle(self, request: Request) -> bytes:
        """Handles a request and returns the body of the answer. Raises ``CniError``."""
        verbs = {"add": self._attaching.add, "del": self.delete, "check": self.check, "gc": self.collect, "status": self.status}
        try:
            return await verbs[request.verb](request)
        except CniError as error:
            error.version = request.version
            raise
        except ovs.SwitchError as error:
            raise CniError(TRY_AGAIN, str(error), version=request.version) from error
        except ApiError as error:
            raise CniError(TRY_AGAIN, f"cannot read the pod's address from the API server: {error}", version=request.version) from error
        except OSError as error:
            raise CniError(FAILED, error.strerror or str(error), version=request.version) from error

    async def delete(self, request: Request) -> bytes:
        """Succeeds also if there is nothing to delete. Fails only while the switch cannot say whether the port is gone.

        With ``eth0`` go all secondary interfaces of the container: its pod ends.
        """
        port = host_end(request.container, request.interface)
        self._attaching.cancel(request.container, request.interface)
        if request.only_addresses:
            return b""
        async with self._ports.locked(port):
            ports = [port, *self._ports.of_container(request.container)] if request.interface == INTERFACE else [port]
            await self._attaching.detach(ports)
            if self._switch.connected:
                await self._ports.remove(ports)
            gone = await netns.in_thread(lambda: [name for name in ports if veth.delete(name)])
            if not self._switch.connected:
                raise CniError(TRY_AGAIN, f"the local switch does not answer, so port {port} may still be there")
            for name in gone:
                log.info("pod.detached", port=name)
        return b""

    async def collect(self, request: Request) -> bytes:
        """GC: removes the ports of pods that the runtime does not list. It lists those of one network; with the interface in the default
        network go all others of the container.
        """
        if request.only_addresses:
            return b""  # addresses go with the pod
        if not self._switch.connected:
            raise CniError(TRY_AGAIN, "the local switch does not answer")
        kept = {host_end(attachment.container, attachment.ifname) for attachment in request.attachments}
        existing = {attachment.container for attachment in request.attachments}
        removable = set()
        for name, interface in self._switch.interfaces.items():
            ids = interface.external_ids
            if ids.get("vendor") != VENDOR or "pod_name" not in ids:
                continue
            held_by = "" if MADE_WITH in ids else ids.get(NETWORK, DEFAULT_PROVIDER)
            if held_by == request.provider or (request.provider == DEFAULT_PROVIDER and ids.get(CONTAINER) not in existing):
                removable.add(name)
        if request.provider == DEFAULT_PROVIDER:
            ends = await netns.in_thread(veth.ends)  # an agent that was killed during an ADD may have left one that is not on the switch
            removable.update(end for end in ends if end not in self._switch.interfaces)
        stale = sorted(removable - kept - self._ports.in_work)
        await self._attaching.detach(stale)
        await self._ports.remove(stale)
        await netns.in_thread(lambda: [veth.delete(name) for name in stale])
        if stale:
            log.info("ports.collected", ports=stale)
        return b""

    async def check(self, request: Request) -> bytes:
        port, previous = host_end(request.container, request.interface), request.previous
        pod = self._pods.get(request.namespace, request.pod) or Pod(metadata=Metadata(request.pod, request.namespace))
        attachment = attachment_of(pod, request.provider, request.interface)
        assert previous is not None
        if request.only_addresses:
            return _check_addresses(attachment, previous)
        index = next((n for n, i in enumerate(previous.interfaces) if i.name == request.interface), None)
        if index is None:
            raise CniError(DIFFERS, f"prevResult has no interface {request.interface}")
        ips = [ip for ip in previous.ips if ip.interface in (index, None)]
        interface = self._switch.interfaces.get(port)
        routes = (Route(route.dst, request.interface, route.gw) for route in previous.routes)
        pod_interface = PodInterface(
            port,
            request.interface,
            previous.interfaces[index].mac.lower(),
            tuple(ip.address for ip in ips),
            (),
            mtu=0,
            routes=gateways.as_now(routes, interface.external_ids if interface else {}),
        )
        try:
            with netns.opened(netns.local_path(request.netns, request.netns_inode)) as namespace:
                # KubeVirt renames the device, and hands its addresses and routes to the guest
                differences = [] if machine_of(pod.metadata) else await netns.inside(namespace, lambda: veth.differences(pod_interface))
        except (FileNotFoundError, ValueError) as error:
            raise CniError(UNKNOWN_CONTAINER, f"CNI_NETNS: there is no network namespace {request.netns}") from error
        if interface is None or self._switch.bridge_of(port) != BRIDGE:
            differences.append(f"{BRIDGE} has no port {port}")
        elif interface.external_ids.get("iface-id") != attachment.port:
            differences.append(f"port {port} belongs to {interface.external_ids.get('iface-id')}, not to {attachment.port}")
        if differences:
            raise CniError(DIFFERS, "; ".join(differences))
        return b""

    async def status(self, request: Request) -> bytes:
        if lacking := self._unready():
            raise CniError(NOT_AVAILABLE, "; ".join(lacking))
        return b""


def _check_addresses(attachment: PublishedAttachment, previous: PreviousResult) -> bytes:
    """CHECK for another plugin. Raises ``CniError`` if the pod has other addresses by now."""
    if lost := [ip.address for ip in previous.ips if not attachment.has_address or ip.address not in attachment.addresses]:
        raise CniError(DIFFERS, f"{attachment.name} no longer has the address {', '.join(lost)}")
    return b""
