"""A user with the role ``edit`` follows docs/tenant-networks.md. Public addresses come from a routed pool."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from ovnloom.plugins.selfservice.model import NETWORK, TENANT
from ovnloom.sandbox.command import CommandFailed
from ovnloom.sdk.bgp import POOL_PROVIDER, ROUTED_THROUGH
from ovnloom.sdk.names import EXTERNAL_SUBNET, IP_ADDRESS, LOAD_BALANCER_CLASS, LOGICAL_SWITCH
from tests.conventions import repository
from tests.e2e.cluster import AGNHOST, PORT, Cluster, Json, curl, pod_spec, subnet_spec, yaml_stream
from tests.e2e.neighbor import data_centre_router
from tests.e2e.paths.network import custom
from tests.functional.speaker.routers import Bird
from tests.thorough import on_demand

SHOP, BANK, NAME = "e2e-self-shop", "e2e-self-bank", "e2e-self"
GATEWAY_LABEL = "ovn.kubernetes.io/external-gw"
MADE = "vpcs,subnets,ovn-eips,ovn-fips,ovn-snat-rules"
[MANUAL] = repository.blocks(repository.text("docs/tenant-networks.md"), "yaml")


def own(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "ovnloom.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def of_administrator() -> list[Json]:
    pool = subnet_spec(f"{NAME}-pool", "203.0.113.0/24", provider=POOL_PROVIDER)
    pool["metadata"]["annotations"] = {ROUTED_THROUGH: NAME}
    allowed = {"blocks": ["10.200.0.0/14"], "externalSubnet": f"{NAME}-pool", "namespaceSelector": {"matchLabels": {NAME: "true"}}}
    return [
        custom("ProviderNetwork", "net1", defaultInterface="eth2"),
        custom("Vlan", NAME, id=20, provider="net1"),
        subnet_spec(NAME, "172.28.20.0/24", vlan=NAME, gateway="172.28.20.254", excludeIps=["172.28.20.253"]),
        pool,
        own("TenantNetworkClass", NAME, **allowed),
    ]


def of_tenant(name: str) -> list[Json]:
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"}
    binding = {"roleRef": role, "subjects": [{"kind": "User", "name": name}]}
    metadata = {"name": "tenant", "namespace": name}
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {NAME: "true"}}},
        {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": metadata, **binding},
    ]


def limit(cluster: Cluster, tenant: str) -> None:
    """Kubernetes discovers new CRDs within a minute, but counts them in an older ResourceQuota only after five."""
    hard = ("count/tenantnetworks.ovnloom.io=1", "count/publicaddresses.ovnloom.io=1")

    def is_counted() -> bool:
        cluster.delete("resourcequota", "tenant", namespace=tenant)
        cluster.kubectl("-n", tenant, "create", "quota", "tenant", f"--hard={','.join(hard)}")
        cluster.wait("jsonpath={.status.hard}", "resourcequota/tenant", namespace=tenant)
        return len(cluster.get("resourcequota", "tenant", tenant)["status"].get("used", ())) == len(hard)

    cluster.eventually(is_counted, "a quota that counts ovnloom's kinds")


def as_tenant(cluster: Cluster, name: str, *words: str, stdin: str = "") -> str:
    return cluster.kubectl(f"--as={name}", "-n", name, *words, stdin=stdin)


def apply(cluster: Cluster, name: str, *objects: Json) -> None:
    as_tenant(cluster, name, "apply", "-f", "-", stdin=yaml_stream(objects))


def public_address(cluster: Cluster, tenant: str) -> str:
    return str(cluster.get("publicaddress", "web", tenant)["status"]["addresses"])


def settle(cluster: Cluster, router: Bird, *addresses: str) -> None:
    cluster.settle(SHOP, BANK)
    router.until(lambda routes: all(f"{address}/32" in routes for address in addresses), f"routes to {addresses}")


@pytest.fixture(scope="module")
def router(cluster: Cluster) -> Iterator[Bird]:
    """Gives the router when both tenants have applied the manual's file. Afterwards nothing of theirs may be left."""
    if "4" not in cluster.families:
        pytest.skip("the manual's example has IPv4")
    cluster.kubectl("label", "node", "node3", f"{GATEWAY_LABEL}=true")
    try:
        with cluster.cpu_priority_for_pods(), data_centre_router(cluster, ["node1"]) as bird:
            cluster.create(*of_administrator(), *of_tenant(SHOP), *of_tenant(BANK))
            for tenant in (SHOP, BANK):
                limit(cluster, tenant)
                as_tenant(cluster, tenant, "apply", "-f", "-", stdin=MANUAL)
            for tenant in (SHOP, BANK):
                cluster.wait("condition=Ready", "tenantnetwork/main", "pod/web", "publicaddress/web", namespace=tenant)
            yield bird
            cluster.delete("namespace", SHOP, BANK)
            assert not cluster.all(MADE, "", "-l", TENANT)
            bird.until(lambda routes: not routes, "end of the routes")
    finally:
        cluster.delete("namespace", SHOP, BANK)
        cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=yaml_stream(of_administrator()))
        cluster.kubectl("label", "node", "node3", f"{GATEWAY_LABEL}-")


def test_two_tenants_with_one_block_are_served_apart(cluster: Cluster, router: Bird) -> None:
    web = cluster.pod(SHOP, "web")
    apply(cluster, BANK, pod_spec(BANK, "db", node="node2", image=AGNHOST, notes={NETWORK: "main", IP_ADDRESS: "10.200.0.99"}))
    db = cluster.pod(BANK, "db")  # so its probe works
    address, egress = public_address(cluster, SHOP), cluster.get("tenantnetwork", "main", BANK)["status"]["egressAddresses"]
    settle(cluster, router, address, egress)
    assert cluster.source("vlan10", address) == "172.28.10.253"
    assert cluster.source(db, address) == egress
    cluster.pings(db, "172.28.10.253")
    assert cluster.dig(db, "kubernetes.default.svc.cluster.local")
    assert cluster.hostname(cluster.pod(BANK, "web"), "10.200.0.99") == "db"
    assert cluster.is_blocked(web, curl("10.200.0.99", PORT, seconds=2))

    with pytest.raises(CommandFailed, match="exceeded quota"):
        apply(cluster, BANK, own("PublicAddress", "db", network="main", pod="db"))
    with pytest.raises(CommandFailed, match="Forbidden"):
        as_tenant(cluster, BANK, "get", "vpcs")


@on_demand
def test_a_public_address_outlasts_a_hang_of_the_container_runtime(cluster: Cluster, router: Bird) -> None:
    address = public_address(cluster, SHOP)
    settle(cluster, router, address)
    withdrawn = router.removed
    with cluster.hanging_runtime("node3"):
        cluster.settle()
        assert cluster.hostname("vlan10", address) == "web"
    assert router.removed == withdrawn


@on_demand
def test_a_load_balancer_has_an_address_of_the_pool(cluster: Cluster, router: Bird) -> None:
    def ingress() -> list[Json]:
        return list(cluster.get("service", "web", SHOP)["status"]["loadBalancer"].get("ingress", ()))

    spec = {"type": "LoadBalancer", "loadBalancerClass": LOAD_BALANCER_CLASS, "selector": {"pod": "replica"}, "ports": [{"port": PORT}]}
    metadata = {"name": "web", "annotations": {EXTERNAL_SUBNET: f"{NAME}-pool"}}
    replica = pod_spec(SHOP, "replica", image=AGNHOST, notes={NETWORK: "main"})
    apply(cluster, SHOP, replica, {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
    cluster.pod(SHOP, "replica")
    cluster.eventually(lambda: bool(ingress()), "an address of the Service")
    settle(cluster, router, ingress()[0]["ip"])
    assert cluster.hostname("vlan10", ingress()[0]["ip"]) == "replica"


@on_demand
@pytest.mark.parametrize("node", ["node2", "node3"])
def test_a_pod_reaches_its_own_public_address(cluster: Cluster, router: Bird, node: str) -> None:
    """On the gateway node of a userspace switch, this shows the limitation recirculation."""
    apply(cluster, SHOP, pod_spec(SHOP, node, node=node, image=AGNHOST, notes={NETWORK: "main"}))
    pod, address = cluster.pod(SHOP, node), public_address(cluster, SHOP)
    apply(cluster, SHOP, own("PublicAddress", "web", network="main", pod=node))
    cluster.wait("condition=Ready", "publicaddress/web", namespace=SHOP)
    settle(cluster, router, address)
    assert cluster.hostname("vlan10", address) == node
    if node == "node3" and node in cluster.plan.containers:
        cluster.eventually(lambda: "may not reach itself" in str(cluster.get("publicaddress", "web", SHOP)["status"]), "a warning")
        assert cluster.is_blocked(pod, curl(address, PORT, seconds=2))
    else:
        assert cluster.hostname(pod, address) == node


@on_demand
def test_a_pod_on_the_vlan_replies_unless_its_subnet_has_acls(cluster: Cluster, router: Bird, namespace: str) -> None:
    """Shows the limitation routed-address-to-vlan-pod."""

    def set_acls(*acls: Json) -> None:
        cluster.kubectl("patch", "subnet", NAME, "--type=merge", "-p", json.dumps({"spec": {"acls": acls}}))
        cluster.settle()

    [server] = cluster.run_pods(namespace, pod_spec(namespace, "wire", node="node3", image=AGNHOST, notes={LOGICAL_SWITCH: NAME}))
    client, egress = cluster.pod(BANK, "web"), public_address(cluster, BANK)
    settle(cluster, router, egress)
    assert cluster.source(client, server.addresses["4"]) == egress
    try:
        set_acls({"direction": "to-lport", "priority": 1002, "match": "tcp.dst == 23", "action": "drop"})
        assert cluster.is_blocked(client, curl(server.addresses["4"], PORT, seconds=2))
        assert "may not get their replies" in str(cluster.get("subnet", f"{NAME}-pool")["status"]["conditions"])
    finally:
        set_acls()
        cluster.delete("pod", "wire", namespace=namespace)


@on_demand
def test_networks_are_connected_while_both_ask(cluster: Cluster, router: Bird) -> None:
    def set_peers(tenant: str, name: str, *peers: str) -> None:
        as_tenant(cluster, tenant, "patch", "tenantnetwork", name, "--type=merge", "-p", json.dumps({"spec": {"peers": peers}}))
        cluster.wait("condition=Ready", f"tenantnetwork/{name}", namespace=tenant)
        cluster.settle()

    cluster.delete("resourcequota", "tenant", namespace=BANK)
    apply(cluster, BANK, pod_spec(BANK, "vault", image=AGNHOST, notes={NETWORK: "second"}))
    assert "there is no TenantNetwork 'second'" in cluster.warning(BANK, "vault", "AcquireAddressFailed")
    apply(cluster, BANK, own("TenantNetwork", "second", cidrBlock="10.201.0.0/24"))
    web, vault = cluster.pod(SHOP, "web"), cluster.pod(BANK, "vault")
    request = curl(vault.addresses["4"], PORT, seconds=2)

    set_peers(SHOP, "main", f"{BANK}/second")
    assert cluster.is_blocked(web, request)
    set_peers(BANK, "second", f"{SHOP}/main")
    assert cluster.source(web, vault.addresses["4"]) == web.addresses["4"]
    assert cluster.source(vault, web.addresses["4"]) == vault.addresses["4"]
    set_peers(BANK, "second")
    assert cluster.is_blocked(web, request)
