"""One object cannot stop the controller: what is ten times as large as usual is within_limit, what is beyond a limit is refused at once.

Work is counted in function calls, not in seconds; memory is capped in a process of its own.
"""

from __future__ import annotations

import re
import resource
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from types import FrameType
from typing import Any

import msgspec
import pytest

from ovnloom.core.base.limits import MAX_CONTRIBUTIONS, MAX_MESSAGES
from ovnloom.core.base.net import address
from ovnloom.core.config import Config
from ovnloom.core.engine import render
from ovnloom.core.kube.kinds import NAMESPACES
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.core.process import admission
from ovnloom.core.reading.view import View
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.balancing import Target, within_limit
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once
from tests.plugins.acl.words import acls, admin_policy, network_policy, node, security_group, subnet
from tests.plugins.limits import all_limits
from tests.thorough import on_demand

PREFIX = "ovn.kubernetes.io/"
MEMORY = 512 << 20  # bytes of address space for the controller's caches, and whatever somebody writes
CALLS = 3_000_000  # of functions, for an object that is served or refused; with 200 pods
PEOPLE = 200  # pods


def labels(number: int) -> dict[str, str]:
    return {f"label{n}": "value" for n in range(number)}


def blocks(number: int) -> list[dict[str, Any]]:
    return [{"ipBlock": {"cidr": f"10.{n >> 8}.{n & 255}.0/24"}} for n in range(number)]


def selecting(number: int, operator: str = "In") -> list[dict[str, Any]]:
    return [{"podSelector": {"matchExpressions": [{"key": "app", "operator": operator, "values": [f"a{n}"]}]}} for n in range(number)]


def ports(number: int) -> list[dict[str, Any]]:
    return [{"name": f"p{n}", "port": n + 1, "targetPort": n + 1, "protocol": "TCP"} for n in range(number)]


def service(number: int, *external: str) -> dict[str, Any]:
    spec = {"clusterIP": "10.96.0.9", "clusterIPs": ["10.96.0.9"], "externalIPs": list(external), "ports": ports(number)}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "big", "namespace": "default"}, "spec": spec}


def endpoints(number: int, served: int = 1) -> dict[str, Any]:
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": "big", "namespace": "default", "labels": {"kubernetes.io/service-name": "big"}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [f"10.99.{n >> 8}.{n & 255}"]} for n in range(number)],
        "ports": [{"name": p["name"], "port": p["port"], "protocol": "TCP"} for p in ports(served)],
    }


def group_rules(number: int) -> list[dict[str, Any]]:
    rule = {"ipVersion": "ipv4", "protocol": "tcp", "remoteType": "address", "policy": "allow", "portRangeMin": 1, "portRangeMax": 9}
    return [{**rule, "priority": n + 1, "remoteAddress": f"10.{n >> 8}.{n & 255}.0/24"} for n in range(number)]


def balanced(**spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "SwitchLBRule", "metadata": {"name": "big"}, "spec": {"vip": "10.1.1.1", **spec}}


def vpc(**spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "big"}, "spec": spec}


def space(number: int) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "labels": labels(number)}}


def addresses(number: int) -> list[str]:
    return [f"10.99.{n >> 8}.{n & 255}" for n in range(number)]


ROUTES = [{"cidr": f"10.{n >> 8}.{n & 255}.0/24", "nextHopIP": "10.0.0.1"} for n in range(20_000)]
DROPS = [
    {"direction": "to-lport", "priority": n % 9000, "match": f"ip4.src == 10.0.{n >> 8}.{n & 255}", "action": "drop"} for n in range(9000)
]

# what people write, ten times
USUAL = {
    "NetworkPolicy": [
        network_policy("big", ingress=[{"from": [*selecting(100), *blocks(300)], "ports": [{"port": n} for n in range(1, 31)]}])
    ],
    "NetworkPolicy with many rules": [network_policy("big", ingress=[{"from": [one], "ports": [{"port": 80}]} for one in blocks(200)])],
    "AdminNetworkPolicy": [admin_policy("big", egress=[{"action": "Deny", "to": [{"networks": [one]}]} for one in ["10.0.0.0/8"] * 90])],
    "Service": [service(100, *addresses(5)), endpoints(200, 100)],
    "EndpointSlice": [service(1), endpoints(5000)],
    "Pod": [
        {
            **pod("big", labels=labels(1000), annotations={"example.com/note": "x" * 250_000}),
            "spec": {"nodeName": "n1", "containers": [{"ports": [{"name": f"p{n}", "containerPort": n + 1} for n in range(1000)]}]},
        }
    ],
    "Namespace": [space(1000)],
    "SecurityGroup": [security_group("big", ingressRules=group_rules(300))],
    "Subnet": [
        subnet(
            "big", cidrBlock="10.77.0.0/16", private=True, allowSubnets=[r["cidr"] for r in ROUTES[:100]], excludeIps=["10.77.0.9"] * 1000
        )
    ],
    "Vpc": [vpc(staticRoutes=ROUTES[:200])],
    "SwitchLBRule": [balanced(endpoints=addresses(300), ports=ports(20))],
}

# as large as the API server takes, or the product of two lists of which each is harmless
BEYOND = {
    "peers": (network_policy("big", ingress=[{"from": blocks(25_000)}]), "20000"),
    "rules": (network_policy("big", ingress=[{}] * 100_000), "2500"),
    "peers times ports": (
        network_policy("big", ingress=[{"from": blocks(5000), "ports": [{"port": n} for n in range(1, 5000)]}]),
        "100000",
    ),
    "selectors of everybody": (network_policy("big", ingress=[{"from": selecting(1000, "NotIn")}]), "30"),
    "named ports": (network_policy("big", ingress=[{"ports": [{"port": f"p{n}"} for n in range(1000)]}]), "30"),
    "words of a selector": (network_policy("big", podSelector={"matchLabels": labels(30_000)}), "5000"),
    "domains": (admin_policy("big", egress=[{"action": "Allow", "to": [{"domainNames": ["example.org"] * 1000}]}]), "500"),
    "networks": (admin_policy("big", egress=[{"action": "Deny", "to": [{"networks": ["10.0.0.0/8"] * 30_000}]}]), "20000"),
    "ports times addresses": (service(2000, *addresses(2000)), "5000"),
    "groups of a pod": (pod("big", annotations={PREFIX + "security_groups": ",".join(f"g{n}" for n in range(30_000))}), "100"),
    "rules of a group": (security_group("big", ingressRules=[{}] * 100_000), "1000"),
    "lists of a Subnet": (subnet("big", acls=DROPS), "1000"),
    "allowed Subnets": (subnet("big", private=True, allowSubnets=[r["cidr"] for r in ROUTES]), "1000"),
    "excluded addresses": (subnet("big", excludeIps=addresses(20_000)), "10000"),
    "selectors of a Subnet": (subnet("big", namespaceSelectors=[{"matchLabels": {"a": "b"}}] * 20_000), "200"),
    "routes": (vpc(staticRoutes=ROUTES), "2500"),
    "policies of a Vpc": (vpc(policyRoutes=[{"priority": 1, "match": "ip", "action": "drop"}] * 20_000), "2500"),
    "endpoints of a rule": (balanced(endpoints=addresses(20_000), ports=ports(1)), "1000"),
    "ports of a rule": (balanced(endpoints=["10.1.1.2"], ports=ports(9000)), "1000"),
}


@built_once
def crowded() -> FakeCluster:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, ServicePlugin, AclPlugin)
    world.settle()
    world.apply(node("n1", "192.168.0.2"), space(3))
    world.apply(*(pod(f"p{n}", labels={"app": f"a{n % 20}"}) for n in range(PEOPLE)))
    return world


@pytest.fixture(scope="module")
def shared() -> FakeCluster:
    """For objects that leave nothing behind."""
    return crowded()


def asked(world: FakeCluster, manifest: dict[str, Any]) -> dict[str, Any]:
    group, _, version = manifest["apiVersion"].rpartition("/")
    kind = {"group": group, "version": version, "kind": manifest["kind"]}
    body = msgspec.json.encode({"request": {"uid": "u", "kind": kind, "object": manifest}})
    view = View(world.caches, world.engine.ipam, world.engine.errors, world.engine.sets)
    answer = admission.answer(body, world.kinds.values(), world.plugins, view, refuse=True)
    return dict(msgspec.json.decode(answer)["response"])


class Work:
    """Counts functions of the product that are called; stops whoever calls too many. What only tests use does not count."""

    def __init__(self) -> None:
        self.calls = 0

    def __enter__(self) -> Work:
        sys.settrace(self._count)
        return self

    def __exit__(self, *error: object) -> None:
        sys.settrace(None)

    def _count(self, frame: FrameType, event: str, _: object) -> None:
        if not frame.f_code.co_filename.endswith(("ovn/memory.py", "ovn/replica.py", "ovn/columns.py")):
            self.calls += 1
            if self.calls > CALLS:
                sys.settrace(None)
                pytest.fail(f"more than {CALLS} calls for one object")


@pytest.mark.parametrize("manifests", USUAL.values(), ids=USUAL)
def test_ten_times_the_usual_size_is_served(manifests: list[dict[str, Any]]) -> None:
    world = crowded()
    with Work():
        for manifest in manifests:
            assert asked(world, manifest)["allowed"]
        world.apply(*manifests)
    assert not [failure.message for failure in world.failures if "at most" in failure.message or failure.reason == "TooLarge"]


@pytest.mark.parametrize(("manifest", "limit"), BEYOND.values(), ids=BEYOND)
def test_beyond_a_limit_the_refusal_is_short_and_quick(shared: FakeCluster, manifest: dict[str, Any], limit: str) -> None:
    shared.failures.clear()
    with Work() as work:
        response = asked(shared, manifest)
        assert work.calls < CALLS / 10, "before anything is made of it"
        shared.apply(manifest)
    assert not response["allowed"]
    assert f"give at most {limit}" in response["status"]["message"] and len(response["status"]["message"]) < 300
    [failure] = {(one.key.name, one.message) for one in shared.failures}
    assert failure[0] == "big" and f"give at most {limit}" in failure[1]
    shared.remove(shared.kind_of(manifest), "big", manifest["metadata"].get("namespace", ""))
    shared.settle()


def test_a_policy_that_becomes_too_large_stays_as_it_was_and_one_that_never_stood_shuts() -> None:
    world = crowded()
    good, large = {"from": blocks(1)}, {"from": blocks(25_000)}
    world.apply(network_policy("web", ingress=[good]))
    before = acls(world, "web.default")
    world.apply(network_policy("web", ingress=[large]), network_policy("new", ingress=[large]))
    assert acls(world, "web.default") == before
    assert {(priority, action) for _, _, priority, match, action in acls(world, "new.default") if "ip4 && ip6" not in match} == {
        (2000, "drop")
    }
    again = world.restarted()
    assert acls(again, "web.default") == before
    again.apply(pod("late"))
    port = again.rows("Logical_Switch_Port")["late.default"].uuid
    for name in ("web.default", "new.default"):
        assert port in again.rows("Port_Group")[name]["ports"]  # type: ignore[operator]
    again.apply(network_policy("new", ingress=[good]))
    assert len(acls(again, "new.default")) == len(before)


def test_a_warning_is_no_fault_of_what_stands() -> None:
    world = crowded()
    slip = {"ovn.kubernetes.io/log_acl_actionz": "drop"}
    world.apply(network_policy("web", annotations=slip, ingress=[{"from": blocks(1)}]))
    before = acls(world, "web.default")
    assert world.failures
    world.apply(network_policy("web", annotations=slip, ingress=[{"from": blocks(25_000)}]))
    assert acls(world, "web.default") == before


def test_many_large_objects_take_turns_with_the_rest(monkeypatch: pytest.MonkeyPatch) -> None:
    """Between two steps the controller answers whoever asks it, and knows that it does not hang."""
    world = crowded()
    monkeypatch.setattr(render, "MAX_CHANGES_PER_STEP", 500)
    for number in range(20):
        world.put(network_policy(f"p{number}", ingress=[{"from": [one]} for one in blocks(100)]))
    steps = []
    while world.engine.busy:
        steps.append(len(world.step().rendered))
    assert max(steps) <= 7 and sum(steps) >= 20
    assert len(world.rows("ACL")) > 20 * 100


def test_of_too_many_endpoints_some_get_traffic() -> None:
    world = crowded()
    world.apply(service(1000), endpoints(250, 1000))
    [balancer] = [row for name, row in world.rows("Load_Balancer").items() if name.startswith("default/big")]
    vips: dict[str, str] = balancer["vips"]  # type: ignore[assignment]
    assert {len(backends.split(",")) for backends in vips.values()} == {200}
    assert "250 endpoints for 1000 addresses and ports; 200 of them get traffic" in world.failures[-1].message


def test_each_family_keeps_its_endpoints() -> None:
    view = View({})
    here = [
        Target(address(f"{net}{n:x}" if ":" in net else f"{net}{n}"), {}, ready=n > 1) for net in ("10.0.0.", "fd00::") for n in range(250)
    ]
    left = within_limit(here, 1000, view)
    assert [sum(t.address.version == version for t in left) for version in (4, 6)] == [200, 200]
    assert all(t.ready for t in left) and len(view.warnings) == 1
    assert within_limit(here, 500, view) == here


def test_thousands_of_faults_are_told_as_some(shared: FakeCluster) -> None:
    shared.failures.clear()
    wrong = security_group("wrong", ingressRules=[{}] * 900)
    assert asked(shared, wrong)["status"]["message"].count("; acl: ") == MAX_MESSAGES - 1
    notes = {f"{PREFIX}x{n}": "" for n in range(9000)}
    assert len(asked(shared, pod("wrong", annotations=notes))["warnings"]) == MAX_MESSAGES
    shared.apply(wrong, network_policy("wrong", ingress=[{"from": [{}] * 1000}]))
    assert len(shared.failures) == 2 * MAX_MESSAGES


def _limited() -> Iterator[str]:
    """All of the above in a process that may not take more memory: its lines say what failed."""
    world = crowded()
    for name, manifests in {**USUAL, **{name: [manifest] for name, (manifest, _) in BEYOND.items()}}.items():
        for manifest in manifests:
            asked(world, manifest)
        world.apply(*manifests)
        for manifest in manifests:
            kind = world.kind_of(manifest)
            if kind is not NAMESPACES:
                world.remove(kind, "big", manifest["metadata"].get("namespace", "default" if kind.namespaced else ""))
        world.settle()
        yield name


@on_demand
def test_none_of_them_takes_much_memory() -> None:
    run = subprocess.run(
        [sys.executable, "-c", "from tests.plugins.test_limits import limited; limited()"],
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
        check=False,
    )
    assert run.returncode == 0, run.stdout + run.stderr[-2000:]


def limited() -> None:
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY, MEMORY))
    for name in _limited():
        print(name)


def test_the_page_lists_all_limits() -> None:
    limits = all_limits(load(CONTROLLER, Config()))
    page = (Path(__file__).parents[2] / "docs/limits.md").read_text()
    rows = {line for line in page.splitlines() if re.search(r"\| [\d,]+ \|$", line)}
    wanted = {f"| {one.kind} | {one.field} | {one.what} | {one.most:,} |" for one in limits}
    wanted |= {f"| any | what becomes of it | rows, and entries of rows, of one plugin | {MAX_CONTRIBUTIONS:,} |"}
    wanted |= {f"| any | errors | messages for its author at once | {MAX_MESSAGES:,} |"}
    assert rows == wanted
