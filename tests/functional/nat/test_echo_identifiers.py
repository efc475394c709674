"""Two Pods ping one host through one SNAT, with the same ICMP identifier (RFC 5508, section 3.1)."""

from __future__ import annotations

import asyncio
import socket
import struct
from contextlib import suppress

import pytest

from tests.agent.conftest import a_node, bed
from tests.functional.nat.test_ways import FAR, Site, address, outside, site
from tests.functional.probes import IN_A_ROW, PATIENCE, SILENCE
from tests.plugins.underlay.objects import manifest

__all__ = ["a_node", "bed", "site"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]


async def is_answered(site: Site, pod: str, target: str, identifier: int, seconds: float = PATIENCE) -> bool:
    """Say whether *target* answers one echo request of *pod* (RFC 792, RFC 4443)."""
    echo = struct.pack("!HH", identifier, 0)
    if ":" in target:
        probe = await site.socket(pod, socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
        request, reply, header = struct.pack("!BBH", 128, 0, 0), 129, 0  # the kernel fills in the checksum
    else:
        probe = await site.socket(pod, socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
        request, reply, header = struct.pack("!BBH", 8, 0, 0xF7FF - identifier), 0, 20
    probe.sendto(request + echo, (target, 0))
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while True:
                packet = await asyncio.get_running_loop().sock_recv(probe, 99)
                if packet[header] == reply and packet[header + 4 : header + 8] == echo:
                    return True
    return False


async def test_the_second_pod_gets_another_identifier_unless_it_is_ipv6_in_userspace(site: Site) -> None:
    """Shows the limitation snat-echo-identifier."""
    routes = [{"cidr": cidr, "nextHopIP": hop} for cidr, hop in zip(("0.0.0.0/0", "::/0"), outside("external", 254), strict=True)]
    await site.live.apply(
        manifest("Vpc", "blue", enableExternal=True, staticRoutes=routes),
        manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64"),
    )
    await site.start("inside", 66, one=5, two=6)
    await site.live.apply(address("shared", "external", 150), manifest("OvnSnatRule", "shared", ovnEip="shared", vpcSubnet="inside"))
    in_kernel, on_wire = site.live.bed.node.datapath == "system", await site.sources("external")
    for target, is_translated in zip(FAR, (True, in_kernel), strict=True):
        assert await is_answered(site, "two", target, 70)
        for identifier in range(100, 100 * (IN_A_ROW + 1), 100):
            assert await is_answered(site, "one", target, identifier)
            assert await is_answered(site, "two", target, identifier, PATIENCE if is_translated else SILENCE) == is_translated
            assert await is_answered(site, "one", target, identifier), "the first Pod is not disturbed"
    assert {source for source in on_wire if source.startswith(("10.66.", "fd00:66:"))} == (set() if in_kernel else {"fd00:66::6"})
