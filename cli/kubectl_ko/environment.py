"""`env-check`: settings of nodes that disturb the network."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Mapping
from typing import Any

from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.kubectl_ko.collect import ask_each, run_commands
from ovnloom.cli.kubectl_ko.errors import CommandError, UsageError

ENVIRONMENT = {
    "cni": "ls /etc/cni/net.d",
    "kube-ovn": 'cd /etc/cni/net.d && grep -lsE \'"type": *"kube-ovn"\' *',
    "multus": 'cd /etc/cni/net.d && grep -lsE \'"type": *"multus[a-z-]*"\' *',
    "cilium": 'cd /etc/cni/net.d && grep -lsE \'"type": *"cilium-cni"\' *',
    "runtime": "cat /run/install-cni/findings.json 2>/dev/null",
    "datapath": "ovs-vsctl --timeout=5 --db=unix:/run/openvswitch/db.sock get Bridge br-int datapath_type",
    "probing": "cat /proc/sys/net/ipv4/tcp_mtu_probing",
    "recycle": "cat /proc/sys/net/ipv4/tcp_tw_recycle 2>/dev/null",
    "counters": "grep -hE '^(Tcp|Udp):' /proc/net/snmp",
    "resolv": "cat /etc/resolv.conf",
    "tables": "nft list tables",
    "input": "iptables -S INPUT | head -1",
    "tunnels": "cd /run/openvswitch; ovs-appctl -t $PWD/ovs-vswitchd.$(cat ovs-vswitchd.pid).ctl tnl/ports/show; ss -Huln",
}


def env_check(cluster: Cluster, words: list[str]) -> None:
    if words:
        raise UsageError("it takes no arguments")
    wrong = False
    conditions = {node["metadata"]["name"]: network_condition(node) for node in cluster.objects("nodes")}
    for pod, facts in ask_each(cluster.pods_of("kube-ovn-cni"), lambda pod: run_commands(cluster, pod, ENVIRONMENT)):
        print("*" * 48, f"Start environment check for Node {pod.node}", "*" * 48, sep="\n")
        if isinstance(facts, CommandError):
            print(f"Error: {facts}")
            wrong = True
            continue
        for number, (title, faults) in enumerate(environment_faults(facts, conditions.get(pod.node)).items(), 1):
            print(f"{number}) check {title}{'' if faults else ': ok'}", *(f"   {fault}" for fault in faults), sep="\n")
            wrong = wrong or any(fault.startswith("Error") for fault in faults)
    sys.exit(1 if wrong else 0)


def network_condition(node: Mapping[str, Any]) -> dict[str, str]:
    conditions = node.get("status", {}).get("conditions", ())
    return next((condition for condition in conditions if condition["type"] == "NetworkUnavailable"), {})


def environment_faults(facts: Mapping[str, str], condition: Mapping[str, str] | None = None) -> dict[str, list[str]]:
    """Returns the messages of each check. One that begins with Error is a fault; others are worth a look.

    *condition* is the agent's own verdict.
    """
    condition = condition or {}
    runtime = json.loads(facts.get("runtime") or "{}")
    runtime_errors = [f"Error: {error}" for error in runtime.get("errors", ())]
    cni_faults = runtime_errors or configuration_faults(facts)
    return {
        "cni configuration": [*cni_faults, *runtime.get("warnings", ())],
        "system ipv4 config": system_faults(facts, condition, has_runtime_errors=bool(runtime_errors)),
        "checksum value": checksum_faults(facts),
        "dns config": dns_faults(facts),
        "firewall config": firewall_faults(facts, condition),
        "geneve 6081 connection": tunnel_faults(facts),
    }


def system_faults(facts: Mapping[str, str], condition: Mapping[str, str], *, has_runtime_errors: bool) -> list[str]:
    faults = []
    if condition.get("status") == "True" and not has_runtime_errors:
        faults.append(f"Error: {condition.get('message')}")
    if condition.get("reason") == "UnsupportedOvnVersion":
        faults.append(f"Error: {condition['message']}")
    if facts["probing"].strip() == "0":
        faults.append("net.ipv4.tcp_mtu_probing is 0: where a path has a smaller MTU and drops ICMP, connections hang; 1 finds it out")
    if facts["recycle"].strip() == "1":
        faults.append("Error: net.ipv4.tcp_tw_recycle is 1 and breaks connections to NodePorts: set it to 0")
    return faults


def checksum_faults(facts: Mapping[str, str]) -> list[str]:
    errors = [f"{name} {value}" for name, value in counters(facts["counters"]).items() if name.endswith("InCsumErrors") and value]
    if not errors:
        return []
    return [f"{', '.join(errors)}: if they grow, `ethtool -K NIC tx off` on the NIC of the tunnels helps"]


def dns_faults(facts: Mapping[str, str]) -> list[str]:
    search_domains = []
    for line in facts["resolv"].splitlines():
        if line.startswith("search "):
            search_domains += [domain for domain in line.split()[1:] if domain != "."]
    if not search_domains:
        return []
    return [f"pods search names in {' '.join(search_domains)}, too: a wildcard there answers for Services"]


def firewall_faults(facts: Mapping[str, str], condition: Mapping[str, str]) -> list[str]:
    faults = []
    if condition.get("reason") == "FirewallDropsTraffic":
        faults.append(f"Error: {condition['message']}")
    if "firewalld" in facts["tables"]:
        faults.append("firewalld is active: let the ports between nodes pass (docs/distributions.md)")
    if facts["input"].strip() == "-P INPUT DROP":
        faults.append("iptables drops what comes in by default: let the ports between nodes pass (docs/distributions.md)")
    return faults


def tunnel_faults(facts: Mapping[str, str]) -> list[str]:
    if re.search(r"(?<!\d)(6081|4789)\b", facts["tunnels"]):  # a socket, or a port such as genev_sys_6081
        return []
    return ["the tunnels' port is not open: with more than one node, see whether ovs-ovn is healthy"]


def configuration_faults(facts: Mapping[str, str]) -> list[str]:
    """The runtime uses the first file by name. It need not be ours: those of Multus and of a chained Cilium call our plugin."""
    names = sorted(name for name in facts["cni"].split() if name.endswith((".conf", ".conflist", ".json")))
    ours = [name for name in names if "kube-ovn" in name or name in facts["kube-ovn"].split()]
    chained, multus = ([name for name in among if name in facts[fact].split()] for among, fact in ((ours, "cilium"), (names, "multus")))
    only_further_interfaces = multus and "table inet ovnloom" not in facts["tables"]  # NON_PRIMARY_CNI: the agent writes neither
    if not ours and not only_further_interfaces:
        return ["Error: /etc/cni/net.d has no file of kube-ovn: the agent writes it when it can serve; is its pod Ready?"]
    if names[0] not in (*ours, *multus):
        return [f"Error: /etc/cni/net.d/{names[0]} comes before kube-ovn's file, so new pods get another network: delete it"]
    if chained and names[0] not in chained and "kube-ovn" in names[0]:
        fix = 'set cni_conf.CNI_CONFIG_PRIORITY to "10"'
        return [f"Error: /etc/cni/net.d/{names[0]} comes before {chained[0]}, so new pods start without Cilium and its policies: {fix}"]
    if chained and facts["datapath"].strip() == "netdev":
        return [
            "with the userspace datapath, Cilium cannot enforce egress policies, and pods isolated by an ingress policy fail HTTP "
            "and TCP probes: use exec probes (docs/cilium.md)"
        ]
    return []


def counters(text: str) -> dict[str, int]:
    """/proc/net/snmp: of each protocol a line of names, then one of values."""
    lines = [line.split() for line in text.splitlines()]
    pairs = zip(lines[::2], lines[1::2])
    return {f"{names[0][:-1]}{name}": int(value) for names, values in pairs for name, value in zip(names[1:], values[1:])}
