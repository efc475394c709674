"""Moves a NIC into the bridge of its network. The node is reachable after each step, however long the next one takes.

1. ``note``: the NIC's configuration is saved.
2. ``stand in``: if NIC and bridge swap names and a service of the host manages the NIC, a veth gets the addresses, and the service lets go.
   It would remove them when the NIC is renamed.
3. ``rename``: if NIC and bridge swap names, the NIC is renamed.
4. ``bridge``: the switch creates the bridge, with only its internal port.
5. ``prepare``: that port gets the NIC's sysctls and name servers.
6. ``move``: addresses and routes go to the bridge and a bypass connects it to the NIC (``bypass.py``), in one system call.
7. ``attach``: the NIC becomes a port.
8. ``switch``: the bypass ends, so packets pass the switch.
9. ``vlan``: the selected VLAN interfaces are replaced by internal ports.
10. ``check``: the gateways and the API server are probed. If one does not answer, everything is rolled back.
11. ``unmanage``: the host's network services are told to ignore the NIC, and the probes are repeated.
12. ``finish``: the note is marked as verified, and OVN gets the bridge mapping.

Where no bypass is possible, ``move`` follows ``attach``. If the agent dies in between, the next one gives the NIC back.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial

import structlog

from ovnloom.plugins.underlay.uplink import bypass, configuration, device, give_back, host_services, reachable, rows, rules, vlan
from ovnloom.plugins.underlay.uplink.note import TakeoverNote, TakeoverNotes
from ovnloom.plugins.underlay.uplink.refusal import Refused
from ovnloom.plugins.underlay.uplink.watch import Watch
from ovnloom.sdk.drivers import Undo, within
from ovnloom.sdk.kernel import in_thread, set_checksum
from ovnloom.sdk.netlink import Device, Netlink
from ovnloom.sdk.node import BRIDGE, Uplink
from ovnloom.sdk.switch import ovs, vswitchd
from ovnloom.sdk.switch.ovs import Switch, SwitchError

log = structlog.get_logger()

# Seconds as ``patience`` counts them.
PROBE_TIMEOUT = 7.0  # for gateways and API server to answer through the bridge, while ovs-vswitchd answers
SLOWDOWN = 3  # they also get so many times as long as they took before the takeover, when they get so many times PROBE_TIMEOUT
SWITCH_TIMEOUT = 60.0  # for ovs-vswitchd to apply a change of its database; the node is reachable meanwhile
NO_BYPASS = (
    "the node loses packets whenever {nic} moves into or out of the bridge, because it is a balance-alb bond or the kernel lacks "
    "sch_ingress, cls_u32 or act_mirred; use another bond mode, or install these modules"
)
VSWITCHD_RECONNECT = 10.0  # for ovs-vswitchd to reconnect to a database that has restarted


class Unreachable(Exception):
    """The NIC was taken over and has been given back. The message says why."""


def bridge_and_port_names(uplink: Uplink) -> tuple[str, str]:
    """The name of the bridge, and that of the NIC as its port."""
    return (uplink.nic, uplink.bridge) if uplink.exchange_names else (uplink.bridge, uplink.nic)


def trunks(uplink: Uplink, note: TakeoverNote) -> frozenset[int]:
    """The VLAN IDs that may pass the NIC; empty means all."""
    return uplink.trunks | {vlan_note.vlan_id for vlan_note in note.vlan_notes} if uplink.trunks else uplink.trunks


class Takeover:
    """*probe_api* raises ``OSError`` or ``TimeoutError`` if the API server does not answer. *on_step* is called before each step."""

    def __init__(
        self,
        switch: Switch,
        notes: TakeoverNotes,
        watch: Watch,
        probe_api: Callable[[], Awaitable[object]],
        on_step: Callable[[str], None] = lambda step: None,
    ) -> None:
        self._switch, self._notes, self._watch, self._probe_api, self._on_step = switch, notes, watch, probe_api, on_step
        switch.changes.listen(watch.changes.changed)

    def _step(self, step: str, network: str) -> None:
        log.info("uplink.step", step=step, network=network)
        self._on_step(step)

    async def take(self, uplink: Uplink, nic: Device) -> TakeoverNote:
        """Raises ``Refused`` if nothing was touched, ``Unreachable`` if the NIC was given back, ``SwitchError`` or ``OSError``."""
        # An ovs-vswitchd that has not seen the previous bridge go would take the new one for it, and create no device.
        await vswitchd.wait_until_current(self._switch.endpoint, VSWITCHD_RECONNECT)
        await in_thread(partial(host_services.wait_until_configured, nic))
        current = await in_thread(partial(find_device, nic.name))  # the service may have changed its MAC and MTU
        nic = current or nic
        note = await in_thread(partial(_first_note, uplink, nic))
        gateways = {one.ifindex: one.configuration.gateways for one in (note, *note.vlan_notes)}
        began = asyncio.get_running_loop().time()
        if no_answer := await reachable.probe(gateways, self._probe_api, SLOWDOWN * PROBE_TIMEOUT):
            raise Refused(f"{no_answer} even before {nic.name} is taken over, so the takeover could not be verified")
        seconds = PROBE_TIMEOUT + SLOWDOWN * min(asyncio.get_running_loop().time() - began, SLOWDOWN * PROBE_TIMEOUT)
        note = await in_thread(partial(host_services.inspect, note))
        try:
            async with Undo() as undo:
                undo.push("give back", lambda: self._roll_back(note))
                return await self._take(uplink, note, nic, seconds)
        except Unreachable as reason:
            if await reachable.probe(gateways, self._probe_api, PROBE_TIMEOUT):
                raise Refused(f"{reason}, but that has not helped") from None  # so the takeover is tried again soon
            raise

    async def _take(self, uplink: Uplink, note: TakeoverNote, nic: Device, seconds: float) -> TakeoverNote:
        self._step("note", note.network)
        note = self._saved(await in_thread(partial(rules.noted, note, of_services=note.has_service and bool(note.vlan_notes))))
        await in_thread(partial(rules.add_copies, note))
        await in_thread(partial(host_services.ignore_new_devices, note))
        stands_in = False
        if note.names_exchanged:
            if await in_thread(partial(host_services.is_managed, note)):
                note, stands_in = await self._stand_in(note, nic)
            self._step("rename", note.network)
            await in_thread(partial(_rename, nic, note.port_name))
        note = await self._connect(uplink, note, nic, note.stand_in if stands_in else note.port_name)
        for vlan_note in note.vlan_notes:
            note = await self._move_vlan(note, vlan_note)
        await self._check(note, seconds)
        if not stands_in:
            note = await self._unmanage(note, note.bridge)
            if note.has_service:
                await self._check(note, seconds)
        self._step("finish", note.network)
        note = self._saved(replace(note, verified=True))
        await self._switch.commit(rows.map_network(self._switch.external_ids, note.network, note.bridge))
        return note

    def _saved(self, note: TakeoverNote) -> TakeoverNote:
        self._notes.write(note)
        return note

    async def _stand_in(self, note: TakeoverNote, nic: Device) -> tuple[TakeoverNote, bool]:
        """Also returns whether it was possible."""
        self._step("stand in", note.network)
        await in_thread(partial(_create_stand_in, note, nic))
        note = await in_thread(partial(_prepare, note, nic.name, note.stand_in, False))
        if not await in_thread(partial(_move_with_bypass, note, nic.name, note.stand_in)):
            return note, False
        return await self._unmanage(note, note.stand_in), True

    async def _connect(self, uplink: Uplink, note: TakeoverNote, nic: Device, source: str) -> TakeoverNote:
        """*source* is the device that has the addresses."""
        self._step("bridge", note.network)
        userspace = self._switch.userspace
        mac = rows.derived_mac(self._switch.external_ids, note.network, note.nic) if bypass.needs_own_mac(nic) else nic.mac
        await self._switch.commit(rows.create_bridge(uplink, note.bridge, mac, nic.mtu, userspace=userspace))
        await self._wait_for_switch(partial(_has_mac, note.bridge, mac), f"made the bridge {note.bridge}")
        self._step("prepare", note.network)
        note = await in_thread(partial(_prepare, note, source, note.bridge, userspace))
        self._step("move", note.network)
        bypassed = await in_thread(partial(_move_with_bypass, note, source, note.bridge))
        self._step("attach", note.network)
        await self._switch.commit(rows.attach(note.bridge, note.port_name, trunks(uplink, note)))
        await self._wait_for_switch(partial(self._has_port, note.port_name), f"taken {note.port_name}")
        if not bypassed:
            log.warning("uplink.no_bypass", nic=note.nic, reason="it is a balance-alb bond, or the kernel lacks clsact, u32 or mirred")
            await self.move(note)
            note = self._saved(replace(note, warnings=(*note.warnings, NO_BYPASS.format(nic=note.nic))))
        await vswitchd.answers(self._switch, note.bridge)  # it has finished the pass in which it added the port
        self._step("switch", note.network)
        await in_thread(partial(_end_bypass, note, source, userspace))
        return note

    async def _move_vlan(self, note: TakeoverNote, vlan_note: TakeoverNote) -> TakeoverNote:
        self._step("vlan", note.network)
        await self._switch.commit(rows.add_vlan_port(note.bridge, vlan_note.bridge, vlan_note.vlan_id, vlan_note.mac, vlan_note.mtu))
        await self._wait_for_switch(lambda: _has_mac(vlan_note.bridge, vlan_note.mac), f"made the port {vlan_note.bridge}")
        await vswitchd.answers(self._switch, note.bridge)
        note = await in_thread(partial(_prepare, note, vlan_note.nic, vlan_note.bridge, self._switch.userspace))
        note = await in_thread(partial(host_services.release_vlan, note, vlan_note))
        await self.move(vlan_note)
        return note

    def _has_port(self, name: str) -> bool:
        """Whether the switch has attached the interface *name*. Raises ``SwitchError`` with its message if it could not."""
        interface = self._switch.interfaces.get(name)
        if interface and interface.error:
            raise SwitchError(f"the switch cannot take {name}: {interface.error}")
        return interface is not None and interface.number > 0

    async def move(self, note: TakeoverNote) -> None:
        """Moves the NIC's addresses and routes to the bridge. Also used for what the NIC gets later, such as a renewed lease."""
        self._step("move", note.network)
        for message in await in_thread(lambda: move_to_bridge(note, self._switch.userspace)):
            log.warning("uplink.left_behind", nic=note.nic, reason=message)

    async def _check(self, note: TakeoverNote, seconds: float) -> None:
        """Raises ``Unreachable`` unless the gateways and the API server answer through the bridge, or ``SwitchAway``."""
        self._step("check", note.network)
        gateways = {}
        for port_note in (note, *note.vlan_notes):
            internal_port = await in_thread(partial(find_device, port_note.bridge))
            if internal_port is None:
                raise SwitchError(f"{port_note.bridge} disappeared while {port_note.nic} was being taken over")
            gateways[internal_port.index] = port_note.configuration.gateways
        if no_answer := await reachable.probe(gateways, self._probe_api, seconds, lambda: vswitchd.answers(self._switch, note.bridge)):
            raise Unreachable(f"with {note.nic} in the bridge {note.bridge}, {no_answer}; the NIC has its addresses again")

    async def _unmanage(self, note: TakeoverNote, holder: str) -> TakeoverNote:
        self._step("unmanage", note.network)
        report = partial(_log, "uplink.host_service_failed", note)
        return self._saved(await in_thread(lambda: host_services.unmanage(note, socket.if_nametoindex(holder), report, self._notes.write)))

    async def _roll_back(self, first_note: TakeoverNote) -> None:
        with suppress(give_back.Incomplete):  # the note stays, so the next pass repeats it
            await self.give_back(self._notes.get(first_note.network) or first_note)

    async def give_back(self, note: TakeoverNote) -> None:
        """Rolls back a takeover, no matter which step it reached. Raises ``Incomplete``, ``SwitchError`` or ``OSError``."""
        database, report = vswitchd.database_socket(self._switch), partial(_log, "uplink.not_returned", note)
        await in_thread(lambda: give_back.give_back(note, self._notes, database, partial(self._step, network=note.network), report))
        log.info("uplink.given_back", network=note.network, nic=note.nic)
        bridge = self._switch.bridges.get(note.bridge)
        if self._switch.connected and bridge and bridge.external_ids.get("vendor") == "kube-ovn" and bridge.name != BRIDGE:
            await self._switch.commit([ovs.remove_bridge(bridge.uuid), ovs.next_cfg()])  # the copy is behind, or the database was slow

    async def _wait_for_switch(self, done: Callable[[], bool], what: str) -> None:
        """Waits until *done* is true. Raises ``SwitchError``, in which *what* completes "the switch has not …"."""
        with suppress(TimeoutError):
            await within(SWITCH_TIMEOUT, self._watch.changes.wait_until(lambda: done() or not self._switch.connected))
        if not done():
            raise SwitchError(f"the switch has not {what}: are ovs-vswitchd and ovsdb-server running?")


def _log(event: str, note: TakeoverNote, reason: str) -> None:
    log.warning(event, nic=note.nic, reason=reason)


# Steps that need only the kernel and the host's services. Blocking, in the node's network namespace.


def _first_note(uplink: Uplink, nic: Device) -> TakeoverNote:
    bridge, port = bridge_and_port_names(uplink)
    with Netlink() as netlink:
        vlans = tuple(vlan.notes(uplink.network, bridge, vlan.selected(netlink.devices(), nic, uplink)))
        saved = configuration.read(netlink, nic)
    return TakeoverNote(
        uplink.network, uplink.nic, nic.index, bridge, port, nic.mtu, saved, mac=nic.mac, vlan_notes=vlans, was_down=not nic.up
    )


def _create_stand_in(note: TakeoverNote, nic: Device) -> None:
    with Netlink() as netlink:
        device.create_like(netlink, nic, note.stand_in)


def _prepare(note: TakeoverNote, source: str, target: str, userspace: bool) -> TakeoverNote:
    """Copies the sysctls and name servers of *source* to *target*, and sets both up. Returns *note* with new warnings."""
    device.copy_settings(source, target)
    device.allow_same_addresses(target)
    if userspace:  # a userspace switch would forward packets with unfinished checksums
        set_checksum(target, False)
    with Netlink() as netlink:
        for link in netlink.devices():
            if link.name in (source, target) and not link.up:
                device.set_link_up(netlink, link.index)
    return host_services.keep_name_servers(note, socket.if_nametoindex(source), socket.if_nametoindex(target))


def _to_move(netlink: Netlink, link: Device) -> configuration.Configuration:
    """Routes from router advertisements do not expire if it was a service that refreshed them."""
    found = configuration.read(netlink, link)
    return found if device.accepts_advertisements(link.name) else found.without_expiry


def _move_with_bypass(note: TakeoverNote, source_name: str, target_name: str) -> bool:
    """Returns false if no bypass is possible. Nothing has moved then."""
    with Netlink() as netlink:
        devices = netlink.devices()
        nic, source, target = give_back.nic_of(devices, note), device.by_name(devices, source_name), device.by_name(devices, target_name)
        if not (nic and source and target):
            raise OSError(f"{source_name} or {target_name} is gone")
        if not bypass.prepare(netlink, nic, target):
            return False
        redirect = bypass.start(netlink, nic, target)
        for message in configuration.move(netlink, _to_move(netlink, source), source.index, target.index, then=redirect):
            _log("uplink.left_behind", note, message)
    return True


def _end_bypass(note: TakeoverNote, source: str, userspace: bool) -> None:
    device.copy_settings(source, note.bridge)  # again: udev applies the host's defaults to a new device, sooner or later
    if userspace:
        device.drop_ingress(note.network, note.port_name)
    with Netlink() as netlink:
        devices = netlink.devices()
        if (nic := give_back.nic_of(devices, note)) and (bridge := give_back.bridge_of(devices, note)):
            for _, error in netlink.send(list(bypass.stop(netlink, nic, bridge))):
                raise error
            bypass.remove_qdiscs(netlink, nic, bridge)
        if stand_in := device.by_name(devices, note.stand_in):
            device.delete(netlink, stand_in.index)


def move_to_bridge(note: TakeoverNote, userspace: bool) -> list[str]:
    """Moves the NIC's configuration to the bridge. Returns a message for each request that the kernel refused."""
    with Netlink() as netlink:
        devices = netlink.devices()
        nic, bridge = give_back.nic_of(devices, note), give_back.bridge_of(devices, note)
        if nic is None or bridge is None:
            return [f"{note.nic} or {note.bridge} is gone"]
        if note.vlan_id:
            device.copy_settings(nic.name, bridge.name)
        on_nic, on_bridge = _to_move(netlink, nic), configuration.read(netlink, bridge)
        lease_changes = configuration.lease_changes(on_nic, on_bridge, bridge.index)
        moving, last = configuration.still_to_move(on_nic, on_bridge), [vlan.deletion(note)] if note.vlan_id else []
        refused = configuration.move(netlink, moving, nic.index, bridge.index, lease_changes, last=last)
        if note.configuration.has_address and not configuration.read(netlink, bridge).has_address:  # a host service removed them first
            refused += configuration.apply(netlink, note.configuration, bridge.index)
        if userspace and not note.vlan_id:
            device.drop_ingress(note.network, nic.name)
    return refused


def find_device(name: str) -> Device | None:
    with Netlink() as netlink:
        return device.by_name(netlink.devices(), name)


def _rename(nic: Device, name: str) -> None:
    with Netlink() as netlink:
        device.rename(netlink, nic, name)


def _has_mac(name: str, mac: str) -> bool:
    """The switch sets the MAC of its port last. Wait for that, because changing a MAC drops the IPv6 addresses."""
    link = find_device(name)
    return link is not None and link.mac == mac
