"""Talks to systemd-networkd and systemd-resolved (org.freedesktop.network1(5) and resolve1(5)). Blocking; raises ``OSError``."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from ovnloom.plugins.underlay.uplink import dbus

FILES = Path("/run/systemd/network")
SERVICE, _RESOLVED = "org.freedesktop.network1", "org.freedesktop.resolve1"
_MANAGER = (SERVICE, "/org/freedesktop/network1", f"{SERVICE}.Manager")
_RESOLVER = (_RESOLVED, "/org/freedesktop/resolve1", f"{_RESOLVED}.Manager")


def state(index: int) -> str:
    """``configuring``, ``configured``, ``unmanaged``, …, as networkctl(1) shows it. A device that is gone is unmanaged."""
    try:
        _, path = dbus.call(*_MANAGER, "GetLinkByIndex", "i", index)
        return str(dbus.get(SERVICE, path, f"{SERVICE}.Link", "AdministrativeState"))
    except dbus.BusError as error:
        if "NoSuchLink" in str(error) or "UnknownObject" in str(error):
            return "unmanaged"
        raise


def renew(index: int) -> None:
    dbus.call(*_MANAGER, "RenewLink", "i", index)


def file_of(network: str) -> Path:
    return FILES / f"00-ovnloom-{network}.network"


def ignore(network: str, names: Iterable[str]) -> None:
    """Writes a ``.network`` file under ``/run`` that takes precedence over the host's own."""
    comment = f"# Written by ovnloom, valid until the next boot: these devices belong to the ProviderNetwork {network}."
    temporary = file_of(network).with_suffix(".new")
    temporary.write_text(f"{comment}\n[Match]\nName={' '.join(dict.fromkeys(names))}\n\n[Link]\nUnmanaged=yes\n")
    temporary.chmod(0o644)
    temporary.replace(file_of(network))
    dbus.call(*_MANAGER, "Reload")


def stop_ignoring(network: str) -> None:
    """The service is told even if the file is gone: whoever removed that may have died before telling it."""
    file_of(network).unlink(missing_ok=True)
    if dbus.runs(SERVICE):
        dbus.call(*_MANAGER, "Reload")


def copy_name_servers(source: int, target: int) -> None:
    """systemd-resolved uses the name servers of a device only while that has an address."""
    if not dbus.runs(_RESOLVED):
        return
    [link] = dbus.call(*_RESOLVER, "GetLink", "i", source)
    servers, domains = (dbus.get(_RESOLVED, link, f"{_RESOLVED}.Link", name) for name in ("DNS", "Domains"))
    if not servers:
        return
    dbus.call(*_RESOLVER, "SetLinkDNS", "ia(iay)", target, servers)
    dbus.call(*_RESOLVER, "SetLinkDomains", "ia(sb)", target, domains)
    for name, kind in (("DefaultRoute", "b"), ("DNSOverTLS", "s"), ("DNSSEC", "s")):
        with suppress(dbus.BusError):  # older versions lack them
            dbus.call(*_RESOLVER, f"SetLink{name}", f"i{kind}", target, dbus.get(_RESOLVED, link, f"{_RESOLVED}.Link", name))
