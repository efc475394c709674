"""`install-cni` with the rights that the chart gives it, on a Debian whose containerd runs as it comes and has no CNI plugins."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from ovnloom.cni import build
from ovnloom.sandbox import oci
from tests.conventions.repository import ROOT
from tests.packaging.box import Box, wait_for
from tests.packaging.chart import find, render

pytestmark = [pytest.mark.node, pytest.mark.ovn]

PLUGINS = ["ipvlan", "kube-ovn", "loopback", "macvlan", "portmap"]
NODE = "/tmp/node"
# In the box, but outside of its root folder $1: the node is an overlay of $2.
SETUP = f"""
mkdir -p $1/tmp/layers/upper $1/tmp/layers/work $1{NODE} $1/tmp/findings $1/tmp/source $1/tmp/programs
mount -t overlay overlay -o lowerdir=$2,upperdir=$1/tmp/layers/upper,workdir=$1/tmp/layers/work $1{NODE}
mount --bind $3 $1/tmp/source
cp $4/* $1/tmp/programs
cd $1{NODE}
mount -t proc proc proc; mount -t sysfs sysfs sys; mount --bind /dev dev; mount -t tmpfs tmpfs run; mount -t tmpfs tmpfs var/lib
rm -r usr/lib/cni
"""
VARIABLES = {
    "PYTHONPATH": "/tmp/source",
    "PYTHONDONTWRITEBYTECODE": "1",
    "CNI_SOURCE": "/tmp/programs",
    "NODE_ROOT": NODE,
    "CNI_FINDINGS": "/tmp/findings/findings.json",
}
RIGHTS = ("setpriv", "--no-new-privs", "--inh-caps=-all", "--bounding-set=-all,+dac_override,+sys_chroot")


class Node:
    def __init__(self, box: Box, logs: Path) -> None:
        self.box, self._logs = box, logs
        self._started: list[subprocess.Popen[bytes]] = []

    def shell(self, command: str, *, check: bool = True) -> str:
        return self.box.run("chroot", NODE, "bash", "-ec", command, check=check)

    def _start(self, name: str, *program: str, **variables: str) -> subprocess.Popen[bytes]:
        with (self._logs / name).open("ab") as log:
            words = self.box.words(("env", *(f"{name}={value}" for name, value in variables.items()), *program))
            self._started.append(subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        return self._started[-1]

    def containerd(self, **cni: str) -> subprocess.Popen[bytes]:
        for key, folder in cni.items():
            self.shell(f"sed -i 's|{key} = .*|{key} = \"{folder}\"|' /etc/containerd/config.toml")
        started = self._start("containerd", "chroot", NODE, "/usr/bin/containerd")
        wait_for(lambda: self.shell("ctr version", check=False).count("Version") == 2)
        return started

    def install(self, **variables: str) -> subprocess.Popen[bytes]:
        return self._start("install-cni", *RIGHTS, "/mnt/install-cni.sh", **VARIABLES, **variables)

    def remove(self) -> None:
        self.box.run(*RIGHTS, "/mnt/install-cni.sh", "--remove", check=True, **VARIABLES)

    def says(self, errors: tuple[str, ...] = (), warnings: tuple[str, ...] = ()) -> None:
        """Waits for findings that contain these words, one each."""
        path = Path(self.box.path(VARIABLES["CNI_FINDINGS"]))

        def matches() -> bool:
            found = json.loads(path.read_text()) if path.exists() else None
            pairs = ((found["errors"], errors), (found["warnings"], warnings)) if found else ()
            return bool(pairs) and all(len(said) == len(words) and all(map(str.__contains__, said, words)) for said, words in pairs)

        try:
            wait_for(matches, 60)
        except Exception:
            pytest.fail(f"not {errors} and {warnings}:\n{(self._logs / 'install-cni').read_text()}")

    def plugins(self, folder: str) -> list[str]:
        return self.shell(f"ls {folder}", check=False).split()

    def close(self) -> None:
        self.box.close()
        for process in self._started:
            process.wait()


@pytest.fixture
def node(box: Box, tmp_path: Path) -> Iterator[Node]:
    debian = build.cache_folder() / "roots" / "node"
    if not debian.exists():
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)("needs the nodes' Debian folder (./loom build)")
    build.build(tmp_path / "programs", [oci.architecture()])
    subprocess.run([*box.entry, "bash", "-euc", SETUP, "-", box.root, debian.resolve(), ROOT, tmp_path / "programs"], check=True)
    made = Node(box, tmp_path)
    yield made
    made.close()
    shutil.rmtree(tmp_path / "programs")


def test_the_chart_gives_these_rights_and_the_agent_nothing_of_the_root_folder() -> None:
    pod = find(render(), "DaemonSet", "kube-ovn-cni")["spec"]["template"]["spec"]
    [installer], [agent] = pod["initContainers"], pod["containers"]
    assert installer["securityContext"]["capabilities"] == {"drop": ["ALL"], "add": ["DAC_OVERRIDE", "SYS_CHROOT"]}
    assert "DAC_OVERRIDE" in agent["securityContext"]["capabilities"]["add"]
    assert installer["securityContext"]["seLinuxOptions"] == agent["securityContext"]["seLinuxOptions"] == {"type": "spc_t"}
    assert "node-root" not in {mount["name"] for mount in agent["volumeMounts"]}
    assert not [volume for volume in pod["volumes"] if volume.get("hostPath", {}).get("path", "").startswith(("/usr", "/opt"))]


def test_the_chart_can_do_without_the_root_folder() -> None:
    manifests = render(cni_conf={"ASK_RUNTIME": False, "CNI_BIN_DIR": "/usr/lib/cni"}, cleanup={"enabled": "always"})
    for name in ("kube-ovn-cni", "ovnloom-cleanup"):
        pod = find(manifests, "DaemonSet", name)["spec"]["template"]["spec"]
        folders = {volume.get("hostPath", {}).get("path") for volume in pod["volumes"]}
        assert "/usr/lib/cni" in folders and "/" not in folders and "CNI_FINDINGS" not in json.dumps(pod)
        assert not any("restartPolicy" in container for container in pod["initContainers"])


def test_the_installer_knows_that_another_plugin_is_first_however_that_is_said() -> None:
    for values in ({"cni_conf": {"NON_PRIMARY_CNI": True}}, {"config": {"cluster": {"nonPrimaryCni": True}}}):
        [installer] = find(render(**values), "DaemonSet", "kube-ovn-cni")["spec"]["template"]["spec"]["initContainers"]
        assert {"name": "NON_PRIMARY_CNI", "value": "true"} in installer["env"]


def test_debian_as_it_comes_gets_plugins_keeps_them_and_is_left_as_it_was(node: Node) -> None:
    node.containerd()
    installer = node.install()
    node.says()
    assert node.plugins("/usr/lib/cni") == node.plugins("/opt/cni/bin") == PLUGINS
    node.shell("rm -r /usr/lib/cni")
    wait_for(lambda: node.plugins("/usr/lib/cni") == PLUGINS)
    assert node.box.end(installer) == 0
    node.remove()
    assert node.shell("find /usr/lib/cni /opt/cni/bin -mindepth 1; ls /run") == "containerd"


def test_the_plugins_need_nothing_of_the_node(node: Node) -> None:
    """As on Talos or Alpine, which have no glibc."""
    empty = {name: value for name, value in VARIABLES.items() if name != "NODE_ROOT"}
    node.box.run(*RIGHTS, "/mnt/install-cni.sh", check=True, **empty, CNI_BIN_DIR="/tmp/empty/bin")
    node.box.shell("cd /tmp/empty; mkdir proc; mount -t proc proc proc; touch pod; unshare --net=pod true")
    for name in PLUGINS:
        assert "1.0.0" in json.loads(node.box.run("chroot", "/tmp/empty", f"/bin/{name}", CNI_COMMAND="VERSION"))["supportedVersions"]
    call = {"CNI_CONTAINERID": "c", "CNI_NETNS": "/pod", "CNI_IFNAME": "lo", "CNI_PATH": "/bin"}
    result = {"cniVersion": "1.0.0", "interfaces": [{"name": "eth0"}]}
    for name, verb in (("loopback", "ADD"), ("portmap", "ADD"), ("portmap", "DEL")):  # without a hostPort it needs no iptables
        configuration = json.dumps({"cniVersion": "1.0.0", "name": "n", "type": name, "prevResult": result})
        node.box.shell(f"echo '{configuration}' | chroot /tmp/empty /bin/{name}", check=True, CNI_COMMAND=verb, **call)
    assert ",UP" in node.box.shell("nsenter --net=/tmp/empty/pod ip link show lo")


def test_kubesprays_folder_and_plugins_stay_its_own(node: Node) -> None:
    node.shell("mkdir -p /opt/cni/bin; cp /bin/true /opt/cni/bin/portmap; chown -R 999 /opt/cni")
    node.containerd(bin_dir="/opt/cni/bin")
    installer = node.install()
    node.says()
    assert node.plugins("/opt/cni/bin") == PLUGINS and not node.plugins("/usr/lib/cni")
    node.shell("cp --remove-destination /bin/true /opt/cni/bin/macvlan; echo '{}' > /etc/cni/net.d/05-next.conflist")
    node.box.end(installer)
    node.remove()
    assert node.plugins("/opt/cni/bin") == ["ipvlan", "loopback", "macvlan", "portmap"], "the next network may have counted on them"
    node.shell("rm /etc/cni/net.d/*")
    node.remove()
    assert node.shell("cd /opt/cni/bin; ls -A; cmp portmap /bin/true").split() == ["macvlan", "portmap"]


def test_a_read_only_folder_is_named_and_a_mended_runtime_is_followed(node: Node) -> None:
    node.shell("mount --bind -o ro /usr /usr")
    runtime = node.containerd()
    node.install()
    missing = tuple(f"'{name}' is not in /usr/lib/cni, where containerd looks" for name in ("kube-ovn", "portmap", "loopback"))
    node.says(missing, ("cannot be installed in /usr/lib/cni (Read-only file system)",))
    node.box.end(runtime)
    runtime = node.containerd(bin_dir="/opt/cni/bin")
    node.says()
    node.box.end(runtime)
    node.shell("mkdir -p /var/snap/microk8s/7; ln -s /var/snap/microk8s/7 /var/snap/microk8s/current")
    node.containerd(bin_dir="/var/snap/microk8s/current/opt/cni/bin", conf_dir="/var/snap/microk8s/current/args/cni-network")
    node.says(("set cni_conf.CNI_CONF_DIR=/var/snap/microk8s/current/args/cni-network",))
    assert node.plugins("/var/snap/microk8s/7/opt/cni/bin") == PLUGINS


@pytest.mark.on_demand
def test_what_stops_pods_is_an_error_until_it_is_mended(node: Node) -> None:
    node.containerd()
    node.install()
    node.says()
    for break_it, error, mend in (
        (
            'echo \'{"type": "bridge"}\' > 00-other.conf',
            "00-other.conf sorts before 01-kube-ovn.conflist",
            "mv 00-other.conf 87-other.conf",
        ),
        ('echo \'{"type": "multus"}\' > 00-multus.conf', "'multus' is not in /usr/lib/cni", "touch /usr/lib/cni/multus"),
        ("echo '#!/lib/ld-musl.so' > /usr/lib/cni/portmap", "portmap cannot run (its interpreter is missing)", "rm /usr/lib/cni/portmap"),
        (
            "ln -sf /gone /usr/lib/cni/loopback",
            "/usr/lib/cni/loopback is no file, or a link that leads nowhere",
            "rm /usr/lib/cni/loopback",
        ),
    ):
        node.shell(f"cd /etc/cni/net.d; {break_it}")
        node.says((error,))
        node.shell(f"cd /etc/cni/net.d; {mend}")
        node.says()


def test_a_full_disk_is_named_and_left_without_half_a_plugin(node: Node) -> None:
    node.shell("mkdir /usr/lib/cni; mount -t tmpfs -o size=1m tmpfs /usr/lib/cni")
    node.containerd()
    node.install()
    node.says(("'portmap' is not in", "'loopback' is not in"), ("No space left on device",))
    wait_for(lambda: not node.shell("find /usr/lib/cni -name '*.new'"))
    node.shell("mount -o remount,size=50m /usr/lib/cni")
    node.says()


def test_a_chosen_priority_may_let_another_network_come_first(node: Node) -> None:
    node.containerd()
    node.shell('echo \'{"plugins": [{"type": "flannel"}]}\' > /etc/cni/net.d/10-flannel.conflist')
    node.install(CNI_CONFIG_PRIORITY="99")
    node.says(warnings=("10-flannel.conflist sorts before 99-kube-ovn.conflist",))


def test_a_containerd_that_does_not_run_the_pod_has_no_say(node: Node) -> None:
    """Such as Docker's, beside CRI-O."""
    node.containerd(conf_dir="/etc/elsewhere")
    node.install(POD_UID="0b0e3f1c-6a3e-4d5b-9a55-3f3c1f0e7a10")
    node.says(warnings=("the container runtime does not tell its folders",))
    assert node.plugins("/opt/cni/bin") == PLUGINS and not node.plugins("/usr/lib/cni")
