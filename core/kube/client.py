"""Requests to the API server: bytes in, bytes out, one exception for everything that goes wrong.

Every request is counted in ``Client.requests``, so that a test can say "nothing was sent".
"""

from __future__ import annotations

import asyncio.sslproto
import contextlib
import os
import random
import socket
import ssl
import time
from collections import Counter
from collections.abc import AsyncGenerator, Callable, Mapping
from typing import Any, NamedTuple, Self
from urllib.parse import urlencode, urlsplit

import aiohttp
import msgspec
from aiohttp.abc import AbstractStreamWriter

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.base.renamed import parameters_also_named
from ovnloom.core.base.tls_errors import validity_problem
from ovnloom.core.base.version import version
from ovnloom.core.base.wait import Signal
from ovnloom.core.kube import access, proxies
from ovnloom.core.kube.connections import Answer, Connections, PacedConnector
from ovnloom.core.kube.reads import Reads

# A connection holds a buffer of this size as long as it lives, and each read allocates as much: with asyncio's 256 KiB the
# watches and writers of a busy controller took 8 MB. A TLS record is no longer than 16 KiB.
asyncio.sslproto.SSLProtocol.max_size = 32 * 1024

JSON_PATCH, MERGE_PATCH, APPLY_PATCH = "application/json-patch+json", "application/merge-patch+json", "application/apply-patch+yaml"
MAX_RETRY_AFTER = 60.0  # seconds: a longer ``Retry-After`` comes from a proxy, and the API server may be back long before
NO_SERVER = "NobodyAnswers"  # reason of an error that this module makes
_WRITES = frozenset({"create", "update", "patch", "delete", "deletecollection"})
_VERBS = {"POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}


class RequestType(NamedTuple):
    """Verb and resource of a request, as in the rules of a ClusterRole: ``patch`` and ``pods`` or ``subnets.kubeovn.io/status``."""

    verb: str
    resource: str


def request_type(method: str, path: str, params: Mapping[str, str] | None = None) -> RequestType:
    """The type of a request. For a path that is no resource, such as ``/version``, the resource is the path."""
    parts = path.strip("/").split("/")
    size, group = (2, "") if parts[0] == "api" else (3, parts[1] if len(parts) > 1 else "")
    if parts[0] not in ("api", "apis") or len(parts) <= size:
        return RequestType(_VERBS.get(method, "get"), path)
    rest = parts[size:]
    if rest[0] == "namespaces" and len(rest) > 2 and rest[2] not in ("status", "finalize"):
        rest = rest[2:]
    resource = f"{rest[0]}.{group}" if group else rest[0]
    if len(rest) > 2:
        resource += "/" + rest[2]
    if method == "GET":
        watching = (params or {}).get("watch") == "true"
        return RequestType("watch" if watching else "get" if len(rest) > 1 else "list", resource)
    return RequestType("deletecollection" if method == "DELETE" and len(rest) == 1 else _VERBS[method], resource)


class Cause(msgspec.Struct, frozen=True):
    """One of the reasons an object was refused (``status.details.causes``)."""

    reason: str = ""
    message: str = ""
    field: str = ""


class _Details(msgspec.Struct, rename="camel"):
    causes: list[Cause] | None = None
    retry_after_seconds: float = 0.0


class Status(msgspec.Struct):
    """What the API server says instead of an object (``metav1.Status``)."""

    kind: str = ""
    code: int = 0
    reason: str = ""
    message: str = ""
    details: _Details | None = None


_status = msgspec.json.Decoder(Status)


class ApiError(Exception):
    """The API server refused a request (*status* is that of HTTP), or did not answer (*status* 0: it may have done what was asked).

    *retry_after* is in seconds, 0 if the server named no time.
    """

    def __init__(self, status: int, reason: str, message: str, *, retry_after: float = 0.0, causes: tuple[Cause, ...] = ()) -> None:
        super().__init__(f"{message} ({reason or status})")
        self.status, self.reason, self.message, self.retry_after, self.causes = status, reason, message, retry_after, causes

    @classmethod
    def from_status(cls, status: Status) -> ApiError:
        details = status.details or _Details()
        return cls(status.code, status.reason, status.message, retry_after=details.retry_after_seconds, causes=tuple(details.causes or ()))

    @classmethod
    def from_answer(cls, code: int, body: bytes, retry_after: str = "") -> ApiError:
        try:
            status = _status.decode(body)
        except msgspec.DecodeError:  # a proxy's page, or no JSON at all
            status = Status(message=body[:200].decode(errors="replace").strip() or "no explanation")
        if code == 401:
            status.message += ": the client's token or certificate is wrong or has expired"
        elif code < 400:
            status.message = "sends the request elsewhere: this is not the API server, maybe a log-in page before it"
        status.code = code
        error = cls.from_status(status)
        if retry_after.isdecimal():
            error.retry_after = float(retry_after)
        return error

    @property
    def refusal(self) -> str:
        """A message for the user of a command or page that needed the answer."""
        return f"the API server cannot be asked: {self.message}" if self.unreachable else f"the API server refuses: {self}"

    @property
    def unreachable(self) -> bool:
        return self.status == 0

    @property
    def connection_refused(self) -> bool:
        """No process listens there."""
        return self.reason == "Refused"

    refused = connection_refused  # the older name

    @property
    def server_down(self) -> bool:
        """No API server was there: none listens, also not behind a load balancer, or its store is down. So
        it is while a store is restored.
        """
        return self.connection_refused or self.reason == NO_SERVER or self.status >= 500

    absent = server_down  # the older name

    @property
    def not_found(self) -> bool:
        return self.status == 404

    @property
    def conflict(self) -> bool:
        """The object exists already, or changed since it was read, or is another one of the same name."""
        return self.status == 409

    @property
    def gone(self) -> bool:
        """The resource version asked for is too old to be served, or newer than all there is: list again."""
        return self.status == 410 or self.reason == "Expired" or any(cause.reason == "ResourceVersionTooLarge" for cause in self.causes)

    @property
    def too_many_requests(self) -> bool:
        return self.status == 429


class WatchSilent(ApiError):
    """A watch had no event for the given time. That is no failure: maybe nothing changed."""

    def __init__(self, seconds: float) -> None:
        super().__init__(0, "WatchSilent", f"nothing came for {seconds:g} s")


def _keepalive_socket(info: Any) -> socket.socket:
    """A socket with TCP keepalive: on a watch nothing is sent, and a dead peer must be noticed within half a minute."""
    family, kind, protocol = info[:3]
    made = socket.socket(family, kind, protocol)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (("TCP_KEEPIDLE", 15), ("TCP_KEEPINTVL", 5), ("TCP_KEEPCNT", 3), ("TCP_USER_TIMEOUT", 30_000)):
        if hasattr(socket, option):
            made.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), value)
    return made


def _through_socks(proxy: str, server: access.Access) -> tuple[aiohttp.TCPConnector, tuple[type[Exception], ...]]:
    """A connector for a SOCKS proxy, and the exceptions that it raises. The proxy resolves the server's name, as with ``kubectl``."""
    from aiohttp_socks import ProxyConnectionError, ProxyConnector, ProxyError, ProxyTimeoutError

    if server.server_name:
        raise ConfigError(["kubeconfig: tls-server-name is not served together with a SOCKS proxy; take an http:// one, or a name"])
    connector = ProxyConnector.from_url(proxy.replace("socks5h:", "socks5:", 1), rdns=True, limit=0, ssl=server.tls or True)
    return connector, (ProxyError, ProxyConnectionError, ProxyTimeoutError)


def _headers() -> dict[str, str]:
    """The headers of every request. They ask for no compression, which would cost the API server CPU."""
    return {"User-Agent": f"ovnloom/{version()}", "Accept": "application/json", "Accept-Encoding": "identity"}


def _always() -> bool:
    return True


class _Fenced(aiohttp.BytesPayload):
    """A request body that is sent only if *allowed* still returns true when its first byte is written.

    Before that the client may wait long for a connection, or the process may be frozen, and the Lease may end.
    """

    def __init__(self, body: bytes, allowed: Callable[[], bool]) -> None:
        super().__init__(body)
        self._allowed = allowed

    async def write_with_length(self, writer: AbstractStreamWriter, content_length: int | None) -> None:
        if not self._allowed():
            raise PermissionError("the right to write ended before the request was sent")
        await super().write_with_length(writer, content_length)


class Client:
    """A client of one API server, with its connection pool. Use it in one event loop, and ``close`` it.

    After an answer with ``Retry-After``, requests with the same verb and resource wait for that time.
    """

    @parameters_also_named(way="server")
    def __init__(self, server: access.Access) -> None:
        self._access, self._host = server, urlsplit(server.url).netloc
        self._pool: aiohttp.ClientSession | None = None
        self._connections: Connections | None = None
        self.requests: Counter[RequestType] = Counter()
        self._failures: tuple[type[Exception], ...] = (aiohttp.ClientError, TimeoutError, OSError)
        self._not_before: dict[RequestType, float] = {}  # of time.monotonic()
        self.outages = 0  # how often the API server went away
        self._is_down = False
        self._answers = Signal()
        self.reflected: list[Reads] = []  # what its reflectors have read
        self.answered: Callable[[str, str, str, int, float], None] | None = None
        """Called after each request with host, method, resource, HTTP status (0: no answer) and its duration in seconds."""

    @classmethod
    def load(cls, kubeconfig: str = "") -> Self:
        """See ``access.load``. Raises ``ConfigError``."""
        return cls(access.load(kubeconfig))

    def another(self) -> Self:
        """A new client of the same API server, for another event loop."""
        return type(self)(self._access)

    @property
    def reads(self) -> int:
        return sum(count for request, count in self.requests.items() if request.verb not in _WRITES)

    @property
    def writes(self) -> int:
        return sum(count for request, count in self.requests.items() if request.verb in _WRITES)

    async def close(self) -> None:
        """Closes its connections. ``async with Client.load() as client`` does that at the end of the block."""
        if self._pool is not None:
            await self._pool.close()
            self._pool = None
        if self._connections is not None:
            self._connections.close()
            self._connections = None

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def _session(self) -> aiohttp.ClientSession:
        if self._pool is None:
            proxy = self._access.proxy
            if proxy and proxies.is_socks(proxy):
                connector, failures = _through_socks(proxy, self._access)
                self._failures, proxy = (*self._failures, *failures), None
            else:
                connector = PacedConnector(limit=0, ssl=self._access.tls or True, socket_factory=_keepalive_socket)
            self._pool = aiohttp.ClientSession(connector=connector, headers=_headers(), proxy=proxy, cookie_jar=aiohttp.DummyCookieJar())
        return self._pool

    async def _ask(
        self, method: str, path: str, headers: dict[str, str], body: bytes | None, within: float, allowed: Callable[[], bool] | None
    ) -> Answer:
        server = self._access
        if not server.proxy and "@" not in server.url:
            if self._connections is None:
                self._connections = Connections(
                    server.url, _headers(), tls=server.tls, server_name=server.server_name, socket_factory=_keepalive_socket
                )
            return await self._connections.ask(method, path, headers, body, within=within, allowed=allowed or _always)
        async with self._session().request(
            method,
            server.url + path,
            data=_Fenced(body, allowed) if body is not None and allowed else body,
            headers=headers,
            timeout=aiohttp.ClientTimeout(total=within),
            allow_redirects=False,
            server_hostname=server.server_name,
        ) as answer:
            return Answer(answer.status, answer.headers.get("Retry-After", ""), await answer.read())

    def _authorized(self, **headers: str) -> dict[str, str]:
        authorization = self._access.authorization()
        if authorization:
            headers["Authorization"] = authorization
        return headers

    async def wait_while_down(self, seconds: float) -> None:
        """Returns after *seconds*, or as soon as a server that was down answers any request."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._answers.wait_for(lambda: None if self._is_down else True)

    wait_while_away = wait_while_down  # the older name

    def _answered(self) -> None:
        if self._is_down:
            self._is_down = False
            self._answers.changed()

    def _unanswered(self, error: Exception) -> ApiError:
        silence = _no_answer(self._access.url, error)
        if silence.server_down and not self._is_down:
            self._is_down = True
            self.outages += 1
        return silence

    async def _wait_for_retry_after(self, request: RequestType, within: float) -> None:
        """Returns when the API server wants *request* again. Raises ``ApiError`` if that takes longer than *within* seconds."""
        wait = self._not_before.get(request, 0.0) - time.monotonic()
        if wait > within:
            raise ApiError(429, "TooManyRequests", f"the API server asked to be left alone for {wait:.0f} s more", retry_after=wait)
        if wait > 0:
            await asyncio.sleep(wait)
        self.requests[request] += 1

    def _refused(self, request: RequestType, code: int, body: bytes, retry_after: str) -> ApiError:
        error = ApiError.from_answer(code, body, retry_after)
        if error.retry_after:  # up to a tenth more, so that not all clients come back at once
            self._not_before[request] = time.monotonic() + min(error.retry_after, MAX_RETRY_AFTER) * random.uniform(1.0, 1.1)
        return error

    async def request(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, str] | None = None,
        body: bytes | None = None,
        content_type: str = "application/json",
        within: float = 30.0,
        allowed: Callable[[], bool] | None = None,
    ) -> bytes:
        """Sends a request and returns the answer's body. *within* is the timeout in seconds.

        *allowed* is called right before a *body* is sent; if it returns false, nothing is sent. Raises ``ApiError``.
        """
        request = request_type(method, path, params)
        await self._wait_for_retry_after(request, within)
        headers = self._authorized(**({"Content-Type": content_type} if body is not None else {}))
        began, status = time.monotonic(), 0
        try:
            status, retry_after, content = await self._ask(
                method, f"{path}?{urlencode(params)}" if params else path, headers, body, within, allowed
            )
        except self._failures as error:
            raise self._unanswered(error) from error
        finally:
            if self.answered:
                self.answered(self._host, method, request.resource, status, time.monotonic() - began)
        self._answered()
        if status >= 300:
            raise self._refused(request, status, content, retry_after)
        return content

    async def watch(
        self, path: str, params: Mapping[str, str], *, quiet: float = 120.0, accepted: Callable[[], None] = lambda: None
    ) -> AsyncGenerator[bytes, None]:
        """The lines of a watch, until the server ends it. Close the generator (``contextlib.aclosing``).

        *accepted* is called when the server has accepted the watch. Raises ``ApiError``, and ``WatchSilent`` when nothing came for *quiet*
        seconds. (There are bookmarks about every minute, but not while nothing of the kind changes.)
        """
        params = {**params, "watch": "true"}
        request = request_type("GET", path, params)
        await self._wait_for_retry_after(request, MAX_RETRY_AFTER * 2)
        rest, open_ = b"", False
        try:
            async with self._session().get(
                self._access.url + path,
                params=params,
                headers=self._authorized(),
                timeout=aiohttp.ClientTimeout(total=None, sock_connect=10, sock_read=quiet),
                allow_redirects=False,
                server_hostname=self._access.server_name,
            ) as answer:
                self._answered()
                if answer.status >= 300:
                    raise self._refused(request, answer.status, await answer.read(), answer.headers.get("Retry-After", ""))
                open_ = True
                accepted()
                async for chunk in answer.content.iter_any():
                    *lines, rest = (rest + chunk).split(b"\n")
                    for line in lines:
                        if line:
                            yield line
        except self._failures as error:
            if open_ and isinstance(error, aiohttp.SocketTimeoutError):
                raise WatchSilent(quiet) from error
            raise (_no_answer(self._access.url, error, begun=True) if open_ else self._unanswered(error)) from error

    async def websocket(self, path: str) -> aiohttp.ClientWebSocketResponse:
        """Opens a WebSocket, which the caller has to read and close. Raises ``ApiError``."""
        try:
            return await self._session().ws_connect(
                self._access.url + path, headers=self._authorized(), heartbeat=30.0, server_hostname=self._access.server_name
            )
        except aiohttp.WSServerHandshakeError as error:
            raise ApiError(error.status, "", f"{path} is not served to this client now") from None
        except self._failures as error:
            raise self._unanswered(error) from error


def _no_answer(url: str, error: Exception, *, begun: bool = False) -> ApiError:
    """Returns the error for a request to *url* that was not answered, or only in part (*begun*)."""
    server = urlsplit(url).netloc
    reason = NO_SERVER if not begun and _is_server_absent(error) else "Unreachable"
    # aiohttp wraps what the system says
    cause = getattr(error, "certificate_error", None) or getattr(error, "os_error", None) or error
    if message := _proxy_problem(server, error):
        return ApiError(0, reason, message)
    if isinstance(cause, socket.gaierror):
        return ApiError(0, reason, f"{urlsplit(url).hostname}: no address is known for this name: {cause.strerror or cause}")
    if message := _tls_problem(server, cause):
        return ApiError(0, reason, message)
    if isinstance(cause, ConnectionRefusedError):
        return ApiError(0, "Refused", f"{server} refuses connections")
    return ApiError(0, reason, _connection_problem(url, error))


def _is_server_absent(error: Exception) -> bool:
    if isinstance(error, aiohttp.ServerDisconnectedError | aiohttp.ConnectionTimeoutError):
        return True
    return isinstance(error, OSError) and not isinstance(error, TimeoutError | PermissionError)


def _proxy_problem(server: str, error: Exception) -> str:
    """Describes *error* if it is that of a proxy; else returns an empty string."""
    if type(error).__module__.startswith("aiohttp_socks"):
        return f"the SOCKS proxy on the way to {server} does not lead there: {error}"
    if isinstance(error, aiohttp.ClientProxyConnectionError):
        return f"the proxy on the way to {server} cannot be reached: {error.os_error.strerror or error}"
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return f"the proxy on the way to {server} answers {error.status} {error.message}".rstrip()
    return ""


def _tls_problem(server: str, cause: BaseException) -> str:
    """Describes *cause* if it is an error of TLS; else returns an empty string."""
    if problem := validity_problem(cause):
        return f"the certificate of {server} {problem}"
    if isinstance(cause, ssl.SSLCertVerificationError | ssl.CertificateError):
        why = getattr(cause, "verify_message", "") or cause
        return f"the certificate of {server} is not accepted: {why}; does the certificate authority belong to this cluster?"
    if isinstance(cause, ssl.SSLError):
        return f"{server} does not speak TLS as expected: {cause.strerror or cause}"
    return ""


def _connection_problem(url: str, error: Exception) -> str:
    server = urlsplit(url).netloc
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return f"{server} closed the connection without an answer"
    if isinstance(error, aiohttp.ClientPayloadError):
        return f"{server} broke off in the middle of its answer"
    if isinstance(error, TimeoutError):
        message = f"{server} does not answer in time"
        if urlsplit(url).hostname == os.environ.get("KUBERNETES_SERVICE_HOST"):
            message += "; does kube-proxy run on this node?"  # it leads from there to the API server
        return message
    return f"{type(error).__name__}: {error}".rstrip(": ")
