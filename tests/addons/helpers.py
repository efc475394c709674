"""What the tests of this folder share. They apply the manifests of the pages in docs/."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from textwrap import dedent

import yaml

from ovnloom.sandbox import install
from tests.conventions import repository
from tests.e2e.cluster import AGNHOST, PORT, Cluster, Json, pod_spec


def example(page: str, mark: str) -> str:
    """The first block of YAML or INI in docs/*page* that contains *mark*."""
    blocks: list[str] = re.findall(r"```(?:yaml|ini)\n(.*?)```", repository.text(f"docs/{page}"), re.DOTALL)
    return dedent(next(block for block in blocks if mark in block))


def upgrade(cluster: Cluster, values: Mapping[str, object]) -> None:
    """``helm upgrade`` with the sandbox's values and these."""
    file = cluster.plan.folder / "addon-values.yaml"
    file.write_text(json.dumps(values))
    install.helm(cluster.plan, file)
    for workload in ("deployment/kube-ovn-controller", "daemonset/kube-ovn-cni"):
        cluster.kubectl("-n", "kube-system", "rollout", "status", workload, install.timeout(cluster.plan))


@contextmanager
def applied(cluster: Cluster, *objects: Json | str) -> Iterator[None]:
    """*objects* are manifests or YAML. They are applied as soon as their kinds and webhooks are served."""
    text = "\n---\n".join(obj if isinstance(obj, str) else yaml.safe_dump(obj) for obj in objects)
    try:
        cluster.eventually(lambda: bool(cluster.kubectl("apply", "-f", "-", stdin=text)), "objects that can be applied")
        yield
    finally:
        cluster.kubectl("delete", "--ignore-not-found", "--wait=false", "-f", "-", stdin=text)


def custom(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def server(namespace: str, name: str, node: str, subnet: str = "") -> Json:
    """A Pod that answers ``/clientip``, and has no probe."""
    notes = {"ovn.kubernetes.io/logical_switch": subnet} if subnet else {}
    return pod_spec(namespace, name, node=node, image=AGNHOST, command=("/agnhost", "netexec", f"--http-port={PORT}"), notes=notes)
