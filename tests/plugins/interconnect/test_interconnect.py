"""The ConfigMaps in, rows and messages out. ``tests/functional/interconnect`` has the real ovn-ic and packets."""

from __future__ import annotations

import asyncio
import json
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec
import pytest

from ovnloom.core.ovn.ops import Delete, Insert, Mutate, Ref, Update
from ovnloom.plugins.gateway import dead_gateways
from ovnloom.plugins.interconnect import link, shared
from ovnloom.plugins.interconnect.agent import InterconnectAgent
from ovnloom.plugins.interconnect.model import Membership, RemotePort, Status
from ovnloom.plugins.interconnect.plugin import InterconnectPlugin
from ovnloom.plugins.interconnect.settings import InterconnectConfig
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import CONFIG_MAPS, NODES, PODS, SUBNETS, ClusterConfig, net
from ovnloom.sdk.names import CHASSIS, IC_GATEWAY_LABEL, REMOTE_TUNNELS
from ovnloom.sdk.node import NftSet, OvsExternalId
from ovnloom.sdk.testing import FakeCluster, cluster_with, node, pod
from tests.cli.test_trace import traced
from tests.copies import built_once
from tests.plugins.subnet.test_live_migration import PORT, Machine
from tests.plugins.vpc.objects import manifest

GLOBAL, SWITCH, REMOTE = (f"00000000-0000-4000-8000-00000000000{number}" for number in (1, 2, 3))
HOP = "169.254.100.2"
DATA = {"enable-ic": "true", "az-name": "az1", "ic-db-host": "192.0.2.1", "gw-nodes": "n2,n3", "auto-route": "true"}


def config_map(name: str, data: dict[str, str]) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "kube-system"}, "data": data}


def config(**changes: str) -> dict[str, Any]:
    return config_map("ovn-ic-config", DATA | {key.replace("_", "-"): value for key, value in changes.items()})


def status(*routes: tuple[str, str], chassis: str = "far") -> dict[str, Any]:
    port = {"zone": "az2", "name": "ts-az2", "mac": "02:00:00:00:00:02", "addresses": [HOP]}
    content = {
        "membership": {"zone": "az1", "hosts": ["192.0.2.1"]},
        "switches": [{"name": "ts", "addresses": ["169.254.100.1/24"], "ports": [port]}],
        "routes": [{"zone": zone, "block": block, "nextHops": [HOP]} for zone, block in routes],
        "gateways": [{"zone": "az2", "node": "n2", "chassis": chassis, "addresses": ["198.51.100.2"]}],
    }
    return config_map("ovn-ic-status", {"status": json.dumps(content)})


@built_once
def joined(plugin: Any = InterconnectPlugin) -> FakeCluster:
    cluster = cluster_with(plugin)
    cluster.external_write(  # as ovn-northd and ovn-ic do
        Insert("NB_Global", GLOBAL, {}),
        Insert("Logical_Switch_Port", REMOTE, {"name": "ts-az2", "type": "remote"}),
        Insert("Logical_Switch", SWITCH, {"name": "ts", "other_config": {"interconn-ts": "ts"}, "ports": (Ref(REMOTE),)}),
    )
    cluster.apply(*(node(f"n{number}", f"192.0.2.{number}", annotations={CHASSIS: f"c{number}"}) for number in (2, 3)))
    cluster.apply(config(), status(("az2", "10.17.0.0/16")))
    assert not cluster.failures
    return cluster


def learned(cluster: FakeCluster) -> set[str]:
    return {key.rpartition(" ")[2] for key in cluster.rows("Logical_Router_Policy") if "|29500|" in key}


def gateways(cluster: FakeCluster) -> dict[Any, Any]:
    return {row["chassis_name"]: row["priority"] for row in cluster.rows("Gateway_Chassis").values()}


def labelled(cluster: FakeCluster) -> set[str]:
    return {name for name in ("n1", "n2", "n3") if IC_GATEWAY_LABEL in cluster.get(NODES, name).metadata.labels}


def told(cluster: FakeCluster) -> str:
    return "\n".join(failure.message for failure in cluster.failures)


@pytest.mark.parametrize(
    ("block", "reason"),
    [
        ("10.16.0.0/16", "it overlaps 10.16.0.0/16 of Subnet ovn-default in this cluster"),
        ("10.16.4.0/24", "it overlaps 10.16.0.0/16 of Subnet ovn-default"),
        ("0.0.0.0/0", "it overlaps"),
        ("100.64.0.0/24", "of Subnet join"),
        ("10.96.0.0/24", "of the Services"),
        ("192.0.2.0/24", "192.0.2.1/32 of node n1"),
        ("224.0.0.0/24", "multicast"),
        ("10.17.1.0/24", "it overlaps 10.17.0.0/16 of cluster az2, which was there first"),
    ],
)
def test_a_conflicting_block_gets_no_route(block: str, reason: str) -> None:
    cluster = joined()
    cluster.apply(status(("az2", "10.17.0.0/16"), ("az3", block)))
    assert learned(cluster) == {"10.17.0.0/16"}
    assert f"there is no route to {block} of cluster az3" in told(cluster) and reason in told(cluster)


def test_a_new_subnet_wins_as_long_as_it_exists() -> None:
    cluster = joined()
    cluster.apply(manifest("Subnet", "new", cidrBlock="10.17.3.0/24"))
    assert not learned(cluster)
    cluster.delete(SUBNETS, "new")
    assert learned(cluster) == {"10.17.0.0/16"}


def test_remote_blocks_limit_what_is_learned() -> None:
    cluster = joined(InterconnectPlugin(InterconnectConfig(remote_blocks=("10.0.0.0/8",)), ClusterConfig()))
    cluster.apply(status(("az2", "10.17.0.0/16"), ("az2", "203.0.113.0/24")))
    assert learned(cluster) == {"10.17.0.0/16"} and "outside the setting remoteBlocks" in told(cluster)


def test_what_is_not_advertised() -> None:
    cluster = joined()
    routes = {"10.60.0.0/24": "10.0.9.2", "10.61.0.0/24": "10.16.0.9", "10.62.0.0/24": HOP}  # to a peer, behind a Pod, to a cluster
    cluster.apply(
        manifest("Subnet", "hidden", cidrBlock="10.50.0.0/24", disableInterConnection=True),
        manifest("Vpc", "peer", vpcPeerings=[{"remoteVpc": "ovn-cluster", "localConnectIP": "10.0.9.2/30"}]),
        manifest("Subnet", "same", vpc="peer", cidrBlock="10.60.0.0/24"),
        manifest(
            "Vpc",
            "ovn-cluster",
            vpcPeerings=[{"remoteVpc": "peer", "localConnectIP": "10.0.9.1/30"}],
            staticRoutes=[{"cidr": block, "nextHopIP": hop} for block, hop in routes.items()],
        ),
    )
    options: Any = cluster.rows("NB_Global")["."]["options"]
    expected = {"10.0.9.0/30", "10.50.0.0/24", "10.60.0.0/24", "10.62.0.0/24", "100.64.0.0/16", "240.0.0.0/4", "100::/64"}
    assert set(options["ic-route-denylist"].split(",")) == expected
    assert "ignores the route" not in str(cluster.review(manifest("Vpc", "ovn-cluster")).warnings)


@pytest.mark.parametrize(("block", "owner"), [("10.60.0.0/25", "Subnet same of Vpc peer"), ("10.0.9.2/32", "a peering of Vpc ovn-cluster")])
def test_another_cluster_cannot_take_the_traffic_to_a_peered_vpc(block: str, owner: str) -> None:
    cluster = joined()
    cluster.apply(
        manifest("Vpc", "peer", vpcPeerings=[{"remoteVpc": "ovn-cluster", "localConnectIP": "10.0.9.2/30"}]),
        manifest("Subnet", "same", vpc="peer", cidrBlock="10.60.0.0/24"),
        manifest("Subnet", "unrouted", vpc="peer", cidrBlock="10.17.0.0/24"),
        manifest(
            "Vpc",
            "ovn-cluster",
            vpcPeerings=[{"remoteVpc": "peer", "localConnectIP": "10.0.9.1/30"}],
            staticRoutes=[{"cidr": "10.60.0.0/16", "nextHopIP": "10.0.9.2"}],
        ),
        status(("az2", "10.17.0.0/16"), ("az2", "10.60.1.0/24"), ("az2", block)),
    )
    assert learned(cluster) == {"10.17.0.0/16", "10.60.1.0/24"} and owner in told(cluster)


def test_two_gateways_with_one_chassis_name_count_once() -> None:
    cluster = joined()
    cluster.apply(node("n3", "192.0.2.3", annotations={CHASSIS: "c2"}), status(("az2", "10.18.0.0/16")))
    assert gateways(cluster) == {"c2": 100} and learned(cluster) == {"10.18.0.0/16"}


def test_gateways_follow_the_setting_and_go_with_it() -> None:
    cluster = joined()
    assert gateways(cluster) == {"c2": 100, "c3": 99} and labelled(cluster) == {"n2", "n3"}
    assert OvsExternalId("ovn-is-interconn", "true", temporary=True) in cluster.node_state(InterconnectAgent, "n2")
    cluster.apply(config(gw_nodes="n3"))
    assert gateways(cluster) == {"c3": 100} and labelled(cluster) == {"n3"}
    on_node = cluster.node_state(InterconnectAgent, "n2")
    assert on_node == [OvsExternalId("ovn-is-interconn", "false", temporary=True), NftSet("tunnels4", 4, frozenset(["198.51.100.2/32"]))]
    cluster.apply(config(enable_ic="false"))
    assert not gateways(cluster) and not labelled(cluster) and not cluster.rows("Logical_Router_Policy", InterconnectPlugin)
    assert not cluster.rows("NB_Global")["."]["options"] and REMOTE_TUNNELS not in cluster.get(SUBNETS, "join").metadata.annotations


def test_the_controller_helps_two_gateways_without_a_third_node() -> None:
    cluster = joined()
    assert not dead_gateways._needed(cluster.engine.rendering.view())
    cluster.delete(NODES, "n1")
    assert dead_gateways._needed(cluster.engine.rendering.view())


def test_a_config_map_that_went_while_no_controller_ran() -> None:
    cluster = joined()
    cluster.remove(CONFIG_MAPS, "ovn-ic-config", "kube-system")
    cluster = cluster.restarted()
    assert not gateways(cluster) and not labelled(cluster) and not learned(cluster)
    assert REMOTE_TUNNELS not in cluster.get(SUBNETS, "join").metadata.annotations


def test_what_ovn_ic_writes_stays() -> None:
    cluster = joined()
    cluster.external_write(
        Mutate("Logical_Switch_Port", cluster.rows("Logical_Switch_Port")["ts-az1"].uuid, "options", {"requested-tnl-key": "2"})
    )
    cluster.settle()
    cluster = cluster.restarted()
    ports = cluster.rows("Logical_Switch_Port")
    assert ports["ts-az1"]["options"] == {"router-port": "az1-ts", "requested-tnl-key": "2"}
    assert "ts-az2" in ports and "ts" in cluster.rows("Logical_Switch") and not cluster.writes and not cluster.failures


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (config(enable_ic="True"), "data.enable-ic: 'True' is neither"),
        (config(auto_route="1"), "data.auto-route: '1' is neither"),
        (config(az_name=""), "data.az-name: '' is not a valid cluster name"),
        (config(ic_db_host=" , "), "data.ic-db-host: is empty"),
        (config(ic_db_host="192.0.2.300"), "'192.0.2.300' is not an IP address"),
        (config(ic_db_host="192.0.2.1,db..example"), "'db..example' is not an IP address"),  # the resolver raises no OSError for these two
        (config(ic_db_host="a" * 64 + ".example"), "is not an IP address"),
        (config(ic_sb_port="66460"), "data.ic-sb-port: '66460' is not a port number"),
        (config(gw_nodes=""), "data.gw-nodes: is empty"),
        (config(gw_nodes="n2;n3"), "'n2;n3' is not the name of a node"),
        (config(gw_nodes="n9"), "there is no Node 'n9'"),
        (config(gw_nodes=",".join(f"n{number}" for number in range(17))), "list at most 16"),
        (config_map("ovn-ic-status", {"status": "{"}), "ovn-ic-status cannot be read"),
        (status(("az2", "10.17.0.0/16"), chassis="c2"), "node n2 has the same chassis name as gateway n2 of cluster az2"),
    ],
)
def test_after_a_mistake_the_last_good_state_stays(change: dict[str, Any], message: str) -> None:
    cluster = joined()
    cluster.apply(change)
    assert message in told(cluster)
    for one in (cluster, cluster.restarted()):
        assert learned(one) == {"10.17.0.0/16"} and gateways(one) == {"c2": 100, "c3": 99} and labelled(one) == {"n2", "n3"}


def test_with_vxlan_the_config_map_is_refused() -> None:
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, InterconnectPlugin, cluster=ClusterConfig(tunnel_type="vxlan"))
    cluster.apply(node("n1", "192.0.2.1"), node("n2", "192.0.2.2", annotations={CHASSIS: "c2"}), node("n3", "192.0.2.3"), config())
    assert "clusters are joined by Geneve only" in told(cluster) and not labelled(cluster)


def test_a_port_on_two_nodes_names_their_chassis_while_the_cluster_is_joined() -> None:
    cluster = joined()
    machine = Machine(cluster)
    machine.start("n2")

    def requested() -> str:
        options: Any = cluster.rows("Logical_Switch_Port")[PORT]["options"]
        return str(options["requested-chassis"])

    assert requested() == "n2"
    machine.schedule("n3")
    assert requested() == "c2,c3"
    cluster.apply(config(enable_ic="false"))
    assert requested() == "n2,n3"
    cluster.apply(config())
    assert requested() == "c2,c3"
    for change in (config(), config(auto_route="yes")):
        cluster.apply(change)
        before = cluster.database.transactions
        assert cluster.restarted().database.transactions == before


def test_trace_and_explain_at_the_border() -> None:
    cluster = joined()
    cluster.apply(manifest("Subnet", "hidden", cidrBlock="10.50.0.0/24", disableInterConnection=True, namespaces=["shop"]))
    cluster.apply("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}", pod("web"), pod("db", "shop"))
    out = traced(cluster, "default/web", "10.17.0.9").desired
    assert out.verdict.passes and out.port == "ts-az2" and "leaves the cluster for another one" in out.steps[-1].note
    back = traced(cluster, "10.17.0.9", "default/web")
    assert back.packet.inport == "ts-az2" and back.desired.verdict.passes and back.desired.port == "web.default"
    assert not traced(cluster, "10.17.0.9", "shop/db").desired.verdict.passes
    assert "it has routes to 10.17.0.0/16 (az2)" in str(cluster.ask("explain", PODS, "web", "default"))
    assert "not advertised to other clusters: it has disableInterConnection" in str(cluster.ask("explain", PODS, "db", "shop"))

    cluster.apply(config(auto_route="false"))
    assert traced(cluster, "default/web", "10.17.0.9").desired.port == "node-n1"
    cluster.apply(manifest("Vpc", "ovn-cluster", staticRoutes=[{"cidr": "10.17.0.0/16", "nextHopIP": HOP}]))
    assert traced(cluster, "default/web", "10.17.0.9").desired.port == "ts-az2"
    cluster.apply(config(auto_route="yes"))
    assert "ovn-ic-config is not applied: data.auto-route" in str(cluster.ask("explain", PODS, "web", "default"))


def test_of_two_clusters_with_one_address_one_moves() -> None:
    block, ports = net.network("169.254.100.0/30"), [RemotePort(zone, f"ts-{zone}", "", ("169.254.100.1",)) for zone in "ab"]
    assert [shared.own_address(block, zone, ports, ()) for zone in "ab"] == ["169.254.100.1/30", "169.254.100.2/30"]
    with pytest.raises(ValueError, match="has no free address"):
        shared.own_address(block, "c", [ports[0], RemotePort("b", "ts-b", "", ("169.254.100.2",))], ())


def test_rows_of_other_clusters_are_checked_and_older_routes_stay_first() -> None:
    def read(before: Status, *routes: tuple[str, str]) -> Status:
        route = {"transit_switch": "ts", "availability_zone": "z", "route_table": ""}
        port = {
            "logical_port": "ts-az2",
            "transit_switch": "ts",
            "availability_zone": "z",
            "address": f"02:00:00:00:00:02 {HOP}/24 10.16.0.5/16",
        }
        tables: Any = {
            "Transit_Switch": {
                "1": {"name": "ts", "external_ids": {"subnet": "169.254.100.0/24"}},
                "2": {"name": "bare", "external_ids": {}},
            },
            "Availability_Zone": {"z": {"name": "az2"}},
            "Port_Binding": {"p": port},
            "Route": {prefix: {**route, "ip_prefix": prefix, "nexthop": hop} for prefix, hop in routes},
            "Gateway": {},
            "Encap": {},
        }
        return shared.status_of(tables, Membership("az1", ("192.0.2.1",)), before)

    first = read(Status(), ("10.30.0.1/24", HOP), ("1 || 1", HOP), ("10.31.0.0/24", "10.16.0.5"), ("fd00::/64", HOP))
    assert [route.block for route in first.routes] == ["10.30.0.0/24"] and "'bare' is not used: it has no addresses" in first.problems[0]
    assert [route.block for route in read(first, ("10.20.0.0/24", HOP), ("10.30.0.1/24", HOP)).routes] == ["10.30.0.0/24", "10.20.0.0/24"]


def test_a_flood_of_rows_neither_bursts_the_status_nor_displaces_a_known_cluster() -> None:
    tables: Any = {table: {} for table in ("Port_Binding", "Route", "Gateway", "Encap")}
    tables["Transit_Switch"] = {"1": {"name": "ts", "external_ids": {"subnet": "169.254.100.0/24"}}}
    tables["Availability_Zone"] = {zone: {"name": zone} for zone in ("known", "flood")}

    def add(zone: str, name: str, hop: str, block: str) -> None:
        owner = {"availability_zone": zone, "transit_switch": "ts"}
        tables["Port_Binding"][name] = {**owner, "logical_port": name, "address": f"02:00:00:00:00:02 {hop}/24"}
        tables["Route"][name] = {**owner, "route_table": "", "ip_prefix": block, "nexthop": hop}
        tables["Gateway"][name] = {**owner, "name": name, "hostname": name}
        tables["Encap"][name] = {"gateway_name": name, "ip": "198.51.100.2"}

    membership = Membership("az1", ("192.0.2.1",))
    add("known", "known", HOP, "10.17.0.0/16")
    before = shared.status_of(tables, membership, Status())
    for number in range(1500):
        add("flood", f"{number:0250}", "169.254.100.3", f"10.18.{number // 256}.{number % 256}/32")
    after = shared.status_of(tables, membership, before)
    assert len(msgspec.json.format(msgspec.json.encode(after), indent=0)) < 1 << 20, "the limit of a ConfigMap"
    assert before.routes[0] in after.routes and before.gateways[0] in after.gateways
    assert before.switches[0].ports[0] in after.switches[0].ports
    assert "gateways of cluster flood" in str(after.problems)
    assert shared.status_of(tables, membership, after) == after


async def test_an_ovn_ic_that_keeps_exiting_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(link, "delay", lambda *_, **__: 0)
    changed = asyncio.Event()
    local = link.LocalOvn("unix:nb", "unix:sb", None, tmp_path, ovn_ic=("false",))
    failing = link.Link(Membership("az1", ("127.0.0.1",)), None, local, changed.set)
    failing.start_ovn_ic()
    task = asyncio.create_task(failing._supervise_ovn_ic())
    try:
        await asyncio.wait_for(changed.wait(), 20)
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task
    assert "ovn-ic keeps exiting" in failing.problems["ovn-ic"]


def test_the_port_returns_with_its_switch_and_options_are_repaired() -> None:
    cluster = joined()
    cluster.external_write(Delete("Logical_Switch", SWITCH), Update("NB_Global", GLOBAL, {"options": {}}))
    cluster.settle()
    assert "ts-az1" not in cluster.rows("Logical_Switch_Port")
    cluster.external_write(Insert("Logical_Switch", SWITCH[:-1] + "9", {"name": "ts"}))
    cluster.settle()
    assert "ts-az1" in cluster.rows("Logical_Switch_Port")
    assert "ic-route-adv" in str(cluster.rows("NB_Global")["."]["options"])
