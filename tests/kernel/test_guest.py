"""The guest is what the other tests here take it for."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.agent.node import sh

pytestmark = pytest.mark.kernel


def test_it_is_a_debian_server_with_a_stock_kernel() -> None:
    assert "Debian" in Path("/proc/version").read_text()
    assert sh("systemctl", "is-active", "systemd-udevd", "systemd-networkd").split() == ["active", "active"]
    assert Path("/sys/fs/cgroup/cgroup.controllers").exists()
    assert sh("sysctl", "-n", "net.ipv4.conf.default.rp_filter").strip() == "2"
