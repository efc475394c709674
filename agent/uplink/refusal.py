"""Why a NIC cannot be taken over. Nothing is touched then. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from ovnloom.agent.switch.ovs import Switch
from ovnloom.agent.uplink import vlan
from ovnloom.agent.uplink.note import TakeoverNote
from ovnloom.core.desired.host import BRIDGE
from ovnloom.core.desired.host_uplink import Uplink
from ovnloom.sdk.internal.kernel.rtnetlink import Device

LONGEST_NAME = 15  # characters of the name of a network device
_STACKED_KINDS = {"macvlan", "macvtap", "ipvlan", "ipvtap"}
_SWITCH_DEVICE_KINDS = {"geneve", "vxlan", "openvswitch", "tun"}


class Refused(Exception):
    """Nothing was changed on the node. The message is for the author of the ProviderNetwork."""


def check(uplink: Uplink, devices: Iterable[Device], switch: Switch, notes: Iterable[TakeoverNote]) -> Device:
    """The NIC of *uplink*. Raises ``Refused``."""
    devices = list(devices)
    nic = next((device for device in devices if device.name == uplink.nic), None)
    if len(uplink.bridge) > LONGEST_NAME:
        raise Refused(f"the name {uplink.bridge} of the bridge has more than {LONGEST_NAME} characters: give the network a shorter name")
    for note in notes:
        if note.network != uplink.network and uplink.nic in (note.nic, note.port_name):
            raise Refused(f"{uplink.nic} leads to the network {note.network} already: a NIC can be in one network, with several VLANs")
    if nic is None:
        available = ", ".join(sorted(device.name for device in devices if _is_free_nic(device, switch))) or "none"
        raise Refused(f"the node has no NIC {uplink.nic}; NICs that are not in an Open vSwitch bridge: {available}")
    if bridge := switch.bridge_of(nic.name):
        owner = "ovnloom's own port" if bridge == BRIDGE or bridge == nic.name else "a port"
        raise Refused(f"{nic.name} is {owner} of the Open vSwitch bridge {bridge}: name a NIC that no bridge has")
    if not _is_free_nic(nic, switch):
        raise Refused(f"{nic.name} is not a NIC: it is {_describe_kind(nic)}")
    if nic.master:
        master = next((device.name for device in devices if device.index == nic.master), str(nic.master))
        raise Refused(f"{nic.name} is a member of {master}: name {master} instead, or take the NIC out of it")
    if uplink.bridge in switch.bridges or any(device.name == uplink.bridge for device in devices):
        raise Refused(f"the node has a device {uplink.bridge} that is not ovnloom's: remove it, or give the network another name")
    moving = vlan.selected(devices, nic, uplink)
    if switch.userspace and (left_behind := sorted(link.name for link in vlan.of_nic(devices, nic) if link not in moving)):
        message = f"{', '.join(left_behind)} of the node would get no packets any more: set spec.preserveVlanInterfaces, or remove them"
        raise Refused(f"{nic.name} has VLANs, and the switch works in userspace: {message}")
    for link in devices:
        if link in moving and link.master:
            raise Refused(f"{link.name} is a member of a bridge or bond, so it cannot become a port: leave it out of spec.vlanInterfaces")
        stacked = link.kind in _STACKED_KINDS and link not in moving
        if stacked and (below := next((one for one in (*moving, *([] if switch.userspace else [nic])) if one.index == link.parent), None)):
            raise Refused(
                f"{below.name} carries the {link.kind} device {link.name}, which would get no packets: remove it, or name another NIC"
            )
    return nic


def _is_free_nic(device: Device, switch: Switch) -> bool:
    return bool(device.mac) and not device.loopback and device.kind not in _SWITCH_DEVICE_KINDS and not switch.bridge_of(device.name)


def _describe_kind(device: Device) -> str:
    if device.loopback:
        return "the loopback device"
    return f"a {device.kind} device" if device.kind else "not an Ethernet device"
