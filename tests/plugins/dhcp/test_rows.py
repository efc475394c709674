"""What Subnets and pods become, and what their authors hear."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.sdk import NODES, PODS, SUBNETS
from ovnloom.sdk.names import ANNOTATION, POD_MTU, TUNNEL_ADDRESSES
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import default_cluster


def subnet(name: str = "blue", **spec: Any) -> dict[str, Any]:
    spec = {"cidrBlock": "10.20.0.0/24,fd00:20::/64", "namespaces": ["team"], "enableDHCP": True, **spec}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}


def asking(name: str = "own", **options: str) -> dict[str, object]:
    return pod(name, "team", annotations={f"{ANNOTATION}dhcp-{family}-options": text for family, text in options.items()})


def told(cluster: FakeCluster, port: str) -> tuple[dict[str, str], dict[str, str]]:
    """The options that count for *port*, of each family."""
    options, row = {row.uuid: row["options"] for row in cluster.rows("DHCP_Options").values()}, cluster.rows("Logical_Switch_Port")[port]
    v4, v6 = ([options[uuid] for uuid in row[column]] for column in ("dhcpv4_options", "dhcpv6_options"))
    return dict(*v4), dict(*v6)


def test_pods_of_a_subnet_are_answered() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(dhcpV4Options="dns_server=10.96.0.10;10.96.0.11,lease_time=60", mtu=1300), pod("web", "team"), pod("other"))
    rows = cluster.rows("DHCP_Options")
    assert set(rows) == {"blue||10.20.0.0/24", "blue||fd00:20::/64"}
    ids = {key: value for key, value in rows["blue||10.20.0.0/24"]["external_ids"].items() if key != "ovnloom"}
    assert ids == {"ls": "blue", "protocol": "IPv4", "vendor": "kube-ovn"}
    v4, v6 = told(cluster, "web.team")
    mac = v4.pop("server_mac")
    wanted = {
        "lease_time": "60",
        "router": "10.20.0.1",
        "server_id": "169.254.0.254",
        "mtu": "1300",
        "dns_server": "{10.96.0.10,10.96.0.11}",
    }
    assert v4 == wanted and v6 == {"server_id": mac}
    assert told(cluster, "other.default") == ({}, {})
    assert cluster.restarted().database.transactions == cluster.database.transactions


def test_tunnels_over_ipv6_leave_less() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(), pod("web", "team"), asking(v4="lease_time=60"))
    assert {told(cluster, port)[0]["mtu"] for port in ("web.team", "own.team")} == {"1400"}
    cluster.apply(node("n1", annotations={TUNNEL_ADDRESSES: "fd00::1"}))
    assert {told(cluster, port)[0]["mtu"] for port in ("web.team", "own.team")} == {"1380"}


def test_a_lease_has_the_mtu_of_the_network_interfaces() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(), pod("web", "team"), asking(v4="lease_time=60"), node("n1", annotations={POD_MTU: "8900"}))
    assert {told(cluster, port)[0]["mtu"] for port in ("web.team", "own.team")} == {"8900"}
    cluster.apply(node("n2", annotations={POD_MTU: "1400"}), node("n3", annotations={POD_MTU: "7"}))
    assert [told(cluster, port)[0]["mtu"] for port in ("web.team", "own.team")] == ["1400", "8900"]
    cluster.delete(NODES, "n2")
    assert told(cluster, "web.team")[0]["mtu"] == "8900"
    cluster.apply(subnet(mtu=1300))
    assert {told(cluster, port)[0]["mtu"] for port in ("web.team", "own.team")} == {"1300"}


def test_it_is_switched_on_and_off_while_pods_run() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(enableDHCP=False), pod("web", "team"))
    assert told(cluster, "web.team") == ({}, {}) and not cluster.rows("DHCP_Options")
    cluster.apply(subnet())
    assert told(cluster, "web.team")[0]["mtu"] == "1400"
    cluster.apply(subnet(enableDHCP=False))
    assert told(cluster, "web.team") == ({}, {}) and not cluster.rows("DHCP_Options")


def test_a_pod_has_options_of_its_own_in_any_subnet() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(enableDHCP=False), asking(v4="lease_time=60"), pod("web", "team"))
    assert [dict(row["external_ids"])["port"] for row in cluster.rows("DHCP_Options").values()] == ["own.team"]
    v4, v6 = told(cluster, "own.team")
    assert (v4["lease_time"], v4["router"], v6) == ("60", "10.20.0.1", {})
    cluster.apply(subnet(dhcpV4Options="dns_server=10.96.0.10"))
    v4, v6 = told(cluster, "own.team")
    assert "dns_server" not in v4 and v4["lease_time"] == "60" and v6  # the other family is the Subnet's
    cluster.apply(asking(v4=""))
    assert told(cluster, "own.team")[0]["dns_server"] == "10.96.0.10"
    assert set(cluster.rows("DHCP_Options")) == {"blue||10.20.0.0/24", "blue||fd00:20::/64"}
    cluster.apply(asking(v4="lease_time=70"))
    cluster.delete(PODS, "own", "team")
    assert set(cluster.rows("DHCP_Options")) == {"blue||10.20.0.0/24", "blue||fd00:20::/64"}


def test_a_subnet_names_its_rows() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(), subnet("green", cidrBlock="10.21.0.0/24", enableDHCP=False))
    uuids = [str(cluster.rows("DHCP_Options")[f"blue||{block}"].uuid) for block in ("10.20.0.0/24", "fd00:20::/64")]
    told_now = msgspec.json.decode(cluster.get(SUBNETS, "blue").status)
    assert [told_now["dhcpV4OptionsUUID"], told_now["dhcpV6OptionsUUID"]] == uuids
    assert "dhcpV4OptionsUUID" not in msgspec.json.decode(cluster.get(SUBNETS, "green").status)
    assert not cluster.restarted().writes
    cluster.apply(subnet(enableDHCP=False))
    assert not msgspec.json.decode(cluster.get(SUBNETS, "blue").status)["dhcpV4OptionsUUID"]


def test_a_subnet_becomes_dual_stack_while_pods_run() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(cidrBlock="10.20.0.0/24"), pod("old", "team"))
    cluster.apply(subnet(), pod("new", "team"))
    assert told(cluster, "old.team")[0] and not told(cluster, "old.team")[1]
    assert all(told(cluster, "new.team"))


def test_the_router_advertises_itself() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(enableDHCP=False, enableIPv6RA=True))
    port = "ovn-cluster-blue"
    by_default = {"address_mode": "dhcpv6_stateful", "max_interval": "30", "min_interval": "5", "send_periodic": "true"}
    assert cluster.rows("Logical_Router_Port")[port]["ipv6_ra_configs"] == by_default
    cluster.apply(subnet(enableDHCP=False, enableIPv6RA=True, ipv6RAConfigs="address_mode=slaac"))
    assert cluster.rows("Logical_Router_Port")[port]["ipv6_ra_configs"] == {"address_mode": "slaac"}
    cluster.apply(subnet(enableDHCP=False, enableIPv6RA=False))
    assert cluster.rows("Logical_Router_Port")[port]["ipv6_ra_configs"] == {}


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        (
            {"dhcpV4Options": "mtu=big,lease_time=60"},
            "spec.dhcpV4Options: mtu='big' is not possible; write a whole number from 68 to 65535",
        ),
        ({"dhcpV4Options": "lease_time=60,mut=1400"}, "spec.dhcpV4Options: 'mut' is unknown; did you mean mtu?"),
        ({"dhcpV4Options": "lease_time=60,dns_server=fd00::1"}, "write an IPv4 address like 10.0.0.5, or several like 10.0.0.5;10.0.0.6"),
        ({"dhcpV4Options": "lease_time=60,lease"}, "'lease' is no option; write it like server_id=…"),
        ({"dhcpV4Options": "lease_time=60,router=1.2.3.4); drop; ("}, "router='1.2.3.4); drop; ('"),
        ({"dhcpV4Options": "lease_time=60", "dhcpV6Options": "x" * 10_000}, "spec.dhcpV6Options: has 10000 characters"),
    ],
)
def test_a_wrong_option_is_left_out_and_told(spec: dict[str, Any], words: str) -> None:
    cluster = default_cluster()
    cluster.apply(subnet(**spec), pod("web", "team"))
    assert [f.message for f in cluster.failures if words in f.message]
    assert all(len(f.message) < 700 for f in cluster.failures)
    v4 = told(cluster, "web.team")[0]
    assert (v4["lease_time"], v4["router"], v4["mtu"]) == ("60", "10.20.0.1", "1400")


def test_a_pod_with_a_wrong_option_has_its_network() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(), asking(v4='lease_time=60,hostname=x" || 1', v6="dns_server=10.0.0.1"))
    messages = {f.message for f in cluster.failures}
    assert len(messages) == 2 and all("until then it is left out" in message for message in messages)
    v4, v6 = told(cluster, "own.team")
    assert v4["lease_time"] == "60" and "hostname" not in v4 and set(v6) == {"server_id"}
    assert cluster.get(PODS, "own", "team").metadata.annotations["ovn.kubernetes.io/allocated"] == "true"
