"""Serves the objects of a ``FakeCluster`` on loopback, read-only, for commands of plugins that ask the API server."""

from __future__ import annotations

import json
import tempfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qs, urlsplit

import msgspec

if TYPE_CHECKING:
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.resource import Object


def _status(code: int, reason: str, message: str) -> tuple[int, Any]:
    return code, {"kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": message}


def _answer(caches: Mapping[str, Cache[Object]], path: str) -> tuple[int, Any]:
    """The status code and body for a GET of *path*."""
    parts = path.split("/")
    namespace = parts[parts.index("namespaces") + 1] if "namespaces" in parts[:-2] else ""
    for cache in caches.values():
        kind = cache.kind
        head = {"apiVersion": kind.api_version, "kind": kind.kind}
        if path == kind.path(namespace):
            items = [obj for obj in cache.all() if namespace in ("", obj.metadata.namespace)]
            return 200, {**head, "kind": f"{kind.kind}List", "metadata": {"resourceVersion": str(cache.newest)}, "items": items}
        if path == kind.path(namespace, parts[-1]) and (obj := cache.get(namespace, parts[-1])):
            return 200, {**head, **json.loads(msgspec.json.encode(obj))}
    return _status(404, "NotFound", f"the test cluster has no {path}")


@contextmanager
def serving(caches: Mapping[str, Cache[Object]]) -> Iterator[str]:
    """Yields the path of a kubeconfig. Objects have the fields that plugins read, and a watch brings nothing."""
    ended = threading.Event()

    class Requests(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            url = urlsplit(self.path)
            query = parse_qs(url.query)
            if query.keys() & {"labelSelector", "fieldSelector"}:
                self.send(*_status(400, "BadRequest", "the test cluster does not serve selectors"))
            elif "watch" in query:
                self.send_response(200)
                self.end_headers()
                ended.wait()
            else:
                self.send(*_answer(caches, url.path))

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.send(*_status(405, "MethodNotAllowed", "commands can only read the test cluster"))

        do_PUT = do_PATCH = do_DELETE = do_POST  # the names of http.server

        def send(self, code: int, document: Any) -> None:
            body = msgspec.json.encode(document)
            self.send_response(code)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            """It would be part of the command's output."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Requests) as server, tempfile.NamedTemporaryFile("w", suffix=".yaml") as kubeconfig:
        kubeconfig.write(
            f"clusters: [{{name: test, cluster: {{server: 'http://127.0.0.1:{server.server_port}'}}}}]\n"
            "users: [{name: test, user: {token: test}}]\n"
            "contexts: [{name: test, context: {cluster: test, user: test}}]\n"
            "current-context: test\n"
        )
        kubeconfig.flush()
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield kubeconfig.name
        finally:
            ended.set()
            server.shutdown()
