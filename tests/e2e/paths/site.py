"""A ``Network`` on the cluster: creates its objects and VLANs, starts the servers, and removes it all."""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import chain
from pathlib import Path
from typing import TypeVar

from ovnloom.sandbox import datacentre
from ovnloom.sandbox import network as wires
from ovnloom.sandbox.command import CommandFailed, run
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, VLANS, in_vlan, in_vlan6
from ovnloom.sandbox.ready import TooLate
from ovnloom.sdk.names import CONFIGURED_BY
from tests.e2e.cluster import SYSTEM, Cluster, Json, pod_of
from tests.e2e.interfaces import hot_plug
from tests.e2e.neighbor import data_centre_router
from tests.e2e.paths.network import (
    CLOSED_PORT,
    DEFAULT_VPC,
    FAR_VLAN,
    NAMESPACE,
    NOTE,
    OVERLAY,
    PORT,
    PROVIDER_NETWORK,
    Addresses,
    Network,
    Pod,
    Server,
)
from tests.e2e.paths.probes import DATA_CENTRE, End, Probes
from tests.e2e.paths.table import BY_NODE, Host, Place, Policy, WayIn, WayOut
from tests.functional.speaker.routers import Bird

WITHOUT_READY = ("Namespace", "NetworkAttachmentDefinition", "Vlan", "Service")
# Linux's defaults, in seconds. IPv6 also forgets a path MTU together with the neighbour entry of its gateway.
PATH_MTU_LIFETIMES = {"net/ipv[46]/route/mtu_expires": 600, "net/ipv6/neigh/*/gc_stale_time": 60}
# The router redirects a VLAN's hosts to the gateways of routed addresses. That cuts the lifetime of a path MTU to five minutes.
ACCEPT_REDIRECTS = "net/ipv[46]/conf/*/accept_redirects"
UNUSED = 250  # the number of an address that nothing on a VLAN has
Item = TypeVar("Item")


def family_of(address: str) -> str:
    return "6" if ":" in address else "4"


def all_at_once(write: Callable[[Item], object], items: Iterable[Item]) -> None:
    """Calls *write* for *items* in any order. One after the other, each would cost every node a recomputation."""
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(write, items))


class Site:
    def __init__(self, cluster: Cluster, network: Network, servers: Sequence[Server]) -> None:
        self.cluster, self.network, self.servers = cluster, network, [*servers, *network.translated_clients]
        self.userspace = network.hosts[Host.GATEWAY] in cluster.plan.containers
        self.with_policies = False
        self.vlans = sorted({FAR_VLAN, *(subnet.vlan for subnet in network.subnets.values() if subnet.vlan)})
        self._macs: dict[str, str] = {}
        self._join: dict[str, list[str]] = {}
        self._warnings: dict[str, str] = {}
        self.probes: Probes
        self._router: Bird

    # who takes part

    def pod(self, pod: Pod, *, bound: bool = False) -> End:
        return End(pod.name, pod.node, self._macs[pod.name], pod.addresses, bound)

    def server(self, server: Server) -> End:
        return self.pod(server.pod, bound=True)

    def node(self, name: str) -> End:
        addresses = {family: self.cluster.node_address(name, family) for family in self.cluster.families}
        return End(name, name, "/proc/self/ns/net", addresses)

    def node_addresses(self, name: str) -> set[str]:
        return {*self.node(name).addresses.values(), *self._join[name]}

    def host(self, vlan: int) -> End:
        return End(f"vlan{vlan}", DATA_CENTRE, self.space(f"vlan{vlan}"), self.network.vlan_block("", vlan).at(OUTSIDE))

    @property
    def routed_host(self) -> End:
        addresses = dict(zip("46", self.cluster.plan.management(OUTSIDE), strict=True))
        return End("out", DATA_CENTRE, self.space("out"), {family: addresses[family] for family in self.cluster.families})

    def space(self, name: str) -> str:
        return f"/run/netns/{self.cluster.plan.space(name)}"

    def other_node(self, server: Server) -> str:
        """With three nodes it is neither the Pod's nor the gateway."""
        return next(node for node in self.network.nodes if node != server.pod.node)

    def translated_client(self, server: Server) -> Server:
        return next(client for client in self.network.translated_clients if client.vpc is not server.vpc)

    def front_node(self, server: Server) -> str:
        return self.other_node(server) if server.target.way_in == WayIn.NODE_PORT else server.pod.node

    # its life

    @contextmanager
    def running(self) -> Iterator[Site]:
        cluster, network, gateway = self.cluster, self.network, self.network.hosts[Host.GATEWAY]
        with ExitStack() as undo:
            undo.enter_context(cluster.not_on_machines("kube-ovn-fqdn", "kube-ovn-pinger"))
            for vlan in set(self.vlans) - set(VLANS.values()):
                if Path(self.space(f"vlan{vlan}")).exists():  # of a run that was killed
                    self._remove_vlan(vlan)
                undo.callback(self._remove_vlan, vlan)
                self._add_vlan(vlan)
            for family, via in self.node(network.hosts[Host.WORKER]).addresses.items():
                wires.ip(cluster.plan.space("out"), f"route replace {OVERLAY[family]} via {via}")
                undo.callback(wires.ip, cluster.plan.space("out"), f"route del {OVERLAY[family]}")
            undo.callback(cluster.kubectl, "label", "node", gateway, f"{NOTE}external-gw-")
            cluster.kubectl("label", "node", gateway, f"{NOTE}external-gw=true")
            self._router = undo.enter_context(data_centre_router(cluster, network.nodes[:1]))
            undo.callback(self._remove_objects, len(cluster.api.created))
            with cluster.cpu_priority_for_pods():  # until Pods start, which is the kubelet's work
                cluster.create(*network.base)
                external = {key: network.default_vpc.spec[key] for key in ("enableExternal", "extraExternalSubnets")}
                self.update("vpc", DEFAULT_VPC, spec=external)
                self.wait_until_ready(network.base)
            at_once = 6 if cluster.plan.machines else len(network.pods)  # with more, no start finishes in time on an emulated core
            for first in range(0, len(network.pods), at_once):
                pods = network.pods[first : first + at_once]
                self.create_at_once(pods)
                self.wait_until_ready(pods, seconds=400)
            self._finish_pods()
            self.probes = Probes(cluster)
            undo.callback(self.probes.close)
            self._serve()  # before health checks begin: a backend that has failed them needs a minute to come back
            self.create_at_once(network.rules)
            self.wait_until_ready(network.rules)
            self._keep_path_mtus(undo)
            self.read_fronts()
            self._read_annotated_addresses()
            undo.enter_context(cluster.cpu_priority_for_pods())
            yield self

    @contextmanager
    def unknown_host(self) -> Iterator[End]:
        """Serves at new addresses on the external VLAN, which no router has resolved and no flow cache holds."""
        external = self.network.external
        host = self.host(external.vlan)._replace(addresses=external.at(UNUSED))
        space = self.cluster.plan.space(host.name)
        lines = wires.address_lines(self.cluster.plan, "eth0", in_vlan(external.vlan, UNUSED), in_vlan6(external.vlan, UNUSED))
        wires.ip(space, *lines)
        try:
            self.probes.serve([(host, PORT)])
            yield host
        finally:
            wires.ip(space, *(line.replace("addr add", "addr del").removesuffix(" nodad") for line in lines))

    def create_at_once(self, objects: Sequence[Json]) -> None:
        all_at_once(self.cluster.create, objects)

    def settle(self) -> None:
        """Also waits until the router has exactly the routes that the controller has announced."""
        self.cluster.settle(NAMESPACE)
        announced = {block for route in self.cluster.all("bgp-routes") for block in route["spec"]["prefixes"].split(",")}
        self._router.until(lambda routes: routes.keys() == announced, f"routes to {sorted(announced)}")

    def leaks(self) -> list[str]:
        """Returns the inner addresses that hosts on the external VLANs have heard since the last call."""
        overlay = [subnet for subnet in self.network.subnets.values() if not subnet.vlan and not subnet.announced]
        inner = tuple(chain.from_iterable(subnet.prefixes.values() for subnet in overlay))
        return sorted(source for source in self.probes.heard() if source.startswith(inner))

    def add_policies(self) -> None:
        self.cluster.create(*self.network.policies())
        all_at_once(self._join_security_group, self.network.with_policy(Policy.SECURITY_GROUP))
        self.set_acls(self.network.subnet_acls())
        self.with_policies = True

    def _join_security_group(self, server: Server) -> None:
        self.update("pod", server.pod.name, NAMESPACE, notes={f"{server.provider}.kubernetes.io/security_groups": "paths"})

    def set_acls(self, acls: dict[str, list[Json]]) -> None:
        all_at_once(lambda subnet: self.update("subnet", subnet, spec={"acls": acls[subnet]}), acls)

    def update(self, kind: str, name: str, namespace: str = "", *, spec: Json | None = None, notes: Json | None = None) -> None:
        patch = {"spec": spec} if spec else {"metadata": {"annotations": notes}}
        self.cluster.api.request("PATCH", self.cluster.api.resource(kind).path(namespace, name), patch)

    def path(self, obj: Json) -> str:
        meta = obj["metadata"]
        return self.cluster.api.resource(f"{obj['apiVersion']} {obj['kind']}").path(meta.get("namespace", ""), meta["name"])

    def ready(self, obj: Json) -> Json:
        """Its condition Ready, if that is about the present ``spec``."""
        stored = self.cluster.api.request("GET", self.path(obj))
        generation, status = stored["metadata"].get("generation"), stored.get("status", {})
        if obj["kind"] == "ProviderNetwork":
            return {"status": str(status.get("ready")), "message": status}
        conditions = (each for each in status.get("conditions") or () if each.get("observedGeneration", generation) == generation)
        return next((each for each in conditions if each["type"] == "Ready"), {})

    def warnings(self, server: Server) -> str:
        """What the rules of its way in and its Subnet say, in conditions and Events."""
        if server.name not in self._warnings:
            said = [self.ready(rule) for rule in self.network.way_in(server, server)]
            for name in (server.name, server.subnet.name):
                said += self.cluster.api.request("GET", f"/api/v1/events?fieldSelector=involvedObject.name={name}")["items"]
            self._warnings[server.name] = "\n".join(each.get("message", "") for each in said)
        return self._warnings[server.name]

    def snat_warnings(self, client: Server) -> str:
        """What the OvnSnatRule or OvnFip by which it leaves says."""
        key = f"snat/{client.name}"
        if key not in self._warnings:
            lists = (self.cluster.api.request("GET", f"/apis/kubeovn.io/v1/{resource}") for resource in ("ovn-snat-rules", "ovn-fips"))
            statuses = [rule.get("status", {}) for rules in lists for rule in rules["items"]]
            own = (status for status in statuses if {status.get("v4Eip"), status.get("v6Eip")} & set(client.outside.values()))
            self._warnings[key] = "\n".join(condition["message"] for status in own for condition in status["conditions"])
        return self._warnings[key]

    def wait_until_ready(self, objects: Iterable[Json], seconds: float = 120) -> None:
        waiting = [obj for obj in objects if obj["kind"] not in WITHOUT_READY]

        def none_waits() -> bool:
            while waiting and self.ready(waiting[-1]).get("status") == "True":
                waiting.pop()
            return not waiting

        try:
            self.cluster.eventually(none_waits, "all objects Ready", seconds)
        except TooLate:
            conditions = {f"{obj['kind']} {obj['metadata']['name']}": self.ready(obj) for obj in waiting}
            unready = [f"{name}: {condition.get('message')}" for name, condition in conditions.items() if condition.get("status") != "True"]
            raise AssertionError("\n".join(["not Ready:", *unready])) from None

    def _add_vlan(self, vlan: int) -> None:
        plan, host, router_port = self.cluster.plan, f"vlan{vlan}", datacentre.router_port(vlan)
        wires.make_space(plan.space(host))
        datacentre.connect(plan, host, host, "eth0", vlan, OUTSIDE)
        datacentre.connect(plan, router_port, "router", host, vlan, GATEWAY)
        wires.ip(plan.space(host), *wires.route_lines(plan, in_vlan(vlan, GATEWAY), in_vlan6(vlan, GATEWAY)))
        ports = [word for port in (host, router_port) for word in ("--", "add-port", datacentre.BRIDGE, port, f"tag={vlan}")]
        run(datacentre.on_host(plan, "switch", "ovs-vsctl", *ports))

    def _remove_vlan(self, vlan: int) -> None:
        plan = self.cluster.plan
        for port in (f"vlan{vlan}", datacentre.router_port(vlan)):
            run(datacentre.on_host(plan, "switch", "sh", "-c", f"ovs-vsctl --if-exists del-port {port}; ip link del {port} || true"))
        subprocess.run(["ip", "netns", "del", plan.space(f"vlan{vlan}")], check=False)

    def _finish_pods(self) -> None:
        """Does what Multus would do, and reads what the cluster has chosen."""
        cluster = self.cluster
        pods = {obj["metadata"]["name"]: pod_of(obj) for obj in cluster.all("pod", NAMESPACE)}
        self._macs = {name: pod.mac for name, pod in pods.items()}
        self._join = {
            node["metadata"]["name"]: node["metadata"]["annotations"][f"{NOTE}ip_address"].split(",") for node in cluster.all("node")
        }

        def plug_second(server: Server) -> None:
            hot_plug(cluster, pods[server.pod.name], "net1", server.subnet.name)

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(plug_second, {each.pod.name: each for each in self.servers if each.target.place == Place.SECOND}.values()))

    def read_fronts(self) -> None:
        """The addresses of ways in that the cluster chooses."""
        for server in self.network.servers:
            if server.target.way_in in BY_NODE:
                server.front = self.node(self.front_node(server)).addresses
            elif server.target.way_in == WayIn.CLUSTER_IP:
                server.front = by_family_of(self.cluster.get("service", server.name, NAMESPACE)["spec"]["clusterIPs"])

    def _read_annotated_addresses(self) -> None:
        """An annotation names one address. Its OvnEip has one of the other family too."""
        eips = [[address for key in ("v4Ip", "v6Ip") if (address := eip["status"].get(key))] for eip in self.cluster.all("ovn-eips")]
        for server in self.servers:
            if server.target.way_out in (WayOut.EIP, WayOut.SNAT):
                server.outside = by_family_of(next(eip for eip in eips if set(server.outside.values()) <= set(eip)))

    def _keep_path_mtus(self, undo: ExitStack) -> None:
        """Makes path MTUs outlast the tests. When one expires, its rediscovery costs a datagram, on any network."""
        vlan_hosts = [self.host(vlan) for vlan in self.vlans]
        undo.callback(self.probes.set_sysctls, vlan_hosts, {ACCEPT_REDIRECTS: 1})
        self.probes.set_sysctls(vlan_hosts, {ACCEPT_REDIRECTS: 0})
        hosts = [*map(self.node, self.network.nodes), *vlan_hosts, self.routed_host]
        undo.callback(self.probes.set_sysctls, hosts, PATH_MTU_LIFETIMES)
        manifests = self.cluster.all("pod", NAMESPACE)
        manifests += [pod for pod in self.cluster.all("pod", SYSTEM) if CONFIGURED_BY in pod["metadata"].get("annotations", {})]  # gateways
        pods = [End(pod.name, pod.node, pod.mac, pod.addresses) for pod in map(pod_of, manifests)]
        self.probes.set_sysctls([*hosts, *pods], dict.fromkeys(PATH_MTU_LIFETIMES, 3600))

    def _serve(self) -> None:
        ports = [(self.host(vlan), port) for vlan in self.vlans for port in (0, PORT)]
        for server in self.servers:
            ends = [self.server(server)]
            if server.target.way_in == WayIn.VIP:
                ends.append(ends[0]._replace(addresses=server.front))
                self.probes.claim(ends[1], "net1" if server.target.place == Place.SECOND else "eth0")
            ports += [(end, port) for end in ends for port in (0, PORT, server.port)]
            ports.append((ends[0]._replace(name=f"{server.pod.name}:{CLOSED_PORT}"), CLOSED_PORT))
        self.probes.serve(ports)
        self.probes.listen([self.host(vlan).space for vlan in (self.network.external.vlan, self.network.second_external.vlan, FAR_VLAN)])

    def _remove_objects(self, first: int) -> None:
        """Deletes them without waiting: these tests run last, and the next ones begin with ``wait_for_removal``."""
        paths, self.cluster.api.created[first:] = self.cluster.api.created[first:], []
        self.update("vpc", DEFAULT_VPC, spec={"enableExternal": None, "extraExternalSubnets": None})
        all_at_once(self._delete, (path for path in reversed(paths) if f"/namespaces/{NAMESPACE}/" not in path))

    def _delete(self, path: str) -> None:
        try:
            self.cluster.api.request("DELETE", path, {"propagationPolicy": "Background"})
        except CommandFailed as failed:
            assert failed.code == 404, failed


def wait_for_removal(cluster: Cluster) -> None:
    """Waits until the objects of a former site are gone. Its ProviderNetwork outlasts the others."""
    for kind, name in (("namespace", NAMESPACE), ("provider-network", PROVIDER_NETWORK)):
        cluster.delete(kind, name)


def by_family_of(addresses: Iterable[str]) -> Addresses:
    return {family_of(address): address for address in addresses}
