"""Where users distrust each other: whose traffic a Service may have. What its author says of others' networks does not count there."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from functools import lru_cache
from typing import TYPE_CHECKING

from ovnloom.plugins.service.model import VPC, Service
from ovnloom.sdk import NAMESPACES, Namespace, net, shown, tenants
from ovnloom.sdk.names import LOGICAL_ROUTER

if TYPE_CHECKING:
    from ovnloom.sdk import ClusterConfig, View

EXTERNAL_IPS = "ovnloom.io/allow-external-ips"  # blocks out of which Services may have externalIPs; on our Namespace: those of all others


def allowed_annotations(service: Service, view: View, cluster: ClusterConfig) -> Mapping[str, str]:
    """The annotations of *service*, without Vpcs that its Namespace may not use."""
    found = service.metadata.annotations
    barred = {key for key in (LOGICAL_ROUTER, VPC) if _closed(found.get(key, ""), service, view, cluster)}
    return {key: value for key, value in found.items() if key not in barred} if barred else found


def external(service: Service, address: net.Address, view: View, cluster: ClusterConfig) -> bool:
    """Whether *service* may have *address* among its ``externalIPs``."""
    if not tenants.strict(cluster, view):
        return True
    holders = [view.get(NAMESPACES, name) for name in (service.metadata.namespace, cluster.namespace)]  # the latter: for everybody
    return any(_lists(holder.metadata.annotations.get(EXTERNAL_IPS, ""), address) for holder in holders if holder)


def refusals(service: Service, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """What does not count of *service*, as messages for its author."""
    asked, namespace = service.metadata.annotations.get(LOGICAL_ROUTER, ""), service.metadata.namespace
    if why := _closed(asked, service, view, cluster):
        yield f"annotation {LOGICAL_ROUTER}: does not count: Vpc {asked} {why}. Without it the Service is for the Vpc of its own pods"
    for address in service.external_ips:
        if not external(service, address, view, cluster):
            yield (
                f"spec.externalIPs: {address} is none that Services of Namespace {namespace} may have. Take it out, for kube-proxy still "
                f"catches what is sent there, or let the owner of the cluster annotate the Namespace with {EXTERNAL_IPS}: {address}"
            )


def errors(namespace: Namespace) -> Iterator[str]:
    """What cannot be read of the addresses that Services of *namespace* may have."""
    for text, block in _blocks(namespace.metadata.annotations.get(EXTERNAL_IPS, "")):
        if block is None:
            yield f"annotation {EXTERNAL_IPS}: {shown(text)} is no address or block{net.rather(text)}; write it like 192.0.2.0/28"


def _closed(vpc: str, service: Service, view: View, cluster: ClusterConfig) -> str:
    if vpc in ("", cluster.router) or not tenants.strict(cluster, view):
        return ""
    return tenants.why_not_reach(vpc, service.metadata.namespace, view, cluster)


def _lists(listed: str, address: net.Address) -> bool:
    """Whether a block in *listed* has *address*. It costs the same for a long list as for a short one."""
    return any(net.network(f"{address}/{prefix}") in blocks for prefix, blocks in _by_prefix(listed, address.version).items())


@lru_cache(16)
def _by_prefix(listed: str, version: int) -> Mapping[int, Collection[net.Network]]:
    found: dict[int, set[net.Network]] = defaultdict(set)
    for _, block in _blocks(listed):
        if block and block.version == version:
            found[block.prefix].add(block)
    return found


def _blocks(listed: str) -> Iterator[tuple[str, net.Network | None]]:
    """Each entry of the list, with ``None`` for what is no block."""
    for text in filter(None, map(str.strip, listed.split(","))):
        try:
            yield text, net.network(text if "/" in text else f"{text}/{128 if ':' in text else 32}")
        except ValueError:
            yield text, None
