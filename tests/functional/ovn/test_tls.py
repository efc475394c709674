"""Over TLS, with the authority of the files that the chart mounts."""

from __future__ import annotations

import asyncio
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
from structlog.testing import capture_logs

from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.ovn import remote as requests
from ovnloom.core.ovn import session as sessions
from ovnloom.core.ovn.session import Session, Tls
from tests.functional.ovn.conftest import Open
from tests.functional.ovn.words import done, port, with_switch
from tests.functional.ovn_server import Ovn, programs
from tests.functional.ports import free_port
from tests.openssl import openssl

pytestmark = pytest.mark.ovn


def _certificates(ovn: Ovn, authority: str) -> Tls:
    key, certificate, ca = (ovn.home / f"{authority}-{name}.pem" for name in ("key", "cert", "ca"))
    make: list[str | Path] = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
    subprocess.run([*make, "-subj", f"/CN={authority}", "-keyout", ovn.home / "ca.key", "-out", ca], check=True, capture_output=True)
    signed: list[str | Path] = [*make, "-subj", "/CN=ovn", "-CA", ca, "-CAkey", ovn.home / "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run([*signed, "-keyout", key, "-out", certificate], check=True, capture_output=True)
    return Tls(str(key), str(certificate), str(ca))


@pytest.fixture
def secure() -> Iterator[tuple[str, Tls, Ovn]]:
    with programs() as ovn:
        number = free_port()
        tls = _certificates(ovn, "ours")
        ovn.create("nb", "nb")
        files = (f"--private-key={tls.key}", f"--certificate={tls.certificate}", f"--ca-cert={tls.ca}")
        ovn.serve("nb", f"--remote=pssl:{number}:127.0.0.1", *files)
        yield f"ssl:127.0.0.1:{number}", tls, ovn


async def test_tls(secure: tuple[str, Tls, Ovn], connect: Open) -> None:
    remote, tls, _ = secure
    session = await connect(remote, tls=tls)
    await with_switch(session)
    await done(session, *(op for n in range(2000) for op in port(f"p{n}")))
    assert len(session.replica.table("Logical_Switch_Port")) == 2000


async def test_a_strangers_certificate_gets_nothing(secure: tuple[str, Tls, Ovn]) -> None:
    remote, _, ovn = secure
    session = Session("OVN_Northbound", remote, tls=_certificates(ovn, "theirs"))
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(1):
            await session.start()


async def test_tls_without_files_is_an_error() -> None:
    with pytest.raises(ValueError, match="needs key, certificate and authority"):
        await Session("OVN_Northbound", "ssl:127.0.0.1:1").start()
    with pytest.raises(ValueError, match="no remote such as"):
        Session("OVN_Northbound", "http://127.0.0.1:1")


def _dated(ovn: Ovn, tls: Tls, start: int, end: int) -> Tls:
    """*tls* with a certificate that is valid from *start* to *end*, in hours from now."""
    (ovn.home / "index").write_text("")
    paths = f"database={ovn.home}/index\nserial={ovn.home}/serial\nnew_certs_dir={ovn.home}\n"
    sections = "policy=names\nx509_extensions=uses\n[names]\ncommonName=supplied\n[uses]\nsubjectAltName=IP:127.0.0.1\n"
    (ovn.home / "ca.conf").write_text(f"[ca]\ndefault_ca=ca\n{paths}default_md=sha256\n{sections}")
    since, until = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 3600 * hours)) for hours in (start, end))
    request, dated = openssl("req", "-new", "-key", tls.key, "-subj", "/CN=ovn"), ovn.home / "dated.pem"
    signer = ("-config", ovn.home / "ca.conf", "-cert", tls.ca, "-keyfile", ovn.home / "ca.key", "-batch", "-notext", "-rand_serial")
    openssl("ca", *signer, "-startdate", since, "-enddate", until, "-in", "/dev/stdin", "-out", dated, stdin=request.encode())
    return Tls(tls.key, str(dated), tls.ca)


def _serve_with(ovn: Ovn, remote: str, tls: Tls) -> None:
    files = (f"--private-key={tls.key}", f"--certificate={tls.certificate}", f"--ca-cert={tls.ca}")
    ovn.serve("nb", f"--remote=pssl:{remote.rpartition(':')[2]}:127.0.0.1", *files)


async def _logged(logs: Sequence[Mapping[str, Any]], words: str) -> None:
    async with asyncio.timeout(60):
        while not any(words in reason for log in logs for reason in log.get("reasons", ())):  # noqa: ASYNC110
            await asyncio.sleep(0.02)


@pytest.mark.parametrize(("hours", "words"), [((1, 2), "is not valid yet: this machine's clock is behind"), ((-2, -1), "has expired")])
async def test_a_servers_certificate_of_another_time(secure: tuple[str, Tls, Ovn], hours: tuple[int, int], words: str) -> None:
    """The client of the API server says the same."""
    remote, tls, ovn = secure
    ovn.end("nb")
    _serve_with(ovn, remote, _dated(ovn, tls, *hours))
    with pytest.raises(ConnectionError, match=f"^{remote}: its certificate {words}"):
        await requests.transact(remote, "OVN_Northbound", [], tls)
    cluster = f"{{server: 'https://{remote.removeprefix('ssl:')}', certificate-authority: {tls.ca}}}"
    (ovn.home / "kubeconfig").write_text(
        f"clusters: [{{name: c, cluster: {cluster}}}]\nusers: [{{name: u, user: {{token: t}}}}]\n"
        "contexts: [{name: x, context: {cluster: c, user: u}}]\ncurrent-context: x\n"
    )
    async with Client.load(str(ovn.home / "kubeconfig")) as client:
        with pytest.raises(ApiError, match=words):
            await client.request("GET", "/version")


async def test_the_log_says_why_a_session_does_not_come_back(
    secure: tuple[str, Tls, Ovn], connect: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also if the server was down at first, which is another reason."""
    remote, tls, ovn = secure
    monkeypatch.setattr(sessions, "EXPLAIN_AFTER", 0.0, raising=False)
    session = await connect(remote, tls=tls)
    with capture_logs() as logs:
        ovn.end("nb")
        await _logged(logs, "Connect call failed")
        _serve_with(ovn, remote, _dated(ovn, tls, 1, 2))
        await _logged(logs, "its certificate is not valid yet")
    ovn.end("nb")
    _serve_with(ovn, remote, tls)
    await session.wait_until_usable()


async def test_a_server_that_refuses_our_certificate(secure: tuple[str, Tls, Ovn]) -> None:
    remote, tls, ovn = secure
    with pytest.raises(ConnectionError, match=r"refuses our certificate.*clock"):
        await requests.transact(remote, "OVN_Northbound", [], _dated(ovn, tls, 1, 2))
