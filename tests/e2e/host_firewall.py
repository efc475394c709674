"""Another program's firewall on a node."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from tests.e2e.cluster import Cluster


@contextmanager
def firewall_that_drops(cluster: Cluster, node: str, iptables: str) -> Iterator[None]:
    """Drops forwarded packets by default, as Docker does it with the program *iptables*. Returns when the agent has seen it."""
    with ExitStack() as undo:
        for program in (iptables, iptables.replace("iptables", "ip6tables")):
            cluster.on(node, program, "--wait", "-P", "FORWARD", "DROP")  # the agent takes the lock of iptables-legacy, too
            undo.callback(cluster.on, node, program, "--wait", "-P", "FORWARD", "ACCEPT")
        # the old iptables tells nobody: Docker makes its bridge right after
        cluster.on(node, "ip", "link", "add", "docker0", "type", "bridge")
        undo.callback(cluster.on, node, "ip", "link", "delete", "docker0")
        cluster.on(node, "ip", "address", "add", "172.17.0.1/16", "dev", "docker0")
        cluster.settle()
        yield
