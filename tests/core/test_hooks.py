"""What each hook promises to a plugin: when it is called, with what, and what becomes of its answer."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar

import msgspec
import pytest
import structlog
from prometheus_client import CollectorRegistry, Counter, Metric
from prometheus_client.core import GaugeMetricFamily

from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.core.base.errors import Invalid, Warn
from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.desired.host import HostState, Link
from ovnloom.core.desired.values import AddressRequest, Annotations, Contribution, Row, SubnetAddresses
from ovnloom.core.hooks import AgentHooks, hookimpl
from ovnloom.core.kube.kinds import NAMESPACES, NODES, PODS, SUBNETS, Namespace, Node, Subnet
from ovnloom.core.kube.resource import Key, Kind, Metadata, Object, key_of
from ovnloom.core.kube.status import condition
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER, NoSettings, Plugin, PluginSet
from ovnloom.core.process import admission
from ovnloom.core.process.plugin_metrics import PluginMetrics
from ovnloom.core.reading.view import View
from ovnloom.sdk.testing import FakeCluster, cluster_with, node, pod


def namespace(name: str, **labels: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


GOING = {"name": "going", "labels": {"x": "1"}, "finalizers": ["x/y"], "deletionTimestamp": "2026-01-01T00:00:00Z"}


class Watching(Plugin):
    name = "watching"

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [SUBNETS, NAMESPACES]


class Nodes(Plugin):
    name = "nodes"

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [NAMESPACES, NODES]


def test_hook_resource_kinds_is_a_union_in_order() -> None:
    assert list(FakeCluster(Watching, Nodes).kinds) == ["subnets.kubeovn.io", "namespaces", "nodes"]


def test_hook_validate_keeps_the_last_good_state() -> None:
    class Strict(Watching):
        @hookimpl
        def validate(self, obj: Object, view: View) -> Iterable[str]:
            if "bad" in obj.metadata.labels:
                yield "metadata.labels: bad is bad; leave it out"

        @hookimpl
        def desired_state(self, obj: Object) -> Iterable[Contribution]:
            if isinstance(obj, Namespace):
                yield Row("Logical_Switch", {"name": obj.metadata.name, "other_config": dict(obj.metadata.labels)})

    world = FakeCluster(Strict)
    world.apply(namespace("a", kind="good"))
    world.apply(namespace("a", bad="yes"))
    assert world.rows("Logical_Switch")["a"]["other_config"] == {"kind": "good"}
    [failure] = world.failures
    assert (failure.reason, failure.message) == ("Invalid", "metadata.labels: bad is bad; leave it out")


class Pooled(Watching):
    """Namespaces that want an address of the pool p; the one called greedy says why not."""

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        if not isinstance(obj, Namespace):
            return None
        if obj.metadata.name == "greedy":
            raise Invalid("it wants too much", reason="Greedy")
        return (AddressRequest(obj.metadata.name, ("p",)),)

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Subnet):
            yield SubnetAddresses("p", "10.0.0.0/30", "10.0.0.1")
        elif lease := view.lease(obj.metadata.name):
            yield Annotations(Key("namespaces", "", obj.metadata.name), {"example/address": lease.text})


class Deaf(Watching):
    """Needs no addresses."""

    name = "deaf"

    @hookimpl
    def address_request(self, obj: Object) -> Sequence[AddressRequest] | None:
        return ()


def test_hook_address_request() -> None:
    world = FakeCluster(Pooled, Deaf)
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "p"}, "spec": {}})
    world.apply(namespace("a"), namespace("greedy"))
    assert world.get(NAMESPACES, "a").metadata.annotations == {"example/address": "10.0.0.2"}
    assert [(f.reason, f.message) for f in world.failures] == [("Greedy", "it wants too much")]
    assert not world.get(NAMESPACES, "greedy").metadata.annotations


class SecondAddress(Plugin):
    """Gives each pod a second address, for a port that its annotation ``port`` names. It fails if that is ``bug``."""

    name = "second"

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [PODS]

    @hookimpl
    def address_request(self, obj: Object) -> Sequence[AddressRequest] | None:
        port = obj.metadata.annotations.get("port", "")
        if port == "bug":
            raise ZeroDivisionError
        return [AddressRequest(port, ("ovn-default",), optional=True)] if port else None

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if lease := view.lease(obj.metadata.annotations.get("port", "")):
            yield Annotations(Key("pods", "default", obj.metadata.name), {"second": lease.text})


@pytest.mark.parametrize("first", ["subnet", "second"])
def test_hook_address_request_counts_all_answers(first: str) -> None:
    built_in = load(CONTROLLER, Config()).plugins
    cluster = FakeCluster(*([*built_in, SecondAddress] if first == "subnet" else [SecondAddress, *built_in]))
    cluster.apply(node(), pod("web", annotations={"port": "second-web"}))
    annotations = cluster.get(PODS, "web", "default").metadata.annotations
    assert {annotations["second"], annotations["ovn.kubernetes.io/ip_address"]} == {"10.16.0.2", "10.16.0.3"}
    cluster.apply(pod("web", annotations={"port": "bug"}))
    assert [failure.reason for failure in cluster.failures] == ["PluginFailed"]
    assert cluster.engine.ipam.count("ovn-default") == 2, "what its plugin wants is not known: it keeps its addresses"
    cluster.apply(pod("db", annotations={"port": "db.default"}))
    other = "second" if first == "subnet" else "subnet"
    message = f"port db.default is wanted by plugin {other} too, but belongs to plugin {first}, which keeps it"
    assert cluster.failures[-1].message == message and cluster.failures[-1].key.name == "db"
    cluster.delete(PODS, "web", "default")
    assert cluster.engine.ipam.count("ovn-default") == 1


def subnet(name: str, block: str) -> dict[str, Any]:
    spec = {"cidrBlock": block, "namespaces": ["shop"]}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}


class Choosing(Plugin):
    """Leaves a pod the Subnets that its annotation names, in that order."""

    name = "choosing"
    asked: ClassVar[list[tuple[str, ...]]] = []

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [PODS]

    @hookimpl
    def address_candidates(self, obj: Object, subnets: Sequence[str]) -> Sequence[str] | None:
        self.asked.append(tuple(subnets))
        wanted = obj.metadata.annotations.get("example/subnets")
        return None if wanted is None else [name for name in wanted.split(",") if name in subnets]


class Later(Choosing):
    name = "later"
    asked: ClassVar[list[tuple[str, ...]]] = []


def test_hook_address_candidates_narrows_and_orders_the_subnets() -> None:
    cluster = cluster_with(Choosing, Later)
    cluster.apply(subnet("a", "10.1.0.0/30"), subnet("b", "10.2.0.0/30"), subnet("c", "10.3.0.0/30"))  # one address each

    def given(name: str, **notes: str) -> str:
        cluster.apply(pod(name, "shop", annotations={f"example/{key}": value for key, value in notes.items()}))
        return str(cluster.get(PODS, name, "shop").metadata.annotations.get("ovn.kubernetes.io/logical_switch", ""))

    Later.asked.clear()
    assert given("one", subnets="c,b") == "c"
    assert Later.asked == [("c", "b")]  # what the plugin before it left
    assert given("two", subnets="c,b") == "b"  # the next when one is full
    assert given("three", subnets="c") == "" and "has no free IPv4 address" in cluster.failures[-1].message
    assert given("four", subnets="elsewhere") == ""
    assert cluster.failures[-1].message.startswith("plugin choosing leaves none of the Subnets a, b, c for it")
    assert given("five") == "a"
    Choosing.asked.clear()
    assert cluster.restarted().get(PODS, "one", "shop").metadata.annotations["ovn.kubernetes.io/logical_switch"] == "c"
    assert ("c",) not in Choosing.asked  # who has an address keeps it


def test_a_plugin_that_fails_to_choose_gives_no_address_away() -> None:
    class Failing(Choosing):
        @hookimpl
        def address_candidates(self, obj: Object, subnets: Sequence[str]) -> Sequence[str] | None:
            raise ZeroDivisionError

    cluster = cluster_with(Failing)
    cluster.apply(subnet("a", "10.1.0.0/24"), pod("web", "shop"))
    assert not cluster.rows("Logical_Switch_Port").keys() & {"web.shop"}
    assert "plugin choosing failed: ZeroDivisionError" in cluster.failures[-1].message


def test_hook_desired_state_is_called_again_when_what_it_read_changes() -> None:
    class Reader(Watching):
        @hookimpl
        def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
            if obj.metadata.name == "reader" and (other := view.get(NAMESPACES, "other")):
                yield Row("Logical_Switch", {"name": other.metadata.labels.get("switch", "none")})

    world = FakeCluster(Reader)
    world.apply(namespace("reader"))
    assert not world.rows("Logical_Switch")
    world.apply(namespace("other", switch="one"))
    assert set(world.rows("Logical_Switch")) == {"one"}
    world.apply(namespace("other", switch="two"))
    assert set(world.rows("Logical_Switch")) == {"two"}
    world.delete(NAMESPACES, "other")
    assert not world.rows("Logical_Switch")  # left out: deleted


def test_hook_status_is_written_when_it_differs() -> None:
    class Telling(Watching):
        @hookimpl
        def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
            if not isinstance(obj, Subnet):
                return None
            return {"conditions": [condition("Ready", not list(view.errors_of(key_of(SUBNETS, obj))), "Fine")]}

    world = FakeCluster(Telling)
    subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "p"}, "spec": {}}
    world.apply(subnet)
    [write] = [w for w in world.writes if w.verb == "status"]
    [said] = write.body["status"]["conditions"]
    assert (said["type"], said["status"], said["lastTransitionTime"]) == ("Ready", "True", "2026-01-01T00:00:00Z")
    world.apply(subnet)
    assert len([w for w in world.writes if w.verb == "status"]) == 1


def test_hook_explain_is_asked_with_everything_in_view() -> None:
    class Knowing(Watching):
        @hookimpl
        def explain(self, obj: Object, view: View) -> Iterable[str]:
            yield f"is one of {len(list(view.list(NAMESPACES)))}"

    world = FakeCluster(Knowing)
    world.apply(namespace("a"), namespace("b"))
    asked = world.plugins.fan_out("explain", obj=world.get(NAMESPACES, "a"), view=View(world.caches))
    assert [outcome.result for outcome in asked] == [("is one of 2",)]


def review(world: FakeCluster, obj: object, group: str = "", kind: str = "Namespace") -> dict[str, Any]:
    request = {"uid": "u", "kind": {"group": group, "version": "v1", "kind": kind}, "object": obj, "operation": "CREATE"}
    body = msgspec.json.encode({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request})
    answered = msgspec.json.decode(admission.answer(body, world.kinds.values(), world.plugins, View(world.caches)))
    assert (answered["apiVersion"], answered["kind"]) == ("admission.k8s.io/v1", "AdmissionReview")
    response: dict[str, Any] = answered["response"]
    assert (response["uid"], response["allowed"]) == ("u", True)
    return response


def test_hook_admission_warnings_are_about_what_is_valid_and_never_refuses() -> None:
    class Warning_(Watching):
        @hookimpl
        def validate(self, obj: Object, view: View) -> Iterable[str]:
            if "bad" in obj.metadata.labels:
                yield "metadata.labels: bad is bad; leave it out"

        @hookimpl
        def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
            assert "bad" not in obj.metadata.labels
            yield f"{obj.metadata.name} is dear" + "!" * 300

    class Broken(Plugin):
        name = "broken"

        @hookimpl
        def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
            raise ZeroDivisionError

    world = FakeCluster(Broken, Warning_)
    [warning] = review(world, namespace("a"))["warnings"]
    assert warning.startswith("watching: a is dear!") and len(warning) < 256
    assert review(world, namespace("a", bad="yes"))["warnings"] == ["watching: metadata.labels: bad is bad; leave it out"]
    [warning] = review(world, {"metadata": {"name": 7}})["warnings"]
    assert warning.startswith("not understood, and so ignored: Expected `str`")
    assert review(world, None)["warnings"] == []
    assert review(world, namespace("a"), "apps", "Deployment")["warnings"] == []


class Careful(Watching):
    """No label of a Namespace goes, and none with a label is deleted."""

    @hookimpl
    def validate(self, obj: Object) -> Iterable[str]:
        if "bad" in obj.metadata.labels:
            yield "metadata.labels: bad is bad; leave it out"

    @hookimpl
    def validate_change(self, obj: Object, old: Object | None) -> Iterable[str]:
        if old is None and obj.metadata.name == "taken":
            yield "metadata.name: is taken; choose another"
        if lost := sorted((old.metadata.labels if old else {}).keys() - obj.metadata.labels.keys()):
            yield f"metadata.labels: {lost[0]} must stay"
        yield Warn("think twice")

    @hookimpl
    def validate_deletion(self, obj: Object) -> Iterable[str]:
        if obj.metadata.labels:
            yield "has labels; remove them first"


def test_hook_validate_change_is_asked_with_what_was_there_before() -> None:
    world = FakeCluster(Careful)
    assert world.refused(namespace("taken")) == ["watching: metadata.name: is taken; choose another"]
    assert world.refused(namespace("a", bad="yes")) == ["watching: metadata.labels: bad is bad; leave it out"]
    world.apply(namespace("taken", x="1", y="1"))  # what is stored counts: the controller does not ask this hook
    assert not world.failures
    assert world.refused(namespace("taken", z="1")) == []
    assert world.refused(namespace("taken", x=None)) == ["watching: metadata.labels: x must stay"]  # type: ignore[arg-type]
    world.apply(namespace("taken", bad="yes"))
    assert world.refused(namespace("taken", z="1")) == []
    assert world.refused(namespace("taken", x=None)) == ["watching: metadata.labels: x must stay"]  # type: ignore[arg-type]


def test_hook_validate_deletion_is_asked_once() -> None:
    world = FakeCluster(Careful)
    world.apply(namespace("a"), namespace("b", x="1"), namespace("going", x="1") | {"metadata": GOING})
    assert world.refused_deletion(NAMESPACES, "a") == []
    assert world.refused_deletion(NAMESPACES, "b") == ["watching: has labels; remove them first"]
    assert world.refused_deletion(NAMESPACES, "going") == []


def test_hook_node_state_of_each_plugin_in_isolation() -> None:
    class Good(Plugin):
        name = "good"

        @hookimpl
        def node_state(self, node: Node) -> Iterable[HostState]:
            yield Link(node.metadata.name)

    class Bad(Plugin):
        name = "bad"

        @hookimpl
        def node_state(self, node: Node, view: View) -> Iterable[HostState]:
            yield Link("half")
            raise ZeroDivisionError

    plugins = PluginSet([kind(NoSettings(), ClusterConfig()) for kind in (Bad, Good)], AgentHooks)
    outcomes = list(plugins.fan_out("node_state", node=Node(metadata=Metadata(name="n1")), view=View({})))
    assert [(o.plugin.name, o.result, type(o.error)) for o in outcomes] == [
        ("bad", None, ZeroDivisionError),
        ("good", (Link("n1"),), type(None)),
    ]


def test_hook_explain_may_look_at_everything_and_fails_alone() -> None:
    class Counting(Watching):
        name = "counting"

        @hookimpl
        def explain(self, obj: Object, view: View) -> Iterable[str]:
            yield f"one of {len(list(view.list(NAMESPACES)))} namespaces"

    class Failing(Watching):
        name = "failing"

        @hookimpl
        def explain(self, obj: Object) -> Iterable[str]:
            raise KeyError("x")

    world = FakeCluster(Failing, Counting)
    world.apply(namespace("a"), namespace("b"))
    said = DryRunResult(world, known=True).of(Key("namespaces", "", "a"))
    assert said.facts == (("failing", "cannot explain it: KeyError: 'x'"), ("counting", "one of 2 namespaces"))


def test_hook_metrics_are_told_under_the_name_of_their_plugin() -> None:
    class Counting(Watching):
        name = "rate-limit"
        asked = Counter("ovnloom_rate_limit_asked", "Questions.", registry=None)

        @hookimpl
        def metrics(self, view: View) -> Iterable[Metric]:
            yield GaugeMetricFamily("ovnloom_rate_limit_namespaces", "Namespaces.", value=len(list(view.list(NAMESPACES))))
            yield from self.asked.collect()
            yield GaugeMetricFamily("ovnloom_objects_failing", "Somebody else's.", value=1)

    class Failing(Watching):
        name = "failing"

        @hookimpl
        def metrics(self) -> Iterable[Metric]:
            raise ZeroDivisionError

    class Unwritable(Watching):
        name = "unwritable"

        @hookimpl
        def metrics(self) -> Iterable[Metric]:
            return [GaugeMetricFamily("ovnloom_unwritable_size", "No number.", value="much")]  # type: ignore[arg-type]

    class Twin(Watching):
        """Its name is the beginning of another's."""

        name = "rate"

        @hookimpl
        def metrics(self) -> Iterable[Metric]:
            yield GaugeMetricFamily("ovnloom_rate_limit_namespaces", "Taken.", value=7)
            yield GaugeMetricFamily("rate_known", "A name that dashboards know.", value=8)

    world = FakeCluster(Failing, Unwritable, Counting, Twin)
    world.apply(namespace("a"), namespace("b"))
    Counting.asked.inc()
    metrics = PluginMetrics(world.plugins, world.engine.rendering.view, CollectorRegistry())
    with structlog.testing.capture_logs() as logs:
        text = b"".join(asyncio.run(metrics.text())).decode()
        assert b"".join(asyncio.run(metrics.text())).decode() == text
    values = [line for line in text.splitlines() if not line.startswith("#") and "_created" not in line]
    assert values == ["ovnloom_rate_limit_namespaces 2.0", "ovnloom_rate_limit_asked_total 1.0", "rate_known 8.0"]
    told = [(log["plugin"], log["metric"], log["reason"].partition(":")[0]) for log in logs]
    assert sorted(told) == [  # each once, though the page was read twice
        ("failing", "", "it failed"),
        ("rate", "ovnloom_rate_limit_namespaces", "somebody else has a metric of that name"),
        ("rate-limit", "ovnloom_objects_failing", "its name must begin with ovnloom_rate_limit_"),
        ("unwritable", "", "they cannot be written"),
    ]
