"""Joins clusters by OVN's interconnection: Pods of their default Vpcs reach each other."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from ovnloom.plugins.interconnect import model, routes, rows
from ovnloom.plugins.interconnect.commands import Commands
from ovnloom.plugins.interconnect.model import CONFIG_NAME, STATUS_NAME, VPCS, Config, Status
from ovnloom.plugins.interconnect.settings import InterconnectConfig
from ovnloom.sdk import (
    CONDITIONED_NODES,
    CONFIG_MAPS,
    NODES,
    PODS,
    SUBNETS,
    Annotations,
    ConfigMap,
    Contribution,
    Invalid,
    Kind,
    Labels,
    Node,
    Object,
    Plugin,
    Pod,
    Subnet,
    View,
    Warn,
    hookimpl,
    key_of,
    shown,
)
from ovnloom.sdk.names import CHASSIS, IC_GATEWAY_LABEL, REMOTE_TUNNELS, TRANSIT_ADDRESSES
from ovnloom.sdk.service_ranges import SERVICE_CIDRS
from ovnloom.sdk.uplinks import switch_restarts


class InterconnectPlugin(Plugin):
    """Clusters that are joined by OVN's interconnection."""

    name, requires, config_class = "interconnect", ("subnet", "node"), InterconnectConfig
    only_annotated = {PODS: []}  # only ``explain`` is about Pods
    supported_fields = (f"ConfigMap.name {CONFIG_NAME}", f"Node.label {IC_GATEWAY_LABEL}")

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        config_maps = replace(CONFIG_MAPS, namespace=self.cluster.namespace, render_if=lambda one: one.metadata.name == CONFIG_NAME)
        return [config_maps, CONDITIONED_NODES, SUBNETS, VPCS, PODS, SERVICE_CIDRS]

    @hookimpl
    def validate(self, obj: Object) -> Iterable[str]:
        if isinstance(obj, ConfigMap) and obj.metadata.name == CONFIG_NAME:
            yield from model.errors(obj.data, self.cluster.tunnel_type)
            yield from map(Warn, model.unknown_keys(obj.data))

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, ConfigMap) and obj.metadata.name == CONFIG_NAME and model.is_enabled(obj.data):
            yield from _missing_nodes(model.parse(obj.data), view)

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, ConfigMap) and obj.metadata.name == CONFIG_NAME:
            yield from self._interconnection(obj, view)
        elif isinstance(obj, Node) and IC_GATEWAY_LABEL in obj.metadata.labels and not self._enabled_config(view):
            yield Labels(key_of(NODES, obj), {IC_GATEWAY_LABEL: None})  # the ConfigMap may have gone while no controller ran
        elif isinstance(obj, Subnet) and obj.metadata.name == self.cluster.node_switch:
            yield Annotations(key_of(SUBNETS, obj), self._join_annotations(obj, view))

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        name = _subnet_name(obj, view)
        subnet = view.applied_subnet(name) if name else None
        config_map = self._enabled_config(view)
        if subnet is None or config_map is None or name == self.cluster.node_switch:
            return
        errors = list(model.errors(config_map.data, self.cluster.tunnel_type))
        for error in errors:
            yield f"other clusters: ConfigMap {CONFIG_NAME} is not applied: {error}"
        if errors:
            return
        config = model.parse(config_map.data)
        status = self._status(view)
        for problem in status.problems:
            yield f"other clusters: {problem}"
        if why := self._why_not_advertised(subnet, config, status):
            yield why
        else:
            yield from self._explain_routes(name, status, view)

    @hookimpl
    def commands(self) -> Mapping[str, Callable[..., None]]:
        commands = Commands(self.config, self.cluster)
        return {"controller": commands.controller, "certificate": commands.certificate, "forget": commands.forget}

    def _why_not_advertised(self, subnet: Subnet, config: Config, status: Status) -> str:
        """Returns why *subnet* exchanges no routes with other clusters; empty if it does."""
        if not _has_joined(config, status):
            return f"other clusters: this one has not joined them yet; see the Events of ConfigMap {CONFIG_NAME}"
        if subnet.spec.vpc not in ("", self.cluster.router):
            return f"other clusters are not reachable from Vpc {subnet.spec.vpc}, only from {self.cluster.router}"
        if not config.auto_route:
            return f"other clusters are reached by static routes only: auto-route is off in ConfigMap {CONFIG_NAME}"
        if not routes.is_advertised(subnet, self.cluster):
            why = "it has disableInterConnection" if subnet.spec.disable_inter_connection else "the Vpc's router does not route it"
            return f"Subnet {subnet.metadata.name} is not advertised to other clusters: {why}"
        return ""

    def _explain_routes(self, subnet_name: str, status: Status, view: View) -> Iterator[str]:
        local = routes.local_networks(view, self.cluster, status)
        decisions = list(routes.decide(status.routes, local, self.config.remote_blocks))
        reached = ", ".join(f"{decision.block} ({decision.route.zone})" for decision in decisions if not decision.refusal)
        yield f"Subnet {subnet_name} is advertised to other clusters, and it has routes to {reached or 'none of them'}"
        for decision in decisions:
            if decision.refusal:
                yield _refusal_message(decision)

    def _enabled_config(self, view: View) -> ConfigMap | None:
        config_map = view.get(CONFIG_MAPS, CONFIG_NAME, self.cluster.namespace)
        return config_map if config_map and model.is_enabled(config_map.data) else None

    def _status(self, view: View) -> Status:
        try:
            return model.read_status(view.get(CONFIG_MAPS, STATUS_NAME, self.cluster.namespace))
        except ValueError as error:
            raise Invalid(f"ConfigMap {STATUS_NAME} cannot be read ({error}); the routes stay until ovn-ic-controller writes it") from None

    def _join_annotations(self, join: Subnet, view: View) -> Mapping[str, str | None]:
        """The parts of the status that agents and the plugin vpc need, as annotations of the join Subnet."""
        try:
            status = self._status(view) if self._enabled_config(view) else Status()
        except Invalid:
            return {key: join.metadata.annotations.get(key) for key in (REMOTE_TUNNELS, TRANSIT_ADDRESSES)}
        tunnels = ",".join(sorted({address for gateway in status.gateways for address in gateway.addresses}))
        transit = ",".join(address for switch in status.switches for address in switch.addresses)
        return {REMOTE_TUNNELS: tunnels or None, TRANSIT_ADDRESSES: transit or None}

    def _interconnection(self, config_map: ConfigMap, view: View) -> Iterator[Contribution]:
        status = self._status(view)
        for problem in status.problems:
            view.warn(problem, "InterconnectionFailed")
        if not model.is_enabled(config_map.data):
            return
        config = model.parse(config_map.data)
        missing = list(_missing_nodes(config, view))
        if len(missing) == len(config.gateways):
            raise Invalid(missing[0])  # the earlier gateways stay
        for message in missing:
            view.warn(message)
        for node in view.list(NODES):
            if (is_gateway := node.metadata.name in config.gateways) or IC_GATEWAY_LABEL in node.metadata.labels:
                yield Labels(key_of(NODES, node), {IC_GATEWAY_LABEL: "true" if is_gateway else None})
        if _has_joined(config, status):
            for message in _chassis_conflicts(status, view):
                view.warn(message, "ChassisConflict")
            yield from self._rows(config, status, view)

    def _rows(self, config: Config, status: Status, view: View) -> Iterator[Contribution]:
        router, zone = self.cluster.router, config.membership.zone
        local, chassis = routes.local_networks(view, self.cluster, status), _gateway_chassis(config, view)
        denied, messages = routes.deny_list(local)
        yield rows.advertisement_options(config.auto_route, denied)
        for message in messages if config.auto_route else ():
            view.warn(message)
        if not chassis:
            view.warn("data.gw-nodes: none of these nodes has a chassis yet; check that ovs-ovn and kube-ovn-cni run there")
            return
        if name_clashes := [switch.name for switch in status.switches if view.get(SUBNETS, switch.name)]:
            raise Invalid(f"Subnet {name_clashes[0]} has the name of a transit switch; give the Subnet another name")
        nodes = (view.get(NODES, name) for name in config.gateways if switch_restarts(name, view))
        restarting = {node.metadata.annotations.get(CHASSIS) for node in nodes if node}
        for index, switch in enumerate(status.switches):
            first = index % len(chassis)  # so that each gateway carries a share
            yield from rows.ports(router, zone, switch, sorted([*chassis[first:], *chassis[:first]], key=restarting.__contains__))
            yield from rows.border_policies(router, zone, switch, local)
        for decision in routes.decide(status.routes, local, self.config.remote_blocks) if config.auto_route else ():
            if decision.refusal:
                view.warn(_refusal_message(decision), "RouteConflict")
            else:
                yield rows.learned_route(router, decision)


def _subnet_name(obj: Object, view: View) -> str:
    """Returns the name of a Subnet, or of the Subnet that a Pod is in; empty for anything else."""
    if isinstance(obj, Subnet):
        return obj.metadata.name
    lease = view.address_of(obj) if isinstance(obj, Pod) else None
    return lease.subnet if lease else ""


def _has_joined(config: Config, status: Status) -> bool:
    return status.membership is not None and config.membership.is_same_zone(status.membership)


def _refusal_message(decision: routes.Decision) -> str:
    return f"there is no route to {decision.block} of cluster {decision.route.zone}: {decision.refusal}"


def _missing_nodes(config: Config, view: View) -> Iterator[str]:
    for name in config.gateways:
        if view.get(NODES, name) is None:
            yield f"data.gw-nodes: there is no Node {shown(name)}; name another one, or add it to the cluster"


def _gateway_chassis(config: Config, view: View) -> Sequence[str]:
    """Gateways that are not ready stay in the list, because OVN fails over by itself. But it binds a port with several gateways only to one
    that reaches another node, so the last ready node of a cluster is listed alone.
    """
    nodes = [node for name in config.gateways if (node := view.get(CONDITIONED_NODES, name)) and node.metadata.annotations.get(CHASSIS)]
    ready = [node for node in nodes if node.ready]
    if len(ready) == 1 and sum(node.ready for node in view.list(CONDITIONED_NODES)) == 1:
        nodes = ready
    return list(dict.fromkeys(node.metadata.annotations[CHASSIS] for node in nodes))


def _chassis_conflicts(status: Status, view: View) -> Iterator[str]:
    remote = {gateway.chassis: gateway for gateway in status.gateways}
    for node in view.list(NODES):
        if gateway := remote.get(node.metadata.annotations.get(CHASSIS, "")):
            yield (
                f"node {node.metadata.name} has the same chassis name as gateway {gateway.node} of cluster {gateway.zone}, so no tunnel "
                "can be set up; set networking.CLUSTER_NAME in the chart, then delete system-id.conf in OPENVSWITCH_DIR of that node "
                "and its Pod of ovs-ovn"
            )
