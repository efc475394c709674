"""Values that cannot be right are refused with a message, all at once; those of Kube-OVN's charts are honoured or answered."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml
from pydantic.alias_generators import to_camel

from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.plugins.subnet.settings import SubnetConfig
from ovnloom.plugins.underlay.settings import UnderlayConfig
from tests.conventions import repository
from tests.packaging.chart import CHART, Manifest, container, find, refused, render
from tests.packaging.platforms import configuration_of

VERSION = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]


def configuration(manifests: list[Manifest]) -> dict[str, Any]:
    return dict(yaml.safe_load(find(manifests, "ConfigMap", "ovnloom-config")["data"]["ovnloom.yaml"]))


@pytest.mark.on_demand
@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"ipv4": {"POD_CIDR": "999.0.0.0/99"}}, "at '/ipv4/POD_CIDR': '999.0.0.0/99' is no block of addresses"),
        ({"ipv4": {"POD_CIDR": "10.100.0.0/16"}}, "at '/ipv4/POD_CIDR': '10.100.0.0/16' overlaps '10.96.0.0/12' of /ipv4/SVC_CIDR"),
        ({"ipv4": {"JOIN_CIDR": "10.0.0.0/8"}}, "'10.16.0.0/16' overlaps '10.0.0.0/8' of /ipv4/JOIN_CIDR"),
        ({"ipv4": {"POD_CIDR": "fd00::/64"}}, "at '/ipv4/POD_CIDR': 'fd00::/64' must be one IPv4 block, such as 10.16.0.0/16"),
        ({"ipv4": {"POD_CIDR": "10.16.0.0/16,10.17.0.0/16"}}, "must be one IPv4 block"),
        ({"ipv4": {"POD_GATEWAY": "10.17.0.1"}}, "at '/ipv4/POD_GATEWAY': '10.17.0.1' is no address in '10.16.0.0/16'"),
        ({"ipv6": {"SVC_CIDR": "10.96.0.0/12"}}, "at '/ipv6/SVC_CIDR': '10.96.0.0/12' must be one IPv6 block"),
        ({"dual_stack": {"JOIN_CIDR": "100.64.0.0/16"}}, "must be an IPv4 and an IPv6 block, such as 10.16.0.0/16,fd00:10:16::/112"),
        (
            {"networking": {"NET_STACK": "dual_stack"}, "dual_stack": {"POD_CIDR": "10.16.0.0/16,fd00:10:96::/120"}},
            "overlaps 'fd00:10:96::/112' of /dual_stack/SVC_CIDR",
        ),
        (
            {"config": {"plugins": ["vpc", {"subnet": {"cidr": "10.97.0.0/16"}}]}},
            "at '/config/plugins/subnet/cidr': '10.97.0.0/16' overlaps",
        ),
        ({"OVN_DIR": "/"}, "at '/OVN_DIR': '/' is no folder for files of one program"),
        ({"OPENVSWITCH_DIR": "/etc/"}, "at '/OPENVSWITCH_DIR': '/etc/' is no folder"),
        ({"cni_conf": {"CNI_CONF_DIR": "/etc/cni/../.."}}, "at '/cni_conf/CNI_CONF_DIR'"),
        ({"MASTER_NODES": "10.0.0.256"}, "at '/MASTER_NODES': '10.0.0.256' is no IP address"),
        ({"MASTER_NODES": "FD00::1,fd00:0::1,10.0.0.1"}, "fd00::1 is there twice"),
        ({"networking": {"iface": "eth1"}}, "at '/networking': 'iface' not allowed: did you mean networking.IFACE?"),
        ({"POD_CIDR": "10.16.0.0/16"}, "did you mean ipv4.POD_CIDR?"),
        ({"func": {"HW_OFFLOAD": True}}, "at '/func/HW_OFFLOAD': true is not served yet: leave it out"),
        ({"func": {"ENABLE_TPROXY": True}}, "probes reach the Pods of all Vpcs without it"),
        ({"networking": {"TUNNEL_TYPE": "stt"}}, "at '/networking/TUNNEL_TYPE': there are no tunnels of the type 'stt' here"),
        ({"kube-ovn": {"namespace": "net"}}, "at '/kube-ovn': this is the section of a chart that contains Kube-OVN's"),
        ({"ovsOvn": {"nodeSelector": {"net": "ovn"}}}, "at '/ovsOvn/nodeSelector': use nodes.nodeSelector"),
        ({"global": {"images": {"kubeovn": {"tags": "7"}}}}, "did you mean global.images.kubeovn.tag?"),
        ({"features": {"enableNetworkPolicies": False}}, "at '/features/enableNetworkPolicies': use func.ENABLE_NP"),
        ({"networking": {"pods": {"cidr": {"v4": "10.20.0.0/16"}}}}, "at '/networking/pods/cidr/v4': use ipv4.POD_CIDR"),
        ({"networking": {"stack": "Dual"}}, "at '/networking/stack': use networking.NET_STACK"),
        ({"networking": {"stack": "Dual"}, "performance": {"GC_INTERVAL": 9}}, "these may stay, they have no effect: performance"),
        ({"validatingWebhook": {"labels": {"a": "b"}}}, 'at \'/validatingWebhook/labels\': {"a":"b"} is not served yet: leave it out'),
        ({"config": {"plugins": ["vpc", "subnett"]}}, "at '/config/plugins': there is no plugin 'subnett': did you mean subnet?"),
        ({"config": {"morePlugins": {"pingers": {}}}}, "there is no plugin 'pingers': did you mean pinger?"),
        ({"config": {"plugins": ["vpc"], "cluster": {"tenants": "strickt"}}}, "at '/config/cluster/tenants': value must be one of"),
        (
            {"config": {"plugins": ["vpc"], "cluster": {"tenant": "strict"}}},
            "at '/config/cluster': additional properties 'tenant' not allowed",
        ),
        (
            {"kube-ovn-controller": {"limits": {"memory": "60Mi"}}},
            "at '/kube-ovn-controller/limits/memory': '60Mi' is less than the '200Mi' of kube-ovn-controller.requests.memory",
        ),
        ({"ovn-central": {"limits": {"cpu": 0.2}}}, "'0.2' is less than the '300m' of ovn-central.requests.cpu"),
        ({"networking": {"EXCLUDE_IPS": "10.16.0.5-10.16.0.9"}}, "at '/networking/EXCLUDE_IPS': '10.16.0.5-10.16.0.9' is neither"),
    ],
)
def test_the_answer_names_key_value_and_what_is_right(values: dict[str, Any], words: str) -> None:
    assert words in refused(**values)


def test_everything_that_is_wrong_is_said_at_once() -> None:
    said = refused(ENABLE_SSL=True, ipv4={"POD_CIDR": "10.16.0.0/33"}, networking={"EXCHANGE": 1}, func={"HW_OFFLOAD": True})
    assert [line.partition(":")[0] for line in said.splitlines() if line.startswith("- ")] == [
        "- at '/'", "- at '/func/HW_OFFLOAD'", "- at '/networking'", "- at '/ipv4/POD_CIDR'"
    ]  # fmt: skip


def test_what_kube_ovns_users_write_is_honoured() -> None:
    theirs = {"EXCLUDE_IPS": "10.16.0.5..10.16.0.9, 10.16.1.1", "DEFAULT_VPC": "router", "DEFAULT_SUBNET": "pods", "NODE_SUBNET": "nodes"}
    theirs["EXTERNAL_GATEWAY_SWITCH"] = "outside"
    func = {"NP_ENFORCEMENT": "lax", "ENABLE_LB": True, "LS_DNAT_MOD_DL_DST": False}
    told = configuration(render(networking=theirs, func=func, debug={"ENABLE_MIRROR": True, "MIRROR_IFACE": "copies"}))
    assert (
        told["cluster"] | {"router": "router", "defaultSubnet": "pods", "nodeSwitch": "nodes", "externalSubnet": "outside"}
        == told["cluster"]
    )
    assert told["plugins"][1]["subnet"]["excludeIps"] == ["10.16.0.5..10.16.0.9", "10.16.1.1"]
    assert {"acl": {"enforcement": "lax"}} in told["plugins"]
    assert {"mirror": {"all": True, "interface": "copies"}} in told["plugins"]


THEIR_DEFAULTS = {
    f"{chart}-{age}": values
    for age, file in (("latest", "kube_ovn_values.yaml"), ("earlier", "kube_ovn_earlier_values.yaml"))
    for chart, values in yaml.safe_load(Path(__file__).with_name(file).read_text()).items()
}


@pytest.mark.parametrize("chart", THEIR_DEFAULTS)
def test_default_values_of_kube_ovns_charts_are_taken(chart: str) -> None:
    """What they say of the image is of Kube-OVN's: ovnloom has its own."""
    manifests = render(**{**THEIR_DEFAULTS[chart], "MASTER_NODES": "10.0.0.1"})
    assert container(manifests, "DaemonSet", "ovs-ovn")["image"] == f"docker.io/ovnloom/ovnloom:{VERSION}"


@pytest.mark.parametrize("chart", THEIR_DEFAULTS)
def test_no_key_of_kube_ovns_charts_is_ignored(chart: str) -> None:
    """Each that is not ours gets another value. Helm has to name it or its section."""
    own, changed = set(ours(keys())), list[tuple[str, ...]]()

    def altered(value: Any, path: tuple[str, ...]) -> Any:
        if path in own:
            return value
        if isinstance(value, dict) and value:
            return {key: altered(inner, (*path, key)) for key, inner in value.items()}
        if isinstance(value, bool) and isinstance(answer := answer_to(path), dict) and "idle" in answer and "only" in answer:
            value = answer["only"]  # what applies here anyway needs no word
        changed.append(path)
        return not value if isinstance(value, bool) else {"a": "b"} if value == {} else "other"

    values = altered(THEIR_DEFAULTS[chart], ())
    values.setdefault("networking", {})["ENABLE_SSL"] = False  # else enableSsl: true would agree with it
    said = refused(**{**values, "MASTER_NODES": "10.0.0.1"})
    assert "these values cannot be used" in said and "not allowed" not in said
    named = {tuple(path.split("/")) for path in re.findall(r"- at '/([^']+)'", said)}
    idle = re.sub(r" \([^)]*\)", "", said.partition("they have no effect: ")[2].splitlines()[0])
    named |= {tuple(path.split(".")) for path in idle.split(", ")}
    assert [path for path in changed if not any(path[:length] in named for length in range(1, 6))] == []


def answer_to(path: tuple[str, ...]) -> Any:
    answer: Any = keys()
    for key in path:
        answer = answer.get(key) if isinstance(answer, dict) else None
    return answer


def image(folder: str, repository: str, tag: str) -> dict[str, Any]:
    return {"global": {"registry": {"address": folder}, "images": {"kubeovn": {"repository": repository, "tag": tag}}}}


@pytest.mark.on_demand
@pytest.mark.parametrize(
    ("given", "used"),
    [
        (("example.com/net", "kubeovn", "v1.15.10@sha256:0a"), f"example.com/net/ovnloom:{VERSION}"),
        (("example.com", "mirror/kube-ovn", "1.14.4-fips"), f"example.com/mirror/ovnloom:{VERSION}"),
        (("docker.io", "kubeovn/kube-ovn", "latest"), f"docker.io/ovnloom/ovnloom:{VERSION}"),
        (("docker.io/ovnloom", "ovnloom", "v1.14.4"), f"docker.io/ovnloom/ovnloom:{VERSION}"),
        (("example.com/net", "ovnloom", "v1.14.4"), "example.com/net/ovnloom:v1.14.4"),
        (("example.com/net", "kube-ovn", "ovnloom-7"), "example.com/net/kube-ovn:ovnloom-7"),
    ],
)
def test_kube_ovns_image_is_replaced(given: tuple[str, str, str], used: str) -> None:
    assert container(render(**image(*given)), "DaemonSet", "ovs-ovn")["image"] == used


def test_an_image_of_any_name_has_to_be_ours(tmp_path: Path) -> None:
    """Kube-OVN's has scripts of the same names."""
    assert "seems to be Kube-OVN's image" in refused(**image("example.com/net", "kubeovn", "latest@sha256:0a"))
    manifests = render(**image("example.com/net", "sdn", "7"), func={"ENABLE_IC": True}, cleanup={"enabled": "always"})
    pods = [manifest["spec"]["template"]["spec"] for manifest in manifests if "template" in manifest.get("spec", {})]
    commands = [one.get("command", []) for pod in pods for one in (*pod.get("initContainers", ()), *pod["containers"])]
    shared = [command for command in commands if re.search(r"/kube-ovn/(start-db|start-ovs|start-ic-db|install-cni).sh", str(command))]
    [guard] = {tuple(command[:3]) for command in shared}
    assert len(shared) >= 4
    script = guard[2].replace("/dev/termination-log", str(tmp_path / "log"))

    def run() -> subprocess.CompletedProcess[str]:
        words = ["/bin/sh", guard[1], script, "/bin/echo", "started"]
        return subprocess.run(words, env={"PATH": str(tmp_path)}, capture_output=True, text=True, check=False)

    (tmp_path / "tee").symlink_to(shutil.which("tee") or "")
    assert run().returncode == 1 and "example.com/net/sdn:7 is not an image of ovnloom" in (tmp_path / "log").read_text()
    (tmp_path / "ovnloom").symlink_to("/bin/true")
    assert run().stdout == "started\n"


def test_blocks_of_the_second_chart_count_for_the_stack_in_use() -> None:
    theirs = {"NET_STACK": "dual_stack", "stack": "Dual", "pods": {"cidr": {"v4": "10.20.0.0/16"}}}
    assert "use dual_stack.POD_CIDR" in refused(networking=theirs, ipv4={"POD_CIDR": "10.20.0.0/16"})
    assert render(networking=theirs, dual_stack={"POD_CIDR": "10.20.0.0/16,fd00:10:16::/112"})


def test_limits_that_fit_are_taken() -> None:
    equal = {"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"cpu": "1000m", "memory": 1024**3}}
    assert render(**{"ovn-central": equal, "kube-ovn-cni": {"limits": {"cpu": 2, "memory": "1.5Gi"}}})


def test_plugins_of_others_may_be_called_like_ours() -> None:
    plugins = {"config": {"plugins": ["vpc", "subnet", "node", "dhcp6"]}}
    assert "did you mean dhcp?" in refused(**plugins)
    for way in ({"packages": {"mine": {"image": "mine:1"}}}, {"annotationDomains": ["example.com"]}, {"dev": {"source": "/src"}}):
        assert render(**plugins, **way)


def test_the_controller_knows_the_type_of_tunnels_if_it_matters() -> None:
    assert configuration(render(networking={"TUNNEL_TYPE": "vxlan"}))["cluster"]["tunnelType"] == "vxlan"
    assert "tunnelType" not in configuration(render())["cluster"]


def test_the_default_subnet_can_be_in_a_vlan() -> None:
    """With the values of Kube-OVN's chart."""
    values = {"networking": {"NETWORK_TYPE": "vlan", "vlan": {"VLAN_INTERFACE_NAME": "eth1", "VLAN_ID": "7"}}}
    plugins = configuration(render(**values, func={"U2O_INTERCONNECTION": True}))["plugins"]
    subnet = next(one["subnet"] for one in plugins if "subnet" in one)
    assert SubnetConfig.model_validate(subnet).vlan == "ovn-vlan" and SubnetConfig.model_validate(subnet).u2o_interconnection
    [underlay] = [one["underlay"] for one in plugins if isinstance(one, dict) and "underlay" in one]
    assert (underlay["interface"], UnderlayConfig.model_validate(underlay).id) == ("eth1", 7)
    assert "underlay" in configuration(render())["plugins"]
    wrong = refused(networking={"NETWORK_TYPE": "vlan"}, func={"U2O_INTERCONNECTION": True, "LOGICAL_GATEWAY": True})
    assert "at '/networking/vlan/VLAN_INTERFACE_NAME': is empty" in wrong and "leave one of them out" in wrong
    assert "The type of tunnels is networking.TUNNEL_TYPE" in refused(networking={"NETWORK_TYPE": "vxlan"})


def test_a_lease_tells_the_mtu_that_pods_have() -> None:
    assert {"dhcp": {"mtu": 1300}} in configuration(render(networking={"MTU": 1300}))["plugins"]
    assert "dhcp" in configuration(render())["plugins"]


def test_who_trusts_whom_is_one_value() -> None:
    assert "tenants" not in configuration(render())["cluster"], "then what was there before decides"
    assert configuration(render(tenants="strict"))["cluster"]["tenants"] == "strict"
    assert "/tenants" in refused(tenants="no")


def test_a_label_may_have_no_value() -> None:
    for label in ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/control-plane="):
        pod = find(render(MASTER_NODES_LABEL=label), "Deployment", "ovn-central")["spec"]["template"]["spec"]
        [term] = pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
        assert term["matchExpressions"] == [{"key": "node-role.kubernetes.io/control-plane", "operator": "In", "values": [""]}]


def test_host_bits_are_dropped_as_ever() -> None:
    assert configuration(render(ipv4={"POD_CIDR": "10.16.0.7/16"}))["plugins"][1]["subnet"]["cidr"] == "10.16.0.7/16"


@cache
def keys() -> dict[str, Any]:
    return dict(yaml.safe_load((CHART / "keys.yaml").read_text()))


def ours(answers: dict[str, Any], path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    for key, answer in answers.items():
        if answer == "ours":
            yield (*path, key)
        elif isinstance(answer, dict) and not {"use", "only", "idle"} & answer.keys():
            yield from ours(answer, (*path, key))


def targets(answers: dict[str, Any]) -> Iterator[str]:
    for answer in answers.values():
        if isinstance(answer, dict):
            yield from [answer["use"]] if isinstance(answer.get("use"), str) else targets(answer)


def test_each_key_is_known_to_the_schema_and_the_other_way_round() -> None:
    schema = json.loads((CHART / "values.schema.json").read_text())
    known = set(ours(keys()))
    for path in known:
        place = schema
        for word in path:
            assert word in place["properties"], f"{'.'.join(path)} is in keys.yaml and not in values.schema.json"
            place = place["properties"][word]
    sections = {path[:2] for path in known}
    for name, section in schema["properties"].items():
        for key in section.get("properties", {}):
            assert (name,) in known or (name, key) in sections, f"{name}.{key} is in values.schema.json: add it to keys.yaml as `ours`"


def test_the_section_cluster_is_that_of_the_configuration() -> None:
    schema = json.loads((CHART / "values.schema.json").read_text())
    known = schema["properties"]["config"]["properties"]["cluster"]["properties"]
    assert known.keys() == {to_camel(name) for name in ClusterConfig.model_fields}


def test_what_is_named_to_use_exists() -> None:
    own = [".".join(path) for path in ours(keys())]
    assert [target for target in targets(keys()) if not any(f"{target}.".startswith(f"{path}.") for path in own)] == []


def test_the_page_of_values_is_complete() -> None:
    """That it is current, test_reference.py checks."""
    page = repository.text("docs/values.md").partition("## Keys of Kube-OVN's charts")[0]
    meanings = {row[0].strip("`"): row[3] for row in repository.table(page) if row[0].startswith("`")}
    assert [path for path, meaning in meanings.items() if not meaning] == []
    for path in map(".".join, ours(keys())):
        assert any(f"{value}.".startswith(f"{path}.") for value in meanings), f"{path}: add it to values.yaml"


def test_another_cni_plugin_may_be_the_first() -> None:
    objects = render(cni_conf={"NON_PRIMARY_CNI": True})
    settings = configuration(objects)
    assert settings["cluster"]["nonPrimaryCni"] is True and {"service", "nat"} <= set(map(str, settings["plugins"]))
    assert settings["plugins"] == configuration(render())["plugins"]
    assert load(CONTROLLER, Config.model_validate(settings)).plugins
    settings = configuration(render())
    assert "nonPrimaryCni" not in settings["cluster"] and "service" in settings["plugins"]


def test_the_values_of_platforms_give_configurations_that_load() -> None:
    genestack, harvester = configuration_of("genestack"), configuration_of("harvester")
    assert genestack.sections()["gateway"] == {"ecmp": True} and "externalvpc" in genestack.sections()
    assert harvester.cluster.non_primary_cni and harvester.cluster.tunnel_type == "vxlan"
    cozystack = configuration_of("cozystack")
    assert "service" not in cozystack.sections()
    for config in (genestack, harvester, cozystack):
        assert load(CONTROLLER, config).plugins
        assert config.sections()["acl"]["privateEgress"] is False


def test_pods_on_a_vlan_can_see_their_clients() -> None:
    settings = Config.model_validate(configuration(render(func={"ENABLE_OVN_LB_PREFER_LOCAL": True})))
    assert settings.sections()["underlay"] == {"keepClientAddress": True}


def test_the_controller_is_told_if_nodes_are_excluded() -> None:
    def told(**values: object) -> bool:
        return "someExcluded: true" in find(render(**values), "ConfigMap", "ovnloom-config")["data"]["ovnloom.yaml"]

    assert told(nodes={"nodeSelector": {"network": "ovn"}}) and not told()
