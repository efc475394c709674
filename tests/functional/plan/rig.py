"""A real API server, a real northbound database, the real controller and the real command, over one folder."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import urllib.error
from collections.abc import Callable
from pathlib import Path
from typing import Any

import structlog
import yaml
from typer.testing import CliRunner

from ovnloom.cli.main import app
from ovnloom.core.ovn import recompute
from ovnloom.sandbox.ready import until
from tests.chaos.process import Zygote
from tests.functional.apiserver import NOBODY, ApiServer, binary
from tests.functional.ovn_server import Ovn

PATIENCE = 120.0  # seconds
PATHS = {  # kind -> collection; {} is the namespace
    "Namespace": "/api/v1/namespaces",
    "Node": "/api/v1/nodes",
    "Pod": "/api/v1/namespaces/{}/pods",
    "Service": "/api/v1/namespaces/{}/services",
    "EndpointSlice": "/apis/discovery.k8s.io/v1/namespaces/{}/endpointslices",
    "NetworkPolicy": "/apis/networking.k8s.io/v1/namespaces/{}/networkpolicies",
    "Subnet": "/apis/kubeovn.io/v1/subnets",
    "Vpc": "/apis/kubeovn.io/v1/vpcs",
    "SecurityGroup": "/apis/kubeovn.io/v1/security-groups",
}
DAEMONS = ("up", "dynamic_addresses", "status")  # columns
Json = dict[str, Any]
Rows = dict[str, tuple[str, Json]]  # UUID -> table, columns


class Rig:
    def __init__(self, home: Path, api: ApiServer, ovn: Ovn, commands: Zygote) -> None:
        self.home, self.api, self.ovn, self._commands = home, api, ovn, commands
        self.config = home / "ovnloom.yaml"
        self.configure("vpc", "subnet", "node", "service", "acl")
        self._controller: subprocess.Popen[bytes] | None = None

    # the product

    def configure(self, *plugins: str) -> None:
        self.config.write_text(yaml.safe_dump({"plugins": [{p: {"cidr": "10.16.0.0/24"}} if p == "subnet" else p for p in plugins]}))

    def reader(self) -> str:
        """A kubeconfig of somebody who may read everything and write nothing."""
        role = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
        rules = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "watch"]}]
        bound = {"kind": "ClusterRole", "name": "reader", "apiGroup": "rbac.authorization.k8s.io"}
        who = [{"kind": "User", "name": "nobody", "apiGroup": "rbac.authorization.k8s.io"}]
        for path, body in ((role, {"rules": rules}), (role.replace("roles", "rolebindings"), {"roleRef": bound, "subjects": who})):
            with contextlib.suppress(urllib.error.HTTPError):  # it is there already
                self.api.request("POST", path, {"metadata": {"name": "reader"}, **body})
        return str(self.api.kubeconfig_of(NOBODY))

    def program(self, *arguments: str) -> list[str]:
        return [sys.executable, "-m", "ovnloom.cli.main", *arguments]

    def environment(self) -> dict[str, str]:
        return {
            **os.environ,
            "OVNLOOM_NB": self.ovn.remote("nb"),
            "OVNLOOM_CONFIG": str(self.config),
            "KUBECONFIG": str(self.api.kubeconfig),
        }

    def ovnloom(self, *arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return self._commands.run(*arguments, stdin=stdin, **self.environment())

    def plan(self, *arguments: str, manifests: list[Json] | None = None) -> Json:
        """In this process: the command is asked for many plans, and takes longer to start than to answer."""
        words = ["plan", "-o", "json", *(["-f", "-"] if manifests is not None else []), *arguments]
        logging = structlog.get_config()  # the command logs to a stream that is closed afterwards
        try:
            done = CliRunner(env=self.environment()).invoke(app, words, yaml.safe_dump_all(manifests or []), catch_exceptions=False)
        finally:
            structlog.configure(**logging)
        assert done.exit_code == 0, done.stderr
        return dict(json.loads(done.stdout))

    def start(self) -> None:
        with (self.home / "controller.log").open("ab") as log:
            self._controller = subprocess.Popen(self.program("controller"), env=self.environment(), stdout=log, stderr=log)

    def signal(self, sign: int) -> None:
        assert self._controller
        self._controller.send_signal(sign)

    def stop(self) -> None:
        if self._controller:
            self.signal(signal.SIGTERM)
            self._controller.wait(PATIENCE)
            self._controller = None

    # the cluster

    def kubectl(self, verb: str, *objects: Json) -> None:
        """The real one: what it makes of manifests is what a plan has to foresee."""
        options = ["--validate=false"] if verb == "apply" else ["--wait=false", "--grace-period=0", "--force"]  # there is no kubelet
        words = [str(binary("kubectl")), f"--kubeconfig={self.api.kubeconfig}", verb, "-f", "-", *options]
        done = subprocess.run(words, input=yaml.safe_dump_all(objects), capture_output=True, text=True, timeout=PATIENCE, check=False)
        assert done.returncode == 0, done.stderr

    def uids(self) -> set[str]:
        """Of all objects of our kinds."""
        listed = [json.loads(self.api.request("GET", path.replace("/namespaces/{}", "")))["items"] for path in PATHS.values()]
        return {obj["metadata"]["uid"] for items in listed for obj in items}

    def get(self, obj: Json) -> Json:
        path = PATHS[obj["kind"]].format(obj["metadata"].get("namespace", "default"))
        return dict(json.loads(self.api.request("GET", f"{path}/{obj['metadata']['name']}")))

    # the database

    def rows(self) -> Rows:
        return parsed(self.ovn.run("ovsdb-client", "-f", "json", "dump", self.ovn.remote("nb"), "OVN_Northbound"))

    def until(self, condition: Callable[[], bool], complaint: Callable[[], str]) -> None:
        until(condition, lambda: f"{complaint()}\n{(self.home / 'controller.log').read_text()[-1500:]}", PATIENCE)

    def quiet(self, *arguments: str, manifests: list[Json] | None = None) -> Json:
        """The plan, as soon as nothing is pending."""
        plans: list[Json] = []

        def done() -> bool:
            plans.append(self.plan(*arguments, manifests=manifests))
            return not plans[-1]["pending"]["rows"] and not plans[-1]["pending"]["writes"]

        self.until(done, lambda: f"always pending: {plans[-1]['pending']}")
        return plans[-1]


def parsed(dump: str) -> Rows:
    """What `ovsdb-client -f json dump` printed; without what a daemon writes, and without empty columns."""
    decoder, found = json.JSONDecoder(), Rows()
    while dump := dump.lstrip():
        table, end = decoder.raw_decode(dump)
        dump, name = dump[end:], table["caption"].removesuffix(" table")
        if name in ("NB_Global", "Connection", "SSL", recompute.TABLE):
            continue
        for values in table["data"]:
            row = {column: plain(value) for column, value in zip(table["headings"], values, strict=True) if column not in DAEMONS}
            uuid = row.pop("_uuid").removeprefix("@")
            found[uuid] = (name, {column: value for column, value in row.items() if value not in ("", 0, False, [], {})})
    return found


def contents(rows: Rows) -> set[str]:
    """Without UUIDs: a restored database may have others. What a reference means is told by that row's own values."""

    def own(row: Json) -> str:
        return str(sorted((name, str(value)) for name, value in row.items() if "@" not in str(value)))

    names = {f"@{uuid}": f"{table} {own(row)}" for uuid, (table, row) in rows.items()}

    def told(value: object) -> str:
        return str(sorted(names.get(str(one), str(one)) for one in value)) if isinstance(value, list) else names.get(str(value), str(value))

    return {f"{table} {sorted((name, told(value)) for name, value in row.items())}" for table, row in rows.values()}


def plain(value: Any) -> Any:
    """A value of OVSDB's JSON (RFC 7047, 5.1); a reference is marked with ``@``."""
    if isinstance(value, list):
        kind, content = value
        if kind == "uuid":
            return f"@{content}"
        if kind == "map":
            return {name: plain(text) for name, text in content}
        return sorted(plain(one) for one in content)
    return value
