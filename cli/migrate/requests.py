"""Gives a new ovs-ovn its requests. That is the job of our ovn-central (``central/late_requests.py``), which starts after all nodes.

Without them the new switch has the smallest share of a busy node's CPU, while Kube-OVN's Pods keep theirs.
"""

from __future__ import annotations

import msgspec

from ovnloom.central.late_requests import next_resizes
from ovnloom.central.room import Amount, Pod
from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.migrate.steps import Steps


def give_requests(steps: Steps, node: str) -> None:
    """Resizes the Pod on *node* that lacks its requests, if they fit."""
    cluster = steps.cluster
    selector = f"--field-selector=spec.nodeName={node},status.phase!=Succeeded,status.phase!=Failed"
    pods = msgspec.convert(cluster.objects("pods", "--all-namespaces", selector), list[Pod])
    [found] = cluster.objects("node", node)
    allocatable = Amount.of(found["status"].get("allocatable", {}))
    for resize in next_resizes(cluster.namespace, pods, allocatable):
        name = resize.pod.metadata.name
        try:
            cluster.kubectl("patch", "pod", name, "-n", cluster.namespace, "--subresource=resize", "-p", resize.patch.decode())
        except CommandError as error:
            steps.say(f"{name} has no CPU and memory requests until ovn-central is replaced: {error}")
