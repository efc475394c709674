"""Puts the ports of running pods back on a switch that has lost its database or its bridge. The runtime would not ask for them again.

Each port has a file under ``/run``, so none outlives a boot. A port that is removed while its bridge still exists is not restored.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec
import structlog

from ovnloom.agent.pods import veth
from ovnloom.agent.pods.pod_ports import PodPorts
from ovnloom.core.base.wait import Signal
from ovnloom.core.desired.host import BRIDGE
from ovnloom.core.kube.names import VENDOR
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.switch import ovs

log = structlog.get_logger()

OVN_INSTALLED_PREFIX = "ovn-installed"  # of the keys that ovn-controller adds when the port has its flows
ATTEMPTS, RETRY_AFTER = 3, 2.0  # seconds


class SavedPort(msgspec.Struct, frozen=True):
    bridge_uuid: str
    external_ids: dict[str, str]


class PortBackup:
    """*restored* signals that ``is_restoring`` has become false."""

    def __init__(self, switch: ovs.Switch, ports: PodPorts, folder: Path) -> None:
        self._switch, self._ports, self._folder = switch, ports, folder
        self._saved: dict[str, SavedPort] = {}
        self._last_bridge_uuid = ""
        self.restored = Signal()
        for file in folder.glob("*.json"):
            try:
                self._saved[file.stem] = msgspec.json.decode(file.read_bytes(), type=SavedPort)
            except (OSError, msgspec.DecodeError) as error:
                log.warning("port_backup.unreadable", path=str(file), reason=str(error))

    @property
    def is_restoring(self) -> bool:
        """Whether the switch lacks ports that may come back."""
        bridge = self._switch.bridges.get(BRIDGE)
        is_checked = bridge is not None and bridge.uuid == self._last_bridge_uuid
        return self._switch.connected and not is_checked and bool(self._missing_ports())

    def port_changed(self, name: str) -> None:
        interface, saved, bridge = self._switch.interfaces.get(name), self._saved.get(name), self._switch.bridges.get(BRIDGE)
        if bridge is None:
            return
        if interface is None:
            if saved and saved.bridge_uuid == bridge.uuid:
                self._forget(name)
        elif interface.external_ids.get("vendor") == VENDOR and "pod_name" in interface.external_ids:
            ids = {key: value for key, value in interface.external_ids.items() if not key.startswith(OVN_INSTALLED_PREFIX)}
            if (port := SavedPort(bridge.uuid, ids)) != saved:
                self._save(name, port)

    async def run(self) -> None:
        """Until cancelled. Looks for lost ports at the start, and whenever the bridge is a new one."""
        failures = 0
        while True:
            bridge = await self._switch.changes.wait_for(self._new_bridge)
            succeeded = [await self._restore(name, bridge) for name in self._missing_ports()]
            failures = 0 if all(succeeded) else failures + 1
            if 0 < failures < ATTEMPTS or not self._switch.connected:
                await asyncio.sleep(RETRY_AFTER)
            else:  # a port that the switch keeps refusing must not hold up new pods
                self._last_bridge_uuid, failures = bridge.uuid, 0
                self.restored.changed()

    def _new_bridge(self) -> ovs.Bridge | None:
        bridge = self._switch.bridges.get(BRIDGE) if self._switch.connected else None
        return bridge if bridge and bridge.uuid != self._last_bridge_uuid else None

    def _missing_ports(self) -> list[str]:
        return sorted(self._saved.keys() - self._switch.interfaces.keys())

    async def _restore(self, name: str, bridge: ovs.Bridge) -> bool:
        """Adds the port, or forgets it if it is no longer needed. Returns false if the switch has refused it."""
        async with self._ports.locked(name):
            has_veth = await netns.in_thread(partial(veth.exists, name))
            if (saved := self._saved.get(name)) is None or name in self._switch.interfaces:
                return True
            iface_id = saved.external_ids.get("iface-id", "")
            replacements = self._switch.by_iface_id(iface_id)  # of a newer sandbox of the pod
            if saved.bridge_uuid == bridge.uuid or not has_veth or replacements:
                self._forget(name)
                return True
            try:
                await self._switch.commit(ovs.add_port(BRIDGE, name, external_ids=saved.external_ids))
            except ovs.SwitchError as error:
                log.warning("port.not_restored", port=name, iface_id=iface_id, reason=str(error))
                return False
            log.info("port.restored", port=name, iface_id=iface_id)
            return True

    def _save(self, name: str, port: SavedPort) -> None:
        """If the file cannot be written, the port is still restored while this agent runs."""
        self._saved[name] = port
        try:
            self._folder.mkdir(parents=True, exist_ok=True)
            draft = self._folder / f"{name}.new"
            draft.write_bytes(msgspec.json.encode(port))
            draft.replace(self._folder / f"{name}.json")
        except OSError as error:
            log.warning("port_backup.not_saved", port=name, reason=str(error))

    def _forget(self, name: str) -> None:
        del self._saved[name]
        with suppress(OSError):  # the next start tries again
            (self._folder / f"{name}.json").unlink()
