"""What the nodes have logged, to explain a lost packet."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from datetime import datetime
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.e2e.cluster import Cluster

OF_CONTROLLER, OF_SWITCH, OF_ROUTES = "/var/log/ovn/ovn-controller.log", "/var/log/openvswitch/ovs-vswitchd.log", "/var/log/routes.log"
STAMP = re.compile(r"\[?(\d{4}-\d\d-\d\dT[\d:.]+)")  # in UTC
FAILED_COMMIT = "OVNSB commit failed"
WARNING = rf"\|(?!timeval)[^|]+\|(WARN|ERR)\||{FAILED_COMMIT}"  # timeval only says that the machine is busy
MOST_WARNINGS = 5  # of each module in each log
UNCERTAINTY = 1.0  # seconds: a busy node is late both to handle a change and to report a lost datagram


def limitation_at(cluster: Cluster, sent: float) -> str:
    """Returns the row of docs/limitations.md that explains the loss of a datagram that was *sent* then; empty if none does."""
    if any(abs(moment - sent) < UNCERTAINTY for moment in route_reloads(cluster)):
        return "tunnel-route-reload"
    return ""


def route_reloads(cluster: Cluster) -> list[float]:
    """Returns when a link or a route changed on a node with the userspace datapath: the limitation tunnel-route-reload."""
    moments = []
    for node in cluster.plan.containers:
        moments += [moment for moment, _ in _lines(cluster, node, OF_ROUTES)]
    return moments


def warnings(cluster: Cluster, since: float) -> list[str]:
    """Returns the last warnings of each switch, under the name of their log."""
    found = []
    for node in cluster.plan.nodes:
        for log in (OF_CONTROLLER, OF_SWITCH):
            by_module = defaultdict(list)
            for moment, line in _lines(cluster, node, log, WARNING):
                if moment > since:
                    by_module[line.split("|")[2]].append(line)
            found.append(f"{log} of {node}:")
            for lines in by_module.values():
                found += lines[-MOST_WARNINGS:]
    return found


def drops(cluster: Cluster) -> list[str]:
    """Returns what the userspace switches have dropped without a warning: at full receive buffers, and after a change of routes."""
    found = []
    for node in cluster.plan.containers:
        sockets = cluster.on(node, "ss", "--packet", "--memory", "--oneline")
        overflows = re.findall(r"\*:(\S+).*,d([1-9]\d*)\)", sockets)
        last_changes = [line for _, line in _lines(cluster, node, OF_ROUTES)][-3:]
        found += [f"{node} dropped at full buffers: {dict(overflows)}. Its last changes of routes:", *last_changes]
    return found


def _lines(cluster: Cluster, node: str, log: str, pattern: str = "") -> Iterator[tuple[float, str]]:
    """Yields the time and the text of each recent line that matches *pattern*."""
    for line in cluster.on(node, "tail", "-n", "5000", log).splitlines():
        stamp = STAMP.match(line)
        if stamp and re.search(pattern, line):
            yield datetime.fromisoformat(f"{stamp[1]}Z").timestamp(), line
