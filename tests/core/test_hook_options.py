"""pluggy's options of ``hookimpl``, and the setting ``traceHooks``."""

from __future__ import annotations

import pluggy
import pytest
from structlog.testing import capture_logs

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER, PluginSet
from ovnloom.sdk import PODS, Plugin, hookimpl
from ovnloom.sdk.testing import cluster_with, pod


def plugin(name: str, **options: bool) -> Plugin:
    return type(name, (Plugin,), {"name": name, "workers": hookimpl(**options)(lambda self: ())})(None, ClusterConfig())


def test_tryfirst_and_trylast_overrule_the_configured_order() -> None:
    plugins = PluginSet([plugin("a", trylast=True), plugin("b"), plugin("c"), plugin("d", tryfirst=True)])
    assert [outcome.plugin.name for outcome in plugins.fan_out("workers")] == ["d", "b", "c", "a"]


@pytest.mark.parametrize("option", ["wrapper", "hookwrapper"])
def test_a_wrapper_is_refused(option: str) -> None:
    with pytest.raises(pluggy.PluginValidationError, match="a: workers cannot wrap"):
        PluginSet([plugin("a", **{option: True})])


def test_the_calls_of_one_plugin_are_logged_without_values() -> None:
    cluster, plugins = cluster_with(), load(CONTROLLER, Config(plugins=("vpc", "subnet", "node"), traceHooks=("subnet",)))
    cluster.apply(pod("web"))
    with capture_logs() as lines:
        outcomes = [*plugins.fan_out("desired_state", obj=cluster.get(PODS, "web", "default"), view=cluster.engine.rendering.view())]
    [line], [result] = lines, [outcome.result for outcome in outcomes if outcome.plugin.name == "subnet"]
    assert (line["plugin"], line["hook"], line["object"], line["count"]) == ("subnet", "desired_state", "Pod/default/web", len(result))
    assert "Row Logical_Switch_Port/web.default" in line["results"] and "10.16." not in str(line)


def test_tracing_an_unknown_plugin_is_refused() -> None:
    with pytest.raises(ConfigError, match="traceHooks: subnets is not enabled"):
        load(CONTROLLER, Config(plugins=("vpc", "subnet"), traceHooks=("subnets",)))
