"""Proxies as kubectl finds them. What is expected here is what Go's own reader answers."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.access import Access
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.proxies import proxy

SERVER = "https://192.168.0.10:6443"


@pytest.fixture(autouse=True)
def bare(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.lower(), raising=False)


@pytest.mark.parametrize(
    ("url", "no_proxy", "passed_by"),
    [
        (SERVER, "192.168.0.0/16", True),
        (SERVER, "10.0.0.0/8, 192.168.0.77/24", True),
        (SERVER, "10.0.0.0/8", False),
        (SERVER, "192.168.0.10", True),
        (SERVER, "192.168.0.10:6443", True),
        (SERVER, "192.168.0.10:443", False),
        (SERVER, "192.168.0", False),
        (SERVER, "*", True),
        ("https://[fd00::1]:6443", "fd00::/8", True),
        ("https://[fd00::1]:6443", "[fd00::1]:6443", True),
        ("https://api.example.com", "example.com", True),
        ("https://example.com", "example.com:443", True),
        ("https://example.com", ".example.com", False),
        ("https://api.example.com", "*.example.com", True),
        ("https://api.example.com", "*example.com", False),
        ("https://myweb.example", "web.example", False),
        ("https://API.example.com", "EXAMPLE.com", True),
        ("https://localhost:6443", "", True),
        ("https://127.0.0.1:6443", "", True),
    ],
)
def test_whom_no_proxy_means(monkeypatch: pytest.MonkeyPatch, url: str, no_proxy: str, passed_by: bool) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "proxy:3128")
    monkeypatch.setenv("NO_PROXY", no_proxy)
    assert proxy(url) == (None if passed_by else "http://proxy:3128")


def test_the_scheme_of_the_server_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", "http://proxy:3130")
    assert proxy(SERVER) is None
    assert proxy("http://192.168.0.10:8080") == "http://proxy:3130"


def test_the_kubeconfigs_own_proxy_comes_before_all_else(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "http://other:1")
    monkeypatch.setenv("NO_PROXY", "*")
    assert proxy(SERVER, "http://proxy:3129") == "http://proxy:3129"
    assert proxy("https://127.0.0.1:6443", "socks5://proxy") == "socks5://proxy"


@pytest.mark.parametrize("text", ["ftp://user:secret@proxy", "proxy:3128", "socks4://proxy", "http://", "http://proxy:x"])
def test_what_is_no_proxy_is_refused_without_its_password(text: str) -> None:
    with pytest.raises(ConfigError, match="kubeconfig: proxy-url: is no proxy that can be used; write http://HOST:PORT") as refused:
        proxy(SERVER, text)
    assert "secret" not in str(refused.value)


def test_what_the_environment_names_is_checked_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("https_proxy", "ftp://proxy")
    with pytest.raises(ConfigError, match=r"^HTTPS_PROXY: "):
        proxy(SERVER)


@asynccontextmanager
async def socks_server(asked: list[str]) -> AsyncIterator[int]:
    """SOCKS 5 (RFC 1928) without authentication, for names; leads to 127.0.0.1 whatever the name. Answers its port."""
    pumps: set[asyncio.Task[None]] = set()

    async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(65536):
            writer.write(data)
        writer.close()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly((await reader.readexactly(2))[1])
        writer.write(b"\x05\x00")
        assert await reader.readexactly(4) == b"\x05\x01\x00\x03"
        name = (await reader.readexactly((await reader.readexactly(1))[0])).decode()
        port = int.from_bytes(await reader.readexactly(2))
        asked.append(name)
        if name == "nowhere.example":
            writer.write(b"\x05\x04\x00\x01" + bytes(6))
            writer.close()
            return
        onward = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"\x05\x00\x00\x01" + bytes(6))
        pumps.update({asyncio.create_task(pump(reader, onward[1])), asyncio.create_task(pump(onward[0], writer))})

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield server.sockets[0].getsockname()[1]
        for task in pumps:
            task.cancel()
        await asyncio.gather(*pumps, return_exceptions=True)


async def _hello(request: web.Request) -> web.Response:
    return web.Response(text="hello")


@pytest.mark.parametrize("scheme", ["socks5", "socks5h"])
async def test_a_socks_proxy_is_asked_for_the_name(scheme: str) -> None:
    app, asked = web.Application(), list[str]()
    app.router.add_get("/api", _hello)
    async with TestServer(app) as server, socks_server(asked) as port:
        way = Access(f"http://api.example:{server.port}", proxy=f"{scheme}://127.0.0.1:{port}")
        async with Client(way) as client:
            assert await client.request("GET", "/api") == b"hello"
        assert asked == ["api.example"]


async def test_a_socks_proxy_that_leads_nowhere_is_a_message() -> None:
    async with socks_server([]) as port:
        for target in (f"127.0.0.1:{port}", "127.0.0.1:1"):
            async with Client(Access("https://nowhere.example", proxy=f"socks5://{target}")) as client:
                with pytest.raises(ApiError, match=r"^the SOCKS proxy on the way to nowhere\.example does not lead there: "):
                    await client.request("GET", "/api")


async def test_an_http_proxy_that_is_not_there_is_a_message() -> None:
    async with Client(Access("https://nowhere.example", proxy="http://127.0.0.1:1")) as client:
        with pytest.raises(ApiError, match=r"^the proxy on the way to nowhere\.example cannot be reached: "):
            await client.request("GET", "/api")
