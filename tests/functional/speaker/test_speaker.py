"""The speaker's BIRD speaks to real routers. What the API server would tell is put into the caches: see ``tests/e2e`` for the rest."""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
from structlog.testing import capture_logs

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.resource import key_of
from ovnloom.plugins.speaker.commands import Speaker
from ovnloom.plugins.speaker.model import PODS
from tests.agent.node import sh
from tests.conventions import repository
from tests.functional.speaker.conftest import Lab, node, run_pod, subnet
from tests.functional.speaker.routers import Router, within

pytestmark = pytest.mark.node
BOTH = "192.0.2.2,192.0.2.3"
WHOLE = {"10.16.0.0/16", "fd00:10:16::/112"}
V4, V6 = {"10.16.0.0/16"}, {"fd00:10:16::/112"}


async def learned(router: Router, blocks: set[str], seconds: float = 60.0) -> float:
    """Seconds until *router* knew exactly *blocks*."""
    return await asyncio.to_thread(router.until, lambda found: found.keys() == blocks, f"routes {sorted(blocks)}", seconds)


async def samples(speaker: Speaker, name: str, **labels: str) -> list[float]:
    """The values of a metric, as a scrape would have them."""
    families = await asyncio.to_thread(lambda: list(speaker.metrics().collect()))
    return [s.value for family in families for s in family.samples if s.name == name and labels.items() <= s.labels.items()]


async def measured(speaker: Speaker, name: str, **labels: str) -> float:
    [found] = await samples(speaker, name, **labels)
    return found


async def becomes(speaker: Speaker, value: float, name: str, **labels: str) -> None:
    for _ in range(600):  # shorter than the hold time
        if await samples(speaker, name, **labels) == [value]:
            return
        await asyncio.sleep(0.1)
    pytest.fail(f"{name} {labels} does not become {value}: {await samples(speaker, name)}")


def process(speaker: Speaker) -> int:
    """The process of BIRD."""
    folder = str(speaker.engine.socket.parent)
    return next(int(p.name) for p in Path("/proc").glob("[0-9]*") if f"{folder}/bird.conf" in _words(p) and "bird" in _words(p)[:1])


def _words(path: Path) -> list[str]:
    try:
        return (path / "cmdline").read_text().split("\0")
    except OSError:
        return []


async def test_routes_come_and_go_with_pods(lab: Lab) -> None:
    lab.bird.start("192.0.2.1")
    lab.frr.start("192.0.2.1")
    async with lab.speaker(subnet(), neighborAddress=BOTH, extendedNexthop=True) as speaker:
        for router in (lab.bird, lab.frr):
            await learned(router, WHOLE)
        web = run_pod(speaker, "web", "10.16.0.7,fd00:10:16::7")
        for router in (lab.bird, lab.frr):
            await learned(router, {*WHOLE, "10.16.0.7/32", "fd00:10:16::7/128"})
        found = lab.bird.routes()
        assert (found["10.16.0.7/32"], found["fd00:10:16::7/128"]) == ("192.0.2.1", "2001:db8::1")
        speaker.announcer.pods.remove(key_of(PODS, web))
        for router in (lab.bird, lab.frr):
            await learned(router, WHOLE)
        assert await measured(speaker, "ovnloom_speaker_routes", family="ipv6") == 1
    for router in (lab.bird, lab.frr):
        await learned(router, set())  # it said that it goes: the hold time is longer


async def test_the_addresses_of_an_interface_are_announced_while_it_has_them(lab: Lab) -> None:
    """As in the Pod of a NAT gateway."""
    lab.bird.start("192.0.2.1")
    eips = {"203.0.113.7/32", "2001:db8:7::7/128"}
    async with lab.speaker(interface="lo", neighborAddress="192.0.2.2", extendedNexthop=True):
        for verb, expected in (("add", eips), ("delete", set())):
            for address in eips:
                sh("ip", "-n", lab.names[0], "address", verb, address, "dev", "lo")
            await learned(lab.bird, expected)


@pytest.mark.on_demand
async def test_who_types_gobgp_is_answered(lab: Lab) -> None:
    """As in Kube-OVN's speaker, with BIRD's socket where the pod has it."""
    lab.frr.start("192.0.2.1")
    async with lab.speaker(subnet(), neighborAddress="192.0.2.3"):
        await learned(lab.frr, V4)
        shutil.copy(repository.ROOT / "deploy/image/scripts/gobgp", folder := lab.home / "speaker")

        async def typed(words: str) -> str:
            script = f"mount --bind {folder} /mnt; mount -t tmpfs run /run; ln -s /mnt /run/bird; /mnt/gobgp {words}"
            return await asyncio.to_thread(sh, *within(lab.names[0], lab.product, folder), "sh", "-ec", script)

        assert re.search(r"192\.0\.2\.3 .* Established", await typed("neighbor"))
        assert "Neighbor AS:      65001" in await typed("neighbor 192.0.2.3")
        for words in ("global rib", "neighbor 192.0.2.3 adj-out"):
            assert "10.16.0.0/16" in await typed(words)


async def test_the_routers_of_the_readme(lab: Lab) -> None:
    """Their configuration files, as they are printed."""
    files = {text.split(maxsplit=2)[1]: text for text in repository.blocks(repository.text("plugins/speaker/README.md"), "text")}
    lab.bird.run(files["/etc/bird/bird.conf"])
    lab.frr.run(files["/etc/frr/frr.conf"])
    async with lab.speaker(subnet("local"), neighborAddress=BOTH) as speaker:
        run_pod(speaker, "web", "10.16.0.7")
        for router in (lab.bird, lab.frr):
            await asyncio.to_thread(router.until, {"10.16.0.7/32": "192.0.2.1"}.__eq__, "route to the pod")


@pytest.mark.on_demand
async def test_routes_follow_the_address_of_the_node(lab: Lab) -> None:
    """The session goes on."""
    lab.bird.start("192.0.2.1")
    lab.frr.start("192.0.2.1")
    async with lab.speaker(subnet(), neighborAddress=BOTH) as speaker:
        for router in (lab.bird, lab.frr):
            await learned(router, V4)
        sh("ip", "-n", lab.names[0], "address", "add", "192.0.2.77/24", "dev", "eth0")
        lab.source = "192.0.2.77"
        run_pod(speaker, "web", "10.16.0.7")
        for router in (lab.bird, lab.frr):
            moved = dict.fromkeys((*V4, "10.16.0.7/32"), "192.0.2.77")
            await asyncio.to_thread(router.until, moved.__eq__, f"routes {moved}")
            assert await measured(speaker, "kube_ovn_speaker_bgp_peer_flap_count", peer=router.address) == 0


@pytest.mark.on_demand
async def test_a_restart_with_graceful_restart_withdraws_nothing(lab: Lab) -> None:
    """Also when BFD has noticed, and while another neighbour is away: then those that are there hear of new pods all the same."""
    lab.bird.start("192.0.2.1", "graceful restart yes; bfd graceful;", bfd="interval 1 s;")
    lab.frr.start("192.0.2.1", bfd=True)
    settings = {"neighborAddress": f"{BOTH},192.0.2.99", "gracefulRestart": True, "enableBfd": True}
    async with lab.speaker(subnet(), **settings) as speaker:
        for router in (lab.bird, lab.frr):
            await learned(router, V4)
            await becomes(speaker, 1, "kube_ovn_speaker_bfd_peer_up", peer=router.address)
    await asyncio.sleep(4)  # BFD waits for 3 s
    for router in (lab.bird, lab.frr):
        assert router.routes().keys() == V4
    async with lab.speaker(subnet(), **settings) as speaker:
        await becomes(speaker, 1, "kube_ovn_speaker_bgp_peer_up", peer="192.0.2.2")
        run_pod(speaker, "web", "10.16.0.7")
        await learned(lab.bird, {*V4, "10.16.0.7/32"})
        await learned(lab.frr, {*V4, "10.16.0.7/32"})
    assert not lab.bird.removed


async def test_password(lab: Lab) -> None:
    (lab.home / "auth-password").write_text("open sesame\n")
    (lab.home / "other").write_text("wrong")
    lab.bird.start("192.0.2.1", 'password "open sesame";')
    lab.frr.start("192.0.2.1", "password something")
    neighbors = [{"address": "192.0.2.3", "authKey": "other"}]
    async with lab.speaker(subnet(), neighborAddress="192.0.2.2", neighbors=neighbors, authSecret="bgp") as speaker:
        await learned(lab.bird, V4)
        assert await measured(speaker, "kube_ovn_speaker_bgp_peer_up", peer="192.0.2.3", peer_asn="65001") == 0
    assert not lab.frr.routes()


async def test_a_missing_password_is_named(lab: Lab) -> None:
    with pytest.raises(ConfigError, match="Secret bgp: has no readable key auth-password"):
        async with lab.speaker(neighborAddress="192.0.2.2", authSecret="bgp") as speaker:
            await speaker.speak()


@pytest.mark.on_demand
async def test_neighbors_call_a_passive_speaker(lab: Lab) -> None:
    lab.frr.start("192.0.2.1", "timers connect 1")
    async with lab.speaker(subnet(), neighborAddress="192.0.2.3", passivemode=True):
        await learned(lab.frr, V4)


async def test_ipv6_neighbor_gets_both_families(lab: Lab) -> None:
    lab.bird6.start("2001:db8::1", families=(6,))
    async with lab.speaker(subnet(), neighborIpv6Address="2001:db8::2"):
        await learned(lab.bird6, V6)
    lab.bird6.stop()
    lab.bird6.start("2001:db8::1", extended=True)
    async with lab.speaker(subnet(), neighborIpv6Address="2001:db8::2", extendedNexthop=True):
        await learned(lab.bird6, WHOLE)
        assert lab.bird6.routes()["10.16.0.0/16"] == "2001:db8::1"


@pytest.mark.on_demand
async def test_a_neighbor_behind_a_router(lab: Lab) -> None:
    here, _, there = lab.names
    sh("ip", "-n", there, "address", "add", "198.51.100.3/32", "dev", "lo")
    sh("ip", "-n", here, "route", "add", "198.51.100.3", "via", "192.0.2.3")
    lab.frr.start("192.0.2.1", "ebgp-multihop 2", "update-source 198.51.100.3")
    with capture_logs() as logs:
        async with lab.speaker(subnet(), neighborAddress="198.51.100.3") as speaker:
            await becomes(speaker, 1, "kube_ovn_speaker_bgp_peer_session_state", peer="198.51.100.3")
    assert "ebgpMultihop" in next(one["reason"] for one in logs if one["event"] == "neighbor.not_connected")
    lab.frr.stop()
    lab.frr.start("192.0.2.1", "ebgp-multihop 2", "update-source 198.51.100.3", bfd=True, bfd_from="198.51.100.3")
    async with lab.speaker(subnet(), neighborAddress="198.51.100.3", ebgpMultihop=2, enableBfd=True) as speaker:
        await learned(lab.frr, V4)
        await becomes(speaker, 1, "kube_ovn_speaker_bfd_peer_up", peer="198.51.100.3")


@pytest.mark.on_demand
async def test_bfd_with_a_router_of_the_same_as(lab: Lab) -> None:
    """On the node's network, FRR speaks BFD for one hop. Another router that is further away changes nothing there."""
    lab.frr.start("192.0.2.1", "remote-as 65001", bfd=True)
    settings = {"neighborAddress": "192.0.2.3,198.51.100.3", "clusterAs": 65001, "ebgpMultihop": 2, "enableBfd": True}
    async with lab.speaker(subnet(), **settings) as speaker:
        await learned(lab.frr, V4)
        await becomes(speaker, 1, "kube_ovn_speaker_bfd_peer_up", peer="192.0.2.3")


@pytest.mark.on_demand
async def test_link_local_neighbor(lab: Lab) -> None:
    """One without its interface is left out, and said."""
    [address] = re.findall(r"inet6 (fe80\S+)/64", sh("ip", "-n", lab.names[1], "-6", "address", "show", "dev", "eth0"))
    lab.bird6.run(
        """log stderr all; router id 192.0.2.2; protocol device {} protocol direct { ipv6; }
        protocol bgp nodes { local as 65001; neighbor range fe80::/10 as 65000; interface "eth0"; ipv6 { import all; export none; }; }"""
    )
    with capture_logs() as logs:
        async with lab.speaker(subnet(), neighborIpv6Address=f"{address}%eth0,fe80::1") as speaker:
            await learned(lab.bird6, V6)
            await becomes(speaker, 1, "kube_ovn_speaker_bgp_peer_up", peer=f"{address}%eth0")
            assert await measured(speaker, "ovnloom_speaker_session_problem", peer="fe80::1") == 1
    [told] = [one["reason"] for one in logs if one["event"] == "neighbor.not_connected" and one["neighbor"] == "fe80::1"]
    assert "which interface is this link-local address on?" in told


@pytest.mark.on_demand
async def test_neighbors_follow_the_labels_of_the_node(lab: Lab) -> None:
    lab.bird.start("192.0.2.1")
    lab.frr.start("192.0.2.1")
    racks = [{"address": f"192.0.2.{n}", "nodeSelector": {"rack": rack}} for n, rack in ((2, "a"), (3, "b"))]
    async with lab.speaker(subnet(), neighbors=racks) as speaker:
        speaker.node.upsert(node(rack="a"))
        await learned(lab.bird, V4)
        assert not lab.frr.routes()
        speaker.node.upsert(node(rack="b"))
        await learned(lab.frr, V4)
        await learned(lab.bird, set())


async def test_bfd_notices_a_dead_neighbor(lab: Lab) -> None:
    fast = {"enableBfd": True, "bfdMinTx": 1000, "bfdMinRx": 1000}  # a busy machine keeps a living neighbour silent for a moment
    lab.bird.start("192.0.2.1", "bfd yes;", bfd="interval 1 s;")
    lab.frr.start("192.0.2.1", bfd=True)
    async with lab.speaker(subnet(), neighborAddress=BOTH, **fast) as speaker:
        for peer in ("192.0.2.2", "192.0.2.3"):
            await becomes(speaker, 4, "kube_ovn_speaker_bfd_peer_remote_session_state", peer=peer)
            await becomes(speaker, 1, "kube_ovn_speaker_bgp_peer_up", peer=peer)
        lab.frr.freeze()  # its connections stay, and say nothing
        await becomes(speaker, 0, "kube_ovn_speaker_bgp_peer_up", peer="192.0.2.3")  # the hold time is 90 s
        assert await measured(speaker, "kube_ovn_speaker_bfd_peer_failure_transitions", peer="192.0.2.3") >= 1
        for name, labels in (("peer", {"peer": "192.0.2.2"}), ("server", {})):
            before = await measured(speaker, f"kube_ovn_speaker_bfd_{name}_received_packets", **labels)
            while await measured(speaker, f"kube_ovn_speaker_bfd_{name}_received_packets", **labels) <= before:  # noqa: ASYNC110
                await asyncio.sleep(0.1)
        assert await measured(speaker, "kube_ovn_speaker_bgp_peer_flap_count", peer="192.0.2.2") == 0


@pytest.mark.on_demand
@pytest.mark.parametrize(
    ("router", "settings", "reason"),
    [
        ("", {}, "nothing listens at its TCP port 179"),
        pytest.param("", {"neighborAddress": "192.0.2.88"}, "no host answers at this address", marks=pytest.mark.on_demand),
        pytest.param(
            "", {"neighborAddress": "203.0.113.9", "ebgpMultihop": 3}, "this node has no route to it", marks=pytest.mark.on_demand
        ),
        ("192.0.2.1", {"neighborAs": 65009}, "its AS number is 65001, not the configured one"),
        pytest.param("192.0.2.1", {"clusterAs": 65009}, "it expects another AS number of us than 65009", marks=pytest.mark.on_demand),
        pytest.param(
            "192.0.2.1 password two",
            {"authSecret": "bgp"},
            "does not answer at TCP port 179: its password is another one",
            marks=pytest.mark.on_demand,
        ),
        pytest.param("192.0.2.77", {}, "in its configuration 192.0.2.1 is no neighbour", marks=pytest.mark.on_demand),
    ],
)
async def test_why_there_is_no_session_is_told_once(lab: Lab, router: str, settings: dict[str, Any], reason: str) -> None:
    (lab.home / "auth-password").write_text("one")
    if router:
        lab.frr.start(*router.split(" ", 1))
    with capture_logs() as logs:
        async with lab.speaker(subnet(), **{"neighborAddress": "192.0.2.3", **settings}) as speaker:
            while not (found := [one["reason"] for one in logs if one["event"] == "neighbor.not_connected"]):  # noqa: ASYNC110
                await asyncio.sleep(0.1)
            assert reason in found[0]
            [peer] = speaker.history.no_session
            assert await measured(speaker, "ovnloom_speaker_session_problem", peer=peer, reason=found[0]) == 1
            await asyncio.sleep(4)  # it tries again meanwhile
    assert [one["event"] for one in logs if one["log_level"] != "info"] == ["neighbor.not_connected"]


@pytest.mark.on_demand
async def test_a_neighbor_that_comes_back_learns_all(lab: Lab) -> None:
    lab.bird.start("192.0.2.1")
    async with lab.speaker(subnet(), neighborAddress="192.0.2.2") as speaker:
        await learned(lab.bird, V4)
        lab.bird.stop()
        await becomes(speaker, 1, "kube_ovn_speaker_bgp_peer_flap_count", peer="192.0.2.2")
        assert speaker.history.no_session["192.0.2.2"]
        lab.bird.start("192.0.2.1")
        await learned(lab.bird, V4)
        await becomes(speaker, 1, "kube_ovn_speaker_bgp_peer_up", peer="192.0.2.2")
        assert not speaker.history.no_session


@pytest.fixture(
    params=["garbage", pytest.param("reset", marks=pytest.mark.on_demand), pytest.param("silence", marks=pytest.mark.on_demand)]
)
def liar(lab: Lab, request: pytest.FixtureRequest) -> Iterator[str]:
    """The address of a neighbour that speaks no BGP."""
    script, address = Path(__file__).with_name("nonsense.py"), "192.0.2.3"
    words = ["ip", "netns", "exec", lab.names[2], sys.executable, str(script), address, request.param]
    with subprocess.Popen(words, stdout=subprocess.PIPE) as running:
        assert running.stdout and running.stdout.readline() == b"ready\n"
        yield address
        running.kill()


async def test_nonsense_harms_nobody(lab: Lab, liar: str) -> None:
    lab.bird.start("192.0.2.1")
    async with lab.speaker(subnet(), neighborAddress=f"192.0.2.2,{liar}") as speaker:
        await learned(lab.bird, V4)
        await asyncio.sleep(3)
        assert await measured(speaker, "kube_ovn_speaker_bgp_peer_up", peer=liar) == 0
        assert await measured(speaker, "kube_ovn_speaker_bgp_peer_flap_count", peer="192.0.2.2") == 0
        assert await measured(speaker, "ovnloom_speaker_bird_starts_total") == 1
        assert not speaker.unready()


async def test_bird_is_started_again(lab: Lab) -> None:
    lab.bird.start("192.0.2.1")
    async with lab.speaker(subnet(), neighborAddress="192.0.2.2") as speaker:
        await learned(lab.bird, V4)
        os.kill(process(speaker), signal.SIGKILL)
        await asyncio.to_thread(lab.bird.until, lambda _: set(lab.bird.removed) == V4, "end of the route")
        await learned(lab.bird, V4)
        assert await measured(speaker, "ovnloom_speaker_bird_starts_total") == 2


def memory(pid: int | str) -> int:
    """KiB."""
    lines: Mapping[str, str] = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return int(lines["VmRSS"].split()[0])


@pytest.mark.on_demand
async def test_memory_does_not_grow_with_changes(lab: Lab) -> None:
    lab.bird.start("192.0.2.1")
    async with lab.speaker(subnet(), neighborAddress="192.0.2.2") as speaker:
        await learned(lab.bird, V4)
        sizes = []
        for number in range(10_000):
            address = f"10.16.{number // 250}.{number % 250 + 1}"
            one = run_pod(speaker, "web", address)
            await asyncio.sleep(0.001)
            if number % 1000 == 999:
                await learned(lab.bird, {*V4, f"{address}/32"})
                sizes.append((memory(process(speaker)), memory("self")))
            speaker.announcer.pods.remove(key_of(PODS, one))
        first, last = sizes[1], sizes[-1]
        assert last[0] - first[0] < 1024 and last[1] - first[1] < 4096, sizes
