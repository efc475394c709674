"""An aggregated API trusts the front proxy's current authorities, with real TLS."""

from __future__ import annotations

import socket
import ssl
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from ovnloom.core.process import listen
from ovnloom.sdk.aggregation import AggregatedApi
from ovnloom.sdk.internal.front_proxy import FrontProxyTls

NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
NO_USER = 401  # the handshake has passed


class Proxy:
    """An authority without keyUsage, as MicroK8s made it, and a client with its certificate."""

    def __init__(self, folder: Path, name: str) -> None:
        script = f"""
        openssl req -x509 {NEW_KEY} -keyout {name}-ca.key -subj /CN={name}-ca -out {name}-ca.crt
        openssl req {NEW_KEY} -keyout {name}.key -subj /CN=proxy | openssl x509 -req -CA {name}-ca.crt -CAkey {name}-ca.key -out {name}.crt
        """
        subprocess.run(["sh", "-ec", script], cwd=folder, check=True, capture_output=True)
        self.authority = (folder / f"{name}-ca.crt").read_text()
        self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._context.check_hostname = False
        self._context.verify_mode = ssl.CERT_NONE
        self._context.load_cert_chain(folder / f"{name}.crt", folder / f"{name}.key")

    async def status(self, session: aiohttp.ClientSession, url: str) -> int:
        async with session.get(url, ssl=self._context) as response:
            await response.read()
            return response.status


@asynccontextmanager
async def served(tls: FrontProxyTls) -> AsyncIterator[str]:
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    no_client: Any = None
    application = AggregatedApi(no_client, "example.com")._application([], tls)
    async with listen.serving(application, port, ["127.0.0.1"], lambda: tls.context):
        yield f"https://127.0.0.1:{port}/apis/example.com/v1"


async def test_a_withdrawn_authority_vouches_for_nobody(tmp_path: Path) -> None:
    old, new = Proxy(tmp_path, "old"), Proxy(tmp_path, "new")
    tls = FrontProxyTls(listen.self_signed("example.svc"))
    tls.trust(old.authority)
    async with served(tls) as url, aiohttp.ClientSession() as session:
        assert await old.status(session, url) == NO_USER
        tls.trust(old.authority + new.authority)
        assert [await proxy.status(session, url) for proxy in (old, new)] == [NO_USER, NO_USER]

        tls.trust(new.authority)
        assert [await proxy.status(session, url) for proxy in (old, new)] == [503, 503], "on their open connections"
        assert await new.status(session, url) == NO_USER
        with pytest.raises(aiohttp.ClientError):
            await old.status(session, url)


async def test_an_authority_needs_no_key_usage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    create_default_context = ssl.create_default_context

    def as_in_python_3_13(purpose: ssl.Purpose) -> ssl.SSLContext:
        context = create_default_context(purpose)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", as_in_python_3_13)
    proxy = Proxy(tmp_path, "microk8s")
    tls = FrontProxyTls(listen.self_signed("example.svc"))
    tls.trust(proxy.authority)
    async with served(tls) as url, aiohttp.ClientSession() as session:
        assert await proxy.status(session, url) == NO_USER
