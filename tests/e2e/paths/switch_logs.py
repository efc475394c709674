"""What the nodes' switches have logged, to explain a lost packet."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime

from tests.e2e.paths.site import Site

OF_CONTROLLER, OF_SWITCH = "/var/log/ovn/ovn-controller.log", "/var/log/openvswitch/ovs-vswitchd.log"
LOST_RACE = "OVNSB commit failed"
WARNING = rf"\|(?!timeval)[^|]+\|(WARN|ERR)\||{LOST_RACE}"  # timeval only says that the machine is busy
MOST_LINES = 10  # of each log


def lines(site: Site, node: str, log: str, pattern: str) -> Iterator[tuple[float, str]]:
    """Yields the time and the text of each line that matches *pattern*."""
    for line in site.cluster.on(node, "cat", log).splitlines():
        stamp, separator, _ = line.partition("Z|")
        if separator and re.search(pattern, line):
            yield datetime.fromisoformat(f"{stamp}Z").timestamp(), line


def warnings(site: Site, since: float) -> list[str]:
    """Returns the last warnings of each log, under its name."""
    found = []
    for node in site.cluster.plan.nodes:
        for log in (OF_CONTROLLER, OF_SWITCH):
            recent = [line for moment, line in lines(site, node, log, WARNING) if moment > since]
            found += [f"{log} of {node}:", *recent[-MOST_LINES:]]
    return found
