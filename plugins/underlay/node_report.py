"""Reports the state of a node's uplinks in labels and annotations of its Node, under Kube-OVN's keys."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple, TypeAlias

from ovnloom.plugins.underlay.model import PROVIDER_NETWORKS, ProviderNetwork
from ovnloom.sdk import NODES, Node, View
from ovnloom.sdk.names import report_key
from ovnloom.sdk.node import NodeContext, UplinkReport
from ovnloom.sdk.uplinks import DEFAULT_ROUTE

Patch: TypeAlias = Mapping[str, str | None]  # of labels or annotations; ``None`` removes the key

LABEL_SUFFIXES = ("ready", "interface", "mtu", "exclude", "vlan_interfaces")
ANNOTATION_SUFFIXES = ("err_mesg", "warning", "no_carrier")
MAX_ERROR_LENGTH = 1000  # characters


class NodePatch(NamedTuple):
    labels: Patch
    annotations: Patch


async def report_uplinks(context: NodeContext) -> None:
    """Patches the Node whenever its labels or annotations differ from the state of its uplinks."""

    def unreported(view: View) -> NodePatch | None:
        node = view.get(NODES, context.node)
        return changes(node, view.list(PROVIDER_NETWORKS), context.uplinks) if node else None

    while True:
        labels, annotations = await context.wait_for(PROVIDER_NETWORKS, unreported)
        await context.mark_node(labels=labels, annotations=annotations)


def changes(node: Node, networks: Iterable[ProviderNetwork], uplinks: Mapping[str, UplinkReport]) -> NodePatch | None:
    """The patch that *node* needs, or ``None``. A network whose uplink has no state yet keeps what was last reported."""
    labels, annotations, pending_networks = dict[str, str](), dict[str, str](), set[str]()
    for network in networks:
        name = network.metadata.name
        if not network.includes(node):
            labels[report_key(name, "exclude")] = "true"
        elif uplink := uplinks.get(name):
            labels |= {report_key(name, suffix): value for suffix, value in _labels(uplink).items()}
            annotations |= {report_key(name, suffix): text[:MAX_ERROR_LENGTH] for suffix, text in _annotations(uplink).items() if text}
        else:
            pending_networks.add(name)
    patch = NodePatch(
        _patch(node.metadata.labels, labels, LABEL_SUFFIXES, pending_networks),
        _patch(node.metadata.annotations, annotations, ANNOTATION_SUFFIXES, pending_networks),
    )
    return patch if any(patch) else None


def _labels(uplink: UplinkReport) -> Mapping[str, str]:
    if uplink.error:
        return {}
    return {"ready": "true", "interface": uplink.nic, "mtu": str(uplink.mtu)} | ({"vlan_interfaces": "true"} if uplink.vlan_devices else {})


def _annotations(uplink: UplinkReport) -> Mapping[str, str]:
    """A dead link leaves the label ``ready``: the node has its bridge, and Pods that select the label stay."""
    no_carrier = DEFAULT_ROUTE if uplink.lost_default_route else "true" if uplink.no_carrier else ""
    return {"err_mesg": uplink.error, "warning": uplink.warning, "no_carrier": no_carrier}


def _patch(current: Mapping[str, str], wanted: Mapping[str, str], suffixes: Iterable[str], pending_networks: Iterable[str]) -> Patch:
    """Also removes the keys of networks that are gone, but not those of *pending_networks*."""
    endings = tuple(report_key("", suffix) for suffix in suffixes)
    kept = {report_key(name, suffix) for name in pending_networks for suffix in suffixes}
    stale = {key: None for key in current if key.endswith(endings) and key not in wanted and key not in kept}
    return {key: value for key, value in wanted.items() if current.get(key) != value} | stale
