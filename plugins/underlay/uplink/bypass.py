"""Connects a NIC and the bridge's internal port directly, with tc(8) filters, so that the node's traffic does not pass the switch.

Only ovs-vswitchd can make the NIC a port, and only rtnetlink moves addresses, so the two never happen at once. In between, packets would
arrive on one device and leave through the other: reverse path filtering drops them, and no neighbour is resolved. With the bypass the
bridge works whether or not the NIC is a port. It starts and stops in the same system call in which the addresses move.

Frames with a VLAN tag are not redirected: they belong to VLAN interfaces and Pods. Blocking.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator

from ovnloom.plugins.underlay.uplink import device
from ovnloom.sdk.netlink import CREATE, EXCLUSIVE, Device, Message, Netlink, Request, attribute, real_errors

_NEW_QDISC, _DELETE_QDISC, _NEW_FILTER, _DELETE_FILTER, _GET_FILTER = 36, 37, 44, 45, 46
_HEADER = struct.Struct("=4xiIII")  # struct tcmsg: device, handle, parent, and a filter's priority and protocol
_KIND, _OPTIONS = 1, 2
_CLSACT, _INGRESS, _EGRESS = 0xFFFFFFF1, 0xFFFFFFF2, 0xFFFFFFF3  # Open vSwitch would delete a qdisc of the kind "ingress"
_TO_EGRESS, _TO_INGRESS, _STOLEN = 1, 3, 4  # TCA_EGRESS_REDIR, TCA_INGRESS_REDIR, TC_ACT_STOLEN
_ALL, _IPV4, _ARP, _IPV6 = 0x0003, 0x0800, 0x0806, 0x86DD
# The filters, as (priority, protocol). The last priority records that the NIC's flag ALLMULTI is ours, for whoever stops the bypass.
_SENT, _RECEIVED, _IPV6_ONLY, _IPV6_AND_FLAG = (41, _ALL), ((41, _IPV4), (42, _ARP)), (43, _IPV6), (44, _IPV6)
_BALANCE_ALB = 6


def needs_own_mac(nic: Device) -> bool:
    """Whether it is a bond whose members answer with their own MACs, so that the bridge needs another one."""
    return nic.bond_mode == _BALANCE_ALB


def prepare(netlink: Netlink, nic: Device, bridge: Device) -> bool:
    """Redirects what *bridge* sends to *nic*. Returns false if a bypass is impossible, as on a kernel without these filters."""
    if needs_own_mac(nic):
        return False
    qdiscs = [Request(_NEW_QDISC, _qdisc(link), CREATE | EXCLUSIVE) for link in (nic, bridge)]
    present = _SENT in _filters(netlink, bridge, _EGRESS)
    return not real_errors(netlink.send([*qdiscs, *([] if present else [_redirect(bridge, _EGRESS, _SENT, nic, _TO_EGRESS)])]))


def start(netlink: Netlink, nic: Device, bridge: Device) -> Iterator[Request]:
    """The requests that redirect what *nic* receives to *bridge*, in place of an earlier target."""
    present = _filters(netlink, nic, _INGRESS)
    sets_flag = _IPV6_AND_FLAG in present or not nic.all_multicast
    if sets_flag:  # without its addresses, the NIC would filter out neighbour solicitations for them
        yield device.set_flag(nic.index, device.ALL_MULTICAST, True)
    for which in (*_RECEIVED, _IPV6_AND_FLAG if sets_flag else _IPV6_ONLY):
        if which in present:
            yield Request(_DELETE_FILTER, _filter(nic, _INGRESS, which))
        yield _redirect(nic, _INGRESS, which, bridge, _TO_INGRESS)


def stop(netlink: Netlink, nic: Device, bridge: Device | None) -> Iterator[Request]:
    """The requests that remove what there is of the bypass."""
    present = _filters(netlink, nic, _INGRESS)
    yield from (Request(_DELETE_FILTER, _filter(nic, _INGRESS, one)) for one in (*_RECEIVED, _IPV6_ONLY, _IPV6_AND_FLAG) if one in present)
    if bridge and _SENT in _filters(netlink, bridge, _EGRESS):
        yield Request(_DELETE_FILTER, _filter(bridge, _EGRESS, _SENT))
    if _IPV6_AND_FLAG in present:
        yield device.set_flag(nic.index, device.ALL_MULTICAST, False)


def remove_qdiscs(netlink: Netlink, *links: Device) -> None:
    """Leaves those that have filters of others."""
    unused = [link for link in links if not _filters(netlink, link, _INGRESS) and not _filters(netlink, link, _EGRESS)]
    netlink.send([Request(_DELETE_QDISC, _qdisc(link)) for link in unused])


def _filters(netlink: Netlink, link: Device, parent: int) -> set[tuple[int, int]]:
    found = (_HEADER.unpack(message.header)[3] for message in netlink.dump(_GET_FILTER, _HEADER.pack(link.index, 0, parent, 0)))
    return {(value >> 16, socket.ntohs(value & 0xFFFF)) for value in found}


def _qdisc(link: Device) -> Message:
    return Message(_HEADER.pack(link.index, 0xFFFF0000, _CLSACT, 0), ((_KIND, b"clsact\0"),))


def _filter(link: Device, parent: int, which: tuple[int, int]) -> Message:
    priority, protocol = which
    return Message(_HEADER.pack(link.index, 0, parent, priority << 16 | socket.htons(protocol)), ((_KIND, b"u32\0"),))


def _redirect(link: Device, parent: int, which: tuple[int, int], target: Device, direction: int) -> Request:
    """``tc filter add … u32 match u32 0 0 action mirred … redirect``"""
    selector = struct.pack("=BBB13x16x", 1, 0, 1)  # struct tc_u32_sel: terminal, with one key that matches everything
    mirred = struct.pack("=IIiiiiI", 0, 0, _STOLEN, 0, 0, direction, target.index)  # struct tc_mirred
    action = attribute(1, b"mirred\0") + attribute(2, attribute(2, mirred))  # TCA_ACT_KIND; TCA_ACT_OPTIONS with TCA_MIRRED_PARMS
    options = attribute(5, selector) + attribute(7, attribute(1, action))  # TCA_U32_SEL; TCA_U32_ACT with its first action
    return Request(_NEW_FILTER, _filter(link, parent, which).with_attribute(_OPTIONS, options), CREATE | EXCLUSIVE)
