"""Two Subnets with one block: the switch, the router and the addresses agree on whose it is."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import event, given
from hypothesis import strategies as st

from ovnloom.core.base.net import BITS, overlap, text
from ovnloom.core.kube.kinds import PODS, SUBNETS, Subnet
from ovnloom.core.reading.readers import changed_reads
from ovnloom.plugins.subnet.overlap import overlapping_subnets
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod


def subnet(name: str, cidr: str, gateway: str) -> dict[str, Any]:
    spec = {"cidrBlock": cidr, "gateway": gateway, "namespaces": [name]}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}


def networks(world: FakeCluster, name: str) -> set[str]:
    return set(world.rows("Logical_Router_Port")[f"ovn-cluster-{name}"]["networks"])


def test_an_older_subnet_does_not_take_the_block_of_one_in_use(world: FakeCluster) -> None:
    world.apply(subnet("old", "10.1.0.0/24", "10.1.0.1"), subnet("young", "10.2.0.0/24", "10.2.0.1"), pod("web", "young"))
    world.apply(subnet("old", "10.2.0.0/23", "10.2.1.1"))
    assert "spec.cidrBlock: 10.2.0.0/23 overlaps 10.2.0.0/24 of Subnet young" in world.failures[-1].message
    assert (networks(world, "old"), networks(world, "young")) == ({"10.1.0.1/24"}, {"10.2.0.1/24"})
    again = world.restarted()
    assert (networks(again, "old"), networks(again, "young")) == ({"10.1.0.1/24"}, {"10.2.0.1/24"})
    assert not again.writes and not again.units
    again.delete(PODS, "web", "young")
    again.delete(SUBNETS, "young")
    assert networks(again, "old") == {"10.2.1.1/23"}


def test_of_two_that_nobody_uses_the_older_counts(world: FakeCluster) -> None:
    world.apply(subnet("old", "10.1.0.0/24", "10.1.0.1"), subnet("young", "10.2.0.0/24", "10.2.0.1"))
    world.apply(subnet("old", "10.2.0.0/23", "10.2.1.1"))
    assert networks(world, "old") == {"10.2.1.1/23"}
    assert "overlaps 10.2.0.0/23 of Subnet old" in world.failures[-1].message


def test_of_two_new_ones_the_older_counts_whichever_is_read_first(world: FakeCluster) -> None:
    """The younger one is complete while the older one still lacks its ``spec.vpc``."""
    old, young = subnet("old", "10.2.0.0/23", "10.2.1.1"), subnet("young", "10.2.0.0/24", "10.2.0.1")
    old["metadata"]["creationTimestamp"], young["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z", "2020-01-01T00:00:01Z"
    world.apply(young | {"spec": young["spec"] | {"vpc": "ovn-cluster"}}, old)
    assert "ovn-cluster-old" in world.rows("Logical_Router_Port") and "ovn-cluster-young" not in world.rows("Logical_Router_Port")
    assert "overlaps 10.2.0.0/23 of Subnet old" in world.failures[-1].message


@pytest.mark.parametrize("spec", [{"cidrBlock": "10.1.0.0/33"}, {"gateway": "192.0.2.1"}, {"gatewayType": "nearest"}])
def test_pods_of_a_subnet_that_is_refused_keep_their_addresses_after_a_restart(world: FakeCluster, spec: dict[str, Any]) -> None:
    world.apply(subnet("net", "10.1.0.0/24", "10.1.0.1"), pod("web", "net"))
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "net"}, "spec": spec})
    again = world.restarted()
    assert not again.writes and not again.units
    again.apply(pod("new", "net"), subnet("aaa", "10.1.0.0/25", "10.1.0.126"), pod("other", "aaa"))
    rows = again.rows("Logical_Switch_Port")
    assert "new.net" in rows and "other.aaa" not in rows
    again.delete(SUBNETS, "net")
    again.delete(PODS, "web", "net")
    again.delete(PODS, "new", "net")
    assert "other.aaa" in again.rows("Logical_Switch_Port")


def test_who_asks_whether_a_subnet_is_in_use_hears_nothing_of_further_pods(world: FakeCluster) -> None:
    """Else each pod that comes or goes would have all Subnets rendered again."""
    world.apply(subnet("net", "10.1.0.0/24", "10.1.0.1"), pod("a", "net"))
    for within, answer in (("", True), ("10.1.0.0/24", True), ("10.1.0.128/25", False)):
        view = world.engine.rendering.view()
        assert view.addresses_in_use("net", within) is answer
        assert (view.reads == {("in use", "net"): None}) is answer
    world.delete(PODS, "a", "net")
    assert not world.engine.rendering.view().addresses_in_use("net", "10.1.0.0/24")


def test_a_subnet_is_compared_only_with_those_near_it(world: FakeCluster) -> None:
    """Else a change of one would have all others of its Vpc rendered again."""
    world.apply(*(subnet(f"n{n}", f"10.{n}.0.0/24", f"10.{n}.0.1") for n in range(1, 9)), subnet("wide", "10.8.0.0/15", "10.9.0.1"))
    assert "spec.cidrBlock: 10.8.0.0/15 overlaps 10.8.0.0/24 of Subnet n8" in world.failures[-1].message
    one = world.get(SUBNETS, "n8")
    read_keys = changed_reads(world.caches[SUBNETS.resource].kind, one, one)
    assert {key.name for read_key in read_keys for key in world.engine.readers.of(read_key) if key.resource == SUBNETS.resource} == {
        "n8",
        "wide",
    }


@given(st.data(), st.sampled_from([4, 6]))
def test_all_that_overlap_are_found(data: st.DataObject, version: int) -> None:
    world, made = FakeCluster(VpcPlugin, SubnetPlugin), []
    for name in "ab":
        prefix = data.draw(st.integers(9, BITS[version] - 2))
        host = data.draw(st.integers(0, 3)) << BITS[version] - data.draw(st.integers(9, prefix))
        first = ((10 << 24 if version == 4 else 0xFD << 120) | host) >> BITS[version] - prefix << BITS[version] - prefix
        spec = {"cidrBlock": f"{text(version, first)}/{prefix}", "vpc": "ovn-cluster"}
        made.append(world.put({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}))
    one, other = made
    view = world.engine.rendering.view()
    assert isinstance(one, Subnet) and isinstance(other, Subnet)
    found = [found.metadata.name for found in overlapping_subnets(one, "ovn-cluster", view)]
    assert found == (["b"] if overlap(one.spec.cidr_block, other.spec.cidr_block) else [])
    event(f"overlap: {bool(found)}")
