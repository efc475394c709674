"""Checks what the agent cannot set itself: that the kernel has veth, and that the node's firewall lets the network's packets pass."""

from __future__ import annotations

import asyncio
import subprocess
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress

import structlog

from ovnloom.agent.firewall import firewall_probe
from ovnloom.agent.firewall.firewall_probe import Table, Tunnel
from ovnloom.core.base.wait import Signal
from ovnloom.core.kube.kinds import Node, readable
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.names import TUNNEL_ADDRESSES, TUNNEL_OVERHEAD

log = structlog.get_logger()

SETTLE = 5.0  # seconds: a firewall is loaded in many steps
RECHECK = 30.0  # seconds, while something is wrong: neither a new module nor iptables-legacy is announced
PORTS = {"geneve": 6081, "vxlan": 4789}


def tunnel_of(link: str, ids: Mapping[str, str], others: Iterable[Node], *, userspace: bool) -> Tunnel | None:
    """The tunnel from one of the *others* to *link*, by the switch's ``external_ids``. ``None`` if there is none."""
    address = ids.get("ovn-encap-ip", "").split(",")[0]
    ends = (readable(node.metadata.annotations.get(TUNNEL_ADDRESSES, "").split(",")[0]) for node in others)
    peer = next((end for end in ends if end and end != address and (":" in end) == (":" in address)), "")
    bypassed = userspace or TUNNEL_OVERHEAD in ids  # it reads the NIC itself, or tunnels arrive wrapped on another device
    return Tunnel(link, address, peer, 0 if bypassed else PORTS.get(ids.get("ovn-encap-type", ""), 0)) if link and peer else None


class HostCheck:
    """With one of *errors* no pod can start. With *warnings* pods start, but some of their traffic is lost.

    *changes* signals both of them, and changes of *tunnel* and *rulesets*, which counts the changes of other firewalls.
    """

    def __init__(self, tunnel: Callable[[], Tunnel | None], rulesets: Callable[[], int], changes: Signal) -> None:
        self._tunnel, self._rulesets, self._changes = tunnel, rulesets, changes
        self.errors: list[str] = []
        self.warnings: list[str] = []
        self._tried: tuple[tuple[Table, ...], Tunnel] | None = None

    async def run(self) -> None:
        """Runs until cancelled."""
        errors = await _kernel_faults()
        while True:
            seen = self._inputs()
            self._report(errors, self.warnings)
            self._report(errors, await self._firewall_faults(seen[0]))
            with suppress(TimeoutError):
                changed = self._changes.wait_until(lambda seen=seen: self._inputs() != seen)  # type: ignore[misc]
                await asyncio.wait_for(changed, RECHECK if errors or self.warnings else None)
                await asyncio.sleep(SETTLE)
            errors = errors and await _kernel_faults()

    def _inputs(self) -> tuple[Tunnel | None, int]:
        return self._tunnel(), self._rulesets()

    async def _firewall_faults(self, tunnel: Tunnel | None) -> list[str]:
        if tunnel is None:
            self._tried = None
            return []
        try:
            tables = await netns.in_thread(firewall_probe.tables)
            if (tables, tunnel) == self._tried:
                return self.warnings
            self._tried = tables, tunnel
            return await netns.in_thread(lambda: firewall_probe.faults(tables, tunnel))
        except (OSError, ValueError) as error:  # such as rules that need an ipset
            log.info("firewall.unchecked", reason=str(error))
            return []

    def _report(self, errors: list[str], warnings: list[str]) -> None:
        if (errors, warnings) != (self.errors, self.warnings):
            log.warning("host.faults", reasons=errors + warnings) if errors or warnings else log.info("host.mended")
            self.errors, self.warnings = errors, warnings
            self._changes.changed()


async def _kernel_faults() -> list[str]:
    try:
        done = await netns.in_new(
            lambda: subprocess.run(["ip", "link", "add", "type", "veth"], capture_output=True, text=True, check=False)
        )
    except OSError as error:
        log.info("kernel.unchecked", reason=str(error))
        return []
    missing = "Unknown device type" in done.stderr or "not supported" in done.stderr
    return ["the kernel cannot make veth devices, which every Pod needs: install its module and run modprobe veth"] if missing else []
