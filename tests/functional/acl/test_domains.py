"""Domains that policies name, looked up: a real CoreDNS, a real API server, the real controller."""

from __future__ import annotations

import os
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from ovnloom.plugins.acl import domains
from tests.functional.apiserver import ApiServer, binary
from tests.functional.controller.conftest import Cluster, cluster, prepared_server, until
from tests.functional.ovn_server import nb

__all__ = ["cluster", "nb"]
pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]

SERVER = "127.0.53.1"  # of our own, because resolvers know no port
RESOLVERS = "/apis/kubeovn.io/v1/dnsnameresolvers"
COREFILE = """
example.org:53 {{
  bind {server}
  template IN AAAA half.example.org {{
    rcode SERVFAIL
  }}
  file {zone} {{
    reload 100ms
  }}
}}
"""


class Dns:
    def __init__(self, home: Path, program: Path) -> None:
        self._home, self._program = home, program
        self._zone, self._serial = home / "zone", 0
        self._process: subprocess.Popen[bytes] | None = None

    def has(self, **addresses: str) -> None:
        """Names below example.org and their addresses, with spaces between."""
        self._serial += 1
        lines = ["$ORIGIN example.org.", f"@ 1 IN SOA ns admin {self._serial} 7200 3600 86400 1", "@ 1 IN NS ns"]
        for name, several in addresses.items():
            lines += [f"{name} 1 IN {'AAAA' if ':' in address else 'A'} {address}" for address in several.split()]
        fresh = self._home / "zone.new"
        fresh.write_text("\n".join([*lines, ""]))
        fresh.replace(self._zone)

    def start(self) -> None:
        (self._home / "Corefile").write_text(COREFILE.format(server=SERVER, zone=self._zone))
        with (self._home / "log").open("ab") as log:
            self._process = subprocess.Popen([self._program, "-conf", self._home / "Corefile"], stdout=log, stderr=log)

    def stop(self) -> None:
        if self._process:
            self._process.terminate()
            self._process.wait(10)
            self._process = None


@pytest.fixture
def dns(tmp_path: Path) -> Iterator[Dns]:
    program = binary("coredns")
    if program is None or os.geteuid():
        reason = "needs root, and coredns (set OVNLOOM_BIN)"
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)(reason)
    made = Dns(tmp_path, program)
    made.has()
    made.start()
    yield made
    made.stop()


@pytest.fixture(scope="module")
def prepared() -> Iterator[ApiServer]:
    yield from prepared_server()


@pytest.fixture
async def asked(cluster: Cluster, prepared: ApiServer, dns: Dns, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Cluster]:
    """A controller that asks *dns* twice a second."""
    monkeypatch.setattr(domains, "SHORTEST", 0.5)
    async with cluster.controller("vpc", "subnet", "node", {"acl": {"dnsServers": [SERVER]}}):
        yield cluster
    for resolver in cluster.get(RESOLVERS)["items"]:
        prepared.request("DELETE", f"{RESOLVERS}/{resolver['metadata']['name']}")


def resolver(cluster: Cluster, name: str, domain: str) -> None:
    cluster.make(
        RESOLVERS, {"apiVersion": "kubeovn.io/v1", "kind": "DNSNameResolver", "metadata": {"name": name}, "spec": {"name": domain}}
    )


def known(cluster: Cluster, name: str) -> tuple[list[str], str]:
    """The addresses, and the reason of the condition."""
    [found] = cluster.get(f"{RESOLVERS}/{name}").get("status", {}).get("resolvedNames") or [{}]
    conditions: list[Any] = found.get("conditions") or [{"reason": ""}]
    return sorted(address["ip"] for address in found.get("resolvedAddresses", [])), conditions[0]["reason"]


async def test_a_name_is_followed(asked: Cluster, dns: Dns) -> None:
    dns.has(web="192.0.2.1 2001:db8::1", other="192.0.2.7")
    resolver(asked, "web", "web.example.org.")
    resolver(asked, "other", "other.example.org.")
    await until(lambda: known(asked, "web") == (["192.0.2.1", "2001:db8::1"], "Answered"))
    await until(lambda: known(asked, "other") == (["192.0.2.7"], "Answered"))
    dns.has(web="192.0.2.2", other="192.0.2.7")
    # the old one counts for a while: a client may have asked just before
    await until(lambda: known(asked, "web")[0] == ["192.0.2.1", "192.0.2.2", "2001:db8::1"])
    await until(lambda: known(asked, "web")[0] == ["192.0.2.2"])
    dns.has(other="192.0.2.7")
    await until(lambda: known(asked, "web") == ([], "NameNotFound"))
    version = asked.get(f"{RESOLVERS}/other")["metadata"]["resourceVersion"]
    resolver(asked, "wild", "*.example.org.")
    await until(lambda: known(asked, "wild") == ([], "Wildcard"))
    assert asked.get(f"{RESOLVERS}/other")["metadata"]["resourceVersion"] == version, "an answer that says the same is not written"


async def test_a_server_without_an_answer_for_ipv6_gives_those_for_ipv4(asked: Cluster, dns: Dns) -> None:
    dns.has(half="192.0.2.4")
    resolver(asked, "half", "half.example.org.")
    await until(lambda: known(asked, "half") == (["192.0.2.4"], "Answered"))


async def test_a_server_that_is_down_takes_nothing_away(asked: Cluster, dns: Dns, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(domains, "ANSWER_TIMEOUT", 0.5)
    dns.has(web="192.0.2.1")
    resolver(asked, "web", "web.example.org.")
    await until(lambda: known(asked, "web") == (["192.0.2.1"], "Answered"))
    dns.stop()
    await until(lambda: known(asked, "web") == (["192.0.2.1"], "NoAnswer"))
    dns.start()
    await until(lambda: known(asked, "web") == (["192.0.2.1"], "Answered"))
