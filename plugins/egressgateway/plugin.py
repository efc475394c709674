"""Egress gateways: Pods through which chosen traffic of a Vpc leaves."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from ovnloom.plugins.egressgateway import bfd, deployment, explain, rows, statuses, validate
from ovnloom.plugins.egressgateway.decision import Setup, decide
from ovnloom.plugins.egressgateway.entries import ENTRY, EXTERNAL, Forwarding
from ovnloom.plugins.egressgateway.model import (
    BGP_CONFS,
    EVPN_CONFS,
    GATEWAY_PODS,
    GATEWAYS,
    BgpConf,
    EvpnConf,
    VpcEgressGateway,
    bits_per_second,
)
from ovnloom.plugins.egressgateway.replicas import is_configured_by_agent, pods_of, replicas_of
from ovnloom.plugins.egressgateway.settings import EgressGatewayConfig
from ovnloom.sdk import (
    CONDITIONED_NODES,
    NAMESPACES,
    NETWORK_ATTACHMENT_DEFINITIONS,
    PODS,
    SUBNETS,
    VPCS,
    Arrival,
    Contribution,
    ExtraInterface,
    Hop,
    Invalid,
    Kind,
    Level,
    NotYet,
    Object,
    Plugin,
    Pod,
    Problem,
    View,
    config_of,
    hookimpl,
    keep_valid_spec,
    key_of,
    non_blocking,
    pod_config,
)
from ovnloom.sdk.names import CONFIGURED_BY
from ovnloom.sdk.replies import return_paths
from ovnloom.sdk.uplinks import VLANS, why_own_node_is_unreachable
from ovnloom.sdk.workloads import DEPLOYMENTS


class EgressGatewayPlugin(Plugin):
    name, config_class, requires = "egressgateway", EgressGatewayConfig, ("vpc", "subnet", "node")
    only_annotated = {PODS: (CONFIGURED_BY,)}

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        others = (VPCS, SUBNETS, NAMESPACES, CONDITIONED_NODES, NETWORK_ATTACHMENT_DEFINITIONS, DEPLOYMENTS, GATEWAY_PODS)
        return [*others, VLANS, BGP_CONFS, EVPN_CONFS, GATEWAYS]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case VpcEgressGateway():
                return map(non_blocking, decide(obj, view, self.cluster).messages)
            case BgpConf():
                return validate.bgp_errors(obj)
            case EvpnConf():
                return validate.evpn_errors(obj)
        return ()

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if not isinstance(obj, VpcEgressGateway) or obj.metadata.deletion_timestamp:
            return
        decision = decide(obj, view, self.cluster)
        if (setup := decision.setup) is None:
            if Problem.of(decision.errors[-1]).level is Level.WAITING and deployment.deployment_of(obj, view):
                raise Invalid(NotYet(decision.errors[-1]))  # a Subnet was invalid when the controller started; core keeps what there is
            return
        yield keep_valid_spec(key_of(GATEWAYS, obj), setup.resolved_spec)
        made_by_kube_ovn = deployment.is_made_by_kube_ovn(obj, view)
        if made_by_kube_ovn:
            view.warn(statuses.MADE_BY_KUBE_OVN_NOTE.format(name=obj.deployment_name), "DeploymentExists")
        else:
            yield deployment.deployment(setup, self._image(obj, view))
        yield from self._pod_configs(setup, view)
        replicas = replicas_of(setup, view, self.cluster)
        yield from rows.rows(setup, replicas, view, in_default_vpc=setup.vpc == self.cluster.router, made_by_kube_ovn=made_by_kube_ovn)
        yield from return_paths(rows.source_subnets(setup, view), view, self.cluster)
        yield from bfd.rows(setup, [session for replica in replicas for session in replica.sessions])

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, VpcEgressGateway):
            return None
        decision = decide(obj, view, self.cluster)
        key, note = key_of(GATEWAYS, obj), statuses.MADE_BY_KUBE_OVN_NOTE.format(name=obj.deployment_name)
        errors = [error for error in dict.fromkeys([*decision.messages, *view.errors_of(key), *view.warnings_of(key)]) if error != note]
        replicas = replicas_of(decision.setup, view, self.cluster) if decision.setup else []
        waiting = list(statuses.waiting_for(decision.setup, replicas, self._image(obj, view), view)) if decision.setup else []
        if decision.setup and waiting:
            waiting += statuses.broken_connections(decision.setup, replicas)
        notes = [decision.setup.note if decision.setup else "", *(replica.filtered_by for replica in replicas[:1])]
        if (setup := decision.setup) and setup.vpc != self.cluster.router:  # the default Vpc reaches nodes without the gateway
            notes += (why_own_node_is_unreachable(replica.pod, setup.external, view) for replica in replicas[:1])
        return statuses.status(obj, replicas, errors, waiting, "; ".join(filter(None, notes)), view)

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Pod):
            yield from explain.of_pod(obj, view, self.cluster)
        elif isinstance(obj, VpcEgressGateway):
            decision = decide(obj, view, self.cluster)
            yield from decision.messages
            if decision.setup:
                yield from ["it runs with its last valid spec"] if decision.errors else ()
                yield from statuses.describe(decision.setup, replicas_of(decision.setup, view, self.cluster))

    @hookimpl
    def trace(self, packet: Arrival, view: View) -> Iterable[Hop]:
        return explain.hop(packet, view, self.cluster)

    def _image(self, gateway: VpcEgressGateway, view: View) -> str:
        return str(self.config.image or deployment.default_image(gateway, view, self.cluster.namespace))

    def _pod_configs(self, setup: Setup, view: View) -> Iterator[Contribution]:
        rates = setup.spec.bandwidth
        routed = tuple(map(str, setup.routed))
        subnets = (subnet for subnet in view.select(SUBNETS, "vpc", setup.vpc) if subnet.on_router and subnet.spec.mtu > 0)
        mtus = tuple(sorted((str(block), subnet.spec.mtu) for subnet in subnets for block in subnet.applied_blocks))
        entries = {ENTRY: Forwarding(routed, bits_per_second(rates.ingress), bits_per_second(rates.egress), bool(setup.frr.vni), mtus)}
        namespace, subnet = setup.gateway.metadata.namespace, setup.external.metadata.name

        def with_nic(pod: Pod, nic: str) -> Contribution:
            interface = ExtraInterface(EXTERNAL, subnet, nic)
            return pod_config(self, pod, view, entries, namespace=namespace, interfaces=[interface], forwards=True)

        for pod in filter(is_configured_by_agent, pods_of(setup, view)):
            try:
                yield with_nic(pod, setup.link.nic)
            except Invalid as invalid:  # the name of the NIC is wrong. Raising would freeze the next hops
                view.warn(f"spec.externalSubnet: Subnet {subnet}: {invalid.message}", GATEWAYS.invalid_reason)
                if current := config_of(pod, view):
                    yield with_nic(pod, current.spec.interfaces[0].nic)
