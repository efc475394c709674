"""The values of our chart for a running Kube-OVN. They are read from its workloads, so it does not matter how it was installed."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any

from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.migrate.objects import AGENT, CENTRAL, CONTROLLER, SWITCH, WORKLOADS, Json, named, of_kinds, pod_spec

# By workload: the value for each of its flags and variables.
KEYS = {
    CONTROLLER: {
        "--default-ls": "networking.DEFAULT_SUBNET",
        "--cluster-router": "networking.DEFAULT_VPC",
        "--node-switch": "networking.NODE_SUBNET",
        "--external-gateway-switch": "networking.EXTERNAL_GATEWAY_SWITCH",
        "--default-exclude-ips": "networking.EXCLUDE_IPS",
        "--node-local-dns-ip": "networking.NODE_LOCAL_DNS_IP",
        "--enable-lb": "func.ENABLE_LB",
        "--enable-np": "func.ENABLE_NP",
        "--enable-ovn-lb-prefer-local": "func.ENABLE_OVN_LB_PREFER_LOCAL",
        "--enable-ecmp": "networking.ENABLE_ECMP",
        "--enable-external-vpc": "func.ENABLE_EXTERNAL_VPC",
        "--secure-serving": "func.SECURE_SERVING",
        "--non-primary-cni-mode": "cni_conf.NON_PRIMARY_CNI",
    },
    AGENT: {
        "--iface": "networking.IFACE",
        "--mtu": "networking.MTU",
        "--enable-mirror": "debug.ENABLE_MIRROR",
        "--mirror-iface": "debug.MIRROR_IFACE",
    },
    CENTRAL: {
        "NODE_IPS": "MASTER_NODES",
        "ENABLE_SSL": "networking.ENABLE_SSL",
        "ENABLE_BIND_LOCAL_IP": "func.ENABLE_BIND_LOCAL_IP",
        **{name: f"networking.{name}" for name in ("PROBE_INTERVAL", "OVN_NORTHD_PROBE_INTERVAL", "OVN_NORTHD_N_THREADS")},
    },
    SWITCH: {name: f"networking.{name}" for name in ("TUNNEL_TYPE", "OVN_REMOTE_PROBE_INTERVAL", "OVN_REMOTE_OPENFLOW_INTERVAL")},
}
VLAN_KEYS = {
    "--network-type": "networking.NETWORK_TYPE",
    "--default-interface-name": "networking.vlan.VLAN_INTERFACE_NAME",
    "--default-provider-name": "networking.vlan.PROVIDER_NAME",
    "--default-vlan-name": "networking.vlan.VLAN_NAME",
    "--default-vlan-id": "networking.vlan.VLAN_ID",
    "--default-exchange-link-name": "networking.EXCHANGE_LINK_NAME",
    "--default-logical-gateway": "func.LOGICAL_GATEWAY",
    "--default-u2o-interconnection": "func.U2O_INTERCONNECTION",
}
NETWORK_KEYS = {
    "--default-cidr": "POD_CIDR",
    "--default-gateway": "POD_GATEWAY",
    "--service-cluster-ip-range": "SVC_CIDR",
    "--node-switch-cidr": "JOIN_CIDR",
}
# Features that ovnloom does not have. If one is on, it goes into the values, and the chart refuses it with what to do instead.
UNSERVED_KEYS = {
    CONTROLLER: {
        "--enable-ovn-ipsec": "func.ENABLE_OVN_IPSEC",
        "--skip-conntrack-dst-cidrs": "networking.SKIP_CONNTRACK_DST_CIDRS",
        "--enable-acl-sampling": "aclSampling.enabled",
        "--enable-gw-nftable-lb-svc": "func.ENABLE_GW_NFTABLE_LB_SVC",
        "--enable-gw-nftable-svc-cluster-ip": "func.ENABLE_GW_NFTABLE_SVC_CLUSTER_IP",
    },
    AGENT: {
        "--host-tunnel-src": "func.HOST_TUNNEL_SRC",
        "--set-vxlan-tx-off": "func.SET_VXLAN_TX_OFF",
        "--max-mtu": "networking.maxMtu",
    },
    CENTRAL: {"TLS_MAX_VERSION": "networking.TLS_MAX_VERSION"},
    SWITCH: {"HW_OFFLOAD": "func.HW_OFFLOAD"},
}
FOLDER_KEYS = {
    "host-config-ovn": "OVN_DIR",
    "host-config-openvswitch": "OPENVSWITCH_DIR",
    "cni-conf": "cni_conf.CNI_CONF_DIR",
    "cni-bin": "cni_conf.CNI_BIN_DIR",
}
CAPITALIZED = ("True", "False", "TRUE", "FALSE")  # Go reads these too, and Kubespray writes them
NUMBERS = re.compile(r".*(MTU|Mtu|INTERVAL|THREADS)")
# Kube-OVN always behaves so; a new installation of ovnloom does not.
AS_BEFORE = {
    "tenants": "trusting",
    "config.morePlugins.acl.privateEgress": False,
    "config.morePlugins.vpc.asymmetricRouting": True,
    "config.morePlugins.natgateway.forwardUntranslated": True,
}


def main_workloads(installation: Sequence[Json]) -> dict[str, Json]:
    """Raises ``CommandError`` if one is missing."""
    found = {obj["metadata"]["name"]: obj for obj in of_kinds(installation, *WORKLOADS) if obj["metadata"]["name"] in KEYS}
    if missing := sorted(KEYS.keys() - found.keys()):
        raise CommandError(
            f"there is no {' and no '.join(missing)}: -n names the Namespace of Kube-OVN, whose databases must run in this cluster"
        )
    return found


def settings_of(workload: Json) -> dict[str, str]:
    """Returns the flags and variables of all its containers, with booleans in lower case."""
    spec, found = pod_spec(workload), dict[str, str]()
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        found |= {variable["name"]: variable.get("value", "") for variable in container.get("env", ())}
        for word in (*container.get("command", ()), *container.get("args", ())):
            flag, equals, value = word.partition("=")
            if flag.startswith("--"):
                found[flag] = value if equals else "true"
    return {name: value.lower() if value in CAPITALIZED else value for name, value in found.items()}


def external_gateway_namespace(workloads: Mapping[str, Json]) -> str:
    """Returns where Kube-OVN reads the ConfigMap ovn-external-gw-config. That is kube-system by default, wherever it is installed."""
    return settings_of(workloads[CONTROLLER]).get("--external-gateway-config-ns", "kube-system")


def demands_more_of_tls(workloads: Mapping[str, Json]) -> bool:
    """Say whether Kube-OVN's servers refuse TLS clients that ours accept. Since 1.17 they do by default."""
    central, controller = settings_of(workloads[CENTRAL]), settings_of(workloads[CONTROLLER])
    uses_tls = "true" in (central.get("ENABLE_SSL"), controller.get("--secure-serving"))
    restricts_tls = central.get("TLS_MIN_VERSION", "").endswith("3") or bool(central.get("TLS_CURVE_PREFERENCES"))
    return uses_tls and restricts_tls


def chart_values(installation: Sequence[Json]) -> Json:
    return _nested(dict(_values(installation)))


def unserved_values(installation: Sequence[Json]) -> Json:
    workloads = main_workloads(installation)
    found = {key: value for name, keys in UNSERVED_KEYS.items() for key, value in _translated(settings_of(workloads[name]), keys)}
    unserved = {key: value for key, value in found.items() if value}
    if settings_of(workloads[AGENT]).get("--encap-checksum") == "false":
        unserved["func.ENCAP_CHECKSUM"] = False
    return _nested(unserved)


def _values(installation: Sequence[Json]) -> Iterator[tuple[str, Any]]:
    workloads = main_workloads(installation)
    settings = {name: settings_of(workload) for name, workload in workloads.items()}
    controller = settings[CONTROLLER]
    yield "namespace", workloads[CONTROLLER]["metadata"]["namespace"]
    yield "networking.ENABLE_SSL", False
    for name, keys in KEYS.items():
        yield from _translated(settings[name], keys)
    if "--np-enforcement" in controller:  # the v2 chart adds quotation marks, with which Kube-OVN enforces as standard
        yield "func.NP_ENFORCEMENT", "lax" if controller["--np-enforcement"] == "lax" else "standard"
    yield from _network_values(controller)
    if priority := re.match(r"\d+", settings[AGENT].get("--cni-conf-name", "")):
        yield "cni_conf.CNI_CONFIG_PRIORITY", priority[0]
    yield from _host_path_values(workloads)
    yield from _scheduling_values(workloads)
    yield from AS_BEFORE.items()
    if controller.get("--enable-lb") != "false":
        yield "config.morePlugins.service.hairpinFromVip", True  # with another source, open connections of Pods to themselves would hang
    if named(installation, "DaemonSet", "kube-ovn-pinger"):
        yield "config.morePlugins.pinger", {}


def _network_values(controller: Mapping[str, str]) -> Iterator[tuple[str, Any]]:
    """Yields the IP families, CIDRs and VLAN of the default network, from the flags of the *controller*."""
    stack = _net_stack(controller.get("--default-cidr", ""))
    yield "networking.NET_STACK", stack
    yield from _translated(controller, {flag: f"{stack}.{key}" for flag, key in NETWORK_KEYS.items()})
    if controller.get("--network-type") == "vlan":
        yield from _translated(controller, VLAN_KEYS)


def _net_stack(cidr: str) -> str:
    if "," in cidr:
        return "dual_stack"
    return "ipv6" if ":" in cidr else "ipv4"


def _host_path_values(workloads: Mapping[str, Json]) -> Iterator[tuple[str, Any]]:
    folders = {}
    for workload in workloads.values():
        for volume in pod_spec(workload).get("volumes", ()):
            if "hostPath" in volume:
                folders[volume["name"]] = volume["hostPath"]["path"]
    yield from _translated(folders, FOLDER_KEYS)
    if logs := folders.get("host-log-ovn"):
        yield "log_conf.LOG_DIR", str(PurePosixPath(logs).parent)


def _scheduling_values(workloads: Mapping[str, Json]) -> Iterator[tuple[str, Any]]:
    """Yields the node selector and the memory limits."""
    node_selector = pod_spec(workloads[SWITCH]).get("nodeSelector", {})
    labels = {key: value for key, value in node_selector.items() if key != "kubernetes.io/os"}
    if labels:
        yield "nodes.nodeSelector", labels
    for name in (CENTRAL, SWITCH):  # these run the same programs as before
        container = pod_spec(workloads[name])["containers"][0]
        if memory := container.get("resources", {}).get("limits", {}).get("memory"):
            yield f"{name}.limits.memory", memory


def _translated(settings: Mapping[str, str], keys: Mapping[str, str]) -> Iterator[tuple[str, Any]]:
    for name, key in keys.items():
        if text := settings.get(name, "").strip():
            yield key, _typed(key, text)


def _typed(key: str, text: str) -> Any:
    if NUMBERS.fullmatch(key) and text.isdigit():
        return int(text)
    return {"true": True, "false": False}.get(text, text)


def _nested(values: Mapping[str, Any]) -> Json:
    """``{"a.b": 1}`` as ``{"a": {"b": 1}}``."""
    nested: Json = {}
    for path, value in values.items():
        *sections, key = path.split(".")
        place = nested
        for section in sections:
            place = place.setdefault(section, {})
        place[key] = value
    return nested
