"""How full each Subnet and pool is, and who has which address."""

from __future__ import annotations

from collections import Counter
from typing import Any

from ovnloom.plugins.page.items import Item, counted, item, usage
from ovnloom.plugins.page.model import NODES, PODS, POOLS, SUBNETS, Cluster
from ovnloom.sdk import net
from ovnloom.sdk.kubernetes import Ip
from ovnloom.sdk.names import LOGICAL_SWITCH

MAX_HOLDERS = 300


def pools(cluster: Cluster) -> list[dict[str, Any]]:
    """The fullest first. Who may not list Subnets gets those that their Pods name, without their size."""
    if not cluster.rights.may_list(SUBNETS.resource):
        own = Counter(pod.metadata.annotations.get(LOGICAL_SWITCH, "") for pod in cluster.all(PODS) if pod.address)
        return [{"item": Item(f"subnet/{name}", "Subnet", name, note=f"{counted(own[name], 'Pod')} of yours"), "usage": []} for name in own]
    found = [(item(cluster, kind, obj), list(usage(obj))) for kind in (SUBNETS, POOLS) for obj in cluster.all(kind)]
    found.sort(key=lambda one: (-max((used / (used + free) for _, used, free in one[1]), default=0), one[0].id))
    return [{"item": card, "usage": families} for card, families in found]


def holders(cluster: Cluster, address: str, text: str) -> dict[str, Any]:
    """Of the Subnet or pool whose view has this *address*, those with *text* in their name or address."""
    word, _, name = address.partition("/")
    pool = cluster.get(POOLS, "", name) if word == POOLS.kind.lower() else None
    ranges = list(pool.addresses("ips")) if pool else []
    found = []
    for ip in cluster.ips(pool.spec.get("subnet", "") if pool else name):
        held = [net.address(one) for one in ip.addresses if net.is_address(one)]
        inside = not pool or any(one.version == part.version and part.first <= one.value <= part.last for one in held for part in ranges)
        if held and inside and text in f"{ip.spec.namespace}/{ip.spec.pod_name} {ip.metadata.name} {ip.spec.ip_address}":
            found.append((held[0], _holder(cluster, ip)))
    found.sort()
    return {"items": [holder for _, holder in found[:MAX_HOLDERS]], "total": len(found)}


def _holder(cluster: Cluster, ip: Ip) -> tuple[str, ...]:
    """Addresses, MAC, holder, the id of its view, node."""
    spec = ip.spec
    name = f"{spec.namespace}/{spec.pod_name}" if spec.namespace else ip.metadata.name
    link = f"pod/{name}" if cluster.find(PODS, spec.namespace, spec.pod_name) else ""
    if not spec.namespace and cluster.find(NODES, "", spec.node_name):
        link = f"node/{spec.node_name}"
    return ", ".join(ip.addresses), spec.mac_address, name, link, spec.node_name
