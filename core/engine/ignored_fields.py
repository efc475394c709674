"""Tells authors, once, which fields and annotations of their objects are ignored, because no enabled plugin supports them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from ovnloom.core.kube.kinds import NAMESPACES, PODS
from ovnloom.core.kube.names import TENANTS
from ovnloom.core.plugin_host.unsupported import NOT_SUPPORTED

if TYPE_CHECKING:
    from ovnloom.core.engine.report import Report
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.resource import Key, Object
    from ovnloom.core.plugin_host.plugins import PluginSet


class IgnoredFields:
    def __init__(self, plugins: PluginSet, caches: Mapping[str, Cache[Object]]) -> None:
        self._plugins, self._caches = plugins, caches
        self._untold: dict[Key, Sequence[str]] = {}  # messages, by object

    def changed(self, key: Key, old: Object | None, new: Object | None) -> None:
        """An object was created or changed. Its author is told when it is rendered, if other fields are ignored than before."""
        messages_about = self._plugins.unsupported.ignored
        if new and (messages := messages_about(new)) and not (old and messages == messages_about(old)):
            self._untold[key] = messages

    def begin_full_pass(self) -> None:
        """Authors were told when they created or changed the objects that exist, unless this is the first controller in the cluster."""
        if self._is_first_start:
            for key in [key for key in self._untold if key.resource == PODS.resource]:  # these come again; the others are few
                del self._untold[key]
        else:
            self._untold.clear()

    @property
    def _is_first_start(self) -> bool:
        """Whether no controller of ours has ever worked in this cluster: it would have said in its Namespace how it treats tenants."""
        namespaces = self._caches.get(NAMESPACES.resource)
        name = next((plugin.cluster.namespace for plugin in self._plugins.plugins), "")
        own = namespaces.get("", name) if namespaces else None
        return own is not None and TENANTS not in own.metadata.annotations

    def report(self, key: Key, report: Report) -> None:
        for message in self._untold.pop(key, ()):
            report.add(key, NOT_SUPPORTED, message)

    def forget(self, key: Key) -> None:
        """*key* is gone."""
        self._untold.pop(key, None)
