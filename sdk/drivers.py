"""A node driver applies a kind of value that the agent itself does not know. [Node drivers](node-drivers.md) has an example."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence, Set
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar, NamedTuple, Protocol, TypeVar

from ovnloom.core.base.wait import Signal
from ovnloom.core.desired.driver_value import DriverValue
from ovnloom.core.desired.host import HostState
from ovnloom.core.desired.pod_network import PodNetworkState
from ovnloom.core.reading.contexts import NodeContext
from ovnloom.sdk.internal.carrier import Carriers
from ovnloom.sdk.internal.patience import within
from ovnloom.sdk.internal.undo import Undo
from ovnloom.sdk.pipeline import PipelineWatch
from ovnloom.sdk.switch import Switch

__all__ = [
    "Carriers",
    "DriverContext",
    "DriverValue",
    "NetworkNamespace",
    "NodeDriver",
    "Signal",
    "Undo",
    "Veth",
    "Wanted",
    "within",
]

V = TypeVar("V", bound=DriverValue)


@dataclass(frozen=True, slots=True)
class Wanted:
    """The *values* that plugins return for the node and its Pods, as far as the driver applies them.

    *unchanged_ports* are ports of Pods for which a plugin has failed: leave what they have. *is_complete* is false while a plugin has
    never answered for the node, so a value that is missing may still be wanted.
    """

    values: Sequence[DriverValue] = ()
    unchanged_ports: Set[str] = frozenset()
    is_complete: bool = True

    def of(self, kind: type[V]) -> list[V]:
        """Returns the values of one class."""
        return [value for value in self.values if isinstance(value, kind)]


class Veth(NamedTuple):
    """A veth pair from the node (*host_end*) into a namespace (*name*). *addresses* have prefix lengths."""

    host_end: str
    name: str
    mac: str
    addresses: tuple[str, ...]
    mtu: int


class NetworkNamespace(Protocol):
    """A network namespace that the agent reconciles like that of a Pod that routes. It ends with the agent."""

    @property
    def error(self) -> str:
        """Says why the last pass failed; empty if it did not."""

    @property
    def has_link(self) -> bool:
        """Says whether its veth pair still exists."""

    def recompute(self) -> None:
        """Asks for the desired state again."""

    async def remove(self) -> None:
        """Deletes the namespace and its veth pair."""


@dataclass(frozen=True, slots=True)
class DriverContext:
    """What a driver works with. *workers* reads objects and writes status and Events, as it does for node workers.

    Files in *run_folder* outlast the agent, but not a reboot. *recheck* has ``apply`` called again. *probe_api* raises ``OSError`` if the
    API server does not answer. *new_namespace* creates a ``NetworkNamespace`` from a ``Veth`` and a function that returns its state.
    """

    switch: Switch
    pipeline: PipelineWatch
    workers: NodeContext
    run_folder: Path
    recheck: Callable[[], None]
    probe_api: Callable[[], Awaitable[object]]
    new_namespace: Callable[[Veth, Callable[[], Iterable[PodNetworkState]]], Awaitable[NetworkNamespace]]


class NodeDriver:
    """Base of node drivers. *applies* names its subclasses of ``DriverValue``.

    The entry point group ``ovnloom.node_drivers`` names drivers. An installed driver runs on each node even while its plugin is disabled,
    so that it can remove what it has made. If a method raises, it is called again after a pause, and the agent's Pod is not Ready.
    """

    applies: ClassVar[tuple[type[DriverValue], ...]] = ()

    def __init__(self, context: DriverContext) -> None:
        self.context = context

    async def apply(self, wanted: Wanted) -> None:
        """Makes the node match *wanted*, and removes the rest.

        It is first called when the agent knows its Node and is connected to the switch. Then it is called after each change of *wanted*,
        each new connection to the switch, and each ``recheck``. A Pod with such a value starts when it has returned.
        """

    def node_state(self) -> Iterable[HostState]:
        """Returns what the agent should add to the node for this driver, such as an ``OvsPort``. It is called after ``apply``."""
        return ()

    async def run(self) -> None:
        """Runs in the background from the start of the agent, even without the API server. Watch for outside changes here."""

    async def stop(self) -> None:
        """Cleans up when the agent ends. The kubelet allows three seconds."""
