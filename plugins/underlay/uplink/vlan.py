"""VLAN interfaces of a NIC, such as ``eth0.10``.

The kernel gives such an interface all packets of its VLAN, so the bridge gets none. On request it is replaced by an internal port of the
bridge with the same tag and configuration. The note has what is needed to recreate it.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from ovnloom.plugins.underlay.uplink import configuration, device
from ovnloom.plugins.underlay.uplink.note import TakeoverNote
from ovnloom.sdk.netlink import (
    CREATE,
    DATA,
    DELETE_LINK,
    GET_LINK,
    IFLA_ADDRESS,
    IFLA_IFALIAS,
    IFLA_IFNAME,
    IFLA_LINK,
    IFLA_LINKINFO,
    IFLA_MTU,
    KIND,
    NEW_LINK,
    VLAN_ID,
    Device,
    Message,
    Netlink,
    Request,
    attribute,
    attributes,
    number,
    u32,
)

if TYPE_CHECKING:
    from ovnloom.sdk.node import Uplink

_UP = 0x1
_KEPT_ATTRIBUTES = (IFLA_ADDRESS, IFLA_IFNAME, IFLA_MTU, IFLA_LINK)  # the attributes that recreate a link
_OPTIONS = range(1, 6)  # IFLA_VLAN_ID, _FLAGS, _EGRESS_QOS, _INGRESS_QOS, _PROTOCOL
_FLAGS, _REORDER_HEADER = 2, 0x1  # IFLA_VLAN_FLAGS, and the only one that a new interface has
_MAX_VLAN_ID = 4094
_ALIAS = "ovnloom"  # the alias of interfaces that ``create`` made


def of_nic(devices: Iterable[Device], nic: Device) -> list[Device]:
    return [link for link in devices if link.vlan_id and link.parent == nic.index]


def selected(devices: Iterable[Device], nic: Device, uplink: Uplink) -> list[Device]:
    """The VLAN interfaces of *nic* that should become ports. Names that do not exist on this node are ignored."""
    return [link for link in of_nic(devices, nic) if uplink.move_all_vlan_devices or link.name in uplink.vlan_devices]


def port_name(bridge: str, tag: int) -> str:
    """Kube-OVN's, if it is short enough for the name of a device."""
    name = f"{bridge}-vlan{tag}"
    return name if len(name) <= 15 else f"vlan{tag}-{hashlib.sha256(bridge.encode()).hexdigest()[: 10 - len(str(tag))]}"


def notes(network: str, bridge: str, interfaces: Iterable[Device]) -> Iterator[TakeoverNote]:
    """A note for each of the VLAN interfaces *interfaces*, with its configuration and the request that recreates it. Blocking."""
    with Netlink() as netlink:
        links = {struct.unpack_from("=i", link.header, 4)[0]: link for link in netlink.dump(GET_LINK, bytes(16))}
        for vlan in interfaces:
            saved, port = configuration.read(netlink, vlan), port_name(bridge, vlan.vlan_id)
            yield TakeoverNote(
                network,
                vlan.name,
                vlan.index,
                port,
                vlan.name,
                vlan.mtu,
                saved,
                mac=vlan.mac,
                vlan_id=vlan.vlan_id,
                was_down=not vlan.up,
                recreate_request=_recreate_request(links[vlan.index]),
            )


def _recreate_request(link: Message) -> Message:
    """The request that recreates *link* with the same index. It has only attributes that are allowed for a new link."""
    link_info = dict(attributes(link.get(IFLA_LINKINFO)))
    options = b"".join(attribute(option, value) for option, value in attributes(link_info.get(DATA, b"")) if option in _OPTIONS)
    new_link_info = attribute(KIND, link_info[KIND]) + attribute(DATA, options)
    kept = tuple(pair for pair in link.attributes if pair[0] in _KEPT_ATTRIBUTES)
    return Message(link.header[:8] + u32(_UP) + u32(_UP), (*kept, (IFLA_LINKINFO, new_link_info)))


def deletion(note: TakeoverNote) -> Request:
    """The request that deletes the VLAN interface of *note*, so that the bridge gets the packets of its VLAN."""
    return Request(DELETE_LINK, Message(bytes(4) + u32(note.ifindex) + bytes(8)))


def creation(noted: Message, nic: Device, index: int) -> Request:
    """The request that recreates a VLAN interface on *nic* with this *index*, from the one in its note."""
    link_info = dict(attributes(noted.get(IFLA_LINKINFO)))
    options = dict(attributes(link_info[DATA]))
    if link_info[KIND] == b"vlan\0" and _FLAGS in options:
        flags = options[_FLAGS][:4]  # the kernel reports them with a mask of all ones, and refuses a mask with bits that it does not know
        options[_FLAGS] = flags + u32(number(flags) | _REORDER_HEADER)
    data = b"".join(attribute(*option) for option in options.items())
    link = Message(noted.header[:4] + u32(index) + noted.header[8:], noted.attributes)
    link = link.with_attribute(IFLA_LINKINFO, attribute(KIND, link_info[KIND]) + attribute(DATA, data))
    if number(link.get(IFLA_MTU)) > nic.mtu:  # the NIC's was lowered meanwhile
        link = link.without(IFLA_MTU)
    return Request(NEW_LINK, link.with_attribute(IFLA_LINK, u32(nic.index)), CREATE)


def create(name: str) -> None:
    """Creates a VLAN interface: ``eth0.10`` is VLAN 10 of ``eth0``. Blocking. Raises ``OSError`` or ``ValueError`` with a message."""
    parent, _, tag = name.rpartition(".")
    if not parent or not tag.isdecimal() or not 0 < int(tag) <= _MAX_VLAN_ID:
        raise ValueError(f"{name} is not the name of a VLAN interface; write it like eth0.10 for VLAN 10 of eth0")
    with Netlink() as netlink:
        nic = device.by_name(netlink.devices(), parent)
        if nic is None:
            raise ValueError(f"the node has no NIC {parent}, of which {name} would be a VLAN")
        link_info = attribute(KIND, b"vlan\0") + attribute(DATA, attribute(VLAN_ID, struct.pack("=H", int(tag))))
        link_attributes = ((IFLA_IFNAME, name.encode() + b"\0"), (IFLA_LINK, u32(nic.index)), (IFLA_LINKINFO, link_info))
        link = Message(bytes(8) + u32(_UP) + u32(_UP), link_attributes)
        for _, error in netlink.send([Request(NEW_LINK, link, CREATE)]):
            raise OSError(error.errno, f"the kernel cannot make {name}: {error.strerror}; it needs the module 8021q")
        if created := device.by_name(netlink.devices(), name):
            device.change(netlink, Message(bytes(4) + u32(created.index) + bytes(8), ((IFLA_IFALIAS, _ALIAS.encode()),)))


def remove_created(name: str) -> None:
    """Deletes the interface *name* if ``create`` made it. Blocking."""
    with Netlink() as netlink:
        link = device.by_name(netlink.devices(), name)
        if link and link.alias == _ALIAS:
            device.delete(netlink, link.index)
