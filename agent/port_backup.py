"""Puts the ports of running pods back on a switch that has lost its database or its bridge. The runtime would not ask for them again.

Each port has a file under ``/run``, so none outlives a boot. A port that is removed from a bridge that stays was meant to go.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec
import structlog

from ovnloom.agent import netns, ovs, veth
from ovnloom.agent.pod_ports import PodPorts
from ovnloom.core.desired.host import BRIDGE
from ovnloom.core.names import VENDOR

log = structlog.get_logger()

OF_OVN_CONTROLLER = "ovn-installed"  # how the keys begin that it adds when the port has its flows
RETRY_AFTER = 2.0  # seconds


class SavedPort(msgspec.Struct, frozen=True):
    bridge_uuid: str
    external_ids: dict[str, str]


class PortBackup:
    def __init__(self, switch: ovs.Switch, ports: PodPorts, folder: Path) -> None:
        self._switch, self._ports, self._folder = switch, ports, folder
        self._saved: dict[str, SavedPort] = {}
        for file in folder.glob("*.json"):
            try:
                self._saved[file.stem] = msgspec.json.decode(file.read_bytes(), type=SavedPort)
            except (OSError, msgspec.DecodeError) as error:
                log.warning("port_backup.unreadable", path=str(file), reason=str(error))

    def port_changed(self, name: str) -> None:
        interface, saved, bridge = self._switch.interfaces.get(name), self._saved.get(name), self._switch.bridges.get(BRIDGE)
        if bridge is None:
            return
        if interface is None:
            if saved and saved.bridge_uuid == bridge.uuid:
                self._forget(name)
        elif interface.external_ids.get("vendor") == VENDOR and "pod_name" in interface.external_ids:
            ids = {key: value for key, value in interface.external_ids.items() if not key.startswith(OF_OVN_CONTROLLER)}
            if (port := SavedPort(bridge.uuid, ids)) != saved:
                self._save(name, port)

    async def run(self) -> None:
        """Until cancelled. Looks for lost ports at the start, and whenever the bridge is a new one."""
        restored_on = ""
        while True:
            bridge = await self._switch.changes.wait_for(partial(self._other_bridge, restored_on))
            try:
                await self._restore(bridge)
                restored_on = bridge.uuid
            except (ovs.SwitchError, OSError) as error:
                log.warning("port_backup.not_restored", reason=str(error))
                await asyncio.sleep(RETRY_AFTER)

    def _other_bridge(self, last_uuid: str) -> ovs.Bridge | None:
        bridge = self._switch.bridges.get(BRIDGE) if self._switch.connected else None
        return bridge if bridge and bridge.uuid != last_uuid else None

    async def _restore(self, bridge: ovs.Bridge) -> None:
        for name in sorted(self._saved.keys() - self._switch.interfaces.keys()):
            async with self._ports.locked(name):
                has_veth = await netns.in_thread(partial(veth.exists, name))
                if (saved := self._saved.get(name)) is None or name in self._switch.interfaces:
                    continue
                is_replaced = self._switch.by_iface_id(saved.external_ids.get("iface-id", ""))  # by a newer sandbox of the pod
                if saved.bridge_uuid == bridge.uuid or not has_veth or is_replaced:
                    self._forget(name)
                else:
                    await self._switch.commit(ovs.add_port(BRIDGE, name, external_ids=saved.external_ids))
                    log.info("port.restored", port=name, iface_id=saved.external_ids.get("iface-id"))

    def _save(self, name: str, port: SavedPort) -> None:
        self._saved[name] = port
        try:
            self._folder.mkdir(parents=True, exist_ok=True)
            (self._folder / f"{name}.json").write_bytes(msgspec.json.encode(port))
        except OSError as error:
            log.warning("port_backup.not_saved", port=name, reason=str(error))

    def _forget(self, name: str) -> None:
        del self._saved[name]
        with suppress(OSError):  # the next start tries again
            (self._folder / f"{name}.json").unlink()
