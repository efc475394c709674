"""Prepares a pod's interface for a Cilium that is chained behind ovnloom.

Cilium passes a pod's ARP requests on, but answers or drops its neighbour solicitations. The pod would reach nobody by IPv6.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from ovnloom.agent.pods import ndp_bypass
from ovnloom.agent.pods.request import INTERFACE
from ovnloom.agent.pods.veth import PodInterface
from ovnloom.core.kube.kinds import Pod
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.kernel.values import version


class ChainedCilium:
    """*conf_dir* has the node's CNI configurations. *warn* takes a pod, and the reason and message of its Event."""

    def __init__(self, conf_dir: Path, warn: Callable[[Pod, str, str], None]) -> None:
        self._conf_dir, self._warn = conf_dir, warn

    async def prepare(self, pod: Pod, interface: PodInterface) -> None:
        has_ipv6 = any(version(address) == 6 for address in interface.addresses)
        if interface.name != INTERFACE or not has_ipv6 or not self._is_chained():
            return
        try:
            await netns.in_thread(lambda: ndp_bypass.attach(interface.host))
        except OSError as error:
            cause = f"the chained Cilium intercepts neighbour discovery, and the kernel refused the BPF program that prevents it ({error})"
            self._warn(pod, "NeighbourDiscoveryIntercepted", f"IPv6 may not work in this pod: {cause}. The node needs Linux 6.6 or newer")

    def _is_chained(self) -> bool:
        for path in self._conf_dir.glob("*.conflist"):
            with suppress(OSError):  # Cilium removes its file when it stops
                if b'"cilium-cni"' in path.read_bytes():
                    return True
        return False
