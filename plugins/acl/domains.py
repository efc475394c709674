"""Asks DNS for the domains that policies name, and writes their addresses into the ``status`` of each DNSNameResolver."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import structlog

from ovnloom.plugins.acl.admin import RESOLVERS, DNSNameResolver
from ovnloom.sdk import Retry, View, WorkerContext, condition, delay

if TYPE_CHECKING:
    from dns.asyncresolver import Resolver

log = structlog.get_logger()

SHORTEST, LONGEST = 5, 3600  # seconds between two questions, whatever the answer's TTL
ANSWER_TIMEOUT = 5.0  # seconds for an answer


class DomainLookups:
    """*servers* are addresses; without any those of this machine are asked."""

    def __init__(self, servers: Sequence[str], port: int = 53) -> None:
        self._servers, self._port = servers, port

    async def look_up(self, context: WorkerContext) -> None:
        """The worker: each DNSNameResolver is followed by a task of its own, so that a slow server delays only its names."""
        followed: dict[str, asyncio.Task[None]] = {}  # by uid

        def changed_resolvers(view: View) -> Mapping[str, DNSNameResolver] | None:
            resolvers = {resolver.metadata.uid: resolver for resolver in view.list(RESOLVERS)}
            return resolvers if resolvers.keys() != followed.keys() else None

        async with asyncio.TaskGroup() as tasks:
            while True:
                resolvers = await context.wait_for(RESOLVERS, changed_resolvers)
                for uid in followed.keys() - resolvers.keys():
                    followed.pop(uid).cancel()
                for uid in resolvers.keys() - followed.keys():
                    followed[uid] = tasks.create_task(self._follow(context, resolvers[uid]))

    def _resolver(self) -> Resolver:
        from dns.asyncresolver import Resolver  # takes 6 MB, which only policies that name domains need

        resolver = Resolver(configure=not self._servers)
        if self._servers:
            resolver.nameservers = list(self._servers)
        resolver.port = self._port
        return resolver

    async def _follow(self, context: WorkerContext, resolver: DNSNameResolver) -> None:
        """Asks and writes until it is cancelled. Addresses that the name had before count until an answer says otherwise."""
        domain = Domain(resolver)
        while True:
            pause = await domain.ask(self._resolver)
            try:
                await domain.write(context)
            except Retry as failed:
                log.info("domain.not_written", name=resolver.spec.name, reason=str(failed))
                pause = max(SHORTEST, failed.after)  # a refusal names no time
            await asyncio.sleep(pause)


class Domain:
    """One name. An address counts until twice the TTL of the last answer with it is over: clients ask at other times than we do."""

    def __init__(self, resolver: DNSNameResolver) -> None:
        self._object, self._name = resolver, resolver.spec.name
        known = [address for name in resolver.status.resolved_names for address in name.resolved_addresses]
        self._written: object = None
        self._failures, self._problem = 0, ("", "")  # reason and message
        self._ttl = {address.ip: address.ttl_seconds for address in known}
        self._valid_until = {ip: time.monotonic() + 2 * max(ttl, SHORTEST) for ip, ttl in self._ttl.items()}

    async def ask(self, new_resolver: Callable[[], Resolver]) -> float:
        """Asks DNS, and returns the seconds until the next question. *new_resolver* reads the configuration again."""
        from dns.exception import DNSException
        from dns.resolver import NXDOMAIN, NoResolverConfiguration

        if self._name.startswith("*."):
            self._problem = (
                "Wildcard",
                "DNS has no answer to a wildcard; it matches only with fqdn.enabled of the plugin acl, and has no status then",
            )
            return LONGEST
        try:
            resolver = new_resolver()
            questions = [
                resolver.resolve(self._name, family, raise_on_no_answer=False, lifetime=ANSWER_TIMEOUT) for family in ("A", "AAAA")
            ]
            answers = await asyncio.gather(*questions, return_exceptions=True)
            if all(isinstance(answer, BaseException) for answer in answers):
                raise answers[0]  # type: ignore[misc]  # it is one
            # some servers know no answer to the question for IPv6 where a name has none
            chains = [answer.chaining_result for answer in answers if not isinstance(answer, BaseException)]
        except NXDOMAIN as error:
            chains = [response.resolve_chaining() for response in error.responses().values()]  # type: ignore[no-untyped-call]
            self._problem = ("NameNotFound", f"there is no {self._name}")
        except NoResolverConfiguration:
            self._problem = ("NoServer", "the controller's node names no DNS server; set dnsServers of the plugin acl")
            return 60.0
        except DNSException as error:  # the last answer stays
            self._failures += 1
            self._problem = ("NoAnswer", f"{type(error).__name__}: {error}"[:500])
            return delay(self._failures, first=SHORTEST, most=60.0)
        else:
            self._problem = ("", "")
        self._failures, now = 0, time.monotonic()
        for chain in chains:
            for record in chain.answer or ():
                self._ttl[record.address] = chain.minimum_ttl
                self._valid_until[record.address] = now + 2 * max(chain.minimum_ttl, SHORTEST)
        self._valid_until = {ip: end for ip, end in self._valid_until.items() if end > now}
        self._ttl = {ip: self._ttl[ip] for ip in self._valid_until}
        return float(min(LONGEST, max(SHORTEST, min(chain.minimum_ttl for chain in chains))))  # no answer has a TTL, too

    async def write(self, context: WorkerContext) -> None:
        """Writes what is known into ``status``, unless that is there already. Raises ``Retry``."""
        known = sorted(self._valid_until), self._problem
        if known == self._written:
            return
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        reason, message = self._problem
        state = condition("Degraded", bool(reason), reason or "Answered", message) | {"lastTransitionTime": now}
        addresses = [{"ip": ip, "ttlSeconds": self._ttl[ip], "lastLookupTime": now} for ip in sorted(self._valid_until)]
        names = [{"dnsName": self._name, "resolvedAddresses": addresses, "conditions": [state]}]
        await context.patch_status(RESOLVERS, self._object, {"resolvedNames": names})
        self._written = known
