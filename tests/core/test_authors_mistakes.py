"""What the author of a plugin hears of a mistake, and what the kit for tests offers."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest
from pluggy import PluginValidationError

from ovnloom.core.base.errors import ConfigError
from ovnloom.sdk import NAMESPACES, PODS, SERVICES, SUBNETS, Fields, Kind, Object, Plugin, Pod, View, hookimpl
from ovnloom.sdk.kubernetes import ApiError, Cache, Client, Reflector
from ovnloom.sdk.testing import FakeCluster, cluster_with, pod

SERVICE = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {clusterIP: 10.96.0.5, ports: [{port: 80, targetPort: http}]}}"


def plugin(**hooks: Any) -> type[Plugin]:
    hooks.setdefault("resource_kinds", lambda self: [PODS])
    return type("Mine", (Plugin,), {name: hookimpl(function) for name, function in hooks.items()})


async def waiting(self: Plugin) -> None:
    pass


@pytest.mark.parametrize(
    ("hook", "function", "message"),
    [
        ("validate", lambda self: True, "validate returned True: yield its results, or return a list of them"),
        ("validate", lambda self: [7], "validate returned 7, which is not a message (str)"),
        ("address_request", lambda self: ["web"], "address_request returned 'web', which is not an AddressRequest"),
        ("address_candidates", lambda self: [SUBNETS.struct()], "which is not the name of a Subnet or an AddressLease"),
        ("desired_state", waiting, "desired_state must not be async: write def, and wait in a worker"),
    ],
)
def test_a_wrong_answer_is_a_failure_of_its_plugin(hook: str, function: Any, message: str) -> None:
    cluster = cluster_with(plugin(**{hook: function}))
    cluster.apply(pod("web"))
    assert any(failure.message.startswith("plugin mine failed") and message in failure.message for failure in cluster.failures)


def test_a_wrong_status_leaves_that_of_other_plugins() -> None:
    cluster = cluster_with(plugin(resource_kinds=lambda self: [SUBNETS], status=lambda self: ["ready"]))
    assert b"v4availableIPs" in bytes(cluster.get(SUBNETS, "ovn-default").status)


@pytest.mark.parametrize(("kinds", "message"), [(PODS, "one Kind: yield it, or return a list"), ([Pod], "not a Kind, such as PODS")])
def test_wrong_kinds(kinds: Any, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        FakeCluster(plugin(resource_kinds=lambda self: kinds))


@pytest.mark.parametrize(
    ("hooks", "message"),
    [
        ({"desired_states": lambda self: ()}, "mine: there is no hook desired_states; did you mean desired_state?"),
        ({"desired_state": lambda self, obj, database: ()}, "mine: desired_state has no parameter database; it has obj, view"),
    ],
)
def test_a_wrong_signature(hooks: dict[str, Any], message: str) -> None:
    with pytest.raises(PluginValidationError) as raised:
        FakeCluster(plugin(**hooks))
    assert str(raised.value) == message


def test_requires_without_its_comma() -> None:
    with pytest.raises(ConfigError, match=r'requires is a string, not a tuple; write requires = \("subnet",\)'):
        FakeCluster(type("Mine", (Plugin,), {"requires": "subnet"}))


def test_a_node_knows_only_the_kinds_that_are_listed() -> None:
    class Forgetful(Plugin):
        @hookimpl
        def node_state(self, view: View) -> tuple[()]:
            view.list(NAMESPACES)
            return ()

    with pytest.raises(KeyError, match=r"nobody watches namespaces: .* `node_kinds`"):
        cluster_with().node_state(Forgetful)


class GuessedSpec(Fields):
    cluster_ip: str = ""


class Guessed(Object):
    spec: GuessedSpec = GuessedSpec()


def test_a_field_with_other_capitals() -> None:
    kind = Kind("", "v1", "services", "Service", Guessed)
    cluster = cluster_with(plugin(resource_kinds=lambda self: [kind]))
    with pytest.warns(UserWarning, match=r'GuessedSpec.cluster_ip reads clusterIp, but the manifest has clusterIP: .*name="clusterIP"'):
        cluster.apply(SERVICE)
    assert cluster.get(kind, "web", "default").spec == GuessedSpec()  # as the plugin sees it


def test_services_are_in_the_sdk() -> None:
    cluster = cluster_with(
        plugin(resource_kinds=lambda self: [SERVICES], explain=lambda self, obj: [f"{obj.spec.cluster_ip} {obj.spec.ports[0].target_port}"])
    )
    cluster.apply(SERVICE)
    assert "10.96.0.5 http" in cluster.ask("explain", SERVICES, "web", "default")


async def names_of_pods(namespace: str) -> list[str]:
    async with Client.load() as client:
        pods = Cache(PODS)
        await Reflector(client, pods, namespace=namespace).refresh()
        return sorted(listed.metadata.name for listed in pods.all())


def test_a_command_reads_the_test_cluster() -> None:
    def show(namespace: str = "") -> None:
        print(*asyncio.run(names_of_pods(namespace)))

    lister = plugin(commands=lambda self: {"list": show})
    cluster = cluster_with(lister)
    cluster.apply(pod("web"), pod("db", "shop"))
    assert cluster.run_command(lister, "list") == "db web\n"
    assert cluster.run_command(lister, "list", "--namespace=shop") == "db\n"


def test_single_requests_of_a_command() -> None:
    async def request(method: str, path: str) -> None:
        async with Client.load() as client:
            print(json.loads(await client.request(method, path))["metadata"]["name"])

    def ask(method: str, path: str) -> None:
        asyncio.run(request(method, path))

    asker = plugin(commands=lambda self: [ask])
    cluster = cluster_with(asker)
    cluster.apply(pod("web"))
    assert cluster.run_command(asker, "GET", PODS.path("default", "web")) == "web\n"
    assert cluster.run_command(asker, "GET", SUBNETS.path(name="join")) == "join\n"
    for method, path, message in (
        ("GET", PODS.path("shop", "web"), "the test cluster has no /api/v1/namespaces/shop/pods/web"),
        ("GET", f"{PODS.path()}?labelSelector=app", "does not serve selectors"),
        ("DELETE", PODS.path("default", "web"), "can only read"),
    ):
        with pytest.raises(ApiError, match=message):
            cluster.run_command(asker, method, path)
