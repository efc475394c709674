"""What the API server takes for a Node's addresses, and what becomes of it."""

from __future__ import annotations

from ovnloom.sdk.testing import FakeCluster
from tests.plugins.acl.words import node


def test_old_spellings_are_read_and_written_in_normal_form(world: FakeCluster) -> None:
    world.apply(node("n2", "010.0.0.2", "::ffff:10.0.0.3", "FD00::0:2", "10.0.0.2"))
    assert not world.failures
    matches = {row["match"] for row in world.rows("Logical_Router_Policy").values() if row["external_ids"].get("node") == "n2"}
    assert {"ip4.dst == 10.0.0.2", "ip4.dst == 10.0.0.3"} <= matches
    addresses = {str(address) for row in world.rows("Address_Set").values() for address in row["addresses"]}
    assert {"10.0.0.2", "10.0.0.3", "fd00::2"} <= addresses and "010.0.0.2" not in addresses


def test_what_is_no_address_is_refused(world: FakeCluster) -> None:
    world.apply(node("n2", "10.0.0.2 || 1"))
    assert "status.addresses: '10.0.0.2 || 1' is not an address; start the kubelet with --node-ip=ADDRESS" in world.failures[-1].message
