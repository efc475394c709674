"""A real API server asks for warnings, shows them, and goes on without an answer."""

from __future__ import annotations

import asyncio
import base64
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pytest
import yaml

from ovnloom.core.config import ClusterConfig
from ovnloom.core.process import admission
from ovnloom.core.process.admission import Listener
from ovnloom.core.reading.view import View
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.settings import AclConfig
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import PODS, Kind, Plugin, Pod, hookimpl
from ovnloom.sdk.testing import FakeCluster, pod
from tests.functional.apiserver import ApiServer
from tests.functional.ports import free_port
from tests.packaging.chart import find, render
from tests.plugins.acl.words import network_policy, node

pytestmark = [pytest.mark.kube, pytest.mark.on_demand]

KINDS = Path(__file__).parents[3] / "plugins/acl/admission.yaml"
CONFIGURATIONS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"


@pytest.fixture
def listener(tmp_path: Path) -> Listener:
    paths = {name: str(tmp_path / name) for name in ("tls.crt", "tls.key")}
    words = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=x", "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run([*words, "-keyout", paths["tls.key"], "-out", paths["tls.crt"]], check=True, capture_output=True)
    return Listener(free_port(), paths["tls.crt"], paths["tls.key"], ("127.0.0.1",), private=True)


def url(listener: Listener, path: str) -> str:
    return f"https://127.0.0.1:{listener.port}/{path}/{admission.private_path(Path(listener.key).read_bytes())}"


def configuration(listener: Listener) -> dict[str, Any]:
    authority = base64.b64encode(Path(listener.certificate).read_bytes()).decode()
    webhook = {
        "name": "warnings.ovnloom.io",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {"url": url(listener, "admission"), "caBundle": authority},
        "failurePolicy": "Ignore",
        "timeoutSeconds": 30,
        "sideEffects": "None",
        "rules": [{**rule, "operations": ["CREATE", "UPDATE"]} for rule in yaml.safe_load(KINDS.read_text())],
    }
    return {"metadata": {"name": "ovnloom-test"}, "webhooks": [webhook]}


async def test_who_creates_a_dear_policy_sees_a_warning(apiserver: ApiServer, namespace: str, listener: Listener) -> None:
    acl = AclPlugin(AclConfig.model_validate({"warnFlows": 11}), ClusterConfig())
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, acl)
    world.apply(node("n1", "192.168.0.2"), *(pod(f"p{n}", namespace) for n in range(3)))

    def answered(body: bytes) -> bytes:
        return admission.answer(body, world.kinds.values(), world.plugins, View(world.caches, sets=world.engine.sets))

    async def created(name: str) -> list[str]:
        path = f"/apis/networking.k8s.io/v1/namespaces/{namespace}/networkpolicies"
        return await asyncio.to_thread(apiserver.warnings, "POST", path, network_policy(name, namespace))

    await asyncio.to_thread(apiserver.request, "POST", CONFIGURATIONS, configuration(listener))
    try:
        async with admission.serving(listener, answered):
            warned: list[str] = []
            for attempt in range(600):  # the API server takes a moment to know of its webhooks
                if warned := await created(f"dear-{attempt}"):
                    break
                await asyncio.sleep(0.1)
            assert warned == ["acl: costs about 12 flows on node n1, which has 3 of its pods (limit 11): name fewer peers or ports"]
        assert await created("unanswered") == []
    finally:
        await asyncio.to_thread(apiserver.request, "DELETE", f"{CONFIGURATIONS}/ovnloom-test")


class Marks(Plugin):
    """Of a package, with an annotation of its own."""

    name = "marks"

    @hookimpl
    def resource_kinds(self) -> list[Kind[Pod]]:
        return [PODS]

    @hookimpl
    def validate(self, obj: Pod) -> Iterator[str]:
        if obj.metadata.annotations.get("example.com/mark") == "wrong":
            yield "annotation example.com/mark: there is no such mark"


async def test_only_pods_with_an_annotation_of_ours_are_asked_about(apiserver: ApiServer, namespace: str, listener: Listener) -> None:
    """Or of a plugin whose domain the chart knows. And where the administrator wants it, what will never be served is refused."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, Marks)
    world.settle()
    asked: list[bytes] = []

    def refusing(body: bytes) -> bytes:
        asked.append(body)
        return admission.answer(body, world.kinds.values(), world.plugins, View(world.caches, world.engine.ipam), refuse=True)

    def manifest(kind: str, name: str, notes: dict[str, str]) -> dict[str, Any]:
        made = {"metadata": {"annotations": notes, "labels": {"app": "x"}}, "spec": {"containers": [{"name": "c", "image": "x"}]}}
        if kind == "Pod":
            return {"apiVersion": "v1", "kind": kind, **made, "metadata": {**made["metadata"], "name": name}}
        selector = {"matchLabels": {"app": "x"}}
        if kind == "CronJob":
            jobs = {"spec": {"template": {**made, "spec": {**made["spec"], "restartPolicy": "Never"}}}}
            return {"apiVersion": "batch/v1", "kind": kind, "metadata": {"name": name}, "spec": {"schedule": "@daily", "jobTemplate": jobs}}
        return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": {"selector": selector, "template": made}}

    paths = {
        "Pod": f"/api/v1/namespaces/{namespace}/pods",
        "Deployment": f"/apis/apps/v1/namespaces/{namespace}/deployments",
        "CronJob": f"/apis/batch/v1/namespaces/{namespace}/cronjobs",
    }

    async def created(kind: str, name: str, notes: dict[str, str]) -> list[str]:
        return await asyncio.to_thread(apiserver.warnings, "POST", paths[kind], manifest(kind, name, notes))

    async def changed(path: str, part: str, key: str, value: str) -> None:
        stored = json.loads(await asyncio.to_thread(apiserver.request, "GET", path))
        stored["metadata"][part][key] = value
        await asyncio.to_thread(apiserver.request, "PUT", path, stored)

    content = configuration(listener)
    [webhook] = find(render(annotationDomains=["example.com"]), "ValidatingWebhookConfiguration", "kube-ovn-webhook")["webhooks"]
    content["webhooks"][0] |= {name: webhook[name] for name in ("rules", "matchConditions")}
    content["webhooks"][0]["clientConfig"]["url"] = url(listener, "validating")
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}}
    await asyncio.to_thread(apiserver.request, "POST", f"/api/v1/namespaces/{namespace}/serviceaccounts", account)
    await asyncio.to_thread(apiserver.request, "POST", CONFIGURATIONS, content)
    try:
        async with admission.serving(listener, refusing, refusing):
            for attempt in range(600):  # the API server takes a moment to know of its webhooks
                if await created("Pod", f"slow-{attempt}", {"ovn.kubernetes.io/ingress_rate": "3"}):
                    break
                await asyncio.sleep(0.1)
            assert asked
            asked.clear()
            assert (
                await created("Pod", "plain", {"other.example/a": "b"})
                == await created("Deployment", "plain", {})
                == await created("CronJob", "plain", {})
                == []
            )
            assert not asked
            running = f"{paths['Pod']}/slow-0"
            await changed(running, "labels", "app", "y")
            await changed(f"{running}/status", "annotations", "ovn.kubernetes.io/egress_rate", "5")
            assert not asked, "only another annotation costs a request"
            with pytest.raises(HTTPError) as refused:
                await changed(running, "annotations", "example.com/mark", "wrong")
            assert len(asked) == 1 and "there is no such mark" in refused.value.read().decode()
            services: list[tuple[dict[str, str], dict[str, str], int]] = [
                ({}, {"loadBalancerClass": "example.com/other"}, 0),
                ({}, {"loadBalancerClass": "ovnloom.io/ovn"}, 1),
                ({"ovnloom.io/external-subnet": "wire"}, {}, 1),
            ]
            for notes, spec, requests in services:
                before, metadata = len(asked), {"name": "web", "annotations": notes}
                service = {"metadata": metadata, "spec": {"type": "LoadBalancer", "ports": [{"port": 80}], **spec}}
                await asyncio.to_thread(apiserver.request, "POST", f"/api/v1/namespaces/{namespace}/services?dryRun=All", service)
                assert len(asked) - before == requests, service
            await what_kube_ovns_manual_has_people_write(apiserver, asked)
            for kind in paths:
                with pytest.raises(HTTPError) as refused:
                    await created(kind, "wrong", {"ovn.kubernetes.io/ip_address": "10.10.10.10.10"})
                assert "'10.10.10.10.10' is not an address" in refused.value.read().decode()
                with pytest.raises(HTTPError) as refused:
                    await created(kind, "wrong", {"example.com/mark": "wrong"})
                assert "there is no such mark" in refused.value.read().decode()
    finally:
        await asyncio.to_thread(apiserver.request, "DELETE", f"{CONFIGURATIONS}/ovnloom-test")


async def what_kube_ovns_manual_has_people_write(apiserver: ApiServer, asked: list[bytes]) -> None:
    """ConfigMaps by their names and Nodes by what people change cost a request, others none."""
    maps, nodes = "/api/v1/namespaces/kube-system/configmaps", "/api/v1/nodes"

    async def warned(verb: str, path: str, metadata: dict[str, Any]) -> list[str]:
        return await asyncio.to_thread(apiserver.warnings, verb, path, {"metadata": metadata})

    asked.clear()
    try:
        assert await warned("POST", maps, {"name": "of-others"}) == await warned("POST", nodes, {"name": "noted"}) == []
        assert not asked
        [dns] = await warned("POST", maps, {"name": "vpc-dns-config"})
        assert "vpc-dns-config: is not supported by this version, and ignored; DNS servers of Vpcs need the plugin vpcdns" in dns
        tunnels = {"name": "noted", "annotations": {"ovn.kubernetes.io/tunnel_interfaces": "eth2"}}
        [ignored] = await warned("PUT", f"{nodes}/noted", tunnels)
        assert "ovn.kubernetes.io/tunnel_interface" in ignored.partition("tunnel_interfaces")[2], "it names the right spelling"
        asked.clear()
        assert not await warned("PUT", f"{nodes}/noted", tunnels) and not asked
    finally:
        for path in (f"{maps}/of-others", f"{maps}/vpc-dns-config", f"{nodes}/noted"):
            await asyncio.to_thread(apiserver.request, "DELETE", path)
