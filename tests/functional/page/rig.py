"""The page and the collector of flows as real programs behind a real API server. There are no nodes, so tests send their reports."""

from __future__ import annotations

import asyncio
import os
import shlex
import subprocess
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import msgspec
import pytest

from ovnloom.plugins.flows.samples import Report, Sample
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sdk.kubernetes import Client
from tests.functional.apiserver import ApiServer, binary, crds
from tests.functional.ovn_server import Ovn
from tests.functional.plan.rig import PATHS
from tests.functional.ports import free_port

AGGREGATION = (
    *(f"--{option}-file={{home}}/apiserver.crt" for option in ("requestheader-client-ca", "proxy-client-cert")),
    "--proxy-client-key-file={home}/apiserver.key",
    "--requestheader-username-headers=X-Remote-User",
    "--requestheader-group-headers=X-Remote-Group",
)
RBAC = "/apis/rbac.authorization.k8s.io/v1"
KO = (sys.executable, str(CHECKOUT / "deploy/kubectl-ko"))


def prepare(api: ApiServer, ovn: Ovn, folder: Path, patch: pytest.MonkeyPatch) -> None:
    """Installs the CRDs, and gives programs that start from now on the environment of their Pods."""
    for tool in (folder / "ovn-trace", folder / "ovn-sbctl"):  # those of the image
        tool.write_text(f'#!/bin/sh\nexec {shlex.join(ovn.words(f"/usr/bin/{tool.name}"))} "$@"\n')
        tool.chmod(0o755)
    told = {
        "OVNLOOM_NB": ovn.remote("nb"),
        "OVNLOOM_SB": ovn.remote("sb"),
        "KUBECONFIG": api.kubeconfig,
        "POD_IPS": "127.0.0.1",
        "PATH": f"{folder}:{Path(sys.executable).parent}:{Path(str(binary('kubectl'))).parent}:{os.environ['PATH']}",
        "TMPDIR": ovn.home,  # OVN's programs see no other folder
    }
    for name, value in told.items():
        patch.setenv(name, str(value))
    api.install(*crds())


def admit_tenant(api: ApiServer, namespace: str) -> None:
    """Lets the user ``NOBODY`` open the page, and see *namespace*."""
    for scope, name, groups, resources in (
        ("cluster", "apis", ["page.ovnloom.io", "flows.ovnloom.io"], ["*"]),
        (f"namespaces/{namespace}/", "pods", ["", "networking.k8s.io"], ["pods", "services", "networkpolicies"]),
    ):
        rules = [{"apiGroups": groups, "resources": resources, "verbs": ["get", "list", "watch"]}]
        api.request("POST", f"{RBAC}/clusterroles", {"metadata": {"name": name}, "rules": rules})
        binding = {"roleRef": {"kind": "ClusterRole", "name": name}, "subjects": [{"kind": "User", "name": "nobody"}]}
        api.request("POST", f"{RBAC}/{scope}rolebindings", {"metadata": {"name": name}, **binding})


def send(api: ApiServer, by_node: Mapping[str, list[tuple[Sample, int]]]) -> None:
    """Reports samples with their counts, as the nodes' agents do."""

    async def report() -> None:
        async with Client.load(str(api.kubeconfig)) as client:
            for name, samples in by_node.items():
                async with await client.websocket(f"/apis/flows.ovnloom.io/v1/reports/{name}/attach") as socket:
                    await socket.send_bytes(msgspec.msgpack.encode(Report(samples)))

    with ThreadPoolExecutor(1) as pool:  # Playwright may have a loop in this thread
        pool.submit(asyncio.run, report()).result()


@contextmanager
def started(*words: str) -> Iterator[int]:
    with subprocess.Popen(["ovnloom", *words, "--log-level=warning"]) as program:
        try:
            yield program.pid
        finally:
            program.terminate()


@contextmanager
def served(api: ApiServer, plugin: str, *words: str) -> Iterator[int]:
    port, group = free_port(), f"{plugin}.ovnloom.io"
    api.request(
        "POST",
        PATHS["Service"].format("default"),
        {"metadata": {"name": plugin}, "spec": {"type": "ExternalName", "externalName": "localhost"}},
    )
    spec = {"group": group, "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
    spec["service"] = {"namespace": "default", "name": plugin, "port": port}
    api.request("POST", "/apis/apiregistration.k8s.io/v1/apiservices", {"metadata": {"name": f"v1.{group}"}, "spec": spec})
    with started(plugin, f"--api-port={port}", "--bind-local-ip", *words) as pid:
        api.wait_until_served(f"/apis/{group}/v1")
        yield pid
