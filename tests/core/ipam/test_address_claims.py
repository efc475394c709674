"""Addresses of ports that stand in the database, and of which nobody knows whose they are."""

from __future__ import annotations

import pytest

from ovnloom.core.base.errors import Invalid
from ovnloom.core.desired.values import AddressRequest, SubnetAddresses
from ovnloom.core.ipam.address_claims import AddressClaims
from ovnloom.core.ipam.allocator import Ipam
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.kube.names import ALLOCATED, IP_ADDRESS, LOGICAL_SWITCH, MAC_ADDRESS, OWNER_UID
from ovnloom.core.kube.resource import Key, Metadata
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod

TINY = SubnetAddresses("tiny", "10.0.0.0/30,fd00::/126", "10.0.0.1,fd00::1")  # room for one
WEB = Key("pods", "default", "web")
POD = Pod(Metadata(name="web", namespace="default", uid="u"))


@pytest.fixture
def address_claims() -> AddressClaims:
    made = AddressClaims(Ipam(), lambda key: None, lambda read_key: None, lambda pool: None)
    made.set_subnet("tiny", {"subnet": TINY})
    made.hold_port_without_object("old.default", "tiny", ("10.0.0.2", "fd00::2"))
    return made


def test_nobody_else_gets_them_until_the_port_goes(address_claims: AddressClaims) -> None:
    with pytest.raises(Invalid, match="no free IPv4 address"):
        address_claims.assign(WEB, POD, [AddressRequest("web.default", ("tiny",))])
    address_claims.release_ports_without_object(["old.default", "another.default"])
    assert "old.default" not in address_claims.ipam, "at once: no step may follow"
    address_claims.assign(WEB, POD, [AddressRequest("web.default", ("tiny",))])
    lease = address_claims.ipam.lease("web.default")
    assert lease and lease.addresses == ("10.0.0.2", "fd00::2")


def test_who_comes_under_that_name_has_it_like_anybody_else(address_claims: AddressClaims) -> None:
    address_claims.assign(WEB, POD, [AddressRequest("old.default", ("tiny",))])
    assert not address_claims.ports_without_object
    address_claims.release_ports_without_object(["old.default"])
    assert "old.default" in address_claims.ipam
    address_claims.drop(WEB)
    address_claims.release_unclaimed(lambda key: False)
    assert "old.default" not in address_claims.ipam


def test_what_fits_no_pool_is_left_alone(address_claims: AddressClaims) -> None:
    address_claims.hold_port_without_object("far.default", "tiny", ("192.0.2.1",))
    address_claims.hold_port_without_object("lost.default", "nowhere", ("10.0.0.2",))
    assert [*address_claims.ports_without_object] == ["old.default"]


def test_who_waits_for_one_address_keeps_nobody_from_another() -> None:
    woken: list[str] = []
    address_claims = AddressClaims(Ipam(), lambda key: woken.append(key.name), lambda read_key: None, lambda pool: None)
    address_claims.set_subnet("small", {"subnet": SubnetAddresses("small", "10.0.0.0/29", "10.0.0.1")})

    def serve(name: str, *addresses: str, mac: str = "") -> None:
        key, obj = Key("pods", "default", name), Pod(Metadata(name=name, namespace="default", uid=name))
        address_claims.assign(key, obj, [AddressRequest(f"{name}.default", ("small",), addresses, mac)])

    def drop(name: str) -> list[str]:
        woken.clear()
        address_claims.drop(Key("pods", "default", name))
        address_claims.release_unclaimed(lambda key: False)
        return woken

    for name in "abcd":
        serve(name)
    serve("e", mac="02:00:00:00:00:01")
    for name, asked, mac in (("b2", ("10.0.0.3",), ""), ("any", (), ""), ("later", (), ""), ("mac", (), "02:00:00:00:00:01")):
        with pytest.raises(Invalid):
            serve(name, *asked, mac=mac)
    assert set(address_claims.waiting_for("small")) == {Key("pods", "default", name) for name in ("b2", "any", "later", "mac")}
    assert set(drop("a")) == {"any", "mac"}
    assert set(drop("b")) == {"b2", "later"} and not address_claims.waiting_for("small")


def test_who_leads_again_believes_the_ledger_and_not_itself() -> None:
    """Another process led meanwhile, and gave the pod another address: what is free is what nobody has by the ledger."""
    world = FakeCluster(VpcPlugin, SubnetPlugin)
    world.settle()
    world.fails = lambda write: write.key.name.startswith("web")
    uid = world.put(pod("web")).metadata.uid
    for _ in range(5):
        world.step()
    assert [lease.text for lease in world.engine.ipam.leases("ovn-default")] == ["10.16.0.2"]
    world.fails = lambda write: False
    theirs, mac = "10.16.0.3", "02:00:00:00:00:03"
    spec = {
        "podName": "web",
        "namespace": "default",
        "subnet": "ovn-default",
        "ipAddress": theirs,
        "v4IpAddress": theirs,
        "macAddress": mac,
    }
    page = {"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": "web.default", "annotations": {OWNER_UID: uid}}, "spec": spec}
    notes = {ALLOCATED: "true", IP_ADDRESS: theirs, LOGICAL_SWITCH: "ovn-default", MAC_ADDRESS: mac}
    world.put(page)
    world.put(pod("web", annotations=notes))
    world = world.restarted()
    world.apply(*(pod(f"new{number}") for number in range(3)))
    held = {lease.port: lease.text for lease in world.engine.ipam.leases("ovn-default")}
    assert held.pop("web.default") == theirs and theirs not in held.values() and len(held) == 3


BLUE = """
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: blue}
spec: {cidrBlock: "10.20.0.0/24,fd20::/126", default: true}
"""


def blue(name: str, **asked: str) -> dict[str, object]:
    return pod(name, annotations={LOGICAL_SWITCH: "blue", **asked})


def served(world: FakeCluster, name: str) -> bool:
    return f"{name}.default" in world.engine.ipam


def test_who_waits_for_a_mac_hears_when_it_is_free() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin)
    world.apply(BLUE.replace("fd20::/126", "fd20::/64"), blue("a", **{MAC_ADDRESS: "02:00:00:00:00:0a"}))
    world.apply(blue("b", **{IP_ADDRESS: "10.20.0.9", MAC_ADDRESS: "02:00:00:00:00:0A"}))
    assert not served(world, "b")
    world.delete(PODS, "a", "default")
    assert served(world, "b")


def test_who_names_an_address_of_one_family_hears_when_one_of_the_other_is_free() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin)
    world.apply(BLUE, blue("a"), blue("b", **{IP_ADDRESS: "10.20.0.9"}))
    assert served(world, "a") and not served(world, "b")
    world.delete(PODS, "a", "default")
    assert served(world, "b")


def test_who_cannot_use_what_is_free_leaves_it_to_the_next() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin)
    mac = {MAC_ADDRESS: "02:00:00:00:00:0a"}
    world.apply(BLUE.replace("10.20.0.0/24,fd20::/126", "10.20.0.0/29"), blue("p0", **mac), *(blue(f"p{n}") for n in range(1, 5)))
    world.apply(blue("picky", **mac), blue("next"))
    assert not served(world, "picky") and not served(world, "next")
    world.delete(PODS, "p1", "default")
    assert served(world, "next") and not served(world, "picky")
