"""The MAC bindings of OVN's routers, for the limitation ipv6-next-hop-expiry. tests/functional/nat/test_next_hop_expiry.py shows it."""

from __future__ import annotations

import time

from tests.e2e.cluster import Cluster

RENEW_AFTER = 120  # seconds; they expire after 300


class Neighbours:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._renewed_at = time.monotonic()
        self._has_the_fault = "25.03.0" in cluster.southbound("get", "SB_Global", ".", "options:northd_internal_version")

    def keep(self) -> None:
        """Renews the IPv6 bindings, so that the known failure does not hit an arbitrary path of a long test."""
        if not self._has_the_fault or time.monotonic() - self._renewed_at < RENEW_AFTER:
            return
        self._renewed_at = time.monotonic()
        words = self._cluster.southbound("--columns=_uuid,ip", "list", "MAC_Binding").split()
        commands = []
        for uuid, address in zip(words[::2], words[1::2], strict=True):
            if ":" in address:
                commands += ["--", "--if-exists", "set", "MAC_Binding", uuid, f"timestamp={round(time.time() * 1000)}"]
        if commands:
            self._cluster.southbound(*commands)
