"""The chart on a real API server: it is accepted, an upgrade keeps the certificates, and each account may do its own work only."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import ssl
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
import structlog

from ovnloom.central import certificates
from ovnloom.central.signer import Signer
from ovnloom.cli import certificate
from ovnloom.cli.certificate import keep
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.kinds import SUBNETS
from ovnloom.core.kube.names import annotation_for
from ovnloom.core.kube.writer import Writer
from ovnloom.core.process.admission import private_path
from ovnloom.plugins.subnet.rows import ATTACHMENT_ANNOTATIONS
from ovnloom.sdk import CONFIG_MAPS, STATEFULSETS, Key
from ovnloom.sdk.simulation.dry_run import merged
from ovnloom.sdk.testing import cluster_with
from ovnloom.sdk.workloads import DEPLOYMENTS, Deployment
from tests.functional.apiserver import ADMIN, GO_ENVIRONMENT, ApiServer, binary
from tests.packaging.box import wait_for
from tests.packaging.chart import CHART, Manifest, find, helm, parsed
from tests.plugins import test_beside_another_cni_plugin as beside
from tests.plugins.egressgateway import objects as egress
from tests.plugins.natgateway import objects as nat
from tests.plugins.vpc.objects import manifest
from tests.plugins.vpcdns.test_vpcdns import ASKS_THE_API, config_map, dns, with_vpcs

pytestmark = [pytest.mark.kube, pytest.mark.on_demand]

NODES = {"n1": ["10.1.0.1"], "n2": ["10.1.0.2", "fd00::2"]}
SYSTEM = "/api/v1/namespaces/kube-system"
MERGE = "application/merge-patch+json"
KUBE_OVN = "/apis/kubeovn.io/v1"
SPEC = {"ports": [{"port": 80}], "externalIPs": ["192.0.2.8"]}


class Cluster(ApiServer):
    """Two nodes without kubelets; privileged pods are allowed, as kubeadm does."""

    def _kube_apiserver(self) -> list[str]:
        return [*super()._kube_apiserver(), "--allow-privileged=true", "--enable-aggregator-routing=true"]  # it calls no ClusterIP

    def environment(self) -> dict[str, str]:
        """For Helm and kubectl. Helm keeps few releases, because each upgrade decodes them all."""
        folders = ("HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME", "KUBECACHEDIR")
        return dict.fromkeys(folders, str(self.home / "helm")) | {"HELM_MAX_HISTORY": "2"} | GO_ENVIRONMENT

    def helm(self, verb: str, *words: str, check: bool = True, validate: bool = False, program: Path | None = None) -> str:
        """*validate*: by the API server's schemas. That takes longer than all the rest, so one install of all does it."""
        if verb in ("install", "upgrade") and not validate:
            words = ("--disable-openapi-validation", *words)
        argv = [str(program or helm()), "--kubeconfig", str(self.kubeconfig), "-n", "kube-system", verb, *words]
        done = subprocess.run(argv, capture_output=True, text=True, env=self.environment(), check=False)
        assert not check or done.returncode == 0, done.stderr
        return done.stdout + done.stderr

    def upgraded(self, *words: str) -> list[Manifest]:
        """What an upgrade would apply, with its hooks. ``helm upgrade --dry-run`` also maps each kind, which takes far longer."""
        version = self.get("/version")["gitVersion"]
        return parsed(self.helm("template", "ovnloom", str(CHART), "--is-upgrade", "--dry-run=server", f"--kube-version={version}", *words))

    def add_nodes(self) -> None:
        for name, addresses in NODES.items():
            self.request("POST", "/api/v1/nodes", {"metadata": {"name": name}})
            status = {"status": {"addresses": [{"type": "InternalIP", "address": address} for address in addresses]}}
            self.request("PATCH", f"/api/v1/nodes/{name}/status", status, content_type=MERGE)

    def get(self, path: str) -> dict[str, Any]:
        return dict(json.loads(self.request("GET", path)))

    def pod(self, name: str, account: str, node: str) -> str:
        """Makes a pod; the token that it would have."""
        spec = {"nodeName": node, "serviceAccountName": account, "containers": [{"name": "c", "image": "i"}]}
        pod = json.loads(self.request("POST", f"{SYSTEM}/pods", {"metadata": {"name": name}, "spec": spec}))
        bound = {"kind": "Pod", "apiVersion": "v1", "name": name, "uid": pod["metadata"]["uid"]}
        answer = self.request("POST", f"{SYSTEM}/serviceaccounts/{account}/token", {"spec": {"boundObjectRef": bound}})
        return str(json.loads(answer)["status"]["token"])

    def apply_workload(self, token: str, workload: Any) -> str:
        """As the controller changes one. Returns why that is refused."""
        kind, meta = DEPLOYMENTS if workload["kind"] == DEPLOYMENTS.kind else STATEFULSETS, workload["metadata"]
        key, kubeconfig = Key(kind.resource, meta["namespace"], meta["name"]), self.home / "kubeconfig-of-controller"
        kubeconfig.write_text(json.dumps(self._kubeconfig(token)))
        version = self.get(kind.path(key.namespace, key.name))["metadata"]["resourceVersion"]

        async def apply() -> str:
            async with Client.load(str(kubeconfig)) as client:
                return (await Writer(client, {}, lambda: True).apply(kind, key, workload, version)).reason

        return asyncio.run(apply())


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    etcd, server = binary("etcd"), binary("kube-apiserver")
    if etcd is None or server is None:
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)("not found: etcd or kube-apiserver (set OVNLOOM_BIN)")
    with tempfile.TemporaryDirectory() as home:
        made = Cluster(Path(home), etcd, server)
        try:
            made.up()
            made.add_nodes()
            yield made
        finally:
            made.down()


@pytest.fixture(scope="module")
def installed(cluster: Cluster) -> Cluster:
    assert "no node carries the label kube-ovn/role=master" in cluster.helm("install", "ovnloom", str(CHART), check=False)
    said = cluster.helm("install", "ovnloom", str(CHART), "--set", "ipv4.SVC_CIDR=10.43.0.0/16,ipv4.POD_CIDR=10.97.0.0/16", check=False)
    assert "at '/ipv4/POD_CIDR': '10.97.0.0/16' overlaps '10.96.0.0/12', the Services of this cluster" in said
    said = cluster.helm("install", "ovnloom", str(CHART), "--set", "ipv4.POD_CIDR=10.1.0.0/16", check=False)
    assert "at '/ipv4/POD_CIDR': '10.1.0.0/16' overlaps '10.1.0.1', the address of node n1: take a block that nobody else has" in said
    cluster.request("PATCH", "/api/v1/nodes/n1", {"metadata": {"labels": {"kube-ovn/role": "master"}}}, content_type=MERGE)
    cluster.helm("install", "ovnloom", str(CHART), validate=True)
    return cluster


def test_members_are_the_labelled_nodes(installed: Cluster) -> None:
    spec = installed.get("/apis/apps/v1/namespaces/kube-system/deployments/ovn-central")["spec"]
    environment = {e["name"]: e.get("value") for e in spec["template"]["spec"]["containers"][0]["env"]}
    assert (spec["replicas"], environment["NODE_IPS"]) == (1, "10.1.0.1")


def central(installed: Cluster, masters: str) -> tuple[str, list[str]]:
    """The addresses and the nodes that ovn-central would have."""
    manifests = installed.upgraded("--set-json", f"MASTER_NODES={json.dumps(masters)}")
    spec = find(manifests, "Deployment", "ovn-central")["spec"]["template"]["spec"]
    environment = {e["name"]: e.get("value") for e in spec["containers"][0]["env"]}
    terms = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
    return environment["NODE_IPS"], [next(iter(term.values()))[0]["values"][0] for term in terms]


def test_addresses_alone_choose_the_nodes(installed: Cluster) -> None:
    """n2 has no label. A pod on the node's network has its first address, so that is the member's."""
    spellings = ("FD00:0::02", "10.1.0.2", "[fd00::2]", " fd00:0000::2 ,")
    for spelled in spellings:
        assert central(installed, spelled) == ("10.1.0.2", ["n2"])


def test_nodes_that_are_still_to_join_are_found_by_the_label(installed: Cluster) -> None:
    assert central(installed, "10.1.0.1,10.1.0.2,10.1.0.3") == ("10.1.0.1,10.1.0.2,10.1.0.3", ["n1", "n2", "master"])


def test_a_new_image_is_tried_before_anything_is_replaced(installed: Cluster) -> None:
    """Where a node can do it."""

    def hooks() -> list[Manifest]:
        return [one for one in installed.upgraded("--set", "global.images.kubeovn.tag=new") if one["kind"] == "Job"]

    def set_conditions(*conditions: dict[str, str]) -> None:
        change = {"status": {"conditions": conditions or None}}
        installed.request("PATCH", "/api/v1/nodes/n1/status", change, content_type=MERGE)

    assert "ovnloom-image-check" not in [hook["metadata"]["name"] for hook in hooks()]
    set_conditions({"type": "Ready", "status": "True"})
    try:
        [job] = [hook for hook in hooks() if hook["metadata"]["name"] == "ovnloom-image-check"]
    finally:
        set_conditions()
    assert job["metadata"]["annotations"]["helm.sh/hook"] == "pre-upgrade"
    pod = job["spec"]["template"]["spec"]
    [check] = pod["containers"]
    assert pod["nodeName"] == "n1" and check["image"].endswith(":new")
    # its last line lets them read the configuration
    words, [told] = ["sh", "-ec", check["command"][-1].splitlines()[-1]], check["env"]
    for plugin, code in (("vpc", 0), ("vcp", 78)):
        env = {**os.environ, told["name"]: told["value"].replace("- vpc\n", f"- {plugin}\n")}
        done = subprocess.run(words, env=env, capture_output=True, text=True, check=False)
        assert done.returncode == code and ("did you mean vpc?" in done.stderr) is bool(code), done.stderr


def test_an_address_of_nobody_is_said(installed: Cluster) -> None:
    said = installed.helm("upgrade", "ovnloom", str(CHART), "--set-string", "MASTER_NODES=10.1.0.9", check=False)
    assert "at '/MASTER_NODES': no node has the address 10.1.0.9; there are n1 (10.1.0.1), n2 (10.1.0.2)" in said


def test_a_cluster_with_tunnels_does_not_move_into_a_vlan(installed: Cluster) -> None:
    subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "ovn-default"}, "spec": {"cidrBlock": "10.16.0.0/16"}}
    installed.request("POST", f"{KUBE_OVN}/subnets", subnet)
    values = "networking.NETWORK_TYPE=vlan,networking.vlan.VLAN_INTERFACE_NAME=eth1"
    refused = installed.helm("upgrade", "ovnloom", str(CHART), "--reuse-values", "--set", values, check=False)
    installed.request("DELETE", f"{KUBE_OVN}/subnets/ovn-default")
    assert "'/networking/NETWORK_TYPE': Subnet ovn-default is there, with tunnels" in refused


def test_cilium_is_chained_behind_us_or_first(installed: Cluster) -> None:
    def said(*words: str) -> str:
        return installed.helm("template", "ovnloom", str(CHART), "--dry-run=server", "--kube-version=1.34.0", *words, check=False)

    template = {"metadata": {"labels": {"app": "x"}}, "spec": {"containers": [{"name": "x", "image": "x"}]}}
    daemon = {"metadata": {"name": "cilium"}, "spec": {"selector": {"matchLabels": {"app": "x"}}, "template": template}}
    daemons, settings = "/apis/apps/v1/namespaces/kube-system/daemonsets", f"{SYSTEM}/configmaps/cilium-config"
    installed.request("POST", daemons, daemon)
    installed.request("POST", f"{SYSTEM}/configmaps", {"metadata": {"name": "cilium-config"}, "data": {"cni-exclusive": "false"}})
    try:
        assert "at '/cni_conf/NON_PRIMARY_CNI': Cilium gives the Pods of this cluster their network" in said()
        installed.request("PATCH", settings, {"data": {"cni-chaining-mode": "generic-veth"}}, content_type=MERGE)
        assert "at '/cni_conf/CNI_CONFIG_PRIORITY': '01' comes before Cilium's 05-cilium.conflist" in said("--is-upgrade")
        assert "--conf-priority=10" in said("--set-string", "cni_conf.CNI_CONFIG_PRIORITY=10")
        chained = "cni_conf.CNI_CONFIG_PRIORITY=10,networking.NET_STACK=dual_stack"
        assert "IPv6 in its pods needs Linux 6.6" in installed.helm("upgrade", "ovnloom", str(CHART), "--dry-run=server", "--set", chained)
    finally:
        installed.request("DELETE", f"{daemons}/cilium")
        installed.request("DELETE", settings)


def test_a_package_from_a_configmap_comes_again_when_it_is_replaced(installed: Cluster, tmp_path: Path) -> None:
    spec = {
        "selector": {"matchLabels": {"app": "x"}},
        "template": {"metadata": {"labels": {"app": "x"}}, "spec": {"containers": [{"name": "x"}]}},
    }
    daemon = {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "x"}, "spec": spec}
    plugins = ["vpc", "subnet", "node", "monitor", "speaker", "x"]
    values = {"packages": {"x": {"configMap": "x"}}, "config": {"plugins": plugins}, "manifests": {"x": [daemon]}}
    file = tmp_path / "values.yaml"
    file.write_text(json.dumps(values))
    said = installed.helm("upgrade", "ovnloom", str(CHART), "-f", str(file), check=False)
    assert "at '/packages/x/configMap': there is no ConfigMap x in kube-system: kubectl -n kube-system create configmap x" in said
    seen: list[list[int]] = []
    installed.request("POST", f"{SYSTEM}/configmaps", {"metadata": {"name": "x"}})
    for content in ("b25l", "b25l", "dHdv"):
        installed.request("PATCH", f"{SYSTEM}/configmaps/x", {"binaryData": {"x.whl": content}}, content_type=MERGE)
        installed.helm("upgrade", "ovnloom", str(CHART), "-f", str(file))
        names = ("deployments/kube-ovn-controller", "daemonsets/kube-ovn-cni", "daemonsets/x")
        seen.append([installed.get(f"/apis/apps/v1/namespaces/kube-system/{name}")["metadata"]["generation"] for name in names])
    assert seen[1] == seen[0] and [after - before for before, after in zip(seen[1], seen[2], strict=True)] == [1, 1, 1]
    installed.helm("upgrade", "ovnloom", str(CHART), "--reset-values")
    assert not installed.get("/apis/apps/v1/namespaces/kube-system/daemonsets?labelSelector=ovnloom.io/plugin")["items"]


def test_crds_serve_what_kube_ovn_users_write(installed: Cluster) -> None:
    spec = {"cidrBlock": "10.66.0.0/16", "excludeIps": ["10.66.0.1..10.66.0.9"], "gatewayType": "distributed", "natOutgoing": True}
    spec |= {"namespaceSelectors": [{"matchLabels": {"a": "b"}}]}
    spec |= {"acls": [{"action": "drop", "priority": 1, "match": "ip", "direction": "to-lport"}]}
    subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "s"}, "spec": spec}
    installed.request("POST", "/apis/kubeovn.io/v1/subnets", subnet)
    assert installed.get("/apis/kubeovn.io/v1/subnets/s")["spec"] == spec  # nothing was pruned
    status = {"status": {"v4availableIPs": 65525, "v6availableIPs": 2**64, "conditions": [{"type": "Ready", "status": "True"}]}}
    installed.request("PATCH", "/apis/kubeovn.io/v1/subnets/s/status", status, content_type=MERGE)
    assert installed.get("/apis/kubeovn.io/v1/subnets/s")["status"]["v4availableIPs"] == 65525
    with pytest.raises(urllib.error.HTTPError, match="422"):
        installed.request("PATCH", "/apis/kubeovn.io/v1/subnets/s", {"spec": {"natOutgoing": "yes"}}, content_type=MERGE)


def test_helm_says_when_nobody_enforces_policies(installed: Cluster) -> None:
    def warns(*words: str) -> bool:
        return "enforces no NetworkPolicy" in installed.helm("upgrade", "ovnloom", str(CHART), "--dry-run=server", *words)

    without_acl = "--set=config.plugins={vpc,subnet,node}"
    assert warns(without_acl)
    assert not warns()
    assert not warns(without_acl, "--set=func.ENABLE_NP=false")


def test_helm_says_what_hairpins_from_the_vip_cost(installed: Cluster) -> None:
    plugins = '--set-json=config.plugins=["vpc", "subnet", "node", {"service": {"hairpinFromVip": true}}]'
    assert "may lose the first reply" in installed.helm("upgrade", "ovnloom", str(CHART), "--dry-run=server", plugins)


@pytest.mark.parametrize(("datapath", "words"), [("system", "may need a retry"), ("netdev", "may be reset")])
def test_helm_says_what_a_new_switch_costs(installed: Cluster, datapath: str, words: str) -> None:
    values = f"--set=networking.DATAPATH_TYPE={datapath},networking.IFACE=eth1"
    assert words in installed.helm("upgrade", "ovnloom", str(CHART), "--dry-run=server", values)


def test_helm_says_when_users_are_trusted(installed: Cluster) -> None:
    """As in a cluster that is taken over from Kube-OVN: its default Subnet is there, and nobody has said anything else."""

    def trusted(*words: str) -> bool:
        said = installed.helm("upgrade", "ovnloom", str(CHART), "--dry-run=server", *words)
        return "Users of this cluster are trusted" in said and "--set tenants=strict" in said

    assert not trusted()
    subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "ovn-default"}, "spec": {"cidrBlock": "10.16.0.0/16"}}
    installed.request("POST", "/apis/kubeovn.io/v1/subnets", subnet)
    try:
        assert trusted() and not trusted("--set", "tenants=strict")
        chosen = {"metadata": {"annotations": {"ovnloom.io/tenants": "strict"}}}
        installed.request("PATCH", "/apis/kubeovn.io/v1/subnets/ovn-default", chosen, content_type=MERGE)
        assert not trusted()
    finally:
        installed.request("DELETE", "/apis/kubeovn.io/v1/subnets/ovn-default")


def test_what_people_read_of_a_large_subnet_is_a_whole_number(installed: Cluster) -> None:
    """`kubectl get subnet -o wide` prints what the API server makes of the status that the controller writes."""
    cluster = cluster_with()
    cluster.apply("{apiVersion: kubeovn.io/v1, kind: Subnet, metadata: {name: large}, spec: {cidrBlock: 'fd00:1::/64'}}")
    status = json.loads(bytes(cluster.get(SUBNETS, "large").status))
    subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "large"}, "spec": {"cidrBlock": "fd00:1::/64"}}
    installed.request("POST", f"{KUBE_OVN}/subnets", subnet)
    installed.request("PATCH", f"{KUBE_OVN}/subnets/large/status", {"status": status}, content_type=MERGE)
    ask = urllib.request.Request(f"{installed.url}{KUBE_OVN}/subnets/large")
    ask.add_header("Authorization", f"Bearer {ADMIN}")
    ask.add_header("Accept", "application/json;as=Table;g=meta.k8s.io;v=v1")
    with urllib.request.urlopen(
        ask, context=ssl.create_default_context(cafile=str(installed.home / "apiserver.crt")), timeout=30
    ) as answer:
        table = json.load(answer)
    row = dict(zip([column["name"] for column in table["columnDefinitions"]], table["rows"][0]["cells"], strict=True))
    assert (row["V6Available"], row["Ready"]) == (str(2**64 - 3), "True")


def test_an_agent_reports_only_on_pods_of_its_node(installed: Cluster) -> None:
    token, path = installed.pod("reporter", "kube-ovn-cni", "n1"), "/apis/ovnloom.io/v1/pod-configs"
    for node in ("n1", "n2"):
        config = {"apiVersion": "ovnloom.io/v1", "kind": "PodConfig", "metadata": {"name": node}, "spec": {"nodeName": node}}
        installed.request("POST", path, config)
    report = {"status": {"error": "none"}}
    wait_for(lambda: "only on Pods of the Node it runs on" in installed.attempt(token, "PATCH", f"{path}/n2/status", report))
    assert installed.attempt(token, "PATCH", f"{path}/n1/status", report) == ""
    assert "forbidden" in installed.attempt(token, "PATCH", f"{path}/n1", {"spec": {"forwards": True}})


def test_an_agent_changes_its_own_node_only(installed: Cluster) -> None:
    token = installed.pod("agent1", "kube-ovn-cni", "n1")
    annotate = {"metadata": {"annotations": {"ovn.kubernetes.io/chassis": "x"}}}
    # roles and policies are in force a moment after they are made
    wait_for(lambda: "only the Node it runs on" in installed.attempt(token, "PATCH", "/api/v1/nodes/n2", annotate))
    say = {
        "other node": installed.attempt(token, "PATCH", "/api/v1/nodes/n2", annotate),
        "spec": installed.attempt(token, "PATCH", "/api/v1/nodes/n1", {"spec": {"unschedulable": True}}),
        "annotation": installed.attempt(token, "PATCH", "/api/v1/nodes/n1", {"metadata": {"annotations": {"zone": "a"}}}),
        "label": installed.attempt(token, "PATCH", "/api/v1/nodes/n1", {"metadata": {"labels": {"zone": "a"}}}),
        "no label": installed.attempt(token, "PATCH", "/api/v1/nodes/n1", {"metadata": {"labels": {"kube-ovn/role": None}}}),
        "status": installed.attempt(token, "PATCH", "/api/v1/nodes/n1/status", {"status": {"phase": "x"}}),
    }
    assert "an agent may change only the Node it runs on, not n2" in say["other node"]
    assert "annotations and labels of its Node, nothing else" in say["spec"]
    assert all("of labels an agent may change those of ovn.kubernetes.io" in say[which] for which in ("label", "no label"))
    assert "of annotations an agent may change those of ovn.kubernetes.io" in say["annotation"]
    assert "the condition NetworkUnavailable, nothing else" in say["status"]
    strange = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    assert "nothing else" in installed.attempt(token, "PATCH", "/api/v1/nodes/n1/status", strange)
    unavailable = {"status": {"conditions": [{"type": "NetworkUnavailable", "status": "False"}]}}
    assert installed.attempt(token, "PATCH", "/api/v1/nodes/n1/status", unavailable) == ""
    assert "not n2" in installed.attempt(token, "PATCH", "/api/v1/nodes/n2/status", unavailable)
    assert installed.attempt(token, "PATCH", "/api/v1/nodes/n1", annotate) == ""
    assert installed.attempt(token, "PATCH", "/api/v1/nodes/n1", {"metadata": {"labels": {"ovn.kubernetes.io/mtu": "1400"}}}) == ""


def test_an_agent_reads_no_secrets_and_writes_no_pods(installed: Cluster) -> None:
    token = installed.pod("agent2", "kube-ovn-cni", "n2")
    assert "cannot list" in installed.attempt(token, "GET", "/api/v1/secrets")
    assert "cannot patch" in installed.attempt(token, "PATCH", f"{SYSTEM}/pods/agent2", {"metadata": {"annotations": {"a": "b"}}})
    assert installed.attempt(token, "GET", "/api/v1/pods?limit=1") == ""


def test_ovn_central_labels_its_own_pod_only(installed: Cluster) -> None:
    token = installed.pod("central1", "ovn-central", "n1")
    installed.pod("central2", "ovn-central", "n2")
    label = {"metadata": {"labels": {"ovn-nb-leader": "true"}}}
    other = "ovn-central may label only its own Pod, not central2"
    wait_for(lambda: other in installed.attempt(token, "PATCH", f"{SYSTEM}/pods/central2", label))
    image = {"spec": {"containers": [{"name": "c", "image": "other"}]}}
    assert "may change only labels of its Pod" in installed.attempt(token, "PATCH", f"{SYSTEM}/pods/central1", image)
    assert installed.attempt(token, "PATCH", f"{SYSTEM}/pods/central1", label) == ""


def test_the_controller_has_the_lease_and_nothing_of_others(installed: Cluster) -> None:
    token = installed.pod("controller1", "ovn", "n1")
    leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
    for name in ("kube-ovn-controller", "other"):
        installed.request("POST", leases, {"metadata": {"name": name}})
    assert installed.attempt(token, "PATCH", f"{leases}/kube-ovn-controller", {"spec": {"holderIdentity": "a"}}) == ""
    assert installed.attempt(token, "GET", f"{leases}?fieldSelector=metadata.name%3Dkube-ovn-controller") == ""
    assert "cannot patch" in installed.attempt(token, "PATCH", f"{leases}/other", {"spec": {"holderIdentity": "a"}})
    assert installed.attempt(token, "GET", f"{SYSTEM}/configmaps?limit=1") == "", "else it would wait for them for ever"
    assert "cannot list" in installed.attempt(token, "GET", "/api/v1/configmaps")
    assert "cannot create" in installed.attempt(token, "POST", f"{SYSTEM}/pods", {"metadata": {"name": "x"}})


def test_the_controller_writes_no_deployments_but_dns_servers(installed: Cluster) -> None:
    token, deployments = installed.pod("controller3", "ovn", "n1"), "/apis/apps/v1/namespaces/kube-system/deployments"
    controller = with_vpcs(dns())
    controller.apply(config_map("vpc-dns-corefile", {"Corefile": ASKS_THE_API}))
    controller.delete(CONFIG_MAPS, "vpc-dns-corefile", "kube-system")
    made, *changes = (write.body for write in controller.writes if write.key.resource == DEPLOYMENTS.resource)
    elsewhere = merged(made, {"metadata": {"namespace": "default"}})
    only, path = "only the workloads that it has made", f"{deployments}/vpc-dns-one"
    wait_for(lambda: only in installed.attempt(token, "PATCH", f"{deployments}/ovn-central?dryRun=All", {"spec": {"replicas": 0}}))
    assert only in installed.attempt(token, "DELETE", f"{deployments}/ovn-central")
    assert only in installed.attempt(token, "POST", deployments, merged(made, {"metadata": {"name": "other"}}))
    two_owners = [
        *made["metadata"]["ownerReferences"],
        {"apiVersion": "kubeovn.io/v1", "kind": "VpcEgressGateway", "name": "a", "uid": "a"},
    ]
    assert only in installed.attempt(token, "POST", deployments, merged(made, {"metadata": {"ownerReferences": two_owners}}))
    assert "may write only" in installed.attempt(token, "POST", deployments.replace("kube-system", "default"), elsewhere)
    for verb, where, body in (("POST", deployments, made), *(("PATCH", path, {"spec": change["spec"]}) for change in changes)):
        assert installed.attempt(token, verb, where, body) == ""
        stored = msgspec.convert(installed.get(path), Deployment)
        assert stored.spec == msgspec.convert(body, Deployment).spec, "else the controller would write it again and again"

    [container] = made["spec"]["template"]["spec"]["containers"]
    secret = {"name": "A", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "a"}}}
    for_container: list[dict[str, Any]] = [
        {"securityContext": {"privileged": True, "allowPrivilegeEscalation": True}},
        {"securityContext": {"capabilities": {"add": ["NET_ADMIN"]}}},
        {"securityContext": None},
        {"env": [secret]},
        {"ports": [{"containerPort": 53, "hostPort": 53}]},
        {"readinessProbe": {"httpGet": {"host": "192.0.2.9"}}},
    ]
    for_pod: list[dict[str, Any]] = [
        {"hostPID": True},
        {"nodeName": "n1"},
        {"serviceAccountName": "ovn-central"},
        {"automountServiceAccountToken": True},
        {"volumes": [{"name": "config", "hostPath": {"path": "/"}}]},
        {"volumes": [{"name": "config", "secret": {"secretName": "keys"}}]},
        {"securityContext": {"runAsNonRoot": None, "runAsUser": 0}},
        {"initContainers": [{"name": "first", "image": "i"}]},
        *({"containers": [merged(container, change)]} for change in for_container),
    ]
    for template in ({"metadata": {"labels": {"app": "ovn-central"}}}, *({"spec": change} for change in for_pod)):
        assert "a DNS server" in installed.attempt(token, "PATCH", path, {"spec": {"template": template}}), template
    assert installed.attempt(token, "DELETE", path) == ""


def test_egress_gateways_are_stored_and_scaled_and_get_no_privileges(installed: Cluster) -> None:
    token, namespace = installed.pod("controller5", "ovn", "n1"), f"namespaces/{egress.TEAM}"
    installed.request("POST", "/api/v1/namespaces", {"metadata": {"name": egress.TEAM}})
    gateways, deployments = f"{KUBE_OVN}/{namespace}/vpc-egress-gateways", f"/apis/apps/v1/{namespace}/deployments"
    fixed = {"internalIPs": ["10.84.0.7"], "nodeSelector": [{"matchLabels": {"a": "b"}}], "tolerations": [{"operator": "Exists"}]}
    wait_for(lambda: installed.attempt(ADMIN, "POST", gateways, egress.gateway(**fixed, bandwidth={"ingress": 10, "egress": "1Gi"})) == "")
    assert installed.get(f"{gateways}/out")["spec"]["tolerations"] == fixed["tolerations"]
    assert "fewer entries than spec.replicas" in installed.attempt(ADMIN, "PATCH", f"{gateways}/out/scale", {"spec": {"replicas": 2}})
    assert installed.attempt(ADMIN, "PATCH", f"{gateways}/out/scale", {"spec": {"replicas": 0}}) == ""

    image = installed.get("/apis/apps/v1/namespaces/kube-system/deployments/kube-ovn-controller")["spec"]["template"]["spec"]["containers"][
        0
    ]["image"]
    bgp = manifest("BgpConf", "fabric", localASN=4_200_000_000, peerASN=65001, neighbours=["172.18.0.1"])
    assert installed.attempt(ADMIN, "POST", f"{KUBE_OVN}/bgp-confs", bgp) == ""
    controller = egress.prepared(egress.controller(image), bgp, manifest("EvpnConf", "tenant", vni=7), egress.gateway(**fixed))
    plain = dict.fromkeys((*fixed, "bgpConf", "evpnConf"))
    for spec in ({"bgpConf": "fabric"}, {"evpnConf": "tenant"}, {**plain, "podAntiAffinity": "Preferred"}):
        controller.apply(egress.gateway(policies=[{"subnets": ["other"]}], **spec))
    made, *changes = (write.applied or write.body for write in controller.writes if write.key.resource == DEPLOYMENTS.resource)
    path, struct = f"{deployments}/out", controller.kinds[DEPLOYMENTS.resource].struct
    wait_for(
        lambda: (
            "may write only"
            in installed.attempt(token, "POST", f"{deployments}?dryRun=All", merged(made, {"metadata": {"ownerReferences": None}}))
        )
    )
    assert installed.attempt(token, "POST", deployments, made) == ""
    for body in (made, *changes):
        assert installed.apply_workload(token, body) == ""
        stored, wanted = (msgspec.convert(document, struct).spec for document in (installed.get(path), body))  # type: ignore[attr-defined]
        assert stored == wanted, "else the controller would write it again and again"
    assert len(changes) == 3 and "ovn.kubernetes.io/ip_pool" not in installed.get(path)["spec"]["template"]["metadata"]["annotations"]

    [container] = made["spec"]["template"]["spec"]["containers"]
    for_container: list[dict[str, Any]] = [
        {"securityContext": {"capabilities": {"add": ["NET_ADMIN"]}}},
        {"securityContext": {"runAsNonRoot": False}, "command": ["/kube-ovn/start-frr.sh", "7"], "image": "other"},
        {"envFrom": [{"secretRef": {"name": "keys"}}]},
        {"securityContext": {"capabilities": {"add": ["NET_BIND_SERVICE"]}}},  # this and the next two are a DNS server's exceptions
    ]
    for_pod: list[dict[str, Any]] = [
        {"serviceAccountName": "vpc-dns"},
        {"volumes": [{"name": "config", "configMap": {"name": "theirs"}}]},
        {"securityContext": {"runAsNonRoot": False, "runAsUser": 0}},
        {"hostNetwork": True},
        {"automountServiceAccountToken": True},
        {"volumes": [{"name": "config", "hostPath": {"path": "/"}}]},
        *({"containers": [merged(container, change)]} for change in for_container),
    ]
    for template in ({"metadata": {"labels": {"role": "db"}}}, *({"spec": change} for change in for_pod)):
        assert "an egress gateway" in installed.attempt(token, "PATCH", path, {"spec": {"template": template}}), template
    assert (
        installed.attempt(
            token, "POST", "/apis/apps/v1/namespaces/kube-system/deployments?dryRun=All", merged(made, {"metadata": {"namespace": None}})
        )
        == ""
    )
    assert installed.attempt(token, "DELETE", path) == ""


@pytest.mark.parametrize(("plural", "replicas"), [("statefulsets", 1), ("deployments", 2)])
def test_the_controller_writes_nat_gateways_without_privileges(installed: Cluster, plural: str, replicas: int) -> None:
    token, workloads = installed.pod(f"of-{plural}", "ovn", "n1"), f"/apis/apps/v1/namespaces/kube-system/{plural}"
    [ours] = installed.get("/apis/apps/v1/namespaces/kube-system/deployments/kube-ovn-controller")["spec"]["template"]["spec"]["containers"]
    controller, speaker = nat.network(), {"enabled": True, "asn": 65000, "remoteAsn": 65001, "neighbors": ["198.51.100.1"]}
    controller.apply(gateway := nat.gateway(replicas=replicas, selector=["zone: a"], bgpSpeaker=speaker))
    controller.apply(nat.gateway(selector=[], bgpSpeaker=None))
    written = json.dumps([write.applied or write.body for write in controller.writes if write.key.resource == f"{plural}.apps"])
    made, change, *_ = json.loads(written.replace('"image": "ovnloom"', f'"image": "{ours["image"]}"'))
    path, only = f"{workloads}/{nat.WORKLOAD}", "only the workloads that it has made"
    foreign = merged(made, {"metadata": {"annotations": None}})
    wait_for(lambda: only in installed.attempt(token, "POST", f"{workloads}?dryRun=All", foreign))
    assert installed.attempt(ADMIN, "POST", f"{KUBE_OVN}/vpc-nat-gateways?dryRun=All&fieldValidation=Strict", gateway) == ""
    assert installed.attempt(token, "POST", workloads, made) == installed.apply_workload(token, change) == ""
    pod = installed.get(path)["spec"]["template"]["spec"]
    [container] = pod["containers"]
    assert pod["nodeSelector"] == {"kubernetes.io/os": "linux"} and "volumes" not in pod
    for_container: list[dict[str, Any]] = [
        {"securityContext": {"capabilities": {"add": ["NET_ADMIN"]}}},
        {"env": [{"name": "NODE_NAME", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "a"}}}]},
        {"image": "other"},
        {"command": ["sh"]},
    ]
    for_pod: list[dict[str, Any]] = [
        {"hostNetwork": True},
        {"automountServiceAccountToken": True},
        {"volumes": [{"name": "keys", "secret": {"secretName": "keys"}}]},
        *({"containers": [merged(container, change)]} for change in for_container),
    ]
    for template in ({"metadata": {"labels": {"component": "network"}}}, *({"spec": change} for change in for_pod)):
        assert "a NAT gateway" in installed.attempt(token, "PATCH", path, {"spec": {"template": template}}), template
    assert installed.attempt(token, "DELETE", path) == ""

    before_upgrade = json.loads(json.dumps(made).replace(ours["image"], "ovnloom:older"))
    installed.request("POST", f"{workloads}?fieldManager=ovnloom", before_upgrade)
    assert installed.apply_workload(token, made) == installed.attempt(token, "DELETE", path) == ""


def test_the_controller_may_make_workloads_in_secondary_networks(installed: Cluster) -> None:
    token, controller = installed.pod("controller6", "ovn", "n1"), beside.tenant()
    out = egress.gateway(internalSubnet="tenant", internalIPs=["10.0.3.41"], policies=[{"subnets": ["tenant"]}])
    out["metadata"]["namespace"] = "kube-system"
    controller.apply(beside.DEFINITION, manifest("VpcDns", "beside", vpc="blue", subnet="tenant"), out)
    made = [write.body for write in controller.writes if write.key.resource == DEPLOYMENTS.resource and write.verb == "create"]
    assert len(made) == 2
    path = "/apis/apps/v1/namespaces/kube-system/deployments?dryRun=All"
    for deployment in made:
        foreign = merged(deployment, {"spec": {"template": {"metadata": {"annotations": {"ovn.kubernetes.io/port_security": "false"}}}}})
        wait_for(lambda foreign=foreign: "annotations" in installed.attempt(token, "POST", path, foreign))  # type: ignore[misc]
        assert installed.attempt(token, "POST", path, deployment) == ""


def test_the_controller_changes_only_what_is_ours_on_pods_nodes_and_namespaces(installed: Cluster) -> None:
    token = installed.pod("controller2", "ovn", "n1")
    web = {"name": "web", "annotations": {"theirs": "1"}, "labels": {"app": "web"}, "finalizers": ["example.com/theirs"]}
    installed.request("POST", f"{SYSTEM}/pods", {"metadata": web, "spec": {"containers": [{"name": "c", "image": "i"}]}})
    paths = {"pods": f"{SYSTEM}/pods/web", "namespaces": "/api/v1/namespaces/default", "nodes": "/api/v1/nodes/n2"}
    other_image = {"spec": {"containers": [{"name": "c", "image": "other"}]}}
    only = "may change annotations, labels and finalizers of pods, nothing else"
    wait_for(lambda: only in installed.attempt(token, "PATCH", paths["pods"], other_image))
    assert "nothing else" in installed.attempt(token, "PATCH", paths["nodes"], {"spec": {"unschedulable": True}})
    for path in paths.values():
        for part in ("annotations", "labels"):
            theirs = {"metadata": {part: {"example.com/a": "b"}}}
            assert f"of {part} the controller may change those of ovn.kubernetes.io" in installed.attempt(token, "PATCH", path, theirs)
        ours = {"ovn.kubernetes.io/allocated": "true", "net1.default.ovn.kubernetes.io/ip_address": "10.0.0.1", "ovnloom.io/a": "b"}
        assert installed.attempt(token, "PATCH", path, {"metadata": {"annotations": ours}}) == ""
        assert installed.attempt(token, "PATCH", path, {"metadata": {"annotations": dict.fromkeys(ours)}}) == ""
    of_a_macvlan = {annotation_for("macvlan.default", key): "x" for key in ATTACHMENT_ANNOTATIONS}
    assert installed.attempt(token, "PATCH", paths["pods"], {"metadata": {"annotations": of_a_macvlan}}) == ""
    changes: list[dict[str, Any]] = [
        {"annotations": {"scheduler.alpha.kubernetes.io/critical-pod": ""}},
        {"annotations": {"theirs": None}},
        {"annotations": {"theirs": "2"}},
        {"labels": {"app": None}},
        {"finalizers": []},
    ]
    for meta in changes:
        assert "the controller may" in installed.attempt(token, "PATCH", paths["pods"], {"metadata": meta})
    both = ["example.com/theirs", "kubeovn.io/kube-ovn-controller"]
    assert installed.attempt(token, "PATCH", paths["pods"], {"metadata": {"finalizers": both}}) == ""
    assert installed.attempt(token, "PATCH", paths["pods"], {"metadata": {"finalizers": both[:1]}}) == ""


def test_a_plugin_from_elsewhere_may_write_its_annotations(installed: Cluster) -> None:
    """Else its pods would get no address: all that is said of a pod is written at once."""
    token, path = installed.pod("controller4", "ovn", "n1"), "/api/v1/nodes/n2"

    def refused(key: str) -> bool:
        return "may change those of" in installed.attempt(token, "PATCH", path, {"metadata": {"annotations": {key: str(time.monotonic())}}})

    plugins = ("--set", "config.plugins={vpc,subnet,node,service,acl,mbit}")
    said = installed.helm("upgrade", "ovnloom", str(CHART), *plugins)
    assert "Name the domains whose annotations these plugins write in annotationDomains, and nothing may write others: mbit" in said
    wait_for(lambda: not refused("example.com/mbit"))
    assert refused("cluster-autoscaler.kubernetes.io/scale-down-disabled") and refused("mbit")
    assert "annotationDomains" not in installed.helm("upgrade", "ovnloom", str(CHART), *plugins, "--set", "annotationDomains={example.com}")
    wait_for(lambda: refused("example.org/mbit"))
    assert not refused("example.com/mbit")
    installed.helm("upgrade", "ovnloom", str(CHART), "--reset-values")
    wait_for(lambda: refused("example.com/mbit"))


async def test_a_node_gets_a_certificate_of_its_own_chassis_only(
    installed: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The key and the request are made with the token of ovs-ovn on n1, the answer with that of ovn-central."""

    def config(account: str, node: str) -> str:
        path = tmp_path / f"{account}-{node}"
        path.write_text(json.dumps(installed._kubeconfig(installed.pod(f"certificate-{account}-{node}", account, node))))
        return str(path)

    async def hostname_of(chassis: str) -> str:
        return {"old": "n1", "others": "n2"}.get(chassis, "")

    node, agent = config("ovn-ovs", "n1"), config("kube-ovn-cni", "n1")
    monkeypatch.setattr(certificate, "SILENCE", 0.1)
    with structlog.testing.capture_logs() as logs:
        waiting = asyncio.create_task(keep(tmp_path / "early", "old", node))
        await asyncio.to_thread(wait_for, lambda: logs)  # nobody signs yet: it says so, and goes on waiting
    assert logs[0]["event"] == "certificate.unanswered" and "ovn-central" in logs[0]["reason"]
    async with Client.load(config("ovn-central", "n1")) as client:
        signer = asyncio.create_task(Signer(client, authority(installed, tmp_path), "kube-system", hostname_of).run())
        assert await waiting > 59 * 86400
        for own in (certificates.chassis_of_node("n1"), "old"):  # a name that the node had before is its own, too
            folder = tmp_path / own
            assert await keep(folder, own, node) > 59 * 86400
            held = certificates.read(folder / certificates.PAIR)
            assert held and held.chassis == own
            files = [(folder / name).read_bytes() for name in (certificates.PAIR, certificates.AUTHORITY)]
            await keep(folder, own, node)
            assert (folder / certificates.PAIR).read_bytes() == files[0]  # it is not time yet
            await keep(folder, own, node, renew=True)
            assert (folder / certificates.PAIR).read_bytes() != files[0]
            assert (folder / certificates.AUTHORITY).read_bytes() == files[1]
            assert (folder / certificates.PAIR).stat().st_mode & 0o077 == 0
        for theirs in ("others", certificates.chassis_of_node("n2"), "nobodys"):
            with pytest.raises(ConfigError, match=f"the chassis {theirs} does not belong to node n1"):
                await keep(tmp_path / theirs, theirs, node)
            assert not (tmp_path / theirs / certificates.PAIR).exists()
        with pytest.raises(ConfigError, match="cannot create resource"):
            await keep(tmp_path / "agent", "old", agent)
        with pytest.raises(ConfigError, match="only pods of ovs-ovn"):  # who may ask for any certificate gets none of these
            await keep(tmp_path / "admin", "old", str(installed.kubeconfig))
        signer.cancel()


def authority(installed: Cluster, folder: Path) -> Path:
    """The files of the Secret, as the kubelet shows them to ovn-central."""
    for name, content in installed.get(f"{SYSTEM}/secrets/kube-ovn-node-ca")["data"].items():
        (folder / name).write_bytes(base64.b64decode(content))
    return folder


def test_certificates_are_made_once(installed: Cluster) -> None:
    def files() -> list[object]:
        webhooks = installed.get("/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/kube-ovn-webhook")["webhooks"]
        secrets = [installed.get(f"{SYSTEM}/secrets/{name}")["data"] for name in ("kube-ovn-tls", "kube-ovn-webhook", "kube-ovn-node-ca")]
        assert sorted(secrets[0]) == ["cacert", "cert", "key"]
        assert webhooks[0]["clientConfig"]["caBundle"] == secrets[1]["ca.crt"]
        path = f"/admission/{private_path(base64.b64decode(secrets[1]['tls.key']))}"
        assert webhooks[0]["clientConfig"]["service"]["path"] == path  # as the controller has it
        return secrets

    before = files()
    installed.helm("upgrade", "ovnloom", str(CHART))
    assert files() == before


def test_the_speaker_of_kube_ovn_is_answered_with_the_settings_for_ours(installed: Cluster) -> None:
    """It has our DaemonSet's name. Where the plugin is on, the same policy refuses it: see ``test_speaker.py``."""
    labels = {"app": "kube-ovn-speaker"}

    def told(command: list[str], *args: str) -> str:
        spec = {"containers": [{"name": "kube-ovn-speaker", "image": "kube-ovn", "command": command, "args": args}]}
        daemon = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}}
        body = {"metadata": {"name": "kube-ovn-speaker"}, "spec": daemon}
        return "".join(installed.warnings("POST", "/apis/apps/v1/namespaces/kube-system/daemonsets?dryRun=All", body))

    flags = ["--logtostderr=false", "--neighbor-address=10.32.32.1,10.32.32.2", "--neighbor-as=65030", "--enable-bfd=true"]
    wanted = "config: {morePlugins: {speaker: {neighborAddress: '10.32.32.1,10.32.32.2', neighborAs: '65030', enableBfd: 'true'}}}"
    said = wait_for(lambda: told(["/kube-ovn/kube-ovn-speaker"], *flags))
    assert wanted in said, said
    assert "neighborAs: '65030'" in told([], "--neighbor-as=65030")
    assert not told(["ovnloom", "speaker"], "--log-level=debug")


def test_external_addresses_catch_nobody_elses_traffic(installed: Cluster) -> None:
    """Where users distrust each other. What was stored before stays, and can be edited."""
    services, notes = "/api/v1/namespaces/default/services", {"tenants": "ovnloom.io/tenants", "allow": "ovnloom.io/allow-external-ips"}

    def note(namespace: str, **values: str | None) -> None:
        entries = {notes[key]: value for key, value in values.items()}
        installed.request("PATCH", f"/api/v1/namespaces/{namespace}", {"metadata": {"annotations": entries}}, content_type=MERGE)

    def made(name: str, *addresses: str) -> str:
        body = {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}], "externalIPs": addresses}}
        return installed.attempt(ADMIN, "POST", services, body)

    assert made("old", "192.0.2.7") == "", "an upgrade keeps what was"
    note("kube-system", tenants="strict")
    said = wait_for(lambda: installed.attempt(ADMIN, "POST", f"{services}?dryRun=All", {"metadata": {"name": "x"}, "spec": SPEC}))
    assert "spec.externalIPs: 192.0.2.8 would catch what others send there" in said
    assert "the annotation ovnloom.io/allow-external-ips of Namespace default" in said
    assert made("plain") == ""
    assert installed.attempt(ADMIN, "PATCH", f"{services}/old", {"metadata": {"labels": {"a": "b"}}}) == ""
    assert "192.0.2.8 would" in installed.attempt(ADMIN, "PATCH", f"{services}/old", {"spec": {"externalIPs": ["192.0.2.7", "192.0.2.8"]}})
    note("default", allow="192.0.2.0/28, 2001:db8::7,nonsense")
    wait_for(lambda: not made("allowed", "192.0.2.8", "2001:DB8:0::7"))
    assert "192.0.2.16 would" in made("outside", "192.0.2.16")
    note("kube-system", allow="192.0.2.16")
    wait_for(lambda: not made("for-all", "192.0.2.16"))


def test_what_nodes_had_in_common_is_kept_for_them_until_it_is_deleted(installed: Cluster) -> None:
    """An older version had no authority of nodes: they all had the databases' own certificate."""
    former = f"{SYSTEM}/secrets/kube-ovn-former-tls"
    with pytest.raises(urllib.error.HTTPError, match="404"):
        installed.get(former)
    installed.request("DELETE", f"{SYSTEM}/secrets/kube-ovn-node-ca")
    for _ in range(2):
        installed.helm("upgrade", "ovnloom", str(CHART))
        assert installed.get(former)["data"] == installed.get(f"{SYSTEM}/secrets/kube-ovn-tls")["data"]
    installed.request("DELETE", former)
    installed.helm("upgrade", "ovnloom", str(CHART))
    with pytest.raises(urllib.error.HTTPError, match="404"):
        installed.get(former)


def test_uninstall_keeps_crds_and_installs_again(installed: Cluster) -> None:
    installed.helm("uninstall", "ovnloom", "--no-hooks")
    assert installed.get("/apis/kubeovn.io/v1/subnets")["kind"] == "SubnetList"
    with pytest.raises(urllib.error.HTTPError, match="404"):
        installed.get("/apis/apps/v1/namespaces/kube-system/deployments/ovn-central")
    installed.helm("install", "ovnloom", str(CHART))
    assert installed.get("/apis/apps/v1/namespaces/kube-system/daemonsets/ovs-ovn")["spec"]["updateStrategy"]["type"] == "RollingUpdate"


def test_another_namespace_will_do(installed: Cluster) -> None:
    installed.helm("uninstall", "ovnloom", "--no-hooks")
    # the CRDs are still the old release's
    words = (
        "-n",
        "network",
        "--create-namespace",
        "--take-ownership",
        "--set",
        "namespace=network",
    )
    installed.helm("install", "other", str(CHART), *words)
    assert installed.get("/apis/apps/v1/namespaces/network/daemonsets/kube-ovn-cni")["kind"] == "DaemonSet"
    assert "cannot be imported into the current release" in installed.helm("install", "ovnloom", str(CHART), check=False)  # one is enough
    assert installed.get("/apis/apps/v1/namespaces/kube-system/daemonsets")["items"] == []


def test_a_running_kube_ovn_is_not_touched(cluster: Cluster) -> None:
    pod = {"containers": [{"name": "c", "image": "i"}], "volumes": [{"name": "host-run-ovn", "hostPath": {"path": "/run/ovn"}}]}
    spec = {"selector": {"matchLabels": {"app": "ovs"}}, "template": {"metadata": {"labels": {"app": "ovs"}}, "spec": pod}}
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": "kube-ovn"}})
    cluster.request("POST", "/apis/apps/v1/namespaces/kube-ovn/daemonsets", {"metadata": {"name": "ovs-ovn"}, "spec": spec})
    said = cluster.helm(
        "template", "ovnloom", str(CHART), "--dry-run=server", "--kube-version=1.34.0", "--set=namespace=kube-ovn", check=False
    )
    assert "this cluster runs Kube-OVN" in said
