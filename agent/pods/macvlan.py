"""A pod's interface that is a macvlan on a NIC of the node. Blocking, like ``veth``."""

from __future__ import annotations

import errno
import hashlib
from collections.abc import Collection, Iterable

from pyroute2 import IPRoute
from pyroute2.netlink.exceptions import NetlinkError

from ovnloom.agent.pods.veth import PodInterface
from ovnloom.core.base.net import Network, contains
from ovnloom.sdk.internal.kernel.reconcile import PROTOCOL, Kernel


def mac_for(pod_uid: str, interface: str) -> str:
    """A local unicast address that stays when the pod gets a new sandbox."""
    return (b"\x0a" + hashlib.sha256(f"{pod_uid}/{interface}".encode()).digest()[:5]).hex(":")


def nic_in(blocks: Collection[Network]) -> str:
    """The device of the node that is up and has an address in one of *blocks*; empty if there is none."""
    cidr = ",".join(map(str, blocks))
    with Kernel(PROTOCOL) as kernel:
        inside = (kernel.devices[held.link] for held in kernel.addresses() if cidr and contains(cidr, held.address.partition("/")[0]))
        return next((device.name for device in inside if device.up and not device.loopback), "")


def create(interface: PodInterface, namespace: int) -> None:
    """Makes it in *namespace* (a file descriptor), on the NIC ``interface.host``. Without an MTU it has that of the NIC."""
    nic = interface.host
    with IPRoute() as netlink:
        if not (indexes := netlink.link_lookup(ifname=nic)):
            raise OSError(errno.ENODEV, f"interface {interface.name}: the node has no device {nic}")
        settings = {"ifname": interface.name, "address": interface.mac, **({"mtu": interface.mtu} if interface.mtu else {})}
        try:
            netlink.link("add", kind="macvlan", macvlan_mode="bridge", link=indexes[0], net_ns_fd=namespace, **settings)
        except NetlinkError as error:
            reason = "it is a port of a bridge or bond; name that one" if error.code == errno.EBUSY else error.args[1]
            raise OSError(error.code, f"interface {interface.name}: no macvlan can be made on {nic}: {reason}") from error


def delete(names: Iterable[str]) -> None:
    """Deletes those of them that are macvlans. Runs in the pod's namespace."""
    with Kernel(PROTOCOL) as kernel:
        for name in kernel.devices.keys() & names:
            if kernel.devices[name].kind == "macvlan":
                kernel.delete_link(name)
