from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.plugins.page import addresses, views
from ovnloom.plugins.page.model import KINDS, Cluster
from ovnloom.plugins.page.redaction import Redaction
from ovnloom.sdk.aggregation import Rights
from ovnloom.sdk.kubernetes import Caches
from tests.plugins.acl.words import namespace, node
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.underlay.objects import manifest

OWNER, TENANT = Rights(frozenset(), everything=True), Rights(frozenset([("pods", "shop"), ("networkpolicies.networking.k8s.io", "shop")]))


def cluster(rights: Rights, *objects: dict[str, Any]) -> Cluster:
    caches = Caches(KINDS)
    for obj in objects:
        [kind] = [kind for kind in KINDS if kind.kind == obj["kind"]]
        caches[kind].upsert(msgspec.json.decode(msgspec.json.encode(obj), type=kind.struct))
    return Cluster(caches, rights)


def test_the_topology_leads_from_a_vpc_to_the_wire() -> None:
    broken = {"status": {"conditions": [{"type": "Ready", "status": "False", "message": "no NIC eth9"}]}}
    objects = (
        manifest("Vpc", "red"),
        manifest("Subnet", "inner", vpc="red", gatewayNode="gone, n1:192.0.2.1"),
        manifest("VpcNatGateway", "out", subnet="inner", externalSubnets=["wire"]),
        manifest("Subnet", "wire", vlan="ten"),
        manifest("Vlan", "ten", provider="lan"),
        manifest("ProviderNetwork", "lan") | broken,
        node("n1"),
    )
    way = ["vpc/red", "subnet/inner", "vpcnatgateway/out", "subnet/wire", "vlan/ten", "providernetwork/lan"]
    assert set(views.view(cluster(OWNER, *objects), "network").links) == {*zip(way, way[1:], strict=False), ("subnet/inner", "node/n1")}  # noqa: RUF007
    assert [one.problem for one in views.view(cluster(OWNER, *objects), "").sections[0].items] == ["no NIC eth9"]
    assert not views.view(cluster(TENANT, *objects), "network").sections


def test_a_pool_has_the_holders_of_its_ranges() -> None:
    pool = manifest("IPPool", "few", subnet="s", ips=["10.0.0.9..10.0.0.10"]) | {"status": {"v4UsingIPs": 2, "v4AvailableIPs": 0}}
    ips = [manifest("IP", f"p{host}", subnet="s", v4IpAddress=f"10.0.0.{host}") for host in (10, 9, 8)]
    assert [one[0] for one in addresses.holders(cluster(OWNER, pool, *ips), "ippool/few", "")["items"]] == ["10.0.0.9", "10.0.0.10"]
    assert addresses.pools(cluster(OWNER, pool))[0]["item"].problem == "no free addresses"


def test_a_load_balancer_without_an_address_needs_attention() -> None:
    served = service("served", type="LoadBalancer") | {"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.9"}]}}}
    endpoints = [piece(endpoint("10.16.0.2"), of=name) for name in ("served", "refused", "inner")]
    objects = (served, service("refused", type="LoadBalancer"), service("inner"), *endpoints)
    [attention] = views.view(cluster(OWNER, *objects), "").sections
    assert [(one.name, one.problem) for one in attention.items] == [("refused", "no external address")]


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("pod/shop/bank -> pod/bank/shop:80", "pod/shop/bank -> (hidden)"),
        ("vault, to shop.bank, from bank.shop.", "(hidden), to (hidden), from bank.shop."),
        ("by ovn-cluster-vault for Namespace bank", "by (hidden) for Namespace (hidden)"),
        ("networkpolicies.networking.k8s.io/bank/x", "networkpolicies.networking.k8s.io/(hidden)"),
        ("security-groups.kubeovn.io/x", "security-groups.kubeovn.io/(hidden)"),
        ("the default Subnet has 10.0.0.0/24, pod/default/x", "the default Subnet has 10.0.0.0/24, (hidden)"),
    ],
)
def test_names_of_others_are_taken_out_of_messages(text: str, shown: str) -> None:
    objects = (*map(namespace, ("shop", "bank", "default")), manifest("Subnet", "vault"))
    assert Redaction(cluster(TENANT, *objects)).of({"note": [text], "detail": text}) == {"note": [shown]}
