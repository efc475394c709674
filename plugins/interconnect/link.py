"""The connections of a cluster to the shared databases, and the ovn-ic that uses them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import structlog

from ovnloom.plugins.interconnect import shared
from ovnloom.plugins.interconnect.model import Membership
from ovnloom.sdk.ovn import Tls, connect, monitor
from ovnloom.sdk.programs import delay

log = structlog.get_logger()

LOCAL_NORTHBOUND, LOCAL_SOUTHBOUND = "OVN_Northbound", "OVN_Southbound"
FAILURES_BEFORE_REPORT = 3  # in a row; so that a mere restart is not reported
CONNECT_TIMEOUT = 5.0  # seconds
STABLE_AFTER = 60.0  # seconds that ovn-ic must run before earlier exits are forgotten


@dataclass(frozen=True, slots=True)
class LocalOvn:
    """The cluster's own databases and the certificate for them. *run_dir* is for sockets and keys. *ovn_ic* is a command line."""

    nb: str
    sb: str
    tls: Tls | None
    run_dir: Path
    ovn_ic: Sequence[str] = ("ovn-ic",)


def remote_of(membership: Membership, database: str, tls: Tls | None) -> str:
    port = membership.nb_port if database == shared.NORTHBOUND else membership.sb_port
    return ",".join(f"{'ssl' if tls else 'tcp'}:{f'[{host}]' if ':' in host else host}:{port}" for host in membership.hosts)


class Link:
    """While ``run`` runs, ``tables`` follows the shared databases and the local ``NB_Global``, and *changed* is called after each change.

    *tls* is for the shared databases. ovn-ic is started by ``start_ovn_ic``.
    """

    def __init__(self, membership: Membership, tls: Tls | None, local: LocalOvn, changed: Callable[[], None]) -> None:
        self.membership, self._tls, self._local, self._changed = membership, tls, local, changed
        self._tables: dict[str, shared.Tables] = {}
        self._may_start = asyncio.Event()
        self.problems: dict[str, str] = {}  # by database or program

    @property
    def tables(self) -> shared.Tables | None:
        """``None`` while a database does not answer."""
        if len(self._tables) <= len(shared.COLUMNS):  # it needs the shared databases and the local northbound one
            return None
        return {name: rows for tables in self._tables.values() for name, rows in tables.items()}

    def start_ovn_ic(self) -> None:
        self._may_start.set()

    async def run(self) -> None:
        """Runs until it is cancelled, and stops ovn-ic before it returns."""
        async with asyncio.TaskGroup() as group:
            for database, columns in shared.COLUMNS.items():
                group.create_task(self._follow(database, remote_of(self.membership, database, self._tls), columns, self._tls))
            group.create_task(self._follow(LOCAL_NORTHBOUND, self._local.nb, {"NB_Global": ["name"]}, self._local.tls))
            group.create_task(self._supervise_ovn_ic())

    async def _follow(self, database: str, remote: str, columns: dict[str, list[str]], tls: Tls | None) -> None:
        failures = 0
        while True:
            try:
                async for tables in monitor(remote, database, columns, tls):
                    failures, self._tables[database] = 0, tables
                    self.problems.pop(database, None)
                    self._changed()
            except ConnectionError as error:
                failures += 1
                self._tables.pop(database, None)
                log.warning("interconnect.unreachable", database=database, reason=str(error))
                if failures == FAILURES_BEFORE_REPORT:
                    advice = "; check data.ic-db-host, its ports and the Secret ovn-ic-tls" if database in shared.COLUMNS else ""
                    self.problems[database] = f"the database {database} cannot be reached ({error}){advice}. The routes stay as they are"
                    self._changed()
            await asyncio.sleep(delay(failures, first=1.0, most=8.0))

    async def _supervise_ovn_ic(self) -> None:
        await self._may_start.wait()
        local = self._local
        async with AsyncExitStack() as stack:
            command = [*local.ovn_ic, "-vconsole:info", "-vsyslog:off", f"--unixctl={local.run_dir}/ovn-ic.ctl"]
            command += [f"--ovnnb-db={local.nb}", f"--ovnsb-db={local.sb}"]
            if local.tls:
                command += [f"--private-key={local.tls.key}", f"--certificate={local.tls.certificate}", f"--ca-cert={local.tls.ca}"]
            for database, option in ((shared.NORTHBOUND, "ic-nb-db"), (shared.SOUTHBOUND, "ic-sb-db")):
                endpoints = remote_of(self.membership, database, self._tls).split(",")
                command.append(f"--{option}={await self._start_proxies(option, endpoints, stack)}")
            failures = 0
            while True:
                process = await asyncio.create_subprocess_exec(*command, stdin=asyncio.subprocess.DEVNULL)
                try:
                    with suppress(TimeoutError):
                        await asyncio.wait_for(process.wait(), STABLE_AFTER)
                    if process.returncode is None:
                        failures = 0
                        if self.problems.pop("ovn-ic", None):
                            self._changed()
                    code = await process.wait()
                finally:
                    with suppress(ProcessLookupError):
                        process.kill()  # it has no state of its own
                    await process.wait()
                failures += 1
                log.error("interconnect.ovn_ic_ended", status=code)
                if failures == FAILURES_BEFORE_REPORT:
                    self.problems["ovn-ic"] = (
                        "ovn-ic keeps exiting, so other clusters learn of no changes; see the log of ovn-ic-controller"
                    )
                    self._changed()
                await asyncio.sleep(delay(failures, first=0.5, most=30.0))

    async def _start_proxies(self, name: str, endpoints: Iterable[str], stack: AsyncExitStack) -> str:
        """Starts a proxy on a unix socket for each of *endpoints*, and returns these sockets as one remote.

        ovn-ic uses one certificate and one CA for all its connections. It gets those of the cluster's own databases, which must never be
        shared with other clusters. The proxies add TLS to its connections to the shared databases.
        """
        sockets = []
        for index, endpoint in enumerate(endpoints):
            path = self._local.run_dir / f"{name}-{index}.sock"
            server = await asyncio.start_unix_server(partial(self._proxy, endpoint), path)
            stack.callback(server.close)
            sockets.append(f"unix:{path}")
        return ",".join(sockets)

    async def _proxy(self, endpoint: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT):
                server_reader, server_writer = await connect(endpoint, self._tls)
        except OSError:  # ``_follow`` reports why
            writer.close()
            return
        await asyncio.gather(_copy(reader, server_writer), _copy(server_reader, writer))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        with suppress(OSError):
            while chunk := await reader.read(1 << 16):
                writer.write(chunk)
                await writer.drain()
    finally:
        writer.transport.abort()
