"""Rules by DNS name, with real queries and connections through OVN. It runs with both datapaths."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from ovnloom.plugins.acl.fqdn.enforcer import RESPONSES
from ovnloom.plugins.acl.fqdn.service import FqdnService, Limits, clean_up, kinds
from ovnloom.plugins.acl.model import NETWORK_POLICIES
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.sandbox.internet import MANY
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.kubernetes import Caches
from ovnloom.sdk.names import AUDIT
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.functional.acl.domains_site import HTTP, DomainsSite, domains_site, echoes, eventually, policy
from tests.functional.gateway.live import NODE
from tests.functional.probes import PATIENCE
from tests.plugins.acl.words import admin_policy

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
LOCAL_CACHE = "169.254.20.10"


def responses() -> float:
    return RESPONSES.collect()[0].samples[0].value  # type: ignore[index]


def rule(action: str, *domains: str, **more: Any) -> dict[str, Any]:
    return {"action": action, "to": [{"domainNames": list(domains)}], **more}


async def test_a_pod_reaches_what_it_was_told_for_an_allowed_name_and_nothing_else(bed: Bed) -> None:
    async with domains_site(bed, NodePlugin(NodeConfig(local_dns=(LOCAL_CACHE,)), ClusterConfig())) as site:
        await site.start_service()
        await site.apply(policy("*.shop.test:443, API.example.test., edge.cdn.test:79-81"))
        for family in (4, 6):
            for tcp in (False, True):
                for name in ("a.shop.test", "A.b.Shop.test", "alias.shop.test", "big.shop.test"):
                    assert await site.reaches("web", name, family=family, tcp=tcp), (name, family, tcp)
        assert len(await site.resolve("web", "big.shop.test")) == MANY
        assert await site.reaches("web", "api.example.test", HTTP)
        assert await site.reaches("web", "alias.elsewhere.test", HTTP), "the target of its CNAME is allowed"

        sh("ip", "address", "add", f"{LOCAL_CACHE}/32", "dev", "lo")
        await site.serve_dns(NODE, 53, LOCAL_CACHE)
        assert await site.reaches("web", "a.shop.test", server=LOCAL_CACHE)

        [told_to_another] = await site.resolve("other", "a.shop.test")
        assert not any(
            await asyncio.gather(
                site.reaches("web", "a.shop.test", HTTP),
                site.reaches("web", "shop.test"),
                site.reaches("web", "ashop.test"),
                site.reaches("web", "a\\.shop.test"),
                site.reaches("web", "x.api.example.test", family=6),
                site.reaches("web", "a.shop.test", server=site.live.address("dns")),  # not a resolver of the cluster
                site.connect("web", told_to_another),
            )
        )
        before = responses()
        assert await site.reaches("other", "anything.test")
        assert responses() == before, "a Pod without such a policy is not in the path"


async def test_no_first_packet_meets_a_cached_drop(bed: Bed) -> None:
    async with domains_site(bed) as site:
        await site.start_service()
        await site.apply(policy("*.shop.test"))
        with site.live.busy_switch():
            for family in (4, 6):
                assert not await site.reaches("web", "denied.test", family=family)
                for _ in range(20):
                    assert await site.reaches("web", "a.shop.test", family=family)


async def test_connections_outlive_their_address_but_not_their_rule(bed: Bed) -> None:
    async with domains_site(bed, min_ttl=1) as site:
        await site.start_service()
        await site.apply(policy("a.test b.test"))
        [a], [b] = await site.resolve("web", "a.test"), await site.resolve("web", "b.test", 6)
        to_a, to_b = await site.connect("web", a), await site.connect("web", b)
        assert to_a and to_b
        await eventually(lambda: not any("table=237" in flow for flow in site.flows()))
        await site.live.settled()
        assert not await site.connect("web", a)
        assert await echoes(to_a) and await echoes(to_b)
        await site.apply(policy("c.test b.test"))
        assert await echoes(to_b)
        assert not await echoes(to_a)


async def test_rules_follow_policies_and_labels(bed: Bed) -> None:
    async with domains_site(bed) as site:
        await site.start_service()
        await site.apply(policy("a.test:443"), policy("*.test:80", "of-other", app="other"), policy("*.test:80", "plain"))
        [a], [b] = await site.resolve("web", "a.test"), await site.resolve("web", "b.example")
        assert await site.connect("web", a) and await site.connect("web", a, HTTP), "two rules with other ports name it"
        assert not await site.connect("web", b)
        await site.apply(policy("a.test:443 b.example:443"))
        assert await site.connect("web", b), "it has the address in its cache, and does not ask again"

        await site.apply(pod("web", "d", "node1", labels={"app": "other"}))
        assert await site.connect("web", a, HTTP)
        assert not await site.connect("web", a)
        for name in ("out", "of-other", "plain"):
            await site.live.ovn.delete(NETWORK_POLICIES, name, "d")
        await site.show_objects()
        assert len(site.flows()) == 1


async def test_what_was_resolved_during_an_audit_is_allowed_from_the_moment_it_ends(bed: Bed) -> None:
    async with domains_site(bed) as site:
        await site.start_service()
        await site.apply(
            policy("a.test:443", **{AUDIT: "true"}), policy("b.test", "enforced"), policy("b.test", **{AUDIT: "true"}, name="too")
        )
        [a] = await site.resolve("web", "a.test")
        assert await site.reaches("web", "b.test")
        assert not await site.connect("web", a), "an audited policy opens nothing"
        await site.live.apply(policy("a.test:443", **{AUDIT: "false"}))  # the node has not heard of it
        assert await site.connect("web", a)


async def test_an_administrator_s_rules_come_first(bed: Bed) -> None:
    async with domains_site(bed) as site:
        await site.start_service()
        only_http = [{"portNumber": {"protocol": "TCP", "port": HTTP}}]
        rules = [rule("Deny", "bad.shop.test", ports=only_http), rule("Allow", "*.shop.test"), rule("Pass", "*.team.test")]
        deny_the_rest = {"action": "Deny", "to": [{"networks": ["198.18.0.0/16"]}]}
        await site.apply(admin_policy(egress=[*rules, deny_the_rest]), policy("a.team.test bad.shop.test else.test"))
        for client, name in (("web", "a.shop.test"), ("web", "bad.shop.test"), ("web", "a.team.test"), ("other", "b.team.test")):
            assert await site.reaches(client, name), name
        denied = [site.reaches("web", "bad.shop.test", HTTP), site.reaches("web", "b.team.test"), site.reaches("web", "else.test")]
        assert not any(await asyncio.gather(*denied))


async def test_at_its_limit_a_namespace_loses_its_oldest_addresses(bed: Bed) -> None:
    async with domains_site(bed, max_addresses=3) as site:
        await site.start_service()
        await site.apply(policy("*.test"))
        [fixed], [oldest] = await site.resolve("web", "fixed.test"), await site.resolve("web", "a.test")
        for name in ("b.test", "unnamed.example", "fixed.test"):
            await site.resolve("web", name)
        assert not site.events
        assert await site.reaches("web", "c.test")
        assert site.events == [("web", "TooManyAddresses")]
        assert await site.connect("web", fixed)
        assert not await site.connect("web", oldest)


async def keep_connecting(site: DomainsSite, outcomes: list[bool]) -> None:
    while True:
        [address] = await site.resolve("web", "a.test")
        connection = await site.connect("web", address, seconds=PATIENCE)
        outcomes.append(connection is not None)
        if connection:
            connection.close()


async def test_no_response_is_lost_when_another_process_takes_over(bed: Bed) -> None:
    async with domains_site(bed) as site:
        backup, _ = await site.start_service(backup=True)
        await site.apply(policy("*.test"))
        [earlier] = await site.resolve("web", "earlier.test")
        outcomes: list[bool] = []
        site.running.append(connecting := asyncio.create_task(keep_connecting(site, outcomes)))
        for _ in range(3):
            primary, running = await site.start_service()
            await eventually(lambda: primary.is_active and not backup.is_active)  # noqa: B023
            outcomes.clear()
            await eventually(lambda: len(outcomes) > 10 or connecting.done())
            running.cancel()
            await eventually(lambda: backup.is_active)
            outcomes.clear()
            await eventually(lambda: len(outcomes) > 10 or connecting.done())
            assert all(outcomes) and not connecting.done()
        await site.live.settled()
        assert await site.connect("web", earlier)


async def test_it_is_ready_on_a_node_without_ovn_ports_and_starts_with_the_first(bed: Bed) -> None:
    """Beside another CNI plugin, a node has no logical flows until a Pod gets a secondary interface."""
    folders = {"folder": bed.node.home, "ovn_folder": bed.node.home}
    service = FqdnService(Caches(kinds("node1")), Limits(600, 5000), print, backup=False, **folders)
    assert service.problems() == ["it is not connected to the switch"]
    async with asyncio.TaskGroup() as tasks:
        running = tasks.create_task(service.run())
        await eventually(lambda: not service.problems())
        assert not service.is_active
        async with domains_site(bed):
            await eventually(lambda: service.is_active)
            assert not service.problems()
        running.cancel()


async def test_it_is_not_ready_for_pods_while_it_does_not_know_ovn_s_tables(bed: Bed, tmp_path: Path) -> None:
    async with domains_site(bed) as site, asyncio.TaskGroup() as tasks:
        service = FqdnService(site.caches, Limits(600, 5000), print, backup=False, folder=bed.node.home, ovn_folder=tmp_path)
        running = tasks.create_task(service.run())
        await eventually(lambda: service.problems() == ["it waits for the flows of ovn-controller"])
        running.cancel()


async def test_a_response_passes_unread_while_the_flows_are_gone(bed: Bed) -> None:
    """The limitation ``domains-flow-replacement``. Here the service waits, where it otherwise takes some milliseconds."""
    async with domains_site(bed) as site:
        _, running = await site.start_service()
        await site.apply(policy("*.test"))
        running.cancel()
        site.node.stop("ovn-controller")
        site.live.ovn.ovn.start_controller()
        await eventually(lambda: not site.flows())
        await site.live.settled()
        [address] = await site.resolve("web", "a.test")
        await site.start_service()
        await eventually(site.flows)
        await site.live.settled()
        assert not await site.connect("web", address)
        assert await site.reaches("web", "a.test")


async def test_a_machine_that_migrates_here_is_told_that_its_addresses_do_not(bed: Bed) -> None:
    """The limitation ``domains-migration``."""
    async with domains_site(bed) as site:
        await site.start_service()
        await site.apply(policy("*.test"))
        [address] = await site.resolve("web", "a.test")
        await site.apply(pod("target", "d", "node1", labels={"app": "web", "kubevirt.io/migrationJobUID": "1"}))
        assert site.events == [("target", "AddressesNotMigrated")]
        assert not await site.connect("target", address)


async def test_its_flows_return_after_a_wipe_and_go_when_it_is_turned_off(bed: Bed) -> None:
    async with domains_site(bed) as site:
        _, running = await site.start_service()
        await site.apply(policy("*.test"))
        [address] = await site.resolve("web", "a.test")
        installed = len(site.flows())
        site.node.stop("ovn-controller")
        site.live.ovn.ovn.start_controller()
        await site.live.settled()
        await eventually(lambda: len(site.flows()) == installed)
        await site.live.settled()
        assert await site.connect("web", address)
        assert site.events == [("web", "DnsNotRead")]

        running.cancel()
        await clean_up(site.node.home)
        assert not site.flows()
        assert not (site.node.home / "fqdn").exists()
