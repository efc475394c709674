"""Which ports are copied, and what authors hear."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Config
from ovnloom.core.kube.kinds import Pod
from ovnloom.core.kube.resource import Metadata
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT
from ovnloom.plugins.mirror.plugin import MIRROR, MirrorPlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.internal.host_values import merge
from ovnloom.sdk.node import OvsMirror
from ovnloom.sdk.testing import FakeCluster, pod


def mirrors(wishes: dict[str, str], **settings: Any) -> list[OvsMirror]:
    """What two plugins' worth of answers come to, for pods by port and annotation."""
    plugins = load(AGENT, Config(plugins=({"mirror": settings},)))
    answers = [(o.plugin.name, o.result) for o in plugins.fan_out("node_state", node=None, view=None)]
    for port, wish in wishes.items():
        asked = Pod(metadata=Metadata(name=port, namespace="d", annotations={MIRROR: wish}))
        answers += [(o.plugin.name, tuple(o.result)) for o in plugins.fan_out("pod_state", pod=asked, port=port, provider="ovn", view=None)]
    merged, conflicts = merge(answers)
    assert not conflicts
    return [value for value in merged.values() if isinstance(value, OvsMirror)]


def test_pods_that_ask_for_it_share_a_mirror() -> None:
    assert mirrors({"a": "true", "b": "", "c": "true"}) == [OvsMirror("m0", "mirror0", frozenset({"a", "c"}))]
    assert mirrors({"a": "false"}) == []


def test_all_ports_whoever_asks() -> None:
    assert mirrors({"a": "true"}, all=True, interface="copies") == [OvsMirror("m0", "copies", every_port=True)]


def test_a_device_has_a_name_that_the_kernel_takes() -> None:
    for wrong in ("", "a" * 16, "a/b", "a b"):
        with pytest.raises(ConfigError, match=r"plugins\.mirror\.interface"):
            load(AGENT, Config(plugins=({"mirror": {"interface": wrong}},)))


def test_whoever_writes_something_else_hears_of_it_and_is_served() -> None:
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, MirrorPlugin)
    cluster.apply(pod("web", annotations={MIRROR: "True"}))
    assert {failure.message for failure in cluster.failures} == {
        f'annotation {MIRROR}: \'True\' is neither "true" nor "false", so the pod is not mirrored'
    }
    assert "web.default" in cluster.rows("Logical_Switch_Port")
