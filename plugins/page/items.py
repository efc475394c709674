"""An object as a card on the page: its name, a note, and what is wrong with it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import msgspec

from ovnloom.plugins.page.model import PODS, SHOWN, Cluster, Node, Pod, Resource
from ovnloom.sdk.kubernetes import NAMESPACES, Kind, Object
from ovnloom.sdk.services import Service

MAX_FOUND = 12


class Item(msgspec.Struct, omit_defaults=True):
    """*id* is the address of its view: ``pod/shop/web-1``, ``subnet/join``."""

    id: str
    kind: str
    name: str
    namespace: str = ""
    note: str = ""
    problem: str = ""


def counted(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def item(cluster: Cluster, kind: Kind[Any], obj: Object) -> Item:
    namespace, name = obj.metadata.namespace, obj.metadata.name
    if kind is NAMESPACES:
        state = _pods(len(cluster.all(PODS, name)), cluster.unhealthy_pods(name))
    else:
        state = _note(obj), _problem(cluster, obj)[:300]
    return Item("/".join(filter(None, (kind.kind.lower(), namespace, name))), kind.kind, name, namespace, *state)


def items(cluster: Cluster, kind: Kind[Any], namespace: str = "") -> list[Item]:
    return [item(cluster, kind, obj) for obj in cluster.all(kind, namespace)]


def workload(namespace: str, name: str, pods: Sequence[Pod]) -> Item:
    return Item(f"workload/{namespace}/{name}", "Workload", name, namespace, *_pods(len(pods), [pod for pod in pods if pod.problem]))


def in_order(cards: Iterable[Item]) -> list[Item]:
    return sorted(cards, key=lambda card: (not card.problem, card.id))


def search(cluster: Cluster, text: str) -> list[Item]:
    """By name or address. Exact names come first, and workloads before their Pods."""
    text = text.strip().lower()

    def found() -> Iterator[Item]:
        for namespace in (one.metadata.name for one in cluster.all(NAMESPACES)):
            yield from (workload(namespace, *one) for one in cluster.workloads(namespace).items() if text in f"{namespace}/{one[0]}")
        for kind in SHOWN:
            objects = [obj for obj in cluster.all(kind) if text in f"{obj.metadata.namespace}/{obj.metadata.name} {_note(obj)}"]
            objects.sort(key=lambda obj: rank(obj.metadata.name, _note(obj)))
            yield from (item(cluster, kind, obj) for obj in objects[:MAX_FOUND])

    def rank(name: str, note: str) -> tuple[bool, bool]:
        return text.rpartition("/")[2] not in (name, *note.split(", ")), not name.startswith(text)

    return sorted(found(), key=lambda card: rank(card.name, card.note))[:MAX_FOUND] if text else []


def _pods(number: int, unhealthy: Sequence[Pod]) -> tuple[str, str]:
    problems = {pod.problem for pod in unhealthy}
    return counted(number, "Pod"), f"{len(unhealthy):,} {problems.pop() if len(problems) == 1 else 'not ready'}" if unhealthy else ""


def _note(obj: Object) -> str:
    match obj:
        case Pod():
            return obj.address.replace(",", ", ")
        case Node():
            return ", ".join(one["address"] for one in obj.status.addresses if one["type"] == "InternalIP")
        case Service():
            return "headless" if obj.spec.cluster_ip == "None" else ", ".join(obj.spec.cluster_ips)
        case Resource():
            notes = (obj.spec[field] for field in ("cidrBlock", "lanIp", "defaultInterface", "id") if field in obj.spec)
            return str(next(notes, "")).replace(",", ", ")
    return ""


def _problem(cluster: Cluster, obj: Object) -> str:
    match obj:
        case Pod():
            return obj.problem
        case Node():
            bad = {("Ready", "False"), ("Ready", "Unknown"), ("NetworkUnavailable", "True")}
            return next((one.message or "not ready" for one in obj.status.conditions if (one.type, one.status) in bad), "")
        case Service() if obj.spec.type == "LoadBalancer" and not obj.status.load_balancer.ingress:
            return "no external address"
        case Service() if obj.spec.cluster_ip not in ("", "None") and not cluster.has_endpoints(obj):
            return "no ready endpoints"
        case Resource():
            for condition in obj.status.get("conditions") or ():
                if (condition.get("type"), condition.get("status")) == ("Ready", "False"):
                    return str(condition.get("message") or "not ready")
            return "no free addresses" if any(used and not free for _, used, free in usage(obj)) else ""
    return ""


def usage(obj: Resource) -> Iterator[tuple[int, float, float]]:
    """Of a Subnet or pool: each IP version with its used and free addresses."""
    status = {key.lower(): value for key, value in obj.status.items()}
    for version in (4, 6):
        used, free = (float(status.get(f"v{version}{word}ips") or 0) for word in ("using", "available"))
        if used or free:
            yield version, used, free
