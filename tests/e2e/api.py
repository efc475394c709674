"""The API server of a bed, asked directly. Tests ask thousands of times, and kubectl takes longer to start than the server to answer."""

from __future__ import annotations

import asyncio
import json
import ssl
import threading
from collections.abc import Iterator, Mapping
from functools import cache
from http import HTTPStatus
from http.client import HTTPException, HTTPSConnection
from typing import Any, NamedTuple
from urllib.parse import urlencode, urlsplit

from ovnloom.sandbox.command import CommandFailed
from ovnloom.sandbox.plan import Plan
from ovnloom.sdk.internal.kernel import netns

Json = dict[str, Any]
DISCOVERY = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"


class Resource(NamedTuple):
    api_version: str
    kind: str
    plural: str
    namespaced: bool

    def path(self, namespace: str = "", name: str = "") -> str:
        """*namespace* is ``default`` if it is empty, as for kubectl."""
        root = "/apis" if "/" in self.api_version else "/api"
        scope = f"/namespaces/{namespace or 'default'}" if self.namespaced else ""
        return f"{root}/{self.api_version}{scope}/{self.plural}/{name}".removesuffix("/")


class Api:
    """As the administrator. Everything raises ``CommandFailed``, whose ``code`` is the status of HTTP, or -1 without an answer."""

    def __init__(self, plan: Plan) -> None:
        self._plan, self._local = plan, threading.local()
        self._resources: dict[str, Resource] = {}
        self.created: list[str] = []  # the paths of the objects that ``create`` made, the oldest first

    def create(self, obj: Json) -> None:
        meta = obj["metadata"]
        path = self.resource(f"{obj['apiVersion']} {obj['kind']}").path(meta.get("namespace", ""))
        created = self.request("POST", path, obj, fieldValidation="Strict")
        self.created.append(f"{path}/{created['metadata']['name']}")

    def request(self, verb: str, path: str, body: object = None, accept: str = "application/json", **query: str) -> Json:
        path += f"?{urlencode(query)}" if query else ""
        content_type = "application/merge-patch+json" if verb == "PATCH" else "application/json"
        headers, data = {"Accept": accept, "Content-Type": content_type}, None if body is None else json.dumps(body)
        while True:
            kept: HTTPSConnection | None = self._local.__dict__.pop("connection", None)
            try:
                connection = kept or self._connect()
                connection.request(verb, path, data, headers)
                answer = connection.getresponse()
                content = answer.read().decode()
                break
            except (OSError, HTTPException) as error:
                if kept is None:  # else the server has closed a connection that was idle
                    raise CommandFailed([verb, path], -1, repr(error)) from error
        if not answer.will_close:
            self._local.connection = connection
        if answer.status >= HTTPStatus.BAD_REQUEST:
            raise CommandFailed([verb, path], answer.status, json.loads(content)["message"] if content.startswith("{") else content)
        return dict(json.loads(content))

    def find(self, path: str) -> Json | None:
        """The object, or ``None`` if there is none."""
        try:
            return self.request("GET", path)
        except CommandFailed as failed:
            if failed.code != HTTPStatus.NOT_FOUND:
                raise
        return None

    def resource(self, name: str) -> Resource:
        """By a name that kubectl takes (``pod``, ``ips.kubeovn.io``, ``crd``), or as in a manifest: ``apps/v1 Deployment``."""
        if name not in self._resources:  # its CRD may be new
            known: dict[str, tuple[bool, Resource]] = {}
            for word, is_short, resource in self._discover():
                if word not in known or is_short < known[word][0]:
                    known[word] = is_short, resource
            self._resources = {word: resource for word, (_, resource) in known.items()}
        if name not in self._resources:
            raise CommandFailed(["GET", "/apis"], HTTPStatus.NOT_FOUND, f"the server has no resource type {name!r}")
        return self._resources[name]

    def serves(self, crd_name: str) -> bool:
        """Whether the kind of that CRD can be found. That is so a little after the CRD is ``Established``."""
        return any(word == crd_name for word, *_ in self._discover())

    def _discover(self) -> Iterator[tuple[str, bool, Resource]]:
        """Each name, whether it is a short one, and what it names. The preferred groups and versions come first."""
        for group in (group for root in ("/api", "/apis") for group in self.request("GET", root, accept=DISCOVERY)["items"]):
            group_name = group["metadata"].get("name", "")
            for version in group["versions"]:
                api_version = f"{group_name}/{version['version']}".removeprefix("/")
                for listed in version.get("resources", ()):
                    yield from _names(listed, api_version, group_name)

    def _connect(self) -> HTTPSConnection:
        """The server is reached from the network of the nodes only."""
        pki, server = self._plan.pki, urlsplit(self._plan.server)
        context = ssl.create_default_context(cafile=pki / "ca.crt")
        context.load_cert_chain(pki / "admin.crt", pki / "admin.key")
        connection = HTTPSConnection(server.netloc, timeout=120, context=context)
        with netns.opened(f"/run/netns/{self._plan.space('lan')}") as lan:
            asyncio.run(netns.inside(lan, connection.connect))
        connection.auto_open = False  # it would connect anew from this namespace
        return connection


def _names(listed: Mapping[str, Any], api_version: str, group: str) -> Iterator[tuple[str, bool, Resource]]:
    resource = Resource(api_version, listed["responseKind"]["kind"], listed["resource"], listed["scope"] == "Namespaced")
    yield f"{api_version} {resource.kind}", False, resource
    for word in (resource.plural, listed["singularResource"], resource.kind.lower(), f"{resource.plural}.{group}"):
        yield word, False, resource
    yield from ((word, True, resource) for word in listed.get("shortNames", ()))


@cache
def api_of(plan: Plan) -> Api:
    return Api(plan)
