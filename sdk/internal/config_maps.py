"""The kind ConfigMap."""

from __future__ import annotations

from ovnloom.core.kube.resource import Kind, Object


class ConfigMap(Object):
    """The controller may read those of its own Namespace: list ``replace(CONFIG_MAPS, namespace=self.cluster.namespace)``."""

    data: dict[str, str] = {}


CONFIG_MAPS: Kind[ConfigMap] = Kind("", "v1", "configmaps", "ConfigMap", ConfigMap)
