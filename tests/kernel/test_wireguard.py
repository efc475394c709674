"""Encryption with the kernel's WireGuard and the kernel's datapath."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.agent.node import sh
from tests.functional.apiserver import ApiServer
from tests.functional.encryption.nodes import Site
from tests.functional.encryption.test_packets import api, rotate

__all__ = ["api"]
pytestmark = [pytest.mark.kernel, pytest.mark.on_demand]


@pytest.mark.parametrize(("tunnel", "version"), [("geneve", 4), ("vxlan", 6)])
def test_the_wire_shows_nothing(api: ApiServer, tunnel: str, version: int) -> None:
    """A rotation of keys also loses nothing."""
    sh("modprobe", "openvswitch")
    with ExitStack() as stack:
        site = Site(api, stack, "system", tunnel, version)
        assert site.is_readable()
        for machine in site.machines:
            machine.start_agent()
        for machine in site.machines:
            machine.wait_for_peer("encrypted")
            assert machine.sh("ip -br link show type wireguard")
        assert not site.is_readable()
        with site.lossless(), site.secret():
            rotate(site)
