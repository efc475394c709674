"""A name that nobody can be asked for: its own problem, in a message."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from dns.asyncresolver import Resolver

from ovnloom.core.base.errors import Retry
from ovnloom.core.kube.resource import Metadata
from ovnloom.plugins.acl import domains
from ovnloom.plugins.acl.admin import DNSNameResolver, ResolvedAddress, ResolvedName, ResolverSpec, ResolverStatus
from ovnloom.plugins.acl.domains import Domain, DomainLookups


async def test_a_node_without_a_dns_server(tmp_path: Path) -> None:
    (tmp_path / "resolv.conf").write_text("")
    status = ResolverStatus([ResolvedName(resolved_addresses=[ResolvedAddress("192.0.2.1", 60)])])
    domain = Domain(DNSNameResolver(metadata=Metadata(name="d"), spec=ResolverSpec("example.org."), status=status))
    assert await domain.ask(lambda: Resolver(str(tmp_path / "resolv.conf"))) == 60.0
    assert domain._problem == ("NoServer", "the controller's node names no DNS server; set dnsServers of the plugin acl")
    assert list(domain._valid_until) == ["192.0.2.1"], "what was known stays"


async def test_a_write_that_is_refused_is_not_repeated_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """A refusal names no time to wait."""
    pauses: list[float] = []

    async def refused(*_: Any) -> None:
        raise Retry("forbidden", after=0.0)

    async def sleep(seconds: float) -> None:
        pauses.append(seconds)
        raise asyncio.CancelledError

    monkeypatch.setattr(domains.asyncio, "sleep", sleep)
    wild = DNSNameResolver(metadata=Metadata(name="d"), spec=ResolverSpec("*.example.org."))
    with pytest.raises(asyncio.CancelledError):
        await DomainLookups([])._follow(SimpleNamespace(patch_status=refused), wild)  # type: ignore[arg-type]
    assert pauses and pauses[0] >= domains.SHORTEST
