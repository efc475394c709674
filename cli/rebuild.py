"""`ovnloom rebuild`: makes the northbound database say what the Kubernetes API says, and tells whether it does.

It does what `ovnloom plan` without manifests lists as pending. One process at a time writes to the database, so this command leads while
it writes: it takes the Lease and then the database's lock, as a new leader does, and gives both back. All of it is one transaction, so that
no port is there without what belongs to it. Rows that are right, and rows of others, stay. Addresses come from where pods have them: their
annotations and the IP objects.
"""

from __future__ import annotations

import asyncio
import os
import socket
import time
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING

from ovnloom.cli import differences
from ovnloom.cli.plan.plan import Plan, plan_changes
from ovnloom.cli.takeover import leading
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.kinds import VPCS
from ovnloom.core.kube.names import CONTROLLER
from ovnloom.core.ovn.committer import CommitStatus, UnitResult
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.session import Session
from ovnloom.core.process.controller import LOCK
from ovnloom.sdk.names import UNMANAGED_ROUTER_LABEL

if TYPE_CHECKING:
    from ovnloom.cli.live import Live
    from ovnloom.core.ovn.ops import Unit
    from ovnloom.sdk.simulation.dry_run import DryRun

ANSWER = 20.0  # seconds that the database may take to give us its lock
ROUNDS = 3  # objects may change meanwhile


async def compare(live: Live) -> tuple[Plan, list[Unit], str]:
    """What is not as it should be, what would correct it, and how much there is, as ``214 rows of 17 tables``."""
    return _compare(await live.dry_run(live.settings()))


def _compare(dry_run: DryRun) -> tuple[Plan, list[Unit], str]:
    plan = plan_changes(dry_run)
    tables = [owned.table for owned in dry_run.database.replica.owned()]
    return plan, dry_run.units, f"{len(tables)} rows of {len(set(tables))} tables"


async def rebuild(live: Live, confirm: Callable[[], bool], say: Callable[[str], None]) -> bool:
    """*confirm* is asked once, after what is to be done was said. Answers whether the database is right in the end.

    Raises ``ConfigError`` for what does not answer, or is refused.
    """
    began = time.monotonic()
    dry_run = await live.dry_run(live.settings())
    for line in out_of_reach(dry_run):
        say(line)
    plan, _, size = _compare(dry_run)
    if plan.rows:
        for line in differences.as_text(Plan(plan.rows)):
            say(line)
        say(f"To do: {differences.rows(plan)}.")
        if not confirm():
            return False
        plan, size = await _repair_as_leader(live, say)
    problems = plan.problems or {}
    rest = "but for this" if problems else "nothing is left to do"
    say(f"The northbound database is what the Kubernetes API says: {size}; {rest}, after {time.monotonic() - began:.1f} s.")
    for key, messages in problems.items():
        say(f"  ! {key}: {'; '.join(messages)}")
    return True


def out_of_reach(dry_run: DryRun) -> Iterator[str]:
    """Yields what other programs have in the database, and what they have lost. The Kubernetes API does not describe either."""
    replica = dry_run.database.replica
    switches, routers = (sum(map(replica.is_foreign, replica.table(table).values())) for table in ("Logical_Switch", "Logical_Router"))
    if switches or routers:
        yield (
            f"Other programs have rows here (logical switches: {switches}, logical routers: {routers}). "
            "These stay as they are, but rebuild cannot bring them back if they are lost."
        )
    vpcs = dry_run.caches[VPCS.resource].all() if VPCS.resource in dry_run.caches else ()
    for name in sorted(vpc.metadata.name for vpc in vpcs if UNMANAGED_ROUTER_LABEL in vpc.metadata.labels):
        if not replica.by_key(RowKey("Logical_Router", name)):
            yield (
                f"The logical router of Vpc {name} is missing, and rebuild cannot bring it back, nor other rows of its program. "
                "For Neutron, run neutron-ovn-db-sync-util in the mode repair."
            )


async def _repair_as_leader(live: Live, say: Callable[[str], None]) -> tuple[Plan, str]:
    identity = f"rebuild-{os.environ.get('POD_NAME') or socket.gethostname()}"
    async with Client.load(live.kubeconfig) as client:
        try:
            async with leading(client, live.settings().cluster.namespace, CONTROLLER, identity):
                return await _write_with_lock(live, say)
        except ApiError as error:
            raise ConfigError([f"the Lease {CONTROLLER} cannot be taken, and without it nobody may write: {error.refusal}"]) from error


async def _write_with_lock(live: Live, say: Callable[[str], None]) -> tuple[Plan, str]:
    session = Session("OVN_Northbound", live.nb, LOCK, tls=live.certificates())
    try:
        async with asyncio.timeout(ANSWER):
            await session.start()
            await session.take_lock()
        for _ in range(ROUNDS):
            plan, units, size = await compare(live)
            if not plan.rows:
                return plan, size
            _check(await session.commit(_merge_units(units)))
            say(f"Written: {differences.rows(plan)}.")
        plan, _, size = await compare(live)
    except TimeoutError as error:
        raise ConfigError([f"the northbound database at {live.nb} did not give its lock within {ANSWER:.0f} s"]) from error
    finally:
        await session.stop()
    if plan.rows:
        raise ConfigError([f"{len(plan.rows)} rows are still not as they should be; who else writes to the northbound database?"])
    return plan, size


def _merge_units(units: Iterable[Unit]) -> list[Unit]:
    """Of one object all changes together: the database refuses them as a whole or not at all."""
    by_object: dict[object, list[Unit]] = {}
    for unit in units:
        by_object.setdefault(unit.key, []).append(unit)
    return [type(same[0])(same[0].key, tuple(op for unit in same for op in unit.ops)) for same in by_object.values()]


def _check(results: Iterable[UnitResult]) -> None:
    refused = [f"{r.unit.key}: the northbound database refused it: {r.reason}" for r in results if r.status is CommitStatus.REJECTED]
    if refused:
        raise ConfigError(refused)
