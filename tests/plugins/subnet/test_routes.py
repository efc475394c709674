"""Further routes of a pod: what its annotation may ask for."""

from __future__ import annotations

import json

import pytest

from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.host import Route
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.kube.resource import Metadata
from ovnloom.plugins.subnet.agent import SubnetAgent
from ovnloom.plugins.subnet.settings import SubnetConfig
from ovnloom.sdk.testing import FakeCluster, pod

ROUTES, ROUTED = "ovn.kubernetes.io/routes", "ovn.kubernetes.io/routed"


def asking(routes: object) -> dict[str, object]:
    return pod("p", annotations={ROUTES: routes if isinstance(routes, str) else json.dumps(routes)})


@pytest.mark.parametrize(
    ("routes", "made"),
    [
        ([{"dst": "192.168.0.0/16", "gw": "10.16.0.9"}], [("192.168.0.0/16", "10.16.0.9")]),
        (
            [{"dst": "192.168.7.7/16", "gw": "10.16.0.9"}, {"gw": "10.16.0.8"}],
            [("192.168.0.0/16", "10.16.0.9"), ("0.0.0.0/0", "10.16.0.8")],
        ),
        ([{"dst": "192.0.2.0/24"}], [("192.0.2.0/24", "")]),
        ([], []),
    ],
)
def test_they_are_made(world: FakeCluster, routes: object, made: list[tuple[str, str]]) -> None:
    world.apply(asking(routes))
    held = world.get(PODS, "p", "default")
    assert held.metadata.annotations[ROUTED] == "true" and not world.failures
    agent = SubnetAgent(SubnetConfig(), ClusterConfig())
    assert list(agent.pod_routes(Pod(metadata=held.metadata), "eth0", "ovn")) == [Route(to, "eth0", by) for to, by in made]


@pytest.mark.parametrize(
    ("routes", "words"),
    [
        ("192.168.0.0/16", "is not a list of routes"),
        ('{"dst": "192.168.0.0/16"}', "is not a list of routes"),
        ([{"dst": 7}], "is not a list of routes"),
        ([{"dst": "192.168.0.0/16", "gw": "10.99.0.1"}], "'10.99.0.1' is not an address of the pod's Subnet (10.16.0.0/16)"),
        ([{"dst": "192.168.0.0/16", "gw": "10.16.0.9,10.16.0.8"}], "is not an address of the pod's Subnet"),
        ([{"dst": "fd00::/64", "gw": "10.16.0.9"}], "of another address family"),
        ([{"dst": "x; reboot", "gw": "10.16.0.9"}], "the destination 'x; reboot' is not a CIDR block"),
        ([{}], "the destination '' is not a CIDR block"),
        ([{"dst": "192.0.2.0/24"}] * 101, "has 101 routes; give at most 100"),
    ],
)
def test_a_pod_that_asks_for_nonsense_is_not_published(world: FakeCluster, routes: object, words: str) -> None:
    world.apply(asking(routes), pod("other"))
    [failure] = {f for f in world.failures if f.reason == "InvalidRoutes"}
    assert failure.key.name == "p" and failure.message.startswith(f"annotation {ROUTES}: ") and words in failure.message
    assert ROUTED not in world.get(PODS, "p", "default").metadata.annotations
    assert world.get(PODS, "other", "default").metadata.annotations[ROUTED] == "true"
    world.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "namespace": "default", "annotations": {ROUTES: "[]"}}})
    assert world.get(PODS, "p", "default").metadata.annotations[ROUTED] == "true"


def test_a_pod_that_runs_keeps_its_port(world: FakeCluster) -> None:
    world.apply(asking([{"dst": "192.0.2.0/24"}]))
    before = world.rows("Logical_Switch_Port")["p.default"]
    world.apply(asking("nonsense"))
    assert world.failures[-1].reason == "InvalidRoutes" and world.rows("Logical_Switch_Port")["p.default"] == before
    assert world.restarted().rows("Logical_Switch_Port")["p.default"] == before


def test_the_agent_refuses_them_too() -> None:
    """Who changes the annotation after the controller has read it meets the same message."""
    notes = {ROUTES: '[{"gw": "10.99.0.1"}]', "ovn.kubernetes.io/cidr": "10.16.0.0/16"}
    with pytest.raises(Exception, match=r"10\.99\.0\.1"):
        list(SubnetAgent(SubnetConfig(), ClusterConfig()).pod_routes(Pod(metadata=Metadata(name="p", annotations=notes)), "eth0", "ovn"))
