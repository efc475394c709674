"""A real API server with the CRDs and the webhook as the chart has them: what it refuses, and that stored objects stay writable."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Iterator
from typing import Any
from urllib.error import HTTPError

import pytest

from ovnloom.core.process import admission
from ovnloom.core.process.admission import Listener
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sandbox.ready import until
from ovnloom.sdk.testing import FakeCluster
from tests.functional.apiserver import ApiServer, crds, running
from tests.functional.kube.test_admission import CONFIGURATIONS, configuration, listener, url
from tests.packaging.chart import find, render

__all__ = ["listener"]

pytestmark = [pytest.mark.kube, pytest.mark.on_demand]

Json = dict[str, Any]
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
OBJECTS = "/apis/kubeovn.io/v1"
MERGE = "application/merge-patch+json"

# Objects with words that no rule knows, and what makes them right.
WRONG: dict[str, tuple[str, Json, Json]] = {
    "subnets": ("Subnet", {"cidrBlock": "10.1.0.0/24", "gatewayType": "x", "protocol": "ipv4"}, {"gatewayType": "", "protocol": "IPv4"}),
    "vpcs": ("Vpc", {"policyRoutes": [{"action": "x", "priority": 5, "match": "ip"}]}, {"policyRoutes": []}),
    "switch-lb-rules": (
        "SwitchLBRule",
        {
            "vip": "10.0.0.5",
            "selector": ["a:b"],
            "ports": [{"name": "a", "port": 1, "targetPort": 1, "protocol": "TCP"}],
            "sessionAffinity": "x",
        },
        {"sessionAffinity": "None"},
    ),
    "security-groups": ("SecurityGroup", {"tier": 0, "ingressRules": [{"ipVersion": "4", "priority": 1}]}, {"ingressRules": []}),
}


def without_rules(schema: Any) -> Any:
    """As before there were any."""
    if isinstance(schema, dict):
        return {key: without_rules(value) for key, value in schema.items() if key not in ("x-kubernetes-validations", "maxLength")}
    return [without_rules(one) for one in schema] if isinstance(schema, list) else schema


def manifest(kind: str, name: str, spec: Json) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def refusal(act: Callable[[], object]) -> str:
    """The message of the API server, ``""`` if it does not refuse."""
    text = refusal_text(act)
    return str(json.loads(text)["message"]) if text else ""


def refusal_text(act: Callable[[], object]) -> str:
    try:
        act()
    except HTTPError as error:
        return error.read().decode()
    return ""


def await_kind(server: ApiServer, plural: str) -> None:
    until(lambda: not refusal_text(lambda: server.request("GET", f"{OBJECTS}/{plural}")), f"{plural} are served", 60)


def await_rules(server: ApiServer, plural: str) -> None:
    kind, spec, _ = WRONG[plural]
    create = f"{OBJECTS}/{plural}?dryRun=All"
    until(lambda: bool(refusal(lambda: server.request("POST", create, manifest(kind, "new", spec)))), f"{plural} have rules", 60)


@pytest.fixture(scope="module")
def api() -> Iterator[ApiServer]:
    """With an object ``old`` of each kind that was stored before there were rules, and breaks them."""
    for server in running():
        for crd in crds():
            server.request("POST", CRDS, without_rules(crd))
        for plural, (kind, spec, _) in WRONG.items():
            await_kind(server, plural)
            server.request("POST", f"{OBJECTS}/{plural}", manifest(kind, "old", spec))
        for crd in crds():
            server.request("PATCH", f"{CRDS}/{crd['metadata']['name']}", {"spec": crd["spec"]}, content_type=MERGE)
        for plural in WRONG:
            await_rules(server, plural)
        yield server


@pytest.mark.parametrize("plural", WRONG)
def test_a_rule_of_a_kind_says_what_validate_says(api: ApiServer, plural: str) -> None:
    kind, spec, right = WRONG[plural]
    refused = refusal(lambda: api.request("POST", f"{OBJECTS}/{plural}", manifest(kind, "new", spec)))
    world = FakeCluster(VpcPlugin, SubnetPlugin, ServicePlugin, AclPlugin)
    world.settle()
    messages = [one.split(": ", 2)[2] for one in world.refused(manifest(kind, "new", spec)) if "'" in one]
    told = [message for message in messages if message in refused]
    assert told and refused.count("Invalid value") == len(told), (refused, messages)
    assert not refusal(lambda: api.request("POST", f"{OBJECTS}/{plural}?dryRun=All", manifest(kind, "new", spec | right)))


@pytest.mark.parametrize("plural", WRONG)
def test_what_was_stored_before_the_rules_stays_writable(api: ApiServer, plural: str) -> None:
    path, (_, spec, right) = f"{OBJECTS}/{plural}/old", WRONG[plural]
    field = next(iter(right))
    changes: tuple[tuple[str, Json], ...] = (
        (path, {"metadata": {"labels": {"a": "b"}, "finalizers": ["kubeovn.io/kube-ovn-controller"]}}),
        (f"{path}/status", {"status": {"conditions": []}}),
        (path, {"metadata": {"finalizers": None}}),
    )
    for where, change in changes:
        assert not refusal(lambda where=where, change=change: api.request("PATCH", where, change, content_type=MERGE))  # type: ignore[misc]
    other = json.loads(json.dumps(spec[field]).replace('"x"', '"y"').replace('"4"', '"y"'))
    assert "Invalid value" in refusal(lambda: api.request("PATCH", path, {"spec": {field: other}}, content_type=MERGE))
    assert not refusal(lambda: api.request("PATCH", path, {"spec": right}, content_type=MERGE))


async def test_the_webhook_refuses_changes_and_deletions(api: ApiServer, listener: Listener) -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin)
    world.apply(manifest("Vpc", "blue", {}))
    world.settle()

    def refusing(body: bytes) -> bytes:
        return admission.answer(body, world.kinds.values(), world.plugins, world.engine.rendering.view(), refuse=True)

    def ask(verb: str, path: str, body: Json | None = None, content_type: str = MERGE) -> str:
        return refusal(lambda: api.request(verb, f"{OBJECTS}/{path}", body, content_type=content_type))

    content = configuration(listener)
    [webhook] = find(render(), "ValidatingWebhookConfiguration", "kube-ovn-webhook")["webhooks"]
    content["webhooks"][0] |= {"rules": webhook["rules"], "name": "refusals.ovnloom.io"}
    content["webhooks"][0]["clientConfig"]["url"] = url(listener, "validating")
    used = manifest("Subnet", "used", {"cidrBlock": "10.5.0.0/24", "gateway": "10.5.0.1"})
    await asyncio.to_thread(ask, "POST", "subnets", used, "application/json")
    await asyncio.to_thread(ask, "PATCH", "subnets/used/status", {"status": {"v4usingIPs": 3}})
    await asyncio.to_thread(api.request, "POST", CONFIGURATIONS, content)
    try:
        async with admission.serving(listener, refusing, refusing):
            outside = manifest("Subnet", "new", {"cidrBlock": "10.6.0.0/24", "gateway": "10.7.0.1"})
            create = "subnets?dryRun=All"
            await asyncio.to_thread(
                until, lambda: "10.7.0.1 is not in" in ask("POST", create, outside, "application/json"), "the webhook", 60
            )
            for message, request in {
                "metadata.name: blue is the name of a Vpc": ("POST", create, manifest("Subnet", "blue", {"cidrBlock": "10.6.0.0/24"})),
                "spec.gateway: pods that run send to 10.5.0.1": ("PATCH", "subnets/used", {"spec": {"gateway": "10.5.0.9"}}),
                "addresses of Subnet used are in use (3)": ("DELETE", "subnets/used", None),
                "metadata.name: x is not <pod>.<namespace>": ("POST", "ips", manifest("IP", "x", {"subnet": "none"})),
            }.items():
                kind = MERGE if request[0] == "PATCH" else "application/json"
                assert message in await asyncio.to_thread(ask, *request, kind)
            assert not await asyncio.to_thread(ask, "PATCH", "subnets/used", {"metadata": {"labels": {"a": "b"}}})
        assert not await asyncio.to_thread(ask, "DELETE", "subnets/used"), "nobody answers, so nobody refuses"
    finally:
        await asyncio.to_thread(api.request, "DELETE", f"{CONFIGURATIONS}/ovnloom-test")
