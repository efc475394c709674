"""The daemon of each node: watches Nodes, Subnets and the Pods of its node, keeps the node in the desired
state, and serves the CNI binary.
"""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import structlog

from ovnloom.agent.base.metrics import CniMetrics
from ovnloom.agent.desired.node_state import NodeState
from ovnloom.agent.desired.packages import load_usable
from ovnloom.agent.desired.plugin_kinds import PluginKinds
from ovnloom.agent.desired.pod_state import PodStates
from ovnloom.agent.firewall.firewall_probe import Tunnel
from ovnloom.agent.flows.ovn_flows import OvnFlows
from ovnloom.agent.flows.ra_guard import RaGuard, mark_older_ports
from ovnloom.agent.node.condition import (
    FIREWALL_DROPS,
    NODES_WITH_CONDITIONS,
    UNSUPPORTED_OVN,
    NetworkCondition,
    NodeWithConditions,
    without_conditions,
)
from ovnloom.agent.node.drivers import Drivers
from ovnloom.agent.node.host import Host
from ovnloom.agent.node.host_check import HostCheck, tunnel_of
from ovnloom.agent.node.node_annotations import NodeAnnotations
from ovnloom.agent.pod_network import own_namespace
from ovnloom.agent.pod_network.configs import PodConfigs
from ovnloom.agent.pod_network.desired import desired_in
from ovnloom.agent.pod_network.pods import PodNetworks
from ovnloom.agent.pods.attachment import PublishedAttachment
from ovnloom.agent.pods.ip_object import IpObjects
from ovnloom.agent.pods.pod_ports import PodPorts
from ovnloom.agent.pods.request import CONFIGURATION, FAILED, TRY_AGAIN, CniError, Request
from ovnloom.agent.runtime import conflist, server
from ovnloom.agent.runtime.attach import Attaching
from ovnloom.agent.runtime.cilium import ChainedCilium
from ovnloom.agent.runtime.cni import CniHandler
from ovnloom.agent.runtime.cni_findings import CniFindings
from ovnloom.agent.runtime.gateways import Gateways
from ovnloom.agent.runtime.port_backup import PortBackup
from ovnloom.agent.switch.port_ids import marked
from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.wait import Signal
from ovnloom.core.config import Config
from ovnloom.core.desired.host import BRIDGE, NODE_LINK, HostState, Route
from ovnloom.core.kube.cache import Cache, differs
from ovnloom.core.kube.callers import Callers
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.events import Events
from ovnloom.core.kube.failure import Failure
from ovnloom.core.kube.kinds import NODES, PODS, SUBNETS, SUBNETS_ON_NODES, Node, Pod, Subnet
from ovnloom.core.kube.names import DEFAULT_PROVIDER, LOGICAL_SWITCH
from ovnloom.core.kube.pod_config import PodConfig
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.kube.wire import decode
from ovnloom.core.kube.writer import Writer
from ovnloom.core.plugin_host import packages
from ovnloom.core.plugin_host.plugins import PluginSet
from ovnloom.core.process import health, process_metrics
from ovnloom.core.process.plugin_metrics import PluginMetrics
from ovnloom.core.process.workers import Workers
from ovnloom.core.reading.contexts import NodeContext
from ovnloom.core.reading.readers import changed_reads
from ovnloom.core.reading.view import View
from ovnloom.sdk.drivers import DriverContext, NetworkNamespace, Veth
from ovnloom.sdk.names import PROVIDER_NETWORK, report_key
from ovnloom.sdk.switch import ovs
from ovnloom.sdk.switch.ovs import Switch

log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class Options:
    """*mtu* 0: the largest that fits into the tunnels. *timeout* is that of ADD, in seconds.

    *port* is that of /healthz, /readyz and /metrics; 0: none. *addresses*: where it listens; empty: everywhere. *secure*: by HTTPS, and
    only for callers that the API server authorizes. *left_out* has a message for each plugin of a package that cannot be used. The node
    has its network without it, but the agent's pod is not Ready, so that an upgrade stops here.

    *non_primary*: another CNI plugin makes the pods' ``eth0``, and the node's own network is not ours.

    *is_migrated* says by the node's labels whether its new pods get our network.

    *findings*: the file in which ``install-cni`` says whether the container runtime can start pods; empty: nobody checks.
    """

    node_name: str
    kubeconfig: str = ""
    cni_socket: str = "/run/openvswitch/kube-ovn-daemon.sock"
    ovs_socket: str = "unix:/run/openvswitch/db.sock"
    ovn_dir: str = "/run/ovn"
    conf_dir: str = "/etc/cni/net.d"
    conf_priority: str = "01"
    port: int = 10665
    addresses: tuple[str, ...] = ()
    secure: bool = False
    mtu: int = 0
    timeout: float = 200.0
    left_out: tuple[str, ...] = ()
    non_primary: bool = False
    findings: str = ""
    is_migrated: Callable[[Mapping[str, str]], bool] = lambda labels: True


START_TIMEOUT = 30.0  # seconds that the agent waits at its start for packages, and for kinds that only plugins read
RESTORE_TIMEOUT = 25.0  # seconds that a request of the runtime waits for lost ports; the CNI plugin waits 30 for CHECK and GC


class Agent:
    """The parts of the agent and their connections. Use it in one event loop."""

    def __init__(self, plugins: PluginSet, client: Client, options: Options) -> None:
        self._plugins, self.client, self._options = plugins, client, options
        name = options.node_name
        on_node = replace(PODS, field_selector=f"spec.nodeName={name}")
        plugins.log_unmarked_hooks()
        self._plugin_kinds = PluginKinds(plugins, [NODES_WITH_CONDITIONS, on_node, SUBNETS_ON_NODES])
        own = self._plugin_kinds.own
        self.nodes: Cache[NodeWithConditions] = Cache(own[NODES.resource], self._node_changed)
        self.pods: Cache[Pod] = Cache(own[PODS.resource], self._object_changed)
        self.subnets: Cache[Subnet] = Cache(own[SUBNETS.resource], self._state_changed)
        self.caches: dict[str, Cache[Any]] = {NODES.resource: self.nodes, SUBNETS.resource: self.subnets, PODS.resource: self.pods}
        self.caches |= {name: Cache(kind, self._object_changed) for name, kind in self._plugin_kinds.kinds.items()}
        self.switch = Switch(options.ovs_socket)
        self.ovn_flows = OvnFlows(self.switch, Path(options.ovn_dir), self._warn_of_node)
        self.pod_states = PodStates(
            lambda: self._plugins,
            self.switch,
            self.pods,
            self._view,
            self._pod_state_changed,
            report_error=self._pod_failed,
            refuse=self._plugin_kinds.missing,
            attachment_changed=lambda port, attachment: self.gateways.attachment_changed(port, attachment),
        )
        self.switch.on_interface = self._port_changed
        self.host = Host(
            self.switch,
            self._wanted,
            of_pods=lambda: self.node_state.of_pods,
            of_packages=lambda: self.node_state.of_packages,
            of_drivers=lambda: self.drivers.node_state(),
            mtu=options.mtu,
            may_want_nothing=lambda: options.non_primary and self._synced and self.nodes.get("", options.node_name) is not None,
            warn=self._warn_of_node,
        )
        self.objects = Signal()
        self._findings = CniFindings(options.findings, self.host.changes.changed)
        self.check = HostCheck(self._tunnel, lambda: self.host.rulesets, self.host.changes)
        self._metrics = CniMetrics(name)
        self._plugin_metrics = PluginMetrics(plugins, self._view)
        process_metrics.observe(self.client)
        self.pod_ports = PodPorts(self.switch)
        notes = self._run_folder = Path(options.ovs_socket.removeprefix("unix:")).parent
        self.port_backup = PortBackup(self.switch, self.pod_ports, notes / "pod-ports")
        self.pod_networks = PodNetworks(
            self.switch,
            self.pod_ports,
            self.pods,
            PodConfigs(client, name, self._pod_config_changed),
            notes / "pod-networks",
            view=self._view,
            wanted=lambda pod, config, view: desired_in(pod, config, self._plugins, view, self._plugin_kinds.missing),
            warn=lambda pod, message: self.events.warn(PODS, pod, "NetworkNotApplied", f"on node {name}: {message}"),
        )
        self.attaching = Attaching(
            self.switch,
            self.pod_ports,
            self.host,
            self.pods,
            self.subnets,
            self.objects,
            IpObjects(client),
            routes=self._routes,
            mtu=self._mtu,
            port_ids=self._port_ids,
            applied=self._applied_for,
            get_pod=self._get_pod,
            networks=self.pod_networks,
            cilium=ChainedCilium(Path(options.conf_dir), self._warn_of_pod),
            metrics=self._metrics,
            timeout=options.timeout,
        )
        self.cni = CniHandler(self.switch, self.pod_ports, self.pods, self.attaching, self.unready)
        self.gateways = Gateways(self.switch, self.pod_ports.locked, self._gateway_stays)
        writer = Writer(client, self.caches, lambda: True)
        self.events = Events(writer, "kube-ovn-cni")
        self.context = NodeContext(self.caches, writer, self.events, name)
        self.drivers = Drivers(self.switch, self._driver_context, self.host.changed)
        self.workers = Workers(plugins, self.context, self._worker_failed, hook="node_workers")
        self.node_state = NodeState(
            lambda: self._plugins,
            self._plugin_kinds,
            self.pod_states,
            self._view,
            self.drivers.want,
            pods_alone=options.non_primary,
        )
        self._synced = self._bound = False

    def unready(self) -> list[str]:
        """What the agent lacks to attach pods, as messages."""
        lacking = [] if self._synced else ["not synced yet: this Node, its Pods and the Subnets"]
        lacking += [] if self._bound else ["the CNI socket is not bound yet"]
        lacking += [] if self.switch.connected else [f"no connection to the local switch at {self.switch.endpoint}"]
        return list(dict.fromkeys([*lacking, *self.host.problems, *self.node_state.errors]))

    def _not_ready(self) -> list[str]:
        return [
            *self.unready(),
            *self._findings.unready,
            *self.check.errors,
            *self.node_state.package_errors,
            *self.host.package_errors,
            *self.drivers.errors,
            *self._options.left_out,
            *self._plugin_kinds.problems,
        ]

    async def applied(self) -> None:
        """Waits until all changes that the agent has received are applied to the node and its Pods, or have failed."""
        await self.host.changes.wait_until(lambda: self._bound)
        await self.host.applied()
        await self.drivers.applied()
        await self.host.applied()  # drivers may have asked for ports
        await self.pod_networks.applied()
        await self.gateways.applied()

    def _warnings(self) -> dict[str, str]:
        """Returns what is wrong although Pods get their network, by the reason of the Node's condition, the worst first."""
        warnings = {FIREWALL_DROPS: "; ".join(self.check.warnings), UNSUPPORTED_OVN: self.ovn_flows.warning}
        return {reason: message for reason, message in warnings.items() if message}

    async def _sync(self) -> None:
        await self.applied()
        await self.ovn_flows.stale_connections.deleted()
        await self.ovn_flows.affinity.written()

    # the desired state of the node

    def _node_changed(self, kind: Kind[Any], key: Key, old: Object | None, new: Object | None) -> None:
        alone = self.nodes.kind.struct is NodeWithConditions  # else plugins may read conditions, too
        if alone and isinstance(old, Node) and isinstance(new, Node) and not differs(without_conditions(old), without_conditions(new)):
            if key.name == self._options.node_name:
                self.objects.changed()
        else:
            self._state_changed(kind, key, old, new)

    def _state_changed(self, kind: Kind[Any], key: Key, old: Object | None, new: Object | None) -> None:
        self.node_state.changed()
        self.host.changed()
        self._object_changed(kind, key, old, new)

    def _object_changed(self, kind: Kind[Any], key: Key, old: Object | None, new: Object | None) -> None:
        """Calls the hooks again that read the object."""
        read_keys = [*changed_reads(kind, old, new), *([("exists", kind.resource)] if old is None or new is None else ())]
        if self.node_state.has_read(read_keys):
            self.node_state.changed()
            self.host.changed()
        self.pod_states.object_changed(key, read_keys)
        self.pod_networks.object_changed(key, read_keys)
        self.context.changed(kind.resource)
        self.objects.changed()

    def _port_changed(self, port: str) -> None:
        self.pod_states.port_changed(port)
        self.pod_networks.port_changed(port)
        self.port_backup.port_changed(port)

    def _driver_context(self, recheck: Callable[[], None]) -> DriverContext:
        async def new_namespace(link: Veth, state: own_namespace.State) -> NetworkNamespace:
            undo_logs = self._run_folder / "pod-networks"
            return await own_namespace.create(link, state, undo_logs=undo_logs, userspace=self.switch.userspace, changed=recheck)

        return DriverContext(self.switch, self.ovn_flows.watch, self.context, self._run_folder, recheck, self._ask_api, new_namespace)

    def _pod_config_changed(self, config: PodConfig) -> None:
        self.pod_networks.config_changed(config)
        self.objects.changed()

    def _pod_state_changed(self, only_ports: bool) -> None:
        self.node_state.pods_changed()
        if only_ports:
            self.host.ports_changed()
        else:
            self.host.changed()

    async def _applied_for(self, port: str) -> None:
        """Returns when everything that plugins want because of the pod with *port* is applied."""
        if values := self.pod_states.values_of(port):
            await self.host.applied()
            await self.drivers.applied(values)

    def _wanted(self) -> Mapping[str, HostState]:
        node = self.nodes.get("", self._options.node_name)
        return self.node_state.wanted(node) if self._synced and node else {}

    def _view(self) -> View:
        return View(self.caches)

    def _pod_failed(self, pod: Pod, plugin: str, error: Exception) -> None:
        message = f"plugin {plugin} failed for this pod on node {self._options.node_name}: {type(error).__name__}: {error}"
        self.events.warn(PODS, pod, "PluginFailed", message)

    def _gateway_stays(self, attachment: PublishedAttachment, message: str) -> None:
        self._warn_of_pod(attachment.pod, "GatewayNotChanged", message)

    def _warn_of_pod(self, pod: Pod, reason: str, message: str) -> None:
        self.events.warn(PODS, pod, reason, message)

    def _worker_failed(self, failure: Failure) -> None:
        self._warn_of_node(failure.reason, failure.message)

    def _warn_of_node(self, reason: str, message: str) -> None:
        if node := self.nodes.get("", self._options.node_name):
            self.events.warn(NODES, node, reason, message)

    def _routes(self, attachment: PublishedAttachment, interface: str) -> tuple[Route, ...]:
        """Routes that plugins give *attachment*. Raises ``CniError`` with the name of the first that fails."""
        routes: dict[str, Route] = {}
        for outcome in self._plugins.fan_out("pod_routes", **attachment.for_hooks, interface=interface, view=self._view()):
            if outcome.error:
                if not isinstance(outcome.error, Invalid):
                    log.error("plugin.failed", plugin=outcome.plugin.name, hook="pod_routes", pod=attachment.name, exc_info=outcome.error)
                raise CniError(FAILED, f"plugin {outcome.plugin.name} cannot attach {attachment.name}: {outcome.error}") from outcome.error
            for route in outcome.result or ():
                routes.setdefault(route.destination, route)
        return tuple(routes.values())

    def _mtu(self, attachment: PublishedAttachment, subnet: Subnet | None) -> int:
        """That of the Subnet. If it has none: on a VLAN that of the node's NIC, else what tunnels carry."""
        if subnet and subnet.spec.mtu:
            return subnet.spec.mtu
        network = attachment.annotation(PROVIDER_NETWORK) if subnet else ""
        return (self._mtu_in(network) if network else 0) or self.host.mtu

    def _mtu_in(self, network: str) -> int:
        """That of the node's NIC in the ProviderNetwork *network*; 0 if it was never in it. While a node boots, pods come before the NIC:
        then it is what the node said last.
        """
        if report := self.context.uplinks.get(network):
            return report.mtu
        node = self.nodes.get("", self._options.node_name)
        said = node.metadata.labels.get(report_key(network, "mtu"), "") if node else ""
        return int(said) if said.isdecimal() and len(said) < 6 else 0

    def _port_ids(self, attachment: PublishedAttachment, port: str) -> Mapping[str, str]:
        """The ``external_ids`` that plugins set on *port*. They are needed before ovn-controller sees the port, so that
        no packet takes another tunnel.
        """
        subnet = self.subnets.get("", attachment.annotation(LOGICAL_SWITCH))
        return marked(self.pod_states.external_ids(attachment, port)) if subnet and subnet.spec.node_network else {}

    async def _ask_api(self) -> None:
        """Raises ``OSError`` if the API server does not answer. Any answer is one."""
        try:
            await self.client.request("GET", "/version", within=120.0)
        except ApiError as error:
            if not error.status:
                raise OSError(str(error)) from error

    async def _get_pod(self, namespace: str, name: str) -> Pod | None:
        """The pod as the API server has it. Raises ``ApiError``."""
        try:
            return decode(self.pods.kind, await self.client.request("GET", PODS.path(namespace, name)))
        except ApiError as error:
            if error.not_found:
                return None
            raise

    # tasks

    async def run(self) -> None:
        """Runs the agent until cancelled."""
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
            callers = Callers(self.client) if self._options.secure else None
            await stack.enter_async_context(
                health.serving(self._options.port, self._not_ready, self._options.addresses, callers, self._plugin_metrics.text, self._sync)
            )
            self.switch.start()
            stack.push_async_callback(self.switch.stop)
            caches: tuple[Cache[Any], ...] = (self.nodes, self.subnets, self.pods)
            reflectors = [Reflector(self.client, cache) for cache in caches]
            for reflector in reflectors:
                tasks.create_task(reflector.run())
            tasks.create_task(self.host.run())
            tasks.create_task(self._findings.run())
            tasks.create_task(self.check.run())
            tasks.create_task(self.drivers.run())
            tasks.create_task(RaGuard(self.switch).run())
            tasks.create_task(self.ovn_flows.run())
            annotations = NodeAnnotations(
                self.client, self.nodes, self._options.node_name, self.switch, self.host, self.ovn_flows.watch, self.objects
            )
            tasks.create_task(annotations.run())
            self.host.changes.listen(self.objects.changed)
            self.ovn_flows.watch.changes.listen(self.objects.changed)
            if not self._options.non_primary:  # else the first plugin says it
                condition = NetworkCondition(
                    self.client, self.nodes, self._options.node_name, self._unavailable, self._warnings, self.objects
                )
                tasks.create_task(condition.run())
            await asyncio.gather(*(reflector.synced() for reflector in reflectors))
            await self._wait_for_plugin_kinds(tasks)
            self._synced = True
            self.pod_states.call_for_all()
            tasks.create_task(mark_older_ports(self.switch, self.pods, IpObjects(self.client)))
            tasks.create_task(self.port_backup.run())
            tasks.create_task(self.pod_networks.run())
            tasks.create_task(self.events.run())
            tasks.create_task(self.workers.run())
            gc.collect()
            gc.freeze()
            cni = await server.serve_cni(server.cni_application(self.answer, self._metrics), Path(self._options.cni_socket))
            stack.push_async_callback(cni.cleanup)
            self._bound = True
            self.host.changed()
            log.info("agent.serving", socket=self._options.cni_socket)
            await self.host.changes.wait_until(lambda: not (self.unready() or self._findings.unready or self.check.errors))
            migrated = self._is_migrated()
            written = await self._offer_network()
            log.info("agent.ready", mtu=self.host.mtu, configuration_written=written)
            while True:
                await self.objects.wait_until(lambda: self._is_migrated() != migrated)  # noqa: B023 - awaited here
                migrated = not migrated
                log.info("agent.label_changed", migrated=migrated, configuration_written=await self._offer_network())

    def _is_migrated(self) -> bool:
        node = self.nodes.get("", self._options.node_name)
        return self._options.is_migrated(node.metadata.labels if node else {})

    async def answer(self, request: Request) -> bytes:
        """Handles a request of the container runtime. Raises ``CniError``."""
        if self._options.non_primary and request.verb == "add" and request.provider == DEFAULT_PROVIDER:
            message = "another CNI plugin makes eth0 of pods (cluster.nonPrimaryCni), so ovnloom has no default network for them"
            raise CniError(CONFIGURATION, message, version=request.version)
        if self.port_backup.is_restoring and request.verb != "status":  # GC would take the veths of missing ports for garbage
            await self._wait_for_lost_ports(request)
        return await self.cni.handle(request)

    async def _wait_for_lost_ports(self, request: Request) -> None:
        try:
            async with asyncio.timeout(RESTORE_TIMEOUT):
                await self.port_backup.restored.wait_until(lambda: not self.port_backup.is_restoring)
        except TimeoutError:
            raise CniError(
                TRY_AGAIN, "the switch has lost the ports of pods, and they are not restored yet", version=request.version
            ) from None

    async def _offer_network(self) -> bool:
        """Writes the configuration list, by which the node gets its network from us. Returns whether it was missing.

        Where another CNI plugin is the first, the list and ``ovn0`` go that an agent has left which was it before.
        """
        folder = Path(self._options.conf_dir)
        if not self._options.non_primary and self._is_migrated():
            return conflist.write(folder, self._options.cni_socket, self._options.conf_priority)
        conflist.remove(folder)
        if self._options.non_primary and (port := self.switch.ports.get(NODE_LINK)):
            await self.switch.commit([ovs.remove_port(BRIDGE, port.uuid), ovs.next_cfg()])
        return False

    async def _wait_for_plugin_kinds(self, tasks: asyncio.TaskGroup) -> None:
        """Waits until the caches of kinds that only plugins read are filled, at most ``START_TIMEOUT`` seconds: the node
        needs its network without them. A kind whose definition or right comes later, as in an upgrade, is not waited for.
        """

        async def synced(name: str, reflector: Reflector[Any]) -> None:
            await reflector.synced()
            self._plugin_kinds.unsynced.discard(name)
            self.node_state.changed()
            self.pod_states.call_for_all()
            self.pod_networks.recompute_all()
            self.host.changed()

        waiting = []
        for name in self._plugin_kinds.kinds:
            reflector = Reflector(self.client, self.caches[name])
            tasks.create_task(reflector.run())
            tasks.create_task(synced(name, reflector))
            waiting.append(tasks.create_task(reflector.answered()))
        if waiting:
            await asyncio.wait(waiting, timeout=START_TIMEOUT)

    def _tunnel(self) -> Tunnel | None:
        return tunnel_of(self.host.tunnel_link, self.switch.external_ids, self.nodes.all(), userspace=self.switch.userspace)

    def _unavailable(self) -> list[str]:
        """Why new pods get no network here. If the node's own port works, pods' ports do."""
        if reasons := [*self._findings.errors, *self.check.errors] or list(self.host.problems):
            return reasons
        port = self.switch.interfaces.get(NODE_LINK)
        if self._synced and port is not None and port.external_ids.get("ovn-installed") == "true":
            return []
        return [f"the node's port {NODE_LINK} has no flows: see the log of ovs-ovn on this node"]


async def run(config: Config, **options: Any) -> None:
    """The daemon, until cancelled, or until a package has come that was missing when it started. *options* are the fields of ``Options``.

    Raises ``ConfigError`` if it cannot start, ``OSError`` if it cannot listen.
    """
    if packages.folders():
        await packages.complete(START_TIMEOUT)
    there = packages.present()
    plugins, left_out = load_usable(config)
    for message in left_out:
        log.error("plugin.left_out", reason=message)
    settings = Options(
        **options, left_out=tuple(left_out), non_primary=config.cluster.non_primary_cni, is_migrated=config.cluster.is_migrated
    )
    async with Client.load(settings.kubeconfig) as client:
        jobs = [Agent(plugins, client, settings).run()]
        if len(there) < len(packages.folders()):
            jobs.append(packages.arrival(there))  # the kubelet starts this container again, then with the package
        await first(jobs)


async def first(jobs: Iterable[Coroutine[Any, Any, None]]) -> None:
    """Runs *jobs* until one of them ends, and cancels the others. Raises what that one raised."""
    tasks = [asyncio.ensure_future(job) for job in jobs]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
