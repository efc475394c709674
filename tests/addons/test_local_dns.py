"""docs/node-local-dns.md. NodeLocal DNSCache is CoreDNS on a link of its own; its module is not built here, so a script makes the link."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import product

import pytest
import yaml

from ovnloom.sandbox import datacentre
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE
from tests.addons.helpers import applied, custom, example, server, upgrade
from tests.e2e.cluster import AGNHOST, Cluster, Json, curl, pod_spec, subnet_spec

pytestmark = pytest.mark.e2e
CACHE = {"4": "169.254.20.10", "6": "fd00::a"}
# As in node-cache, connections to the cache are not tracked. Its link is of the type dummy, which not every kernel has.
START = """
ip link add nodelocaldns up type bridge
for address in $ADDRESSES; do
  case $address in *:*) tables=ip6tables flags=nodad ;; *) tables=iptables flags= ;; esac
  ip address add $address dev nodelocaldns $flags
  for protocol in udp tcp; do
    $tables -t raw -A PREROUTING -d $address -p $protocol --dport 53 -j NOTRACK
    $tables -t raw -A OUTPUT -s $address -p $protocol --sport 53 -j NOTRACK
  done
done
cat >/tmp/Corefile <<END
cluster.local {{
  bind $ADDRESSES
  cache
  forward . {upstream} {{
    force_tcp
  }}
  health 169.254.20.10:8080
}}
node.test {{
  bind $ADDRESSES
  template IN TXT {{
    answer "node.test. 0 IN TXT {node}"
  }}
}}
END
exec /coredns -conf /tmp/Corefile
"""
STOP = "ip link delete nodelocaldns; iptables -t raw -F; ip6tables -t raw -F"


def cache_pod(cluster: Cluster, namespace: str, node: str) -> Json:
    script = f"ADDRESSES='{' '.join(CACHE.values())}'" + START.format(node=node, upstream=cluster.plan.dns)
    pod = pod_spec(namespace, f"cache-{node}", node=node, image=AGNHOST, command=("sh", "-ec", script))
    pod["spec"]["hostNetwork"] = True
    pod["spec"]["containers"][0]["securityContext"] = {"capabilities": {"add": ["NET_ADMIN"]}}
    return pod


@pytest.fixture
def caches(cluster: Cluster, namespace: str) -> Iterator[None]:
    assert cluster.plan.dual, "this test needs both address families"
    upgrade(cluster, yaml.safe_load(example("node-local-dns.md", "NODE_LOCAL_DNS_IP")))
    cluster.run_pods(namespace, *(cache_pod(cluster, namespace, node) for node in cluster.plan.nodes))
    yield
    cluster.delete("pod", "--all", namespace=namespace)
    upgrade(cluster, {})
    for node in cluster.plan.nodes:
        cluster.on(node, "sh", "-c", STOP)
    cluster.eventually(lambda: CACHE["4"] not in cluster.northbound("lr-policy-list", "ovn-cluster"), "end of the router's policy")
    cluster.eventually(lambda: CACHE["4"] not in cluster.northbound("list", "ACL"), "end of the ACLs")


def test_isolated_pods_of_every_kind_of_subnet_ask_their_own_node(cluster: Cluster, namespace: str, caches: None) -> None:
    blocks, plan = "172.28.10.0/24,fd00:172:28:10::/64", cluster.plan
    outside = {"gateway": datacentre.addresses(plan, 10, GATEWAY), "excludeIps": datacentre.addresses(plan, 10, OUTSIDE).split(",")}
    networks = (
        subnet_spec("central", "10.77.0.0/24,fd00:77::/112", gatewayType="centralized", gatewayNode="node1", natOutgoing=True),
        custom("ProviderNetwork", "dns", defaultInterface="eth2"),
        custom("Vlan", "dns", id=10, provider="dns"),
        subnet_spec("desks", blocks, vlan="dns", u2oInterconnection=True, **outside),
    )
    places = [("node1", "ovn-default"), *(("node2", subnet) for subnet in ("ovn-default", "central", "desks"))]
    deny = {"metadata": {"name": "deny", "namespace": namespace}, "spec": {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}}
    with applied(cluster, *networks):
        cluster.wait("condition=Ready", "provider-network/dns", "subnet/central", "subnet/desks")
        pods = cluster.run_pods(namespace, *(server(namespace, f"{subnet}-{node}", node, subnet) for node, subnet in places))
        health = partial(curl, CACHE["4"], 8080, "health")
        for node in plan.nodes:
            cluster.first_answer(node, health(seconds=2))  # CoreDNS has started
        cluster.settle()
        cluster.answers(pods[0], health())
        cluster.create({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", **deny})
        cluster.settle()
        assert cluster.is_blocked(pods[0], health(seconds=2))
        api = cluster.get("service", "kubernetes", "default")["spec"]["clusterIP"]
        for pod, address, transport in product(pods, CACHE.values(), ("+notcp", "+tcp")):
            assert cluster.dig(pod, transport, f"@{address}", "node.test", "TXT") == [f'"{pod.node}"']
        for pod in pods:
            assert cluster.dig(pod, f"@{CACHE['4']}", "kubernetes.default.svc.cluster.local") == [api]
