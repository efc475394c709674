"""What Pods on VLANs can do, with real packets to the hosts of the sandbox's data centre. Runs with ``OVNLOOM_TESTS=full`` only.

``test_vlans.py`` and ``test_underlay.py`` have the part that always runs.
"""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from ovnloom.sandbox import datacentre, network
from ovnloom.sandbox.cluster import ko_argv
from ovnloom.sandbox.command import run
from ovnloom.sandbox.images import SUITE
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, VLANS
from ovnloom.sandbox.ready import TooLate
from tests.e2e.cluster import AGNHOST, PORT, TOOLS, Cluster, Json, Pod, curl, namespace_spec, ping, pod_spec, subnet_spec
from tests.e2e.interfaces import NAMESPACE, definition, plug
from tests.e2e.multus import multus
from tests.e2e.stream import Stream
from tests.e2e.test_rates import UNLIMITED, annotate, between, mbits, notes
from tests.e2e.test_tenants import FRAMES
from tests.e2e.test_underlay import addresses as addresses_of_device
from tests.e2e.test_underlay import custom

NETWORK, SPARE, MAIN = "e2e-wire", "e2e-spare", "e2e-main"  # ProviderNetworks: on eth2, on NICs that some nodes have, and on eth0
OFFICE, SHOP, LOBBY = "e2e-office", "e2e-shop", "e2e-lobby"  # each is a Vlan and its Subnet
OFFICE_HOST, SHOP_HOST, LOBBY_HOST = "vlan10", "vlan20", "untagged"
SPARE_NICS = {"node2": "eth4", "node3": "eth3"}
BUSYBOX = f"{SUITE}/busybox:1.37.0-1"
SECONDS = 45  # for a change to take effect
# on a node: one connection to the API server, and a request on it for each line that it reads
ASK_API_SERVER = """
import http.client, ssl, sys
connection = http.client.HTTPSConnection(sys.argv[1], 6443, timeout=30, context=ssl._create_unverified_context())
connection.connect()
connection.auto_open = False
while sys.stdin.readline() == "ask\\n":
    connection.request("GET", "/livez")
    print(connection.getresponse().read().decode(), flush=True)
"""

Place = Pod | str  # a Pod, or a host of the data centre


@dataclass(frozen=True, slots=True)
class Site:
    """The cluster and the data centre. What a test creates here is removed after it."""

    cluster: Cluster
    cleanup: ExitStack

    def create(self, *objects: Json) -> None:
        for obj in objects:
            self.cluster.create(obj)
            meta = obj["metadata"]
            self.cleanup.callback(
                self.cluster.delete, f"{obj['apiVersion']} {obj['kind']}", meta["name"], namespace=meta.get("namespace", "")
            )

    def start(self, spec: Json) -> Pod:
        self.create(spec)
        name = spec["metadata"]["name"]
        self.cluster.wait("condition=Ready", f"pod/{name}", namespace=NAMESPACE, seconds=2 * SECONDS)
        return self.cluster.pod(NAMESPACE, name)

    def patch(self, kind: str, name: str, **spec: object) -> None:
        self.cluster.kubectl("patch", kind, name, "--type=merge", "-p", json.dumps({"spec": spec}))

    def ko(self, *words: str) -> str:
        done = subprocess.run(ko_argv(self.cluster.plan, *words), capture_output=True, text=True, timeout=120, check=False)
        return done.stdout + done.stderr

    def run(self, place: Place, *words: str) -> str:
        if isinstance(place, Pod):
            return self.cluster.inside(place, *words)
        return run(datacentre.on_host(self.cluster.plan, place, *words), timeout=120)

    def addresses(self, place: Place, number: int = OUTSIDE) -> list[str]:
        """Those of *place*, or those with another last *number* in the VLAN of that host."""
        if isinstance(place, Pod):
            return [*place.addresses.values()]
        return datacentre.addresses(self.cluster.plan, VLANS[place], number).split(",")

    def subnet(self, name: str, host: str, **spec: object) -> Json:
        """The Subnet of the Vlan *name*, in which *host* is."""
        blocks = ",".join(f"{address}/{64 if ':' in address else 24}" for address in self.addresses(host, 0)).replace("::0/", "::/")
        usual = {"vlan": name, "gateway": ",".join(self.addresses(host, GATEWAY)), "excludeIps": self.addresses(host)}
        return subnet_spec(name, blocks, **usual | spec)

    def reaches(self, client: Place, server: Place) -> None:
        self.cluster.settle()
        for address in self.addresses(server):
            if isinstance(server, Pod):
                assert self.cluster.hostname(client, address) == server.name
            else:
                self.cluster.pings(client, address)

    def is_kept_from(self, client: Place, server: Place) -> None:
        self.cluster.settle()
        for address in self.addresses(server):
            request = curl(address, PORT, seconds=2) if isinstance(server, Pod) else ping(address, seconds=2)
            assert self.cluster.is_blocked(client, request), f"{client} reaches {address}"

    def until(self, look: Callable[[], str], is_right: Callable[[str], bool], what: str) -> str:
        seen = [""]

        def right() -> bool:
            seen[0] = look()
            return is_right(seen[0])

        try:
            self.cluster.eventually(right, what, SECONDS)
        except TooLate as late:
            raise AssertionError(f"no {what}; last seen: {seen[0]}") from late
        return seen[0]

    def says(self, look: Callable[[], str], *phrases: str) -> str:
        return self.until(look, lambda text: all(phrase in text for phrase in phrases), f"text with {phrases}")

    def warns(self, name: str, *phrases: str, namespace: str = NAMESPACE) -> None:
        """An Event of the object *name* has all *phrases*."""
        selector = f"--field-selector=type=Warning,involvedObject.name={name}"
        self.says(lambda: "\n".join(event["message"] for event in self.cluster.all("events", namespace, selector)), *phrases)

    def condition(self, provider_network: str, node: str) -> str:
        conditions = self.cluster.get("provider-network", provider_network).get("status", {}).get("conditions", ())
        return next((f"{each['status']}: {each['message']}" for each in conditions if each.get("node") == node), "")

    def has_nodes(self, provider_network: str, *nodes: str) -> None:
        """These are ready, and it waits for no other."""

        def status() -> str:
            found = self.cluster.get("provider-network", provider_network).get("status", {})
            return f"{found.get('ready')} {found.get('readyNodes')}"

        self.says(status, f"True {[*nodes]}")

    def labels(self, provider_network: str, node: str) -> dict[str, str]:
        prefix, labels = f"{provider_network}.provider-network.kubernetes.io/", self.cluster.get("node", node)["metadata"]["labels"]
        return {key.removeprefix(prefix): value for key, value in labels.items() if key.startswith(prefix)}

    @contextmanager
    def host_has(self, host: str, address: str) -> Iterator[None]:
        """*address* has its prefix length."""
        self.run(host, "ip", "address", "add", address, "dev", "eth0", *(["nodad"] if ":" in address else []))
        try:
            yield
        finally:
            self.run(host, "ip", "address", "del", address, "dev", "eth0")


def web(name: str, subnet: str, node: str = "node2", **annotations: str) -> Json:
    """A Pod that answers requests. The kubelet probes it."""
    return pod_spec(NAMESPACE, name, node=node, image=AGNHOST, notes=notes(logical_switch=subnet, **annotations))


def namespaced(api_version: str, kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec}


def only(node: str) -> Json:
    return {"matchLabels": {"kubernetes.io/hostname": node}}


@dataclass(frozen=True, slots=True)
class Pods:
    """*desk* and *printer* are in VLAN 10, on two nodes, *till* is in VLAN 20, and *overlay* in none."""

    desk: Pod
    printer: Pod
    till: Pod
    overlay: Pod


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[Pods]:
    with ExitStack() as cleanup:
        site = Site(cluster, cleanup)
        cleanup.enter_context(multus(cluster))
        site.create(custom("ProviderNetwork", NETWORK, defaultInterface="eth2"))
        for name, host in ((OFFICE, OFFICE_HOST), (SHOP, SHOP_HOST)):
            site.create(custom("Vlan", name, id=VLANS[host], provider=NETWORK), site.subnet(name, host, namespaces=[NAMESPACE]))
        site.create(namespace_spec(NAMESPACE))
        site.has_nodes(NETWORK, *cluster.plan.nodes)
        specs = web("desk", OFFICE, "node1"), web("printer", OFFICE), web("till", SHOP, "node3"), web("overlay", "ovn-default", "node1")
        yield Pods(*cluster.run_pods(NAMESPACE, *specs))


@pytest.fixture
def site(cluster: Cluster, pods: Pods) -> Iterator[Site]:
    with ExitStack() as cleanup:
        yield Site(cluster, cleanup)


# What works in other Subnets


def test_a_service(site: Site, pods: Pods) -> None:
    ports = [{"port": 80, "targetPort": PORT}]
    spec = {"type": "NodePort", "ipFamilyPolicy": "PreferDualStack", "selector": {"pod": "printer"}, "ports": ports}
    site.create(namespaced("v1", "Service", "print", **spec))
    service = site.cluster.get("service", "print", NAMESPACE)["spec"]
    site.cluster.settle(NAMESPACE)
    for family, address in zip(site.cluster.families, service["clusterIPs"], strict=True):
        for client in (pods.desk, pods.printer, pods.till):
            assert site.cluster.hostname(client, address, 80) == "printer"
        node = site.cluster.node_address("node1", family)
        assert site.cluster.hostname(SHOP_HOST, node, service["ports"][0]["nodePort"]) == "printer"


def test_a_network_policy(site: Site, pods: Pods) -> None:
    host = [{"ipBlock": {"cidr": f"{address}/{128 if ':' in address else 32}"}} for address in site.addresses(SHOP_HOST)]
    rules = {"ingress": [{"from": [*host, {"podSelector": {"matchLabels": {"pod": "desk"}}}]}], "egress": [{"to": host}]}
    site.create(namespaced("networking.k8s.io/v1", "NetworkPolicy", "guard", podSelector={"matchLabels": {"pod": "guarded"}}, **rules))
    guarded = site.start(web("guarded", OFFICE))  # so the kubelet's probe passes
    for client in (SHOP_HOST, pods.desk):
        site.reaches(client, guarded)
    site.reaches(guarded, SHOP_HOST)
    for client, server in ((OFFICE_HOST, guarded), (pods.till, guarded), (guarded, OFFICE_HOST)):
        site.is_kept_from(client, server)
    site.cluster.delete("networkpolicy", "guard", namespace=NAMESPACE)
    site.reaches(OFFICE_HOST, guarded)


def test_a_security_group(site: Site, pods: Pods) -> None:
    rules = [
        {"ipVersion": f"ipv{family}", "protocol": "all", "priority": 1, "remoteType": "address", "remoteAddress": host, "policy": "allow"}
        for family, host in zip(site.cluster.families, site.addresses(OFFICE_HOST), strict=True)
    ]
    site.create(custom("SecurityGroup", OFFICE, ingressRules=rules, egressRules=rules))
    member = site.start(web("member", OFFICE, security_groups=OFFICE))
    site.reaches(OFFICE_HOST, member)
    site.reaches(member, OFFICE_HOST)
    for client, server in ((SHOP_HOST, member), (pods.desk, member), (member, SHOP_HOST)):
        site.is_kept_from(client, server)
    annotate(site.cluster, "pod", "member", NAMESPACE, security_groups=None)
    site.reaches(SHOP_HOST, member)


def test_rates(site: Site) -> None:
    rates = notes(logical_switch=OFFICE, egress_rate="10", egress_burst="1", ingress_rate="20", ingress_burst="2")
    server = site.start(pod_spec(NAMESPACE, "slow", node="node2", image=AGNHOST, command=("iperf3", "--server"), notes=rates))

    measure = partial(mbits, site.cluster, OFFICE_HOST, site.addresses(server)[0])
    between(site.cluster, 12, 20, measure)
    between(site.cluster, 3, 10, partial(measure, "-R"))
    annotate(site.cluster, "pod", "slow", NAMESPACE, egress_rate=None, ingress_rate=None)
    between(site.cluster, 30, UNLIMITED, measure)
    between(site.cluster, 30, UNLIMITED, partial(measure, "-R"))


def test_a_mirror(site: Site) -> None:
    watched = site.start(web("watched", OFFICE, mirror="true"))
    site.says(partial(site.cluster.on, watched.node, "ip", "-br", "link", "show", "up"), "mirror0")
    site.reaches(OFFICE_HOST, watched)
    tcpdump = ("timeout", "4", "tcpdump", "-Z", "root", "--immediate-mode", "-ltnni", "mirror0", "icmp or (vlan and icmp)")
    capture = Stream(site.cluster.on_argv(watched.node, *tcpdump))
    while "listening" not in (line := capture.next_line()):
        assert line, "tcpdump has ended"
    site.run(OFFICE_HOST, "ping", "-c", "2", "-i", "0.2", watched.addresses["4"])
    assert re.findall(r"echo (\w+)", capture.end()) == ["request", "reply"] * 2


def test_a_fixed_address_moves_with_its_pod(site: Site) -> None:
    """The host has learned the first MAC, and has to hear of the second."""
    fixed = site.addresses(OFFICE_HOST, 77)
    for node, mac in (("node2", "02:00:00:00:77:02"), ("node3", "02:00:00:00:77:03")):
        pod = site.start(web("fixed", OFFICE, node, ip_address=",".join(fixed), mac_address=mac))
        assert site.addresses(pod) == fixed
        for address in fixed:
            site.cluster.answers(OFFICE_HOST, curl(address, PORT, seconds=2))  # too soon for its neighbour cache to expire
            assert mac in site.run(OFFICE_HOST, "ip", "neighbour", "show", address)
        site.cluster.delete("pod", "fixed", namespace=NAMESPACE)


def test_a_second_interface(site: Site, pods: Pods) -> None:
    site.create(definition("shop"))
    spec, prefix = web("two", "ovn-default"), f"shop.{NAMESPACE}.ovn.kubernetes.io/"
    spec["metadata"]["annotations"] |= {"k8s.v1.cni.cncf.io/networks": "shop", f"{prefix}logical_switch": SHOP}
    pod = site.start(spec)
    plug(site.cluster, pod, "net1", "shop")
    annotations = site.cluster.get("pod", "two", NAMESPACE)["metadata"]["annotations"]
    assert (annotations[f"{prefix}vlan_id"], annotations[f"{prefix}provider_network"]) == ("20", NETWORK)
    site.cluster.settle()
    for address in annotations[f"{prefix}ip_address"].split(","):
        assert site.cluster.source(SHOP_HOST, address) in site.addresses(SHOP_HOST)
    site.reaches(pods.overlay, pod)


def test_explain(site: Site) -> None:
    nic = f"node node2: bridge br-{NETWORK}, NIC eth2, MTU 1500"
    for what in (f"pod/{NAMESPACE}/printer", f"subnet/{OFFICE}", f"vlan/{OFFICE}", f"provider-network/{NETWORK}"):
        site.says(partial(site.ko, "explain", what), "VLAN 10", nic)


@pytest.mark.parametrize(
    ("source", "target", "phrase"),
    [
        ("desk", "printer", f"reaches printer.{NAMESPACE}"),
        ("desk", OFFICE_HOST, f"leaves the cluster with tag 10 in network {NETWORK}"),
        ("desk", "till", f"leaves the cluster with tag 10 in network {NETWORK}"),
        (OFFICE_HOST, "printer", f"reaches printer.{NAMESPACE}"),
    ],
    ids=["within", "out", "by the gateway", "in"],
)
def test_trace(site: Site, source: str, target: str, phrase: str) -> None:
    source, target = (site.addresses(end)[0] if end in VLANS else f"{NAMESPACE}/{end}" for end in (source, target))
    text = site.ko("trace", source, f"{target}:{PORT}")
    assert "desired: allowed" in text and phrase in text and "agree: yes" in text, text


def test_another_vlan_id_is_planned_and_applied(site: Site, pods: Pods, tmp_path: Path) -> None:
    file = tmp_path / "vlan.json"
    file.write_text(json.dumps(custom("Vlan", SHOP, id=21, provider=NETWORK)))
    plan = site.ko("plan", "-f", str(file))
    assert f"~ Logical_Switch_Port localnet.{SHOP}" in plan and re.search(r"tag: .*20.*21", plan), plan
    site.reaches(SHOP_HOST, pods.till)
    with ExitStack() as undo:
        undo.callback(site.patch, "vlan", SHOP, id=20)
        site.patch("vlan", SHOP, id=21)
        site.is_kept_from(SHOP_HOST, pods.till)
        undo.callback(site.run, "switch", "ovs-vsctl", "set", "Port", SHOP_HOST, "tag=20")
        site.run("switch", "ovs-vsctl", "set", "Port", SHOP_HOST, "tag=21")
        site.reaches(SHOP_HOST, pods.till)
    site.reaches(SHOP_HOST, pods.till)


# Tenants


def test_another_namespace_stays_out(site: Site, namespace: str) -> None:
    site.create(pod_spec(namespace, "guest", notes=notes(logical_switch=OFFICE)))
    site.warns("guest", f"Subnet {OFFICE} is for other Namespaces", namespace=namespace)


def test_a_pod_sends_to_the_wire_only_as_itself(site: Site, pods: Pods) -> None:
    sender = site.start(
        pod_spec(NAMESPACE, "sender", node="node2", image=TOOLS, command=("sleep", "inf"), notes=notes(logical_switch=OFFICE))
    )
    mac = site.run(OFFICE_HOST, "ip", "-br", "link", "show", "eth0").split()[2]
    host = {"mac": mac, **dict(zip(site.cluster.families, site.addresses(OFFICE_HOST), strict=True))}
    ends = json.dumps({"me": {"mac": sender.mac, **sender.addresses}, "you": host, "other": {"mac": pods.desk.mac, **pods.desk.addresses}})
    site.reaches(sender, OFFICE_HOST)
    watch = Stream(datacentre.on_host(site.cluster.plan, OFFICE_HOST, "timeout", "30", "python3", "-c", FRAMES, "watch", ends))
    assert watch.next_line() == "watching\n"
    site.run(sender, "python3", "-c", FRAMES, "send", ends)
    assert json.loads(watch.end()) == ["honest"]


# Addresses


def test_a_pod_with_a_mac_only_gets_a_lease_from_the_wire(site: Site, tmp_path: Path) -> None:
    [leased, *_], [host, *_] = site.addresses(SHOP_HOST, 200), site.addresses(SHOP_HOST)
    site.create(definition("bare"), custom("Subnet", "e2e-bare", vlan=SHOP, provider=f"bare.{NAMESPACE}.ovn"))
    annotations = notes(logical_switch="ovn-default") | {"k8s.v1.cni.cncf.io/networks": "bare"}
    spec = pod_spec(NAMESPACE, "client", node="node2", image=BUSYBOX, command=("sleep", "3600"), notes=annotations)
    spec["spec"]["containers"][0]["securityContext"] = {"capabilities": {"add": ["NET_ADMIN", "NET_RAW"]}}
    client = site.start(spec)
    plug(site.cluster, client, "net1", "bare")
    mac = site.cluster.get("pod", "client", NAMESPACE)["metadata"]["annotations"][f"bare.{NAMESPACE}.ovn.kubernetes.io/mac_address"]
    interface = site.run(client, "ip", "address", "show", "net1")
    assert mac in interface and "global" not in interface

    config = tmp_path / "udhcpd.conf"
    config.write_text(f"interface eth0\nstart {leased}\nend {leased}\nmax_leases 1\nlease_file /dev/null\npidfile {tmp_path}/pid\n")
    udhcpd = ("timeout", "60", "busybox", "udhcpd", "-f", "-a", "1", str(config))
    server = Stream(["ip", "netns", "exec", site.cluster.plan.space(SHOP_HOST), *udhcpd])
    site.cleanup.callback(server.end)
    site.cleanup.callback(server.process.terminate)
    site.run(
        client, "sh", "-c", """printf '#!/bin/sh\n[ $1 != bound ] || ip address add $ip/24 dev $interface\n' >/tmp/s; chmod +x /tmp/s"""
    )
    site.run(client, "udhcpc", "-i", "net1", "-f", "-q", "-n", "-T", "1", "-t", "20", "-s", "/tmp/s")
    assert f"inet {leased}/24" in site.run(client, "ip", "address", "show", "net1")
    site.cluster.pings(SHOP_HOST, leased)
    site.cluster.pings(client, host)
    assert mac in site.run(SHOP_HOST, "ip", "neighbour", "show", leased)


def test_eth0_needs_more_than_a_mac(site: Site) -> None:
    site.create(custom("Subnet", "e2e-bare", vlan=SHOP), web("bare", "e2e-bare"))
    site.warns("bare", "Subnet e2e-bare gives no addresses", "use this one for a secondary interface")


def test_a_pod_waits_while_a_host_has_its_address(site: Site, family: str) -> None:
    wanted = site.addresses(SHOP_HOST, 80 + int(family))
    taken, mac = wanted[site.cluster.families.index(family)], site.run(SHOP_HOST, "ip", "-br", "link", "show", "eth0").split()[2]
    with site.host_has(SHOP_HOST, f"{taken}/{64 if family == '6' else 24}"):
        site.create(web(f"twin{family}", SHOP, ip_address=",".join(wanted)))
        site.warns(f"twin{family}", f"IP address {taken} has already been used by host with MAC {mac}", "spec.excludeIps")
    site.reaches(SHOP_HOST, site.cluster.pod(NAMESPACE, f"twin{family}"))


# Gateways


def sees(site: Site, server: Pod, client: Pod, *, itself: bool) -> None:
    """Whether requests of *client* come with its own address."""
    site.cluster.settle()
    for family in server.addresses.keys() & client.addresses.keys():
        source = site.cluster.source(client, server.addresses[family])
        assert (source == client.addresses[family]) == itself, source


@contextmanager
def interconnected(site: Site, subnets: Iterable[str], *, overlay_only: bool = False) -> Iterator[None]:
    with ExitStack() as undo:
        for name in subnets:
            undo.callback(site.patch, "subnet", name, u2oInterconnection=False, u2oFeatures=None)
            site.patch("subnet", name, u2oInterconnection=True, u2oFeatures={"overlayOnlyRouting": overlay_only})
        yield


def test_interconnection_is_switched_while_pods_run(site: Site, pods: Pods) -> None:
    site.is_kept_from(pods.printer, pods.overlay)
    with interconnected(site, [OFFICE]):
        for pod in (pods.desk, pods.printer):
            sees(site, pods.overlay, pod, itself=True)
            sees(site, pod, pods.overlay, itself=True)
        for source, target in (("printer", "overlay"), ("overlay", "printer")):
            trace = partial(site.ko, "trace", f"{NAMESPACE}/{source}", f"{NAMESPACE}/{target}:{PORT}")
            site.says(trace, f"desired: allowed, reaches {target}.", "agree: yes")
        for other in (OFFICE_HOST, SHOP_HOST, pods.till):
            site.reaches(pods.printer, other)
            site.reaches(other, pods.printer)
    site.is_kept_from(pods.printer, pods.overlay)
    sees(site, pods.printer, pods.overlay, itself=False)
    site.reaches(pods.printer, SHOP_HOST)


@pytest.mark.parametrize("overlay_only", [False, True])
def test_overlay_only_routing_leaves_two_vlans_to_their_gateway(site: Site, pods: Pods, overlay_only: bool) -> None:
    """The external gateway stops forwarding for a while: that shows who depends on it."""
    with interconnected(site, [OFFICE, SHOP], overlay_only=overlay_only), ExitStack() as undo:
        for pod in (pods.printer, pods.till):
            sees(site, pods.overlay, pod, itself=True)
            sees(site, pod, pods.overlay, itself=True)
        sees(site, pods.till, pods.printer, itself=True)
        site.run(
            "router", "nft", "table inet e2e { chain stop { type filter hook forward priority 0; iifname vlan10 oifname vlan20 drop; }; }"
        )
        undo.callback(site.run, "router", "nft", "delete table inet e2e")
        (site.is_kept_from if overlay_only else site.reaches)(pods.printer, pods.till)
        site.reaches(pods.printer, pods.overlay)


def test_a_logical_gateway(site: Site, pods: Pods) -> None:
    site.create(subnet_spec("e2e-routed", "172.28.99.0/24", vlan=SHOP, logicalGateway=True, excludeIps=["172.28.99.253"]))
    routed = site.start(web("routed", "e2e-routed"))
    sees(site, routed, pods.overlay, itself=True)
    sees(site, pods.overlay, routed, itself=True)
    with site.host_has(SHOP_HOST, "172.28.99.253/24"):
        assert site.cluster.source(SHOP_HOST, routed.addresses["4"]) == "172.28.99.253"


# Nodes and their NICs


@pytest.fixture
def spare_nics(site: Site) -> None:
    """Two of the nodes get one more wire to the switch."""
    for node, nic in SPARE_NICS.items():
        port = f"{node}-spare"
        network.plug(site.cluster.plan, port, node, nic)
        site.cleanup.callback(site.run, "switch", "ip", "link", "del", port)
        site.run("switch", "ovs-vsctl", "add-port", datacentre.BRIDGE, port)
        site.cleanup.callback(site.run, "switch", "ovs-vsctl", "del-port", port)
        site.cleanup.callback(has_no_bridge, site, node)


def has_no_bridge(site: Site, node: str) -> None:
    site.until(partial(site.cluster.on, node, "ls", "/sys/class/net"), lambda devices: f"br-{SPARE}" not in devices, "end of the bridge")


def spare_network(site: Site, **spec: object) -> None:
    site.create(custom("ProviderNetwork", SPARE, defaultInterface="eth3", **spec))
    site.create(custom("Vlan", LOBBY, provider=SPARE), site.subnet(LOBBY, LOBBY_HOST))


@pytest.mark.usefixtures("spare_nics")
def test_a_nic_that_some_nodes_lack(site: Site) -> None:
    """One of them has it under another name, and the other is then excluded."""
    spare_network(site)
    for node in ("node1", "node2"):
        site.says(
            partial(site.condition, SPARE, node), "False: the node has no NIC eth3; NICs that are not in an Open vSwitch bridge: eth0"
        )
    site.reaches(LOBBY_HOST, site.start(web("usual", LOBBY, "node3")))
    site.create(web("custom", LOBBY, "node2"))
    site.warns("custom", "node node2 is not yet: the node has no NIC eth3")

    site.patch("pn", SPARE, customInterfaces=[{"interface": "eth4", "nodes": ["node2"]}], excludeNodes=["node1"])
    site.has_nodes(SPARE, "node2", "node3")
    site.reaches(LOBBY_HOST, site.cluster.pod(NAMESPACE, "custom"))
    assert site.labels(SPARE, "node2") == {"ready": "true", "interface": "eth4", "mtu": "1500"}
    assert site.labels(SPARE, "node1") == {"exclude": "true"}
    site.create(web("excluded", LOBBY, "node1"))
    site.warns("excluded", "node node1 is not: choose another node")


@pytest.mark.usefixtures("spare_nics")
def test_a_node_joins_and_leaves_by_its_label(site: Site) -> None:
    spare_network(site, nodeSelector={"matchLabels": {"e2e-wired": "true"}})
    site.create(web("selected", LOBBY, "node3"))
    site.warns("selected", "node node3 is not: choose another node")
    site.cleanup.callback(site.cluster.kubectl, "label", "node", "node3", "e2e-wired-")
    site.cluster.kubectl("label", "node", "node3", "e2e-wired=true")
    site.has_nodes(SPARE, "node3")
    site.reaches(LOBBY_HOST, site.cluster.pod(NAMESPACE, "selected"))
    site.cluster.kubectl("label", "node", "node3", "e2e-wired-")
    has_no_bridge(site, "node3")
    site.warns("selected", "the pod is cut off from the physical network")


@pytest.mark.usefixtures("spare_nics")
def test_annotations_of_nodes_name_a_nic_and_exclude(site: Site) -> None:
    prefix = f"{SPARE}.provider-network.kubernetes.io/"
    for node, key, value in (("node1", "exclude", "true"), ("node2", "interface", "eth4")):
        site.cleanup.callback(site.cluster.kubectl, "annotate", "node", node, f"{prefix}{key}-")
        site.cluster.kubectl("annotate", "node", node, f"{prefix}{key}={value}")
    spare_network(site)
    site.has_nodes(SPARE, "node2", "node3")
    site.reaches(LOBBY_HOST, site.start(web("annotated", LOBBY, "node2")))
    site.create(web("left-out", LOBBY, "node1"))
    site.warns("left-out", "node node1 is not: choose another node")


@pytest.mark.usefixtures("spare_nics")
def test_exchanged_names(site: Site) -> None:
    """The node's address stays on the device called eth3, whichever that is."""
    cluster, [address, *_] = site.cluster, site.addresses(LOBBY_HOST, 240)
    cluster.on("node3", "sh", "-ec", f"ip link set eth3 up; ip address add {address}/24 dev eth3")
    spare_network(site, nodeSelector=only("node3"), exchangeLinkName=True)
    pod = site.start(web("exchanged", LOBBY, "node3"))
    for exchanged, bridge, nic in ((True, "eth3", f"br-{SPARE}"), (False, f"br-{SPARE}", "eth3"), (True, "eth3", f"br-{SPARE}")):
        site.patch("pn", SPARE, exchangeLinkName=exchanged)
        site.says(partial(site.ko, "vsctl", "node3", "list-ports", bridge), f"{nic}\n", "patch-localnet")
        site.says(partial(cluster.on, "node3", "ip", "address", "show", bridge), f"{address}/24")
        site.reaches(LOBBY_HOST, pod)
        cluster.pings(LOBBY_HOST, address)
    site.patch("pn", SPARE, nodeSelector=only("none"))
    has_no_bridge(site, "node3")
    site.says(partial(cluster.on, "node3", "ip", "-d", "address", "show", "eth3"), f"{address}/24", "veth")
    cluster.settle()
    cluster.pings(LOBBY_HOST, address)


def test_a_connection_to_the_api_server_survives_takeover_and_return(site: Site) -> None:
    cluster = site.cluster
    before = addresses_of_device(cluster, "node3", "eth0")
    client = Stream(cluster.on_argv("node3", "python3", "-c", ASK_API_SERVER, cluster.node_address("node1", "4")))
    site.cleanup.callback(client.end)

    def ask() -> str:
        print("ask", file=client.process.stdin, flush=True)
        return client.next_line()

    assert ask() == "ok\n"
    site.create(custom("ProviderNetwork", MAIN, defaultInterface="eth0", nodeSelector=only("node3")))
    site.has_nodes(MAIN, "node3")
    assert addresses_of_device(cluster, "node3", f"br-{MAIN}") == before and ask() == "ok\n"
    cluster.delete("provider-network", MAIN)
    cluster.eventually(lambda: addresses_of_device(cluster, "node3", "eth0") == before, "the NIC's addresses", SECONDS)
    assert ask() == "ok\n"


def test_a_takeover_that_cuts_the_node_off_is_rolled_back(site: Site) -> None:
    """The node's firewall does not know the bridge. With ``exchangeLinkName`` it need not."""
    cluster = site.cluster
    before = addresses_of_device(cluster, "node3", "eth0")
    cluster.on("node3", "nft", f'table inet e2e {{ chain wall {{ type filter hook input priority 0; iifname "br-{MAIN}" drop; }}; }}')
    site.cleanup.callback(cluster.on, "node3", "nft", "delete table inet e2e")
    site.create(custom("ProviderNetwork", MAIN, defaultInterface="eth0", nodeSelector=only("node3")))
    site.says(partial(site.condition, MAIN, "node3"), "False: ", "the API server", "the NIC has its addresses again")
    assert addresses_of_device(cluster, "node3", "eth0") == before
    site.patch("pn", MAIN, exchangeLinkName=True)
    site.has_nodes(MAIN, "node3")
    cluster.delete("provider-network", MAIN)
    site.says(partial(cluster.on, "node3", "ip", "-d", "address", "show", "eth0"), *before, "veth")


# Bad input


@pytest.mark.usefixtures("spare_nics")
def test_a_nic_of_another_bridge(site: Site) -> None:
    site.cluster.on("node3", "sh", "-ec", "ip link add theirs type bridge; ip link set eth3 master theirs")
    site.cleanup.callback(site.cluster.on, "node3", "ip", "link", "del", "theirs")
    site.ko(
        "vsctl", "node2", "add-br", "theirs", "--", "set", "Bridge", "theirs", "datapath_type=netdev", "--", "add-port", "theirs", "eth4"
    )
    site.cleanup.callback(site.ko, "vsctl", "node2", "del-br", "theirs")
    nics = [{"interface": "eth2", "nodes": ["node1"]}, {"interface": "eth4", "nodes": ["node2"]}]
    site.create(custom("ProviderNetwork", SPARE, defaultInterface="eth3", customInterfaces=nics))
    site.says(partial(site.condition, SPARE, "node1"), f"False: eth2 leads to the network {NETWORK} already")
    site.says(partial(site.condition, SPARE, "node2"), "False: eth4 is a port of the Open vSwitch bridge theirs")
    site.says(partial(site.condition, SPARE, "node3"), "False: eth3 is a member of theirs")


def test_a_vlan_twice(site: Site, pods: Pods) -> None:
    site.create(custom("Vlan", "e2e-again", id=10, provider=NETWORK))
    site.warns("e2e-again", f"spec.id: 10 of ProviderNetwork {NETWORK} is Vlan {OFFICE} already", namespace="default")
    site.reaches(OFFICE_HOST, pods.desk)


@pytest.mark.parametrize("block", ["172.31.0.0/24", "172.30.0.0/24"], ids=["of the nodes", "of the tunnels"])
def test_a_subnet_over_a_network_of_the_nodes(site: Site, pods: Pods, block: str) -> None:
    """The second Subnet comes later: when a node has its route, it has seen the first."""
    site.create(subnet_spec("e2e-over", block), subnet_spec("e2e-later", "10.229.0.0/24"))
    site.warns("e2e-over", f"spec.cidrBlock: {block} holds", "the address of a node", namespace="default")
    for node in site.cluster.plan.nodes:
        routes = site.says(partial(site.cluster.on, node, "ip", "route"), "10.229.0.0/24")
        assert f"{block} dev " in routes and f"{block} via" not in routes
    site.reaches(site.cluster.pod("default", "a2"), pods.overlay)


def test_a_gateway_that_nobody_answers_for(site: Site) -> None:
    site.create(subnet_spec("e2e-lonely", "172.28.98.0/24", vlan=SHOP), web("lonely", "e2e-lonely"))
    site.warns("lonely", "the gateway 172.28.98.1 of Subnet e2e-lonely does not answer on the VLAN", "spec.disableGatewayCheck")
    site.patch("subnet", "e2e-lonely", disableGatewayCheck=True)
    site.says(lambda: site.cluster.get("pod", "lonely", NAMESPACE)["status"]["phase"], "Running")
