"""How far a Pod is on its way into the network: scheduled -> address -> northbound -> published -> bound -> flows -> ready. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from ovnloom.cli.explain import node
from ovnloom.cli.explain.cluster_state import (
    AGENT,
    CONTROLLER,
    DATABASES,
    NORTHD_LABEL,
    ClusterState,
    Event,
    LiveObject,
    full_name,
    why_not_ready,
)
from ovnloom.cli.explain.desired import Findings
from ovnloom.cli.explain.stages import Stage, State, in_order
from ovnloom.core.kube.names import (
    ALLOCATED,
    DEFAULT_PROVIDER,
    IP_ADDRESS,
    LOGICAL_SWITCH,
    MAC_ADDRESS,
    ROUTED,
    annotation_for,
    in_ovn,
    port_of,
)
from ovnloom.sdk.attachments import CNI_PLUGIN

_PULL = ("ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull")
_MISSING_PROGRAM = re.compile(r'failed to find plugin \\*"([\w.-]{1,64})\\*" in path \[([^]]{1,200})\]')
_BUNDLED = ("loopback", "portmap", "macvlan", "ipvlan")  # what cni/plugins.py installs
CLOCK_TOLERANCE = 5.0  # seconds by which clocks of nodes may differ


@dataclass(frozen=True, slots=True)
class Facts:
    """*subnets*: those that the Pod waits for although they have no addresses to give, with the reason. *recorded*: when its IP object was
    created.

    All of this is about one attachment, that to the network of *provider*. *interface* is empty for ``eth0``, else a name like ``net1``.
    *foreign*: another CNI plugin makes ``eth0``.
    """

    pod: LiveObject
    findings: Findings
    cluster: ClusterState
    events: Sequence[Event] = ()
    subnets: Mapping[str, str] = field(default_factory=dict)
    recorded: datetime | None = None
    provider: str = DEFAULT_PROVIDER
    interface: str = ""
    foreign: bool = False

    @property
    def name(self) -> str:
        pod = f"pod {full_name(self.pod)}"
        return f"interface {self.interface} of {pod}" if self.interface else pod

    @property
    def port(self) -> str:
        return port_of(self.pod.metadata, self.provider)

    def annotation(self, key: str) -> str:
        """What the annotation *key* says of the interface."""
        return self.pod.metadata.annotations.get(annotation_for(self.provider, key), "")

    def annotated_at(self, key: str) -> datetime | None:
        return self.pod.annotated_at(annotation_for(self.provider, key))

    @property
    def node(self) -> str:
        return self.pod.spec.node_name

    @property
    def published(self) -> bool:
        """Whether the controller has written its annotations. These alone prove nothing: the author of the Pod may have written them."""
        said = self.annotation(ALLOCATED) == "true" and (self.annotation(ROUTED) == "true" or not in_ovn(self.provider))
        return said and (self.findings.lease is not None or self.recorded is not None or not self.findings.errors)

    @property
    def sandbox(self) -> bool:
        """Whether the kubelet says that the Pod has its network."""
        return self.pod.met("PodReadyToStartContainers") or self.pod.met("Ready")


def stages(facts: Facts) -> list[Stage]:
    """Those of the whole Pod are with ``eth0``."""
    of_interface = (_address, _northbound, _published, _bound, _flows) if in_ovn(facts.provider) else (_address, _published)
    steps = of_interface if facts.interface else (_scheduled, _ready) if facts.foreign else (_scheduled, *of_interface, _ready)
    return in_order([step(facts) for step in steps])


def _blocked(name: str, message: str, *, ours: bool = True) -> Stage:
    return Stage(name, State.BLOCKED, message=message, ours=ours)


def _scheduled(facts: Facts) -> Stage:
    condition = facts.pod.condition("PodScheduled")
    if facts.node:
        return Stage("scheduled", State.DONE, f"to node {facts.node}", at=condition.last_transition_time or facts.pod.created)
    reason = condition.message or "nothing yet; is kube-scheduler running?"
    return _blocked("scheduled", f"{facts.name} has no node, and without one it gets no network; the scheduler says: {reason}", ours=False)


def _address(facts: Facts) -> Stage:
    findings = facts.findings
    if facts.published:
        subnet = facts.annotation(LOGICAL_SWITCH) or (findings.lease.subnet if findings.lease else "")
        address, mac = facts.annotation(IP_ADDRESS), facts.annotation(MAC_ADDRESS)
        detail = f"{address} of Subnet {subnet}" if address else f"{mac} alone: somebody outside gives addresses in Subnet {subnet}"
        return Stage("address", State.DONE, detail, at=facts.recorded or facts.annotated_at(ALLOCATED))
    if findings.lease is None and facts.subnets:
        return _blocked("address", f"{facts.name} gets no address: {'; '.join(facts.subnets.values())}")
    if findings.errors and (findings.lease is None or findings.address_refused):
        return _blocked("address", f"{facts.name} is not served: {error_text(findings)}")
    if reason := why_no_leader(facts.cluster):
        return _blocked("address", f"{facts.name} gets no address: {reason}")
    lease = findings.lease
    if lease is None:
        return _blocked(
            "address", f"no plugin asks for an address for {facts.name}; is the plugin that serves pods listed in the configuration?"
        )
    return Stage("address", State.DONE, f"one of Subnet {lease.subnet} can be had")


def error_text(findings: Findings) -> str:
    """What is wrong with the object. Messages of plugins name field and fix; an exception's does not."""
    text = "; ".join(findings.errors)
    if any(message.startswith("plugin ") for message in findings.errors):
        text += f"; the log of {CONTROLLER} has the traceback for its authors, disabling it in the configuration is the way round"
    return text


def _northbound(facts: Facts) -> Stage:
    if facts.findings.errors and not facts.published and not isinstance(facts.cluster.nb_cfg, str):
        return _blocked("northbound", f"{facts.name} is not served: {error_text(facts.findings)}")
    stage = northbound(facts.name, facts.findings, facts.cluster, published=facts.published)
    if stage.state is State.DONE and facts.findings.warnings:  # it is applied only in part
        return _blocked("northbound", "; ".join(facts.findings.warnings))
    return stage


def northbound(name: str, findings: Findings, cluster: ClusterState, *, published: bool) -> Stage:
    """Whether the rows of the object *name* are in the database. *published*: they were there once."""
    if isinstance(cluster.nb_cfg, str):
        message = node.no_answer_from("northbound", cluster.nb, cluster.nb_cfg, cluster)
        return Stage("northbound", State.UNKNOWN, message) if published else _blocked("northbound", message)
    if not findings.pending:
        return Stage(
            "northbound",
            State.DONE,
            f"{len(findings.rows)} rows and entries, all of them there" if findings.rows else "no plugin wants anything of it there",
        )
    if findings.errors:
        return _blocked("northbound", f"{name} is not served: {error_text(findings)}")
    first = findings.pending[0]
    return _blocked("northbound", f"{first.what} of plugin {first.plugin} is {first.state}, for {name}: {_why_not_written(cluster)}")


def _why_not_written(cluster: ClusterState) -> str:
    """Why the controller has not written what it should have."""
    if reason := why_no_leader(cluster):
        return reason
    return f"{CONTROLLER} ({_holder(cluster)} leads) has not written it; see its log and the Events below"


def _holder(cluster: ClusterState) -> str:
    return (cluster.lease.spec.holder_identity or "") if cluster.lease else ""


def why_no_leader(cluster: ClusterState) -> str:
    """Why no controller leads, with the fix; empty if one does."""
    lease, holder = cluster.lease, _holder(cluster)
    where = f"Lease {cluster.namespace}/{CONTROLLER}"
    pods = cluster.our_pods(CONTROLLER)
    down = [f"pod {full_name(pod)} {why}" for pod in pods if (why := why_not_ready(pod))]
    way = (
        "; ".join(down) if down else f"see the pods app={CONTROLLER} in {cluster.namespace}" if pods else f"there is no pod of {CONTROLLER}"
    )
    if lease is None or not holder:
        return f"no {CONTROLLER} leads: {where} has no holder; {way}"
    renewed = datetime.fromisoformat(lease.spec.renew_time) if lease.spec.renew_time else None
    age = (cluster.now - renewed).total_seconds() if renewed else None
    if age is None or age > (lease.spec.lease_duration_seconds or 15) + CLOCK_TOLERANCE:
        ago = f"{age:.0f} s ago" if age is not None else "never"
        return f"no {CONTROLLER} leads: {where} was last renewed {ago} by {holder}; {way}"
    return ""


def _published(facts: Facts) -> Stage:
    if facts.published:
        return Stage("published", State.DONE, at=facts.annotated_at(ROUTED) or facts.recorded)
    return _blocked("published", f"the annotations of {facts.name} are not written: {_why_not_written(facts.cluster)}")


def _bound(facts: Facts) -> Stage:
    cluster, sb = facts.cluster, facts.cluster.southbound
    if isinstance(sb, str):
        message = node.no_answer_from("southbound", cluster.sb, sb, cluster)
        return Stage("bound", State.UNKNOWN, message) if facts.sandbox else _blocked("bound", message)
    binding = sb.bindings.get(facts.port)
    if binding is None:
        return _blocked("bound", f"port {facts.port} is in the northbound database and not in the southbound one: {_northd(cluster)}")
    chassis = cluster.chassis_of(facts.node)
    if binding.chassis and chassis and binding.chassis != chassis.name:
        holder = next((c.hostname for c in sb.chassis if c.name == binding.chassis), binding.chassis)
        return _blocked(
            "bound",
            f"port {facts.port} is bound to node {holder}, but {facts.name} is on {facts.node}: an interface with its iface-id is left "
            f"there; remove it with ovs-vsctl del-port on {holder}",
        )
    if binding.chassis and chassis:
        return Stage("bound", State.DONE, f"port {facts.port} to node {facts.node}, chassis {binding.chassis}")
    return _blocked("bound", _why_not_bound(facts))


def _northd(cluster: ClusterState) -> str:
    pods = cluster.our_pods(DATABASES)
    active = [pod for pod in pods if pod.metadata.labels.get(NORTHD_LABEL) == "true"]
    if not active:
        return f"no ovn-northd is active (no pod app={DATABASES} has the label {NORTHD_LABEL}=true); see the log of ovn-northd there"
    return f"ovn-northd is behind; see its log in pod {full_name(active[0])}"


def _why_not_bound(facts: Facts) -> str:
    """Why no chassis has claimed the port: something is wrong on the node, or its runtime has not called the CNI plugin yet."""
    if error := next(node.problems(facts.node, facts.cluster), ""):
        return f"{facts.name} is not attached on node {facts.node}: {error}"
    if refused := _sandbox_error(facts):
        return f"{facts.name} is not attached on node {facts.node}: {refused}"
    if facts.interface and facts.sandbox:
        return (
            f"{facts.name} is not there, although the pod runs: Multus has not asked for it. Is Multus installed on node {facts.node}? "
            "A pod gets an interface that was added later when it is created again"
        )
    return (
        f"no chassis has claimed port {facts.port}: the runtime of node {facts.node} has not called the CNI plugin yet, or it has no "
        f"interface with that iface-id; see the log of {node.DAEMONS[AGENT]} there"
    )


def _sandbox_error(facts: Facts) -> str:
    """The kubelet's last Event about a sandbox that could not be created, shortened."""
    failures = [event for event in facts.events if event.reason == "FailedCreatePodSandBox"]
    if not failures:
        return ""
    # Multus puts the request before the cause, and its configuration behind it
    message = failures[-1].message.rpartition("ERRORED: ")[2].partition(": StdinData: ")[0].removesuffix("\n'")
    if (missing := _MISSING_PROGRAM.search(message)) and missing[1] != CNI_PLUGIN:
        way = "install it there, or correct the type in the NetworkAttachmentDefinition"
        if missing[1] in _BUNDLED:
            way = f"restart pod kube-ovn-cni on {facts.node}, which installs it into the chart's cni_conf.CNI_BIN_DIR"
        return f"the CNI program {missing[1]} is not in {missing[2]}; {way}"
    if any(words in message for words in ("failed to find plugin", "no networks found", "cni config uninitialized")):
        way = f"restart pod kube-ovn-cni on {facts.node}, which puts both there"
        return f"the CNI configuration or the plugin is missing there ({message[-160:]}); {way}"
    return f"the kubelet says: {message[-400:]}"


def _flows(facts: Facts) -> Stage:
    cluster, sb = facts.cluster, facts.cluster.southbound
    if isinstance(sb, str):
        return Stage("flows", State.UNKNOWN) if facts.sandbox else _blocked("flows", "")
    binding = sb.bindings.get(facts.port)
    if binding and binding.up:
        chassis = cluster.chassis_of(facts.node)
        return Stage("flows", State.DONE, f"up; generation {chassis.nb_cfg} of {sb.nb_cfg}" if chassis and sb.nb_cfg else "up")
    error = next(node.problems(facts.node, cluster), "") or f"see the log of ovn-controller in pod ovs-ovn on {facts.node}"
    return _blocked("flows", f"the flows of port {facts.port} are not installed on node {facts.node}: {error}")


def _ready(facts: Facts) -> Stage:
    pod = facts.pod
    if pod.met("Ready"):
        return Stage("ready", State.DONE, at=pod.condition("Ready").last_transition_time)
    if pod.status.phase in ("Succeeded", "Failed"):
        return Stage("ready", State.DONE, f"over: {pod.status.phase}")
    containers = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    for container in containers:
        state = container.state.waiting
        if state and state.reason in _PULL:
            reason = state.message.strip()[:200] or state.reason
            return _not_ours(
                facts, f"container {container.name} cannot pull its image ({reason}); correct the image or the registry's credentials"
            )
        if state and state.reason not in ("", "ContainerCreating", "PodInitializing"):
            return _not_ours(facts, f"container {container.name} is in {state.reason}: {state.message.strip()[:200]}; see kubectl logs")
    probe = next((event for event in reversed(facts.events) if event.reason == "Unhealthy"), None)
    if probe and any(container.state.running and not container.ready for container in containers):
        return _not_ours(facts, f"its probe fails: {probe.message.strip()[:240]}")
    if not facts.sandbox:
        return _blocked(
            "ready",
            f"the kubelet of node {facts.node} does not know yet that the network is ready: {_sandbox_error(facts) or 'see its log'}",
        )
    return _not_ours(facts, pod.condition("Ready").message or "its containers start")


def _not_ours(facts: Facts, message: str) -> Stage:
    return _blocked("ready", f"the network of {facts.name} is ready; {message}", ours=False)


def other_problems(facts: Facts) -> list[str]:
    """What else is wrong, beside the stage that blocks: it may block a later one."""
    blocking = next((stage.message for stage in stages(facts) if stage.state is State.BLOCKED), "")
    messages = list(node.problems(facts.node, facts.cluster)) if facts.node else []
    if facts.findings.errors and error_text(facts.findings) not in blocking:
        state = "keeps its last good state" if facts.published else "will not be served"
        messages.append(f"{facts.name} {state}: {error_text(facts.findings)}")
    if isinstance(facts.cluster.nb_cfg, str):
        messages.append(node.no_answer_from("northbound", facts.cluster.nb, facts.cluster.nb_cfg, facts.cluster))
    if reason := why_no_leader(facts.cluster):
        messages.append(reason)
    return [message for message in dict.fromkeys(messages) if message not in blocking]
