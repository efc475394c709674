"""What ovnloom knows of OVN's pipeline agrees with the OVN that runs, and with another version the agent keeps out of it."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from ovnloom.agent.base.metrics import OVN_UNSUPPORTED
from ovnloom.agent.flows import affinity, fragments, hairpin
from ovnloom.plugins.nat import announcements
from ovnloom.sdk.pipeline import Pipeline, PipelineWatch, Unsupported, releases
from ovnloom.sdk.pipeline import watch as pipeline_watch
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.functional.gateway.live import LiveCluster, live_cluster
from tests.functional.nat.test_ways import Site
from tests.functional.probes import PATIENCE

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
OUR_COOKIES = {affinity.COOKIE, fragments.COOKIE, hairpin.COOKIE, announcements.COOKIE}


def bridge_flows(live: LiveCluster) -> list[tuple[int, int, str]]:
    """Returns the cookie, the table and the text of each flow."""
    node = live.bed.node
    dumped = node.run("ovs-ofctl", "-O", "OpenFlow15", "dump-flows", f"unix:{node.home}/br-int.mgmt")
    found = re.findall(r"cookie=(0x\w+),.*?table=(\d+),(.*)", dumped)
    return [(int(cookie, 16), int(table), text) for cookie, table, text in found]


def our_cookies(live: LiveCluster) -> set[int]:
    return {cookie for cookie, _, _ in bridge_flows(live)} & OUR_COOKIES


async def restart_controller(live: LiveCluster, program: str, is_found: Callable[[object], bool]) -> None:
    watch = live.bed.agent.ovn_flows.watch
    live.bed.node.stop("ovn-controller")
    live.ovn.ovn.start_controller(program)
    await asyncio.wait_for(watch.changes.wait_until(lambda: is_found(watch.current)), PATIENCE)
    await live.settled()


async def test_each_stage_is_in_the_table_that_the_release_names(bed: Bed) -> None:
    async with live_cluster(bed) as live:
        await live.apply(pod("web", "d", "node1"))
        pipeline = bed.agent.ovn_flows.watch.current
        assert isinstance(pipeline, Pipeline)
        listed = bed.node.run("ovn-sbctl", f"--db={live.ovn.ovn.remote('sb')}", "--uuid", "lflow-list")
        stage_of = {int(cookie, 16): stage for cookie, stage in re.findall(r"uuid=(0x\w+), table=\d+ *\((\w+)", listed)}
        of_ovn = [flow for flow in bridge_flows(live) if flow[0] < 2**32]

        tables = {stage_of[cookie]: table for cookie, table, _ in of_ovn if cookie in stage_of}
        for stage in pipeline.northd.stages:
            assert tables[stage] == pipeline.table(stage), stage

        text = "\n".join(text for _, _, text in of_ovn)
        ours = {releases.NEIGHBOUR_REQUESTS_TABLE, releases.FRAGMENTS_TABLE, *releases.SAMPLING_TABLES, *releases.AFFINITY_TABLES}
        assert not ours & {table for _, table, _ in of_ovn}
        masks = re.findall(r"reg10=\w+/(0x\w+)", text) + re.findall(r"/(0x\w+)->reg10", text)
        assert masks
        for mask in masks:
            assert not int(mask, 16) & sum(releases.FREE_FLAGS), mask

        for mask in re.findall(r"reg9=\w+/(0x\w+)", text) + re.findall(r"/(0x\w+)->reg9", text):
            assert not int(mask, 16) & sum(releases.FREE_SESSION_BITS), mask

        for cookie, table, flow in of_ovn:
            if "_out_" in stage_of.get(cookie, "") and table == tables[stage_of[cookie]]:
                assert releases.FREE_IN_EGRESS not in flow, flow
                may_recirculate = table < pipeline.tables.egress + releases.EGRESS_STAGES_THAT_TRACK
                assert may_recirculate or "table=" not in flow, flow


async def test_with_an_unknown_version_pods_talk_and_the_agent_has_no_flows_there(bed: Bed) -> None:
    """The other version is the real ovn-controller with another number in its file."""
    node, flows = bed.node, bed.agent.ovn_flows
    async with live_cluster(bed) as live, AsyncExitStack() as stack:
        site = Site(live, stack)
        await live.apply(pod("client", "d", "node1"), pod("web", "d", "node1"))
        await site.serve("web")
        usual_warning = flows.warning
        assert our_cookies(live) == OUR_COOKIES
        if "26.03" in node.run("ovn-northd", "--version"):
            assert "northd-26-03" in bed.agent._warnings()["UnsupportedOvnVersion"]
        else:
            assert not usual_warning

        version = node.run("ovn-controller", "--version").split()[1]
        future = f"{node.home}/ovn-controller"
        node.run("sh", "-c", f'sed "s/{re.escape(version)}/99.03.0/g" "$(command -v ovn-controller)" > {future} && chmod +x {future}')
        await restart_controller(live, future, lambda layout: isinstance(layout, Unsupported))
        assert await site.ask("client", (live.address("web"),)) == [f"web {live.address('client')}"]
        assert not our_cookies(live)
        assert "ovn-controller is OVN 99.03.0" in bed.agent._warnings()["UnsupportedOvnVersion"]
        assert OVN_UNSUPPORTED._value.get() == 1

        await restart_controller(live, "ovn-controller", lambda layout: isinstance(layout, Pipeline))
        assert our_cookies(live) == OUR_COOKIES and flows.warning == usual_warning
        assert OVN_UNSUPPORTED._value.get() == bool(usual_warning)


async def test_an_ovn_controller_that_never_answers_is_reported(bed: Bed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pipeline_watch, "MAX_SILENT", 0.0)
    async with live_cluster(bed) as live:
        await live.apply(pod("web", "d", "node1"))
        watch = PipelineWatch(bed.node.home, ovn_folder=tmp_path)
        watching = asyncio.create_task(watch.run())
        layout = await asyncio.wait_for(watch.changes.wait_for(lambda: watch.current), PATIENCE)
        watching.cancel()
    assert isinstance(layout, Unsupported) and "does not tell its version" in layout.reason
