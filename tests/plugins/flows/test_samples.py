"""What a node makes of a packet that returns to the port that it came from."""

from __future__ import annotations

import socket
import struct

from ovnloom.plugins.flows import samples
from ovnloom.plugins.flows.samples import Point, Sample
from ovnloom.sdk.pipeline import releases as ovn


def returned(source: str, port: int) -> Sample | None:
    addresses = socket.inet_aton(source) + socket.inet_aton("10.16.0.5")
    packet = struct.pack("!B8xB2x", 0x45, socket.IPPROTO_UDP) + addresses + struct.pack("!HH4x", 67, port)
    return samples.read({ovn.SCRATCH: Point.ARRIVAL, ovn.FLAGS: ovn.LOOPBACK}, bytes(12) + b"\x08\x00" + packet)


def test_a_hairpin_is_from_the_pod_itself() -> None:
    sample = returned("169.254.42.1", 53)
    assert sample and (sample.source, sample.destination) == ("10.16.0.5", "10.16.0.5")


def test_a_dhcp_reply_of_ovn_is_no_flow() -> None:
    assert returned("10.16.0.1", 68) is None
