"""`ovnloom explain KIND/[NAMESPACE/]NAME`: finds the object and makes the report."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import datetime

import msgspec

from ovnloom.cli.explain import node, pod
from ovnloom.cli.explain.cluster_state import ClusterState, Event, LiveObject, full_name
from ovnloom.cli.explain.collect import Sources
from ovnloom.cli.explain.desired import DryRunResult, Findings
from ovnloom.cli.explain.interfaces import InterfaceFindings, by_interface
from ovnloom.cli.explain.stages import Contributed, InterfaceStages, Report, Stage, State, blocking, in_order
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import nearest
from ovnloom.core.kube.attachments import FIRST_INTERFACE, interfaces_of
from ovnloom.core.kube.kinds import IPS, NODES, PODS, SUBNETS, Pod, Subnet
from ovnloom.core.kube.names import DEFAULT_PROVIDER, in_ovn, node_port, port_of, recorded_node_port
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.kube.status import status_json

MAX_NAMED = 20  # addresses, pods or nodes that a text names
EVENTS_SHOWN, EVENT_LENGTH = 6, 300
# what kubectl takes for kinds that have no ``Crd`` here
SHORT_NAMES = {
    "po": "pods",
    "no": "nodes",
    "ns": "namespaces",
    "cm": "configmaps",
    "svc": "services",
    "sts": "statefulsets",
    "netpol": "networkpolicies",
    "anp": "adminnetworkpolicies",
    "banp": "baselineadminnetworkpolicies",
    "cnp": "clusternetworkpolicies",
    "vm": "virtualmachines",
    "vmi": "virtualmachineinstances",
    "net-attach-def": "network-attachment-definitions",
}


def find_object(text: str, result: DryRunResult) -> tuple[Kind[Object], Key]:
    """Returns the object that *text* names: ``pod/shop/web``, ``subnet/web``, ``policy/shop/strict``. Raises ``ConfigError``.

    A kind is known by its name, its plural, the end of its name, or by what kubectl calls it for short.
    """
    word, *rest = text.split("/")
    if not 1 <= len(rest) <= 2 or not all(rest):
        raise ConfigError([f"{text!r}: write KIND/NAMESPACE/NAME, or KIND/NAME for what has no namespace, like pod/default/web or node/n1"])
    namespaced = len(rest) == 2
    candidates = _kinds_called(word.lower(), list(result.dry_run.kinds.values()), namespaced=namespaced)
    kinds = [kind for kind in candidates if kind.namespaced == namespaced]
    if not kinds:
        shape = "KIND/NAMESPACE/NAME" if candidates[0].namespaced else "KIND/NAME"
        raise ConfigError([f"{text}: a {candidates[0].kind} is named as {shape}"])
    namespace = rest[0] if namespaced else ""
    for kind in kinds:
        key = Key(kind.resource, namespace, rest[-1])
        if key in result.live.get(kind.resource, {}):
            return kind, key
    raise ConfigError([f"{text}: there is no {' or '.join(kind.kind for kind in kinds)} of that name"])


def _kinds_called(word: str, kinds: list[Kind[Object]], *, namespaced: bool) -> list[Kind[Object]]:
    """Returns the kinds that have the name *word*, else those of the same scope whose names end with it. Raises ``ConfigError``."""
    name = SHORT_NAMES.get(word, word).replace("-", "")
    if by_name := [kind for kind in kinds if name in _names(kind)]:
        return by_name
    if by_suffix := [kind for kind in kinds if kind.kind.lower().endswith(word) and kind.namespaced == namespaced]:
        return by_suffix
    raise ConfigError([f"{word}: unknown kind; {nearest(word, (kind.kind.lower() for kind in kinds))}"])


def _names(kind: Kind[Object]) -> set[str]:
    """Those that kubectl takes, without dashes: ``provider-network`` is ``providernetwork``, and ``pn``."""
    short = kind.crd.short_names if kind.crd else ()
    return {name.replace("-", "") for name in (kind.kind.lower(), kind.plural, kind.resource, *short)}


async def explain(text: str, sources: Sources, result: DryRunResult, nb_cfg: int | str) -> Report:
    """Raises ``ConfigError`` if there is no such object, or the API server does not answer or refuses what it takes."""
    kind, key = find_object(text, result)
    events = await sources.events(kind, key)
    if key.resource == PODS.resource:
        report = await _pod(key, sources, result, nb_cfg, events)
    elif key.resource == NODES.resource:
        report = await _node(key, sources, result, nb_cfg)
    else:
        report = _other(kind, key, await sources.cluster(nb_cfg, ()), result)
    name = "/".join(part for part in (kind.kind.lower(), key.namespace, key.name) if part)
    return replace(report, object=name, events=tuple(_events(events)))


async def _pod(key: Key, sources: Sources, result: DryRunResult, nb_cfg: int | str, events: list[Event]) -> Report:
    live = await sources.live_object(PODS, key)
    if live is None:
        raise ConfigError([f"pod {key.namespace}/{key.name} was deleted meanwhile"])
    findings = result.of(key, port_of(live.metadata))
    if live.spec.host_network:
        return Report(
            "", f"pod {full_name(live)} uses the network of its node {live.spec.node_name}: nothing of it is in OVN", facts=findings.facts
        )
    if isinstance(findings.obj, Pod) and findings.obj.finished:
        address = (
            f"its address {findings.lease.text} is kept for the next pod of this name"
            if findings.lease
            else "it has given its address back"
        )
        return Report("", f"pod {full_name(live)} has ended ({live.status.phase}): {address}", rows=findings.rows, facts=findings.facts)
    pod_there = result.dry_run.caches[PODS.resource].by_key(key)  # with the annotations that it should have
    assert isinstance(pod_there, Pod)
    interfaces = by_interface(pod_there, findings, result.dry_run.engine.ipam)
    cluster = await sources.cluster(nb_cfg, [port_of(live.metadata, interface.provider) for interface in interfaces])
    settings, its_node = sources.config.cluster, result.live.get(NODES.resource, {}).get(Key(NODES.resource, "", live.spec.node_name))
    former = its_node is not None and not findings.lease and not settings.is_migrated(its_node.metadata.labels)
    return _pod_report(live, findings, interfaces, result, cluster, events, foreign=settings.non_primary_cni or former)


def _pod_report(
    live: LiveObject,
    findings: Findings,
    interfaces: Iterable[InterfaceFindings],
    result: DryRunResult,
    cluster: ClusterState,
    events: Iterable[Event],
    *,
    foreign: bool = False,
) -> Report:
    """*foreign*: another CNI plugin makes ``eth0``."""
    facts = []
    for name, provider, own_findings in interfaces:
        ip = result.live.get(IPS.resource, {}).get(Key(IPS.resource, "", port_of(live.metadata, provider)))
        recorded = datetime.fromisoformat(ip.metadata.creation_timestamp) if ip and ip.metadata.creation_timestamp else None
        subnets, interface = _unusable_subnets(own_findings.waits, result), "" if name == FIRST_INTERFACE else name
        facts.append(pod.Facts(live, own_findings, cluster, tuple(events), subnets, recorded, provider, interface, foreign))
    first, *further = facts
    stages = pod.stages(first)
    interface_stages = [InterfaceStages(each.interface, each.provider, pod.stages(each)) for each in further]
    stage, interface = blocking(stages, interface_stages)
    also = [message for each in facts for message in pod.other_problems(each) if not (stage and message in stage.message)]
    verdict = _blocked_at(stage, interface) if stage else "its network is ready"
    return Report("", verdict, stages, tuple(dict.fromkeys(also)), _sorted(findings.rows), findings.facts, interfaces=interface_stages)


def _unusable_subnets(waits: Iterable[str], result: DryRunResult) -> Mapping[str, str]:
    """The Subnets of *waits* (``SUBNET`` or ``SUBNET/POOL``) that have no addresses to give, with the reason and what to do."""
    reasons = {}
    for subnet in dict.fromkeys(subnet.partition("/")[0] for subnet in waits):
        findings = result.of(Key(SUBNETS.resource, "", subnet))
        if findings.obj is None:
            reasons[subnet] = f"there is no Subnet {subnet}; create it"
        elif findings.errors:
            reasons[subnet] = f"Subnet {subnet} is not valid: {'; '.join(findings.errors)}"
        elif findings.obj.metadata.deletion_timestamp:
            reasons[subnet] = f"Subnet {subnet} is being deleted; make it again or choose another"
    return reasons


async def _node(key: Key, sources: Sources, result: DryRunResult, nb_cfg: int | str) -> Report:
    pods = [p for p in result.live.get(PODS.resource, {}).values() if isinstance(p, Pod) and p.spec.node_name == key.name]
    attached = [p for p in pods if not p.spec.host_network and not p.finished]
    interfaces = [(p, provider) for p in attached for provider in interfaces_of(p).values() or (DEFAULT_PROVIDER,)]
    ports = [port_of(p.metadata, provider) for p, provider in interfaces if in_ovn(provider)]
    cluster = await sources.cluster(nb_cfg, ports)
    known = result.live.get(NODES.resource, {}).get(key)
    findings = result.of(key, recorded_node_port(known.metadata) if known else node_port(key.name))
    stages = [*node.stages(key.name, cluster), *_object_stages(f"node {key.name}", findings, cluster)]
    facts = [("core", message) for message in _node_facts(key.name, cluster, len(attached), ports)]
    stages = in_order(stages)
    return Report(
        "", _verdict(stages, "its pods can have a network"), stages, _no_leader(cluster), _sorted(findings.rows), (*facts, *findings.facts)
    )


def _node_facts(name: str, cluster: ClusterState, pods: int, ports: Iterable[str]) -> Iterator[str]:
    sb = cluster.southbound
    if isinstance(sb, str):
        return
    ends = [f"{c.hostname} ({', '.join(e.address for e in c.encaps)})" for c in sb.chassis if c.hostname != name]
    yield f"tunnels to {len(ends)} other chassis: {_first_names(ends)}"
    waiting = sorted(port for port in ports if not ((binding := sb.bindings.get(port)) and binding.up))
    without_flows = f", ports without flows yet {len(waiting)}: {_first_names(waiting)}" if waiting else ""
    yield f"pods with a network of their own: {pods}{without_flows}"


def _other(kind: Kind[Object], key: Key, cluster: ClusterState, result: DryRunResult) -> Report:
    findings = result.of(key)
    stages = _object_stages(f"{kind.kind} {'/'.join(part for part in key[1:] if part)}", findings, cluster)
    stages = in_order([*stages, *_not_ready(findings.obj)])
    facts = [("core", s) for s in _subnet_facts(findings.obj, result)] if isinstance(findings.obj, Subnet) else []
    return Report("", _verdict(stages, "applied"), stages, _no_leader(cluster), _sorted(findings.rows), (*facts, *findings.facts))


def _object_stages(name: str, findings: Findings, cluster: ClusterState) -> list[Stage]:
    """valid -> northbound: the stages of any object."""
    if error := pod.error_text(findings):
        holds = "its last good state stays" if findings.stands else "nothing of it is applied"
        valid = Stage("valid", State.BLOCKED, message=f"{name} is not valid, {holds}: {error}")
    elif findings.warnings:
        valid = Stage("valid", State.BLOCKED, message=f"{name} is not valid, and applied only in part: {'; '.join(findings.warnings)}")
    else:
        valid = Stage("valid", State.DONE)
    return in_order([valid, pod.northbound(name, findings, cluster, published=False)])


def _not_ready(obj: Object | None) -> Iterator[Stage]:
    """A stage if a condition ``Ready`` of *obj* is false. A ProviderNetwork has one for each node."""
    status = msgspec.json.decode(status_json(obj) or b"{}") if obj else None
    conditions = (status or {}).get("conditions") or ()
    unmet = [condition for condition in conditions if (condition.get("type"), condition.get("status")) == ("Ready", "False")]
    if unmet:
        first = unmet[0]
        where = f" on node {first['node']}" if first.get("node") else ""
        others = f" and {len(unmet) - 1} more" if len(unmet) > 1 else ""
        reason = first.get("message") or first.get("reason") or "its condition gives no reason"
        yield Stage("ready", State.BLOCKED, message=f"it is applied, but not ready{where}{others}: {reason}")


def _no_leader(cluster: ClusterState) -> list[str]:
    return [reason for reason in (pod.why_no_leader(cluster),) if reason]


def _subnet_facts(subnet: Subnet, result: DryRunResult) -> Iterator[str]:
    engine, name, spec = result.dry_run.engine, subnet.metadata.name, subnet.spec
    addresses = f"{spec.cidr_block}, gateway {spec.gateway}" if spec.cidr_block else "no addresses, only MAC addresses"
    yield f"{addresses}, in Vpc {spec.vpc}" + (f", gateway {spec.gateway_type}" if spec.gateway_type else "")
    if spec.namespaces:
        yield f"for the pods of namespaces {', '.join(spec.namespaces)}"
    if usage := engine.ipam.usage(name):
        families = ((4, usage.v4_using, usage.v4_available), (6, usage.v6_using, usage.v6_available))
        yield "; ".join(f"IPv{v}: {using} held, {free} free" for v, using, free in families if using or free)
    leases = sorted(engine.ipam.leases(name), key=lambda lease: lease.port)
    if leases:
        yield f"held by: {_first_names([f'{lease.owner} ({lease.text})' for lease in leases])}"
    pods = [p for lease in leases if isinstance(p := result.live.get(lease.owner.resource, {}).get(lease.owner), Pod)]
    counts = {n: sum(p.spec.node_name == n for p in pods) for n in sorted({p.spec.node_name for p in pods})}
    if counts:
        yield f"pods by node: {_first_names([f'{n} {count}' for n, count in counts.items()])}"
    if waiting := sorted(map(str, engine.address_claims.waiting_for(name))):
        yield f"{len(waiting)} wait for an address of it: {_first_names(waiting)}"


def _first_names(names: list[str]) -> str:
    shown = ", ".join(names[:MAX_NAMED])
    return f"{shown} and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else shown or "none"


def _sorted(rows: Iterable[Contributed]) -> list[Contributed]:
    return sorted(rows, key=lambda row: (row.plugin, row.what))


def _verdict(stages: Iterable[Stage], good: str) -> str:
    stage = next((stage for stage in stages if stage.state is State.BLOCKED), None)
    return _blocked_at(stage) if stage else good


def _blocked_at(stage: Stage, interface: str = "") -> str:
    return f"blocked at {stage.name}{f' of {interface}' if interface else ''}: {stage.message}"


def _events(events: Iterable[Event]) -> Iterator[str]:
    """The last warnings, each cut: the kubelet's are long and repeat themselves."""
    for event in [event for event in events if event.type == "Warning"][-EVENTS_SHOWN:]:
        times = f" ({event.count} times)" if event.count and event.count > 1 else ""
        message = event.message.strip()
        message = message if len(message) <= EVENT_LENGTH else f"{message[:EVENT_LENGTH]}…"
        yield f"{event.at:%H:%M:%S} {event.reason}: {message}{times}" if event.at else f"{event.reason}: {message}{times}"
