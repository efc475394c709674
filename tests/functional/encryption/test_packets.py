"""Encryption with real packets. ``OVNLOOM_TESTS=full`` adds IPv6, VXLAN, the kernel's way of sending, and what can go wrong."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, nullcontext

import pytest

from ovnloom.plugins.encryption.model import ROTATE_KEY
from ovnloom.sdk.names import POD_MTU
from tests.agent.node import need_node
from tests.functional.apiserver import ApiServer, crds, running
from tests.functional.encryption.nodes import MARKER, Site
from tests.thorough import FULL

pytestmark = [pytest.mark.node, pytest.mark.ovn, pytest.mark.kube]


@pytest.fixture(scope="module")
def api() -> Iterator[ApiServer]:
    need_node()
    for server in running():
        server.install(*crds("subnets", "ips"))
        yield server


@pytest.fixture
def site(api: ApiServer, request: pytest.FixtureRequest) -> Iterator[Site]:
    datapath, tunnel, version = request.param.split("-")
    with ExitStack() as stack:
        yield Site(api, stack, datapath, tunnel, int(version))


def while_devices_change(site: Site) -> AbstractContextManager[None]:
    """The userspace datapath may drop tunnel packets for a moment whenever any device of its node changes."""
    return nullcontext() if site.datapath == "netdev" else site.lossless()


def rotate(site: Site) -> None:
    """Both nodes at once, which is the harder case."""
    old = {machine.name: machine.public_keys for machine in site.machines}
    for machine in site.machines:
        machine.annotate({ROTATE_KEY: old[machine.name][0]})
    for machine in site.machines:
        machine.wait(lambda machine=machine: old[machine.name][0] not in machine.public_keys, "the end of the rotation")  # type: ignore[misc]
    for machine in site.machines:
        machine.wait(lambda machine=machine: old[machine.other.name][0] not in machine.node.run("wg"), "the old key to go")  # type: ignore[misc]


@pytest.mark.parametrize("site", ["netdev-geneve-4"], indirect=True)
def test_the_wire_shows_nothing_and_a_rotation_loses_nothing(site: Site) -> None:
    first, second = site.machines
    assert site.is_readable()
    first.start_wireguard()
    first.start_agent()
    with site.wiretap() as frames:
        assert site.heard() == [False, False], "a strict node neither accepts nor sends clear packets"
    assert sum(MARKER in frame for frame in frames) == 1, "only that of the other node is on the wire"
    second.start_wireguard()
    second.start_agent()
    for machine in site.machines:
        machine.wait_for_peer("encrypted")
    with site.lossless(), site.secret():
        rotate(site)


if FULL:

    @pytest.mark.parametrize("site", ["netdev-geneve-4", "netdev-vxlan-6", "system-vxlan-4", "system-vxlan-6"], indirect=True)
    def test_from_clear_to_strict_over_a_rotation_and_a_restart_and_back(site: Site) -> None:
        first, second = site.machines
        assert site.is_readable()
        (second.home / "node.pem").rename(second.home / "later.pem")
        with while_devices_change(site):
            for machine in site.machines:
                machine.start_wireguard()
                machine.start_agent(mode="permissive")
            first.wait(lambda: (first.label, second.label) == ("partial", "failed"), "the labels")
            second.wait(lambda: "there is no certificate" in second.log, "the reason")
        assert site.is_readable()
        with site.lossless():
            (second.home / "later.pem").rename(second.home / "node.pem")
            for machine in site.machines:
                machine.wait(lambda machine=machine: machine.label == "permissive", "its label")  # type: ignore[misc]
        with site.lossless(), site.secret():
            assert site.pods_talk(site.pod_mtu), "a Pod from before keeps its MTU"
            assert first.metadata["annotations"][POD_MTU] == str(site.pod_mtu - (100 if site.version == 6 else 80))
            first.start_agent(mode="strict")
            rotate(site)
            keys, version = json.loads((first.home / "encryption/keys.json").read_text()), first.metadata["resourceVersion"]
            assert first.label == "strict" and keys[0]["private"] not in first.log + json.dumps(first.metadata)
            first.start_agent(mode="strict")
            first.wait_for_peer("encrypted")
            assert ".written" not in first.log and first.metadata["resourceVersion"] == version, first.log

        second.remove()
        first.wait_for_peer("dropped")
        assert 'ovnloom_encryption_peer_unreachable{peer="n2"} 1.0' in first.metrics()
        with site.wiretap() as frames:
            assert site.heard() == [False, False], "a strict node neither accepts nor sends clear packets"
        assert sum(MARKER in frame for frame in frames) == 1, "only that of the other node is on the wire"
        first.remove()
        assert site.is_readable()
        for machine in site.machines:
            machine.stop_wireguard()  # the chart deletes this Pod, which would make the devices again
            assert not [
                word for word in ("-wg", "61020", "encryption", "wireguard", "cookie", "overhead", "flows") if word in machine.state()
            ]

    @pytest.mark.parametrize("site", ["netdev-geneve-4", "system-vxlan-4"], indirect=True)
    def test_what_goes_wrong_shows_nothing_and_is_repaired(site: Site) -> None:
        first, second = site.machines
        with site.secret():
            for machine in site.machines:
                machine.start_agent()
            assert site.heard() == [False, False] and first.label == "failed", "strict, also while there is no WireGuard"
            for machine in site.machines:
                machine.start_wireguard()
            site.wait_for_pods("encryption")

            first.stop_wireguard()
            assert site.heard() == [False, False]
            first.start_wireguard()
            site.wait_for_pods("the devices to get their keys again")

            first.sh("nft flush ruleset; ip route flush table 61020 || :")
            first.wait(lambda: "ovnloom-encryption" in first.sh("nft list tables"), "its tables")
            site.wait_for_pods("the repair")

            with site.lossless():  # a peer whose agent is down keeps the old key alive
                second.stop_agent()
                first.annotate({ROTATE_KEY: "now"})
                first.wait(lambda: len(first.public_keys) == 2, "a second key")
                second.start_agent()
                first.wait(lambda: len(first.public_keys) == 1, "the end of the rotation")
                rotate(site)

            key = second.public_keys[0]
            site.api.request("DELETE", "/api/v1/nodes/n2")
            first.wait(lambda: key not in first.node.run("wg"), "a removed node to be no peer")
            assert site.heard() == [False, False]
        first.wait(lambda: b"it is not a Node of this cluster" in site.api.request("GET", "/api/v1/events"), "an Event")

        first.stop_wireguard()
        first.remove("--stopped", str(first.home))
        left = first.sh("ip link; ip rule; nft list tables") + " ".join(path.name for path in first.home.glob("*/"))
        assert not [word for word in ("-wg", "61020", "encryption", "flows") if word in left]

    @pytest.mark.parametrize("site", ["netdev-geneve-4", "system-vxlan-6"], indirect=True)
    def test_clear_networks_pass_and_nodes_leave_one_by_one(site: Site) -> None:
        first, second = site.machines
        with while_devices_change(site):
            first.start_wireguard()
            first.start_agent(clearNetworks=[second.address])
            assert site.is_readable()
            first.start_agent(mode="permissive")
            second.start_wireguard()
            second.start_agent(mode="permissive")
            for machine in site.machines:
                machine.wait_for_peer("encrypted")
            assert not site.is_readable()
            for machine in site.machines:
                machine.remove()
                assert site.is_readable()
