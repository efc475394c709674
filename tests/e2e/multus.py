"""What a cluster needs for secondary interfaces. If ``$OVNLOOM_MULTUS`` names the program ``multus``, it runs on every node."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from ovnloom.sandbox import pki
from tests.e2e.cluster import SYSTEM, Cluster, crd_spec

PROGRAM = os.environ.get("OVNLOOM_MULTUS", "")
GROUP, PLURAL, KIND = "k8s.cni.cncf.io", "network-attachment-definitions", "NetworkAttachmentDefinition"
NAME = "e2e-multus"
FOLDER = "/etc/cni/net.d"
BINARY, KUBECONFIG, CONFIG = "/opt/cni/bin/multus", "/etc/cni/multus.kubeconfig", f"{FOLDER}/00-multus.conf"
RULES = [
    {"apiGroups": [GROUP], "resources": [PLURAL], "verbs": ["get"]},
    {"apiGroups": [""], "resources": ["pods", "pods/status"], "verbs": ["get", "update"]},
    {"apiGroups": ["", "events.k8s.io"], "resources": ["events"], "verbs": ["create", "patch", "update"]},
]


def install_kind(cluster: Cluster) -> None:
    """Installs the CRD of NetworkAttachmentDefinitions. It stays, because the controller takes up to half a minute to notice a new kind."""
    crd = crd_spec(GROUP, "v1", KIND, PLURAL, "Namespaced")
    cluster.kubectl("apply", "--server-side", "--validate=false", "-f", "-", stdin=json.dumps(crd))
    cluster.eventually(partial(cluster.api.serves, crd["metadata"]["name"]), "the kind NetworkAttachmentDefinition")


@contextmanager
def multus(cluster: Cluster) -> Iterator[None]:
    """The kind that Multus brings, and Multus itself if the caller has one. All new pods of the cluster then go through it."""
    with ExitStack() as cleanup:
        install_kind(cluster)
        if PROGRAM:
            kubeconfig = _account(cluster, cleanup)
            for node in cluster.plan.nodes:
                cleanup.callback(cluster.on, node, "rm", "-rf", CONFIG, BINARY, KUBECONFIG, "/var/lib/cni/multus")
                _install(cluster, node, kubeconfig)
        yield


def _account(cluster: Cluster, cleanup: ExitStack) -> str:
    """Returns its kubeconfig."""
    rbac = "rbac.authorization.k8s.io"
    named = {"apiVersion": f"{rbac}/v1", "metadata": {"name": NAME}}
    role, subject = {"apiGroup": rbac, "kind": "ClusterRole", "name": NAME}, {"kind": "ServiceAccount", "name": NAME, "namespace": SYSTEM}
    cleanup.callback(cluster.delete, "clusterrolebinding,clusterrole", NAME)
    cleanup.callback(cluster.delete, "serviceaccount", NAME, namespace=SYSTEM)
    cluster.create(
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": NAME, "namespace": SYSTEM}},
        {**named, "kind": "ClusterRole", "rules": RULES},
        {**named, "kind": "ClusterRoleBinding", "roleRef": role, "subjects": [subject]},
    )
    config = json.loads(pki.kubeconfig(cluster.plan, "admin"))
    config["users"][0]["user"] = {"token": cluster.kubectl("-n", SYSTEM, "create", "token", NAME, "--duration=6h").strip()}
    return json.dumps(config)


def _install(cluster: Cluster, node: str, kubeconfig: str) -> None:
    """The runtime uses the first file by name. The one that was first so far stays the default network."""
    first = min(name for name in cluster.on(node, "ls", FOLDER).split() if name.endswith((".conf", ".conflist")))
    config = {"cniVersion": "1.0.0", "name": "multus", "type": "multus", "kubeconfig": KUBECONFIG, "clusterNetwork": f"{FOLDER}/{first}"}
    with TemporaryDirectory(dir=cluster.plan.cache.images) as shared:
        shutil.copyfile(PROGRAM, Path(shared, "multus"))
        cluster.on(node, "install", "-D", f"/images/{Path(shared).name}/multus", BINARY)
    if node in cluster.plan.machines:
        cluster.on(node, "ln", "-sf", BINARY, "/usr/lib/cni/")  # where Debian's containerd looks
    for path, text in ((KUBECONFIG, kubeconfig), (CONFIG, json.dumps(config | {"capabilities": {"portMappings": True}}))):
        cluster.on(node, "sh", "-c", f"cat >{path}.new && mv {path}.new {path}", stdin=text)
