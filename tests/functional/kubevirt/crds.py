"""KubeVirt's CRDs of machines, instances and migrations, without descriptions, as controller-gen makes them from the Go types.

The types are those of ``kubevirt.io/api`` v1.6.0: Copyright Red Hat, Inc. and the KubeVirt Authors, under the Apache License 2.0. To make
the stored file again, which needs Go: ``python -m tests.functional.kubevirt.crds``
"""

from __future__ import annotations

import gzip
import json
import subprocess
import tempfile
from pathlib import Path

import yaml

from tests.functional.apiserver import ApiServer
from tests.plugins.subnet.kubevirt import API_VERSION, PLURALS, Manifest

API, GENERATOR = "kubevirt.io/api/core/v1@v1.6.0", "sigs.k8s.io/controller-tools/cmd/controller-gen@v0.20.1"
STORED = Path(__file__).parents[2] / "vectors/kubevirt-crds.json.gz"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
# The types have no marker for the subresource. They say `+genclient:noStatus` of an instance, whose status is written with the object.
WITH_STATUS_SUBRESOURCE = ("VirtualMachine", "VirtualMachineInstanceMigration")


def definitions() -> dict[str, Manifest]:
    """By kind."""
    return dict(json.loads(gzip.decompress(STORED.read_bytes())))


def install(api: ApiServer) -> None:
    api.install(*definitions().values())


def remove(api: ApiServer) -> None:
    for plural in PLURALS.values():
        api.request("DELETE", f"{CRDS}/{plural}.kubevirt.io")


def create(api: ApiServer, manifest: Manifest) -> Manifest:
    """Returns the stored object. A field that the schema lacks is an error, here and in ``report``."""
    made: Manifest = json.loads(api.request("POST", f"{_collection(manifest)}?fieldValidation=Strict", manifest))
    return report(api, made, manifest["status"]) if "status" in manifest and manifest["kind"] in WITH_STATUS_SUBRESOURCE else made


def report(api: ApiServer, manifest: Manifest, status: Manifest) -> Manifest:
    """Merges *status* into that of the object, and returns the object."""
    subresource = "/status" if manifest["kind"] in WITH_STATUS_SUBRESOURCE else ""
    path = f"{_collection(manifest)}/{manifest['metadata']['name']}{subresource}?fieldValidation=Strict"
    return dict(json.loads(api.request("PATCH", path, {"status": status}, content_type="application/merge-patch+json")))


def _collection(manifest: Manifest) -> str:
    return f"/apis/{API_VERSION}/namespaces/{manifest['metadata']['namespace']}/{PLURALS[manifest['kind']]}"


def _generate() -> None:
    with tempfile.TemporaryDirectory() as folder:
        options = ("crd:allowDangerousTypes=true,maxDescLen=0", f"paths={API.partition('@')[0]}", "output:dir=.")
        for words in (("mod", "init", "crds"), ("get", API), ("run", GENERATOR, *options)):
            subprocess.run(["go", *words], cwd=folder, check=True)
        crds = {kind: yaml.safe_load(Path(folder, f"kubevirt.io_{plural}.yaml").read_text()) for kind, plural in PLURALS.items()}
    for kind, crd in crds.items():
        crd["metadata"]["annotations"]["source"] = f"generated from {API}, Apache License 2.0"
        if kind in WITH_STATUS_SUBRESOURCE:
            crd["spec"]["versions"][0]["subresources"] = {"status": {}}
    STORED.write_bytes(gzip.compress(json.dumps(crds, separators=(",", ":")).encode(), mtime=0))


if __name__ == "__main__":
    _generate()
