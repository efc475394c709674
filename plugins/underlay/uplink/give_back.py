"""Gives a NIC back its configuration, using only the note: it needs no switch, no API server and no agent. Blocking.

The node is reachable after each step, and a give-back that was interrupted starts again at the first:

1. ``return``: the note is marked as unverified, and the VLAN interfaces are recreated.
2. ``bypass``: the node's traffic no longer passes the switch.
3. ``detach``: the NIC stops being a port.
4. ``move back``: addresses and routes go to the NIC and the bypass ends, in one system call.
5. ``remove``: the bridge is deleted.
6. ``rename back``: if NIC and bridge had swapped names.
7. ``manage``: the host's network services get the NIC again.
8. ``forget``: the note is removed. It stays if something has not been returned.

As a program it gives back all NICs except those of the named bridges, if these still exist and were verified. The switch's start script and
the clean-up of a node run it. With ``--ending`` the agent takes no NIC again until another ovs-vswitchd runs.

    python3 -m ovnloom.plugins.underlay.uplink.give_back [--ending] FOLDER [BRIDGE …]
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path

from ovnloom.plugins.underlay.uplink import bypass, configuration, database, dbus, device, host_services, rules, vlan
from ovnloom.plugins.underlay.uplink.configuration import Configuration
from ovnloom.plugins.underlay.uplink.note import TakeoverNote, TakeoverNotes
from ovnloom.sdk.netlink import Device, Netlink, Request

SWITCH_DEVICE_KINDS = {"openvswitch", "tun"}  # kinds of devices that a switch makes
LOCK_ATTEMPTS, LOCK_PAUSE = 20, 0.1  # the program waits so often and so many seconds for the agent, which may hang
_ENDING, _SWITCH_SOCKET = "ending", "br-int.mgmt"


class Incomplete(Exception):
    """The note has been kept, with what is left to do. The message says what that is."""


def bridge_of(devices: Iterable[Device], note: TakeoverNote) -> Device | None:
    link = device.by_name(devices, note.bridge)
    return link if link and link.kind in SWITCH_DEVICE_KINDS and link.index != note.ifindex else None


def nic_of(devices: Iterable[Device], note: TakeoverNote) -> Device | None:
    """Finds the NIC by its index, since it may have been renamed; by its name if its driver has recreated it."""
    devices = list(devices)
    same_name = device.by_name(devices, note.nic)
    return device.by_index(devices, note.ifindex) or (same_name if same_name and same_name.kind not in SWITCH_DEVICE_KINDS else None)


def is_dead(bridge: Device) -> bool:
    """Whether the userspace switch that owned this device has stopped, so that no packet passes it any more."""
    return bridge.kind == "tun" and bridge.up and not bridge.carrier


def is_ending(folder: Path) -> bool:
    """Whether the ovs-vswitchd that runs now has given back the NICs, because it is about to end."""
    with suppress(OSError):
        return (folder / _ENDING).samefile(folder.with_name(_SWITCH_SOCKET))
    return False


def give_back(
    note: TakeoverNote, notes: TakeoverNotes, socket: Path, on_step: Callable[[str], None], report: Callable[[str], None]
) -> None:
    """*socket* is the database's. *on_step* is called before each step, *report* with each request that the kernel refused.

    Raises ``Incomplete``, or ``OSError`` if it has to be repeated.
    """
    on_step("return")
    with suppress(OSError):  # a full /run must not keep the NIC from the node
        notes.write(replace(note, verified=False))
    vlan_notes = tuple(_return_vlan(note, vlan_note, report) for vlan_note in note.vlan_notes)
    on_step("bypass")
    device.stop_dropping(note.network)
    returned = None if _is_spare(note) or _start_bypass(note) else _move_back(note, report)
    on_step("detach")
    if not database.remove_port(socket, note.bridge, note.port_name):
        device.remove_from_datapath(note.port_name)
    on_step("move back")
    rest = replace(returned or _move_back(note, report), verified=False, vlan_notes=vlan_notes)
    with suppress(OSError):  # what is no longer in the note is not added to the NIC again
        notes.write(rest)
    on_step("remove")
    database.remove_bridge(socket, note.bridge, note.network)
    _delete_devices(note)
    if note.names_exchanged:
        on_step("rename back")
        _rename_back(note)
    on_step("manage")
    rules.restore(note)
    left = list(_not_returned(rest))
    try:
        host_services.manage_again(note, report)
    except dbus.Denied as error:
        report(f"the host's network service refuses to manage {note.nic} again: {error}")
    except OSError as error:
        left.append(f"the host's network service has not been told to manage {note.nic} again: {error}")
    if left:
        raise Incomplete("; ".join(left))
    on_step("forget")
    notes.remove(note.network)


def _holder(netlink: Netlink, devices: list[Device], note: TakeoverNote) -> tuple[Device | None, Configuration]:
    """The device that has the NIC's addresses or routes, if one does, and its configuration."""
    for link in (bridge_of(devices, note), device.by_name(devices, note.stand_in)):
        if link and (held := configuration.read(netlink, link)).has_addresses_or_routes:
            return link, held
    return None, Configuration()


def _is_spare(note: TakeoverNote) -> bool:
    """Whether the NIC only has to go down again. That waits for the switch, which restores flags that it has cached when it lets go."""
    if not note.was_down or note.configuration.has_addresses_or_routes:
        return False
    with Netlink() as netlink:
        holder, _ = _holder(netlink, netlink.devices(), note)
    return holder is None


def _start_bypass(note: TakeoverNote) -> bool:
    with Netlink() as netlink:
        devices = netlink.devices()
        nic, (holder, _) = nic_of(devices, note), _holder(netlink, devices, note)
        if not nic or not holder or not holder.up:
            return False
        if note.managed_by_network_manager:  # it resets both when it lets go, and the agent may have died then
            with suppress(OSError):
                device.restore_link(netlink, nic, note.mac, holder.mtu)
        return nic.up and bypass.prepare(netlink, nic, holder) and not netlink.send(list(bypass.start(netlink, nic, holder)))


def _move_back(note: TakeoverNote, report: Callable[[str], None]) -> TakeoverNote:
    """Moves the bridge's configuration to the NIC, or restores the noted one. Returns *note* with what is not on the NIC yet."""
    with Netlink() as netlink:
        devices = netlink.devices()
        if (nic := nic_of(devices, note)) is None:
            report(f"the node has no NIC {note.nic} any more")
            return replace(note, configuration=Configuration())
        note = _restore(netlink, note, nic.index, [], bypass.stop(netlink, nic, None), report)
        bypass.remove_qdiscs(netlink, nic)
        return note


def _return_vlan(note: TakeoverNote, vlan_note: TakeoverNote, report: Callable[[str], None]) -> TakeoverNote:
    """The interface gets the packets of its VLAN as soon as it exists, so it is created in the system call that moves the addresses."""
    with Netlink() as netlink:
        devices = netlink.devices()
        if interface := device.by_name(devices, vlan_note.nic):
            return _restore(netlink, vlan_note, interface.index, [], [], report)
        if not (nic := nic_of(devices, note)) or not vlan_note.recreate_request:
            return replace(vlan_note, configuration=Configuration(), recreate_request=None)
        taken = device.by_index(devices, vlan_note.ifindex)
        index = max(link.index for link in devices) + 1000 if taken else vlan_note.ifindex
        rest = _restore(netlink, vlan_note, index, [vlan.creation(vlan_note.recreate_request, nic, index)], [], report)
    device.copy_settings(vlan_note.bridge, vlan_note.nic)
    return rest


def _restore(
    netlink: Netlink, note: TakeoverNote, target: int, first: list[Request], then: Iterable[Request], report: Callable[[str], None]
) -> TakeoverNote:
    holder, held = _holder(netlink, netlink.devices(), note)
    wanted = held if held.has_address or not note.configuration.has_addresses_or_routes else note.configuration
    if wanted.has_addresses_or_routes:
        first = [*first, device.set_flag(target, device.UP, True)]
        refused = configuration.move(netlink, held, holder.index if holder else 0, target, first, then)
        refused += configuration.apply(netlink, wanted, target) if wanted is not held else ()
    else:
        first = [*first, *([device.set_flag(target, device.UP, False)] if note.was_down else [])]
        refused = configuration.move(netlink, Configuration(), 0, target, first, then)
    link = device.by_index(netlink.devices(), target)
    for message in refused if link else refused[:1]:
        report(f"{note.nic}: {message}")
    complete = link and not configuration.missing_addresses(wanted, configuration.read(netlink, link))
    return replace(note, configuration=Configuration() if complete else wanted, was_down=False)


def _not_returned(note: TakeoverNote) -> Iterator[str]:
    with Netlink() as netlink:
        devices = netlink.devices()
    for one in (note, *note.vlan_notes):
        if one.recreate_request and not device.by_name(devices, one.nic):
            yield f"the VLAN interface {one.nic} cannot be recreated"
        elif one.configuration.has_address:
            yield f"{one.nic} cannot get all of {one.configuration} back"


def _delete_devices(note: TakeoverNote) -> None:
    """Deletes what the switch has left of the bridge and its VLAN ports."""
    with Netlink() as netlink:
        devices = netlink.devices()
        for link in (*(bridge_of(devices, one) for one in (*note.vlan_notes, note)), device.by_name(devices, note.stand_in)):
            if link and link.kind == "openvswitch":
                device.remove_from_datapath(link.name)
            elif link:
                device.delete(netlink, link.index)


def _rename_back(note: TakeoverNote) -> None:
    """Raises ``OSError`` while the bridge still has the NIC's name."""
    with Netlink() as netlink:
        nic = nic_of(netlink.devices(), note)
        if nic and nic.name != note.nic:
            device.rename(netlink, nic, note.nic)


def main(*arguments: str) -> None:
    ending = arguments[0] == "--ending"
    folder, kept_bridges = Path(arguments[ending]), arguments[ending + 1 :]
    with suppress(OSError):
        (folder / _ENDING).unlink(missing_ok=True)
        if ending:  # a link to its socket tells this ovs-vswitchd from the next
            (folder / _ENDING).hardlink_to(folder.with_name(_SWITCH_SOCKET))
    notes = TakeoverNotes(folder)

    def unwanted() -> list[TakeoverNote]:
        with Netlink() as netlink:
            devices = netlink.devices()
        return [note for note in notes if not (note.verified and note.bridge in kept_bridges and bridge_of(devices, note))]

    with ExitStack() as stack:
        for _ in range(LOCK_ATTEMPTS if unwanted() else 0):
            with suppress(BlockingIOError):
                stack.enter_context(notes.locked())
                break
            time.sleep(LOCK_PAUSE)
        for note in unwanted():
            try:
                give_back(note, notes, folder.with_name("db.sock"), lambda step: None, print)
                print(f"{note.nic} has its addresses again, which {note.bridge} had", flush=True)
            except (Incomplete, OSError) as error:
                print(f"kube-ovn-cni has to finish giving {note.nic} back: {error}", flush=True)
    with suppress(OSError):  # the folder is not empty, or does not exist
        folder.rmdir()


if __name__ == "__main__":
    main(*sys.argv[1:])
