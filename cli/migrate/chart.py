"""Renders and installs our chart with ``helm``."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Sequence

import yaml

from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.migrate.objects import Json, named

RELEASE = "ovnloom"
MANAGED_BY, RELEASE_NAME, RELEASE_NAMESPACE = "app.kubernetes.io/managed-by", "meta.helm.sh/release-name", "meta.helm.sh/release-namespace"
HELM_OPTIONS = {"--context": "--kube-context", "--kubeconfig": "--kubeconfig"}  # by that of kubectl


class Chart:
    """*path* is a folder or an archive. Everything raises ``CommandError``."""

    def __init__(self, cluster: Cluster, path: str) -> None:
        self._cluster, self._path = cluster, path

    def render(self, values: Json) -> list[Json]:
        """The objects of the release, marked so that Helm takes them for its own."""
        version = json.loads(self._cluster.kubectl("get", "--raw", "/version"))["gitVersion"]
        options = "--dry-run=server", "--take-ownership", "--disable-openapi-validation", "--no-hooks", f"--kube-version={version}"
        text = self._helm(values, "template", *options, "--set=migration=true")
        objects: list[Json] = [obj for obj in yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)) if obj]
        for metadata in (obj["metadata"] for obj in objects):
            metadata["labels"] = {**(metadata.get("labels") or {}), MANAGED_BY: "Helm"}
            metadata["annotations"] = {
                **(metadata.get("annotations") or {}),
                RELEASE_NAME: RELEASE,
                RELEASE_NAMESPACE: self._cluster.namespace,
            }
        return objects

    def install(self, values: Json) -> None:
        self._helm(values, "install", "--no-hooks", "--disable-openapi-validation")

    def _helm(self, values: Json, verb: str, *words: str) -> str:
        options = [f"{HELM_OPTIONS[name]}={value}" for name, _, value in (option.partition("=") for option in self._cluster.options)]
        argv = ["helm", *options, verb, RELEASE, self._path, "-n", self._cluster.namespace, *words, "-f", "-"]
        try:
            done = subprocess.run(argv, input=json.dumps(values), capture_output=True, text=True, check=False)
        except FileNotFoundError:
            raise CommandError("helm is in no folder of $PATH: install Helm 3.17 or newer") from None
        if done.returncode:
            raise CommandError(done.stderr.partition("Use --debug")[0].strip())
        return done.stdout


def configuration(objects: Sequence[Json]) -> Json:
    """The configuration file among the *objects* of a release."""
    config_map = named(objects, "ConfigMap", "ovnloom-config")
    if config_map is None:
        raise CommandError("that is not the chart of ovnloom: correct --chart")
    return dict(yaml.safe_load(config_map["data"]["ovnloom.yaml"]))
