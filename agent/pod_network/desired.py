"""Calls the hook ``pod_network`` of the plugin that a PodConfig names."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

import structlog

from ovnloom.core.base.errors import Invalid, Retry
from ovnloom.core.kube.attachments import interface_addresses, interfaces_of, selected_networks
from ovnloom.core.kube.kinds import Pod
from ovnloom.core.kube.pod_config import PodConfig, digests
from ovnloom.core.plugin_host.plugins import Plugin, PluginSet
from ovnloom.core.reading.view import View
from ovnloom.sdk.internal.pod_values import Answer, checked_answer

log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class DesiredState:
    """The hook's *answer* to the entries with these *digests*. *awaited* are the interfaces that Multus makes, with addresses."""

    answer: Answer
    digests: dict[str, str]
    awaited: Mapping[str, Collection[str]]


class DesiredStateUnknown(Exception):
    """The hook could not be called, or it failed. The message says why."""


def desired_in(pod: Pod, config: PodConfig, plugins: PluginSet, view: View, refuse: Callable[[Plugin], Exception | None]) -> DesiredState:
    """*refuse* says why a plugin cannot be called yet. Raises ``DesiredStateUnknown``."""
    spec, providers = config.spec, interfaces_of(pod, config).values()
    for interface in spec.interfaces:
        if interface.addressed and interface.provider not in providers:
            raise DesiredStateUnknown(
                f"interface {interface.name} has no address of Subnet {interface.subnet} yet; the pod's Events may say why"
            )
    try:
        interfaces = interface_addresses(pod, config)
    except ValueError as error:
        raise DesiredStateUnknown(f"the annotations with the pod's addresses cannot be read: {error}") from error
    awaited = {name: interfaces[name].addresses if name in interfaces else () for name in selected_networks(pod)}
    outcomes = plugins.fan_out(
        "pod_network",
        refuse=lambda plugin: refuse(plugin) if plugin.name == spec.plugin else LookupError("it is another plugin's pod"),
        convert=checked_answer,
        pod=pod,
        entries=spec.entries,
        interfaces=interfaces,
        view=view,
    )
    outcome = next((outcome for outcome in outcomes if outcome.plugin.name == spec.plugin), None)
    if outcome is None and spec.entries:
        raise DesiredStateUnknown(f"plugin {spec.plugin} is not enabled on this node, or has no hook pod_network")
    if outcome and isinstance(outcome.error, Invalid | Retry):
        raise DesiredStateUnknown(f"plugin {spec.plugin}: {outcome.error}")
    if outcome and outcome.error:
        log.error("plugin.failed", plugin=spec.plugin, hook="pod_network", pod=config.metadata.name, exc_info=outcome.error)
        raise DesiredStateUnknown(f"plugin {spec.plugin} failed: {type(outcome.error).__name__}: {outcome.error}")
    return DesiredState(outcome.result if outcome and outcome.result else Answer(), digests(spec.entries), awaited)
