"""A real etcd and kube-apiserver for tests: no root, no kubelet, nothing listens but on 127.0.0.1.

The binaries are found in ``$OVNLOOM_BIN``, else where the product builds them, else in ``$PATH``. Without them tests
skip with the reason; with ``CI_NO_SKIP=1`` they fail.
"""

from __future__ import annotations

import base64
import functools
import io
import json
import os
import shutil
import ssl
import subprocess
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from email.message import Message
from http import HTTPStatus
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

import pytest
import yaml

from ovnloom.core.process.listen import NEW_KEY
from ovnloom.sandbox.ready import until
from ovnloom.sandbox.settings import GOGC
from tests.functional.ports import free_port

ADMIN, NOBODY = "admin-token", "nobody-token"
START = 180.0  # seconds that a start may take
KEPT = 30.0  # seconds after which a connection is not used again: the server closes those that are idle
# Neither ovnloom nor its chart uses these. Each resource costs a start a connection to etcd, a cache and a schema.
UNUSED_GROUPS = (
    "autoscaling/v1",
    "autoscaling/v2",
    *(f"{name}.k8s.io/v1" for name in ("flowcontrol.apiserver", "node", "resource", "storage")),
)
UNUSED_ADMISSION = ("ServiceAccount", "DefaultStorageClass", "PersistentVolumeClaimResize", "RuntimeClass")
SPARE_KEY = base64.b64encode(b"x").decode()  # of etcd, outside the API server's prefix
REVISION_BUMP = 100
GO_ENVIRONMENT = {"GOGC": GOGC, "GOMAXPROCS": "1"}  # further threads would spend their time looking for work


@functools.cache
def _all_crds() -> str:
    """Returns them as JSON, which is read a hundred times as fast as YAML."""
    text = (Path(__file__).parents[2] / "deploy/chart/templates/crds.yaml").read_text().partition("{{-")[0]
    return json.dumps(list(yaml.safe_load_all(text)))


def crds(*plurals: str) -> list[dict[str, Any]]:
    """The CustomResourceDefinitions that the chart installs, or those called so."""
    return [crd for crd in json.loads(_all_crds()) if not plurals or crd["spec"]["names"]["plural"] in plurals]


def binary(name: str) -> Path | None:
    cache = Path(os.environ.get("OVNLOOM_CACHE", Path.home() / ".cache/ovnloom"))
    folder = Path(os.environ.get("OVNLOOM_BIN", cache / "bin/current")).expanduser()
    if os.access(folder / name, os.X_OK):
        return folder / name
    found = shutil.which(name)
    return Path(found) if found else None


class ApiServer:
    """``start`` and ``stop`` either process by its name, ``etcd`` or ``kube-apiserver``; data outlives both."""

    def __init__(self, home: Path, etcd: Path, kube_apiserver: Path, *options: str) -> None:
        self._options = options
        self.home, self._binaries = home, {"etcd": etcd, "kube-apiserver": kube_apiserver}
        self._ports = {"api": free_port(), "etcd": free_port(), "peer": free_port()}
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._local = threading.local()
        self.url = f"https://127.0.0.1:{self._ports['api']}"
        self.address = ("127.0.0.1", self._ports["api"])
        self.kubeconfig = home / "kubeconfig"

    def up(self) -> None:
        self._make_certificate()
        (self.home / "tokens.csv").write_text(f'{ADMIN},admin,1,"system:masters"\n{NOBODY},nobody,2\n')
        self.start("etcd")
        self.start("kube-apiserver")
        self.kubeconfig.write_text(json.dumps(self._kubeconfig(ADMIN)))
        self.wait_until_served("/api/v1/namespaces/default")  # it is made shortly after the server says that it is ready

    def _make_certificate(self) -> None:
        """Its key signs tokens, too. The server would make RSA keys, which take a hundred times as long."""
        extensions = ("subjectAltName=IP:127.0.0.1,DNS:localhost", "keyUsage=digitalSignature,keyCertSign")
        words = ["openssl", "req", "-x509", *NEW_KEY, "-subj", "/CN=kube-apiserver", "-keyout", "apiserver.key", "-out", "apiserver.crt"]
        words += [word for extension in extensions for word in ("-addext", extension)]
        subprocess.run(words, cwd=self.home, check=True, capture_output=True)

    def install(self, *crds: dict[str, Any]) -> None:
        """Returns when their kinds can be used."""
        for crd in crds:
            self.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd)
        for spec in (crd["spec"] for crd in crds):
            self.wait_until_served(f"/apis/{spec['group']}/{spec['versions'][0]['name']}/{spec['names']['plural']}?limit=1")

    def wait_until_served(self, path: str) -> None:
        def served() -> bool:
            try:
                return bool(self.request("GET", path))
            except urllib.error.HTTPError:
                return False

        until(served, f"{path} is not served", START)

    def down(self) -> None:
        """At once: nobody needs what it holds."""
        self.stop("kube-apiserver", kill=True)
        self.stop("etcd", kill=True)

    def start(self, name: str) -> None:
        """Returns when it is ready."""
        arguments = self._etcd() if name == "etcd" else self._kube_apiserver()
        with (self.home / f"{name}.log").open("ab") as log:
            self._processes[name] = subprocess.Popen(
                [str(self._binaries[name]), *arguments], stdout=log, stderr=log, stdin=subprocess.DEVNULL, env=os.environ | GO_ENVIRONMENT
            )

        def complaint() -> str:
            return f"{name} did not get ready:\n{(self.home / f'{name}.log').read_text()[-2000:]}"

        def ready() -> bool:
            if self._processes[name].poll() is not None:
                raise RuntimeError(complaint())
            return self._ready(name)

        until(ready, complaint, START)

    def stop(self, name: str, *, kill: bool = False) -> None:
        process = self._processes.pop(name, None)
        if process is None:
            return
        if kill:
            process.kill()
        else:
            process.terminate()
        try:
            process.wait(20)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()

    def _etcd(self) -> list[str]:
        client, peer = (f"http://127.0.0.1:{self._ports[p]}" for p in ("etcd", "peer"))
        return [
            f"--data-dir={self.home}/etcd",
            "--unsafe-no-fsync",
            f"--listen-client-urls={client}",
            f"--advertise-client-urls={client}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
            "--log-level=error",
        ]

    def _kube_apiserver(self) -> list[str]:
        return [
            f"--etcd-servers=http://127.0.0.1:{self._ports['etcd']}",
            "--bind-address=127.0.0.1",
            "--advertise-address=192.0.2.1",  # with no endpoints reconciled it is only a value
            f"--secure-port={self._ports['api']}",
            f"--cert-dir={self.home}",
            f"--token-auth-file={self.home}/tokens.csv",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.96.0.0/12",
            f"--service-account-key-file={self.home}/apiserver.crt",
            f"--service-account-signing-key-file={self.home}/apiserver.key",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--endpoint-reconciler-type=none",
            f"--disable-admission-plugins={','.join(UNUSED_ADMISSION)}",
            f"--runtime-config={','.join(f'{group}=false' for group in UNUSED_GROUPS)}",
            "--enable-priority-and-fairness=false",
            "--etcd-count-metric-poll-period=0",
            "--etcd-db-metric-poll-interval=0",
            *(option.format(home=self.home) for option in self._options),
        ]

    def _kubeconfig(self, token: str) -> dict[str, Any]:
        authority = base64.b64encode((self.home / "apiserver.crt").read_bytes()).decode()
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority-data": authority}}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        }

    def kubeconfig_of(self, token: str) -> Path:
        """A kubeconfig of somebody else (``NOBODY`` has no rights)."""
        path = self.home / f"kubeconfig-{token}"
        path.write_text(json.dumps(self._kubeconfig(token)))
        return path

    def _ready(self, name: str) -> bool:
        try:
            if name == "etcd":
                with urllib.request.urlopen(f"http://127.0.0.1:{self._ports['etcd']}/health", timeout=5) as answer:
                    return bool(json.load(answer)["health"] == "true")
            return self.request("GET", "/readyz") == b"ok"
        except OSError:
            return False

    def request(self, verb: str, path: str, body: Any = None, *, content_type: str = "application/json") -> bytes:
        """As admin, by nothing of the product. Raises ``urllib.error.HTTPError``."""
        return self._ask(verb, path, body, content_type)[0]

    def attempt(self, token: str, verb: str, path: str, body: Any = None) -> str:
        """ "" when *token* may, else what the API server says."""
        ask = urllib.request.Request(self.url + path, method=verb, data=json.dumps(body).encode() if body is not None else None)
        ask.add_header("Authorization", f"Bearer {token}")
        ask.add_header("Content-Type", "application/merge-patch+json" if verb == "PATCH" else "application/json")
        try:
            urllib.request.urlopen(ask, context=ssl.create_default_context(cafile=str(self.home / "apiserver.crt")), timeout=30).close()
        except urllib.error.HTTPError as error:
            answer = error.read().decode()
            # A kind that is not served yet gets plain text.
            return str(json.loads(answer)["message"]) if error.headers.get_content_type() == "application/json" else answer
        return ""

    def warnings(self, verb: str, path: str, body: Any) -> list[str]:
        """What kubectl would show its user as warnings about this request."""
        headers = self._ask(verb, path, body, "application/json")[1]
        return [line.partition('"')[2].rstrip('"') for line in headers.get_all("Warning") or ()]

    def _ask(self, verb: str, path: str, body: Any, content_type: str, attempts: int = 300) -> tuple[bytes, Message]:
        """Each thread keeps its connection, because a new one costs the server more than most requests."""
        process, now = self._processes.get("kube-apiserver"), time.monotonic()
        former, connection, used = getattr(self._local, "connection", (None, None, 0.0))
        if connection is None or former is not process or now - used > KEPT:
            context = ssl.create_default_context(cafile=str(self.home / "apiserver.crt"))
            connection = HTTPSConnection("127.0.0.1", self._ports["api"], timeout=30, context=context)
        self._local.connection = (None, None, 0.0)
        data = json.dumps(body).encode() if body is not None else None
        connection.request(verb, path, data, {"Authorization": f"Bearer {ADMIN}", "Content-Type": content_type})
        answer = connection.getresponse()
        content = answer.read()
        self._local.connection = (process, connection, now)
        if answer.status == HTTPStatus.TOO_MANY_REQUESTS and attempts > 1:  # a server that has just started fills its caches
            time.sleep(0.1)
            return self._ask(verb, path, body, content_type, attempts - 1)
        if answer.status >= 400:
            raise urllib.error.HTTPError(self.url + path, answer.status, answer.reason, answer.headers, io.BytesIO(content))
        return content, answer.headers

    def etcd(self, call: str, body: dict[str, Any]) -> dict[str, Any]:
        """A call of etcd's JSON gateway (``kv/range``, ``kv/deleterange``, ``kv/compaction``), behind the API server's back."""
        ask = urllib.request.Request(f"http://127.0.0.1:{self._ports['etcd']}/v3/{call}", method="POST", data=json.dumps(body).encode())
        with urllib.request.urlopen(ask, timeout=10) as answer:
            return dict(json.load(answer))

    def etcd_delete(self, key: str) -> None:
        deleted = self.etcd("kv/deleterange", {"key": base64.b64encode(key.encode()).decode()})
        if deleted.get("deleted") != "1":
            raise RuntimeError(f"etcd has no {key}")

    def _end(self) -> None:
        self.stop("kube-apiserver", kill=True)  # in good order it waits long for those who watch
        self.stop("etcd")

    def back_up(self) -> None:
        """Keeps what etcd holds now; both processes are ended for it and started again."""
        self._end()
        shutil.copytree(self.home / "etcd", self.home / "backup", dirs_exist_ok=True)
        self.start("etcd")
        self.start("kube-apiserver")

    def restore(self, *, bump_revision: bool = False) -> None:
        """Gives etcd back what it held at the last ``back_up``; its revisions go on from there.

        With *bump_revision* they go on above the present one, as after ``etcdutl snapshot restore --bump-revision --mark-compacted``.
        """
        lost_revision = self._revision()
        self._end()
        shutil.rmtree(self.home / "etcd")
        shutil.copytree(self.home / "backup", self.home / "etcd")
        self.start("etcd")
        if bump_revision:
            while self._revision() < lost_revision + REVISION_BUMP:
                self.etcd("kv/put", {"key": SPARE_KEY})
            self.compact()
        self.start("kube-apiserver")

    def _revision(self) -> int:
        return int(self.etcd("kv/range", {"key": SPARE_KEY})["header"]["revision"])

    def compact(self) -> None:
        """Makes etcd forget all history."""
        self.etcd("kv/compaction", {"revision": self._revision(), "physical": True})

    def namespace(self, name: str) -> str:
        self.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        return name


def _missing() -> str:
    lacking = [name for name in ("etcd", "kube-apiserver", "openssl") if binary(name) is None]
    return f"not found: {', '.join(lacking)} (set OVNLOOM_BIN)" if lacking else ""


def running(*options: str) -> Iterator[ApiServer]:
    """The body of a fixture of any scope. *options* go to kube-apiserver; ``{home}`` is the folder with its certificate."""
    if reason := _missing():
        if os.environ.get("CI_NO_SKIP") == "1":
            pytest.fail(reason)
        pytest.skip(reason)
    etcd, kube_apiserver = binary("etcd"), binary("kube-apiserver")
    assert etcd and kube_apiserver
    tmpfs = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="ovnloom-apiserver-", dir=tmpfs) as home:
        server = ApiServer(Path(home), etcd, kube_apiserver, *options)
        try:
            server.up()
            yield server
        finally:
            server.down()


@pytest.fixture(scope="package")
def apiserver() -> Iterator[ApiServer]:
    """One for all tests of the folder whose ``conftest.py`` imports it: they keep apart by namespaces of their own. It ends with them."""
    yield from running()
