"""IPPools: who gets their addresses, growth and shrinking, counters, the address set, and what their authors hear."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.plugins.ippool.model import IP_POOLS, IpPool
from ovnloom.sdk import NAMESPACES, PODS, SUBNETS, Invalid
from ovnloom.sdk.laws.manifests import exported
from ovnloom.sdk.names import IP_ADDRESS, IP_FAMILY, IP_POOL, LOGICAL_SWITCH
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once, default_cluster


def pool(name: str = "office", *ips: str, subnet: str = "ovn-default", **spec: Any) -> dict[str, Any]:
    listed = list(ips) or ["10.16.9.1..10.16.9.4"]
    return {"apiVersion": "kubeovn.io/v1", "kind": "IPPool", "metadata": {"name": name}, "spec": {"subnet": subnet, "ips": listed, **spec}}


def namespace(name: str, **notes: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "annotations": notes}}


def address(cluster: FakeCluster, name: str, space: str = "default") -> str:
    return str(cluster.get(PODS, name, space).metadata.annotations.get(IP_ADDRESS, ""))


def status(cluster: FakeCluster, name: str = "office") -> dict[str, Any]:
    return dict(msgspec.json.decode(cluster.get(IP_POOLS, name).status))


def ready(cluster: FakeCluster, name: str = "office") -> tuple[str, str]:
    [one] = status(cluster, name)["conditions"]
    return one["status"], one["message"]


def told(cluster: FakeCluster, name: str) -> str:
    return next((failure.message for failure in reversed(cluster.failures) if failure.key.name == name), "")


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(namespace("shop"), namespace("other"), pool(namespaces=["shop"]))
    return made


def test_pods_of_its_namespaces_get_its_addresses_and_nobody_else(cluster: FakeCluster) -> None:
    cluster.apply(pod("a", "shop"), pod("b", "shop"), pod("c", "other"))
    assert [address(cluster, "a", "shop"), address(cluster, "b", "shop")] == ["10.16.9.1", "10.16.9.2"]
    assert address(cluster, "c", "other") == "10.16.0.2"
    assert cluster.get(NAMESPACES, "shop").metadata.annotations[IP_POOL] == "office"
    assert not cluster.failures
    told_now = status(cluster)
    assert (told_now["v4UsingIPs"], told_now["v4AvailableIPs"], told_now["v6AvailableIPs"]) == (2, 2, 0)
    assert (told_now["v4UsingIPRange"], told_now["v4AvailableIPRange"]) == ("10.16.9.1-10.16.9.2", "10.16.9.3-10.16.9.4")
    assert ready(cluster) == ("True", "")
    again = cluster.restarted()
    assert not again.writes and not again.units


def test_an_address_that_its_subnet_excludes_is_counted_until_its_pod_goes(cluster: FakeCluster) -> None:
    cluster.apply(pod("a", "shop"))
    home = cluster.get(SUBNETS, "ovn-default").spec
    spec = {"cidrBlock": home.cidr_block, "gateway": home.gateway, "excludeIps": [home.gateway, "10.16.9.1..10.16.9.4"], "default": True}
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "ovn-default"}, "spec": spec})
    assert (status(cluster)["v4UsingIPs"], status(cluster)["v4AvailableIPs"]) == (1, 0)
    cluster.delete(PODS, "a", "shop")
    assert (status(cluster)["v4UsingIPs"], status(cluster)["v4UsingIPRange"], status(cluster)["v4AvailableIPs"]) == (0, "", 0)


def test_a_pod_that_is_seen_before_its_pool_waits_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = default_cluster()
    cluster.apply(namespace("shop"), pool("other", ips=["10.16.8.1"]))
    cache, advance = cluster.caches[IP_POOLS.resource], cluster.caches[IP_POOLS.resource].advance

    def listed(version: int) -> None:
        """The list that the controller asks for brings the pool, which the watch has not sent yet."""
        if len(cache) < 2:
            cluster.put(pool(namespaces=["shop"]))
        advance(version)

    monkeypatch.setattr(cache, "advance", listed)
    cluster.apply(pod("a", "shop"))
    assert address(cluster, "a", "shop") == "10.16.9.1"


def test_a_pod_waits_for_all_lists_at_once(cluster: FakeCluster) -> None:
    cluster.put(pod("c", "other"))
    asked = []
    while cluster.engine.busy:
        asked.append(cluster.step().refresh)
    assert [kinds for kinds in asked if kinds] == [{SUBNETS.resource, IP_POOLS.resource}] and address(cluster, "c", "other")


def test_nobody_is_blamed_for_what_we_wrote(cluster: FakeCluster) -> None:
    cluster.delete(IP_POOLS, "office")
    assert IP_POOL not in cluster.get(NAMESPACES, "shop").metadata.annotations and not cluster.failures
    cluster.apply(namespace("shop", **{IP_POOL: "nowhere"}))
    assert "add shop to spec.namespaces" in told(cluster, "shop")


def test_a_full_pool_makes_pods_wait_until_it_grows(cluster: FakeCluster) -> None:
    cluster.apply(*(pod(f"p{n}", "shop") for n in range(5)))
    assert not address(cluster, "p4", "shop") and "pool office of subnet ovn-default has no free IPv4 address" in told(cluster, "p4")
    cluster.apply(pool("office", "10.16.9.1..10.16.9.5", namespaces=["shop"]))
    assert address(cluster, "p4", "shop") == "10.16.9.5"


def test_a_second_pool_of_the_namespace_takes_what_the_first_has_no_room_for(cluster: FakeCluster) -> None:
    cluster.apply(pool("more", "10.16.9.32/30", namespaces=["shop"]), *(pod(f"p{n}", "shop") for n in range(6)))
    assert len({address(cluster, f"p{n}", "shop") for n in range(6)}) == 6
    assert cluster.get(NAMESPACES, "shop").metadata.annotations[IP_POOL] == "more,office"


def test_a_pod_names_a_pool(cluster: FakeCluster) -> None:
    cluster.apply(pool("free", "10.16.8.7"), pod("a", "other", annotations={IP_POOL: "free"}))
    assert address(cluster, "a", "other") == "10.16.8.7"


def test_a_pool_of_a_subnet_that_the_namespace_is_not_bound_to(cluster: FakeCluster) -> None:
    web = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "web"}, "spec": {"cidrBlock": "10.20.0.0/24"}}
    cluster.apply(web, pool("far", "10.20.0.9", subnet="web"), pod("a", "other", annotations={IP_POOL: "far"}))
    assert address(cluster, "a", "other") == "10.20.0.9"
    notes = {IP_POOL: "far", LOGICAL_SWITCH: "ovn-default"}
    cluster.apply(pod("b", "other", annotations=notes), pod("c", "shop", annotations={LOGICAL_SWITCH: "web"}))
    assert "IPPool far is of Subnet web" in told(cluster, "b")
    assert "get addresses of IPPool office of Subnet ovn-default" in told(cluster, "c")


def test_shrinking_is_refused_while_a_pod_has_the_address_and_stays_refused_after_a_restart(cluster: FakeCluster) -> None:
    cluster.apply(pod("a", "shop"), pod("b", "shop"))
    cluster.apply(pool("office", "10.16.9.2", namespaces=["shop"]))
    assert "leaves out 1 addresses that pods have: 10.16.9.1 (pod shop/a)" in told(cluster, "office")
    assert ready(cluster)[0] == "False" and status(cluster)["v4AvailableIPRange"] == "10.16.9.3-10.16.9.4"
    again = cluster.restarted()
    again.apply(pod("c", "shop"))
    assert address(again, "c", "shop") == "10.16.9.3", "the last good state"
    assert ready(again)[0] == "False"
    for name in "ac":
        again.delete(PODS, name, "shop")
    assert ready(again) == ("True", "") and status(again)["v4UsingIPRange"] == "10.16.9.2" and not status(again)["v4AvailableIPRange"]


def test_a_deleted_pool_stays_until_its_last_address_is_given_back(cluster: FakeCluster) -> None:
    cluster.apply(pod("a", "shop"))
    cluster.delete(IP_POOLS, "office")
    assert cluster.get(IP_POOLS, "office") is not None
    again = cluster.restarted()
    assert again.get(IP_POOLS, "office") is not None
    again.apply(pod("b", "shop"))
    assert address(again, "b", "shop").startswith("10.16.0.")
    again.delete(PODS, "a", "shop")
    assert again.get(IP_POOLS, "office") is None
    assert not again.get(NAMESPACES, "shop").metadata.annotations.get(IP_POOL)


def test_the_address_set(cluster: FakeCluster) -> None:
    cluster.apply(pool("off-ice", "10.16.7.1..10.16.7.6", "10.16.7.64/28", enableAddressSet=True))
    row = cluster.rows("Address_Set")["off.ice"]
    assert row["addresses"] == {"10.16.7.1", "10.16.7.2/31", "10.16.7.4/31", "10.16.7.6", "10.16.7.64/28"}
    assert row["external_ids"]["ippool"] == "off-ice"
    cluster.apply(pool("off.ice", "10.16.6.1", enableAddressSet=True))
    assert "the address set off.ice belongs to IPPool off-ice" in told(cluster, "off.ice")
    assert ready(cluster, "off.ice")[0] == "False"
    cluster.apply(pool("off-ice", "10.16.7.1", enableAddressSet=False))
    assert cluster.rows("Address_Set")["off.ice"]["addresses"] == {"10.16.6.1"}


@pytest.mark.parametrize("name", ["nodes-ip4", "distributed.ip6", "ovn-sg-web-associated-v4"])
def test_an_address_set_of_ovnlooms_own_is_refused(cluster: FakeCluster, name: str) -> None:
    before = cluster.rows("Address_Set")
    cluster.apply(pool(name, "10.16.6.1", enableAddressSet=True))
    assert "is an address set of ovnloom's own; give the IPPool another name" in told(cluster, name)
    assert cluster.rows("Address_Set") == before


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"ips": ["10.16.9.300"]}, "'10.16.9.300' is not an address, range or block"),
        ({"ips": ["10.16.9.1..fd00::1"]}, "is not an address, range or block"),
        ({"ips": ["10.16.0.0/15"]}, "10.16.0.0/15 is not in 10.16.0.0/16 of Subnet ovn-default"),
        ({"ips": ["fd00::1"]}, "fd00::1 is not in 10.16.0.0/16"),
        ({"ips": ["x" * 10_000]}, "spec.ips: 'xxx"),
        ({"ips": ['10.16.9.1" || 1 == 1 || "']}, "is not an address, range or block"),
        ({"ips": ["10.16.9.9"] * 1001}, "spec.ips: has 1001 entries; give at most 1000"),
        ({"ips": []}, "spec.ips: is empty"),
        ({"ips": ["", " "]}, "spec.ips: is empty"),
    ],
)
def test_a_slip_is_told_and_the_last_good_state_stays(cluster: FakeCluster, change: dict[str, Any], message: str) -> None:
    cluster.apply({**pool(), "spec": change})
    assert message in told(cluster, "office") and len(told(cluster, "office")) < 300
    assert ready(cluster)[0] == "False"
    for one in (cluster, cluster.restarted()):
        one.apply(pod("a", "shop"))
        assert address(one, "a", "shop") == "10.16.9.1"


@pytest.mark.parametrize(
    ("change", "message"),
    [({"ips": ["oops"]}, "'oops' is not an address"), ({"ips": []}, "is empty"), ({"ipCount": 99}, "cannot stand beside")],
)
def test_a_slip_while_no_controller_runs_keeps_the_last_good_state(cluster: FakeCluster, change: dict[str, Any], message: str) -> None:
    cluster.apply(pod("a", "shop"))
    cluster.put({**pool(), "metadata": {"name": "office", "generation": 2}, "spec": change})
    again = cluster.restarted()
    again.apply(pod("b", "shop"), pod("c", "other"))
    assert address(again, "b", "shop") == "10.16.9.2" and address(again, "c", "other") == "10.16.0.2"
    for now in (again, again.restarted()):
        assert ready(now)[0] == "False" and message in ready(now)[1]
        assert (status(now)["v4UsingIPRange"], status(now)["v4AvailableIPRange"]) == ("10.16.9.1-10.16.9.2", "10.16.9.3-10.16.9.4")
    now.apply({**pool("office", "10.16.9.1..10.16.9.2", ipCount=0), "metadata": {"name": "office", "generation": 3}})
    assert ready(now) == ("True", "") and not status(now)["v4AvailableIPRange"]


def test_a_subnet_that_shrinks_while_no_controller_runs_leaves_the_pool_what_it_has(cluster: FakeCluster) -> None:
    cluster.apply(web("10.20.0.0/24"), pool("wide", "10.20.0.9..10.20.0.200", subnet="web"))
    cluster.put(web("10.20.0.0/25"))
    again = cluster.restarted()
    again.apply(pod("a", annotations={IP_POOL: "wide"}))
    assert address(again, "a") == "10.20.0.9" and "is not in 10.20.0.0/25 of Subnet web" in ready(again, "wide")[1]


def test_what_lies_in_the_subnet_counts(cluster: FakeCluster) -> None:
    """Also if it is a slip, as long as it is clear."""
    listed = ["10.16.9.1..10.16.9.2", "10.99.0.0/24", "10.16.255.250..10.17.0.9", "fd00::1", "10.0.0.0/8"]
    cluster.apply(pool("office", *listed, namespaces=["shop"], enableAddressSet=True), pool("next", "10.16.8.1", "10.99.0.0/24"))
    assert cluster.rows("Address_Set")["office"]["addresses"] == {"10.16.9.1", "10.16.9.2", "10.16.255.250/31", "10.16.255.252/30"}
    assert status(cluster)["v4AvailableIPRange"] == "10.16.9.1-10.16.9.2,10.16.255.250-10.16.255.254"
    state, message = ready(cluster)
    assert state == "True" and "10.99.0.0/24 is not in 10.16.0.0/16 of Subnet ovn-default; what is outside is left out" in message
    assert message.endswith("1 more entries are not in Subnet ovn-default")
    assert "; ".join(dict.fromkeys(failure.message for failure in cluster.failures if failure.key.name == "office")) == message
    assert "spec.ips: 10.99.0.0/24 is not in 10.16.0.0/16" in cluster.ask("admission_warnings", IP_POOLS, "next")[0]
    cluster.apply(pod("a", "shop"))
    assert address(cluster, "a", "shop") == "10.16.9.1"
    assert cluster.restarted().database.transactions == cluster.database.transactions


def test_a_pool_that_grows_into_another_while_no_controller_runs(cluster: FakeCluster) -> None:
    cluster.apply(pool("next", "10.16.9.5..10.16.9.9"))
    cluster.put({**pool("office", "10.16.9.1..10.16.9.6"), "metadata": {"name": "office", "generation": 2}})
    again = cluster.restarted()
    assert ready(again, "next") == ("True", "") and "10.16.9.5 is in IPPool next" in ready(again)[1]
    assert status(again)["v4AvailableIPRange"] == "10.16.9.1-10.16.9.4"


def test_a_refused_pool_stops_no_other(cluster: FakeCluster) -> None:
    cluster.apply(pool("late", "10.16.9.4..10.16.9.9"))
    for generation, ips in enumerate((["10.16.9.1..10.16.9.4", "10.16.9.20"], ["oops"], ["10.16.9.3..10.16.9.5"]), 2):
        cluster.apply({**pool("office", *ips), "metadata": {"name": "office", "generation": generation}})
        assert ready(cluster)[0] == ("False" if ips == ["oops"] else "True") and ready(cluster, "late")[0] == "False"


def counted(name: str, count: int, **spec: Any) -> dict[str, Any]:
    return {**pool(name), "spec": {"subnet": "web", "ips": [], "ipCount": count, **spec}}


def web(cidr: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "web"}, "spec": {"cidrBlock": cidr, **spec}}


def test_a_pool_is_given_as_many_addresses_as_it_asks_for(cluster: FakeCluster) -> None:
    cluster.apply(web("10.20.0.0/24,fd00:20::/64"), counted("few", 3), counted("other", 1))
    first = ["10.20.0.2", "10.20.0.3", "10.20.0.4", "fd00:20::2", "fd00:20::3", "fd00:20::4"]
    assert status(cluster, "few")["ips"] == first and ready(cluster, "few") == ("True", "")
    assert status(cluster, "other")["ips"] == ["10.20.0.5", "fd00:20::5"]
    cluster.apply(pod("a", annotations={LOGICAL_SWITCH: "web"}))
    cluster.apply(counted("few", 4))
    assert address(cluster, "a") == "10.20.0.6,fd00:20::6"
    grown = [*first[:3], "10.20.0.7", *first[3:], "fd00:20::7"]
    assert status(cluster, "few")["ips"] == grown
    again = cluster.restarted()
    assert not again.writes and not again.units
    again.apply(counted("few", 2))
    assert status(again, "few")["ips"] == ["10.20.0.2", "10.20.0.3", "fd00:20::2", "fd00:20::3"]
    again.apply(pod("b", annotations={IP_POOL: "few"}))
    assert address(again, "b") == "10.20.0.2,fd00:20::2"
    again.delete(IP_POOLS, "other")
    again.apply(pool("next", "10.20.0.5", subnet="web"))
    assert ready(again, "next") == ("True", "")


def test_a_pool_that_shrinks_keeps_the_addresses_that_pods_have(cluster: FakeCluster) -> None:
    cluster.apply(web("10.20.0.0/24"), counted("few", 3, enableAddressSet=True))
    cluster.apply(*(pod(name, annotations={IP_POOL: "few"}) for name in "abc"))
    cluster.delete(PODS, "a", "default")
    cluster.apply(counted("few", 2, enableAddressSet=True))
    assert status(cluster, "few")["ips"] == ["10.20.0.3", "10.20.0.4"]
    assert cluster.rows("Address_Set")["few"]["addresses"] == {"10.20.0.3", "10.20.0.4"}
    cluster.apply(counted("few", 1, enableAddressSet=True))
    assert "spec.ipCount: 1 is less than the 2 IPv4 addresses that pods have" in told(cluster, "few")
    for one in (cluster, cluster.restarted()):
        assert status(one, "few")["ips"] == ["10.20.0.3", "10.20.0.4"] and ready(one, "few")[0] == "False"
    one.delete(PODS, "b", "default")
    assert status(one, "few")["ips"] == ["10.20.0.4"] and ready(one, "few") == ("True", "")


def test_a_pool_between_a_list_and_a_number(cluster: FakeCluster) -> None:
    cluster.apply(web("10.20.0.0/24"), counted("few", 2))
    cluster.apply(pool("few", "10.20.0.2", subnet="web", ipCount=0))
    assert not status(cluster, "few")["ips"] and ready(cluster, "few") == ("True", "")
    cluster.apply(pool("theirs", "10.20.0.3", subnet="web"), counted("few", 1))
    assert status(cluster, "few")["ips"] == ["10.20.0.2"]
    cluster.apply(counted("few", 2))
    assert status(cluster, "few")["ips"] == ["10.20.0.2", "10.20.0.4"]
    cluster.apply(pool("few", "10.20.0.128/25", subnet="web", ipCount=0))
    cluster.apply(counted("few", 1))
    assert status(cluster, "few")["ips"] == ["10.20.0.128"]


def test_a_pool_waits_until_its_subnet_has_enough(cluster: FakeCluster) -> None:
    cluster.apply(counted("few", 2))
    assert "there is no Subnet 'web'" in told(cluster, "few")
    cluster.apply(web("10.20.0.0/29"))
    assert status(cluster, "few")["ips"] == ["10.20.0.2", "10.20.0.3"]
    cluster.apply(web("10.20.0.0/30"))
    assert "2 IPv4 addresses are to be in the pool, and Subnet web has 1 for it" in told(cluster, "few")
    assert ready(cluster, "few")[0] == "False" and status(cluster, "few")["ips"] == ["10.20.0.2", "10.20.0.3"]
    again = cluster.restarted()
    again.apply(web("10.20.0.0/29"))
    assert status(again, "few")["ips"] == ["10.20.0.2", "10.20.0.3"] and ready(again, "few") == ("True", "")
    again.apply(*(pod(name, annotations={LOGICAL_SWITCH: "web"}) for name in "abc"))
    again.apply(counted("late", 1))
    assert ready(again, "late")[0] == "False"
    again.delete(PODS, "b", "default")
    assert status(again, "late")["ips"] == ["10.20.0.5"] and ready(again, "late") == ("True", "")


def test_a_pool_that_was_made_while_nobody_looked_takes_nobodys_addresses(cluster: FakeCluster) -> None:
    cluster.apply(web("10.20.0.0/24"), pod("a", annotations={LOGICAL_SWITCH: "web"}))
    for made in counted("few", 1), pool("theirs", "10.20.0.3", subnet="web"):
        cluster.caches[IP_POOLS.resource].upsert(msgspec.convert(made, IpPool))
    again = cluster.restarted()
    assert status(again, "few")["ips"] == ["10.20.0.4"] and ready(again, "theirs") == ("True", "")


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"ipCount": 33}, "spec.ipCount: 33 is out of range; choose 1 to 32"),
        ({"ipCount": -1}, "spec.ipCount: -1 is out of range"),
        ({"ipCount": 1, "ips": ["10.20.0.9"]}, "spec.ipCount: cannot stand beside spec.ips"),
    ],
)
def test_a_number_that_cannot_be(cluster: FakeCluster, change: dict[str, Any], message: str) -> None:
    cluster.apply(web("10.20.0.0/24"), {**pool("few"), "spec": {"subnet": "web", **change}})
    assert message in told(cluster, "few") and ready(cluster, "few")[0] == "False"


def test_two_pools_with_an_address_in_common(cluster: FakeCluster) -> None:
    cluster.apply(pool("late", "10.16.9.4..10.16.9.9"))
    assert "shares addresses with pool office" in told(cluster, "late") and ready(cluster, "late")[0] == "False"
    assert "spec.ips: 10.16.9.4 is in IPPool office, too; take it out of one" in cluster.ask("admission_warnings", IP_POOLS, "late")
    again = cluster.restarted()
    assert ready(again, "late")[0] == "False" and ready(again)[0] == "True"
    again.apply(pool("office", "10.16.9.1..10.16.9.3"))
    assert ready(again, "late") == ("True", "")


def test_a_pool_that_grows_into_another_keeps_what_it_had(cluster: FakeCluster) -> None:
    cluster.apply(pool("next", "10.16.9.5..10.16.9.9"), pod("a", "shop"))
    cluster.apply(pool("office", "10.16.9.1..10.16.9.6", namespaces=["shop"]))
    for one in (cluster, cluster.restarted()):
        assert ready(one)[0] == "False" and ready(one, "next")[0] == "True"
        assert status(one)["v4AvailableIPRange"] == "10.16.9.2-10.16.9.4"
    one.apply(pod("b", "shop"), pool("next", "10.16.9.7"))
    assert address(one, "b", "shop") == "10.16.9.2" and ready(one) == ("True", "")
    assert status(one)["v4AvailableIPRange"] == "10.16.9.3-10.16.9.6"


def test_a_pool_before_its_subnet(cluster: FakeCluster) -> None:
    cluster.apply(pool("early", "10.20.0.9", subnet="web", namespaces=["other"]), pod("a", "other", annotations={IP_POOL: "early"}))
    assert "there is no Subnet 'web'" in told(cluster, "early") and not address(cluster, "a", "other")
    spec = {"cidrBlock": "10.20.0.0/24", "namespaces": ["other"]}
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "web"}, "spec": spec})
    assert address(cluster, "a", "other") == "10.20.0.9" and ready(cluster, "early") == ("True", "")


@pytest.mark.parametrize("asked", ["nowhere", "x" * 10_000, "office || 1", "10.16.9.300"])
def test_a_pod_that_names_what_is_not_there_waits_and_hears_why(cluster: FakeCluster, asked: str) -> None:
    cluster.apply(pod("a", "other", annotations={IP_POOL: asked}))
    assert not address(cluster, "a", "other") and IP_POOL in told(cluster, "a") and len(told(cluster, "a")) < 300


def test_a_namespaces_annotation_is_ours(cluster: FakeCluster) -> None:
    cluster.apply(namespace("other", **{IP_POOL: "office"}), pod("a", "other"))
    assert "add other to spec.namespaces of the IPPool" in told(cluster, "other")
    assert not cluster.get(NAMESPACES, "other").metadata.annotations.get(IP_POOL)
    assert address(cluster, "a", "other") == "10.16.0.2"


def test_tenants_do_not_take_addresses_of_others_pools(cluster: FakeCluster) -> None:
    cluster.apply(
        pod("named", "other", annotations={IP_POOL: "office"}),
        pod("asked", "other", annotations={IP_ADDRESS: "10.16.9.3"}),
        pod("listed", "other", annotations={IP_POOL: "10.16.9.3,10.16.0.9"}),
        pod("out", "shop", annotations={IP_ADDRESS: "10.16.0.9"}),
        pod("in", "shop", annotations={IP_ADDRESS: "10.16.9.3"}),
    )
    assert "IPPool office is for other Namespaces" in told(cluster, "named")
    assert "10.16.9.3 is of IPPool office, which is for other Namespaces" in told(cluster, "asked")
    assert "which is for other Namespaces" in told(cluster, "listed")
    assert "10.16.0.9 is not in IPPool office" in told(cluster, "out")
    shared = "ovn.kubernetes.io/port_vips"
    cluster.apply(pod("shares", "other", annotations={shared: "10.16.9.3,10.16.0.77"}))
    cluster.apply(pod("own", "shop", annotations={shared: "10.16.9.4,10.16.0.78"}))
    allowed = [str(cluster.rows("Logical_Switch_Port")[port]["port_security"]) for port in ("shares.other", "own.shop")]
    assert ["10.16.9.3" in allowed[0], "10.16.0.77" in allowed[0]] == [False, True]
    assert "'10.16.9.3' is left out: it is of pool office, which is for other Namespaces" in told(cluster, "shares")
    assert ["10.16.9.4" in allowed[1], "10.16.0.78" in allowed[1]] == [True, False]
    assert "'10.16.0.78' is left out: it is not in pool office, of which the pods of Namespace shop get" in told(cluster, "own")
    ports = cluster.rows("Logical_Switch_Port").keys() & {"named.other", "asked.other", "listed.other", "out.shop", "in.shop"}
    assert ports == {"in.shop"}


def test_both_families() -> None:
    cluster = default_cluster()
    spec = {"cidrBlock": "10.20.0.0/24,fd20::/120", "namespaces": ["shop"]}
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "web"}, "spec": spec}, namespace("shop"))
    cluster.apply(pool("both", "10.20.0.9", "fd20::9", subnet="web", namespaces=["shop"]), pod("a", "shop"))
    assert address(cluster, "a", "shop") == "10.20.0.9,fd20::9"
    cluster.apply(pool("four", "10.20.0.12", subnet="web"), pod("b", "shop", annotations={IP_POOL: "four", IP_FAMILY: "ipv4"}))
    assert "spec.ips: has no IPv6 addresses, and Subnet web has both families" in cluster.ask("admission_warnings", IP_POOLS, "four")[0]
    cluster.apply(pool("spaced", "10.20.0.10", "fd20::a .. fd20::c", subnet="web"))
    assert not cluster.ask("admission_warnings", IP_POOLS, "both") and not cluster.ask("admission_warnings", IP_POOLS, "spaced")
    assert address(cluster, "b", "shop") == "10.20.0.12"


@pytest.mark.parametrize(
    ("space", "asked", "words"),
    [
        ("other", "10.99.0.5", "10.99.0.5 is not an address of subnet ovn-default (10.16.0.0/16); choose one inside it"),
        ("shop", "10.99.0.5", "10.99.0.5 is not an address of subnet ovn-default (10.16.0.0/16); choose one inside it"),
        (
            "shop",
            "10.16.0.9",
            "10.16.0.9 is not in IPPool office, of which the pods of Namespace shop get their addresses; choose one of it",
        ),
    ],
)
def test_kubectl_says_of_an_address_outside_what_the_event_says(cluster: FakeCluster, space: str, asked: str, words: str) -> None:
    cluster.apply(pod("web", space, annotations={IP_ADDRESS: asked}))
    try:
        [message] = cluster.ask("admission_warnings", PODS, "web", space)
    except Invalid as invalid:
        message = str(invalid)
    assert message == f"annotation {IP_ADDRESS}: {words}"
    assert told(cluster, "web").startswith(message)


def test_restored_pools_get_the_addresses_that_were_chosen_for_them(cluster: FakeCluster) -> None:
    backup = {}
    for name in ("first", "second"):
        counted = pool(name) | {"spec": {"subnet": "ovn-default", "ipCount": 2}}
        cluster.apply(counted)
        backup[name] = exported(counted | {"metadata": plain(cluster.get(IP_POOLS, name))["metadata"]})
    empty = default_cluster()
    for name in reversed(backup):
        empty.apply(backup[name])
        assert status(empty, name)["ips"] == status(cluster, name)["ips"]

    backup["first"]["metadata"]["name"] = "copy"
    empty.apply(backup["first"])
    assert ready(empty, "copy") == ("True", "")
