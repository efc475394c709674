"""Chooses the address at which the node's tunnels end, on the device that a ``TunnelLink`` names."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress

from ovnloom.core.base.errors import shown
from ovnloom.core.desired.host import Address
from ovnloom.sdk.internal.kernel.reconcile import PROTOCOL, Kernel
from ovnloom.sdk.switch.ovs import Switch


class Unusable(ValueError):
    """The tunnels cannot end at the device. The message says why."""


def read_devices() -> tuple[list[str], list[Address]]:
    """Returns the names of all devices, and the global addresses of those that are up. Blocking."""
    with Kernel(PROTOCOL) as kernel:
        return sorted(kernel.devices), [held for held in kernel.addresses(only_global=True) if kernel.devices[held.link].up]


def tunnel_address(wanted: str, devices: Sequence[str], addresses: Sequence[Address], switch: Switch) -> str:
    """Returns the address of the device *wanted*. Raises ``Unusable``."""
    name = _matching(wanted, devices)
    if not name:
        raise Unusable(f"the node has no device {shown(wanted)}")
    bridge = switch.bridge_of(name)  # which has taken over the addresses of its NIC
    held = [one.address for one in addresses if one.link == name] or [one.address for one in addresses if one.link == bridge]
    if not held:
        raise Unusable(f"{name} is down or has no address")
    if switch.userspace and not bridge:
        raise Unusable(f"the userspace datapath sends tunnels only through the NIC in networking.IFACE, and not through {name}")
    return _best(held, switch.external_ids.get("ovn-encap-ip", "").partition(",")[0])


def _matching(wanted: str, devices: Sequence[str]) -> str:
    if wanted in devices:
        return wanted
    for pattern in wanted.split(","):
        with suppress(re.error):
            if name := next((name for name in devices if re.fullmatch(pattern.strip(), name)), ""):
                return name
    return ""


def _best(addresses: Iterable[str], present: str) -> str:
    """Prefers the *present* address, then one of its family. An address with a host prefix is usually a virtual one, which may move."""

    def rank(with_prefix: str) -> tuple[bool, bool, bool]:
        address, _, length = with_prefix.partition("/")
        is_ipv6 = ":" in address
        return address != present, is_ipv6 != (":" in present), length == ("128" if is_ipv6 else "32")

    return min(addresses, key=rank).partition("/")[0]
