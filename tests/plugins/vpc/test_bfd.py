"""BFD with next hops outside, and ECMP over gateways that answer."""

from __future__ import annotations

import pytest

from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once, default_cluster
from tests.plugins.vpc.objects import gateway, manifest, message, physical, status

PORT = "rose-external"


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(gateway(1), gateway(2), *physical(gateway="10.5.204.254", excludeIps=["10.5.204.2..10.5.204.100"]))
    made.apply(manifest("Subnet", "rose-1", vpc="rose", cidrBlock="10.67.0.0/24"))
    return made


def routes(cluster: FakeCluster) -> dict[str, bool]:
    """Each static route of Vpc rose, and whether OVN watches its next hop."""
    rows = {key: row for key, row in cluster.rows("Logical_Router_Static_Route").items() if key.startswith("rose|")}
    return {key.split("|", 2)[2]: bool(row["bfd"]) for key, row in rows.items()}


def test_a_static_route_goes_with_its_next_hop(cluster: FakeCluster) -> None:
    """A bfdId as Kube-OVN writes it names a row of its own, which is made anew here."""
    hops = [{"cidr": "0.0.0.0/0", "nextHopIP": f"10.5.204.{last}", "ecmpMode": "ecmp", "bfdId": "d3f1"} for last in (253, 254)]
    inner = {"cidr": "10.9.0.0/24", "nextHopIP": "10.67.0.9", "bfdId": "d3f2"}
    cluster.apply(manifest("Vpc", "rose", enableExternal=True, staticRoutes=[*hops, inner]))
    assert {*cluster.rows("BFD")} == {f"{PORT}|10.5.204.253", f"{PORT}|10.5.204.254"}
    assert routes(cluster) == {
        "dst-ip|0.0.0.0/0|10.5.204.253": True, "dst-ip|0.0.0.0/0|10.5.204.254": True, "dst-ip|10.9.0.0/24|10.67.0.9": False,
    }  # fmt: skip
    [told] = {failure.message for failure in cluster.failures if failure.key.name == "rose"}
    assert "spec.staticRoutes[2].bfdId: BFD works only for next hops in external Subnets" in told
    assert status(cluster, "rose")["conditions"][0]["status"] == "True" and not cluster.restarted().units


def test_gateways_that_somebody_runs_share_what_a_subnet_sends(cluster: FakeCluster) -> None:
    default = {"cidr": "0.0.0.0/0", "nextHopIP": "10.5.204.254"}
    cluster.apply(manifest("Vpc", "rose", enableExternal=True, enableBfd=True, staticRoutes=[default]))
    [(key, session)] = cluster.rows("BFD").items()
    assert key == f"{PORT}|10.5.204.254" and (session["min_tx"], session["min_rx"], session["detect_mult"]) == ({100}, {100}, {3})
    cluster.apply(manifest("OvnEip", "node1", externalSubnet="external", type="lsp"), manifest("Subnet", "rose-1", enableEcmp=True))
    assert "Subnet rose-1 has enableEcmp, and fewer than two gateways" in message(cluster, "rose")
    cluster.apply(manifest("OvnEip", "node2", externalSubnet="external", type="lsp"))
    shared = {key: watched for key, watched in routes(cluster).items() if key.startswith("src-ip")}
    assert len(shared) == 2 and all(key.startswith("src-ip|10.67.0.0/24|10.5.204.") and watched for key, watched in shared.items())
    assert len(cluster.rows("BFD")) == 3 and status(cluster, "rose")["enableBfd"] and not message(cluster, "rose")
    cluster.apply(manifest("Vpc", "rose", enableBfd=False))
    assert not cluster.rows("BFD") and not any(routes(cluster).values())


def test_bfd_needs_a_network_outside(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "rose", enableBfd=True))
    assert "spec.enableBfd: has no effect without an external Subnet" in message(cluster, "rose")


def test_why_there_is_no_port_for_bfd(cluster: FakeCluster) -> None:
    rose = manifest("Vpc", "rose", bfdPort={"enabled": True, "ip": "10.255.255.255"})
    reason = "spec.bfdPort: is not supported by this version, and ignored; it needs Kube-OVN's patch to OVN (options:bfd-only)"
    [warning] = cluster.review(rose).warnings
    cluster.apply(rose)
    [event] = {failure.message for failure in cluster.failures if failure.key.name == "rose"}
    assert reason in warning and reason in event and reason in message(cluster, "rose")
    assert not cluster.review(manifest("Vpc", "rose", bfdPort={"enabled": False})).warnings
