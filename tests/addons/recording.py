"""Records what KubeVirt writes, for ``tests/plugins/subnet/test_recorded_kubevirt.py``."""

from __future__ import annotations

import gzip
import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.e2e.cluster import Cluster, Json

KINDS = ("virtualmachines", "virtualmachineinstances", "virtualmachineinstancemigrations", "pods")
OUR_ANNOTATION = re.compile(r"(.*\.)?(ovn\.kubernetes|ovnloom)\.io/")


@contextmanager
def recorded(cluster: Cluster, namespace: str, file: Path) -> Iterator[None]:
    """Writes the changes of machines and their Pods during the block to *file*, in the order in which the API server stored them."""
    with TemporaryDirectory() as folder:
        try:
            with ExitStack() as watches:
                for kind in KINDS:
                    output = watches.enter_context(Path(folder, kind).open("w"))
                    argv = cluster.kubectl_argv("get", "--raw", f"{cluster.api.resource(kind).path(namespace)}?watch=true")
                    watch = watches.enter_context(subprocess.Popen(argv, stdout=output))
                    watches.callback(watch.terminate)
                yield
        finally:
            events = []
            for kind in KINDS:
                *lines, _unfinished = Path(folder, kind).read_text().split("\n")
                events += map(json.loads, lines)
            _save(events, file)


def _save(events: list[Json], file: Path) -> None:
    events.sort(key=lambda event: int(event["object"]["metadata"]["resourceVersion"]))
    steps = []
    latest: dict[str, Json] = {}
    for event in events:
        obj = event["object"]
        is_other_pod = obj["kind"] == "Pod" and not obj["metadata"].get("ownerReferences")
        step = {"type": event["type"], "object": _trimmed(obj)}
        if not is_other_pod and step != latest.get(obj["metadata"]["uid"]):
            steps.append(step)
            latest[obj["metadata"]["uid"]] = step
    file.parent.mkdir(exist_ok=True)
    file.write_bytes(gzip.compress(json.dumps(steps, sort_keys=True).encode(), mtime=0))


def _trimmed(obj: Json) -> Json:
    """Returns *obj* without what ovnloom wrote, and without the details of containers."""
    meta = {key: value for key, value in obj["metadata"].items() if key not in ("managedFields", "resourceVersion", "generation")}
    meta["annotations"] = {key: value for key, value in meta.get("annotations", {}).items() if not OUR_ANNOTATION.match(key)}
    if obj["kind"] != "Pod":
        return obj | {"metadata": meta}
    spec = {"containers": [{"name": "compute"}], "nodeName": obj["spec"].get("nodeName", ""), "restartPolicy": obj["spec"]["restartPolicy"]}
    return obj | {"metadata": meta, "spec": spec, "status": {"phase": obj["status"]["phase"]}}
