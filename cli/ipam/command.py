"""`ovnloom ipam audit` and `ovnloom ipam show ADDRESS`: who holds which address, as text or JSON."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import asdict

from ovnloom.cli.explain.command import table, with_older_keys
from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.cli.ipam.audit import Audit, Auditor
from ovnloom.cli.live import Live
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.ipam.ports import ports
from ovnloom.core.process import log


async def audit(live: Live, *, subnet: str = "", address: str = "") -> Audit:
    """All of it, or what concerns *subnet* or *address*. Raises ``ConfigError`` for what cannot be asked, or is not there."""
    settings = live.settings()
    log.configure("critical")  # what plugins fail at is said in the report
    dry_run = await live.dry_run(settings)
    northbound_ports = ports(dry_run.database.replica)
    result = DryRunResult(dry_run, known=True)
    auditor = Auditor(result.live, northbound_ports, dry_run.engine.ipam)
    if subnet and subnet not in auditor.subnets:
        raise ConfigError([f"--subnet: there is no Subnet {subnet}; there are {', '.join(sorted(auditor.subnets)) or 'none'}"])
    whole = auditor.audit()
    if not address:
        return whole.of(subnet) if subnet else whole
    try:
        about = whole.about(address)
    except ValueError as error:
        raise ConfigError([f"{error}; write it like 10.16.0.5 or fd00::5"]) from error
    return about if about.held or about.findings else Audit((), (), auditor.why_not_held(address))


def as_json(audited: Audit) -> str:
    return json.dumps(with_older_keys(asdict(audited)), indent=2)


def as_text(audited: Audit) -> str:
    return "\n".join(_lines(audited))


def _lines(audited: Audit) -> Iterator[str]:
    if audited.held:
        yield from table(
            [("ADDRESS", "SUBNET", "HELD BY", "SINCE", "MAC")] + [(h.address, h.subnet, h.owner, h.since, h.mac) for h in audited.held]
        )
        yield ""
    yield from (f"{finding.kind}: {finding.message}" for finding in audited.findings)
    yield audited.note or f"{len(audited.held)} held, {len(audited.findings)} findings"
