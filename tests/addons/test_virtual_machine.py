"""docs/kubevirt.md on the cluster. KubeVirt itself does not run: ``Machine`` writes its objects, under its CRDs and by the contract in
``tests/plugins/subnet/kubevirt.py``, and calls the CNI plugin for secondary interfaces as Multus would.

The first test has a real guest, and needs the packages that ``tests/functional/kubevirt/qemu.py`` names. In the others the pod itself
answers at the machine's addresses.
"""

from __future__ import annotations

import asyncio
import json
import re
import shlex
import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, ExitStack
from dataclasses import dataclass, field
from functools import partial
from ipaddress import ip_network
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import pytest

from ovnloom.sandbox import addons, container, images, roots
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import Cache, key_of
from ovnloom.sdk.names import ANNOTATION, IP_ADDRESS, LOGICAL_SWITCH, MACHINE_PODS, NETWORKS
from tests.addons.helpers import applied, custom
from tests.e2e.api import Json
from tests.e2e.cluster import AGNHOST, SYSTEM, Cluster, Pod, pod_spec, subnet_spec
from tests.e2e.interfaces import NAMESPACE, hot_plug, neighbours, plug
from tests.functional.kubevirt import crds, qemu
from tests.functional.kubevirt.cluster import Cluster as TwoNodes
from tests.functional.kubevirt.cluster import RunningPod
from tests.functional.kubevirt.probes import MOST_LOST, probing
from tests.plugins.subnet import kubevirt

pytestmark = pytest.mark.e2e

SUBNET, IPS = "e2e-machines", "ips.kubeovn.io"
BLOCKS, GATEWAYS = {"4": "10.222.0.0/24", "6": "fd00:222::/112"}, {"4": "10.222.0.1", "6": "fd00:222::1"}
LAUNCHER = "docker.io/ovnloom/launcher:dev"
GUEST = qemu.Image(Path("/guest/kernel"), Path("/guest/initramfs"))  # in that image
# As in KubeVirt, the pod runs before its guest does, and ends with it.
WAIT_FOR_SCRIPT = 'trap "exit 0" TERM; until [ -e "$0" ]; do sleep 0.2; done; exec sh "$0"'


class Addresses(NamedTuple):
    ips: tuple[str, ...]
    mac: str


@dataclass
class Machine:
    """Plays KubeVirt for one VirtualMachine. *networks* are its further ones, and *pod* is where it runs."""

    cluster: Cluster
    folder: Path
    name: str
    networks: Sequence[str] = ()
    annotations: Mapping[str, str] = field(default_factory=dict)
    binding: str = "bridge"
    image: str = AGNHOST

    def __post_init__(self) -> None:
        self.port, self._numbers = f"{self.name}.{NAMESPACE}", count()
        self.annotations = {LOGICAL_SWITCH: SUBNET, **self.annotations}

    def create(self) -> None:
        self._machine = self._create(kubevirt.machine(self.name, NAMESPACE) | {"spec": self._machine_spec()})

    def start(self, node: str) -> None:
        self.pod = self._connected(self.schedule(node))
        self._report(self._instance, kubevirt.running_on(node))
        self._report(self._machine, {"printableStatus": "Running"})

    def schedule(self, node: str) -> str:
        """The first half of a start. Returns the name of the pod."""
        self._instance = self._create(kubevirt.instance(self.name, NAMESPACE) | {"spec": self._instance_spec()})
        return self._launch(node)

    def stop(self) -> None:
        self._end_instance()
        self._report(self._machine, {"printableStatus": "Stopped"})

    def restore(self) -> None:
        """As a VirtualMachineRestore does it to a stopped machine: the object stays, and gets new disks."""
        self._report(self._machine, {"restoreInProgress": "restore"})
        volumes = [{"name": "root", "persistentVolumeClaim": {"claimName": "restored"}}]
        restored = {"metadata": {"annotations": {"restore.kubevirt.io/lastRestoreUID": "restore"}}}
        self._patch(self._machine, restored | {"spec": {"template": {"spec": {"volumes": volumes}}}})
        self._report(self._machine, {"restoreInProgress": None})

    def delete(self) -> None:
        self.cluster.delete("virtualmachine", self.name, namespace=NAMESPACE)
        self._end_instance()

    def set_networks(self, *networks: str) -> None:
        """Of a running machine. Its next pod has them."""
        self.networks = networks
        self._patch(self._machine, {"spec": self._machine_spec()})
        self._patch(self._instance, {"spec": self._instance_spec()})

    def plug_in_place(self, network: str) -> None:
        """As with the Dynamic Networks Controller of Multus."""
        self.set_networks(*self.networks, network)
        self._patch(self._manifest(self.pod), {"metadata": {"annotations": self._selection()}})
        hot_plug(self.cluster, self.pod, kubevirt.pod_interface(network), network)

    def begin_migration(self, node: str) -> Pod:
        """Returns the target pod."""
        self._job = self._create(kubevirt.migration(f"{self.name}-{next(self._numbers)}", NAMESPACE, self.name))
        target = self._connected(self._launch(node, self._job))
        assert (target.addresses, target.mac) == (self.pod.addresses, self.pod.mac)
        self._report(self._instance, kubevirt.handed_over(self._job, self._manifest(self.pod), self._manifest(target)))
        self._report(self._job, {"phase": "Running"})
        self._wait_until_bound(self.pod, target)
        return target

    def end_migration(self, target: Pod, *, cancelled: bool = False) -> None:
        for status in (kubevirt.failed(),) if cancelled else (kubevirt.guest_resumed(), kubevirt.completed(target.node)):
            self._report(self._instance, status)
        self._report(self._job, {"phase": "Failed" if cancelled else "Succeeded"})
        self.pod = self.pod if cancelled else target
        self._wait_until_bound(self.pod)

    def migrate(self, node: str) -> None:
        """Without a guest."""
        source = self.pod
        self.end_migration(self.begin_migration(node))
        run_script(self.folder_of(source.name), "exit 0")
        self.wait_until_ended(source)

    def wait_until_ended(self, pod: Pod) -> None:
        """The pod stays in the API, as KubeVirt leaves it. The kubelet has its interfaces removed."""
        self.cluster.eventually(lambda: self._manifest(pod)["status"]["phase"] in ("Succeeded", "Failed"), f"end of {pod.name}")
        self.cluster.eventually(lambda: not plugged(self.cluster, pod.node, self.port), f"end of the interfaces of {pod.name}")

    def folder_of(self, pod: str) -> Path:
        """A volume of the pod. It has this path there and here."""
        return self.folder / pod

    def addresses(self) -> dict[str, Addresses]:
        """From the IP objects, by port."""
        specs = {ip["metadata"]["name"]: ip["spec"] for ip in self.cluster.all(IPS) if ip["metadata"]["name"].startswith(self.port)}
        return {port: Addresses(tuple(spec["ipAddress"].split(",")), spec["macAddress"]) for port, spec in specs.items()}

    def port_in(self, network: str) -> str:
        return f"{self.port}.{network}.{NAMESPACE}.ovn"

    def answers(self, client: Pod) -> dict[str, Addresses]:
        """Checks that the machine has a port for each interface and no other, and that *client* reaches it by all. Returns them."""
        names = {self.port: "eth0"} | {self.port_in(network): kubevirt.pod_interface(network) for network in self.networks}
        self.cluster.eventually(lambda: self.addresses().keys() == names.keys(), f"IP objects {', '.join(names)} and no others")
        self.cluster.settle()
        links = {link["ifname"]: link for link in json.loads(self.cluster.inside(self.pod, "ip", "-json", "address"))}
        for port, (ips, mac) in (addresses := self.addresses()).items():
            link = links[names[port]]
            assert ({one["local"] for one in link["addr_info"] if one["scope"] == "global"}, link["address"]) == (set(ips), mac)
            assert len(ips) == len(self.cluster.families)
            for ip in ips:
                self.cluster.pings(client, ip)
        return addresses

    def _instance_spec(self) -> Json:
        spec: Json = kubevirt.instance(self.name, NAMESPACE, self.binding)["spec"]
        spec["domain"]["devices"]["interfaces"] += [{"name": network, "bridge": {}} for network in self.networks]
        spec["networks"] += [{"name": network, "multus": {"networkName": network}} for network in self.networks]
        return spec

    def _machine_spec(self) -> Json:
        return {"runStrategy": "Manual", "template": {"metadata": {"annotations": self.annotations}, "spec": self._instance_spec()}}

    def _selection(self) -> dict[str, str]:
        selected = [{"name": network, "namespace": NAMESPACE, "interface": kubevirt.pod_interface(network)} for network in self.networks]
        return {NETWORKS: json.dumps(selected)} if selected else {}

    def _launch(self, node: str, job: Json | None = None) -> str:
        name = f"{self.name}-{next(self._numbers)}"
        folder = self.folder_of(name)
        pod = pod_spec(NAMESPACE, name, node=node, image=self.image, command=("sh", "-c", WAIT_FOR_SCRIPT, str(folder / "script")))
        pod["metadata"] = kubevirt.launcher(name, node, self._instance, job, **self.annotations, **self._selection())["metadata"]
        pod["spec"] |= {"restartPolicy": "Never", "terminationGracePeriodSeconds": 30, "volumes": [{"name": "run", "emptyDir": {}}]}
        pod["spec"]["containers"][0]["volumeMounts"] = [{"name": "run", "mountPath": str(folder)}]
        pod["spec"]["containers"][0]["securityContext"] = {"privileged": self.image == LAUNCHER}  # for /dev/net/tun
        uid = self._create(pod)["metadata"]["uid"]
        folder.symlink_to(container.Machine(self.cluster.plan, node).folder / f"kubelet/pods/{uid}/volumes/kubernetes.io~empty-dir/run")
        return name

    def _connected(self, name: str) -> Pod:
        pod = self.cluster.pod(NAMESPACE, name)
        for network in self.networks:
            plug(self.cluster, pod, kubevirt.pod_interface(network), network)
        return pod

    def _end_instance(self) -> None:
        pods = self.cluster.all("pod", NAMESPACE, "-l", f"vm.kubevirt.io/name={self.name}")
        self.cluster.delete("pod", *(pod["metadata"]["name"] for pod in pods), namespace=NAMESPACE)
        self.cluster.delete("virtualmachineinstance", self.name, namespace=NAMESPACE)

    def _wait_until_bound(self, *pods: Pod) -> None:
        options = {f"requested-chassis={','.join(pod.node for pod in pods)}", *(["activation-strategy=rarp"] if pods[1:] else [])}

        def is_bound() -> bool:
            users = self.cluster.get(IPS, self.port)["metadata"]["annotations"][MACHINE_PODS].split(",")
            found = self.cluster.northbound("--columns=options", "list", "Logical_Switch_Port", self.port).split()
            return (users, set(found)) == ([pod.uid for pod in pods], options)

        self.cluster.eventually(is_bound, f"port with {options}")

    def _manifest(self, pod: Pod) -> Json:
        return self.cluster.get("pod", pod.name, NAMESPACE)

    def _create(self, manifest: Json) -> Json:
        self.cluster.create(manifest)
        if manifest["kind"] in crds.WITH_STATUS_SUBRESOURCE:
            self._report(manifest, manifest["status"])
        return self.cluster.get(manifest["kind"].lower(), manifest["metadata"]["name"], NAMESPACE)

    def _report(self, manifest: Json, status: Json) -> None:
        self._patch(manifest, {"status": status}, *(["--subresource=status"] if manifest["kind"] in crds.WITH_STATUS_SUBRESOURCE else []))

    def _patch(self, manifest: Json, patch: Json, *options: str) -> None:
        """A field that the schema lacks is a warning, and so an error."""
        name = f"{manifest['kind'].lower()}/{manifest['metadata']['name']}"
        self.cluster.kubectl("-n", NAMESPACE, "--warnings-as-errors", "patch", name, "--type=merge", "-p", json.dumps(patch), *options)


class QemuInPod(qemu.Qemu):
    """The main process of the pod's container."""

    async def _run(self, words: list[str], stack: AsyncExitStack) -> None:
        run_script(self.console.parent, shlex.join(["exec", qemu.PROGRAM, *words]))

    async def end(self) -> None:
        if not self._answers.at_eof():  # the target of a cancelled migration ends by itself
            self._commands.write(b'{"execute": "quit"}')


def run_script(folder: Path, script: str) -> None:
    """In the pod that has *folder*."""
    (folder / "draft").write_text(script)
    (folder / "draft").rename(folder / "script")


def build_launcher(cache: Cache, folder: Path) -> Path:
    """The archive of ``LAUNCHER``: a node's Debian, the guest, and this host's QEMU with its own libraries and firmware."""
    guest, program = qemu.build_image(folder), Path(str(shutil.which(qemu.PROGRAM)))
    modules = list(Path("/usr/lib").glob("*/qemu/accel-tcg-x86_64.so"))  # some versions have it built in
    libraries = [Path(path) for path in re.findall(r"(/\S+) \(0x", run(["ldd", program, *modules]))]
    firmware = [Path("/usr/share", name) for name in ("seabios/bios-256k.bin", "qemu/kvmvapic.bin", "qemu/linuxboot_dma.bin")]
    loader = next(library.name for library in libraries if library.name.startswith("ld-"))
    files: dict[str, Path | str] = {f"qemu/{file.name}": file for file in (program, *modules, *libraries, *firmware)}
    files |= {str(inside.relative_to("/")): file for inside, file in zip(GUEST, guest, strict=True)}
    command = f"/qemu/{loader} --library-path /qemu /qemu/{qemu.PROGRAM} -L /qemu"
    files[f"usr/bin/{qemu.PROGRAM}"] = f'#!/bin/sh\nQEMU_MODULE_DIR=/qemu exec {command} "$@"\n'
    key = key_of(roots.node_root().key(), command, *files, *(file.read_bytes() for file in (Path(qemu.__file__), program, guest.kernel)))
    archive = cache.images / f"launcher-{key}" / "launcher.tar"
    images.write_archive(cache, images.Support("launcher", LAUNCHER, lambda _, top: addons.fill(top, files), roots.node_root()), archive)
    return archive


def entered(cluster: Cluster, pod: Pod, stack: AsyncExitStack) -> RunningPod:
    """Gives the network namespace of *pod* a name on this host."""
    inode = int(cluster.inside(pod, "stat", "-L", "--format=%i", "/proc/self/ns/net"))
    node = json.loads(run(["runc", "state", cluster.plan.space(pod.node)]))["pid"]
    link = Path("/run/netns", cluster.plan.space(pod.name))
    link.symlink_to(next(path for path in Path(f"/proc/{node}/root/run/netns").iterdir() if path.stat().st_ino == inode))
    stack.callback(link.unlink)
    return RunningPod(cluster.get("pod", pod.name, pod.namespace), link.name, pod.addresses["4"], pod.mac)


def vsctl(cluster: Cluster, node: str, *words: str) -> str:
    [pod] = cluster.all("pod", SYSTEM, "-l", "app=ovs", f"--field-selector=spec.nodeName={node}")
    return cluster.kubectl("-n", SYSTEM, "exec", pod["metadata"]["name"], "--", "ovs-vsctl", "--bare", *words)


def plugged(cluster: Cluster, node: str, port: str) -> bool:
    """Whether the switch of *node* has an interface for *port*, or for a further port of that machine."""
    return f"iface-id={port}" in vsctl(cluster, node, "--columns=external_ids", "list", "Interface")


def wait_until_nothing_is_left(cluster: Cluster, port: str, addresses: dict[str, Addresses]) -> None:
    words = [word for ips, mac in addresses.values() for word in (*ips, mac)]
    trace = re.compile("|".join([re.escape(port), *(rf"\b{re.escape(word)}\b(?![.:])" for word in words)]))

    def is_clean(table: str) -> bool:
        return not trace.search(json.dumps([ip["spec"] for ip in cluster.all(IPS)]) if table == IPS else cluster.northbound("list", table))

    for table in (IPS, "Logical_Switch_Port", "Address_Set", "DHCP_Options", "ACL", "Logical_Router_Policy", "Logical_Router_Static_Route"):
        cluster.eventually(partial(is_clean, table), f"{table} without {port}", 60)
    cluster.eventually(lambda: not any(plugged(cluster, node, port) for node in cluster.plan.nodes), f"switches without {port}", 60)


@pytest.fixture(scope="module")
def client(cluster: Cluster) -> Iterator[Pod]:
    """A pod on node1 in the default Subnet and in the networks blue and green. With it come KubeVirt's kinds and the machines' Subnet."""
    subnet = subnet_spec(SUBNET, ",".join(BLOCKS[family] for family in cluster.families), enableDHCP=True)
    definitions = crds.definitions().values()
    names = [crd["metadata"]["name"] for crd in definitions]
    with ExitStack() as stack:
        stack.callback(cluster.delete, "crd", *names)
        stack.callback(cluster.delete, "subnet", SUBNET)
        cluster.create(subnet, *definitions)
        yield stack.enter_context(neighbours(cluster)).a


@pytest.fixture
def new_machine(cluster: Cluster, client: Pod) -> Iterator[Callable[..., Machine]]:
    """Takes the name and the options of a ``Machine``. After the test the machines are deleted, and their Subnet has to be empty."""
    with TemporaryDirectory() as folder, ExitStack() as stack:  # the paths of sockets have to be short

        def new(name: str, **options: Any) -> Machine:
            machine = Machine(cluster, Path(folder), name, **options)
            stack.callback(machine.delete)
            machine.create()
            return machine

        yield new
    cluster.eventually(lambda: not cluster.get("subnet", SUBNET)["status"].get("v4usingIPs"), "empty Subnet", 60)


async def test_a_guest_moves_between_nodes_while_a_pod_talks_to_it(
    cluster: Cluster, new_machine: Callable[..., Machine], tmp_path: Path
) -> None:
    """Everything that waits is in a thread, so that the probes go on."""
    here, there, *_ = nodes = cluster.plan.nodes
    addons.load(cluster.plan, [build_launcher(cluster.plan.cache, tmp_path)])
    machine = await asyncio.to_thread(new_machine, "guest", binding="managedTap", image=LAUNCHER)
    await asyncio.to_thread(machine.start, here)
    [talker] = await asyncio.to_thread(cluster.run_pods, NAMESPACE, pod_spec(NAMESPACE, "talker", node=nodes[-1], image=AGNHOST))
    mtu = (await asyncio.to_thread(cluster.inside, machine.pod, "cat", "/sys/class/net/eth0/mtu")).strip()
    addresses = await asyncio.to_thread(machine.addresses)

    async with AsyncExitStack() as stack:

        async def qemu_in(pod: Pod, *, receives: bool) -> QemuInPod:
            started = QemuInPod(await asyncio.to_thread(entered, cluster, pod, stack), machine.folder_of(pod.name))
            await asyncio.to_thread(TwoNodes.bridge, started.pod)
            await started.start(GUEST, stack, receives=receives)
            return started

        source = await qemu_in(machine.pod, receives=False)
        assert await source.lease() == f"{source.pod.address}/{ip_network(BLOCKS['4']).prefixlen} via {GATEWAYS['4']} mtu {mtu}"
        async with probing(await asyncio.to_thread(entered, cluster, talker, stack), source.pod.address) as probes:
            _, first = await probes.lost_since(0)
            for node, cancelled in ((there, True), (there, False), (here, False)):
                source_pod, target_pod = machine.pod, await asyncio.to_thread(machine.begin_migration, node)
                target = await qemu_in(target_pod, receives=True)
                before, first = await probes.lost_since(first)

                # KubeVirt relays between two such sockets over the nodes' own network. Here the nodes share a disk.
                outgoing = machine.folder_of(source_pod.name) / f"to-{target_pod.name}"
                outgoing.hardlink_to(target.incoming)
                outcome = await source.migrate(outgoing, cancelled=cancelled)
                during, first = await probes.lost_since(first)  # the guest answers before the controller hears of anything

                await asyncio.to_thread(machine.end_migration, target_pod, cancelled=cancelled)
                source, ended = (source, target) if cancelled else (target, source)
                await ended.end()
                await asyncio.to_thread(machine.wait_until_ended, target_pod if cancelled else source_pod)
                after, first = await probes.lost_since(first)

                print(f"to {node}, {outcome}; probes lost: {before} before, {during} in the move, {after} when the other node let go")
                assert before + during + after <= MOST_LOST
                assert await asyncio.to_thread(machine.addresses) == addresses

    await asyncio.to_thread(machine.delete)
    await asyncio.to_thread(wait_until_nothing_is_left, cluster, machine.port, addresses)


def test_addresses_outlive_a_stop_and_a_restore(cluster: Cluster, client: Pod, new_machine: Callable[..., Machine]) -> None:
    machine = new_machine("stopped", networks=["blue"])
    machine.start("node1")
    addresses = machine.answers(client)
    machine.stop()
    assert machine.addresses() == addresses
    machine.start("node2")
    assert machine.answers(client) == addresses

    machine.stop()
    machine.restore()
    machine.start("node1")
    assert machine.answers(client) == addresses

    machine.stop()
    machine.delete()
    wait_until_nothing_is_left(cluster, machine.port, addresses)


def test_reserved_addresses_wait_for_a_machine_from_a_backup(cluster: Cluster, client: Pod, new_machine: Callable[..., Machine]) -> None:
    machine = new_machine("saved")
    machine.start("node1")
    addresses = machine.answers(client)
    cluster.kubectl("label", "ips", machine.port, f"{ANNOTATION}ip_reserved=true", "--overwrite")
    try:
        machine.delete()
        machine.create()
        machine.start("node2")
        assert machine.answers(client) == addresses
    finally:
        machine.delete()
        cluster.delete(IPS, machine.port)
    wait_until_nothing_is_left(cluster, machine.port, addresses)


def test_interfaces_are_hot_plugged_and_migrate(cluster: Cluster, client: Pod, new_machine: Callable[..., Machine]) -> None:
    machine = new_machine("plugged")
    machine.start("node1")
    one = machine.answers(client)
    machine.plug_in_place("blue")
    two = machine.answers(client)
    assert one.items() < two.items()

    machine.set_networks("blue", "green")  # by a migration
    machine.migrate("node2")
    three = machine.answers(client)
    assert two.items() < three.items()

    machine.set_networks("green")
    machine.migrate("node1")
    assert machine.answers(client).items() < three.items()
    blue = machine.port_in("blue")
    wait_until_nothing_is_left(cluster, blue, {blue: three[blue]})

    machine.delete()
    wait_until_nothing_is_left(cluster, machine.port, three)


def test_a_clone_has_addresses_of_its_own(cluster: Cluster, client: Pod, new_machine: Callable[..., Machine]) -> None:
    original, clone = (new_machine(name, networks=["blue"]) for name in ("original", "clone"))
    original.start("node1")
    addresses = original.answers(client)
    original.stop()
    clone.start("node2")
    taken, own = ({word for ips, mac in held.values() for word in (*ips, mac)} for held in (addresses, clone.answers(client)))
    assert taken.isdisjoint(own)

    fixed = addresses[original.port].ips
    unfiltered = new_machine("unfiltered", annotations={IP_ADDRESS: ",".join(fixed)})
    about_its_pod = f"--field-selector=type=Warning,involvedObject.name={unfiltered.schedule('node2')}"

    def names_the_conflict() -> bool:
        messages = [event["message"] for event in cluster.all("events", NAMESPACE, about_its_pod)]
        return any(fixed[0] in message and original.name in message for message in messages)

    cluster.eventually(names_the_conflict, "Event that names the address and the original", 60)
    original.start("node1")
    assert original.answers(client) == addresses and not unfiltered.addresses()


def test_a_machine_that_kubevirt_does_not_run_has_the_port_of_a_vip(cluster: Cluster, client: Pod) -> None:
    """A network namespace of the node plays the machine, and moves to another node."""
    name, port = "hosted", f"hosted.{NAMESPACE}"
    with applied(cluster, custom("Vip", name, type="kube_host_vm_vip", subnet=SUBNET, namespace=NAMESPACE)):
        cluster.eventually(lambda: bool(cluster.get("vip", name).get("status", {}).get("mac")), "addresses of the Vip")
        status = cluster.get("vip", name)["status"]
        ips = {family: status[f"v{family}ip"] for family in cluster.families}
        commands = [f"link set eth0 address {status['mac']} up"]
        for family, ip in ips.items():
            commands.append(f"address add {ip}/{ip_network(BLOCKS[family]).prefixlen} dev eth0 {'nodad' if family == '6' else ''}")
            commands.append(f"route add default via {GATEWAYS[family]}")
        for node in ("node2", "node1"):
            with ExitStack() as stack:
                cluster.on(node, "ip", "netns", "add", name)
                stack.callback(cluster.on, node, "ip", "netns", "delete", name)
                cluster.on(node, "ip", "link", "add", name, "up", "type", "veth", "peer", "name", "eth0", "netns", name)
                cluster.on(node, "ip", "-n", name, "-batch", "-", stdin="\n".join(commands))
                vsctl(cluster, node, "add-port", "br-int", name, "--", "set", "Interface", name, f"external_ids:iface-id={port}")
                stack.callback(vsctl, cluster, node, "del-port", name)
                vsctl(cluster, node, "--timeout=60", "wait-until", "Interface", name, "external_ids:ovn-installed=true")
                cluster.settle()
                for ip in ips.values():
                    cluster.pings(client, ip)
    wait_until_nothing_is_left(cluster, port, {port: Addresses(tuple(ips.values()), status["mac"])})
