"""Why and what if: runs ``ovnloom trace``, ``explain`` and ``plan``. Each reads the cluster anew, and takes no memory afterwards."""

from __future__ import annotations

import asyncio
import json
import os
import re
import signal
from asyncio.subprocess import PIPE
from collections.abc import Mapping
from contextlib import suppress
from typing import Annotated, Any, Literal

import msgspec

from ovnloom.plugins.page.model import BY_WORD, NODES, PODS, Cluster, Pod, unknown
from ovnloom.plugins.page.redaction import Redaction
from ovnloom.sdk import net
from ovnloom.sdk.aggregation import Refused
from ovnloom.sdk.kubernetes import NAMESPACES
from ovnloom.sdk.services import SERVICES

TIMEOUT = 55.0  # seconds; the API server ends a request after 60
MAX_WAITING, MAX_WAITING_OF_USER = 8, 3
MAX_ROWS = 200
MAX_MANIFEST = 1_000_000  # bytes, without the connections that the browser appends
HTTPS = 443
_DOMAIN = re.compile(r"([a-z0-9_-]+\.)+[a-z][a-z0-9_-]*")


class _Connection(msgspec.Struct, omit_defaults=True):
    name: str
    question: str
    domain: str = ""


class _SeenConnections(msgspec.Struct, rename="camel"):
    kind: Literal["SeenConnections"]
    api_version: str = "flows.ovnloom.io/v1"
    metadata: Annotated[dict[str, str], msgspec.Meta(max_length=1)] = {}
    connections: Annotated[list[_Connection], msgspec.Meta(max_length=10_000)] = []
    omitted: int = 0
    warnings: Annotated[list[str], msgspec.Meta(max_length=100)] = []


class Questions:
    """One command runs at a time. Everything raises ``Refused``."""

    def __init__(self, kubeconfig: str) -> None:
        self._kubeconfig, self._turn, self._waiting = kubeconfig, asyncio.Lock(), list[str]()

    async def trace(self, cluster: Cluster, user: str, query: Mapping[str, str]) -> Any:
        source, _ = _end(cluster, query.get("from", ""))
        domain, target, ports = _target(cluster, query.get("to", "").strip(), source)
        if not cluster.rights.everything and not any(end.startswith(("pod/", "svc/")) for end in (source, target)):
            raise Refused("one end has to be a Pod or Service that you may see", 403)
        protocol, port = query.get("protocol") or "tcp", query.get("port", "")
        port = "" if protocol == "icmp" else port or next((str(number) for name, number in ports if name.lower() == protocol), "")
        if not port and protocol != "icmp":
            raise Refused(f"{query['to']} declares no {protocol.upper()} port; enter one")
        answer = await self._run(cluster, user, "trace", f"--proto={protocol}", "--", source, f"{target}:{port}" if port else target)
        shown = ("verdict", "reason", "first", "then", "reply", "agree", "needsRoute", "seenSource", "replySource", "warnings")
        path = Redaction(cluster).of({"steps": answer["desired"]["steps"], **{key: answer.get(key) for key in shown}})
        with_the_domain = Redaction(cluster, domain).of({"trace": answer["trace"], "assumed": answer["assumed"]})
        return path | with_the_domain

    async def explain(self, cluster: Cluster, user: str, address: str) -> Any:
        word, *rest = address.split("/")
        if word not in BY_WORD or not rest:
            raise unknown(address)
        cluster.get(BY_WORD[word], "/".join(rest[:-1]), rest[-1])
        answer = await self._run(cluster, user, "explain", "--", address)
        facts = [fact["message"] for fact in answer["facts"]] if cluster.rights.everything else []
        return Redaction(cluster).of({"facts": facts, **{key: answer[key] for key in ("verdict", "healthy", "stages", "also")}})

    async def plan(self, cluster: Cluster, user: str, manifests: bytes, query: Mapping[str, str]) -> Any:
        manifests = _within_limits(manifests)
        options = [f"--namespace={query.get('namespace') or 'default'}", *(["--delete"] if query.get("delete") == "true" else [])]
        answer, redaction = await self._run(cluster, user, "plan", "--file=-", *options, stdin=manifests), Redaction(cluster)
        if not all(redaction.may_see(one["object"]) for one in answer["requested"]):
            raise Refused("you can plan only objects that you may list; check their kinds and Namespaces", 403)
        rows = [row for row in answer["rows"] if any(redaction.may_see(reason["object"]) for reason in row["reasons"])]
        if (seen := answer.get("connections")) and not cluster.rights.everything:
            seen = {"changed": [one for one in seen["changed"] if _is_own(cluster, one["question"])], "warnings": seen["warnings"]}
        shown = {
            "requested": answer["requested"],
            "rows": [{key: row[key] for key in ("action", "table", "key")} for row in rows[:MAX_ROWS]],
            "totalRows": len(rows),
            "problems": [one for one in answer["problems"] if redaction.may_see(one["object"])],
            "notes": answer["notes"],
            "connections": seen,
        }
        return redaction.of(shown)

    async def _run(self, cluster: Cluster, user: str, command: str, *words: str, stdin: bytes = b"") -> Any:
        if not cluster.all(NAMESPACES):
            raise Refused("you may not list the Pods of any Namespace", 403)
        if not all(word.isprintable() and len(word) < 1000 for word in words):
            raise Refused("the question has text that is too long, or cannot be printed")
        if len(self._waiting) >= MAX_WAITING or self._waiting.count(user) >= MAX_WAITING_OF_USER:
            raise Refused("other questions are still being answered; try again in a moment", 429)
        self._waiting.append(user)
        try:
            async with asyncio.timeout(TIMEOUT), self._turn:
                output, errors = await _output(["ovnloom", command, "--output=json", f"--kubeconfig={self._kubeconfig}", *words], stdin)
        except TimeoutError:
            raise Refused(f"there was no answer within {TIMEOUT:.0f} s; `kubectl ko {command}` has no such limit", 504) from None
        finally:
            self._waiting.remove(user)
        if output:
            return json.loads(output)
        lines = [line.removeprefix("ovnloom: ") for line in errors.decode(errors="replace").splitlines() if line.startswith("ovnloom: ")]
        message = "\n".join(lines[:10]).replace("standard input", "manifest") or f"it failed; `kubectl ko {command}` shows why"
        raise Refused(Redaction(cluster).of(message))


def _within_limits(manifests: bytes) -> bytes:
    """Returns *manifests* with only the known fields of the connections behind them: whatever else is there would escape the limit."""
    limited, separator, last = manifests.rpartition(b"\n---\n")
    try:
        connections = separator + msgspec.json.encode(msgspec.json.decode(last, type=_SeenConnections))
    except (msgspec.DecodeError, RecursionError):
        limited, connections = manifests, b""
    if len(limited) > MAX_MANIFEST:
        raise Refused("the manifest is larger than 1 MB; use `kubectl ko plan` for it", 413)
    return limited + connections


async def _output(argv: list[str], stdin: bytes) -> tuple[bytes, bytes]:
    process = await asyncio.create_subprocess_exec(*argv, stdin=PIPE, stdout=PIPE, stderr=PIPE, start_new_session=True)
    try:
        return await process.communicate(stdin)
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # with its ovn-trace


def _is_own(cluster: Cluster, question: str) -> bool:
    """The browser has sent *question*, so it is checked as one for a trace is."""
    named = [end.split("/") for end in question.split()[:2] if "/" in end]
    return bool(named) and all(len(end) == 3 and cluster.rights.sees(end[1]) for end in named)


def _target(cluster: Cluster, text: str, source: str) -> tuple[str, str, list[tuple[str, int]]]:
    """Returns the DNS name in *text* if it has one, the target without its port, and the ports that it declares."""
    name, _, address = text.lower().partition("=")
    name = name.removesuffix(".")
    if not _DOMAIN.fullmatch(name) or (not address and _pods_anywhere(cluster, name)):
        target, ports = _end(cluster, text, source)
        return "", _bracketed(target), ports
    if not address:
        return name, name, [("TCP", HTTPS)]
    if not net.is_address(address):
        raise Refused("write a DNS name with its address like api.example.com=192.0.2.1, and enter the port in its own field")
    return name, f"{name}={_bracketed(address)}", [("TCP", HTTPS)]


def _bracketed(target: str) -> str:
    return f"[{target}]" if ":" in target else target


def _end(cluster: Cluster, text: str, other: str = "") -> tuple[str, list[tuple[str, int]]]:
    """What a user has typed as an end for ``ovnloom trace``, and the ports that it declares. A workload becomes a Pod, not the *other*."""
    if net.is_address(text := text.strip()):
        return text, []
    pods: list[Pod] = []
    match text.split("/"):
        case ["node", name]:
            return f"node/{cluster.get(NODES, '', name).metadata.name}", []
        case ["svc" | "service", namespace, name]:
            return f"svc/{namespace}/{name}", [(port.protocol, port.port) for port in cluster.get(SERVICES, namespace, name).spec.ports]
        case ["pod" | "workload", namespace, name] | [namespace, name]:
            pods = _pods(cluster, namespace, name)
        case [name]:
            pods = _pods_anywhere(cluster, name)
    if not pods:
        raise unknown(text or "a Pod without a name")
    if len(namespaces := sorted({pod.metadata.namespace for pod in pods})) > 1:
        raise Refused(f"several Namespaces have a {text}; write {' or '.join(f'{one}/{text}' for one in namespaces[:3])}")
    ends = {f"pod/{pod.metadata.namespace}/{pod.metadata.name}": pod for pod in pods}
    end = min(ends, key=lambda end: (bool(ends[end].problem), end == other, end))
    return end, [(port.protocol, port.container_port) for container in ends[end].spec.containers for port in container.ports]


def _pods_anywhere(cluster: Cluster, name: str) -> list[Pod]:
    pods = []
    for namespace in cluster.all(NAMESPACES):
        pods += _pods(cluster, namespace.metadata.name, name)
    return pods


def _pods(cluster: Cluster, namespace: str, name: str) -> list[Pod]:
    pod = cluster.find(PODS, namespace, name)
    return [pod] if pod else cluster.workloads(namespace).get(name, [])
