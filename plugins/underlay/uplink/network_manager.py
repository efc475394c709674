"""Talks to NetworkManager (its D-Bus API reference, and nm-settings-dbus(5)). Blocking; raises ``OSError``."""

from __future__ import annotations

import ipaddress
import uuid
from contextlib import suppress
from typing import Any

from ovnloom.plugins.underlay.uplink import dbus
from ovnloom.sdk.netlink import number

SERVICE = "org.freedesktop.NetworkManager"
_PATH = "/org/freedesktop/NetworkManager"
_SETTINGS = (SERVICE, f"{_PATH}/Settings", f"{SERVICE}.Settings")
UNMANAGED, DISCONNECTED, ACTIVATED = 10, 30, 100  # states of a device; those between the last two are steps of an activation
_IN_MEMORY = 0x2  # the profile is kept under /run, so it outlives a restart of NetworkManager but no reboot


def _get(path: str, interface: str, name: str) -> Any:
    return dbus.get(SERVICE, path, f"{SERVICE}.{interface}", name)


def device(name: str) -> str:
    """The path of the device *name*; empty if it has none, or does not run."""
    try:
        return str(dbus.call(SERVICE, _PATH, SERVICE, "GetDeviceByIpIface", "s", name)[0]) if dbus.runs(SERVICE) else ""
    except dbus.BusError as error:
        if "UnknownDevice" in str(error):
            return ""
        raise


def state(path: str) -> int:
    try:
        return int(_get(path, "Device", "State"))
    except dbus.BusError as error:
        if "UnknownMethod" in str(error) or "UnknownObject" in str(error):  # the device is gone
            return UNMANAGED
        raise


def set_managed(path: str, managed: bool) -> None:
    dbus.put(SERVICE, path, f"{SERVICE}.Device", "Managed", ("b", managed))


def set_autoconnect(path: str, allowed: bool) -> None:
    """It holds until NetworkManager restarts, also for a software device that is deleted meanwhile."""
    dbus.put(SERVICE, path, f"{SERVICE}.Device", "Autoconnect", ("b", allowed))


def connection(path: str) -> str:
    """The UUID of the device's active profile; empty if it has none."""
    active = _get(path, "Device", "ActiveConnection")
    return "" if active == "/" else str(_get(active, "Connection.Active", "Uuid"))


def activate(profile: str, path: str) -> None:
    """Does nothing if the profile with this UUID has been deleted."""
    if found := _profile(profile):
        dbus.call(SERVICE, _PATH, SERVICE, "ActivateConnection", "ooo", found, path, "/")


def dhcp_options(path: str) -> dict[str, str]:
    """Those of the device's IPv4 lease; empty if NetworkManager has none."""
    lease = _get(path, "Device", "Dhcp4Config")
    return {} if lease == "/" else {name: value for name, (_, value) in _get(lease, "DHCP4Config", "Options").items()}


def keep_name_servers(path: str, index: int) -> None:
    """Gives the device's name servers to a dummy device, from which they still get into ``resolv.conf``. *index* is the device's."""
    ipv4, ipv6 = (_name_servers(path, version) for version in (4, 6))
    mode = _get(f"{_PATH}/DnsManager", "DnsManager", "Mode")
    if not (ipv4 or ipv6) or mode in ("none", "systemd-resolved"):
        return
    if mode != "default":
        raise OSError(f"NetworkManager's dns={mode} asks a name server only through the device that it belongs to")
    name, unique = f"ovnloom-dns{index:x}"[:15], _uuid(index)
    # A profile needs an address to have name servers. RFC 3927 reserves this block, so no neighbour has the address.
    settings = {
        "connection": {"id": ("s", name), "uuid": ("s", unique), "type": ("s", "dummy"), "interface-name": ("s", name)},
        "ipv4": ipv4 | _manual(f"169.254.255.{index % 254 + 1}", 32) if ipv4 else {"method": ("s", "disabled")},
        "ipv6": ipv6 | _manual("fe80::1", 128) if ipv6 else {"method": ("s", "ignore")},
    }
    forget_name_servers(index)
    dbus.call(*_SETTINGS, "AddConnection2", "a{sa{sv}}ua{sv}", settings, _IN_MEMORY, {})
    if not dbus.wait_until(SERVICE, lambda: bool(dummy := device(name)) and state(dummy) == ACTIVATED, dbus.TIMEOUT):
        raise OSError(f"NetworkManager has not activated the dummy device {name}")


def forget_name_servers(index: int) -> None:
    """Undoes ``keep_name_servers``."""
    if found := _profile(_uuid(index)):
        dbus.call(SERVICE, found, f"{SERVICE}.Settings.Connection", "Delete")


def _uuid(index: int) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_URL, f"ovnloom/name-servers/{index}"))


def _profile(unique: str) -> str:
    try:
        return str(dbus.call(*_SETTINGS, "GetConnectionByUuid", "s", unique)[0])
    except dbus.BusError as error:
        if "InvalidConnection" in str(error):
            return ""
        raise


def _manual(address: str, prefix: int) -> dict[str, Any]:
    return {"method": ("s", "manual"), "address-data": ("aa{sv}", [{"address": ("s", address), "prefix": ("u", prefix)}])}


def _name_servers(path: str, version: int) -> dict[str, Any]:
    """The settings of a profile with the name servers that the device has for this IP version; empty if it has none."""
    config, interface = _get(path, "Device", f"Ip{version}Config"), f"IP{version}Config"
    if config == "/":
        return {}
    if version == 4:
        addresses = [ipaddress.ip_address(one["address"][1]) for one in _get(config, interface, "NameserverData") if "address" in one]
        servers: tuple[str, list[Any]] = ("au", [number(address.packed) for address in addresses])
    else:
        servers = ("aay", _get(config, interface, "Nameservers"))
    settings = {"dns": servers, "dns-search": ("as", _get(config, interface, "Searches") or _get(config, interface, "Domains"))}
    with suppress(dbus.BusError):
        settings["dns-priority"] = ("i", _get(config, interface, "DnsPriority"))
        if options := _get(config, interface, "DnsOptions"):
            settings["dns-options"] = ("as", options)
    return settings if servers[1] else {}
