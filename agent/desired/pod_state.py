"""Calls the hook ``pod_state`` for each port of a pod, and again when something changes that the hook has read."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from itertools import chain
from typing import NamedTuple

import structlog

from ovnloom.agent.pods.attachment import ADDRESSES, NETWORK, POD_INTERFACE, PublishedAttachment, attachment_of
from ovnloom.agent.pods.request import INTERFACE
from ovnloom.core.base.errors import Invalid, Retry
from ovnloom.core.base.multimap import Multimap
from ovnloom.core.desired.driver_value import DriverValue
from ovnloom.core.desired.host import HostState, PortExternalId, Unchanged
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.kube.names import DEFAULT_PROVIDER
from ovnloom.core.kube.resource import Key
from ovnloom.core.plugin_host.plugins import Plugin, PluginSet
from ovnloom.core.reading.readers import ReaderIndex, ReadKey
from ovnloom.core.reading.view import View
from ovnloom.sdk.internal.host_values import checked
from ovnloom.sdk.switch.ovs import Switch

log = structlog.get_logger()

_PORT = "port"  # stands for the kind in the keys of ports


class _Place(NamedTuple):
    """Which attachment of its pod a port is for."""

    provider: str = DEFAULT_PROVIDER
    interface: str = INTERFACE


class PodStates:
    """Ports of pods are those of *switch* that name a pod. *changed* is called when the values differ from before; its argument says
    whether only external_ids of ports and values of drivers do.

    *report_error* is called with the pod, the plugin's name and the error when a plugin fails. ``Invalid`` is no failure of the plugin: the
    controller reports it to the pod's author. *attachment_changed* is called for each port with what the controller says of its
    attachment; ``None``: the port is gone.
    """

    def __init__(
        self,
        plugins: Callable[[], PluginSet],
        switch: Switch,
        pods: Cache[Pod],
        view: Callable[[], View],
        changed: Callable[[bool], None],
        report_error: Callable[[Pod, str, Exception], None],
        refuse: Callable[[Plugin], Exception | None],
        attachment_changed: Callable[[str, PublishedAttachment | None], None],
    ) -> None:
        self._plugins, self._switch, self._pods = plugins, switch, pods
        self._view, self._changed, self._report_error = view, changed, report_error
        self._refuse, self._attachment_changed = refuse, attachment_changed
        self._pod_of: dict[str, tuple[Key, _Place]] = {}
        self._ports: Multimap[Key, str] = Multimap()
        self._readers = ReaderIndex()
        self._values: dict[str, dict[str, tuple[HostState, ...]]] = {}  # port -> plugin -> its last good answer

    def values_of(self, port: str) -> list[HostState]:
        """Returns what plugins want of the node because of *port*."""
        return list(chain.from_iterable(self._values.get(port, {}).values()))

    def by_plugin(self) -> list[tuple[str, list[HostState]]]:
        """All that plugins want because of pods."""
        values_by_plugin: dict[str, list[HostState]] = defaultdict(list)
        for answers in self._values.values():
            for plugin, values in answers.items():
                values_by_plugin[plugin] += values
        return list(values_by_plugin.items())

    def external_ids(self, attachment: PublishedAttachment, port: str) -> dict[str, str]:
        """The ``external_ids`` that plugins set on a *port* before it is created. A plugin that fails is
        called again when the port exists.
        """
        answers = self._plugins().fan_out(
            "pod_state",
            refuse=self._refuse,
            convert=checked,
            **attachment.for_hooks,
            port=port,
            view=self._view(),
        )
        values = (value for answer in answers if answer.error is None for value in answer.result or ())
        return {value.external_id: value.value for value in values if isinstance(value, PortExternalId)}

    def port_changed(self, port: str) -> None:
        """For the switch: an interface of this name came, went or changed."""
        interface = self._switch.interfaces.get(port)
        ids = interface.external_ids if interface else {}
        pod = (Key(PODS.resource, ids.get("pod_namespace", ""), ids["pod_name"]), _place(ids)) if "pod_name" in ids else None
        before = self._pod_of.get(port)
        if pod == before:
            return
        if before:
            del self._pod_of[port]
            self._ports.discard(before[0], port)
        if pod:
            self._pod_of[port] = pod
            self._ports.add(pod[0], port)
        self._call_hooks(port)

    def object_changed(self, key: Key, read_keys: Iterable[ReadKey]) -> None:
        """For the caches: *key* came, went or changed; *read_keys* are what could be read of it."""
        ports = dict.fromkeys(self._ports.of(key))
        ports |= {reader.name: None for read_key in read_keys for reader in self._readers.of(read_key)}
        for port in ports:
            self._call_hooks(port)

    def call_for_all(self) -> None:
        for port in list(self._pod_of):
            self._call_hooks(port)

    def _call_hooks(self, port: str) -> None:
        """Calls the hook of all plugins for *port*. If the pod is deleted, its values stay until its port is removed."""
        before, held = self._values.pop(port, {}), self._pod_of.get(port)
        now: dict[str, tuple[HostState, ...]] = {}
        if held is None:
            self._readers.forget(Key(_PORT, "", port))
            self._attachment_changed(port, None)
        elif (pod := self._pods.by_key(held[0])) is None:
            now = before or {"": (Unchanged(port),)}
        else:
            attachment, interface = attachment_of(pod, *held[1]), self._switch.interfaces.get(port)
            given = interface.external_ids.get(ADDRESSES, "") if interface else ""
            now = self._answers(attachment.with_addresses(given), port, before)
            self._attachment_changed(port, attachment)
        if now:
            self._values[port] = now
        if now != before:
            values = (value for answers in (before, now) for answer in answers.values() for value in answer)
            self._changed(all(isinstance(value, DriverValue | PortExternalId | Unchanged) for value in values))

    def _answers(
        self, attachment: PublishedAttachment, port: str, before: dict[str, tuple[HostState, ...]]
    ) -> dict[str, tuple[HostState, ...]]:
        view, now = self._view(), {}
        for outcome in self._plugins().fan_out(
            "pod_state", refuse=self._refuse, convert=checked, **attachment.for_hooks, port=port, view=view
        ):
            name = outcome.plugin.name
            if outcome.error is None:
                answer = tuple(outcome.result or ())
            else:
                answer = before.get(name, (Unchanged(port),))
                if not isinstance(outcome.error, Invalid | Retry):
                    log.error("plugin.failed", plugin=name, hook="pod_state", port=port, exc_info=outcome.error)
                    self._report_error(attachment.pod, name, outcome.error)
            if answer:
                now[name] = answer
        self._readers.record(Key(_PORT, "", port), view.reads.keys())
        return now


def _place(ids: Mapping[str, str]) -> _Place:
    return _Place(ids.get(NETWORK, DEFAULT_PROVIDER), ids.get(POD_INTERFACE, INTERFACE))
