"""For a plugin that gives pods an egress of their own: rows that keep it from taking the replies to connections that came in elsewhere.

A router of OVN does not know connections, but the switch of a pod does. There an ACL without a verdict labels a connection by where its
first packet came from. A QoS rule turns the label into a mark on each reply, and a policy of the router follows the mark. So no row names a
pod or a port, and fragments and ICMP errors go the same way.

A marked packet must not reach a tunnel: the userspace datapath finds no route for it. Several objects may return the same rows, which stay
while one does.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.values import MapEntries, Row
from ovnloom.core.kube.kinds import SUBNETS, Subnet
from ovnloom.core.kube.names import in_ovn, localnet_port
from ovnloom.core.kube.resource import key_of
from ovnloom.core.ovn.keys import RowKey, Value
from ovnloom.core.reading.view import View
from ovnloom.sdk.internal.ovn.reserved import reserve_priority

__all__ = ["BY_GATEWAY_POD", "DIRECT", "FIRST_EGRESS_PATH", "marked_replies", "marked_requests", "return_paths", "unmarked"]

# Values of ``pkt.mark``; the last two are labels of connections, too. Nodes may see them: the bits are none of kube-proxy's or portmap's.
_FROM_NODE = 0x10  # a request that a node has sent or forwarded to one of its own pods
DIRECT = 0x20  # a reply to what came from the pod's node, or from its VLAN
BY_GATEWAY_POD = 0x40  # a reply to what a pod has translated
FIRST_EGRESS_PATH = "FirstEgressPath"  # the reason of an Event about open connections; no object is wrong
_VOID = 1  # a label that replaces another one; OVN takes 0 for none

_TO_NODE = reserve_priority("Logical_Router_Policy", 31300, "replies to connections that came in through the pod's node")
_TO_VLAN = reserve_priority("Logical_Router_Policy", 31301, "replies to connections that came in through the gateway of the pod's VLAN")
_LABELS = {
    DIRECT: reserve_priority("ACL", 9, "labels connections that come from the pod's node or VLAN; no verdict"),
    BY_GATEWAY_POD: reserve_priority("ACL", 11, "labels connections that come through a gateway's pod; no verdict"),
}
_OTHER_LABELS = reserve_priority("ACL", 12, "labels connections for other plugins; no verdict")
_NO_LABEL = reserve_priority("ACL", 10, "keeps these labels off connections that come from elsewhere")
_MARKS = reserve_priority("QoS", 100, "marks by which replies go back the way the request came")
_NODE_CHAIN = "home"  # of the plugin node: policies that send a pod's traffic to its node
_WANTED = "ovnloom-return-paths"  # in ``external_ids`` of the nodes' switch: somebody needs ``marked_requests``


def return_paths(subnets: Iterable[Subnet], view: View, cluster: ClusterConfig) -> Iterator[Row | MapEntries]:
    """Rows by which pods of *subnets* answer through their node what came through it, such as a NodePort or a ``hostPort``. On a VLAN with
    ``u2oInterconnection`` they answer through its gateway what came from there.

    Return them beside router policies that match by source. Subnets that need none are skipped. One with running Pods gets an Event
    ``FIRST_EGRESS_PATH`` when these rows are new.
    """
    for name in dict.fromkeys(subnet.metadata.name for subnet in subnets):
        subnet = view.applied_subnet(name)
        if subnet is None or name == cluster.node_switch or not in_ovn(subnet.spec.provider):
            continue
        if subnet.reached_by_nodes(cluster.router) and (join := view.applied_subnet(cluster.node_switch)):
            yield unmarked(join, DIRECT)  # with the kernel's datapath, a reply that the node forwards to another pod would keep it
            yield MapEntries(_switch(cluster.node_switch), "external_ids", {_WANTED: "true"})
            label, *others = marked_replies(subnet, f"pkt.mark == {_FROM_NODE}", DIRECT, view)
            yield from (label, *others)
            _warn_of_unlabelled_connections(subnet, label, view)
            yield _policy(cluster.router, _TO_NODE, f"pkt.mark == {DIRECT}", {"action": "jump", "jump_chain": _NODE_CHAIN})
        elif subnet.on_router and not subnet.routed_by_vpc:
            yield from _through_vlan(subnet, view, subnet.spec.vpc or cluster.router)


def marked_replies(subnet: Subnet, requests: str, mark: int, view: View) -> Iterator[Row]:
    """Rows that set ``pkt.mark`` to *mark* in the replies of pods in *subnet* to connections that match *requests*.

    *mark* is ``DIRECT``, ``BY_GATEWAY_POD``, or one of your own above 255. The switch of *subnet* then tracks all connections.
    """
    priority = _LABELS.get(mark, _OTHER_LABELS)
    yield _acl(subnet, priority, requests, {"action": "pass", "label": mark})
    # This matches nothing. It turns tracking on, and OVN commits what has passed a tier only if there is a later one.
    yield _acl(subnet, priority, "ip4 && ip6", {"action": "allow-related", "tier": 1})
    if mark == BY_GATEWAY_POD:
        # A UDP flow outlives the gateway's rule if the router translates its address now. Only a verdict changes the label of a connection.
        stale = f'inport == "{view.subnet_ports(subnet)[1]}" && udp && ct.est && !ct_mark.blocked && ct_label.obs_point_id == {mark}'
        yield _acl(subnet, _NO_LABEL, stale, {"action": "allow-related", "label": _VOID})
    yield _towards_router(subnet, f"ct.rpl && ct_label.obs_point_id == {mark}", mark, view)


def unmarked(subnet: Subnet, mark: int) -> Row:
    """The row that takes *mark* off what a router sends into *subnet*, so that it can reach a port on another node."""
    return _qos(subnet, "from-lport", f"pkt.mark == {mark}", 0)


def marked_requests(nodes: Subnet, port: str, pods: str, view: View, *, address_sets: bool = False) -> Iterator[Row]:
    """The row that marks what a node sends from its *port* in *nodes* to its *pods* (a port group), while ``return_paths`` needs it.

    With *address_sets*, *pods* is a name as ``view.address_set`` returns it.
    """
    sets = f"${pods}_v" if address_sets else f"${pods}_ip"
    if _WANTED in view.map_entries(_switch(nodes.metadata.name), "external_ids"):
        from_node = f'inport == "{port}" && is_chassis_resident("{port}")'  # or else every node has a flow for each of these pods
        yield _towards_router(nodes, f"{from_node} && (ip4.dst == {sets}4 || ip6.dst == {sets}6)", _FROM_NODE, view)


def _warn_of_unlabelled_connections(subnet: Subnet, label: Row, view: View) -> None:
    """Emits an Event when the ACL *label* is new to a Subnet with running Pods. It labels only connections that begin after it."""
    name = subnet.metadata.name
    if view.row_uuid(label.key) or not view.row_uuid(_switch(name)) or not view.addresses_in_use(name):
        return
    message = (
        "has its first egress path other than the Pod's node. Open connections that came in through a node, as to a NodePort, "
        "break if their Pod uses that path; reconnect them"
    )
    view.warn(message, FIRST_EGRESS_PATH, about=key_of(SUBNETS, subnet))


def _through_vlan(subnet: Subnet, view: View, router: str) -> Iterator[Row]:
    """What the router sends on other nodes arrives by the VLAN as well. It has the router's MAC address, unless the VLAN has several."""
    from_vlan = f'inport == "{localnet_port(subnet.metadata.name)}"'
    routed = [block for other in view.select(SUBNETS, "vpc", router) if other.routed_by_vpc for block in other.applied_blocks]
    for port in view.applied_rows(key_of(SUBNETS, subnet), "Logical_Router_Port")[:1]:
        yield from marked_replies(subnet, f"{from_vlan} && eth.src != {port.columns['mac']}", DIRECT, view)
        for block, gateway in zip(subnet.blocks, subnet.spec.gateway.split(","), strict=False):
            source = f"ip{block.version}.src"
            yield _policy(router, _TO_VLAN, f"pkt.mark == {DIRECT} && {source} == {block}", {"action": "reroute", "nexthops": (gateway,)})
            if others := ", ".join(str(other) for other in sorted(routed) if other.version == block.version):
                yield _acl(subnet, _NO_LABEL, f"{from_vlan} && {source} == {{{others}}}", {"action": "pass"})


def _towards_router(subnet: Subnet, match: str, mark: int, view: View) -> Row:
    """Marks at the router's port: a packet meets one QoS rule in each direction, and rates are at the ports of pods and nodes."""
    return _qos(subnet, "to-lport", f'outport == "{view.subnet_ports(subnet)[1]}" && {match}', mark)


def _qos(subnet: Subnet, direction: str, match: str, mark: int) -> Row:
    columns: dict[str, Any] = {"direction": direction, "priority": _MARKS, "match": match, "action": {"mark": mark}}
    return Row("QoS", columns, _switch(subnet.metadata.name).column("qos_rules"))


def _acl(subnet: Subnet, priority: int, match: str, more: dict[str, Value]) -> Row:
    columns: dict[str, Value] = {"direction": "to-lport", "priority": priority, "match": match, **more}
    return Row("ACL", columns, _switch(subnet.metadata.name).column("acls"))


def _policy(router: str, priority: int, match: str, action: dict[str, Value]) -> Row:
    columns: dict[str, Value] = {"priority": priority, "match": match, **action}
    return Row("Logical_Router_Policy", columns, RowKey("Logical_Router", router).column("policies"))


def _switch(name: str) -> RowKey:
    return RowKey("Logical_Switch", name)
