"""Running pods follow when the controller names another gateway, as it does when ``u2oInterconnection`` of their Subnet is switched.

The port of each pod says by which gateways its default routes lead. So an agent that starts sees what has changed without a look into pods.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import replace

import structlog

from ovnloom.agent.pods import veth
from ovnloom.agent.pods.attachment import ADDRESSES, POD_INTERFACE, PublishedAttachment
from ovnloom.agent.pods.request import INTERFACE, CniError
from ovnloom.core.desired.host import Route
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.kernel.values import version
from ovnloom.sdk.switch import ovs

log = structlog.get_logger()

GATEWAYS = "ovnloom-gateways"  # in ``external_ids`` of the switch's interface


def port_id(pod_interface: veth.PodInterface, attachment: PublishedAttachment) -> dict[str, str]:
    """What the port of *attachment* says of the pod's default routes."""
    return _id(route.gateway for route in pod_interface.all_routes if _is_default(route) and route.gateway in attachment.default_gateways)


def as_now(routes: Iterable[Route], external_ids: Mapping[str, str]) -> tuple[Route, ...]:
    """The *routes* that an interface had first, with the gateways that its port names."""
    now = _said_by(external_ids)
    return tuple(replace(to, gateway=now.get(version(to.destination), to.gateway)) if _is_default(to) else to for to in routes)


def _id(gateways: Iterable[str]) -> dict[str, str]:
    text = ",".join(gateways)
    return {GATEWAYS: text} if text else {}


def _said_by(external_ids: Mapping[str, str]) -> dict[int, str]:
    """By IP version."""
    return {version(gateway): gateway for gateway in external_ids.get(GATEWAYS, "").split(",") if gateway}


def _is_default(route: Route) -> bool:
    return route.destination.endswith("/0")


class Gateways:
    """*locked* is the lock of a port: nobody else works on its pod meanwhile. *failed* is told why a pod keeps its old gateway."""

    def __init__(
        self,
        switch: ovs.Switch,
        locked: Callable[[str], AbstractAsyncContextManager[None]],
        failed: Callable[[PublishedAttachment, str], None],
    ) -> None:
        self._switch, self._locked, self._failed = switch, locked, failed
        self._unmarked: dict[str, dict[int, str]] = {}  # ports that another version has made: what the controller said first
        self._changes: set[asyncio.Task[None]] = set()

    def attachment_changed(self, port: str, attachment: PublishedAttachment | None) -> None:
        """*attachment* is what the controller says now of the attachment with this *port*; ``None``: the port is gone."""
        if attachment is None:
            self._unmarked.pop(port, None)
            return
        try:
            has_port = attachment.has_address and not self._is_of_predecessor(port, attachment)
            changed = has_port and self._current_gateways(port, attachment) != self._wanted_gateways(port, attachment)
        except CniError:  # somebody has broken the annotations; the controller restores them
            return
        if changed:
            task = asyncio.get_running_loop().create_task(self._change(port, attachment))
            self._changes.add(task)
            task.add_done_callback(self._changes.discard)

    async def applied(self) -> None:
        """Waits for the changes of routes that have begun."""
        if self._changes:
            await asyncio.wait(set(self._changes))

    def _is_of_predecessor(self, port: str, attachment: PublishedAttachment) -> bool:
        """Says whether *port* has other addresses: it still belongs to an earlier pod of that name, as in a StatefulSet."""
        interface = self._switch.interfaces.get(port)
        given = interface.external_ids.get(ADDRESSES, "") if interface else ""
        published = {address.partition("/")[0] for address in attachment.addresses}
        return bool(given) and published.isdisjoint(given.split(","))

    def _current_gateways(self, port: str, attachment: PublishedAttachment) -> dict[int, str]:
        interface = self._switch.interfaces.get(port)
        said = _said_by(interface.external_ids) if interface else {}
        return said or self._unmarked.setdefault(port, {version(gateway): gateway for gateway in attachment.default_gateways})

    def _wanted_gateways(self, port: str, attachment: PublishedAttachment) -> dict[int, str]:
        """Only of the IP versions for which the pod has a default route by a gateway that the controller named."""
        held = self._current_gateways(port, attachment)
        return held | {version(gateway): gateway for gateway in attachment.default_gateways if version(gateway) in held}

    async def _change(self, port: str, attachment: PublishedAttachment) -> None:
        async with self._locked(port):
            interface = self._switch.interfaces.get(port)
            held, wanted = self._current_gateways(port, attachment), self._wanted_gateways(port, attachment)
            if interface is None or held == wanted:
                return
            changed = {held[family]: gateway for family, gateway in wanted.items() if held[family] != gateway}
            try:
                ids = interface.external_ids
                with netns.opened(ids.get("pod_netns", "")) as namespace:
                    await netns.inside(namespace, lambda: veth.change_gateways(ids.get(POD_INTERFACE, INTERFACE), changed))
                await self._switch.commit([ovs.set_keys("Interface", [["name", "==", port]], "external_ids", _id(wanted.values()))])
                log.info("pod.gateways_changed", port=port, gateways=[*wanted.values()])
            except (FileNotFoundError, ValueError):  # the pod has just ended
                return
            except (OSError, ovs.SwitchError) as error:
                log.warning("pod.gateways_stay", port=port, reason=str(error))
                self._failed(
                    attachment, f"its default route does not change to {', '.join(changed.values())}: {error}; start the pod again"
                )
