"""The admission webhook: authors get warnings when they create or change an object, or are refused if the administrator wants that.

It answers AdmissionReviews of ``admission.k8s.io/v1`` (Kubernetes, "Dynamic Admission Control"), whose
warnings have at most 256 characters.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec
import structlog
from aiohttp import web

from ovnloom.core.base.errors import Invalid, Level, Problem
from ovnloom.core.kube.kinds import PODS, SUBNETS
from ovnloom.core.kube.resource import Kind, Metadata, Object, key_of
from ovnloom.core.process import listen
from ovnloom.core.reading.objects import Stale

if TYPE_CHECKING:
    from ovnloom.core.plugin_host.plugins import PluginSet
    from ovnloom.core.reading.view import View

log = structlog.get_logger()

API_VERSION = "admission.k8s.io/v1"
MAX_WARNING = 250  # characters
_NONE = msgspec.Raw(b"null")


class _GroupVersionKind(msgspec.Struct):
    group: str = ""
    version: str = ""
    kind: str = ""


class _Request(msgspec.Struct):
    uid: str
    kind: _GroupVersionKind
    operation: str = ""
    object: msgspec.Raw = _NONE  # null when it is deleted
    old: msgspec.Raw = msgspec.field(default=_NONE, name="oldObject")


class _AdmissionReview(msgspec.Struct):
    request: _Request


class _Template(msgspec.Struct):
    metadata: Metadata = msgspec.field(default_factory=Metadata)
    spec: msgspec.Raw = msgspec.Raw(b"{}")


class _JobSpec(msgspec.Struct):
    template: _Template | None = None


class _JobTemplate(msgspec.Struct):
    spec: _JobSpec = msgspec.field(default_factory=_JobSpec)


class _WorkloadSpec(_JobSpec):
    """A CronJob has its pod template in that of its Jobs."""

    job_template: _JobTemplate = msgspec.field(default_factory=_JobTemplate, name="jobTemplate")


class _Workload(msgspec.Struct):
    metadata: Metadata = msgspec.field(default_factory=Metadata)
    spec: _WorkloadSpec = msgspec.field(default_factory=_WorkloadSpec)


@dataclass(frozen=True, slots=True)
class Listener:
    """Where the webhook listens. *certificate* and *key* are paths of PEM files. Without *addresses* it listens on all.

    *private*: it answers only below the path that ``private_path`` returns.
    """

    port: int
    certificate: str
    key: str
    addresses: tuple[str, ...] = ()
    private: bool = False


def private_path(key: bytes) -> str:
    """The last part of the webhook's path. The API server shows no certificate, but only its configuration has this path.

    It is derived from *key*, the text of the private key, so nobody can guess it.
    """
    return sha256(key).hexdigest()


@dataclass(slots=True)
class Review:
    """The result for an object that is to be stored or deleted. *refused* are those of the *errors* that the old object did not have."""

    errors: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)


class _Answers(NamedTuple):
    """What plugins say of an object. *wrong*: what never works as it is written. *missing*: what may still come. *warnings*: the rest."""

    wrong: list[str]
    missing: list[str]
    warnings: list[str]


def answer(body: bytes, kinds: Iterable[Kind[Object]], plugins: PluginSet, view: View, *, refuse: bool = False) -> bytes:
    """Answers the AdmissionReview in *body*. Raises ``msgspec.MsgspecError`` if it is not one.

    *refuse*: an object with new errors is refused. Otherwise errors are only warnings.
    """
    request = msgspec.json.decode(body, type=_AdmissionReview).request
    errors, warnings, refused = list[str](), list[str](), list[str]()
    parts = list(_parts(request, list(kinds)))
    unserved = all(kind.optional and not kind.crd for kind, _, _ in parts)  # another plugin may merely read the kind
    if unserved and request.kind.group == SUBNETS.group:
        fix = "the cluster's owner can add the plugin to the chart's value config.plugins, unless func.ENABLE_LB turns it off"
        warnings.append(f"no enabled plugin of ovnloom serves {request.kind.kind}: nothing is made of this object until one does; {fix}")
    for kind, new, old in parts:
        try:
            obj, before = _read(kind, new), _read(kind, old)
        except msgspec.ValidationError as error:
            warnings.append(f"not understood, and so ignored: {error}")
            continue
        if obj:
            review = review_change(kind, obj, before, plugins, view)
        else:
            review = review_deletion(kind, before, plugins, view) if before else Review()
        errors, warnings, refused = errors + review.errors, warnings + review.warnings, refused + review.refused
    response: dict[str, object] = {"uid": request.uid, "allowed": True}
    if refuse and refused:
        response |= {"allowed": False, "status": {"code": 422, "reason": "Invalid", "message": "; ".join(refused)}}
        errors = [message for message in errors if message not in refused]  # they are in the refusal already
    messages = [text if len(text) <= MAX_WARNING else text[:MAX_WARNING] + "…" for text in (*errors, *warnings)]
    return msgspec.json.encode({"apiVersion": API_VERSION, "kind": "AdmissionReview", "response": {**response, "warnings": messages}})


def review_change(kind: Kind[Object], obj: Object, old: Object | None, plugins: PluginSet, view: View) -> Review:
    """Reviews *obj*, which is new or replaces *old*."""
    if obj.metadata.deletion_timestamp:  # removing a finalizer must always work
        return Review()
    errors, warnings = _errors_and_warnings(kind, obj, plugins, view)
    known = _errors_and_warnings(kind, old, plugins, view)[0] if errors and old else ()
    refused = [message for message in errors if message not in known]
    if not refused:
        refused, missing, more = _answers("validate_change", kind, obj, plugins, view, old=old)
        errors, warnings = [*errors, *refused], [*warnings, *missing, *more]
    return Review(errors, warnings, refused)


def review_deletion(kind: Kind[Object], obj: Object, plugins: PluginSet, view: View) -> Review:
    """Reviews the deletion of *obj*."""
    if obj.metadata.deletion_timestamp:
        return Review()
    errors, missing, warnings = _answers("validate_deletion", kind, obj, plugins, view)
    return Review(errors, [*missing, *warnings], errors)


def _errors_and_warnings(kind: Kind[Object], obj: Object, plugins: PluginSet, view: View) -> tuple[list[str], list[str]]:
    """Errors of *obj* itself, whatever it was before, and warnings."""
    errors, missing, warnings = _answers("validate", kind, obj, plugins, view)
    if not errors and not missing:
        errors, missing, more = _answers("admission_warnings", kind, obj, plugins, view)
        warnings += [*more, *plugins.unsupported.ignored(obj)]
    return errors, [*missing, *warnings]


def _parts(request: _Request, kinds: Sequence[Kind[Object]]) -> Iterator[tuple[Kind[Object], msgspec.Raw, msgspec.Raw]]:
    """The objects to review, new and old: the object itself and, for a workload such as a Deployment, a Pod of its template."""
    known = {(kind.group, kind.version, kind.kind): kind for kind in kinds}
    asked, new = request.kind, _NONE if request.operation == "DELETE" else request.object
    if kind := known.get((asked.group, asked.version, asked.kind)):
        yield kind, new, request.old
    pods = known.get((PODS.group, PODS.version, PODS.kind))
    if pods and asked.group in ("apps", "batch") and (pod := _pod_of(new)):
        yield pods, pod, _pod_of(request.old) or _NONE


def _pod_of(raw: msgspec.Raw) -> msgspec.Raw | None:
    workload = msgspec.json.decode(raw, type=_Workload | None)
    template = workload and (workload.spec.template or workload.spec.job_template.spec.template)
    if not workload or not template:
        return None
    labels, annotations = template.metadata.labels, template.metadata.annotations
    metadata = {"namespace": workload.metadata.namespace, "labels": labels, "annotations": annotations}
    return msgspec.Raw(msgspec.json.encode({"metadata": metadata, "spec": template.spec}))


def _read(kind: Kind[Object], raw: msgspec.Raw) -> Object | None:
    return None if bytes(raw) == b"null" else msgspec.json.decode(raw, type=kind.struct)


def _answers(hook: str, kind: Kind[Object], obj: Object, plugins: PluginSet, view: View, **more: Any) -> _Answers:
    """What one hook says. A plugin that needs a newer cache is left out: it sees the object again when that is stored."""
    answers = _Answers([], [], [])
    by_level = {Level.ERROR: answers.wrong, Level.WARNING: answers.warnings}
    plain = Level.WARNING if hook == "admission_warnings" else Level.ERROR
    for plugin, messages, error in plugins.fan_out(hook, obj=obj, view=view, **more):
        if isinstance(error, Invalid):
            messages = [Problem.of(error)]
        elif error and not isinstance(error, Stale):
            log.error("plugin.failed", plugin=plugin.name, hook=hook, object=str(key_of(kind, obj)), exc_info=error)
        for message in messages or ():
            by_level.get(Problem.of(message, level=plain).level, answers.missing).append(f"{plugin.name}: {message}")
    return answers


@asynccontextmanager
async def serving(
    where: Listener | None, answered: Callable[[bytes], bytes], refusing: Callable[[bytes], bytes] | None = None
) -> AsyncIterator[None]:
    """Serves ``/admission`` with the answers of *answered*, and ``/validating`` with those of *refusing*, by TLS.
    Without *where* it does nothing.

    Raises ``OSError``.
    """
    if where is None:
        yield
        return
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(where.certificate, where.key)

    async def handle(request: web.Request) -> web.Response:
        answer_review = refusing if refusing and request.path.startswith("/validating") else answered
        try:
            return web.Response(body=answer_review(await request.read()), content_type="application/json")
        except msgspec.MsgspecError as error:
            return web.Response(text=f"not an AdmissionReview: {error}\n", status=400)

    application = web.Application(client_max_size=8 << 20)  # an object and the one before it; etcd takes 1.5 MiB
    below = f"/{private_path(await asyncio.to_thread(Path(where.key).read_bytes))}" if where.private else ""
    application.add_routes([web.post(f"/admission{below}", handle), web.post(f"/validating{below}", handle)])
    async with listen.serving(application, where.port, where.addresses, tls):
        yield
