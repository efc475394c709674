"""What the agent has done in a pod and cannot see there, so that it can undo it, also after a restart.

The file is under ``/run``, so it lives no longer than the pod's network namespace. It is written before the change that it records.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path

import msgspec
import structlog

from ovnloom.core.desired.host import Address, Sysctl
from ovnloom.core.desired.pod_network import PodRoute, Translation
from ovnloom.sdk.internal.kernel.reconcile import POD_NETWORK_PROTOCOL, Kernel
from ovnloom.sdk.internal.kernel.rtnetlink import CREATE, NEW_ROUTE, REPLACE, pack, parse
from ovnloom.sdk.internal.kernel.settings import read_sysctl

log = structlog.get_logger()


class Changes(msgspec.Struct):
    addresses: frozenset[Address] = frozenset()  # that were added
    sysctls: dict[str, str] = {}  # the values that they had before
    routes: dict[str, bytes] = {}  # by the key of our route: the one that was in its place, as a netlink message, or nothing
    translations: frozenset[Translation] = frozenset()  # that connections may have


class UndoLog:
    def __init__(self, path: Path) -> None:
        self._path = path
        try:
            self.changes = msgspec.json.decode(path.read_bytes(), type=Changes)
        except FileNotFoundError:
            self.changes = Changes()
        except msgspec.DecodeError as error:
            log.warning("pod_network.undo_log_unreadable", path=str(path), reason=str(error))
            self.changes = Changes()

    def update(self, **fields: object) -> None:
        """Sets fields of ``changes``. The file is written only if they differ."""
        changes = msgspec.structs.replace(self.changes, **fields)
        if changes != self.changes:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            draft = self._path.with_suffix(".new")
            draft.write_bytes(msgspec.json.encode(changes))
            draft.replace(self._path)
            self.changes = changes

    def set_addresses(self, kernel: Kernel, wanted: Collection[Address]) -> list[Address]:
        """Those that the agent has not added stay. Returns those that have arrived."""
        self.update(addresses=self.changes.addresses | set(wanted).difference(kernel.addresses()))
        arrived = kernel.set_addresses(wanted, self.changes.addresses)
        self.update(addresses=self.changes.addresses & {*wanted, *kernel.addresses()})
        return arrived

    def set_routes(self, kernel: Kernel, wanted: Mapping[str, PodRoute]) -> None:
        """A route that one of *wanted* has replaced comes back when that goes."""
        held = kernel.routes()
        foreign = {one.route.key: one for one in reversed(held) if one.default_metric and one.protocol != POD_NETWORK_PROTOCOL}
        self.update(routes={key: pack(foreign[key].message) if key in foreign else b"" for key in wanted} | self.changes.routes)
        for key, displaced in self.changes.routes.items():
            if displaced and key not in wanted and key not in foreign:
                with suppress(OSError):  # its interface or gateway may be gone
                    kernel.netlink.write(NEW_ROUTE, parse(NEW_ROUTE, displaced), CREATE | REPLACE)
        kernel.set_routes(wanted, held)
        self.update(routes={key: self.changes.routes[key] for key in wanted})

    def set_sysctls(self, kernel: Kernel, wanted: Collection[Sysctl]) -> None:
        """One that is no longer wanted gets its former value back."""
        originals = dict(self.changes.sysctls)
        for setting in wanted:  # all before the first write: one for ``all`` changes those of the interfaces, too
            with suppress(OSError):
                originals.setdefault(setting.path, read_sysctl(setting.path))
        self.update(sysctls=dict(originals))
        for path in sorted(originals.keys() - {setting.path for setting in wanted}):
            original = originals.pop(path)
            if Path("/proc/sys", path).exists():  # or it went with its interface
                kernel.set_sysctl(Sysctl(path, original))
        self.update(sysctls=originals)
        for setting in wanted:
            kernel.set_sysctl(setting)
