"""The API groups that plugins serve behind the API server."""

from __future__ import annotations

import argparse
import json
from collections.abc import Mapping
from typing import Any, NoReturn
from urllib.parse import urlencode

from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.kubectl_ko.errors import CommandError, UsageError


class PluginOffError(CommandError):
    pass


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise UsageError(message + ("; options of kubectl, such as --as, go before the verb" if "arguments: --" in message else ""))


def api_path(plugin: str, resource: str, query: Mapping[str, Any]) -> str:
    given = {name: value for name, value in query.items() if value is not None}
    return f"/apis/{plugin}.ovnloom.io/v1/{resource}?{urlencode(given, doseq=True)}".rstrip("/?")


def api_failure(cluster: Cluster, plugin: str, message: str) -> CommandError:
    """RBAC has no rule for the group of a plugin that is off. The group of one that is down is withdrawn."""
    has_no_group = "could not find the requested resource" in message
    if "ask an administrator" in message or (has_no_group and _has_no_server(cluster, plugin)):
        return PluginOffError(f"the plugin {plugin} is off; the chart turns it on with --set-json 'config.morePlugins.{plugin}={{}}'")
    if has_no_group or "unable to handle the request" in message or "error trying to reach service" in message:
        logs = f"kubectl -n {cluster.namespace} logs deploy/kube-ovn-{plugin}"
        return CommandError(f"kube-ovn-{plugin} does not answer; see `kubectl ko status` and `{logs}`")
    return CommandError(message)


def _has_no_server(cluster: Cluster, plugin: str) -> bool:
    try:
        return not cluster.objects("deployments", "-n", cluster.namespace, "-l", f"app=kube-ovn-{plugin}")
    except CommandError:  # a tenant, whom only a plugin that is on lets ask its group
        return False


def ask_plugin(cluster: Cluster, plugin: str, resource: str, **query: Any) -> Any:
    """Raises ``CommandError``."""
    try:
        return json.loads(cluster.kubectl("get", "--raw", api_path(plugin, resource, query)))
    except CommandError as error:
        raise api_failure(cluster, plugin, str(error)) from None
