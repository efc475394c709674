"""Address and credentials of the API server, from the pod's service account or a kubeconfig.

This module itself reads what long-running processes use: a service account, or a kubeconfig with a certificate or a token. All
other credentials (exec plugins, auth providers, several merged files) are read by ``kubernetes.config``, which costs 10 MB and a
tenth of a second of CPU: docs/adr/0006.
"""

from __future__ import annotations

import base64
import contextlib
import os
import ssl
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

import msgspec
import yaml

from ovnloom.core.base.documents import BadDocument, documents, read
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.proxies import proxy as _proxy

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
TOKEN_MAX_AGE = 60.0  # seconds that a token is used before its file is read again; the kubelet renews it long before it ends


@dataclass(frozen=True, slots=True)
class Access:
    """How to reach the API server. *authorization* returns the header's value for the next request, because tokens are rotated."""

    url: str
    tls: ssl.SSLContext | None = None
    authorization: Callable[[], str] = str
    server_name: str | None = None
    proxy: str | None = None


def load(kubeconfig: str = "") -> Access:
    """From the file *kubeconfig*; without one, from the pod's service account, else from ``$KUBECONFIG`` or ``~/.kube/config``.

    Raises ``ConfigError`` with what is missing.
    """
    if not kubeconfig and "KUBERNETES_SERVICE_HOST" in os.environ:
        return _in_pod(os.environ["KUBERNETES_SERVICE_HOST"], os.environ.get("KUBERNETES_SERVICE_PORT") or "443")
    path = kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"
    with contextlib.suppress(msgspec.ValidationError, BadDocument, StopIteration):
        return _simple(Path(path).expanduser())
    return _by_library(kubeconfig, path)


# a pod


class TokenFile:
    """The header's value from a token file, which is read again every ``TOKEN_MAX_AGE`` seconds. If that fails, the last value stays."""

    def __init__(self, path: Path) -> None:
        self._path, self._read_at, self._value = path, float("-inf"), ""

    def __call__(self) -> str:
        now = time.monotonic()
        if now - self._read_at >= TOKEN_MAX_AGE:
            with contextlib.suppress(OSError):
                self._value, self._read_at = f"Bearer {self._path.read_text().strip()}", now
        return self._value


def _in_pod(host: str, port: str) -> Access:
    for name in ("token", "ca.crt"):
        if not (ACCOUNT / name).is_file():
            remedy = "let the pod have its token (automountServiceAccountToken), or name a kubeconfig"
            raise ConfigError([f"service account: {ACCOUNT / name} does not exist; {remedy}"])
    url = f"https://{f'[{host}]' if ':' in host else host}:{port}"
    return Access(url, _context(url, _Certificates(cafile=str(ACCOUNT / "ca.crt"))), TokenFile(ACCOUNT / "token"), proxy=_proxy(url))


# a kubeconfig with a certificate or a token


class _Strict(msgspec.Struct, rename="kebab", forbid_unknown_fields=True):
    pass


class _Cluster(_Strict):
    server: str
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    insecure_skip_tls_verify: bool = False
    tls_server_name: str = ""
    proxy_url: str = ""
    extensions: Any = None


class _User(_Strict):
    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    token: str = ""
    token_file: str = msgspec.field(name="tokenFile", default="")
    extensions: Any = None


class _Context(msgspec.Struct):
    cluster: str
    user: str


class _NamedCluster(msgspec.Struct):
    name: str
    cluster: Any


class _NamedUser(msgspec.Struct):
    name: str
    user: Any


class _NamedContext(msgspec.Struct):
    name: str
    context: _Context


class _Config(msgspec.Struct, rename="kebab"):
    current_context: str
    contexts: list[_NamedContext]
    clusters: list[_NamedCluster]
    users: list[_NamedUser]


def _simple(path: Path) -> Access:
    """Raises ``ValidationError``, ``StopIteration`` or ``BadDocument`` if the kubeconfig has other credentials or is wrong."""
    config = msgspec.convert(next(documents(read(path))), _Config)
    context = next(entry.context for entry in config.contexts if entry.name == config.current_context)
    cluster = msgspec.convert(next(entry.cluster for entry in config.clusters if entry.name == context.cluster), _Cluster)
    user = msgspec.convert(next(entry.user for entry in config.users if entry.name == context.user) or {}, _User)

    def beside(name: str) -> str | None:
        return str(path.parent / name) if name else None

    certificates = _Certificates(
        cafile=None if cluster.certificate_authority_data else beside(cluster.certificate_authority),
        cadata=cluster.certificate_authority_data,
        verify=not cluster.insecure_skip_tls_verify,
        certificate=None if user.client_certificate_data else beside(user.client_certificate),
        certificate_data=user.client_certificate_data,
        key=None if user.client_key_data else beside(user.client_key),
        key_data=user.client_key_data,
    )
    url = _url(cluster.server, certificates)
    token: Callable[[], str] = (lambda: f"Bearer {user.token}") if user.token else str
    if user.token_file and not user.token:
        token = TokenFile(path.parent / user.token_file)
    return Access(url, _context(url, certificates), token, cluster.tls_server_name or None, _proxy(url, cluster.proxy_url))


# every other kubeconfig


class _Settings(Protocol):
    host: str
    proxy: str | None
    ssl_ca_cert: str | None
    verify_ssl: bool
    cert_file: str | None
    key_file: str | None
    tls_server_name: str | None

    def get_api_key_with_prefix(self, identifier: str) -> str | None: ...


def _by_library(kubeconfig: str, path: str) -> Access:
    from kubernetes import config
    from kubernetes.client.configuration import Configuration
    from kubernetes.config import kube_config

    settings: _Settings = Configuration()
    settings.proxy = None  # it was that of the environment, which ``proxies`` reads
    files = [file for one in (kubeconfig or path).split(os.pathsep) if (file := Path(one).expanduser()).exists()]
    if not files:
        raise ConfigError([f"kubeconfig {path}: there is no such file; name one with --kubeconfig or in KUBECONFIG"])
    try:
        if len(files) == 1 and (content := read(files[0])).encode() != files[0].read_bytes():  # the library reads no byte order marks
            loader = kube_config.KubeConfigLoader(yaml.safe_load(content), config_base_path=str(files[0].parent))
            loader.load_and_set(settings)
        else:
            config.load_kube_config(config_file=kubeconfig or None, client_configuration=settings)
    except (config.ConfigException, yaml.YAMLError, OSError, ValueError, TypeError) as error:  # TypeError: the file holds no mapping
        raise ConfigError([f"kubeconfig {path}: {' '.join(str(error).split())}"]) from error
    certificates = _Certificates(settings.ssl_ca_cert, "", settings.verify_ssl, settings.cert_file, "", settings.key_file, "")
    url = _url(str(settings.host), certificates)
    return Access(
        url,
        _context(url, certificates),
        lambda: (settings.get_api_key_with_prefix("BearerToken") or "").strip(),
        settings.tls_server_name or None,
        _proxy(url, settings.proxy or ""),
    )


# for all of them


@dataclass(frozen=True, slots=True)
class _Certificates:
    """Paths of PEM files, or their content in base64."""

    cafile: str | None = None
    cadata: str = ""
    verify: bool = True
    certificate: str | None = None
    certificate_data: str = ""
    key: str | None = None
    key_data: str = ""


def _url(server: str, certificates: _Certificates) -> str:
    """*server* with a scheme. If it has none, it is ``https`` if there are settings for certificates, as for ``kubectl``."""
    server = server.strip().rstrip("/")
    if "://" in server or not server:
        return server
    has_settings = any((certificates.cafile, certificates.cadata, certificates.certificate, certificates.certificate_data))
    return f"{'https' if has_settings or not certificates.verify else 'http'}://{server}"


def _context(url: str, certificates: _Certificates) -> ssl.SSLContext | None:
    if not url.startswith("https:"):
        return None
    try:
        context = ssl.create_default_context(cafile=certificates.cafile, cadata=base64.b64decode(certificates.cadata).decode() or None)
        # Python 3.13 turns this on and then refuses the certificates of older clusters, which lack key identifiers; no other client does.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if not certificates.verify:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        if certificates.certificate_data or certificates.key_data:
            with tempfile.TemporaryDirectory() as folder:  # 0700; OpenSSL takes keys from files only
                certificate = _file(folder, "certificate", certificates.certificate_data) or certificates.certificate
                if certificate:
                    context.load_cert_chain(certificate, _file(folder, "key", certificates.key_data) or certificates.key)
        elif certificates.certificate:
            context.load_cert_chain(certificates.certificate, certificates.key)
    except (OSError, ValueError) as error:
        raise ConfigError([f"certificates of {url}: {error}"]) from error
    return context


def _file(folder: str, name: str, data: str) -> str | None:
    if not data:
        return None
    path = Path(folder) / name
    path.write_bytes(base64.b64decode(data))
    return str(path)
