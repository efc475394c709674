"""Audited policies and DNS names, with real packets through OVN. It runs with both datapaths."""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import dns.message
import dns.rrset
import pytest

from ovnloom.plugins.acl.admin import ANPS
from ovnloom.plugins.acl.model import ENABLE_LOG, LOG_ACTIONS, NETWORK_POLICIES
from ovnloom.sdk.names import AUDIT
from ovnloom.sdk.pipeline.releases import AUDIT_TABLES
from tests.agent.conftest import Bed, a_node, bed
from tests.functional.acl.domains_site import HTTP, domains_site, policy
from tests.functional.flows.test_sampling import PATIENCE, RATE, UDP, Observed, eventually, observed
from tests.functional.gateway.live import NODE, OUTSIDE, PORT
from tests.functional.nat.test_ways import answer_to
from tests.plugins.acl.words import admin_policy, network_policy
from tests.plugins.service.words import endpoint, piece, service

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
AUDITED = {AUDIT: "true"}
DB = {"matchLabels": {"app": "db"}}
WEB = {"matchLabels": {"app": "web"}}
RESOLVER = "10.96.0.53"


def admin_rule(action: str, port: int) -> dict[str, Any]:
    return {"action": action, "from": [{"namespaces": {}}], "ports": [{"portNumber": {"protocol": "UDP", "port": port}}]}


def audit_starts(seen: Observed) -> int:
    return seen.ofctl("dump-flows", f"table={AUDIT_TABLES[0]}").count("clone(")


async def arrivals(seen: Observed, address: str, port: int) -> int:
    """Sends one datagram from web to db, and returns how many arrive."""
    with await seen.site.socket("db", socket.AF_INET6) as server, await seen.site.flow("web", address, port) as client:
        server.bind(("::", port))
        client.send(b"?")
        count = 0
        try:
            while await asyncio.wait_for(asyncio.get_running_loop().sock_recv(server, 1), 1.0):
                count += 1
        except TimeoutError:
            pass
        return count


async def test_an_audited_policy_drops_nothing_and_flows_say_what_it_would(bed: Bed) -> None:
    async with observed(bed) as seen:
        db, db6 = seen.live.address("db"), seen.live.address("db", 6)
        assert not audit_starts(seen)
        await seen.apply(
            network_policy(
                "in", "d", AUDITED, podSelector=DB, ingress=[{"from": [{"podSelector": WEB}], "ports": [{**UDP[0], "endPort": PORT + 1}]}]
            ),
            network_policy("out", "d", AUDITED, podSelector=WEB, policyTypes=["Egress"], egress=[{"to": [{"podSelector": DB}]}]),
        )
        by_in, by_out = (f"would be dropped by NetworkPolicy d/{name} rule allows it" for name in ("in: no ingress", "out: no egress"))
        await seen.expect("web", db, 81, f"audited d/web -> d/db 81/udp {by_in}")
        await seen.expect("web", db6, 82, f"audited d/web -> d/db 82/tcp6 {by_in}", socket.SOCK_STREAM)
        await seen.expect("web", OUTSIDE[0], 83, f"audited d/web -> 192.0.2.9 83/tcp {by_out}", socket.SOCK_STREAM)
        await seen.expect("web", OUTSIDE[1], 84, f"audited d/web -> 2001:db8::9 84/udp6 {by_out}")
        await seen.expect("web", "10.96.0.10", 53, "allowed d/web -> d/db 4000/udp via svc/d/db:53")
        await seen.expect("db", "10.96.0.10", 53, "allowed d/db -> d/db 4000/udp via svc/d/db:53")
        await seen.expect(NODE, db, 85, "allowed node/node1 -> d/db 85/udp", source="192.0.2.2")
        assert audit_starts(seen) == 2
        assert [await arrivals(seen, address, port) for address, port in ((db, 86), (db6, 87))] == [1, 1]
        await eventually(lambda: any(flow.port == 87 for flow in seen.collector.flows))
        assert [(flow.verdict, flow.count) for flow in seen.collector.flows if flow.port == 86] == [("audited", 1)]
        assert await answer_to(await seen.site.flow("web", db))
        assert await arrivals(seen, db, PORT + 1) == 1  # the audit allows it

        await seen.apply(network_policy("in", "d", {AUDIT: "false"}, podSelector=DB))
        await seen.expect("web", db, 81, "dropped d/web -> d/db 81/udp NetworkPolicy d/in: no ingress rule allows it")
        assert not await arrivals(seen, db, 86)
        seen.live.ovn.world.delete(NETWORK_POLICIES, "out", "d")
        await seen.apply()
        await eventually(lambda: not audit_starts(seen))


async def test_an_audited_policy_opens_nothing(bed: Bed) -> None:
    async with observed(bed) as seen:
        db = seen.live.address("db")
        would = "would be dropped by AdminNetworkPolicy trial spec.ingress[1]"
        await seen.apply(admin_policy("trial", AUDITED, priority=1, ingress=[admin_rule("Allow", 23), admin_rule("Deny", 25)]))
        await seen.expect("web", db, 25, f"audited d/web -> d/db 25/udp {would}")
        assert await arrivals(seen, db, 24) == 1  # no rule has a verdict for the copy

        await seen.apply(admin_policy(ingress=[admin_rule("Deny", 23)]), network_policy("all", "d", AUDITED, ingress=[{}]))
        await seen.expect("web", db, 23, "dropped d/web -> d/db 23/udp AdminNetworkPolicy strict spec.ingress[0]")
        assert [await arrivals(seen, db, port) for port in (23, 24)] == [0, 1]

        await seen.apply(network_policy("few", "d", ingress=[{"ports": [{"protocol": "UDP", "port": 25}]}]))
        await seen.expect("web", db, 25, f"audited d/web -> d/db 25/udp {would}")
        assert [await arrivals(seen, db, port) for port in (23, 24, 25)] == [0, 0, 1]


async def test_an_audit_writes_no_log(bed: Bed) -> None:
    async with observed(bed) as seen:
        db = seen.live.address("db")
        logging = {ENABLE_LOG: "true", LOG_ACTIONS: "allow,drop"}
        await seen.apply(
            network_policy("few", "d", logging, podSelector=DB, ingress=[{"ports": [{"protocol": "UDP", "port": 31}]}]),
            admin_policy(ingress=[admin_rule("Allow", 32)]),
            admin_policy("trial", AUDITED, priority=1, ingress=[admin_rule("Pass", 32)]),
        )
        await seen.expect("web", db, 32, "audited d/web -> d/db 32/udp would be dropped by NetworkPolicy d/few: no ingress rule allows it")
        assert [await arrivals(seen, db, port) for port in (31, 33)] == [1, 0]
        log = seen.node.home / "ovn-controller.log"
        await eventually(lambda: "tp_dst=33" in log.read_text())
        assert [log.read_text().count(f"tp_dst={port}\n") for port in (31, 32)] == [1, 0]

        seen.live.ovn.world.delete(ANPS, "trial")
        await seen.apply()
        await eventually(lambda: not audit_starts(seen))


async def test_audits_come_back_after_ovn_controller_and_go_with_the_sampler(bed: Bed) -> None:
    async with observed(bed) as seen:
        db = seen.live.address("db")
        line = "audited d/web -> d/db {}/udp would be dropped by NetworkPolicy d/closed: no ingress rule allows it"
        await seen.apply(network_policy("closed", "d", AUDITED))
        await seen.expect("web", db, 5, line.format(5))
        seen.node.stop("ovn-controller")
        seen.ofctl("del-flows", f"table={AUDIT_TABLES[0]}")
        seen.live.ovn.ovn.start_controller()
        await seen.expect("web", db, 6, line.format(6))

        seen.tasks[0].cancel()
        await eventually(lambda: f"resubmit(,{AUDIT_TABLES[1]})" not in seen.ofctl("dump-flows"))
        assert not audit_starts(seen)
        assert await arrivals(seen, db, 7) == 1


def reply_to(query: dns.message.Message, *addresses: str) -> bytes:
    """Returns an answer with a CNAME, as CDNs give."""
    response = dns.message.make_response(query)
    response.answer.append(dns.rrset.from_text(query.question[0].name, 1, "IN", "CNAME", "edge.example.net."))
    response.answer.append(dns.rrset.from_text("edge.example.net.", 1, "IN", "AAAA" if ":" in addresses[0] else "A", *addresses))
    return response.to_wire()


async def look_up(seen: Observed, server: socket.socket, resolver: str, name: str, *addresses: str) -> None:
    """Lets web ask *resolver* for *name*, and *server* answer with *addresses*."""
    loop = asyncio.get_running_loop()
    client = await seen.site.flow("web", resolver, 53)
    client.send(dns.message.make_query(name, "AAAA" if ":" in addresses[0] else "A").to_wire())
    async with asyncio.timeout(PATIENCE):
        query, asker = await loop.sock_recvfrom(server, 512)
        server.sendto(reply_to(dns.message.from_wire(query), *addresses), asker)
        await loop.sock_recv(client, 512)


async def test_outside_addresses_have_the_names_that_their_pod_looked_up(bed: Bed) -> None:
    async with observed(bed) as seen:
        db, db6, web = seen.live.address("db"), seen.live.address("db", 6), seen.live.address("web")
        backends = piece(endpoint(db, "db", node="node1"), of="dns", namespace="d", ports=[{"protocol": "UDP", "port": 5353}])
        await seen.apply(service("dns", "d", clusterIP=RESOLVER, ports=[{"protocol": "UDP", "port": 53}]), backends)
        balanced, direct = [await seen.site.socket("db", socket.AF_INET6) for _ in range(2)]
        balanced.bind(("::", 5353))
        direct.bind(("::", 53))

        await look_up(seen, balanced, RESOLVER, "API.example.com", "198.51.100.1", "198.51.100.2")
        await look_up(seen, balanced, RESOLVER, "db.d.svc.cluster.local", db)
        await look_up(seen, direct, db6, "six.example.com", OUTSIDE[1])
        direct.sendto(reply_to(dns.message.make_query("planted.example", "A"), "198.51.100.3"), (f"::ffff:{web}", 40_000))
        for address in ("198.51.100.1", "198.51.100.2"):
            await seen.expect("web", address, 443, f"allowed d/web -> api.example.com ({address}) 443/tcp", socket.SOCK_STREAM)
        await seen.expect("web", OUTSIDE[1], 443, "allowed d/web -> six.example.com (2001:db8::9) 443/udp6")
        await seen.expect("web", "198.51.100.3", 443, "allowed d/web -> 198.51.100.3 443/udp")
        await seen.expect("db", "198.51.100.1", 443, "allowed d/db -> 198.51.100.1 443/udp")
        await seen.expect("web", db, PORT, "allowed d/web -> d/db 4000/udp")
        [named] = [flow for flow in seen.collector.connections if flow.destination.domain == "api.example.com"]
        assert named.addresses == ("198.51.100.1", "198.51.100.2")

        await seen.apply(network_policy("out", "d", policyTypes=["Egress"]))
        dropped = "dropped d/web -> api.example.com (198.51.100.1) 80/udp NetworkPolicy d/out: no egress rule allows it"
        await seen.expect("web", "198.51.100.1", 80, dropped)
        assert not seen.collector.lost


async def test_rules_by_name_are_audited_and_named(bed: Bed) -> None:
    async with domains_site(bed) as site, asyncio.TaskGroup() as tasks:
        seen = Observed(site.site, tasks, RATE)
        await site.start_service()
        await seen.apply()

        async def expect(name: str, port: int, line: str) -> None:
            """Looks *name* up again until the agent, which may still be starting, has heard the answer."""
            async with asyncio.timeout(PATIENCE):
                while not any(flow.destination.domain == name for flow in seen.collector.flows):
                    await site.reaches("web", name)
                    await seen.collector.changes.after(seen.collector.changes.count, 1.0)
            address = (await site.resolve("web", name))[-1]
            await seen.expect("web", address, port, line.format(f"d/web -> {name} ({address}) {port}/tcp"), socket.SOCK_STREAM)

        would_drop = "audited {} would be dropped by NetworkPolicy d/out: no egress rule allows it"
        await site.apply(policy("*.shop.test:443", **AUDITED))
        await expect("a.shop.test", 443, "allowed {}")
        await expect("a.shop.test", HTTP, would_drop)
        await expect("a.other.test", 443, would_drop)
        assert await site.reaches("web", "a.other.test")

        await site.apply(policy("*.shop.test:443", **{AUDIT: "false"}))
        await expect("b.shop.test", 443, "allowed {} NetworkPolicy d/out *.shop.test")
        await expect("b.other.test", 443, "dropped {} NetworkPolicy d/out: no egress rule allows it")
        for task in seen.tasks:
            task.cancel()
