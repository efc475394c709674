"""Changes of a single network device, other than its addresses and routes. Blocking, in the network namespace of the thread."""

from __future__ import annotations

import errno
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from ovnloom.plugins.underlay.uplink import configuration
from ovnloom.sdk.netlink import (
    CREATE,
    DELETE_LINK,
    IFLA_ADDRESS,
    IFLA_IFNAME,
    IFLA_LINKINFO,
    IFLA_MTU,
    KIND,
    NEW_LINK,
    Device,
    Message,
    Netlink,
    Request,
    attribute,
    number,
    run,
    u32,
)

_SYSCTL_FOLDERS = ("ipv4/conf", "ipv6/conf", "ipv4/neigh", "ipv6/neigh")
_NOT_COPIED = {"mtu", "stable_secret"}  # mtu follows the device's own, and stable_secret cannot be read
UP, ALL_MULTICAST = 0x1, 0x200
_GENERIC, _FAMILIES = 16, 16  # NETLINK_GENERIC, GENL_ID_CTRL


def by_name(devices: Iterable[Device], name: str) -> Device | None:
    return next((device for device in devices if device.name == name), None)


def by_index(devices: Iterable[Device], index: int) -> Device | None:
    return next((device for device in devices if device.index == index), None)


def set_flag(index: int, flag: int, on: bool) -> Request:
    return Request(NEW_LINK, Message(bytes(4) + u32(index) + u32(flag if on else 0) + u32(flag)))


def set_link_up(netlink: Netlink, index: int, up: bool = True) -> None:
    """Raises ``OSError``."""
    change(netlink, set_flag(index, UP, up).message)


def restore_link(netlink: Netlink, link: Device, mac: str, mtu: int) -> None:
    """Changes only what differs, and sets *link* up. Raises ``OSError``."""
    changes = [(IFLA_ADDRESS, bytes.fromhex(mac.replace(":", "")))] if mac and mac != link.mac else []
    changes += [(IFLA_MTU, u32(mtu))] if mtu != link.mtu else []
    if changes or not link.up:
        message = Message(set_flag(link.index, UP, True).message.header, tuple(changes))
        if netlink.send([Request(NEW_LINK, message)]):  # many drivers change the MAC only while the link is down
            for _, error in netlink.send([set_flag(link.index, UP, False), Request(NEW_LINK, message), set_flag(link.index, UP, True)]):
                raise error


def create_like(netlink: Netlink, nic: Device, name: str) -> None:
    """Creates a veth with the MAC and MTU of *nic*. Raises ``OSError``."""
    like = ((IFLA_ADDRESS, bytes.fromhex(nic.mac.replace(":", ""))), (IFLA_MTU, u32(nic.mtu)))
    change(netlink, Message(bytes(16), ((IFLA_IFNAME, name.encode() + b"\0"), *like, (IFLA_LINKINFO, attribute(KIND, b"veth\0")))), CREATE)
    if created := by_name(netlink.devices(), name):
        set_link_up(netlink, created.parent)  # its peer, for a carrier


def rename(netlink: Netlink, device: Device, name: str) -> None:
    """Raises ``OSError``. Before Linux 6.2 the device must be down for this, so its routes and IPv6 addresses are restored afterwards."""
    message = Message(bytes(4) + u32(device.index) + bytes(8), ((IFLA_IFNAME, name.encode() + b"\0"),))
    try:
        change(netlink, message)
        return
    except OSError as error:
        if error.errno != errno.EBUSY:
            raise
    saved = configuration.read(netlink, device)
    set_link_up(netlink, device.index, False)
    try:
        change(netlink, message)
    finally:
        set_link_up(netlink, device.index)
        configuration.apply(netlink, saved, device.index)


def delete(netlink: Netlink, index: int) -> None:
    """A device that is already gone is not an error."""
    netlink.send([Request(DELETE_LINK, Message(bytes(4) + u32(index) + bytes(8)))])


def remove_from_datapath(name: str) -> None:
    """Removes a port of the kernel's Open vSwitch datapath, as ``ovs-dpctl del-if`` does. That deletes an internal port's device."""
    with Netlink(_GENERIC) as netlink:
        for family in netlink.dump(_FAMILIES, bytes([3, 1, 0, 0])):  # CTRL_CMD_GETFAMILY: attribute 1 is the ID, 2 the name
            if family.get(2) == b"ovs_vport\0":  # OVS_VPORT_CMD_DEL in any datapath, by OVS_VPORT_ATTR_NAME
                netlink.send([Request(number(family.get(1)), Message(bytes([2, 1]) + bytes(6), ((3, name.encode() + b"\0"),)))])


def change(netlink: Netlink, link: Message, flags: int = 0) -> None:
    """Raises ``OSError``."""
    for _, error in netlink.send([Request(NEW_LINK, link, flags)]):
        raise error


def copy_settings(source: str, target: str) -> None:
    """Copies the sysctls of *source* to *target*, such as whether it accepts router advertisements."""
    for folder in _SYSCTL_FOLDERS:
        for path in Path("/proc/sys/net", folder, source).glob("*"):
            target_path = path.parent.parent / target / path.name
            with suppress(OSError):  # a sysctl that cannot be read or written
                if path.name not in _NOT_COPIED and target_path.read_text() != (value := path.read_text()):
                    target_path.write_text(value)


def allow_same_addresses(device: str) -> None:
    """Turns off duplicate address detection: *device* and the NIC have the same link-local address."""
    with suppress(OSError):  # the kernel has no IPv6
        Path("/proc/sys/net/ipv6/conf", device, "accept_dad").write_text("0")


def accepts_advertisements(device: str) -> bool:
    """Whether the kernel refreshes the routes from router advertisements. Network services turn that off, and do it themselves."""
    with suppress(OSError):
        return Path("/proc/sys/net/ipv6/conf", device, "accept_ra").read_text().strip() != "0"
    return False


def drop_ingress(network: str, nic: str) -> None:
    """Drops what *nic* receives before the kernel's IP stack sees it. A userspace switch still reads it and passes it to the bridge, so the
    node would otherwise get each packet twice. Raises ``OSError``.
    """
    chain = f'chain silent {{ type filter hook ingress device "{nic}" priority -500; policy drop; }}\n'
    table = f"table netdev {_table(network)}"
    _nft(f"{table}\ndelete {table}\n{table} {{ {chain} }}")


def drop_dhcp(network: str, indexes: Iterable[int]) -> None:
    """Drops what DHCP clients send through these devices: one that is stopped would release its lease. Raises ``OSError``."""
    drops = "".join(f"meta oif {index} udp dport {port} drop; " for index in indexes for port in (67, 547))
    table = f"table inet {_table(network)}"
    _nft(f"{table}\ndelete {table}\n{table} {{ chain keep_lease {{ type filter hook output priority 0; {drops}}}\n}}")


def stop_dropping(network: str) -> None:
    """Undoes ``drop_ingress`` and ``drop_dhcp``."""
    for table in (f"table netdev {_table(network)}", f"table inet {_table(network)}"):
        with suppress(OSError):  # nft is not installed, or the kernel lacks the family: there is no such table then
            _nft(f"{table}\ndelete {table}")


def _table(network: str) -> str:
    return "ovnloom_" + network.replace("-", "_")  # nft takes no hyphen, and a network's name has no underscore


def _nft(text: str) -> None:
    run("nft", "-f", "-", stdin=text)
