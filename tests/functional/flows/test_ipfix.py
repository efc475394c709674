"""A real collector, nfcapd, reads what is exported."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from ovnloom.plugins.flows.collector import exporter
from ovnloom.sandbox.ready import until
from ovnloom.sdk.internal.kernel import netns
from tests.agent.node import in_namespace, pod_namespace, sh
from tests.functional.speaker.routers import need_routers, root, within
from tests.plugins.flows.words import flow


@pytest.mark.node
def test_nfcapd_reads_flows_and_verdicts(tmp_path: Path) -> None:
    need_routers()
    flows = [flow("192.0.2.1", "192.0.2.2", port, count=5) for port in range(1, 41)]
    flows.append(flow("2001:db8::1", "2001:db8::2", 53, protocol="udp", verdict="dropped", reason="policy", count=7))
    with pod_namespace(space := "ovnloom-test-ipfix") as path, netns.opened(path) as namespace:
        sh("ip", "-n", space, "link", "set", "lo", "up")
        there = within(space, root("routers"), tmp_path)

        def has_read_all() -> bool:
            return bool(re.search(r"UNCONN +0 .*:4739", sh("ss", "-N", space, "-uln")))

        with subprocess.Popen([*there, "nfcapd", "-b", "127.0.0.1", "-p", "4739", "-w", tmp_path]) as collector:
            try:
                until(has_read_all, "nfcapd listens", 60)
                in_namespace(namespace, lambda: exporter("127.0.0.1:4739")(flows))
                until(has_read_all, "nfcapd reads", 60)
            finally:
                collector.terminate()
        printed = sh(*there, "nfdump", "-R", str(tmp_path), "-q", "-6", "-o", "fmt:%pr %sa %da %dp %pkt %fl %fwd")
    lines = [" ".join(line.split()) for line in printed.splitlines()]
    assert lines == [*(f"TCP 192.0.2.1 192.0.2.2 {port} 0 5 64" for port in range(1, 41)), "UDP 2001:db8::1 2001:db8::2 53 7 1 129"]
