"""What is wrong with a VpcDns, and which one of several is the server of their Vpc."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.plugins.vpcdns import corefile, shared_settings
from ovnloom.plugins.vpcdns.deployment import DEPLOYMENTS, belongs_to
from ovnloom.plugins.vpcdns.model import DEFAULT_COREFILE, SERVICES, VPC_DNSES, VpcDns
from ovnloom.sdk import CONFIG_MAPS, SUBNETS, ClusterConfig, NotYet, Subnet, View, field_errors, net, older_first, shown
from ovnloom.sdk.attachments import definition_of, why_no_interface
from ovnloom.sdk.names import in_ovn


def problems(dns: VpcDns, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A message for each error. Those in other objects may be corrected there, so they are ``NotYet``."""
    if errors := list(field_errors(VPC_DNSES, dns)):
        yield from errors
        return
    yield from _corefile_problems(dns, view, cluster)
    subnet = view.get_referenced(SUBNETS, dns.spec.subnet, dns)
    data = shared_settings.data_of(view, cluster)
    if subnet is None:
        yield NotYet(f"spec.subnet: there is no Subnet {shown(dns.spec.subnet)}; create it or name another")
    elif error := _why_unusable(subnet, dns, cluster):
        yield error
    elif why := why_no_interface(subnet, view, cluster):
        yield NotYet(f"spec.subnet: {why}")
    elif errors := list(shared_settings.errors(data)):
        yield from (NotYet(f"ConfigMap {shared_settings.CONFIG_MAP_NAME}: {error}") for error in errors)
    else:
        yield from (
            NotYet(f"ConfigMap {shared_settings.CONFIG_MAP_NAME}: data.{shared_settings.VIP_KEY}: {problem}")
            for problem in _vip_problems(subnet, data, view, cluster)
        )


def vips_in(subnet: Subnet, settings: shared_settings.SharedSettings) -> list[net.Address]:
    """The VIPs of the address families that *subnet* has."""
    return [vip for vip in settings.vips if any(block.version == vip.version for block in subnet.blocks)]


def active_server(vpc: str, view: View, cluster: ClusterConfig) -> VpcDns | None:
    """The server of *vpc*: the one that already runs there, even if it is invalid now; otherwise the oldest valid one."""
    running = [
        dns
        for deployment in view.select(DEPLOYMENTS, "dns of vpc", vpc)
        for owner in deployment.metadata.owner_references
        if (dns := view.get(VPC_DNSES, owner.name)) and belongs_to(deployment, dns) and not dns.metadata.deletion_timestamp
    ]
    if running:
        return min(running, key=older_first)
    waiting = sorted((dns for dns in view.select(VPC_DNSES, "vpc", vpc) if not dns.metadata.deletion_timestamp), key=older_first)
    return next((dns for dns in waiting if not any(problems(dns, view, cluster))), None)


def _corefile_problems(dns: VpcDns, view: View, cluster: ClusterConfig) -> Iterator[str]:
    name = dns.corefile
    config_map = view.get_referenced(CONFIG_MAPS, name, dns, cluster.namespace)
    if config_map is None and name != DEFAULT_COREFILE:
        yield NotYet(
            f"spec.corefile: there is no ConfigMap {shown(name)} in Namespace {cluster.namespace}; create it, or leave the field out"
        )
    if config_map and not config_map.data.get(corefile.KEY, "").strip():
        yield NotYet(f"spec.corefile: ConfigMap {name} has no key {corefile.KEY}; add it, or name another")


def _why_unusable(subnet: Subnet, dns: VpcDns, cluster: ClusterConfig) -> str:
    """Why the server's Pods cannot run in *subnet*; empty if they can."""
    name, spec, vpc = subnet.metadata.name, subnet.spec, subnet.spec.vpc or cluster.router
    if vpc != dns.spec.vpc:
        return f"spec.subnet: Subnet {name} is in Vpc {vpc}, not in {shown(dns.spec.vpc)}; name a Subnet of that Vpc"
    is_needless_attachment = bool(definition_of(spec.provider)) and not cluster.non_primary_cni
    if name == cluster.node_switch or not subnet.on_router or not in_ovn(spec.provider) or is_needless_attachment:
        return f"spec.subnet: Subnet {name} is not a Subnet for eth0 of Pods on the router of Vpc {vpc}; name another"
    return ""


def _vip_problems(subnet: Subnet, data: dict[str, str], view: View, cluster: ClusterConfig) -> Iterator[str]:
    settings = shared_settings.parse(data, cluster)
    vips = vips_in(subnet, settings)
    if not vips:
        yield f"{','.join(map(str, settings.vips))}: Subnet {subnet.metadata.name} has no block of that family; add one of its family"
    for vip in vips:
        for service in view.select(SERVICES, "cluster ip", str(vip)):
            yield f"{vip} is the ClusterIP of Service {service.metadata.namespace}/{service.metadata.name}; choose an unused address"
        for other in view.select(SUBNETS, "vpc", subnet.spec.vpc):
            if any(block.contains(vip) for block in other.blocks):
                yield f"{vip} is in Subnet {other.metadata.name}, whose Pods would not send it to the router; choose one outside it"
