"""All hooks. A plugin names only the arguments it uses. ``docs/hooks.md`` has details and examples.

All but ``workers``, ``node_workers`` and ``commands`` are pure: no I/O, no clock, no globals. They return data; core acts.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

import pluggy

if TYPE_CHECKING:
    from prometheus_client import Metric

    from ovnloom.core.desired.hop import Arrival, Hop
    from ovnloom.core.desired.host import HostState, Route
    from ovnloom.core.desired.pod_network import ForEntry, PodNetworkState
    from ovnloom.core.desired.values import AddressLease, AddressRequest, Contribution
    from ovnloom.core.kube.kinds import Node, Pod
    from ovnloom.core.kube.pod_config import InterfaceAddresses
    from ovnloom.core.kube.resource import Kind, Object
    from ovnloom.core.reading.contexts import NodeWorker, Worker
    from ovnloom.core.reading.view import View

API_VERSION = "1.5"

PROJECT = "ovnloom"
hookspec = pluggy.HookspecMarker(PROJECT)
hookimpl = pluggy.HookimplMarker(PROJECT)

OLDER_NAMES = {"admission": "admission_warnings", "attach": "pod_routes"}  # of hooks: plugins that implement these are asked as well


class ControllerHooks:
    """Hooks of kube-ovn-controller."""

    @hookspec
    def resource_kinds(self) -> Iterable[Kind[Object]]:  # type: ignore[empty-body]
        """The kinds of objects that this plugin reads."""

    @hookspec
    def validate(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """What is wrong with *obj*: a message for each error, which its author reads. Name the field and say what to write instead."""

    @hookspec
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        """The addresses that *obj* needs, each for a port of its own; ``None`` or ``()``: none."""

    @hookspec
    def address_candidates(
        self, obj: Object, subnets: Sequence[str], view: View, request: AddressRequest
    ) -> Sequence[str | AddressLease] | None:
        """Those of *subnets* that may give *obj* an address, in the order in which they are tried."""

    @hookspec
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:  # type: ignore[empty-body]
        """Everything that should exist because *obj* exists."""

    @hookspec
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        """Fields of the ``status`` of *obj*; ``None`` if there is nothing to write."""

    @hookspec
    def explain(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """What ``ovnloom explain`` says of *obj* beside its rows: a message for each fact."""

    @hookspec
    def trace(self, packet: Arrival, view: View) -> Iterable[Hop]:  # type: ignore[empty-body]
        """What a pod or node does with *packet*, for ``ovnloom trace``. Yield one ``Hop``, or nothing if the packet is not yours."""

    @hookspec
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """Warnings for the user who creates or changes *obj*. ``kubectl`` prints them, and the object is stored."""

    @hookspec
    def validate_change(self, obj: Object, old: Object | None, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """Why *obj* must not be created, or *old* not be changed into it: a message for each error."""

    @hookspec
    def validate_deletion(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """Why *obj* must not be deleted: a message for each reason, with what to do first."""

    @hookspec
    def workers(self) -> Iterable[Worker]:  # type: ignore[empty-body]
        """Coroutine functions that run in the background, for what the other hooks may not do: ask a server, wait for a time."""

    @hookspec
    def metrics(self, view: View) -> Iterable[Metric]:  # type: ignore[empty-body]
        """The plugin's own metrics, on the page ``/metrics`` of the controller. Agents have the same hook."""

    @hookspec
    def commands(self) -> Iterable[Callable[..., None]] | Mapping[str, Callable[..., None]]:  # type: ignore[empty-body]
        """Functions that become commands of ``ovnloom``, behind the name of the plugin."""

    @hookspec
    def admission(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """The older name of ``admission_warnings``."""


class AgentHooks:
    """Hooks of kube-ovn-cni, on every node."""

    @hookspec
    def node_kinds(self) -> Iterable[Kind[Object]]:  # type: ignore[empty-body]
        """The kinds of objects that the hooks on each node read, beside Nodes, Subnets and the Pods of the node."""

    @hookspec
    def node_state(self, node: Node, view: View) -> Iterable[HostState]:  # type: ignore[empty-body]
        """What the kernel and the switch of *node* should have: links, addresses, routes, kernel settings, packet filter rules, ports."""

    @hookspec
    def pod_state(self, pod: Pod, port: str, provider: str, view: View) -> Iterable[HostState]:  # type: ignore[empty-body]
        """What the node of *pod* should have because of it: a rate, a mirror, a rule. Return values of ``ovnloom.sdk.node``."""

    @hookspec
    def pod_network(  # type: ignore[empty-body]
        self, pod: Pod, entries: Mapping[str, str], interfaces: Mapping[str, InterfaceAddresses], view: View
    ) -> Iterable[PodNetworkState | ForEntry]:
        """What the network namespace of *pod* should have, so that a pod without privileges can route, translate and limit traffic."""

    @hookspec
    def node_workers(self) -> Iterable[NodeWorker]:  # type: ignore[empty-body]
        """Coroutine functions that run in the background on each node, as ``workers`` do in the controller."""

    @hookspec
    def pod_routes(self, pod: Pod, interface: str, provider: str, view: View) -> Iterable[Route]:  # type: ignore[empty-body]
        """Routes that *pod* gets when it starts, beside the default route by its Subnet's gateway. *interface* is its network interface."""

    metrics = ControllerHooks.metrics

    @hookspec
    def attach(self, pod: Pod, interface: str, view: View) -> Iterable[Route]:  # type: ignore[empty-body]
        """The older name of ``pod_routes``."""
