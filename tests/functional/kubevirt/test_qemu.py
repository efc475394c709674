"""A real guest gets its address by DHCP, and QEMU migrates it between two nodes while a pod talks to it. It runs on demand:

    OVNLOOM_TESTS=full pytest -s tests/functional/kubevirt/test_qemu.py

``qemu.py`` names the packages that it needs, and ``cluster.py`` says what else is real. OVN answers the guest's DHCP, as with the binding
``managedTap``; with ``bridge`` KubeVirt would give the same address itself.
"""

from __future__ import annotations

import pytest

from tests.functional.kubevirt.cluster import MACHINE, NAMESPACE, plain_pod, two_nodes
from tests.functional.kubevirt.probes import MOST_LOST, probing
from tests.functional.kubevirt.qemu import Qemu, build_image
from tests.functional.ovn_server import Ovn
from tests.plugins.subnet import kubevirt

pytestmark = [pytest.mark.node, pytest.mark.ovn, pytest.mark.kube]


async def test_a_guest_migrates_and_keeps_its_connection(ovn: Ovn) -> None:
    image = build_image(ovn.home)
    async with two_nodes(ovn) as cluster:
        cluster.install_kubevirt()
        client = await cluster.run(plain_pod("client", "n1"))
        cluster.create(kubevirt.machine(MACHINE, NAMESPACE))
        instance = cluster.create(kubevirt.instance(MACHINE, NAMESPACE, "managedTap"))
        source = Qemu(await cluster.run(kubevirt.launcher("launcher-0", "n1", instance)), ovn.home)
        cluster.report(instance, kubevirt.running_on("n1"))
        cluster.bridge(source.pod)
        await source.start(image, cluster.stack)
        assert await source.lease() == f"{source.pod.address}/24 via 10.40.0.1 mtu 1400"

        async with probing(client, source.pod.address) as probes:
            _, first = await probes.lost_since(0)
            for number, (node, cancelled) in enumerate((("n2", True), ("n2", False), ("n1", False), ("n2", False)), start=1):
                job = cluster.create(kubevirt.migration(f"job-{number}", NAMESPACE, MACHINE))
                target = Qemu(await cluster.run(kubevirt.launcher(f"launcher-{number}", node, instance, job)), ovn.home)
                cluster.bridge(target.pod)
                await target.start(image, cluster.stack, receives=True)
                cluster.report(instance, kubevirt.handed_over(job, source.pod.manifest, target.pod.manifest))
                await cluster.bound_to(source.pod, target.pod)  # an earlier RARP is lost, and only the report below would move the port
                before, first = await probes.lost_since(first)

                outcome = await source.migrate(target.incoming, cancelled=cancelled)
                during, first = await probes.lost_since(first)  # the guest answers before the controller hears of anything

                cluster.report(instance, kubevirt.failed() if cancelled else kubevirt.completed(node))
                cluster.report(job, {"phase": "Failed" if cancelled else "Succeeded"})
                source, ended = (source, target) if cancelled else (target, source)
                await ended.end()
                await cluster.bound_to(source.pod)
                await cluster.cni("del", ended.pod.manifest, ended.pod.space)
                cluster.report(ended.pod.manifest, {"phase": "Failed" if cancelled else "Succeeded"})
                after, first = await probes.lost_since(first)

                print(f"to {node}, {outcome}; probes lost: {before} before, {during} in the move, {after} when the old node let go")
                assert before + during + after <= MOST_LOST
