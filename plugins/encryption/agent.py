"""The node's side: keeps WireGuard to all other nodes, publishes this node's keys, and reports its state."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple

import structlog

from ovnloom.plugins.encryption import switch, wireguard
from ovnloom.plugins.encryption.kernel import ROUTING_TABLE
from ovnloom.plugins.encryption.mesh import GRACE, MAX_PAUSE, Mesh, Outcome, switch_folder
from ovnloom.plugins.encryption.model import DEVICE_PREFIX, ROTATE_KEY, TUNNEL_MODE, WIREGUARD_KEYS
from ovnloom.plugins.encryption.older_pods import warn_older_pods
from ovnloom.plugins.encryption.rules import BRIDGE, TABLE
from ovnloom.plugins.encryption.settings import EncryptionConfig
from ovnloom.plugins.encryption.trust import Claim
from ovnloom.sdk import NODES, GaugeMetricFamily, Metric, Node, Plugin, Retry, View, hookimpl
from ovnloom.sdk.kernel import watching
from ovnloom.sdk.names import ALLOCATED, AWAITED_TABLE, CHASSIS, TUNNEL_OVERHEAD
from ovnloom.sdk.node import HostState, NodeContext, NodeWorker, OvsExternalId
from ovnloom.sdk.programs import delay

log = structlog.get_logger()

OVERHEAD = "80,100"  # bytes with IPv4 and IPv6: the headers of IP, UDP and WireGuard (60, 80), and padding to a multiple of 16
DEBOUNCE = 0.05  # seconds: changes come in bursts
PEERS_PER_EVENT = 3
IN_USERSPACE = (
    "this kernel has no WireGuard, so nothing reaches other nodes while this node's Pod of kube-ovn-wireguard restarts, as in an upgrade; "
    "use a kernel with WireGuard, or drain the node first"
)
REPEAT_AFTER = 30 * 60  # seconds: Events expire after an hour


class NodeInputs(NamedTuple):
    """What a pass needs from the Node objects. *request* (the annotation ``rotate-key``) and *label* are this node's."""

    claims: tuple[Claim, ...]
    request: str
    label: str


class EncryptionAgent(Plugin):
    name, config_class = "encryption", EncryptionConfig
    _outcome: Outcome | None = None

    @hookimpl
    def node_state(self, node: Node) -> Iterable[HostState]:
        if self.cluster.non_primary_cni or node.metadata.annotations.get(ALLOCATED) == "true":  # before, the node has no state at all
            yield OvsExternalId(TUNNEL_OVERHEAD, OVERHEAD if self.config.lower_mtu else "0,0")
            yield OvsExternalId(AWAITED_TABLE, TABLE if self.config.mode == "strict" else "")

    @hookimpl
    def node_workers(self) -> Iterable[NodeWorker]:
        return [self.encrypt]

    @hookimpl
    def metrics(self) -> Iterator[Metric]:
        if (outcome := self._outcome) is None:
            return
        peers = GaugeMetricFamily("ovnloom_encryption_peers", "Other nodes, by what becomes of packets to them.", labels=["state"])
        lost = GaugeMetricFamily("ovnloom_encryption_peer_unreachable", "1: WireGuard does not reach this node.", labels=["peer"])
        encrypted = sum(outcome.reachable.values())
        peers.add_metric(["encrypted"], encrypted)
        peers.add_metric(["clear"], len(outcome.clear))
        peers.add_metric(["dropped"], len(outcome.reachable) - encrypted - len(outcome.clear))
        for name, is_reachable in outcome.reachable.items():
            if not is_reachable:
                lost.add_metric([name], 1)
        yield from (peers, lost)
        if outcome.key_made:
            yield GaugeMetricFamily("ovnloom_encryption_key_created_seconds", "When this node made its newest key.", value=outcome.key_made)

    async def encrypt(self, context: NodeContext) -> None:
        """Until cancelled. What it has set up stays, so packets pass while the agent restarts."""
        worker = _Worker(self.config, context)
        with watching(worker.host_changed, (DEVICE_PREFIX, BRIDGE, switch.TUNNEL_BRIDGE, TABLE), ROUTING_TABLE):
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(switch.watch(switch_folder(), worker.host_changed))
                tasks.create_task(worker.follow_nodes())
                tasks.create_task(warn_older_pods(context, switch_folder()))
                while True:
                    self._outcome = await worker.next_pass() or self._outcome


class _Worker:
    _node: Node  # its own, as it was last seen

    def __init__(self, config: EncryptionConfig, context: NodeContext) -> None:
        self._config, self._context, self._mesh = config, context, Mesh(config)
        self._inputs: NodeInputs | None = None
        self._state: switch.SwitchState | None = None
        self._woken, self._full_resync, self._due = asyncio.Event(), True, time.time() + MAX_PAUSE
        self._failures, self._failing_since = 0, 0.0
        self._has_checked_kernel = False
        self._warned: dict[str, tuple[str, float]] = {}  # by reason: the last message, and when

    def host_changed(self) -> None:
        self._full_resync = True
        self._woken.set()

    async def follow_nodes(self) -> None:
        def changed_inputs(view: View) -> NodeInputs | None:
            nodes, own = view.list(NODES), view.get(NODES, self._context.node)
            if own is None:
                return None
            self._node = own
            claims = tuple(sorted(map(_claim, nodes)))
            inputs = NodeInputs(claims, own.metadata.annotations.get(ROTATE_KEY, ""), own.metadata.labels.get(TUNNEL_MODE, ""))
            return None if inputs == self._inputs else inputs

        while True:
            self._inputs = await self._context.wait_for(NODES, changed_inputs)
            self._woken.set()

    async def next_pass(self) -> Outcome | None:
        """Waits until there is something to do, and does it. ``None``: it has failed, and is tried again."""
        with suppress(TimeoutError):
            async with asyncio.timeout(self._due - time.time()):
                await self._woken.wait()
        await asyncio.sleep(DEBOUNCE)
        self._woken.clear()
        self._due, outcome = time.time() + MAX_PAUSE, None
        if (inputs := self._inputs) is None:
            return None
        own = next(claim for claim in inputs.claims if claim.node == self._context.node)
        full_resync, self._full_resync = self._full_resync, False
        try:
            if full_resync or self._state is None:
                self._state = await switch.read(switch_folder())
            outcome = await asyncio.to_thread(
                self._mesh.converge, own, inputs.claims, inputs.request, self._state, time.time(), full_resync=full_resync
            )
            self._due, problem = outcome.due, outcome.problem
            await self._publish(outcome, own, inputs.label)
            if not problem and not self._has_checked_kernel:
                await self._check_kernel()
        except (OSError, Retry) as error:
            problem = str(error)
        self._report(problem, outcome)
        return outcome

    async def _check_kernel(self) -> None:
        if await asyncio.to_thread(wireguard.is_in_userspace):
            self._context.warn(NODES, self._node, IN_USERSPACE, "NoKernelWireGuard")
        self._has_checked_kernel = True

    async def _publish(self, outcome: Outcome, own: Claim, present_label: str) -> None:
        """Raises ``Retry``."""
        label = "failed" if outcome.problem else "partial" if outcome.clear else self._config.mode
        if (outcome.signed or "", label) != (own.signed, present_label):
            await self._context.mark_node(labels={TUNNEL_MODE: label}, annotations={WIREGUARD_KEYS: outcome.signed})

    def _report(self, problem: str, outcome: Outcome | None) -> None:
        now = time.time()
        if problem:
            self._failures, self._failing_since = self._failures + 1, self._failing_since or now
            self._full_resync, self._due = True, min(self._due, now + delay(self._failures, first=0.2, most=10.0))
            log.warning("encryption.failed", reason=problem, failures=self._failures)
        else:
            self._failures, self._failing_since = 0, 0.0
        is_persistent = problem and now - self._failing_since >= GRACE
        self._warn("EncryptionFailed", f"encryption cannot be set up on this node: {problem}" if is_persistent else "", now)
        if outcome:
            self._warn("PeerUnreachable", _unreachable(outcome), now)

    def _warn(self, reason: str, message: str, now: float) -> None:
        """Emits an Event when *message* is new, and repeats it while it lasts."""
        said, when = self._warned.get(reason, ("", 0.0))
        if message != said or now - when >= REPEAT_AFTER:
            self._warned[reason] = message, now
            if message:
                log.warning("encryption.warning", reason=reason, message=message)
                self._context.warn(NODES, self._node, message, reason)


def _claim(node: Node) -> Claim:
    annotations = node.metadata.annotations
    return Claim(node.metadata.name, node.metadata.uid, annotations.get(CHASSIS, ""), annotations.get(WIREGUARD_KEYS, ""))


def _unreachable(outcome: Outcome) -> str:
    sentences = [
        f"Packets to node {name} are {'sent in the clear' if name in outcome.clear else 'dropped'}: {reason}"
        for name, reason in sorted(outcome.unreachable.items())
    ]
    others = [f"{len(sentences) - PEERS_PER_EVENT} more nodes cannot be reached"] if len(sentences) > PEERS_PER_EVENT else []
    return ". ".join(sentences[:PEERS_PER_EVENT] + others)
