"""The ports whose addresses are kept for pods that are gone, counted for each Namespace."""

from __future__ import annotations

from collections.abc import Collection

from ovnloom.core.base.multimap import Multimap


class KeptPorts:
    def __init__(self) -> None:
        self._ports: Multimap[str, str] = Multimap()  # by Namespace
        self._namespaces: dict[str, str] = {}  # by port

    def of(self, namespace: str) -> Collection[str]:
        """Those of pods of *namespace*. Valid until the next change."""
        return self._ports.of(namespace)

    def add(self, port: str, namespace: str) -> None:
        self._ports.add(namespace, port)
        self._namespaces[port] = namespace

    def discard(self, port: str) -> None:
        """Nothing happens if it is not there."""
        if (namespace := self._namespaces.pop(port, None)) is not None:
            self._ports.discard(namespace, port)
