"""What is left of the product after `helm uninstall`: nothing on a node, and the hook waits until that is so."""

from __future__ import annotations

import asyncio
import importlib.util
import json
import sys
from pathlib import Path
from types import ModuleType

import pytest

from ovnloom.core.kube.client import ApiError, Client
from ovnloom.plugins.encryption.model import ROTATE_KEY, TUNNEL_MODE, WIREGUARD_KEYS
from tests.functional.apiserver import ApiServer
from tests.packaging.box import SCRIPTS, Box, wait_for
from tests.packaging.chart import find, render
from tests.packaging.test_start_ovs import SOURCES, Node, node, take_nic

__all__ = ["node"]

MERGE = "application/merge-patch+json"


def script(name: str) -> ModuleType:
    spec = importlib.util.spec_from_file_location(name.replace("-", "_"), SCRIPTS / f"{name}.py")
    assert spec and spec.loader
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


HOST = """
mkdir -p /tmp/host/cni-conf /tmp/host/cni-bin /tmp/host/ovn /tmp/host/run-central; touch /tmp/host/run-central/ovnnb_db.ctl
touch /tmp/host/cni-conf/01-kube-ovn.conflist /tmp/host/cni-conf/10-other.conf
touch /tmp/host/cni-bin/kube-ovn /tmp/host/cni-bin/portmap /tmp/host/ovn/ovnnb_db.db
ln -s /etc/openvswitch /tmp/host/openvswitch; ln -s /run/openvswitch /tmp/host/run-openvswitch; ln -s /run/ovn /tmp/host/run-ovn
mkdir -p /run/openvswitch/pod-ports; touch /run/openvswitch/pod-ports/abcdef012345_h.json
touch /run/openvswitch/turns/deleted  # only a Pod that has reached the southbound database leaves this
mkdir -p /run/openvswitch/connections; touch /run/openvswitch/connections/kube-system.vpc-nat-gw-blue
(cd /tmp/host/ovn; touch ovnnb_db.db.leaving ovnsb_db.db.part .ovnsb_db.db.part.~lock~ ovnnb_db.db.new-20261218030000)
nft add table inet ovnloom; nft add table inet other
nft 'add chain inet other f { type filter hook forward priority 0; policy drop; }'
nft add rule inet other f iifname ovn0 accept comment '"ovnloom"'; nft add rule inet other f iifname ovn1 accept
iptables-nft -A FORWARD -m conntrack --ctstate DNAT --ctreplsrc 172.28.10.0/24 -m comment --comment ovnloom -j ACCEPT
sed 's#^HOST = .*#HOST = Path("/tmp/host")#' /mnt/cleanup-node.py > /tmp/cleanup.py
"""


@pytest.mark.ovn
@pytest.mark.node
def test_a_node_is_as_before(node: Node) -> None:
    box = node.box
    links = box.shell("ls /sys/class/net")
    state = "ip route show 203.0.113.0/24; cat /sys/class/net/tun0/flags"
    before = [node.addresses("tun0"), box.shell(state)]
    node.start()
    node.wait_running()
    wait_for(lambda: node.addresses("br-phy") and box.shell(state) != before[1])
    node.vsctl("--", "add-port", "br-int", "ovn0", "--", "set", "Interface", "ovn0", "type=internal")
    box.shell(HOST)
    node.end()
    assert box.shell("python3 /tmp/cleanup.py").splitlines()[-1] == "clean"
    assert box.shell("ls /sys/class/net") == links
    assert [node.addresses("tun0"), box.shell(state)] == before
    left = sorted(box.shell("find -L /tmp/host -type f -o -type s").split())
    assert left == ["/tmp/host/cni-bin/portmap", "/tmp/host/cni-conf/10-other.conf"]
    assert box.shell("nft list tables") == "table inet other\ntable ip filter"
    assert box.shell("iptables-nft -S FORWARD") == "-P FORWARD ACCEPT"
    rules = box.shell("nft list ruleset")
    assert 'iifname "ovn1" accept' in rules and "ovn0" not in rules
    assert box.shell("python3 /tmp/cleanup.py").splitlines()[-1] == "clean"  # and once more


OTHERS = """
ip link add br-phy type bridge; ip link add ovs-netdev type veth peer name other0
for folder in cni-conf cni-bin openvswitch ovn run-openvswitch run-ovn; do
  mkdir -p /tmp/host/$folder/pki
  (cd /tmp/host/$folder; touch passwd conf.db.old ovnnb_db.db.mine kube-ovn-plugin 01-kube-ovn.conflist.txt vhost-user.sock)
done
touch /tmp/host/cni-bin/kube-ovn
(cd /tmp/host/ovn; touch ovnnb_db.db .ovnnb_db.db.~lock~ ovnsb_db.db.backup-20261218030000-123)
touch /tmp/host/ovn/ovnnb_db.db.before-20261218030000  # a restore has told the user that it is kept
sed 's#^HOST = .*#HOST = Path("/tmp/host")#' /mnt/cleanup-node.py > /tmp/cleanup.py
"""


@pytest.mark.ovn
@pytest.mark.node
def test_what_others_have_in_the_same_places_stays(box: Box) -> None:
    """OVN_DIR may be /etc, and a Linux bridge may be called br-phy."""
    box.shell(OTHERS)
    before = int(box.shell("find /tmp/host | wc -l"))
    said = box.shell("python3 /tmp/cleanup.py")
    assert "br-phy stays: it is a bridge, not the product's" in said and "ovs-netdev stays: it is a veth" in said
    assert {"br-phy", "ovs-netdev", "other0"} <= set(box.shell("ls /sys/class/net").split())
    assert int(box.shell("find /tmp/host | wc -l")) == before - 4


@pytest.mark.ovn
@pytest.mark.node
def test_bridges_of_others_stay(node: Node) -> None:
    node.start()
    node.wait_running()
    node.vsctl("add-br", "br-other", "--", "set", "Bridge", "br-other", "datapath_type=netdev")
    node.vsctl("add-port", "br-other", "other0", "--", "set", "Interface", "other0", "type=internal")
    node.box.shell(HOST)
    node.end()
    said = node.box.shell("python3 /tmp/cleanup.py")
    assert "Open vSwitch stays, others use it: br-other" in said
    ports = '["Open_vSwitch",{"op":"select","table":"Port","where":[],"columns":["name"]}]'
    left = json.loads(node.box.run("ovsdb-tool", "query", "/etc/openvswitch/conf.db", ports))[0]["rows"]
    assert sorted(row["name"] for row in left) == ["br-other", "other0"]
    links = set(node.box.shell("ls /sys/class/net").split())
    assert "br-other" in links and not links & {"br-int", "br-phy", "ovn0"}
    assert node.addresses("tun0") == ["198.51.100.1/24", "2001:db8::1/64"]


@pytest.mark.ovn
@pytest.mark.node
def test_nics_of_physical_networks_are_given_back(node: Node) -> None:
    node.start()
    node.wait_running()
    take_nic(node)
    node.box.shell(HOST)
    node.end()
    node.box.run("python3", "/tmp/cleanup.py", **SOURCES)
    assert node.addresses("eth0") == ["192.0.2.1/24"] and "default via 192.0.2.254 dev eth0" in node.box.shell("ip route")
    assert "br-office" not in node.box.shell("ls /sys/class/net").split()


def test_the_same_daemons_in_other_containers_are_not_waited_for(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cleanup = script("cleanup-node")
    monkeypatch.setattr(cleanup, "HOST", tmp_path / "host")
    for root in ("node", "ours", "theirs"):
        (tmp_path / root / "etc/openvswitch").mkdir(parents=True)
    (tmp_path / "host").mkdir()
    (tmp_path / "host/openvswitch").symlink_to(tmp_path / "ours/etc/openvswitch")
    for number, name, root in (
        ("1", "init", "node"),
        ("2", "ovsdb-server", "ours"),
        ("3", "ovs-vswitchd", "theirs"),
        ("4", "ovn-northd", "node"),
    ):
        (tmp_path / "proc" / number).mkdir(parents=True)
        (tmp_path / "proc" / number / "comm").write_text(name + "\n")
        (tmp_path / "proc" / number / "root").symlink_to(tmp_path / root)
    assert cleanup.names_of_processes(tmp_path / "proc", cleanup.of_the_product) == {"ovsdb-server"}


@pytest.mark.ovn
@pytest.mark.node
def test_running_daemons_are_waited_for(node: Node) -> None:
    node.start()
    node.wait_running()
    node.box.shell(HOST + "sed -i 's/^PATIENCE = .*/PATIENCE = 1.0/' /tmp/cleanup.py")
    said = node.box.shell("python3 /tmp/cleanup.py 2>&1", check=False)
    assert "still running after 1 s: ovn-controller, ovs-vswitchd, ovsdb-server" in said
    node.wait_running()
    assert not node.box.succeeds("test", "-e", "/tmp/host/cni-conf/01-kube-ovn.conflist")


@pytest.mark.on_demand
@pytest.mark.kube
async def test_the_hook_waits_for_every_node(apiserver: ApiServer) -> None:
    namespace = apiserver.namespace("cleanup")
    path = f"/apis/apps/v1/namespaces/{namespace}/daemonsets"
    daemon_set = find(render(cleanup={"enabled": "always"}), "DaemonSet", "ovnloom-cleanup")
    template = daemon_set["spec"]["template"]["spec"]
    del template["initContainers"]  # privileged pods are not allowed on this API server; the status is what counts
    apiserver.request("POST", path, {**daemon_set, "metadata": {"name": "c", "namespace": namespace}})

    def status(**fields: int) -> None:
        whole = {"currentNumberScheduled": 2, "numberMisscheduled": 0, "desiredNumberScheduled": 2, "observedGeneration": 1, **fields}
        apiserver.request("PATCH", f"{path}/c/status", {"status": whole}, content_type=MERGE)

    waiting = script("await-cleanup")
    async with Client.load(str(apiserver.kubeconfig)) as client:
        task = asyncio.create_task(waiting.ready(client, namespace, "c"))
        await asyncio.sleep(1.5)
        status(numberReady=1)
        await asyncio.sleep(1.5)
        assert not task.done()
        status(numberReady=2)
        await asyncio.wait_for(task, 60)
        with pytest.raises(ApiError, match="not found"):
            await waiting.ready(client, namespace, "other")


@pytest.mark.on_demand
@pytest.mark.kube
async def test_the_hook_does_not_wait_for_dead_nodes(
    apiserver: ApiServer, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    namespace = apiserver.namespace("dead")
    path = f"/apis/apps/v1/namespaces/{namespace}/daemonsets"
    spec = {"containers": [{"name": "c", "image": "i"}]}
    template = {"metadata": {"labels": {"app": "c"}}, "spec": spec}
    apiserver.request("POST", path, {"metadata": {"name": "c"}, "spec": {"selector": {"matchLabels": {"app": "c"}}, "template": template}})
    status = {"currentNumberScheduled": 2, "numberMisscheduled": 0, "desiredNumberScheduled": 2, "observedGeneration": 1, "numberReady": 1}
    apiserver.request("PATCH", f"{path}/c/status", {"status": status}, content_type=MERGE)
    for where in ("well", "dead"):
        pod = {"metadata": {"name": where, "labels": {"app": "c"}}, "spec": {**spec, "nodeName": where}}
        apiserver.request("POST", f"/api/v1/namespaces/{namespace}/pods", pod)
    started = {"status": {"startTime": "2026-01-01T00:00:00Z"}}
    apiserver.request("PATCH", f"/api/v1/namespaces/{namespace}/pods/well/status", started, content_type=MERGE)
    waiting = script("await-cleanup")
    monkeypatch.setattr(waiting, "PATIENCE", 1.5)
    async with Client.load(str(apiserver.kubeconfig)) as client:
        await asyncio.wait_for(waiting.ready(client, namespace, "c"), 60)
    assert "1 of 2 nodes are clean; not cleaned, because they do not answer: dead" in capsys.readouterr().out


@pytest.mark.on_demand
@pytest.mark.kube
async def test_the_hook_takes_the_marks_of_encryption_off_the_nodes(apiserver: ApiServer) -> None:
    marks = {"labels": {TUNNEL_MODE: "strict", "zone": "a"}, "annotations": {WIREGUARD_KEYS: "keys", ROTATE_KEY: "1"}}
    apiserver.request("POST", "/api/v1/nodes", {"metadata": {"name": "encrypted", **marks}})
    async with Client.load(str(apiserver.kubeconfig)) as client:
        await script("await-cleanup").unmark_all_nodes(client)
    left = json.loads(apiserver.request("GET", "/api/v1/nodes/encrypted"))["metadata"]
    apiserver.request("DELETE", "/api/v1/nodes/encrypted")
    assert (left["labels"], left.get("annotations")) == ({"zone": "a"}, None)
    manifests = render(cleanup={"enabled": "always"}, config={"morePlugins": {"encryption": {}}})
    assert find(manifests, "Job", "ovnloom-cleanup")["spec"]["template"]["spec"]["containers"][0]["command"][-1] == "--encryption"
    assert find(manifests, "ClusterRole", "ovnloom-cleanup")["rules"][0]["verbs"] == ["list", "patch"]


def test_hooks_come_in_order_and_go() -> None:
    hooks = [m for m in render(cleanup={"enabled": "always"}) if "helm.sh/hook" in m["metadata"].get("annotations", {})]
    assert {m["metadata"]["annotations"]["helm.sh/hook"] for m in hooks} == {"post-delete"}
    assert {m["metadata"]["annotations"]["helm.sh/hook-delete-policy"] for m in hooks} == {"before-hook-creation,hook-succeeded"}
    order = sorted(hooks, key=lambda m: int(m["metadata"]["annotations"]["helm.sh/hook-weight"]))
    assert [m["kind"] for m in order] == ["ServiceAccount", "Role", "RoleBinding", "DaemonSet", "Job"]
    for enabled in (False, True):  # `kubectl apply` of what `helm template` says must not clean a node
        assert not [m for m in render(cleanup={"enabled": enabled}) if m["metadata"]["name"] == "ovnloom-cleanup"]


def test_processes_are_known_by_their_names(tmp_path: Path) -> None:
    for number, name in (("1", "bash"), ("22", "ovs-vswitchd"), ("self", "python3")):
        (tmp_path / number).mkdir()
        (tmp_path / number / "comm").write_text(name + "\n")
    assert script("cleanup-node").names_of_processes(tmp_path) == {"bash", "ovs-vswitchd"}
