"""KubeVirt itself on the sandbox's cluster, from the folder that ``$OVNLOOM_KUBEVIRT`` names. docs/testing.md says what that holds."""

from __future__ import annotations

import json
import os
import re
import shutil
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

from ovnloom.sandbox import addons, datacentre
from ovnloom.sandbox.cluster import in_lan
from ovnloom.sandbox.command import run
from tests.addons.helpers import applied, example
from tests.e2e.cluster import Client, Cluster, Json, Pod, pod_of
from tests.e2e.stream import Stream
from tests.e2e.test_restart import PING, PROBE, pings

FOLDER = Path(os.environ.get("OVNLOOM_KUBEVIRT", ""))
ECHO, SHELL = 7, 23  # ports of the guest
PATIENCE = 600.0  # seconds; guests run under software emulation
DISK = "quay.io/kubevirt/cirros-container-disk-demo"
PINGS_PER_SECOND = 50  # from 100 on, ping keeps a core busy
MIGRATION = "virtualmachineinstancemigration"
BINDINGS: dict[str, Json] = {"bridge": {"bridge": {}}, "masquerade": {"masquerade": {}}, "managedTap": {"binding": {"name": "managedtap"}}}
RUN_IN_GUEST = """import socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2])), 60) as link:
    link.sendall(sys.argv[3].encode() + b"; sleep 1; exit\\r\\n")
    print(link.makefile("rb").read().decode(errors="ignore"))"""


def install(cluster: Cluster) -> None:
    """Installs KubeVirt unless it is there. It stays, since its start takes minutes."""
    if not cluster.api.serves("virtualmachines.kubevirt.io"):
        with TemporaryDirectory(dir=cluster.plan.cache.images) as seen_by_nodes:
            addons.load(cluster.plan, [Path(shutil.copy(archive, seen_by_nodes)) for archive in FOLDER.glob("images/*.tar")])
        for node in cluster.plan.nodes:
            _name_disk_by_its_id(cluster, node)
        for node in cluster.plan.containers:  # their kubelets do not count ephemeral storage, which KubeVirt's Pods request
            capacity = {"status": {"capacity": {"ephemeral-storage": "10Gi"}}}
            cluster.kubectl("patch", "node", node, "--subresource=status", "--type=merge", "-p", json.dumps(capacity))
        cluster.kubectl("label", "node", *cluster.plan.masters, "--overwrite", "node-role.kubernetes.io/control-plane=")
        cluster.kubectl("apply", "--server-side", "-f", str(FOLDER / "kubevirt-operator.yaml"))
        cluster.wait("condition=Established", "crd/kubevirts.kubevirt.io")
        cluster.kubectl("apply", "-f", str(FOLDER / "kubevirt-cr.yaml"))
    cluster.kubectl("-n", "kubevirt", "wait", "--for=condition=Available", "kubevirt/kubevirt", f"--timeout={PATIENCE}s", timeout=PATIENCE)


def _name_disk_by_its_id(cluster: Cluster, node: str) -> None:
    """The target of a migration names the disk by the image ID of the source. Without a registry that is the digest of its config."""
    ctr = ("ctr", "-n", "k8s.io")
    row = cluster.on(node, *ctr, "images", "list", f"name=={DISK}:latest").splitlines()[1]
    image_manifest = json.loads(cluster.on(node, *ctr, "content", "get", row.split()[2]))
    cluster.on(node, *ctr, "images", "tag", "--force", f"{DISK}:latest", f"{DISK}@{image_manifest['config']['digest']}")


def manifest(namespace: str, binding: str, annotations: dict[str, str]) -> Json:
    """Returns the first machine of docs/kubevirt.md with this *binding*."""
    machine: Json = yaml.safe_load(example("kubevirt.md", "kind: VirtualMachine"))
    machine["metadata"]["namespace"] = namespace
    template = machine["spec"]["template"]
    template["metadata"]["annotations"] |= annotations
    template["spec"]["domain"]["devices"]["interfaces"] = [{"name": "default", **BINDINGS[binding]}]
    # With a limit KubeVirt migrates over one channel. With several, QEMU 10.0 may abort when its target dies (yank_unregister_instance).
    template["spec"]["domain"]["resources"] = {"requests": {"cpu": "100m"}, "limits": {"cpu": "2"}}
    template["spec"]["volumes"][0]["containerDisk"]["imagePullPolicy"] = "IfNotPresent"  # the sandbox has no registry
    return machine


@dataclass(frozen=True, slots=True)
class Machine:
    cluster: Cluster
    namespace: str
    name: str = "db"

    def virtctl(self, verb: str) -> None:
        words = (str(FOLDER / "virtctl"), f"--kubeconfig={self.cluster.plan.kubeconfig}", "-n", self.namespace, verb, self.name)
        run(in_lan(self.cluster.plan, *words), timeout=120)

    def patch(self, *operations: Json) -> None:
        self.cluster.kubectl("-n", self.namespace, "patch", "vm", self.name, "--type=json", "-p", json.dumps(operations))

    @property
    def instance(self) -> Json:
        return self.cluster.get("virtualmachineinstance", self.name, self.namespace)

    @property
    def node(self) -> str:
        return str(self.instance["status"]["nodeName"])

    @property
    def migration(self) -> Json:
        """What KubeVirt says of the latest migration."""
        return dict(self.instance["status"].get("migrationState", {}))

    @property
    def pod(self) -> Pod:
        selectors = ("-l", f"vm.kubevirt.io/name={self.name}", f"--field-selector=spec.nodeName={self.node},status.phase=Running")
        pods = self.cluster.all("pod", self.namespace, *selectors)
        return pod_of(max(pods, key=lambda pod: pod["metadata"]["creationTimestamp"]))

    def addresses(self, provider: str = "") -> tuple[str, ...]:
        """Returns the addresses of the interface in the network of *provider*, from its IP object."""
        name = ".".join(filter(None, (self.name, self.namespace, provider)))
        return tuple(self.cluster.get("ips.kubeovn.io", name)["spec"]["ipAddress"].split(","))

    def wait_until_ready(self) -> None:
        self.cluster.wait("condition=Ready", f"virtualmachine/{self.name}", namespace=self.namespace, seconds=PATIENCE)

    def shell(self, client: Client, command: str, address: str = "") -> str:
        """Runs *command* in the guest, and returns what its terminal shows. *address* is the one at which *client* reaches it."""
        return run(argv_at(self.cluster, client, "python3", "-c", RUN_IN_GUEST, address or self.addresses()[0], str(SHELL), command))

    def migrate(self) -> None:
        with self.moving():
            self.virtctl("migrate")

    def drain(self) -> None:
        node = self.node
        only_machines = ("--pod-selector=kubevirt.io=virt-launcher", "--delete-emptydir-data", f"--timeout={PATIENCE}s")
        try:
            with self.moving():
                self.cluster.kubectl("drain", node, *only_machines, timeout=PATIENCE)
        finally:
            self.cluster.kubectl("uncordon", node)

    def cancel_migration(self) -> None:
        with self._slow_migration():
            self.virtctl("migrate-cancel")

    def fail_migration(self) -> None:
        with self._slow_migration():
            self.cluster.kubectl("-n", self.namespace, "delete", "pod", self.migration["targetPod"], "--grace-period=1")

    @contextmanager
    def moving(self) -> Iterator[None]:
        """Waits after the block until the migration that it has caused has succeeded."""
        node, earlier = self.node, self.migration.get("migrationUid")
        yield
        self._wait_for_end_of_migration(earlier)
        assert not self.migration.get("failed"), self.migration
        assert self.node != node

    @contextmanager
    def _slow_migration(self) -> Iterator[None]:
        """Enters the block while the guest's memory is being copied. The block makes that migration fail."""
        spec = {"bandwidthPerMigration": "1Mi", "selectors": {"namespaceSelector": {"kubernetes.io/metadata.name": self.namespace}}}
        policy = {"apiVersion": "migrations.kubevirt.io/v1alpha1", "kind": "MigrationPolicy", "metadata": {"name": "slow"}, "spec": spec}
        node, earlier = self.node, self.migration.get("migrationUid")

        def is_copying() -> bool:
            state = self.migration
            return state.get("migrationUid") != earlier and "startTimestamp" in state

        with applied(self.cluster, policy):
            self.virtctl("migrate")
            self.cluster.eventually(is_copying, "the start of a migration", PATIENCE)
            yield
            self._wait_for_end_of_migration(earlier)
        assert self.migration.get("failed"), self.migration
        assert self.node == node

    def _wait_for_end_of_migration(self, earlier: str | None) -> None:
        def has_ended() -> bool:
            phases = {job.get("status", {}).get("phase") for job in self.cluster.all(MIGRATION, self.namespace)}
            return self.migration.get("migrationUid") != earlier and phases <= {"Succeeded", "Failed"}

        self.cluster.eventually(has_ended, "the end of the migration", PATIENCE)

    def pause(self) -> float:
        """Returns for how many seconds the latest migration paused the guest, according to libvirt."""
        info = self.cluster.inside(self.pod, "virsh", "domjobinfo", "--completed", "--keep-completed", f"{self.namespace}_{self.name}")
        milliseconds = re.search(r"Total downtime: +(\d+)", info)
        assert milliseconds, info
        return int(milliseconds[1]) / 1000


def argv_at(cluster: Cluster, client: Client, *argv: str) -> list[str]:
    """Returns the command that runs *argv* in a Pod, or on a host of the data centre."""
    if isinstance(client, Pod):
        return cluster.inside_argv(client, *argv)
    if argv[0] == "python3":  # the hosts have none of their own
        return ["ip", "netns", "exec", cluster.plan.space(client), sys.executable, *argv[1:]]
    return datacentre.on_host(cluster.plan, client, *argv)


@contextmanager
def connected(cluster: Cluster, client: Client, *addresses: str) -> Iterator[None]:
    """Keeps a TCP connection to each of a guest's *addresses* busy. Fails the test if one breaks or loses a byte."""
    with ExitStack() as stack:
        streams = [Stream(argv_at(cluster, client, "python3", "-c", PROBE, "hold", address, str(ECHO), "0.1")) for address in addresses]
        for stream in streams:
            stack.callback(stream.end)
            assert stream.next_line() == "held\n"
        yield
        for stream in streams:
            output = stream.end()
            assert output.startswith("{"), output
            counts = json.loads(output)
            assert counts["came"] == counts["sent"] > 0


@contextmanager
def pinged(cluster: Cluster, client: Client, address: str) -> Iterator[dict[str, float]]:
    """Pings *address* during the block. The result is filled afterwards."""
    result: dict[str, float] = {}
    stream = Stream(argv_at(cluster, client, "sh", "-c", PING.replace("0.01", str(1 / PINGS_PER_SECOND)).format(address)))
    try:
        stream.wait_for("icmp_seq")
        yield result
    finally:
        output = stream.end()
    result |= pings(output)
