from __future__ import annotations

import base64
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube import access
from ovnloom.core.kube.client import ApiError, RequestType, request_type


@pytest.mark.parametrize(
    ("method", "path", "expected"),
    [
        ("GET", "/api/v1/pods", RequestType("list", "pods")),
        ("GET", "/api/v1/namespaces/ns/pods", RequestType("list", "pods")),
        ("GET", "/api/v1/namespaces/ns/pods/a", RequestType("get", "pods")),
        ("PATCH", "/api/v1/namespaces/ns/pods/a", RequestType("patch", "pods")),
        ("PATCH", "/api/v1/namespaces/ns/pods/a/status", RequestType("patch", "pods/status")),
        ("GET", "/api/v1/namespaces", RequestType("list", "namespaces")),
        ("GET", "/api/v1/namespaces/ns", RequestType("get", "namespaces")),
        ("PUT", "/api/v1/namespaces/ns/status", RequestType("update", "namespaces/status")),
        ("POST", "/apis/kubeovn.io/v1/ips", RequestType("create", "ips.kubeovn.io")),
        ("DELETE", "/apis/kubeovn.io/v1/ips/a.ns", RequestType("delete", "ips.kubeovn.io")),
        ("DELETE", "/apis/kubeovn.io/v1/ips", RequestType("deletecollection", "ips.kubeovn.io")),
        ("PATCH", "/apis/kubeovn.io/v1/subnets/s/status", RequestType("patch", "subnets.kubeovn.io/status")),
        ("PATCH", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/l", RequestType("patch", "leases.coordination.k8s.io")),
        ("GET", "/apis/kubeovn.io/v1", RequestType("get", "/apis/kubeovn.io/v1")),
        ("GET", "/version", RequestType("get", "/version")),
    ],
)
def test_requests_are_named(method: str, path: str, expected: RequestType) -> None:
    assert request_type(method, path) == expected


def test_a_watch_is_named() -> None:
    assert request_type("GET", "/api/v1/pods", {"watch": "true"}) == RequestType("watch", "pods")


def test_an_error_says_what_the_server_said() -> None:
    body = b'{"kind":"Status","message":"slow down","reason":"TooManyRequests","code":429,"details":{"retryAfterSeconds":3}}'
    error = ApiError.from_answer(429, body)
    assert (error.too_many_requests, error.retry_after, str(error)) == (True, 3.0, "slow down (TooManyRequests)")
    assert ApiError.from_answer(429, body, retry_after="7").retry_after == 7.0
    assert ApiError.from_answer(429, body, retry_after="Wed, 21 Oct 2026 07:28:00 GMT").retry_after == 3.0


def test_a_version_the_server_has_not_reached_means_list_again() -> None:
    cause = {"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}
    body = json.dumps({"kind": "Status", "code": 504, "reason": "Timeout", "details": {"causes": [cause]}}).encode()
    assert ApiError.from_answer(504, body).gone
    assert not ApiError.from_answer(504, b'{"kind":"Status","reason":"Timeout"}').gone


@pytest.mark.parametrize("body", [b"<html>Bad Gateway</html>", b"\xff\xfe", b"[]", b'{"code":"x"}'])
def test_an_answer_that_is_no_status_is_quoted(body: bytes) -> None:
    error = ApiError.from_answer(502, body)
    assert error.status == 502 and error.message


def test_no_answer_at_all() -> None:
    error = ApiError.from_answer(503, b"")
    assert (error.status, error.message) == (503, "no explanation")


HTTP = "http://192.0.2.1:8080"


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> tuple[str, str]:
    """A certificate that signs itself, and its key."""
    folder = tmp_path_factory.mktemp("pair")
    words = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=ovnloom -keyout key -out certificate"
    subprocess.run(words.split(), cwd=folder, check=True, capture_output=True)
    return (folder / "certificate").read_text(), (folder / "key").read_text()


def kubeconfig(folder: Path, user: dict[str, Any] | None = None, **cluster: Any) -> str:
    path = folder / "kubeconfig"
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": "https://192.0.2.1:6443/", **cluster}}],
        "users": [{"name": "u", "user": {"token": "secret"} if user is None else user}],
    }
    path.write_text(json.dumps(config))
    return str(path)


def test_a_kubeconfig_is_read(tmp_path: Path) -> None:
    way = access.load(kubeconfig(tmp_path, **{"tls-server-name": "kubernetes"}))
    assert (way.url, way.authorization(), way.server_name) == ("https://192.0.2.1:6443", "Bearer secret", "kubernetes")


def test_a_proxy_is_used_unless_it_is_to_be_passed_by(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert access.load(kubeconfig(tmp_path)).proxy is None
    assert access.load(kubeconfig(tmp_path, **{"proxy-url": "http://proxy:3128"})).proxy == "http://proxy:3128"


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("{{{", "expected (the )?node content"),
        ("hello", "does not support item assignment"),
        ("", "file is empty"),
        ('{"apiVersion":"v1","kind":"Config"}', "current-context"),
    ],
)
def test_a_bad_kubeconfig_is_a_message(tmp_path: Path, content: str, message: str) -> None:
    path = tmp_path / "kubeconfig"
    path.write_text(content)
    with pytest.raises(ConfigError, match=message) as error:
        access.load(str(path))
    assert error.value.problems[0].startswith(f"kubeconfig {path}: ")


def test_a_bad_certificate_is_a_message(tmp_path: Path) -> None:
    nonsense = base64.b64encode(b"nonsense").decode()
    with pytest.raises(ConfigError, match=r"certificates of https://192.0.2.1:6443"):
        access.load(kubeconfig(tmp_path, **{"certificate-authority-data": nonsense}))


def test_a_pod_uses_its_service_account(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, pair: tuple[str, str]) -> None:
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "fd00::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    monkeypatch.setattr(access, "ACCOUNT", tmp_path)
    with pytest.raises(ConfigError, match=r"service account: .*/token does not exist; let the pod have its token"):
        access.load()
    (tmp_path / "token").write_text("first\n")
    (tmp_path / "ca.crt").write_text(pair[0])
    way = access.load()
    assert (way.url, way.authorization()) == ("https://[fd00::1]:443", "Bearer first")
    (tmp_path / "token").write_text("second")
    assert way.authorization() == "Bearer first"
    monkeypatch.setattr(access, "TOKEN_MAX_AGE", 0.0)
    assert way.authorization() == "Bearer second"
    (tmp_path / "token").unlink()
    assert way.authorization() == "Bearer second"


@pytest.mark.parametrize(
    ("cluster", "user"),
    [
        ({}, {"token": "secret"}),
        ({"tls-server-name": "kubernetes", "proxy-url": "http://proxy:3128"}, {"tokenFile": "token"}),
        ({"insecure-skip-tls-verify": True, "extensions": [{"name": "e"}]}, {}),
        ({"certificate-authority": "ca.crt"}, {"client-certificate": "mine.crt", "client-key": "mine.key"}),
        ({"certificate-authority-data": "CERTIFICATE"}, {"client-certificate-data": "CERTIFICATE", "client-key-data": "KEY"}),
        ({"server": HTTP}, {"token": "secret"}),
    ],
    ids=lambda words: ",".join(words) or "nothing",
)
def test_what_is_read_here_is_what_the_library_reads(
    tmp_path: Path, pair: tuple[str, str], cluster: dict[str, Any], user: dict[str, Any]
) -> None:
    for name, content in {"ca.crt": pair[0], "mine.crt": pair[0], "mine.key": pair[1], "token": "from a file"}.items():
        (tmp_path / name).write_text(content)
    data = {name: base64.b64encode(content.encode()).decode() for name, content in zip(("CERTIFICATE", "KEY"), pair, strict=True)}

    def filled(section: dict[str, Any]) -> dict[str, Any]:
        return {name: data.get(value, value) if isinstance(value, str) else value for name, value in section.items()}

    path = kubeconfig(tmp_path, filled(user), **filled(cluster))
    ours, theirs = access._simple(Path(path)), access._by_library(path, path)
    for field in ("url", "server_name", "proxy"):
        assert getattr(ours, field) == getattr(theirs, field)
    assert ours.authorization().lower() == theirs.authorization().lower()
    assert (ours.tls is None) is (theirs.tls is None) is (cluster.get("server") == HTTP)
    if ours.tls and theirs.tls:
        assert (ours.tls.verify_mode, ours.tls.check_hostname) == (theirs.tls.verify_mode, theirs.tls.check_hostname)
        assert ours.tls.get_ca_certs() == theirs.tls.get_ca_certs()


def test_an_exec_plugin_is_the_librarys(tmp_path: Path) -> None:
    credential = {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "minted"}}
    (tmp_path / "credential").write_text(json.dumps(credential))
    plugin = {"apiVersion": credential["apiVersion"], "command": "cat", "args": [str(tmp_path / "credential")], "interactiveMode": "Never"}
    assert access.load(kubeconfig(tmp_path, {"exec": plugin})).authorization() == "Bearer minted"


def test_the_library_is_not_loaded_for_what_every_controller_has(tmp_path: Path) -> None:
    """It would cost every process 10 MB, and the typed API 20 MB more."""
    script = (
        f"import sys; from ovnloom.core.kube import access; access.load({kubeconfig(tmp_path)!r}); sys.exit('kubernetes' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", script], check=False).returncode == 0
    access._by_library(kubeconfig(tmp_path), "")
    assert not [name for name in sys.modules if name.startswith(("kubernetes.client.models.", "kubernetes.client.api."))]
