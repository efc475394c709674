from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli.definitions import chart_values
from ovnloom.core.base.errors import ConfigError
from ovnloom.plugins.vip.plugin import VipPlugin
from ovnloom.sdk.skeleton.example_plugin.plugin import ExamplePlugin


def aggregated(values: dict[str, Any]) -> dict[str, Any]:
    labelled = [one for one in values["manifests"]["closed-port"] if one["kind"] == "ClusterRole" and "labels" in one["metadata"]]
    return {label.rpartition("aggregate-to-")[2]: one["rules"] for one in labelled for label in one["metadata"]["labels"]}


def test_tenants_get_the_kinds_of_a_plugin_on_request() -> None:
    assert not aggregated(chart_values("closed-port", ExamplePlugin, None, "", ()))
    roles = aggregated(chart_values("closed-port", ExamplePlugin, None, "", (), for_tenants=True))
    assert roles["view"] == [{"apiGroups": ["example.com"], "resources": ["closures"], "verbs": ["get", "list", "watch"]}]
    assert [rule["resources"] for rule in roles["edit"] if "create" in rule["verbs"]] == [["closures"]]
    with pytest.raises(ConfigError, match="vip defines no namespaced kind"):
        chart_values("vip", VipPlugin, None, "", (), for_tenants=True)
