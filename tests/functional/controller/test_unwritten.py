"""What the API server did not take, or did not answer, is not lost."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Any
from urllib.error import HTTPError

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.core.process import publishing
from ovnloom.sdk import PODS, Annotations, Contribution, Kind, Plugin, Pod, hookimpl, key_of
from tests.functional.controller.conftest import Cluster, until

pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]

SUBNETS = "/apis/kubeovn.io/v1/subnets"
POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"
MERGE_PATCH = "application/merge-patch+json"
MARK = "example.com/mark"


class Marked(Plugin):
    """An annotation on each Pod that has a label."""

    name = "marked"

    @hookimpl
    def resource_kinds(self) -> list[Kind[Pod]]:
        return [PODS]

    @hookimpl
    def desired_state(self, obj: Pod) -> Iterator[Contribution]:
        if obj.metadata.labels.get("marked"):
            yield Annotations(key_of(PODS, obj), {MARK: "yes"})


async def test_an_annotation_that_was_being_removed_when_a_term_ended_goes_in_the_next(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def label(path: str, value: str | None) -> None:
        cluster.api.request("PATCH", path, {"metadata": {"labels": {"marked": value}}}, content_type=MERGE_PATCH)

    async with cluster.controller(more=[Marked(None, ClusterConfig())]) as controller:
        path = await asyncio.to_thread(cluster.pod)
        await asyncio.to_thread(label, path, "yes")
        await until(lambda: cluster.annotation(path, MARK) == "yes")
        asked = asyncio.Event()

        async def no_answer(kind: Any, key: Any, body: Any, **more: Any) -> Any:
            if MARK in body.get("metadata", {}).get("annotations", {}):
                asked.set()
            await asyncio.Event().wait()

        with monkeypatch.context() as patched:
            patched.setattr(controller.writer, "patch", no_answer)
            await asyncio.to_thread(label, path, None)
            await asyncio.wait_for(asked.wait(), 60.0)
            await controller._stop_leading()
        assert cluster.annotation(path, MARK) == "yes"
        controller._lead()
        await until(lambda: not cluster.annotation(path, MARK))


def refuse_status(cluster: Cluster, name: str) -> None:
    """A policy of the cluster that lets nobody write the status of Subnet *name*: status 403, as without the right to."""
    rule = {"apiGroups": ["kubeovn.io"], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["subnets/status"]}
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": f"object.metadata.name != '{name}'", "message": "not this one", "reason": "Forbidden"}],
    }
    cluster.make(POLICIES, {"metadata": {"name": "no-status"}, "spec": spec})
    cluster.make(BINDINGS, {"metadata": {"name": "no-status"}, "spec": {"policyName": "no-status", "validationActions": ["Deny"]}})


async def test_an_annotation_that_nobody_may_write_is_told(cluster: Cluster) -> None:
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["pods"]}
    expression = f"!('{MARK}' in object.metadata.?annotations.orValue({{}}))"
    validation = {"expression": expression, "message": "no marks here", "reason": "Forbidden"}
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}
    binding = {"policyName": "no-marks", "validationActions": ["Deny"]}
    path = await asyncio.to_thread(cluster.pod)

    def refused() -> bool:
        try:
            body = {"metadata": {"annotations": {MARK: "no"}}}
            cluster.api.request("PATCH", f"{path}?dryRun=All", body, content_type=MERGE_PATCH)
        except HTTPError as error:
            return error.code == 403
        return False

    await asyncio.to_thread(cluster.make, POLICIES, {"metadata": {"name": "no-marks"}, "spec": spec})
    await asyncio.to_thread(cluster.make, BINDINGS, {"metadata": {"name": "no-marks"}, "spec": binding})
    try:
        await until(refused)  # the API server knows its new policy after a moment
        async with cluster.controller(more=[Marked(None, ClusterConfig())]):
            label = {"metadata": {"labels": {"marked": "yes"}}}
            await asyncio.to_thread(cluster.api.request, "PATCH", path, label, content_type=MERGE_PATCH)
            [event, *_] = await until(lambda: [e for e in cluster.events("NotPublished") if path.endswith(e["involvedObject"]["name"])])
            assert "no marks here" in event["message"]
    finally:
        for kind in (BINDINGS, POLICIES):
            await asyncio.to_thread(cluster.api.request, "DELETE", f"{kind}/no-marks")


async def test_a_status_that_is_refused_is_told_and_tried_again_but_not_for_ever(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(publishing, "AFTER_REFUSALS", (0.5, 1.0, 1.5))
    await asyncio.to_thread(refuse_status, cluster, "mute")
    probe = {"metadata": {"name": "mute"}, "spec": {"cidrBlock": "10.78.0.0/24"}}
    await asyncio.to_thread(cluster.make, SUBNETS, {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", **probe})

    def refused() -> bool:
        try:
            cluster.api.request("PATCH", f"{SUBNETS}/mute/status", {"status": {"v4usingIPs": 0}}, content_type=MERGE_PATCH)
        except OSError:
            return True
        return False

    await until(refused)  # the API server knows its new policy after a moment
    async with cluster.controller() as controller:
        patch, tries = controller.writer.patch, []

        async def counted(kind: Any, key: Any, body: Any, **more: Any) -> Any:
            if key.name == "mute" and more.get("subresource") == "status":
                tries.append(body)
            return await patch(kind, key, body, **more)

        monkeypatch.setattr(controller.writer, "patch", counted)
        [event, *_] = await until(lambda: [e for e in cluster.events("NotPublished") if e["involvedObject"]["name"] == "mute"])
        assert "not this one" in event["message"]
        await until(lambda: len(tries) == 4, what="it tries again, three times")
        await asyncio.sleep(3.0)
        assert len(tries) == 4, "it waits for a change of the object"
        for path in (BINDINGS, POLICIES):
            await asyncio.to_thread(cluster.api.request, "DELETE", f"{path}/no-status")
        await until(lambda: not refused())
        await asyncio.to_thread(
            cluster.api.request, "PATCH", f"{SUBNETS}/mute", {"spec": {"excludeIps": ["10.78.0.9"]}}, content_type=MERGE_PATCH
        )
        await until(lambda: cluster.get(f"{SUBNETS}/mute").get("status", {}).get("conditions"))
        await asyncio.to_thread(cluster.api.request, "DELETE", f"{SUBNETS}/mute")
        await until(lambda: "mute" not in {s["metadata"]["name"] for s in cluster.get(SUBNETS)["items"]})
