"""A virtual machine migrates between two nodes. A network namespace plays the guest: it moves from one pod's bridge to the other's, and
sends the RARP that QEMU sends. ``test_qemu.py`` has a real guest, and ``cluster.py`` says what else is real.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from itertools import count

import pytest

from ovnloom.sdk.internal.kernel.settings import set_checksum
from tests.agent.node import sh
from tests.functional.controller.conftest import CRDS, until
from tests.functional.kubevirt.cluster import BRIDGE, MACHINE, NAMESPACE, PORT, Cluster, RunningPod, plain_pod, two_nodes
from tests.functional.ovn_server import Ovn
from tests.functional.vpc.site import answers, answers_once, wait_for_answers
from tests.plugins.subnet import kubevirt
from tests.plugins.subnet.kubevirt import Manifest

pytestmark = [pytest.mark.node, pytest.mark.ovn, pytest.mark.kube]

RARP, ECHO = 0x8035, 7


class Guest:
    """It has the addresses of the pod that it starts in."""

    def __init__(self, cluster: Cluster, pod: RunningPod) -> None:
        self.pod, self.itself = pod, pod._replace(space=cluster.namespace("guest"))
        space = self.itself.space
        sh("ip", "link", "add", "tap0", "netns", pod.space, "type", "veth", "peer", "name", "eth0", "address", pod.mac, "netns", space)
        sh("ip", "-n", space, "address", "add", f"{pod.address}/24", "dev", "eth0")
        sh("ip", "-n", space, "link", "set", "eth0", "up")
        self.move_to(pod)

    def move_to(self, pod: RunningPod) -> None:
        sh("ip", "-n", self.pod.space, "link", "set", "tap0", "netns", pod.space)
        sh("ip", "-n", pod.space, "link", "set", "tap0", "master", BRIDGE, "up")
        self.pod = pod

    async def announce(self) -> None:
        mac = bytes.fromhex(self.pod.mac.replace(":", ""))
        frame = b"\xff" * 6 + mac + struct.pack("!HHHBBH", RARP, 1, 0x0800, 6, 4, 3) + (mac + bytes(4)) * 2
        with await self.itself.inside(lambda: socket.socket(socket.AF_PACKET, socket.SOCK_RAW)) as link:
            await self.itself.inside(lambda: link.sendto(frame.ljust(60, b"\0"), ("eth0", 0)))


async def test_a_machine_moves_and_keeps_its_connection(ovn: Ovn) -> None:
    async with two_nodes(ovn) as cluster:
        client = await cluster.run(plain_pod("client", "n1"))
        cluster.install_kubevirt()  # after the controller has started
        cluster.create(kubevirt.machine(MACHINE, NAMESPACE))
        instance = cluster.create(kubevirt.instance(MACHINE, NAMESPACE, mac="02:00:00:aa:bb:cc"))
        source = await cluster.run(kubevirt.launcher("launcher-0", "n1", instance))
        assert source.mac == "02:00:00:aa:bb:cc"
        cluster.report(instance, kubevirt.running_on("n1"))
        cluster.bridge(source)
        await _check_succeeds(cluster, source)
        guest, numbers, pods = Guest(cluster, source), count(1), [source.manifest]
        await guest.itself.inside(lambda: set_checksum("eth0", False))

        async def reached() -> bool:
            return await asyncio.to_thread(answers, client.space, source.address)

        async def is_lost() -> bool:
            return not await asyncio.to_thread(answers_once, client.space, source.address)

        async def begin(node: str) -> tuple[Manifest, RunningPod]:
            number = next(numbers)
            job = cluster.create(kubevirt.migration(f"job-{number}", NAMESPACE, MACHINE))
            target = await cluster.run(kubevirt.launcher(f"launcher-{number}", node, instance, job))
            assert (target.address, target.mac) == (source.address, source.mac)
            pods.append(target.manifest)
            cluster.bridge(target)
            cluster.report(instance, kubevirt.handed_over(job, guest.pod.manifest, target.manifest))
            await cluster.bound_to(guest.pod, target)
            assert await reached()
            return job, target

        await cluster.settle()
        assert await reached()
        with await guest.itself.inside(lambda: socket.create_server(("", ECHO))) as listener:
            sender = await client.inside(lambda: socket.create_connection((source.address, ECHO), 60))
            receiver = listener.accept()[0]
        cluster.stack.enter_context(sender)
        cluster.stack.enter_context(receiver).settimeout(60)

        # a migration fails; its pod stays
        job, _ = await begin("n2")
        cluster.report(instance, kubevirt.failed())
        cluster.report(job, {"phase": "Failed"})
        await cluster.bound_to(source)
        assert await reached()

        # the RARP alone moves the traffic, while no controller runs
        job, target = await begin("n2")
        await cluster.stop_controller()
        guest.move_to(target)
        assert await is_lost()
        await guest.announce()
        await asyncio.to_thread(wait_for_answers, client.space, source.address, "way to the guest that has announced itself")
        cluster.report(instance, kubevirt.completed("n2"))
        cluster.report(job, {"phase": "Succeeded"})
        await cluster.start_controller()
        await cluster.bound_to(target)
        assert await reached()

        # back, while the first pod is still there; without a RARP, as behind masquerade
        job, target = await begin("n1")
        guest.move_to(target)
        assert await is_lost()
        cluster.report(instance, kubevirt.guest_resumed())
        await cluster.bound_to(target)
        assert await reached()
        sender.sendall(b"!")
        assert await asyncio.to_thread(receiver.recv, 1) == b"!"

        pods.append(await _pod_that_copies(cluster, instance, target))
        assert cluster.is_plugged(target.manifest) and await reached()

        cluster.remove_kubevirt()
        for manifest in pods:  # as the garbage collector does
            cluster.delete(manifest)
        await until(lambda: cluster.ports() == {"client.default"}, what="the machine's port stays")
        await until(lambda: PORT not in [ip["metadata"]["name"] for ip in cluster.get("/apis/kubeovn.io/v1/ips")["items"]])
        await until(lambda: not any("kubevirt.io" in crd["metadata"]["name"] for crd in cluster.get(CRDS)["items"]))
        await cluster.run(kubevirt.launcher("late", "n2", instance))  # it waits for no kind that has gone


async def _check_succeeds(cluster: Cluster, pod: RunningPod) -> None:
    """A runtime that asks for CHECK would end a pod for which it fails."""
    added = {"cniVersion": "1.0.0", "interfaces": [{"name": "eth0", "mac": pod.mac}], "ips": [{"address": f"{pod.address}/24"}]}
    assert await cluster.cni("check", pod.manifest, pod.space, prevResult=added) == (200, "")


async def _pod_that_copies(cluster: Cluster, instance: Manifest, original: RunningPod) -> Manifest:
    """A pod with the owner, node and annotations of *original* waits for its interface, until the runtime gives up."""
    annotations = cluster.get(f"/api/v1/namespaces/{NAMESPACE}/pods/{original.manifest['metadata']['name']}")["metadata"]["annotations"]
    copy = cluster.create(kubevirt.launcher("copy", original.node, instance, **annotations))
    space = cluster.sandbox(copy)
    adding = asyncio.create_task(cluster.cni("add", copy, space))
    await until(lambda: cluster.events("NotPodOfVirtualMachine") and "eth0" in sh("ip", "-n", space, "link"))
    assert not (await asyncio.wait([adding], timeout=0.5))[0] and not cluster.is_plugged(copy)
    await cluster.cni("del", copy, space)
    assert (await adding)[0] != 200
    return copy
