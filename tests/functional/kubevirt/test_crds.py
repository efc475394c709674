"""What ovnloom reads of KubeVirt's objects, what its tests write and what its manual shows, against KubeVirt's CRDs."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import msgspec
import pytest
import yaml
from msgspec import inspect

from ovnloom.plugins.subnet.kubevirt import INSTANCES, MIGRATIONS, VIRTUAL_MACHINES
from ovnloom.sdk import Kind
from tests.functional.apiserver import ApiServer, running
from tests.functional.kubevirt import crds
from tests.plugins.subnet import kubevirt
from tests.plugins.subnet.kubevirt import Manifest

pytestmark = pytest.mark.kube

PAGE = Path(__file__).parents[3] / "docs/kubevirt.md"
VALID = {
    VIRTUAL_MACHINES.kind: kubevirt.machine("read", "default"),
    INSTANCES.kind: kubevirt.instance("read", "default"),
    MIGRATIONS.kind: kubevirt.migration("read", "default", "read"),
}


@pytest.fixture(scope="module")
def api() -> Iterator[ApiServer]:
    for server in running():
        crds.install(server)
        yield server


def filled(field_type: inspect.Type) -> Any:
    """A value of this type in which no field has its default. Each string is a time, because some must be."""
    match field_type:
        case inspect.StructType(fields=fields):
            return {field.encode_name: filled(field.type) for field in fields}
        case inspect.UnionType(types=types):
            return filled(next(one for one in types if not isinstance(one, inspect.NoneType)))
        case inspect.VarTupleType(item_type=item_type):
            return [filled(item_type)]
    return {inspect.StrType: kubevirt.TIME, inspect.BoolType: True, inspect.DictType: {}}[type(field_type)]


def merged(base: Any, more: Any) -> Any:
    """As a merge patch does it."""
    if not (isinstance(base, dict) and isinstance(more, dict)):
        return more
    return base | {key: merged(base.get(key), value) for key, value in more.items()}


@pytest.mark.parametrize("kind", [VIRTUAL_MACHINES, INSTANCES, MIGRATIONS], ids=lambda kind: kind.kind)
def test_each_field_that_is_read_exists(api: ApiServer, kind: Kind[Any]) -> None:
    struct = inspect.type_info(kind.struct)
    assert isinstance(struct, inspect.StructType)
    read = {field.name: filled(field.type) for field in struct.fields if field.name in ("spec", "status")}
    for network in read.get("spec", {}).get("networks", ()):
        network["multus"]["networkName"] = "blue"  # required, and not read
    if kind is MIGRATIONS:
        read["spec"]["receive"] = {"migrationID": "one"}  # the same
    stored = crds.create(api, merged(VALID[kind.kind], read))
    assert msgspec.convert(stored, kind.struct) == msgspec.convert({"metadata": stored["metadata"], **read}, kind.struct)


def test_what_the_tests_write_is_valid(api: ApiServer) -> None:
    for binding in kubevirt.BINDINGS:
        instance = crds.create(api, kubevirt.instance(binding.lower(), "default", binding, "02:00:00:aa:bb:cc"))
    job = crds.create(api, kubevirt.migration("job", "default", instance["metadata"]["name"]))
    source, target = kubevirt.launcher("source", "n1", instance), kubevirt.launcher("target", "n2", instance, job)
    migration = (kubevirt.handed_over(job, source, target), kubevirt.guest_resumed(), kubevirt.completed("n2"), kubevirt.failed())
    for status in (kubevirt.running_on("n1"), *migration):
        instance = crds.report(api, instance, status)
    assert instance["status"]["migrationState"]["failed"]
    with pytest.raises(HTTPError) as refused:
        crds.report(api, instance, {"migrationState": {"migrationUID": "as in Go"}})
    assert b"unknown field" in refused.value.read()


def test_the_machines_of_the_manual_are_valid(api: ApiServer) -> None:
    page = PAGE.read_text()
    machine, _external, public, more_interfaces = re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)
    [server] = (obj for obj in yaml.safe_load_all(public) if obj["kind"] == "VirtualMachine")
    assert crds.create(api, server)["spec"] == server["spec"]
    [managed_tap] = map(yaml.safe_load, re.findall(r"`(\{name: default, binding: .*?)`", page))
    with_tap = {"spec": {"template": {"spec": {"domain": {"devices": {"interfaces": [managed_tap]}}}}}}
    for number, change in enumerate(({}, yaml.safe_load(more_interfaces), with_tap)):
        manifest: Manifest = merged(merged(yaml.safe_load(machine), change), {"metadata": {"name": f"manual-{number}"}})
        assert crds.create(api, manifest)["spec"] == manifest["spec"]
