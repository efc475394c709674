"""Nodes as chassis: what the option ``requested-chassis`` of a port calls them, and the row of their template variables."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ovnloom.sdk import NODES, SUBNETS, Node, Row, RowKey, View
from ovnloom.sdk.names import CHASSIS, REMOTE_TUNNELS


def template_variables(node: Node) -> Iterator[Row]:
    """Plugins add their variables to this row. It stays without any: ovn-controller 25.03 aborts if it is deleted and comes back."""
    if chassis := node.metadata.annotations.get(CHASSIS):
        yield Row("Chassis_Template_Var", {"chassis": chassis})


def requested_chassis(nodes: Sequence[str], join_subnet: str, view: View) -> Sequence[str]:
    """The names of the *nodes*; those of their chassis if there are several and the cluster is joined to others.

    ovn-northd binds a port with several nodes to another cluster's gateway if that has the host name of the first. It leaves a port with
    one node to the ovn-controller of that name, so an ordinary pod need not depend on its Node.
    """
    if len(nodes) == 1 or not _is_joined(join_subnet, view):
        return nodes
    return [(node.metadata.annotations.get(CHASSIS) if (node := view.get(NODES, name)) else "") or name for name in nodes]


def _is_joined(join_subnet: str, view: View) -> bool:
    """Reading ``ic-route-adv`` renders the pod again when the cluster joins.

    The annotation of the join Subnet outlasts a restart with an invalid ``ovn-ic-config``.
    """
    if "ic-route-adv" in view.map_entries(RowKey("NB_Global", "."), "options"):
        return True
    return (join := view.get(SUBNETS, join_subnet)) is not None and REMOTE_TUNNELS in join.metadata.annotations
