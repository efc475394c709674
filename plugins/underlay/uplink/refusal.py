"""Why a NIC cannot be taken over. Nothing is touched then. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from ovnloom.plugins.underlay.uplink import vlan
from ovnloom.plugins.underlay.uplink.note import TakeoverNote
from ovnloom.sdk.netlink import Device
from ovnloom.sdk.node import BRIDGE, Uplink
from ovnloom.sdk.switch.ovs import Switch

LONGEST_NAME = 15  # characters of the name of a network device
_STACKED_KINDS = {"macvlan", "macvtap", "ipvlan", "ipvtap"}
_SWITCH_DEVICE_KINDS = {"geneve", "vxlan", "openvswitch", "tun"}


class Refused(Exception):
    """Nothing was changed on the node. The message is for the author of the ProviderNetwork."""


def check(uplink: Uplink, devices: Iterable[Device], switch: Switch, notes: Iterable[TakeoverNote]) -> Device:
    """Returns the NIC of *uplink*. Raises ``Refused``."""
    devices = list(devices)
    if len(uplink.bridge) > LONGEST_NAME:
        raise Refused(f"the name {uplink.bridge} of the bridge has more than {LONGEST_NAME} characters: give the network a shorter name")
    for note in notes:
        if note.network != uplink.network and uplink.nic in (note.nic, note.port_name):
            raise Refused(f"{uplink.nic} leads to the network {note.network} already: a NIC can be in one network, with several VLANs")
    nic = _find_nic(uplink.nic, devices, switch)
    _check_is_free(nic, devices, switch)
    if uplink.bridge in switch.bridges or any(device.name == uplink.bridge for device in devices):
        raise Refused(f"the node has a device {uplink.bridge} that is not ovnloom's: remove it, or give the network another name")

    moving_vlans = vlan.selected(devices, nic, uplink)
    if switch.userspace:
        _check_no_vlan_stays(nic, moving_vlans, devices)
    _check_upper_devices(moving_vlans, [*moving_vlans] if switch.userspace else [*moving_vlans, nic], devices)
    return nic


def _find_nic(name: str, devices: list[Device], switch: Switch) -> Device:
    for device in devices:
        if device.name == name:
            return device
    available = ", ".join(sorted(device.name for device in devices if _is_free_nic(device, switch))) or "none"
    raise Refused(f"the node has no NIC {name}; NICs that are not in an Open vSwitch bridge: {available}")


def _check_is_free(nic: Device, devices: list[Device], switch: Switch) -> None:
    if bridge := switch.bridge_of(nic.name):
        owner = "ovnloom's own port" if bridge in (BRIDGE, nic.name) else "a port"
        raise Refused(f"{nic.name} is {owner} of the Open vSwitch bridge {bridge}: name a NIC that no bridge has")
    if not _is_free_nic(nic, switch):
        raise Refused(f"{nic.name} is not a NIC: it is {_describe_kind(nic)}")
    if nic.master:
        master = next((device.name for device in devices if device.index == nic.master), str(nic.master))
        raise Refused(f"{nic.name} is a member of {master}: name {master} instead, or take the NIC out of it")


def _check_no_vlan_stays(nic: Device, moving_vlans: Collection[Device], devices: list[Device]) -> None:
    left_behind = sorted(link.name for link in vlan.of_nic(devices, nic) if link not in moving_vlans)
    if left_behind:
        message = f"{', '.join(left_behind)} of the node would get no packets any more: set spec.preserveVlanInterfaces, or remove them"
        raise Refused(f"{nic.name} has VLANs, and the switch works in userspace: {message}")


def _check_upper_devices(moving_vlans: Collection[Device], cut_off: list[Device], devices: list[Device]) -> None:
    """Checks what depends on the moving devices. Devices that are stacked on one of *cut_off* would get no packets."""
    names = {device.index: device.name for device in cut_off}
    for link in devices:
        if link in moving_vlans:
            if link.master:
                advice = "leave it out of spec.vlanInterfaces"
                raise Refused(f"{link.name} is a member of a bridge or bond, so it cannot become a port: {advice}")
        elif link.kind in _STACKED_KINDS and link.parent in names:
            advice = "remove it, or name another NIC"
            raise Refused(f"{names[link.parent]} carries the {link.kind} device {link.name}, which would get no packets: {advice}")


def _is_free_nic(device: Device, switch: Switch) -> bool:
    return bool(device.mac) and not device.loopback and device.kind not in _SWITCH_DEVICE_KINDS and not switch.bridge_of(device.name)


def _describe_kind(device: Device) -> str:
    if device.loopback:
        return "the loopback device"
    return f"a {device.kind} device" if device.kind else "not an Ethernet device"
