"""A DNS server inside a Vpc: CoreDNS in a Deployment, behind a SwitchLBRule."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from ovnloom.plugins.vpcdns import attachment, corefile, deployment, shared_settings
from ovnloom.plugins.vpcdns.corefile import Corefile
from ovnloom.plugins.vpcdns.deployment import DEPLOYMENTS, Server
from ovnloom.plugins.vpcdns.model import SERVICES, SWITCH_LB_RULES, VPC_DNSES, VpcDns
from ovnloom.plugins.vpcdns.settings import VpcDnsConfig
from ovnloom.plugins.vpcdns.validate import active_server, problems, vips_in
from ovnloom.sdk import (
    CONFIG_MAPS,
    NAMESPACES,
    NETWORK_ATTACHMENT_DEFINITIONS,
    SUBNETS,
    VPCS,
    ConfigMap,
    Contribution,
    Invalid,
    Kind,
    Object,
    Plugin,
    Problem,
    Subnet,
    View,
    Warn,
    hookimpl,
    key_of,
)
from ovnloom.sdk.dns import resolver_note
from ovnloom.sdk.names import OWNER_UID, REACHED_THROUGH_NODE
from ovnloom.sdk.workloads import Deployment

API_SERVER = "default/kubernetes"
CLUSTER_DNS = "coredns"  # the Deployment whose image the nodes have already
DISABLED, STANDBY, FOREIGN_DEPLOYMENT = "Disabled", "AnotherIsActive", "DeploymentExists"  # reasons of the condition


class VpcDnsPlugin(Plugin):
    name, config_class, requires = "vpcdns", VpcDnsConfig, ("vpc", "subnet", "service", "vpcnode")
    supported_fields = (f"ConfigMap.name {shared_settings.CONFIG_MAP_NAME}",)

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        config_maps = replace(
            CONFIG_MAPS,
            namespace=self.cluster.namespace,
            render_if=lambda config_map: config_map.metadata.name == shared_settings.CONFIG_MAP_NAME,
        )
        deployments = replace(DEPLOYMENTS, namespace=self.cluster.namespace)
        return [VPCS, SUBNETS, NAMESPACES, SERVICES, config_maps, deployments, VPC_DNSES, SWITCH_LB_RULES, NETWORK_ATTACHMENT_DEFINITIONS]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case VpcDns():
                yield from problems(obj, view, self.cluster)
            case ConfigMap() if obj.metadata.name == shared_settings.CONFIG_MAP_NAME:
                yield from shared_settings.errors(obj.data)
                yield from shared_settings.warnings(obj.data)

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if not isinstance(obj, VpcDns) or obj.metadata.deletion_timestamp:
            return
        if inactive := self._why_inactive(obj, view):
            view.warn(str(inactive), inactive.reason)
        elif subnet := view.get(SUBNETS, obj.spec.subnet):
            server = self._server(obj, subnet, view)
            yield deployment.switch_lb_rule(server)
            yield from (resolver_note(vip, self.cluster) for vip in server.vips)
            for other in (other for other in view.select(SUBNETS, "vpc", obj.spec.vpc) if other.spec.enable_lb is False):
                view.warn(f"spec.vpc: Pods of Subnet {other.metadata.name} do not reach it; set spec.enableLb: true there", "NotBalanced")
            if conflict := self._foreign_deployment(obj, view):
                view.warn(conflict, FOREIGN_DEPLOYMENT)
            else:
                yield deployment.deployment(server)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, VpcDns):
            return None
        rule = view.get(SWITCH_LB_RULES, obj.deployment_name)
        vip = rule.spec.vip if rule and rule.metadata.annotations.get(OWNER_UID) == obj.metadata.uid else ""
        if any(view.errors_of(key_of(VPC_DNSES, obj))):  # its last good state stays, and core writes the condition
            return {"active": bool(vip), "vip": vip}
        if inactive := self._why_inactive(obj, view):
            return {"active": False, "vip": "", "conditions": [Problem.of(inactive)]}
        return {"active": bool(vip), "vip": vip, "conditions": [self._health(obj, view)]}

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        inactive = self._why_inactive(obj, view) if isinstance(obj, VpcDns) else None
        return [str(inactive)] if inactive else ()

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Subnet) and (dns := active_server(obj.spec.vpc, view, self.cluster)) and dns.status.vip:
            yield f"its pods can ask VpcDns {dns.metadata.name} at {dns.status.vip}, if their dnsConfig names that"
        if isinstance(obj, VpcDns) and not any(problems(obj, view, self.cluster)):
            yield from self._describe(obj, view)

    def _why_inactive(self, dns: VpcDns, view: View) -> Invalid | None:
        """Why *dns* is not the server of its Vpc, though it has no errors."""
        if not shared_settings.current(view, self.cluster).enabled:
            return Invalid(
                f'ConfigMap {shared_settings.CONFIG_MAP_NAME} says {shared_settings.ENABLED_KEY}: "false"; set it to "true"',
                reason=DISABLED,
            )
        active = active_server(dns.spec.vpc, view, self.cluster)
        if active and active.metadata.name != dns.metadata.name:
            message = f"spec.vpc: VpcDns {active.metadata.name} is the server of Vpc {dns.spec.vpc}; this one waits until that is deleted"
            return Invalid(message, reason=STANDBY)
        return None

    def _foreign_deployment(self, dns: VpcDns, view: View) -> str:
        """A message if a Deployment of this name is not ovnloom's. Kube-OVN's has fields that the controller may not write."""
        existing = view.get(DEPLOYMENTS, dns.deployment_name, self.cluster.namespace)
        if existing is None or OWNER_UID in existing.metadata.annotations:
            return ""
        name = f"{self.cluster.namespace}/{dns.deployment_name}"
        return f"Deployment {name} is not ovnloom's and stays as it is; delete it, and ovnloom makes its own"

    def _server(self, dns: VpcDns, subnet: Subnet, view: View) -> Server:
        namespace = self.cluster.namespace
        settings = shared_settings.current(view, self.cluster)
        image = settings.image or (view.get(DEPLOYMENTS, CLUSTER_DNS, namespace) or Deployment()).image_of("coredns") or self.config.image
        vips = [str(vip) for vip in vips_in(subnet, settings)]
        nameservers = [] if self.cluster.non_primary_cni else _addresses_of(self.config.upstream, subnet, view)
        return Server(dns, namespace, image, self._corefile(dns, view), vips, nameservers, attachment.pod_annotations(subnet, view))

    def _corefile(self, dns: VpcDns, view: View) -> Corefile:
        if config_map := view.get(CONFIG_MAPS, dns.corefile, self.cluster.namespace):
            return Corefile(config_map.data.get(corefile.KEY, ""), dns.corefile)
        namespaces = corefile.namespaces_of(dns.spec.vpc, view, self.cluster)
        return corefile.built_in(namespaces, self.config.cluster_domain, (API_SERVER, self.config.upstream))

    def _health(self, dns: VpcDns, view: View) -> Problem:
        """What is wrong with the active server; empty if nothing is."""
        if conflict := self._foreign_deployment(dns, view):
            return Problem(conflict, reason=FOREIGN_DEPLOYMENT)
        if upstream_problem := self._upstream_problem(dns, view):
            return Problem(upstream_problem, reason="NoUpstream")
        running = view.get(DEPLOYMENTS, dns.deployment_name, self.cluster.namespace) or Deployment()
        if not running.status.ready_replicas:
            cause = running.failure or f"see kubectl -n {self.cluster.namespace} describe pods -l k8s-app={dns.deployment_name}"
            return Problem(f"none of its Pods is ready; {cause}", reason="NoPodReady")
        return Warn(running.failure)

    def _upstream_problem(self, dns: VpcDns, view: View) -> str:
        """A message if the server's Pods do not reach the cluster's DNS, which the built-in Corefile asks for every name."""
        subnet, upstream = view.get(SUBNETS, dns.spec.subnet), self.config.upstream
        if subnet is None or self.cluster.non_primary_cni or view.get(CONFIG_MAPS, dns.corefile, self.cluster.namespace):
            return ""
        addresses = _addresses_of(upstream, subnet, view)
        if not addresses:
            return f"there is no Service {upstream} with an address for Subnet {dns.spec.subnet}; plugins.vpcdns.upstream names another"
        reached = subnet.metadata.annotations.get(REACHED_THROUGH_NODE, "").split(",")
        if dns.spec.vpc != self.cluster.router and set(addresses).isdisjoint(reached):
            return (
                f"Pods of Subnet {dns.spec.subnet} do not reach Service {upstream}; see the Subnet's Events, and plugins.vpcnode.services"
            )
        return ""

    def _describe(self, dns: VpcDns, view: View) -> Iterator[str]:
        if inactive := self._why_inactive(dns, view):
            yield str(inactive)
        elif subnet := view.get(SUBNETS, dns.spec.subnet):
            server = self._server(dns, subnet, view)
            running = view.get(DEPLOYMENTS, dns.deployment_name, server.namespace) or Deployment()
            pods = f"{running.status.ready_replicas} ready Pods of Deployment {server.namespace}/{dns.deployment_name}"
            vips = " and ".join(server.vips)
            yield f"pods of Vpc {dns.spec.vpc} ask it at {vips}, which SwitchLBRule {dns.deployment_name} leads to {pods}"
            if server.corefile.config_map:
                yield f"it answers as ConfigMap {server.corefile.config_map} says"
            else:
                names = corefile.namespaces_of(dns.spec.vpc, view, self.cluster)
                namespaces = "all Namespaces" if names is None else f"these Namespaces: {', '.join(sorted(names)) or 'none'}"
                yield f"it asks Service {self.config.upstream} for names outside the cluster, and for those of {namespaces}"
            yield from filter(None, dict.fromkeys((str(self._health(dns, view)), *view.warnings_of(key_of(VPC_DNSES, dns)))))


def _addresses_of(service_key: str, subnet: Subnet, view: View) -> list[str]:
    """The ClusterIPs of *service_key* (``namespace/name``) that Pods of *subnet* can send to."""
    namespace, _, name = service_key.partition("/")
    service, families = view.get(SERVICES, name, namespace), {block.version for block in subnet.blocks}
    return [address for address in (service.addresses if service else ()) if (6 if ":" in address else 4) in families]
