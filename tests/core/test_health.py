"""Probes, metrics and the webhook: where they are served, and to whom."""

from __future__ import annotations

import asyncio
import gc
import socket
import ssl
import subprocess
import time
from asyncio.sslproto import SSLProtocol
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from ovnloom.core.kube import callers
from ovnloom.core.kube.access import Access
from ovnloom.core.kube.callers import Callers
from ovnloom.core.kube.client import Client
from ovnloom.core.process import admission, health, listen
from ovnloom.core.process.admission import Listener
from tests.functional.ports import free_port
from tests.thorough import on_demand

REVIEWS = {"tokenreviews": "/apis/authentication.k8s.io/v1/tokenreviews", "access": "/apis/authorization.k8s.io/v1/subjectaccessreviews"}


async def get(url: str, token: str = "") -> tuple[int, str]:
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    async with aiohttp.ClientSession() as session, session.get(url, headers=headers, ssl=False) as answer:
        return answer.status, await answer.text()


async def answers(url: str) -> bool:
    try:
        return (await get(url))[0] == 200
    except aiohttp.ClientError:
        return False


def reachable(address: str, port: int) -> bool:
    with socket.socket(socket.AF_INET6) as probe:
        return probe.connect_ex((address, port)) == 0


async def test_without_addresses_all_answer() -> None:
    port = free_port()
    async with health.serving(port, lambda: ["no database"]):
        assert await get(f"http://[::1]:{port}/healthz") == (200, "ok\n")
        assert await get(f"http://127.0.0.1:{port}/readyz") == (503, "no database\n")
        assert "python_info" in (await get(f"http://127.0.0.1:{port}/metrics"))[1]


async def test_sync_waits_for_pending_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    port, done = free_port(), asyncio.Event()
    monkeypatch.setattr(health, "SYNC_SECONDS", 0.05)

    async def applied() -> None:
        await done.wait()

    async with health.serving(port, list, ["127.0.0.1"], applied=applied):
        status, message = await get(f"http://127.0.0.1:{port}/sync")
        assert status == 503 and "pending" in message
        done.set()
        assert await get(f"http://127.0.0.1:{port}/sync") == (200, "ok\n")


async def test_only_the_given_addresses_answer_and_they_may_come_later() -> None:
    port = free_port()
    async with health.serving(port, list, ["127.0.0.1", "192.0.2.77", "2001:db8::77"]):
        assert await get(f"http://127.0.0.1:{port}/healthz") == (200, "ok\n")
        assert not reachable("::1", port)


def test_an_address_of_this_machine() -> None:
    assert listen.is_local("127.0.0.1")
    assert not listen.is_local("192.0.2.77") and not listen.is_local("2001:db8::77")


class Api:
    """Answers reviews: ``prometheus`` may read metrics, ``tenant`` only health, others are unknown. It waits while *open* is not set."""

    def __init__(self) -> None:
        self.asked: list[str] = []
        self.open = asyncio.Event()
        self.open.set()

    async def token_review(self, request: web.Request) -> web.Response:
        token = (await request.json())["spec"]["token"]
        self.asked.append(token)
        await self.open.wait()
        status = {"authenticated": True, "user": {"username": token, "groups": ["system:authenticated"]}}
        return web.json_response({"status": status if token in ("prometheus", "tenant") else {}}, status=201)

    async def access_review(self, request: web.Request) -> web.Response:
        spec = (await request.json())["spec"]
        assert spec["nonResourceAttributes"]["verb"] == "get" and spec["groups"] == ["system:authenticated"]
        path = spec["nonResourceAttributes"]["path"]
        allowed = path in health.PROBES or (path == "/metrics" and spec["user"] == "prometheus")
        return web.json_response({"status": {"allowed": allowed}}, status=201)


@asynccontextmanager
async def secure() -> AsyncIterator[tuple[Api, str]]:
    """With the URL of a server that lets in whom the API server lets in."""
    api, port = Api(), free_port()
    application = web.Application()
    application.add_routes([web.post(REVIEWS["tokenreviews"], api.token_review), web.post(REVIEWS["access"], api.access_review)])
    async with (
        TestServer(application) as server,
        Client(Access(str(server.make_url("/")).rstrip("/"))) as client,
        health.serving(port, list, ["127.0.0.1"], Callers(client)),
    ):
        yield api, f"https://127.0.0.1:{port}"


async def test_metrics_are_for_whom_the_api_server_lets_in() -> None:
    async with secure() as (api, url):
        status, message = await get(f"{url}/metrics")
        assert status == 401 and "Authorization: Bearer" in message
        assert (await get(f"{url}/metrics", "invented"))[0] == 401
        assert await get(f"{url}/metrics", "tenant") == (
            403,
            "tenant may not get /metrics: a ClusterRole with nonResourceURLs: [/metrics] allows it\n",
        )
        assert api.asked == ["invented", "tenant"]
        for _ in range(3):
            status, text = await get(f"{url}/metrics", "prometheus")
            assert status == 200 and "python_info" in text
        assert api.asked == ["invented", "tenant", "prometheus"], "who was let in is asked about once"


async def test_probes_of_the_kubelet_need_no_token_others_do(monkeypatch: pytest.MonkeyPatch) -> None:
    async with secure() as (_, url):
        assert await get(f"{url}/healthz") == await get(f"{url}/readyz") == (200, "ok\n")
        monkeypatch.setattr(listen, "is_local", lambda _address: False)  # as if from a pod
        paths = ("/healthz", "/readyz", "/metrics", "/")
        assert [(await get(f"{url}{path}"))[0] for path in paths] == [401] * 4
        assert [(await get(f"{url}{path}", "tenant"))[0] for path in paths] == [403] * 4
        assert [(await get(f"{url}{path}", "prometheus"))[0] for path in paths] == [200, 200, 200, 404]


async def test_when_many_are_connected_the_kubelet_still_is(monkeypatch: pytest.MonkeyPatch) -> None:
    port = free_port()
    monkeypatch.setattr(listen, "MAX_CONNECTIONS", 2)
    async with health.serving(port, list, ["127.0.0.1"]):
        idle = [await asyncio.open_connection("127.0.0.1", port) for _ in range(2)]
        assert await get(f"http://127.0.0.1:{port}/healthz") == (200, "ok\n")
        monkeypatch.setattr(listen, "is_local", lambda _address: False)
        assert not await answers(f"http://127.0.0.1:{port}/healthz")
        for _, writer in idle:
            writer.close()
            await writer.wait_closed()
        for _ in range(6000):  # the server hears of it a moment later
            if await answers(f"http://127.0.0.1:{port}/healthz"):
                return
            await asyncio.sleep(0.01)
        pytest.fail("nobody gets in again")


async def test_one_address_does_not_take_all_connections(monkeypatch: pytest.MonkeyPatch) -> None:
    port = free_port()
    monkeypatch.setattr(listen, "MAX_PER_ADDRESS", 2)
    monkeypatch.setattr(listen, "is_local", lambda _address: False)
    async with health.serving(port, list, ["127.0.0.1"]):
        idle = [await asyncio.open_connection("127.0.0.1", port, local_addr=("127.0.0.2", 0)) for _ in range(3)]
        assert await asyncio.wait_for(idle[2][0].read(), 60) == b"", "the third is closed"
        assert await get(f"http://127.0.0.1:{port}/healthz") == (200, "ok\n")
        for _, writer in idle:
            writer.close()


async def test_who_speaks_no_tls_disturbs_nobody() -> None:
    async with secure() as (_, url):
        reader, writer = await asyncio.open_connection("127.0.0.1", int(url.rpartition(":")[2]))
        writer.write(b"GET /metrics HTTP/1.1\r\n\r\n")
        await reader.read()
        writer.close()
        assert await get(f"{url}/healthz") == (200, "ok\n")


async def test_clients_that_leave_in_the_middle_of_a_request_disturb_nobody() -> None:
    """As the API server does when the webhook is late. Their transports are closed twice, while the next client connects."""
    port, application, context = free_port(), web.Application(), ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE

    async def late(_request: web.Request) -> web.Response:
        time.sleep(0.003)  # noqa: ASYNC251  # a busy process
        return web.Response(text="ok")

    def ask_and_leave() -> None:
        for number in range(60):
            with context.wrap_socket(socket.create_connection(("127.0.0.1", port), 20)) as connection, suppress(OSError):
                connection.sendall(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
                time.sleep(number % 10 / 1000)
                connection.setblocking(False)
                connection.unwrap()

    application.add_routes([web.get("/", late)])
    async with listen.serving(application, port, ["127.0.0.1"], await listen.own_certificate()):
        await asyncio.gather(*(asyncio.to_thread(ask_and_leave) for _ in range(6)))
        assert await get(f"https://127.0.0.1:{port}/") == (200, "ok")


@on_demand
async def test_a_probe_that_only_connects_leaves_no_buffers_behind() -> None:
    """The kubelet's ``tcpSocket`` probes come every few seconds, and speak no TLS."""

    def buffers() -> int:
        return sum(isinstance(one, SSLProtocol) for one in gc.get_objects())

    port, certificate = free_port(), await listen.own_certificate()
    async with listen.serving(web.Application(), port, ["127.0.0.1"], certificate):
        gc.collect()
        gc.disable()
        try:
            for _ in range(10):
                _, writer = await asyncio.open_connection("127.0.0.1", port)
                writer.close()
            async with asyncio.timeout(60):
                while buffers():  # noqa: ASYNC110  # a test asks the inside
                    await asyncio.sleep(0.02)
        finally:
            gc.enable()


async def test_strangers_do_not_keep_the_api_server_busy(monkeypatch: pytest.MonkeyPatch) -> None:
    async with secure() as (api, url):
        await get(f"{url}/metrics", "prometheus")
        api.open.clear()
        crowd = [asyncio.create_task(get(f"{url}/metrics", f"invented-{number}")) for number in range(callers.MAX_REVIEWS + 3)]
        turned_away = [(await next(done))[0] for done in [asyncio.as_completed(crowd)] for _ in range(3)]
        assert turned_away == [503] * 3
        assert (await get(f"{url}/metrics", "prometheus"))[0] == 200
        monkeypatch.setattr(callers, "VALID_FOR", -1.0)  # it has to be asked about again, and is
        again = asyncio.create_task(get(f"{url}/metrics", "prometheus"))
        api.open.set()
        assert (await again)[0] == 200
        assert sorted([(await task)[0] for task in crowd]) == [401] * callers.MAX_REVIEWS + [503] * 3
        assert len(api.asked) == 1 + callers.MAX_REVIEWS


@pytest.fixture
def webhook(tmp_path: Path) -> Listener:
    certificate, key = str(tmp_path / "tls.crt"), str(tmp_path / "tls.key")
    words = ["openssl", "req", "-x509", *listen.NEW_KEY, "-subj", "/CN=x", "-out", certificate, "-keyout", key]
    subprocess.run(words, check=True, capture_output=True)
    return Listener(free_port(), certificate, key, ("127.0.0.1",), private=True)


async def test_only_who_knows_the_path_asks_the_webhook(webhook: Listener) -> None:
    private = admission.private_path(await asyncio.to_thread(Path(webhook.key).read_bytes))

    async def asked(path: str) -> int:
        url = f"https://127.0.0.1:{webhook.port}{path}"
        async with aiohttp.ClientSession() as session, session.post(url, data=b"x", ssl=False) as answer:
            return answer.status

    async with admission.serving(webhook, lambda body: body):
        assert [await asked(f"/{judge}/{private}") for judge in ("admission", "validating")] == [200, 200]
        assert [await asked(path) for path in ("/admission", "/validating", f"/admission/{private[:-1]}", f"/{private}")] == [404] * 4
    async with admission.serving(replace(webhook, private=False), lambda body: body):
        assert [await asked(path) for path in ("/admission", "/validating")] == [200, 200]
