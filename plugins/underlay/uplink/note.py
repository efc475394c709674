"""What the agent saves on the node before it touches a NIC: enough to roll everything back without the API server or the switch.

The notes are under ``/run``, so a reboot deletes them. The host then configures the NIC itself, and there is nothing to roll back.
"""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import Any

from ovnloom.plugins.underlay.uplink.configuration import Configuration
from ovnloom.sdk.netlink import Message

BOOT_ID_FILE = Path("/proc/sys/kernel/random/boot_id")
# The keys in the files, for fields that are called otherwise. Agents of other versions read the files, too.
_FILE_KEYS = {
    "nic": "card",
    "ifindex": "index",
    "port_name": "port",
    "verified": "settled",
    "vlan_id": "tag",
    "recreate_request": "link",
    "vlan_notes": "vlans",
    "managed_by_network_manager": "managed",
    "was_down": "unused",
    "boot_id": "boot",
}
# Older agents refuse a note with a key that they do not know, but ignore the value of "has". So newer fields are stored there.
_NEWER_FIELDS = ("networkd_runs", "connection", "rules", "dhcp_options", "warnings")


@dataclass(frozen=True, slots=True)
class TakeoverNote:
    """The takeover of a NIC for *network*, with the state that the NIC had before.

    A VLAN interface of the NIC that became a port too has a note of its own, in which *bridge* is the internal port that replaces it.
    """

    network: str
    nic: str  # its original name
    ifindex: int
    bridge: str
    port_name: str  # the NIC's name in the bridge; differs from ``nic`` if the two have exchanged names
    mtu: int
    configuration: Configuration = field(default_factory=Configuration)
    verified: bool = False  # the node was reachable through the bridge; otherwise the next agent rolls the takeover back
    mac: str = ""
    vlan_id: int = 0  # only of a VLAN interface, as the next one
    recreate_request: Message | None = None
    vlan_notes: tuple[TakeoverNote, ...] = ()
    managed_by_network_manager: bool = False  # before the takeover; it gets the NIC back
    was_down: bool = False
    boot_id: str = ""
    networkd_runs: bool = False  # systemd-networkd is told to ignore the devices, and has to be told again afterwards
    connection: str = ""  # the UUID of the profile that NetworkManager had activated
    rules: tuple[Message, ...] = ()  # routing rules that have a copy
    dhcp_options: str = ""  # in hex: how the stopped DHCP client identified itself. The agent renews its lease
    warnings: tuple[str, ...] = ()  # what does not work as before the takeover

    @property
    def has_service(self) -> bool:
        """Whether a network service of the host has to be told when the NIC is given back."""
        return self.networkd_runs or any(note.managed_by_network_manager for note in (self, *self.vlan_notes))

    @property
    def stand_in(self) -> str:
        """The name of the device that has the addresses while NIC and bridge exchange their names."""
        return f"ovnloom-{self.ifindex:x}"[:15]

    @property
    def names_exchanged(self) -> bool:
        return self.port_name != self.nic


class TakeoverNotes:
    """The notes in *folder*, one file for each network."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Keeps the agent and the switch's start script from changing uplinks at the same time. Raises ``BlockingIOError``."""
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        folder = os.open(self._folder, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
            yield
        finally:
            os.close(folder)

    def __iter__(self) -> Iterator[TakeoverNote]:
        for path in sorted(self._folder.glob("*.json")):
            if note := self._read(path):
                yield note

    def get(self, network: str) -> TakeoverNote | None:
        return self._read(self.path(network))

    def write(self, note: TakeoverNote) -> None:
        """Writes atomically, and returns when the note is on disk."""
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        path = self.path(note.network)
        temporary = path.with_suffix(".new")
        with temporary.open("w") as file:
            json.dump(_encoded(replace(note, boot_id=_boot_id())), file, indent=1)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(path)
        folder = os.open(self._folder, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)

    def remove(self, network: str) -> None:
        self.path(network).unlink(missing_ok=True)

    def path(self, network: str) -> Path:
        return self._folder / f"{network}.json"

    def _read(self, path: Path) -> TakeoverNote | None:
        """``None`` if there is no readable note from this boot."""
        try:
            note = _decoded(json.loads(path.read_text()))
        except FileNotFoundError:
            return None
        except (ValueError, KeyError, TypeError):  # written by another version, or edited
            return None
        return note if note.boot_id == _boot_id() else None


def _boot_id() -> str:
    return BOOT_ID_FILE.read_text().strip()


def _encoded(note: TakeoverNote) -> dict[str, Any]:
    values = {attribute.name: getattr(note, attribute.name) for attribute in fields(note)}
    values["configuration"] = {name: [_text(message) for message in getattr(note.configuration, name)] for name in Configuration.__slots__}
    values["recreate_request"] = _text(note.recreate_request) if note.recreate_request else None
    values["vlan_notes"] = [_encoded(vlan_note) for vlan_note in note.vlan_notes]
    values["rules"] = [_text(rule) for rule in note.rules]
    newer = {name: value for name in _NEWER_FIELDS if (value := values.pop(name))}
    has = {"addresses": str(note.configuration), **newer} if newer else str(note.configuration)  # the addresses are for people
    return {"has": has, **{_FILE_KEYS.get(name, name): value for name, value in values.items()}}


def _decoded(written: dict[str, Any]) -> TakeoverNote:
    has = written.pop("has")
    newer = {name: has[name] for name in _NEWER_FIELDS if name in has} if isinstance(has, dict) else {}
    newer |= {"rules": tuple(map(_message, newer.get("rules", ()))), "warnings": tuple(newer.get("warnings", ()))}
    field_names = {key: name for name, key in _FILE_KEYS.items()}
    values = {field_names.get(key, key): value for key, value in written.items()}
    values["configuration"] = Configuration(**{name: tuple(map(_message, texts)) for name, texts in values["configuration"].items()})
    values["recreate_request"] = _message(values["recreate_request"]) if values["recreate_request"] else None
    values["vlan_notes"] = tuple(map(_decoded, values["vlan_notes"]))
    return TakeoverNote(**values, **newer)


def _text(message: Message) -> str:
    return " ".join([message.header.hex(), *(f"{kind}={value.hex()}" for kind, value in message.attributes)])


def _message(text: str) -> Message:
    header, *pairs = text.split(" ")
    split = (pair.partition("=") for pair in pairs)
    return Message(bytes.fromhex(header), tuple((int(kind), bytes.fromhex(value)) for kind, _, value in split))
