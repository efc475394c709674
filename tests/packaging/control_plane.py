"""Kubernetes' own controllers and scheduler beside the API server of a test. There are no kubelets, so no Pod runs."""

from __future__ import annotations

import json
import os
import subprocess
import urllib.error
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.functional.apiserver import GO_ENVIRONMENT, ApiServer, binary
from tests.packaging.chart import Manifest

SYSTEM = "/api/v1/namespaces/kube-system"
MERGE = "application/merge-patch+json"
FOR_SCHEDULER = "--runtime-config=storage.k8s.io/v1=true,resource.k8s.io/v1=true"  # of the API server
ROOMY = {"cpu": "4", "memory": "8Gi", "pods": "110"}


@contextmanager
def component(api: ApiServer, name: str, *options: str) -> Iterator[None]:
    """Runs ``kube-scheduler`` or ``kube-controller-manager``."""
    words = [str(binary(name)), f"--kubeconfig={api.kubeconfig}", "--leader-elect=false", "--secure-port=0", *options]
    with (
        (api.home / f"{name}.log").open("ab") as log,
        subprocess.Popen(words, stdout=log, stderr=log, env=os.environ | GO_ENVIRONMENT) as process,
    ):
        try:
            yield
        finally:
            process.kill()


def path_of(manifest: Manifest) -> str:
    """Returns the path at which objects like *manifest* are created."""
    version, kind = manifest["apiVersion"], manifest["kind"].lower()
    root = f"/apis/{version}" if "/" in version else f"/api/{version}"
    if namespace := manifest["metadata"].get("namespace"):
        root += f"/namespaces/{namespace}"
    return f"{root}/{kind[:-1]}ies" if kind.endswith("y") else f"{root}/{kind}s"


def create(api: ApiServer, manifests: Iterable[Manifest]) -> None:
    for manifest in manifests:
        api.request("POST", path_of(manifest), manifest)


def get(api: ApiServer, path: str) -> Manifest:
    """Returns nothing for an object that does not exist."""
    try:
        return dict(json.loads(api.request("GET", path)))
    except urllib.error.HTTPError as error:
        if error.code != 404:
            raise
        return {}


def token_of(api: ApiServer, account: str) -> str:
    answer = api.request("POST", f"{SYSTEM}/serviceaccounts/{account}/token", {"spec": {}})
    return str(json.loads(answer)["status"]["token"])


def kubeconfig_of(api: ApiServer, account: str) -> Path:
    path = api.home / f"kubeconfig-of-{account}"
    path.write_text(json.dumps(api._kubeconfig(token_of(api, account))))
    return path


def add_node(api: ApiServer, name: str, *taints: Manifest) -> None:
    """Adds a master with the room of ``ROOMY``."""
    labels = {"kubernetes.io/os": "linux", "kubernetes.io/hostname": name, "kube-ovn/role": "master"}
    api.request("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": {"capacity": ROOMY}})
    api.request("PATCH", f"/api/v1/nodes/{name}", {"spec": {"taints": list(taints)}}, content_type=MERGE)


def pods_of(api: ApiServer, app: str) -> list[Manifest]:
    return list(get(api, f"/api/v1/pods?labelSelector=app%3D{app}")["items"])
