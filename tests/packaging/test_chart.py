"""Names and labels are Kube-OVN's; wrong values are named; nobody has more rights than it uses."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from ovnloom.core import config
from ovnloom.core.kube import kinds
from ovnloom.sdk import names
from tests.packaging.chart import Manifest, container, find, refused, render

WORKLOADS = {
    ("Deployment", "ovn-central"): "ovn-central",
    ("Deployment", "kube-ovn-controller"): "kube-ovn-controller",
    ("DaemonSet", "ovs-ovn"): "ovs",
    ("DaemonSet", "kube-ovn-cni"): "kube-ovn-cni",
}
THREE = "10.0.0.1,10.0.0.2,10.0.0.3"  # MASTER_NODES

# Last words of the roles whose rights are spelled out below; each further plugin's are its own test's.
CORE = {"ovn", "ovn-central", "ovn-ovs", "kube-ovn-cni", "subnet", "vpc", "node"}


@pytest.fixture(scope="module")
def manifests() -> list[Manifest]:
    return render()


def rights(manifests: list[Manifest], account: str) -> set[tuple[str, str, str]]:
    """(verb, resource, "" or "named" or the namespace) of a ServiceAccount, from core's bindings and those of the plugins in CORE."""
    found = set()
    for binding in manifests:
        if not binding["kind"].endswith("RoleBinding") or binding["subjects"][0]["name"] != account:
            continue
        if binding["metadata"]["name"].rpartition(":")[2] not in CORE:
            continue
        role = find(manifests, binding["roleRef"]["kind"], binding["roleRef"]["name"])
        for rule in role["rules"]:
            where = binding["metadata"].get("namespace", "") if "resourceNames" not in rule else "named"
            found |= {(verb, resource, where) for verb in rule["verbs"] for resource in rule["resources"]}
    return found


@pytest.mark.parametrize(("kind", "name"), WORKLOADS)
def test_workloads_have_kube_ovns_names(manifests: list[Manifest], kind: str, name: str) -> None:
    workload = find(manifests, kind, name)
    assert workload["metadata"]["namespace"] == "kube-system"
    assert workload["spec"]["selector"]["matchLabels"] == {"app": WORKLOADS[kind, name]}
    assert workload["spec"]["template"]["metadata"]["labels"]["app"] == WORKLOADS[kind, name]
    assert workload["spec"]["template"]["spec"]["hostNetwork"] is True


def test_services_select_the_leader(manifests: list[Manifest]) -> None:
    for name, port in (("ovn-nb", 6641), ("ovn-sb", 6642), ("ovn-northd", 6643)):
        spec = find(manifests, "Service", name)["spec"]
        assert spec["selector"] == {"app": "ovn-central", f"{name}-leader": "true"}
        assert [p["port"] for p in spec["ports"]] == [port]


def test_every_container_has_a_probe_and_requests(manifests: list[Manifest]) -> None:
    for kind, name in WORKLOADS:
        main = container(manifests, kind, name)
        assert main["resources"]["requests"].keys() == {"cpu", "memory"}
        assert main["readinessProbe"] and main["livenessProbe"]


def test_only_the_userspace_switch_is_privileged(manifests: list[Manifest]) -> None:
    userspace = render(networking={"DATAPATH_TYPE": "netdev", "IFACE": "eth1"})
    assert container(userspace, "DaemonSet", "ovs-ovn")["securityContext"] == {"privileged": True}
    wished = render(**{"ovs-ovn": {"privileged": True}})
    assert container(wished, "DaemonSet", "ovs-ovn")["securityContext"] == {"privileged": True}
    for kind, name in WORKLOADS:
        pod = find(manifests, kind, name)["spec"]["template"]["spec"]
        for part in [*pod.get("initContainers", ()), *pod["containers"]]:
            context = part["securityContext"]
            if name == "ovs-ovn":
                # what ovs-vswitchd keeps of root when it is started with --user, and what start-ovs.sh needs
                after_kube_ovn = {"DAC_OVERRIDE", "KILL", "CHOWN"}
                assert set(context["capabilities"]["add"]) == {"NET_ADMIN", "NET_BROADCAST", "NET_RAW", "SYS_MODULE", *after_kube_ovn}
                assert context["capabilities"]["drop"] == ["ALL"] and "privileged" not in context
                without = find(render(networking={"ENABLE_SSL": False}), kind, name)["spec"]["template"]["spec"]
                assert without["automountServiceAccountToken"] is False  # it asks for nothing but the node's certificate
                continue
            assert context["capabilities"]["drop"] == ["ALL"] and context["readOnlyRootFilesystem"] is True
            assert context["allowPrivilegeEscalation"] is False and "privileged" not in context
    assert find(manifests, "Deployment", "kube-ovn-controller")["spec"]["template"]["spec"]["securityContext"]["runAsNonRoot"] is True
    assert "add" not in container(manifests, "Deployment", "kube-ovn-controller")["securityContext"]["capabilities"]


def test_every_pod_has_a_seccomp_profile() -> None:
    workloads = [m for m in render(cleanup={"enabled": "always"}) if "template" in m.get("spec", {})]
    assert len(workloads) == len(WORKLOADS) + 5  # the monitor, two Jobs for certificates, two workloads that clean up
    for workload in workloads:
        pod = workload["spec"]["template"]["spec"]
        assert pod["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}, workload["metadata"]["name"]


def test_metrics_are_for_everybody_or_for_whom_the_api_server_lets_in(manifests: list[Manifest]) -> None:
    secure = render(func={"SECURE_SERVING": True})
    for kind, name, account in (("Deployment", "kube-ovn-controller", "ovn"), ("DaemonSet", "kube-ovn-cni", "kube-ovn-cni")):
        for rendered, wanted in ((manifests, False), (secure, True)):
            main = container(rendered, kind, name)
            assert ("--secure-serving" in main["command"]) is wanted
            schemes = {main[probe]["httpGet"].get("scheme", "HTTP") for probe in ("readinessProbe", "livenessProbe")}
            assert schemes == {"HTTPS" if wanted else "HTTP"}  # of the kubelet
            assert {"name": "ENABLE_BIND_LOCAL_IP", "value": "true"} in main["env"]
            asks = [m for m in rendered if m["kind"] == "ClusterRoleBinding" and m["metadata"]["name"] == "system:ovn:callers"]
            assert [subject["name"] for m in asks for subject in m["subjects"]].count(account) == wanted


def test_no_wildcards_and_no_secrets(manifests: list[Manifest]) -> None:
    roles = [m for m in manifests if m["kind"] in ("Role", "ClusterRole")]
    assert roles
    for role in roles:
        for rule in role["rules"]:
            words = [*rule["apiGroups"], *rule["resources"], *rule["verbs"], *rule.get("resourceNames", ())]
            assert "*" not in words, role["metadata"]["name"]
            if role["metadata"]["name"] != "kube-ovn-certificates":  # test_certificates.py
                assert "secrets" not in rule["resources"]
            assert not {"pods/exec", "serviceaccounts/token"} & set(rule["resources"])
            assert not {"escalate", "bind", "impersonate", "deletecollection"} & set(rule["verbs"])


def test_rights_of_the_controller(manifests: list[Manifest]) -> None:
    read = {"get", "list", "watch"}
    expected = {
        (v, r, "")
        for r in (
            "pods",
            "nodes",
            "namespaces",
            "statefulsets",
            "virtualmachines",
            "virtualmachineinstances",
            "virtualmachineinstancemigrations",
            "network-attachment-definitions",
            "servicecidrs",
            "subnets",
            "vpcs",
            "ips",
        )
        for v in read
    }
    expected |= {
        ("patch", r, "") for r in ("pods", "nodes", "namespaces", "subnets", "subnets/status", "vpcs", "vpcs/status", "ips", "events")
    }
    expected |= {("create", r, "") for r in ("subnets", "vpcs", "ips", "events")} | {("delete", "ips", ""), ("list", "events", "")}
    outside = ("provider-networks", "vlans")  # of Kube-OVN's ConfigMap for addresses outside, with the Subnet there
    expected |= {("delete", "subnets", ""), *((verb, r, "") for verb in ("create", "patch", "delete") for r in outside)}
    expected |= {("create", "leases", "kube-system"), *((v, "leases", "named") for v in (*read, "patch"))}
    expected |= {(v, "configmaps", "kube-system") for v in read}  # whether Kube-OVN's are there
    expected |= {(v, "pod-configs", "") for v in (*read, "create", "patch", "delete")}
    expected |= {("get", "apiservices", ""), ("list", "deployments", "kube-system")}  # for `ovnloom status`
    assert rights(manifests, "ovn") == expected


def test_rights_of_the_agent(manifests: list[Manifest]) -> None:
    expected = {(v, r, "") for r in ("pods", "nodes", "servicecidrs", "subnets") for v in ("list", "watch")}
    expected |= {("get", "pods", ""), ("get", "ips", ""), ("watch", "ips", "")}
    expected |= {("create", "events", ""), ("patch", "events", "")}  # authors of Pods hear what their node cannot do
    expected |= {("list", "pod-configs", ""), ("watch", "pod-configs", ""), ("patch", "pod-configs/status", "")}
    assert rights(manifests, "kube-ovn-cni") == expected | {("patch", "nodes", ""), ("patch", "nodes/status", "")}


def test_rights_of_ovn_central(manifests: list[Manifest]) -> None:
    requests = "certificatesigningrequests"
    expected = {(verb, requests, "") for verb in ("list", "watch")} | {
        ("patch", f"{requests}/{part}", "") for part in ("approval", "status")
    }
    expected |= {("approve", "signers", "named"), ("sign", "signers", "named")}
    expected |= {(verb, resource, "") for verb in ("list", "watch") for resource in ("nodes", "pods")}  # whether a node has room
    assert rights(manifests, "ovn-central") == expected | {("patch", "pods", "kube-system"), ("patch", "pods/resize", "kube-system")}


def test_interconnect_has_roles_only_while_it_is_on(manifests: list[Manifest]) -> None:
    def roles(rendered: list[Manifest]) -> list[Manifest]:
        return [one for one in rendered if one["metadata"]["name"].endswith(":interconnect")]

    assert not roles(manifests)
    assert len(roles(render(func={"ENABLE_IC": True}))) == 6


def test_rights_of_a_switch(manifests: list[Manifest]) -> None:
    """Its token is on every node."""
    assert rights(manifests, "ovn-ovs") == {(verb, "certificatesigningrequests", "") for verb in ("create", "list", "watch")}


def test_the_databases_keys_are_on_their_nodes_only(manifests: list[Manifest]) -> None:
    secrets = {}
    for kind, name in WORKLOADS:
        volumes = find(manifests, kind, name)["spec"]["template"]["spec"]["volumes"]
        secrets[name] = {volume["secret"]["secretName"] for volume in volumes if "secret" in volume}
    assert secrets["ovn-central"] == {"kube-ovn-tls", "kube-ovn-node-ca"}
    assert secrets["ovs-ovn"] == {"kube-ovn-former-tls"} and not secrets["kube-ovn-cni"]  # there only after an upgrade


def test_the_lease_is_the_one_the_controller_runs_for(manifests: list[Manifest]) -> None:
    rules = find(manifests, "Role", "system:ovn")["rules"]
    assert [rule.get("resourceNames") for rule in rules if rule["resources"] == ["leases"]] == [None, [names.CONTROLLER]]


def told_to_the_controller(manifests: list[Manifest]) -> dict[str, str]:
    """The environment, which commands that are run in the pod have too; what fields of the pod say is left out."""
    return {one["name"]: one["value"] for one in container(manifests, "Deployment", "kube-ovn-controller")["env"] if "value" in one}


def test_raft_of_three() -> None:
    manifests = render(MASTER_NODES="10.0.0.1, fd00::2 ,10.0.0.3")
    assert find(manifests, "Deployment", "ovn-central")["spec"]["replicas"] == 3
    told = told_to_the_controller(manifests)
    assert told["OVNLOOM_NB"] == "ssl:10.0.0.1:6641,ssl:[fd00::2]:6641,ssl:10.0.0.3:6641"
    assert told["OVNLOOM_SB"] == "ssl:10.0.0.1:6642,ssl:[fd00::2]:6642,ssl:10.0.0.3:6642"
    assert told["OVNLOOM_TLS"] == "/var/run/tls"


def test_the_api_server_may_ask_for_warnings_and_needs_no_answer(manifests: list[Manifest]) -> None:
    [webhook] = find(manifests, "ValidatingWebhookConfiguration", "kube-ovn-webhook")["webhooks"]
    assert (webhook["failurePolicy"], webhook["sideEffects"]) == ("Ignore", "None")
    service = webhook["clientConfig"]["service"]
    [port] = find(manifests, "Service", service["name"])["spec"]["ports"]
    assert port["port"] == service["port"]
    controller = container(manifests, "Deployment", "kube-ovn-controller")
    assert {"containerPort": port["targetPort"], "name": "webhook", "protocol": "TCP"} in controller["ports"]
    assert f"--webhook-port={port['targetPort']}" in controller["command"]
    assert any("networkpolicies" in rule["resources"] and rule["operations"] == ["CREATE", "UPDATE"] for rule in webhook["rules"])


def test_the_api_server_asks_about_kinds_and_annotations_of_packages() -> None:
    rule = {"apiGroups": ["example.com"], "apiVersions": ["v1"], "resources": ["sites"]}

    def webhook(plugins: list[str]) -> Any:
        manifests = render(config={"plugins": plugins}, admission={"sites": [rule]}, annotationDomains=["example.com"])
        return find(manifests, "ValidatingWebhookConfiguration", "kube-ovn-webhook")["webhooks"][0]

    found = webhook(["vpc", "subnet", "sites"])
    assert found["rules"][-1] == {**rule, "operations": ["CREATE", "UPDATE"]}
    [annotated] = [one["expression"] for one in found["matchConditions"] if one["name"] == "annotated"]
    assert annotated.count("key.startsWith('ovn.kubernetes.io/') || key.startsWith('example.com/')") == 3
    assert all(one["resources"] != ["sites"] for one in webhook(["vpc", "subnet"])["rules"])


def test_an_image_that_does_not_work_stops_at_a_few_nodes(manifests: list[Manifest]) -> None:
    agents = find(manifests, "DaemonSet", "kube-ovn-cni")["spec"]
    assert agents["updateStrategy"]["rollingUpdate"] == {"maxUnavailable": "2%"} and agents["minReadySeconds"] > 0
    assert container(manifests, "DaemonSet", "kube-ovn-cni")["readinessProbe"]["httpGet"]["path"] == "/readyz"
    controller = find(render(MASTER_NODES=THREE), "Deployment", "kube-ovn-controller")["spec"]
    assert controller["replicas"] == 2 and controller["strategy"]["rollingUpdate"]["maxUnavailable"] == 1
    assert controller["minReadySeconds"] > 0


def test_the_controller_runs_where_the_databases_are() -> None:
    """Its token, and the certificate that opens OVN's databases, are on no other node."""
    for masters, replicas in (("10.0.0.1", 1), (THREE, 2)):
        manifests = render(MASTER_NODES=masters)
        controller, central = (find(manifests, "Deployment", name)["spec"] for name in ("kube-ovn-controller", "ovn-central"))
        assert controller["replicas"] == replicas
        assert controller["template"]["spec"]["affinity"]["nodeAffinity"] == central["template"]["spec"]["affinity"]["nodeAffinity"]


def test_a_drain_leaves_one_controller_and_is_never_held_up_by_a_single_one() -> None:
    manifests = render(MASTER_NODES=THREE)
    budget = find(manifests, "PodDisruptionBudget", "kube-ovn-controller")["spec"]
    assert (budget["maxUnavailable"], budget["unhealthyPodEvictionPolicy"]) == (1, "AlwaysAllow")
    assert budget["selector"] == find(manifests, "Deployment", "kube-ovn-controller")["spec"]["selector"]
    alone = render(**{"kube-ovn-controller": {"replicas": 1}})
    assert not [m for m in alone if m["kind"] == "PodDisruptionBudget" and m["metadata"]["name"] == "kube-ovn-controller"]


def test_what_can_work_elsewhere_leaves_a_dead_node(manifests: list[Manifest]) -> None:
    """The first toleration that fits a taint counts, and the last one fits all."""
    everything = {"operator": "Exists"}
    for kind, name in WORKLOADS:
        tolerations = find(manifests, kind, name)["spec"]["template"]["spec"]["tolerations"]
        assert tolerations[-1] == everything
        leaves = {t["key"].rpartition("/")[2]: t["tolerationSeconds"] for t in tolerations if t != everything}
        if name == "kube-ovn-controller":
            assert leaves == {"unreachable": 60, "not-ready": 300}
        if kind == "DaemonSet":
            assert not leaves


@pytest.mark.parametrize(
    ("members", "away"), [("10.0.0.1", 1), ("10.0.0.1,10.0.0.2,10.0.0.3", 1), ("10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4,10.0.0.5", 2)]
)
def test_members_go_one_at_a_time_and_a_majority_stays(members: str, away: int) -> None:
    manifests = render(MASTER_NODES=members)
    strategy = find(manifests, "Deployment", "ovn-central")["spec"]["strategy"]
    assert strategy == {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
    budget = find(manifests, "PodDisruptionBudget", "ovn-central")["spec"]
    assert budget["maxUnavailable"] == away and budget["selector"] == {"matchLabels": {"app": "ovn-central"}}


def test_when_the_switches_are_replaced() -> None:
    def strategy(**values: Any) -> Any:
        return find(render(**values), "DaemonSet", "ovs-ovn")["spec"]["updateStrategy"]

    node_by_node = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    assert strategy() == strategy(**{"ovs-ovn": {"updateStrategy": None}}) == node_by_node  # null: `helm upgrade --reuse-values`
    assert strategy(**{"ovs-ovn": {"updateStrategy": {"type": "OnDelete"}}}) == {"type": "OnDelete"}
    assert strategy(**{"ovs-ovn": {"updateStrategy": {"maxUnavailable": "10%"}}})["rollingUpdate"] == {
        "maxSurge": "10%",
        "maxUnavailable": 0,
    }


def test_two_pods_of_the_switch_fit_on_a_node(manifests: list[Manifest]) -> None:
    assert "ports" not in container(manifests, "DaemonSet", "ovs-ovn")  # on the host's network the scheduler gives a port to one Pod
    assert find(manifests, "DaemonSet", "ovs-ovn")["spec"]["template"]["spec"]["priorityClassName"] == "system-node-critical"


def test_a_new_switch_cannot_preempt_the_database_that_it_waits_for(manifests: list[Manifest]) -> None:
    assert find(manifests, "Deployment", "ovn-central")["spec"]["template"]["spec"]["priorityClassName"] == "system-node-critical"


def test_probes_start_no_program_and_a_slow_start_is_no_death() -> None:
    plugins = {"morePlugins": {"interconnect": {"server": True}}}
    for manifest in render(config=plugins, networking={"CLUSTER_NAME": "east"}):
        for part in manifest.get("spec", {}).get("template", {}).get("spec", {}).get("containers", ()):
            assert "exec" not in {*part.get("readinessProbe", ()), *part.get("livenessProbe", ())}, part["name"]
            if "livenessProbe" in part:
                assert part["startupProbe"]["failureThreshold"] >= 60, part["name"]
            if port := next((each["value"] for each in part.get("env", ()) if each["name"] == "PROBE_PORT"), None):
                asked = {(probe["httpGet"]["host"], probe["httpGet"]["port"]) for probe in part.values() if "httpGet" in str(probe)}
                assert asked == {("127.0.0.1", int(port))}


def test_nodes_may_load_the_modules_themselves() -> None:
    switch = str(find(render(DISABLE_MODULES_MANAGEMENT=True), "DaemonSet", "ovs-ovn"))
    assert "SYS_MODULE" not in switch and "/lib/modules" not in switch and "'DISABLE_MODULES_MANAGEMENT', 'value': 'true'" in switch


@pytest.mark.parametrize("key", ["validatingWebhook", "tenants", "log_conf", "ovs-ovn.updateStrategy", "kube-ovn-cni.maxUnavailable"])
def test_values_of_an_older_release_can_be_reused(key: str) -> None:
    """`helm upgrade --reuse-values` takes no defaults from the new chart: what came after the first release is missing then."""
    section, _, name = key.partition(".")
    assert render(**{section: {name: None} if name else None})


def test_tls_can_be_turned_off() -> None:
    manifests = render(networking={"ENABLE_SSL": False})
    told = told_to_the_controller(manifests)
    assert told["OVNLOOM_NB"] == "tcp:10.0.0.1:6641" and "OVNLOOM_TLS" not in told


@pytest.mark.parametrize("stack", ["ipv4", "ipv6", "dual_stack"])
def test_the_configuration_is_one_that_loads(stack: str, tmp_path: Path) -> None:
    manifests = render(networking={"NET_STACK": stack}, config={"plugins": ["vpc", {"subnet": {"excludeIps": ["10.16.0.9"]}}, "node"]})
    file = tmp_path / "ovnloom.yaml"
    file.write_text(find(manifests, "ConfigMap", "ovnloom-config")["data"]["ovnloom.yaml"])
    loaded = config.load(file)
    sections = loaded.sections()
    assert list(sections) == ["vpc", "subnet", "node"]
    assert sections["subnet"]["excludeIps"] == ["10.16.0.9"]
    expected = {"ipv4": 1, "ipv6": 1, "dual_stack": 2}[stack]
    assert [len(s.split(",")) for s in (sections["subnet"]["cidr"], sections["node"]["cidr"], loaded.cluster.service_cidr)] == [
        expected
    ] * 3


def test_more_plugins_need_no_list_of_all(tmp_path: Path) -> None:
    more = {"qos": None, "acl": {"dnsServers": ["192.0.2.53"]}, "pinger": {"interval": 9}, "speaker": None}
    manifests = render(config={"morePlugins": more})
    file = tmp_path / "ovnloom.yaml"
    file.write_text(find(manifests, "ConfigMap", "ovnloom-config")["data"]["ovnloom.yaml"])
    before, after = (config.load(path).sections() for path in (None, file))
    assert list(after) == [name for name in before if name != "qos"] + ["monitor", "pinger"]
    assert after["acl"]["dnsServers"] == ["192.0.2.53"] and after["pinger"] == {"interval": 9}
    assert find(manifests, "DaemonSet", "kube-ovn-pinger")


@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"networking": {"IFCE": "eth1"}}, "'IFCE' not allowed"),
        ({"networking": {"NET_STACK": "dual"}}, "must be one of 'ipv4', 'ipv6', 'dual_stack'"),
        ({"networking": {"DATAPATH_TYPE": "netdev"}}, "/networking/IFACE"),
        ({"networking": {"ENABLE_SSL": "yes"}}, "/networking/ENABLE_SSL"),
        ({"ipv4": {"POD_CIDR": "10.16.0.0"}}, "/ipv4/POD_CIDR"),
        ({"dual_stack": {"JOIN_CIDR": "100.64.0.0/16"}}, "/dual_stack/JOIN_CIDR"),
        ({"config": {"plugins": []}}, "/config/plugins"),
        ({"config": {"plugins": ["vpc", {"subnet": {}, "node": {}}]}}, "/config/plugins/1"),
        ({"kube-ovn-controller": {"replicas": -1}}, "/kube-ovn-controller/replicas"),
        ({"ovn-central": {"requests": {"cpu": "much"}}}, "/ovn-central/requests/cpu"),
        ({"MASTER_NODES": "node1"}, "/MASTER_NODES"),
        ({"MASTER_NODES": "10.0.0.1,10.0.0.2"}, "needs an odd number"),
        ({"MASTER_NODES": ""}, "no node carries the label kube-ovn/role=master"),
    ],
)
def test_wrong_values_are_named(values: dict[str, Any], words: str) -> None:
    assert words in refused(**values)


COLUMNS = {
    "subnets": "Provider Vpc Vlan Protocol CIDR Private NAT Default GatewayType "
    "V4Used V4Available V6Used V6Available ExcludeIPs U2OInterconnectionIP",
    "ips": "V4IP V6IP Mac Node Subnet",
    "vpcs": "EnableExternal EnableBfd Standby Subnets ExtraExternalSubnets Namespaces DefaultSubnet Age",
}


@pytest.mark.parametrize("plural", COLUMNS)
def test_crds_are_kube_ovns_and_are_kept(manifests: list[Manifest], plural: str) -> None:
    crd = find(manifests, "CustomResourceDefinition", f"{plural}.kubeovn.io")
    assert crd["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
    version = crd["spec"]["versions"][0]
    assert [c["name"] for c in version["additionalPrinterColumns"] if not c.get("priority")] == COLUMNS[plural].split()
    assert ("status" in version.get("subresources", {})) is (plural != "ips")


def test_all_kinds_of_kube_ovn_are_known(manifests: list[Manifest]) -> None:
    specs = [m["spec"] for m in manifests if m["kind"] == "CustomResourceDefinition"]
    crds = {spec["names"]["kind"]: spec["names"] for spec in specs if spec["group"] == "kubeovn.io"}
    assert len(crds) == 25
    assert (crds["VpcDns"]["singular"], crds["IptablesEIP"]["shortNames"]) == ("vpc-dns", ["eip"])


def test_a_field_that_the_code_reads_is_in_the_schema(manifests: list[Manifest]) -> None:
    for kind, spec in ((kinds.SUBNETS, kinds.SubnetSpec), (kinds.IPS, kinds.IpSpec)):
        crd = find(manifests, "CustomResourceDefinition", f"{kind.plural}.kubeovn.io")
        known = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
        assert set(spec.__struct_encode_fields__) <= set(known)


def test_counters_are_numbers(manifests: list[Manifest]) -> None:
    crd = find(manifests, "CustomResourceDefinition", "subnets.kubeovn.io")
    status = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"]["properties"]
    assert {status[f"v{family}{what}IPs"]["type"] for family in "46" for what in ("available", "using")} == {"number"}


def test_values_are_documented_by_the_schema(manifests: list[Manifest]) -> None:
    """Every default of values.yaml passes the schema, or no chart would render; and the capitals are Kube-OVN's or ours on purpose."""
    values = yaml.safe_load((Path(__file__).resolve().parents[2] / "deploy/chart/values.yaml").read_text())
    ours = {"MTU", "DATAPATH_TYPE", "ELECTION_TIMER", "OVN_SB_PROBE_INTERVAL", "CLUSTER_NAME", "OVN_MONITOR_ALL"}
    reference = {
        "NET_STACK", "ENABLE_SSL", "IFACE", "TUNNEL_TYPE", "PROBE_INTERVAL", "OVN_NORTHD_PROBE_INTERVAL", "OVN_NORTHD_N_THREADS",
        "OVN_REMOTE_PROBE_INTERVAL", "OVN_REMOTE_OPENFLOW_INTERVAL", "EXCLUDE_IPS", "DEFAULT_SUBNET", "DEFAULT_VPC", "NODE_SUBNET",
        "EXTERNAL_GATEWAY_SWITCH", "NETWORK_TYPE", "EXCHANGE_LINK_NAME", "NODE_LOCAL_DNS_IP", "ENABLE_ECMP", "vlan",
    }  # fmt: skip
    assert set(values["networking"]) == reference | ours
