"""Reconciles the node's uplinks with what plugins want: takes NICs over, follows outside changes, and gives NICs back.

It starts without the API server, so a takeover that a previous agent left unfinished is rolled back at once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

import structlog

from ovnloom.plugins.underlay.uplink import configuration, database, device, give_back, lease, networkd, refusal, rows, vlan
from ovnloom.plugins.underlay.uplink.note import TakeoverNote, TakeoverNotes
from ovnloom.plugins.underlay.uplink.refusal import Refused
from ovnloom.plugins.underlay.uplink.takeover import Takeover, Unreachable, bridge_and_port_names, trunks
from ovnloom.plugins.underlay.uplink.watch import Watch
from ovnloom.sdk.drivers import Carriers, Signal
from ovnloom.sdk.kernel import in_thread
from ovnloom.sdk.netlink import Device, Netlink
from ovnloom.sdk.node import Uplink, UplinkReport
from ovnloom.sdk.switch import ovs, vswitchd
from ovnloom.sdk.switch.ovs import Switch, SwitchError

log = structlog.get_logger()

DEBOUNCE = 0.02  # seconds: changes come in bursts
FIRST_SWITCH_RETRY = 1.0  # seconds before a retry, after the switch failed; it doubles up to RETRY_AFTER
RETRY_AFTER = 30.0  # seconds before a retry, after a failure that did not cut the node off
RETRY_AFTER_OUTAGE = 3600.0  # seconds before a retry, after a takeover that cut the node off


class _Retry(NamedTuple):
    """The takeover of *uplink* failed, and is tried again after *pause* seconds, at the loop's time *due*."""

    uplink: Uplink
    pause: float
    due: float


class Uplinks:
    """*folder* holds the notes. *probe_api* and *on_step* go to ``Takeover``. ``reports`` is by network; ``changes`` signals updates.

    *on_moved* gets the name of each device whose addresses have moved to a bridge.
    """

    def __init__(
        self,
        switch: Switch,
        folder: Path,
        probe_api: Callable[[], Awaitable[object]],
        on_step: Callable[[str], None] = lambda step: None,
        on_moved: Callable[[str], None] = lambda nic: None,
    ) -> None:
        self._on_moved = on_moved
        self.reports: dict[str, UplinkReport] = {}
        self.changes = Signal()
        self._switch, self._folder, self._notes, self._watch = switch, folder, TakeoverNotes(folder), Watch()
        self._takeover = Takeover(switch, self._notes, self._watch, probe_api, on_step)
        self._wanted: Mapping[str, Uplink] | None = None
        self._taken: dict[str, TakeoverNote] = {}  # the NICs that are taken over, by network
        self._dirty = asyncio.Event()
        self._carriers = Carriers(self._dirty.set)  # by network
        self._switch_state: object = None
        self._retries: dict[str, _Retry] = {}  # by network
        self._unreturned: dict[str, float] = {}  # by network: the loop's time at which an incomplete give-back is repeated
        self._guards: dict[str, asyncio.Task[None]] = {}  # by network: each ends when the switch is lost
        self._leases: dict[str, dict[str, asyncio.Task[None]]] = {}  # by network and device
        self._lease_warnings: dict[tuple[str, str], str] = {}  # the same
        self._interruptions: dict[str, str] = {}  # by network: why its NIC had to be taken over again

    def want(self, uplinks: Iterable[Uplink]) -> None:
        """Sets the desired uplinks. Until the first call, the existing ones are kept."""
        wanted = {uplink.network: uplink for uplink in uplinks}
        if wanted != self._wanted:
            self._wanted = wanted
            self._dirty.set()

    async def run(self) -> None:
        """Never returns; cancel it."""
        self._watch.start()
        self._watch.changes.listen(self._dirty.set)
        self._switch.changes.listen(self._switch_changed)
        self._dirty.set()
        try:
            while True:
                await self._wait_for_change()
                await self._isolated(self._converge())
        finally:
            self._watch.stop()
            for network in list(self._guards):
                self._stop_tasks(network)

    async def _isolated(self, job: Awaitable[None]) -> None:
        """Awaits *job*. A failure does not affect other networks, and schedules another pass."""
        try:
            await job
        except BlockingIOError:  # the switch's start script is giving NICs back
            asyncio.get_running_loop().call_later(FIRST_SWITCH_RETRY / 4, self._dirty.set)
        except (OSError, SwitchError) as error:
            log.warning("uplink.failed", reason=str(error))
            asyncio.get_running_loop().call_later(1.0, self._dirty.set)
        except Exception:  # a bug here must not stop the CNI server
            log.exception("uplink.failed")
            asyncio.get_running_loop().call_later(RETRY_AFTER, self._dirty.set)

    def _switch_changed(self) -> None:
        """Starts a pass only if the change concerns uplinks, not for the ports of pods."""
        switch, port_names = self._switch, [note.port_name for note in self._taken.values()]
        bridges = [(bridge.name, bridge.uuid) for bridge in switch.bridges.values()]
        ports = [(switch.ports.get(name), switch.interfaces.get(name)) for name in port_names]
        mappings = [switch.external_ids.get(key) for key in (database.BRIDGE_MAPPINGS, database.MAC_MAPPINGS)]
        if (state := (switch.connected, sorted(bridges), ports, mappings)) != self._switch_state:
            self._switch_state = state
            self._dirty.set()

    async def _wait_for_change(self) -> None:
        """Returns after a change, or when a retry is due."""
        now = asyncio.get_running_loop().time()
        deadlines = [retry.due for retry in self._retries.values()]
        deadlines += self._unreturned.values()
        deadlines = [deadline for deadline in deadlines if deadline > now]  # an overdue retry waits for the next change
        try:
            async with asyncio.timeout(min(deadlines) - now if deadlines else None):
                await self._dirty.wait()
            await asyncio.sleep(DEBOUNCE)
        except TimeoutError:
            pass
        self._dirty.clear()

    async def _converge(self) -> None:
        with self._notes.locked() if self._wanted or any(self._notes) else nullcontext():
            self._taken = {note.network: note for note in self._notes}  # the switch's start script changes them too
            for network, guard in list(self._guards.items()):
                if guard.done() and network in self._taken and network not in self._unreturned:
                    await self._isolated(self._give_up(self._taken[network], "Open vSwitch is down or does not answer"))
            if self._switch.connected:
                await self._converge_with_switch()
            for network in self._unreturned.keys() & self._taken.keys() if not self._switch.connected else ():
                await self._isolated(self._give_back(self._taken[network]))
        for network in (self._guards.keys() | self._unreturned.keys()) - self._taken.keys():
            self._stop_tasks(network)
            self._unreturned.pop(network, None)
        for note in self._taken.values():
            self._start_tasks(note)
        self._watch.indexes = frozenset(index for note in self._taken.values() for index in _indexes(note))

    async def _converge_with_switch(self) -> None:
        wanted_is_known, wanted = self._wanted is not None, self._wanted or {}  # a snapshot: later changes get another pass
        self._adopt(wanted)
        for network, note in list(self._taken.items()):
            stays = note.verified and (not wanted_is_known or _matches(wanted.get(network), note))
            await self._isolated(self._maintain(note, wanted.get(network)) if stays else self._give_back(note))
        for network, uplink in wanted.items():
            if network not in self._taken:
                await self._isolated(self._try_to_take(uplink))
        for network in self.reports.keys() - wanted.keys() - self._taken.keys() if wanted_is_known else ():
            await in_thread(partial(vlan.remove_created, self.reports.pop(network).nic))
            self._retries.pop(network, None)
            self._interruptions.pop(network, None)
            self._carriers.forget(network)
            self.changes.changed()

    def _start_tasks(self, note: TakeoverNote) -> None:
        network = note.network
        if network not in self._guards and network not in self._unreturned:
            guard = self._guards[network] = asyncio.create_task(vswitchd.until_lost(self._switch, note.bridge))
            guard.add_done_callback(lambda _: self._dirty.set())
        if network not in self._leases and note.verified:
            leased = [one for one in (note, *note.vlan_notes) if one.dhcp_options and one.configuration.leases]
            self._leases[network] = {one.nic: asyncio.create_task(lease.keep(one, partial(self._warn, network, one.nic))) for one in leased}

    def _stop_tasks(self, network: str) -> None:
        if guard := self._guards.pop(network, None):
            guard.cancel()
        for nic, task in self._leases.pop(network, {}).items():
            task.cancel()
            self._lease_warnings.pop((network, nic), None)

    def _warn(self, network: str, nic: str, warning: str) -> None:
        self._lease_warnings[network, nic] = warning
        self._dirty.set()

    async def _give_up(self, note: TakeoverNote, reason: str) -> None:
        """Gives the NIC back although it is wanted. It is taken over again when the switch works."""
        log.warning("uplink.lost", nic=note.nic, reason=reason)
        self._report(note.network, UplinkReport(note.nic, note.mtu, f"{reason}, so {note.nic} serves only the node: check its Pod ovs-ovn"))
        await self._give_back(note)

    async def _give_back(self, note: TakeoverNote) -> None:
        if asyncio.get_running_loop().time() < self._unreturned.get(note.network, 0):
            return
        self._stop_tasks(note.network)
        try:
            await self._takeover.give_back(note)
        except give_back.Incomplete as reason:
            self._unreturned[note.network] = asyncio.get_running_loop().time() + RETRY_AFTER
            self._taken[note.network] = replace(note, verified=False)
            fix = f"see the log of kube-ovn-cni. It tries again until {self._notes.path(note.network)} is deleted"
            return self._report(note.network, UplinkReport(note.nic, note.mtu, f"{reason}; {fix}"))
        self._unreturned.pop(note.network, None)
        del self._taken[note.network]

    def _adopt(self, wanted: Mapping[str, Uplink]) -> None:
        """Writes notes for our bridges that have none: after a reboot, if the note was deleted, or if Kube-OVN created the bridge."""
        by_bridge = {bridge_and_port_names(uplink)[0]: uplink.network for uplink in wanted.values()}
        for bridge in self._switch.bridges.values():
            network = bridge.external_ids.get(rows.NETWORK) or by_bridge.get(bridge.name, "")
            if not network or network in self._taken or bridge.external_ids.get("vendor") != "kube-ovn":
                continue
            if _has_bond(bridge, self._switch):  # it could not be given back; ``refusal`` tells the author that the bridge is in the way
                continue
            note = _note_for_bridge(network, bridge, self._switch)
            log.info("uplink.adopted", network=network, bridge=bridge.name, nic=note.nic)
            self._notes.write(note)
            self._taken[network] = note

    async def _maintain(self, note: TakeoverNote, uplink: Uplink | None) -> None:
        """Repairs outside changes, and moves to the bridge what the NIC got since, such as a renewed lease."""
        nic, bridge = await in_thread(lambda: _read_nic_and_bridge(note))
        vlans = await in_thread(lambda: [_read_nic_and_bridge(vlan_note)[1] for vlan_note in note.vlan_notes])
        if nic is None or bridge is None or None in vlans or self._switch.bridge_of(note.port_name) != note.bridge:
            return await self._give_up(note, f"{note.nic} was removed from {note.bridge}, or the switch has stopped")
        note = self._save_if_changed(note, _upgraded_note(note))

        link = await in_thread(lambda: give_back.nic_of(_devices(), note))
        if link and link.mtu != note.mtu:
            note = await self._follow_mtu(note, link.mtu)
        if configuration.still_to_move(nic, bridge).has_addresses_or_routes:
            await self._takeover.move(note)
            _, bridge = await in_thread(lambda: _read_nic_and_bridge(note))
        if bridge and not bridge.has_address and note.configuration.has_address:
            await _restore_addresses(note)
        elif bridge:
            note = self._save_if_changed(note, _updated_note(note, bridge, vlans))

        if uplink:
            await self._follow_uplink(note, uplink, has_carrier=link is not None and link.carrier)

    def _save_if_changed(self, note: TakeoverNote, updated: TakeoverNote) -> TakeoverNote:
        if updated != note:
            self._taken[note.network] = updated
            self._notes.write(updated)
        return updated

    async def _follow_uplink(self, note: TakeoverNote, uplink: Uplink, *, has_carrier: bool) -> None:
        """Applies the VLANs of *uplink*, and reports the network's state."""
        new_vlans = await in_thread(lambda: _missing_vlans(note, uplink))
        if new_vlans:
            log.info("uplink.vlans", nic=note.nic, vlans=new_vlans)
            if recreated := [one.nic for one in note.vlan_notes if one.nic in new_vlans]:
                self._interruptions[note.network] = (
                    f"the host's network service has recreated {', '.join(recreated)}, so {note.nic} was taken over again, which "
                    "interrupted the Pods; drain the node before that service restarts"
                )
            return await self._give_back(note)  # it is taken over again at once, with them
        port = self._switch.ports.get(note.port_name)
        vlan_ids = trunks(uplink, note)
        trunk_update = rows.set_trunks(note.port_name, vlan_ids) if port and port.trunks != vlan_ids else []
        await self._switch.commit([*trunk_update, *rows.map_network(self._switch.external_ids, note.network, note.bridge)])
        no_carrier = self._carriers.is_lost(note.network, has_carrier=has_carrier)
        self._report(note.network, self._ready_report(note, no_carrier=no_carrier))

    async def _follow_mtu(self, note: TakeoverNote, mtu: int) -> TakeoverNote:
        """Gives the bridge the NIC's new *mtu*. A VLAN port keeps its own as far as the NIC carries that."""
        log.info("uplink.mtu", nic=note.nic, mtu=mtu)
        vlan_ports = [rows.set_mtu(vlan_note.bridge, min(vlan_note.mtu, mtu)) for vlan_note in note.vlan_notes]
        await self._switch.commit([rows.set_mtu(note.bridge, mtu), *vlan_ports, ovs.next_cfg()])
        note = self._taken[note.network] = replace(note, mtu=mtu)
        self._notes.write(note)
        return note

    async def _try_to_take(self, uplink: Uplink) -> None:
        devices = await in_thread(_devices)
        try:
            if uplink.create_vlan_device and not device.by_name(devices, uplink.nic):
                await in_thread(lambda: vlan.create(uplink.nic))
                devices = await in_thread(_devices)
            nic = refusal.check(uplink, devices, self._switch, self._taken.values())
        except (Refused, ValueError, OSError) as reason:  # checked again after each change
            return self._report(uplink.network, UplinkReport(uplink.nic, error=str(reason)))
        retry = self._retries.get(uplink.network)
        if retry and retry.uplink == uplink and asyncio.get_running_loop().time() < retry.due:
            return
        self._retries.pop(uplink.network, None)
        error, pause = "", RETRY_AFTER
        try:
            if give_back.is_ending(self._folder):
                raise vswitchd.SwitchAway("the Pod ovs-ovn of this node is ending")
            note = self._taken[uplink.network] = await self._takeover.take(uplink, nic)
            for one in (note, *note.vlan_notes):
                if one.configuration.has_address:
                    self._on_moved(one.nic)
            self._dirty.set()  # the next pass looks at its carrier
            return self._report(uplink.network, self._ready_report(note))
        except Unreachable as reason:
            error, pause = str(reason), RETRY_AFTER_OUTAGE
        except vswitchd.SwitchAway as reason:
            error, pause = str(reason), FIRST_SWITCH_RETRY
        except SwitchError as reason:
            error, pause = str(reason), min(2 * retry.pause, RETRY_AFTER) if retry and retry.uplink == uplink else FIRST_SWITCH_RETRY
        except (Refused, OSError) as reason:
            error = str(reason)
        if leftover := self._notes.get(uplink.network):  # the rollback failed too: the next pass repeats it
            self._taken[uplink.network] = leftover
        self._retries[uplink.network] = _Retry(uplink, pause, asyncio.get_running_loop().time() + pause)
        self._report(uplink.network, UplinkReport(uplink.nic, nic.mtu, error))

    def _report(self, network: str, report: UplinkReport) -> None:
        if self.reports.get(network) != report:
            problems = {"error": report.error or None, "warning": report.warning or None, "no_carrier": report.no_carrier or None}
            log.info("uplink.state", network=network, nic=report.nic, **problems)
            self.reports[network] = report
            self.changes.changed()

    def _ready_report(self, note: TakeoverNote, *, no_carrier: bool = False) -> UplinkReport:
        warnings = [*note.warnings, *(text for (network, _), text in self._lease_warnings.items() if text and network == note.network)]
        if interruption := self._interruptions.get(note.network):
            warnings.append(interruption)
        report = UplinkReport(note.nic, note.mtu, vlan_devices=frozenset(one.nic for one in note.vlan_notes), warning="; ".join(warnings))
        if not no_carrier:
            return report
        return replace(report, no_carrier=True, lost_default_route=any(one.configuration.gateways for one in (note, *note.vlan_notes)))


def _upgraded_note(note: TakeoverNote) -> TakeoverNote:
    """A note without a MAC was adopted, or written by an agent that recorded less about the host's services."""
    if note.mac:
        return note
    note = replace(note, networkd_runs=networkd.file_of(note.network).exists())
    warning = (
        f"an older version took {note.nic} from the host's network service, and may have lost its routing rules, name servers or lease"
    )
    return replace(note, warnings=(f"{warning}: reboot the node",) if note.has_service else ())


def _matches(uplink: Uplink | None, note: TakeoverNote) -> bool:
    """Whether the takeover that *note* records is still what *uplink* asks for."""
    if uplink is None:
        return False
    vlans_still_wanted = uplink.move_all_vlan_devices or {vlan_note.nic for vlan_note in note.vlan_notes} <= uplink.vlan_devices
    return (uplink.nic, *bridge_and_port_names(uplink)) == (note.nic, note.bridge, note.port_name) and vlans_still_wanted


def _updated_note(
    note: TakeoverNote, bridge: configuration.Configuration, vlans: Iterable[configuration.Configuration | None] = ()
) -> TakeoverNote:
    """*note* with the current configuration of its bridge and VLAN ports. Changes of lifetimes and neighbours are ignored."""
    vlan_notes = tuple(
        _updated_note(vlan_note, current) if current and current.has_address else vlan_note
        for vlan_note, current in zip(note.vlan_notes, vlans, strict=False)
    )
    current = note.configuration if bridge.comparable == note.configuration.comparable else bridge
    return replace(note, configuration=current, vlan_notes=vlan_notes)


def _has_dhcp_client(note: TakeoverNote) -> bool:
    """Whether the host's DHCP client sets the bridge's addresses, because the bridge has the NIC's name. A service's is stopped."""
    return note.names_exchanged and note.configuration.has_only_leases and not note.has_service


def _has_bond(bridge: ovs.Bridge, switch: Switch) -> bool:
    """Whether a port is a bond of Open vSwitch: no interface has its name."""
    return any(port.uuid in bridge.ports and port.name not in switch.interfaces for port in switch.ports.values())


def _note_for_bridge(network: str, bridge: ovs.Bridge, switch: Switch) -> TakeoverNote:
    """A note for an existing bridge. Its NIC is the port that is neither internal nor a patch port."""
    ports = [port.name for port in switch.ports.values() if port.uuid in bridge.ports and switch.interfaces[port.name].type == ""]
    port = ports[0] if ports else ""
    with Netlink() as netlink:
        devices = netlink.devices()
        nic, internal_port = device.by_name(devices, port), device.by_name(devices, bridge.name)
        nic_config, bridge_config = (
            configuration.read(netlink, link) if link else configuration.Configuration() for link in (nic, internal_port)
        )
    exchanged = bridge.external_ids.get("exchange-link-name") == "true"
    saved = nic_config if nic_config.has_address else bridge_config
    index, mtu = (nic.index, nic.mtu) if nic else (0, 0)
    # A bridge without its NIC is useless, as is one that the switch has just recreated: an unverified note gets it removed.
    return TakeoverNote(
        network,
        bridge.name if exchanged else port,
        index,
        bridge.name,
        port,
        mtu,
        saved,
        verified=bool(nic and internal_port and internal_port.up),
    )


# Blocking, in the node's network namespace.


def _devices() -> list[Device]:
    with Netlink() as netlink:
        return netlink.devices()


def _read_nic_and_bridge(note: TakeoverNote) -> tuple[configuration.Configuration | None, configuration.Configuration | None]:
    """The configurations of the NIC and of the bridge; ``None`` for a device that is gone or dead."""
    with Netlink() as netlink:
        devices = netlink.devices()
        links = give_back.nic_of(devices, note), give_back.bridge_of(devices, note)
        nic, bridge = (configuration.read(netlink, link) if link and not give_back.is_dead(link) else None for link in links)
        return nic, bridge


def _indexes(note: TakeoverNote) -> list[int]:
    devices = _devices()
    return [link.index for link in (give_back.nic_of(devices, note), give_back.bridge_of(devices, note)) if link]


def _missing_vlans(note: TakeoverNote, uplink: Uplink) -> list[str]:
    """The VLAN interfaces of the NIC that should be ports of the bridge and are not yet."""
    devices = _devices()
    nic = give_back.nic_of(devices, note)
    return [link.name for link in vlan.selected(devices, nic, uplink)] if nic else []


async def _restore_addresses(note: TakeoverNote) -> None:
    if _has_dhcp_client(note):  # it removes one lease before it adds the next
        return
    log.warning("uplink.mended", bridge=note.bridge, addresses=str(note.configuration))
    await in_thread(lambda: _restore_bridge(note))


def _restore_bridge(note: TakeoverNote) -> None:
    """Restores the noted configuration on a bridge that has lost it."""
    with Netlink() as netlink:
        if bridge := give_back.bridge_of(netlink.devices(), note):
            device.set_link_up(netlink, bridge.index)
            configuration.apply(netlink, note.configuration, bridge.index)
