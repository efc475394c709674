"""What Subnets give: answers to DHCP, addresses of virtual machines, a successor when one is full, a second family."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import count

import pytest

from tests.e2e.cluster import AGNHOST, Cluster, Json, Pod, pod_spec, subnet_spec
from tests.functional.kubevirt import crds
from tests.plugins.subnet.kubevirt import machine as virtual_machine

P = "ovn.kubernetes.io/"
DNS = "10.96.0.10;10.96.0.11"
BUSYBOX = "registry.k8s.io/e2e-test-images/busybox:1.37.0-1"
OWN = {P + "dhcp-v4-options": "domain_name=lab.example"}
ASK = """printf '#!/bin/sh\\n[ "$1" = bound ] && env\\n' > /tmp/s; chmod +x /tmp/s; udhcpc -O mtu -i eth0 -f -q -n -t 5 -s /tmp/s"""


def machine(namespace: str, name: str, run: str, **more: object) -> Json:
    """A pod with the virtual machine ``db``, as KubeVirt makes it."""
    made = pod_spec(namespace, name, **more)  # type: ignore[arg-type]
    owner = {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "name": "db", "uid": run, "controller": True}
    made["metadata"]["ownerReferences"] = [owner]
    return made


@pytest.fixture
def kubevirt(cluster: Cluster, namespace: str) -> Iterator[None]:
    """The machine itself: without it a pod that names it as owner keeps nothing."""
    group, plural = "kubevirt.io", "virtualmachines"
    cluster.create(crds.definitions()["VirtualMachine"])
    cluster.create(virtual_machine("db", namespace))
    yield
    cluster.delete("crd", f"{plural}.{group}")


def note(cluster: Cluster, pod: Pod, key: str) -> str:
    return str(cluster.get("pod", pod.name, pod.namespace)["metadata"]["annotations"][P + key])


def test_a_virtual_machine_asks_for_its_address_and_keeps_it(
    cluster: Cluster, namespace: str, kubevirt: None, own_subnet: Callable[[], str]
) -> None:
    name = own_subnet()
    cluster.create(subnet_spec(name, "10.93.1.0/24", namespace=namespace, enableDHCP=True, dhcpV4Options=f"dns_server={DNS}"))
    try:
        first, other = cluster.run_pods(
            namespace,
            machine(namespace, "first", "run-1", node=cluster.plan.nodes[0], image=BUSYBOX, command=("sleep", "infinity")),
            pod_spec(namespace, "other", image=BUSYBOX, command=("sleep", "infinity"), notes=OWN),
        )
        told = dict(line.split("=", 1) for line in cluster.inside(first, "sh", "-c", ASK).splitlines() if "=" in line)
        assert (told["ip"], told["router"], told["dns"], told["lease"]) == (
            first.addresses["4"],
            "10.93.1.1",
            "10.96.0.10 10.96.0.11",
            "3600",
        )
        mtu = cluster.inside(first, "cat", "/sys/class/net/eth0/mtu").strip()
        assert told["mtu"] == mtu
        own = cluster.inside(other, "sh", "-c", ASK)
        assert "domain=lab.example" in own and f"mtu={mtu}" in own

        moves = {"kubevirt.io/migrationJobName": "job"}
        target = machine(namespace, "second", "run-1", node=cluster.plan.nodes[-1], image=AGNHOST, notes=moves)
        del target["spec"]["containers"][0]["readinessProbe"]  # nobody hears of it before the machine has moved
        [second] = cluster.run_pods(namespace, target)
        assert (second.addresses, second.mac) == (first.addresses, first.mac)
        cluster.delete("pod", "first", namespace=namespace)
        cluster.settle()
        assert cluster.hostname(cluster.plan.nodes[0], second.addresses["4"]) == second.name

        runs, last = count(2), second

        def same_in_its_next_run() -> bool:
            nonlocal last
            before, run = last, next(runs)
            cluster.delete("pod", before.name, namespace=namespace)
            [last] = cluster.run_pods(namespace, machine(namespace, f"run-{run}", f"run-{run}"))
            return (last.addresses, last.mac) == (before.addresses, before.mac)

        cluster.eventually(same_in_its_next_run, "the controller knows a kind that is new to the cluster")
    finally:
        cluster.delete("pod", "--all", namespace=namespace)
        cluster.delete("virtualmachine", "db", namespace=namespace)
    cluster.delete("subnet", name)


def test_a_full_subnet_has_a_successor_that_gets_a_second_family(cluster: Cluster, namespace: str, own_subnet: Callable[[], str]) -> None:
    small, large = sorted((own_subnet(), own_subnet()))
    cluster.create(subnet_spec(small, "10.93.2.0/30", namespace=namespace), subnet_spec(large, "10.93.3.0/24", namespace=namespace))
    a, b = cluster.run_pods(namespace, pod_spec(namespace, "a", image=AGNHOST), pod_spec(namespace, "b", image=AGNHOST))
    assert {note(cluster, pod, "logical_switch") for pod in (a, b)} == {small, large}
    cluster.kubectl("patch", "subnet", large, "--type=merge", "-p", '{"spec": {"cidrBlock": "10.93.3.0/24,fd00:93:3::/112"}}')
    cluster.wait("jsonpath={.status.v6availableIPs}=65533", f"subnet/{large}")  # spec.protocol stays as its author wrote it
    [c] = cluster.run_pods(namespace, pod_spec(namespace, "c", image=AGNHOST))
    assert note(cluster, c, "ip_address") == "10.93.3.3,fd00:93:3::2"
    cluster.settle()
    for server in (a, b):
        assert cluster.hostname(c, server.addresses["4"]) == server.name
    cluster.wait("jsonpath={.status.v4usingIPrange}=10.93.3.2-10.93.3.3", f"subnet/{large}")  # counted once a second
    assert cluster.get("subnet", large)["status"]["v4usingIPs"] == 2


def test_kubectl_wait_returns_after_a_field_is_set_to_its_default(cluster: Cluster, own_subnet: Callable[[], str]) -> None:
    name = own_subnet()
    cluster.create(subnet_spec(name, "10.93.9.0/24"))
    cluster.wait("condition=Ready", f"subnet/{name}")
    cluster.settle()
    assert "no change" not in cluster.kubectl("patch", "subnet", name, "--type=merge", "-p", '{"spec": {"u2oInterconnection": false}}')
    assert "condition met" in cluster.kubectl("wait", "--for=condition=Ready", f"subnet/{name}", "--timeout=60s")


def test_a_subnet_is_renumbered_pod_by_pod(cluster: Cluster, namespace: str, own_subnet: Callable[[], str]) -> None:
    name, nodes = own_subnet(), cluster.plan.nodes
    cluster.create(subnet_spec(name, "10.93.4.0/24", namespace=namespace))
    [old] = cluster.run_pods(namespace, pod_spec(namespace, "old", node=nodes[0], image=AGNHOST))
    cluster.kubectl("patch", "subnet", name, "--type=merge", "-p", '{"spec": {"cidrBlock": "10.93.5.0/24", "gateway": "10.93.5.1"}}')

    def is_renumbering() -> bool:
        return "keeps 10.93.4.0/24" in str(cluster.get("subnet", name)["status"])

    cluster.eventually(is_renumbering, "the Subnet has both blocks")
    [new] = cluster.run_pods(namespace, pod_spec(namespace, "new", node=nodes[-1], image=AGNHOST))
    assert new.addresses["4"] == "10.93.5.2"
    cluster.settle()
    assert cluster.hostname(old, new.addresses["4"]) == "new" and cluster.hostname(new, old.addresses["4"]) == "old"
    assert cluster.hostname(nodes[-1], old.addresses["4"]) == "old"
    cluster.delete("pod", "old", namespace=namespace)
    cluster.eventually(lambda: not is_renumbering(), "the former block is given up")
    cluster.settle()
    assert cluster.hostname(nodes[0], new.addresses["4"]) == "new"
