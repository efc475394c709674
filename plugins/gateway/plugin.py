"""How traffic leaves the cluster: gateways of Subnets, and next hops of single pods."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from hashlib import sha256

import msgspec

from ovnloom.plugins.gateway import model, rows
from ovnloom.plugins.gateway.dead_gateways import DeadChassisRemover
from ovnloom.plugins.gateway.model import Gateway
from ovnloom.plugins.gateway.north_gateway import NORTH_GATEWAY, TakenByOthers, annotated_next_hops, next_hops, unreadable_routers
from ovnloom.plugins.gateway.settings import GatewayConfig
from ovnloom.plugins.gateway.validate import no_gateway, problems
from ovnloom.sdk import (
    CONDITIONED_NODES,
    IPS,
    PODS,
    SUBNETS,
    ConditionedNode,
    Contribution,
    Invalid,
    Kind,
    Level,
    Object,
    Plugin,
    Pod,
    Problem,
    Subnet,
    View,
    Warn,
    Worker,
    hookimpl,
    key_of,
    older_first,
    reserve_priority,
    shown,
)
from ovnloom.sdk.names import CHASSIS, ROUTED, SUBMARINER_GATEWAY
from ovnloom.sdk.ovn import southbound_of_environment
from ovnloom.sdk.replies import return_paths
from ovnloom.sdk.uplinks import has_lost_default_route

EGRESS_PRIORITY = reserve_priority("Logical_Router_Policy", 29000, "the egress path of the cluster")  # the plugin node has the same
TO_HOSTS_PRIORITY = reserve_priority("Logical_Router_Policy", 29405, "to hosts on a VLAN, from pods that leave by chosen nodes")
POD_EGRESS_PRIORITY = reserve_priority("Logical_Router_Policy", 29250, "the egress path of one pod")
POD_TO_HOSTS_PRIORITY = reserve_priority("Logical_Router_Policy", 29412, "to hosts on a VLAN, from a pod with its own egress path")
MAX_NAMED = 3  # nodes in a message
MAX_ECMP = 16  # active gateways of a Subnet; further ones are standby

FIELDS = (
    *("gatewayType", "gatewayNode", "gatewayNodeSelectors", "enableEcmp", "natOutgoingPolicyRules"),
    *("externalEgressGateway", "policyRoutingPriority", "policyRoutingTableID"),
)


class GatewayPlugin(Plugin):
    name, requires, config_class = "gateway", ("subnet", "node"), GatewayConfig
    critical = True  # a pod must not send through another gateway than its own
    only_annotated = {PODS: [NORTH_GATEWAY]}
    supported_fields = (*(f"Subnet.spec.{field}" for field in FIELDS), f"Pod.{NORTH_GATEWAY}")

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        indexes = {
            **SUBNETS.indexes,
            "gateway type": lambda subnet: ["other"] if subnet.spec.gateway_type not in ("", "distributed") else [],
            "routing table": lambda subnet: [str(subnet.spec.policy_routing_table_id)] if subnet.spec.external_egress_gateway else [],
        }
        node_indexes = {**CONDITIONED_NODES.indexes, "submariner": lambda node: [node.metadata.labels.get(SUBMARINER_GATEWAY, "")]}
        return [replace(SUBNETS, indexes=indexes), replace(CONDITIONED_NODES, indexes=node_indexes), PODS, IPS, model.VPCS]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Subnet):
            yield from map(Warn, unreadable_routers(obj))
        match obj:
            case Subnet() if self._has_node_gateways(obj):
                yield from problems(obj)
                if view.has_good_state(key_of(SUBNETS, obj)):  # else its pods start, and reach each other
                    yield from no_gateway(obj)
                yield from self._shared_table(obj, view)
            case Pod():
                try:
                    annotated_next_hops(obj)
                except Invalid as invalid:
                    yield str(invalid)

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Subnet) and self._has_node_gateways(obj):
            _note_submariner(obj, view)
        match obj:
            case Subnet() if obj.metadata.name == self.cluster.node_switch:
                # Not before the defaults are written: they wait for all rows, this row waits for the switch, and the switch for them.
                if view.applied_subnet(obj.metadata.name) and any(True for _ in view.select(SUBNETS, "gateway type", "other")):
                    yield rows.exit_port(obj.metadata.name)
            case Subnet() if obj.spec.gateway_type == "centralized" and self._has_node_gateways(obj):
                yield from self._egress(obj, view)
            case Pod():
                yield from self._pod_egress(obj, view)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, Subnet) or not self._has_node_gateways(obj) or any(view.errors_of(key_of(SUBNETS, obj))):
            return None
        alone = obj.spec.gateway_type == "centralized" and not self._uses_ecmp(obj)
        rules = obj.spec.nat_outgoing_policy_rules if obj.spec.nat_outgoing else ()
        return {
            "activateGateway": model.active(self._gateways(obj, view), model.published_status(obj).activate_gateway) if alone else "",
            "natOutgoingPolicyRules": [_numbered(obj, index) for index in range(len(rules))],
        }

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Subnet) and obj.spec.gateway_type == "centralized" and self._has_node_gateways(obj):
            gateways = model.in_failover_order(self._gateways(obj, view), model.published_status(obj).activate_gateway)
            names = ", ".join(gateway.node + ("" if gateway.ready else " (not ready)") for gateway in gateways)
            yield f"its pods leave the cluster by {'all of ' if self._uses_ecmp(obj) else 'the first live one of '}{names or 'no node'}"

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Subnet) and obj.spec.gateway_type == "centralized" and self._has_node_gateways(obj):
            yield from _missing_nodes(obj, view)

    @hookimpl
    def workers(self) -> Iterable[Worker]:
        database = southbound_of_environment()
        return [DeadChassisRemover(*database).run] if database else []

    def _has_node_gateways(self, subnet: Subnet) -> bool:
        """Whether pods of *subnet* leave the cluster through nodes. In other Vpcs and in Vlans they do not."""
        return subnet.metadata.name != self.cluster.node_switch and subnet.reached_by_nodes(self.cluster.router)

    def _uses_ecmp(self, subnet: Subnet) -> bool:
        return bool(subnet.spec.enable_ecmp or self.config.ecmp)

    def _gateways(self, subnet: Subnet, view: View) -> list[Gateway]:
        """The gateways of *subnet*: the nodes that it names and that have a chassis and a port on the join switch."""
        found: Iterable[ConditionedNode | None]
        if entries := model.listed(subnet):
            found = [view.get(CONDITIONED_NODES, name) for name in dict.fromkeys(entry.name for entry in entries)]
        else:
            found = [node for node in view.list(CONDITIONED_NODES) if model.is_gateway(subnet, node)]
        gateways = []
        for node in found:
            if node and (chassis := node.metadata.annotations.get(CHASSIS)) and (lease := view.address_of(node)):
                addresses = {family: address for family, address in ((4, lease.v4), (6, lease.v6)) if address}
                gateways.append(Gateway(node.metadata.name, chassis, addresses, node.ready and not has_lost_default_route(node)))
        return gateways

    def _egress(self, subnet: Subnet, view: View) -> Iterator[Contribution]:
        missing = list(_missing_nodes(subnet, view))
        if missing and len(missing) == len(model.listed(subnet)) and view.applied_subnet(subnet.metadata.name):
            raise Invalid(missing[0], reason=SUBNETS.invalid_reason)  # the pods leave the cluster as before
        for message in (*missing, *self._unusable_nodes(subnet, view)):
            view.warn(message)
        if nobody := list(no_gateway(subnet)):
            view.warn(f"{nobody[0]}; until then the Subnet's pods do not leave the cluster", SUBNETS.invalid_reason, in_part=True)
        elif not model.listed(subnet) and not any(model.is_gateway(subnet, node) for node in view.list(CONDITIONED_NODES)):
            view.warn("spec.gatewayNodeSelectors: match no Node; until they do the Subnet's pods do not leave the cluster")
        gateways = self._gateways(subnet, view)
        if not gateways:  # none is there, or has its address yet
            return
        _note_failed_gateways(gateways, view)
        yield from return_paths([subnet], view, self.cluster)
        ways = rows.WaysOut(self.cluster.router, EGRESS_PRIORITY, TO_HOSTS_PRIORITY, view.interconnected_blocks(self.cluster.router))
        if not model.has_several(subnet):
            yield from rows.via_gateway(subnet, gateways[0], ways)
            return
        if self._uses_ecmp(subnet):
            first_node_of_exit = {rows.exit_name(subnet.metadata.name, gateway.node): gateway.node for gateway in gateways[:MAX_ECMP]}
        else:
            active = model.active(gateways, model.published_status(subnet).activate_gateway)
            first_node_of_exit = {rows.exit_name(subnet.metadata.name): active}
        exits = {name: self._usable_gateways(model.in_failover_order(gateways, first), view) for name, first in first_node_of_exit.items()}
        yield from rows.via_exits(subnet, exits, self.cluster.node_switch, ways)

    @staticmethod
    def _unusable_nodes(subnet: Subnet, view: View) -> Iterator[str]:
        """A message for each named gateway that is in the cluster and cannot serve."""
        for node in filter(None, (view.get(CONDITIONED_NODES, entry.name) for entry in model.listed(subnet))):
            if has_lost_default_route(node):
                yield f"spec.gatewayNode: the NIC with the default route of node {node.metadata.name} has no carrier; check its cable"
            elif node.ready and CHASSIS not in node.metadata.annotations:
                yield f"spec.gatewayNode: ovnloom does not run on node {node.metadata.name} (the chart's value nodes); name another one"

    @staticmethod
    def _usable_gateways(gateways: list[Gateway], view: View) -> list[Gateway]:
        """*gateways*, but only the first one if it is the only ready node of the cluster.

        With several, OVN decides by BFD between nodes which one is active. A node that reaches no other one never becomes active. In other
        cases gateways that are not ready stay in the list, at the end, so that no row changes when they come back.
        """
        dead = [gateway for gateway in gateways if not gateway.ready]
        return gateways[:1] if dead and sum(node.ready for node in view.list(CONDITIONED_NODES)) == 1 else gateways

    def _shared_table(self, subnet: Subnet, view: View) -> Iterator[str]:
        """Complains if nodes use the same routing table for an older Subnet. It can have only one default route."""
        if not model.has_egress_gateway(subnet, self.cluster.router):
            return
        for other in view.select(SUBNETS, "routing table", str(subnet.spec.policy_routing_table_id)):
            if model.has_egress_gateway(other, self.cluster.router) and older_first(other) < older_first(subnet):
                yield (
                    f"spec.policyRoutingTableID: {subnet.spec.policy_routing_table_id} is already used by Subnet {other.metadata.name}; "
                    "give a table that no other Subnet has"
                )
                return

    def _pod_egress(self, pod: Pod, view: View) -> Iterator[Contribution]:
        if not (lease := view.address_of(pod)) or not (subnet := view.applied_subnet(lease.subnet)):
            return
        vpc = subnet.spec.vpc or self.cluster.router
        try:
            hops = next_hops(pod, lease, view, self.cluster, vpc)
        except TakenByOthers as taken:
            if pod.metadata.annotations.get(ROUTED) != "true":
                raise  # it does not start
            view.warn(f"{taken}. Until then nothing that the pod sends leaves the cluster", taken.reason)
            hops = dict.fromkeys(annotated_next_hops(pod), "")
        yield from return_paths([subnet] if hops else (), view, self.cluster)
        for family, hop in hops.items():
            from_pod = f"ip{family}.src == {lease.v4 if family == 4 else lease.v6}"
            yield rows.via_router(from_pod, hop, lease.subnet, vpc, POD_EGRESS_PRIORITY)
            if hosts := rows.to_blocks(family, view.interconnected_blocks(vpc)):
                yield rows.via_router(f"{from_pod} && {hosts}", hop, lease.subnet, vpc, POD_TO_HOSTS_PRIORITY)


def _note_failed_gateways(gateways: Iterable[Gateway], view: View) -> None:
    """Says it in the Subnet's condition. Kubernetes has an Event for the Node."""
    if failed := [gateway.node for gateway in gateways if not gateway.ready]:
        names = ", ".join(failed[:MAX_NAMED]) + (" and others" if len(failed) > MAX_NAMED else "")
        view.warn(Problem(f"gateway node {names} is not ready; connections that left through it have to be opened again", Level.WAITING))


def _note_submariner(subnet: Subnet, view: View) -> None:
    """Says in the Subnet's condition if its Pods do not see who asks their Services from other clusters."""
    submariners = {node.metadata.name for node in view.select(CONDITIONED_NODES, "submariner", "true")}
    own = {entry.name for entry in model.listed(subnet)}
    if submariners and not (len(own) == 1 and own <= submariners):
        message = "endpoints of Services see Submariner's gateway node instead of the Pods of other clusters"
        view.warn(Problem(f"{message}; make that node the only spec.gatewayNode", Level.WAITING))


def _missing_nodes(subnet: Subnet, view: View) -> Iterator[str]:
    """A message for each gateway that is named and not in the cluster."""
    for entry in model.listed(subnet):
        if view.get(CONDITIONED_NODES, entry.name) is None:
            yield f"spec.gatewayNode: there is no Node {shown(entry.name)}; name another one, or add it to the cluster"


def _numbered(subnet: Subnet, index: int) -> Mapping[str, object]:
    """The NAT rule *index* as ``status`` has it, with an id that changes with the rule."""
    rule: Mapping[str, object] = msgspec.to_builtins(subnet.spec.nat_outgoing_policy_rules[index])
    digest = sha256(f"{subnet.metadata.name} {index} ".encode() + msgspec.json.encode(rule)).hexdigest()
    return {"ruleID": digest[:12], **{key: value for key, value in rule.items() if value}}
