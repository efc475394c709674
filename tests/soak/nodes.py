"""What operators do to a node that is a container, and the state that a node's agent keeps."""

from __future__ import annotations

import re
import shutil
from collections import Counter
from ipaddress import ip_interface

from ovnloom.sandbox import container, network, pki, settings
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.plan import ALL_VLANS, GATEWAY, ROUTER, Plan, tunnel, tunnel6
from ovnloom.sdk.names import IP_ADDRESS
from tests.e2e.cluster import SYSTEM, Cluster
from tests.e2e.power import start_runtime

IN_KERNEL = "ip -4 route show table all; ip -6 route show table all; ip -4 rule; ip -6 rule; nft --stateless list table inet ovnloom"
IN_SWITCH = "ovs-vsctl --format=csv --data=bare --no-headings --columns=name,type,options list Interface"
CHOSEN = {  # anew for each Pod, device or chassis
    r"\b[0-9a-f]{8,12}_h\b": "<veth>",
    r"\bovn\d*-[0-9a-f]{6}-\d+": "<tunnel>",
    r"fe80::[0-9a-f:]+": "<link-local>",
    r" expires \d+sec": "",
}


def restart_kubelet(plan: Plan, node: str) -> None:
    """A kubelet registers its Node only when it starts."""
    machine = Machine(plan, node)
    Cluster(plan).on(node, "sh", "-c", "kill -KILL $(pidof kubelet); while pidof kubelet; do sleep 0.1; done")
    container.launch(machine, settings.kubelet_command(plan, node), "kubelet")


def boot_as(plan: Plan, node: str, name: str, host: int) -> None:
    """Boots *node* from its disk with another *name*, or with *host* as the last number of its addresses."""
    machine = Machine(plan, node)
    start_runtime(plan, node)
    _set_addresses(plan, node, host)
    Cluster(plan).on(node, "hostname", name)
    addresses = plan.families(*plan.management(host))
    _issue_certificate(machine, name, addresses)
    (machine.root / "etc/kube-proxy.json").write_text(settings.kube_proxy(plan, name))
    kubelet = [*settings.kubelet_command(plan, node), f"--hostname-override={name}", f"--node-ip={addresses}"]
    container.launch(machine, ["env", "TZ=UTC", "ip", "-tshort", "monitor", "link", "route"], "routes")
    container.launch(machine, kubelet, "kubelet")
    container.launch(machine, ["kube-proxy", "--config=/etc/kube-proxy.json"], "kube-proxy")


def _set_addresses(plan: Plan, node: str, host: int) -> None:
    tunnel_end = plan.first(f"{tunnel(host)}/{network.LENGTH}", f"{tunnel6(host)}/{network.LENGTH6} nodad")
    routes = [*network.route_lines(plan, *plan.management(GATEWAY)), *network.route_lines(plan, *plan.management(ROUTER), ALL_VLANS)]
    network.ip(
        plan.space(node),
        "addr flush dev eth0 scope global",
        "addr flush dev eth1 scope global",
        *network.address_lines(plan, "eth0", *plan.management(host)),
        f"addr add {tunnel_end} dev eth1",
        *(route.replace("route add", "route replace") for route in routes),
    )


def _issue_certificate(machine: Machine, name: str, addresses: str) -> None:
    """Puts it in the place of the node's own, which the next ordinary boot copies again."""
    plan, other = machine.plan, f"{machine.name}-other"
    alternatives = tuple(f"IP:{address}" for address in addresses.split(","))
    pki.sign(plan.pki, pki.Certificate(other, f"/O=system:nodes/CN=system:node:{name}", alternatives))
    for ending in ("crt", "key"):
        shutil.copyfile(plan.pki / f"{other}.{ending}", machine.root / "pki" / f"{machine.name}.{ending}")
    (machine.root / "pki" / f"{machine.name}.kubeconfig").write_text(pki.kubeconfig(plan, other))


def state_of(cluster: Cluster) -> set[str]:
    """Returns the routes, rules, nftables and switch ports of all nodes, and their chassis, without what is chosen anew."""
    names = _join_addresses(cluster)
    chassis = cluster.southbound("--columns=hostname", "list", "Chassis").split()
    lines = {f"chassis: {sorted(chassis)}"}
    for node in cluster.plan.nodes:
        [switch] = cluster.all("pod", SYSTEM, "--selector=app=ovs", f"--field-selector=spec.nodeName={node}")
        text = cluster.on(node, "sh", "-c", IN_KERNEL) + cluster.in_container(switch, "sh", "-c", IN_SWITCH)
        for pattern, replacement in (CHOSEN | names).items():
            text = re.sub(pattern, replacement, text)
        counts = Counter(line.strip() for line in text.splitlines())  # all veths look alike
        lines |= {f"{node}: {count} x {line}" for line, count in counts.items()}
    return lines


def _join_addresses(cluster: Cluster) -> dict[str, str]:
    """Returns a pattern and a name for each address of a node in ``join``."""
    names = {}
    for node in cluster.all("node"):
        for address in node["metadata"]["annotations"][IP_ADDRESS].split(","):
            names[rf"\b{re.escape(str(ip_interface(address).ip))}\b"] = f"<{node['metadata']['name']} in join>"
    return names
