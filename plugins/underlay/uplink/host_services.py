"""Takes a NIC from the host's network services, if they run, and hands it back. Blocking.

NetworkManager and systemd-networkd would configure the NIC again after a link flap or a restart, so they are told to ignore it until the
host reboots. They then undo what they have set up: routing rules, name servers, the DHCP lease, a cloned MAC and the MTU. This module keeps
these, or puts a warning into the note.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial

from ovnloom.plugins.underlay.uplink import configuration, dbus, device, dhcp, network_manager, networkd, rules, vlan
from ovnloom.plugins.underlay.uplink.network_manager import ACTIVATED, DISCONNECTED, UNMANAGED
from ovnloom.plugins.underlay.uplink.note import TakeoverNote
from ovnloom.sdk.netlink import Device, Netlink

SETTLE = 20.0  # seconds that a service gets to configure a NIC; one without a carrier or a DHCP server never finishes
_BY_HAND = "mark the NIC as unmanaged in their configuration, or let root in containers use the system bus"
_BUSY = ("pending", "initialized", "configuring")  # states of systemd-networkd


def wait_until_configured(nic: Device) -> None:
    """Returns when no service is in the middle of configuring *nic*, as after a boot or a give-back."""
    with suppress(OSError):  # ``unmanage`` reports it
        if nic.carrier and dbus.runs(networkd.SERVICE):
            dbus.wait_until(networkd.SERVICE, lambda: networkd.state(nic.index) not in _BUSY, SETTLE)
        if nic.carrier and (path := network_manager.device(nic.name)):
            dbus.wait_until(network_manager.SERVICE, lambda: not DISCONNECTED < network_manager.state(path) < ACTIVATED, SETTLE)


def inspect(note: TakeoverNote) -> TakeoverNote:
    """*note* with what the services do for the NIC and its VLAN interfaces. It changes nothing."""
    try:
        return _inspect(note)
    except OSError as error:
        return replace(note, warnings=(f"the host's network services cannot be asked about {note.nic} ({error}): {_BY_HAND}",))


def _inspect(note: TakeoverNote) -> TakeoverNote:
    note = replace(_with_network_manager(note, note.nic), networkd_runs=dbus.runs(networkd.SERVICE))
    warnings = list[str]()
    if note.configuration.leases:
        note = replace(note, dhcp_options=_dhcp_identity(note, warnings).hex())
    with Netlink() as netlink:
        nic = device.by_index(netlink.devices(), note.ifindex)
        if nic and is_managed(note) and configuration.has_dhcpv6_lease(netlink, nic):
            warnings.append(f"nobody renews the DHCPv6 lease of {note.nic}: reserve the address at the server")
    vlan_notes = tuple(_inspect(vlan_note) for vlan_note in note.vlan_notes)
    return replace(note, vlan_notes=vlan_notes, warnings=(*warnings, *(text for one in vlan_notes for text in one.warnings)))


def is_managed(note: TakeoverNote) -> bool:
    """Whether a service manages the NIC now. Raises ``OSError``."""
    return note.managed_by_network_manager or (note.networkd_runs and networkd.state(note.ifindex) != "unmanaged")


def _with_network_manager(note: TakeoverNote, name: str) -> TakeoverNote:
    if (path := network_manager.device(name)) and network_manager.state(path) > UNMANAGED:
        return replace(note, managed_by_network_manager=True, connection=network_manager.connection(path))
    return note


def _dhcp_identity(note: TakeoverNote, warnings: list[str]) -> bytes:
    """Empty if the lease is not a service's: other clients keep running."""
    if note.managed_by_network_manager and (options := network_manager.dhcp_options(network_manager.device(note.nic))):
        with suppress(ValueError):
            client_id = options.get("dhcp_client_identifier") or f"01:{note.mac}"  # its default
            return dhcp.identity(bytes.fromhex(client_id.replace(":", "")), options.get("host_name", ""))
    elif not note.networkd_runs or networkd.state(note.ifindex) == "unmanaged":
        return b""
    else:
        with suppress(OSError):
            if identity := dhcp.overhear_identity(note.nic, partial(networkd.renew, note.ifindex)):
                return identity
    warnings.append(f"nobody renews the DHCP lease of {note.nic}, whose client ID is unknown: reserve the address at the server")
    return b""


def ignore_new_devices(note: TakeoverNote) -> None:
    """A ``.network`` file that matches by type or MAC would apply to the bridge too."""
    if note.networkd_runs:
        with suppress(OSError):  # ``unmanage`` reports it
            networkd.ignore(note.network, [name for name in _names(note) if name not in [one.nic for one in (note, *note.vlan_notes)]])


def _names(note: TakeoverNote) -> list[str]:
    return [note.stand_in, *(name for one in (note, *note.vlan_notes) for name in (one.nic, one.port_name, one.bridge))]


def keep_name_servers(note: TakeoverNote, source: int, target: int) -> TakeoverNote:
    """Call it before the addresses move from the device *source* to *target*."""
    warnings = list(note.warnings)
    with _warning(warnings, f"systemd-resolved has lost the name servers of {note.nic}", "set DNS= in resolved.conf"):
        networkd.copy_name_servers(source, target)
    return replace(note, warnings=tuple(warnings))


def release_vlan(note: TakeoverNote, vlan_note: TakeoverNote) -> TakeoverNote:
    """Call it before the VLAN interface is deleted: NetworkManager would forget its name servers, and create it again."""
    warnings = list(note.warnings)
    if path := network_manager.device(vlan_note.nic) if vlan_note.managed_by_network_manager else "":
        _keep_resolv_conf(vlan_note, path, warnings)
        with _warning(warnings, f"NetworkManager may create {vlan_note.nic} again", "set connection.autoconnect to no in its profile"):
            network_manager.set_autoconnect(path, False)
    return replace(note, warnings=tuple(warnings))


def unmanage(
    note: TakeoverNote, holder: int, report: Callable[[str], None], save: Callable[[TakeoverNote], None] = lambda note: None
) -> TakeoverNote:
    """Tells the services to let go of the NIC, whose addresses the device *holder* has. Returns the note that undoes it.

    *save* gets such a note before anything is changed, and *report* each new warning.
    """
    warnings = list[str]()
    with Netlink() as netlink:
        nic = device.by_index(netlink.devices(), note.ifindex)
    with _warning(warnings, f"the host's network service may configure {note.nic} again", _BY_HAND):
        if nic:
            note = replace(_with_network_manager(note, nic.name), networkd_runs=note.networkd_runs or dbus.runs(networkd.SERVICE))
        if nic and note.has_service:
            save(note := rules.noted(note, of_services=True))
            rules.add_copies(note)
            _let_go(note, nic, holder, warnings)
            note = rules.remove_needless_copies(note)
    for warning in warnings:
        report(warning)
    return replace(note, warnings=(*note.warnings, *warnings))


def _let_go(note: TakeoverNote, nic: Device, holder: int, warnings: list[str]) -> None:
    if is_managed(note):
        with _warning(warnings, f"the DHCP lease of {note.nic} may have been released", "reserve the address at the server"):
            device.drop_dhcp(note.network, (nic.index, holder))
    if note.networkd_runs:
        networkd.ignore(note.network, _names(note))
        if not dbus.wait_until(networkd.SERVICE, lambda: networkd.state(nic.index) == "unmanaged", dbus.TIMEOUT):
            raise OSError(f"systemd-networkd has a file for it that sorts before {networkd.file_of(note.network).name}")
    if note.managed_by_network_manager and (path := network_manager.device(nic.name)):
        _keep_resolv_conf(note, path, warnings)
        with _keeping_vlans(nic, warnings):
            network_manager.set_managed(path, False)
            if not dbus.wait_until(network_manager.SERVICE, lambda: network_manager.state(path) <= UNMANAGED, dbus.TIMEOUT):
                raise OSError("NetworkManager still manages it")
        with Netlink() as netlink, _warning(warnings, f"{nic.name} has lost its MAC or MTU", "set them outside of NetworkManager"):
            device.restore_link(netlink, device.by_index(netlink.devices(), nic.index) or nic, nic.mac, nic.mtu)


@contextmanager
def _keeping_vlans(nic: Device, warnings: list[str]) -> Iterator[None]:
    """Older versions of NetworkManager also let go of the VLAN interfaces that stay on *nic*, and remove their addresses."""
    with Netlink() as netlink:
        interfaces = [(link, network_manager.device(link.name)) for link in vlan.of_nic(netlink.devices(), nic)]
        managed = [
            (link, path, configuration.read(netlink, link)) for link, path in interfaces if path and network_manager.state(path) > UNMANAGED
        ]
        yield
        for link, path, saved in managed:
            if network_manager.state(path) <= UNMANAGED:
                netlink.send([device.set_flag(link.index, device.UP, True), *configuration.additions(saved, link.index)])
                warnings.append(f"NetworkManager no longer keeps the lease and name servers of {link.name}: list it in spec.vlanInterfaces")


def _keep_resolv_conf(note: TakeoverNote, path: str, warnings: list[str]) -> None:
    with _warning(
        warnings, f"NetworkManager will forget the name servers of {note.nic}", "set them in [global-dns-domain-*] of its configuration"
    ):
        network_manager.keep_name_servers(path, note.ifindex)


def manage_again(note: TakeoverNote, report: Callable[[str], None]) -> None:
    """Undoes ``unmanage``, however far that got. Raises ``OSError``, also where the host's bus is not mounted."""
    if note.has_service and not dbus.BUS.exists():
        raise OSError("there is no D-Bus here")
    if note.networkd_runs or networkd.file_of(note.network).exists():
        _remind_networkd_of_routes(note, report)
        networkd.stop_ignoring(note.network)
    for one in (note, *note.vlan_notes):
        if one.managed_by_network_manager and dbus.runs(network_manager.SERVICE):
            if path := network_manager.device(one.nic):
                _activate(path, one.connection)
                if one.vlan_id:
                    network_manager.set_autoconnect(path, True)
            network_manager.forget_name_servers(one.ifindex)


def _remind_networkd_of_routes(note: TakeoverNote, report: Callable[[str], None]) -> None:
    """systemd-networkd 257 forgets a prefix route of the NIC when the same one leaves the bridge, and then never configures a gateway."""
    with Netlink() as netlink:
        devices = netlink.devices()
        for one in (note, *note.vlan_notes):
            if link := device.by_name(devices, one.nic):
                for message in configuration.announce_prefix_routes(netlink, link):
                    report(f"{one.nic}: {message}")


def _activate(path: str, connection: str) -> None:
    """NetworkManager may take a device that has addresses for somebody else's, and then runs no DHCP client."""
    if network_manager.state(path) <= UNMANAGED:
        network_manager.set_managed(path, True)
    available = dbus.wait_until(network_manager.SERVICE, lambda: network_manager.state(path) >= DISCONNECTED, SETTLE)
    if available and connection:
        if network_manager.connection(path) != connection:
            network_manager.activate(connection, path)
        dbus.wait_until(network_manager.SERVICE, lambda: network_manager.state(path) == ACTIVATED, SETTLE)


@contextmanager
def _warning(warnings: list[str], consequence: str, fix: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        warnings.append(f"{consequence} ({error}): {fix}")
