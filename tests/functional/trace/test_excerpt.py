"""A trace of an excerpt says what one of the whole cluster says, and reads little. Each Pod here has a Namespace of its own."""

from __future__ import annotations

import json
import time
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

import pytest

from ovnloom.cli.live import Live
from ovnloom.cli.trace import command, excerpt, live, report
from ovnloom.cli.trace.comparison import Tracer
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.live import Database
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.northbound import Northbound
from ovnloom.cli.trace.question import Resolver
from ovnloom.cli.trace.relay import Conditions
from ovnloom.cli.trace.southbound import SouthboundExcerpt
from ovnloom.core.base.errors import Invalid
from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.core.ovn.session import Session
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.sdk.simulation.api import serving
from ovnloom.sdk.simulation.dry_run import DryRun
from ovnloom.sdk.testing import pod
from tests.functional.ovn.test_tls import _certificates
from tests.functional.ovn_server import DATABASES, Ovn
from tests.functional.ports import free_port
from tests.functional.service.bridge import Bridge
from tests.functional.trace.whole import with_whole_southbound
from tests.plugins.acl.words import network_policy
from tests.plugins.egressgateway import objects as egress
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.underlay.objects import manifest
from tests.plugins.vpc.objects import gateway, physical

pytestmark = pytest.mark.ovn
CONFIG = Config(cluster=ClusterConfig(tenants="trusting"))
FAR = "203.0.113.9"
Json = dict[str, Any]


def tenant(name: str, subnet: str, address: str, node: str = "n1", host_port: int = 0) -> list[Json]:
    """Returns the Namespace *name* with its Pod ``app``."""
    made = pod("app", name, node, labels={"app": name}, annotations={LOGICAL_SWITCH: subnet, IP_ADDRESS: address})
    made["spec"] = {"nodeName": node, "containers": [{"ports": [{"containerPort": 8080, "hostPort": host_port}]}]}
    return [egress.namespace(name), made]


def exposed(namespace: str, number: int, *addresses: str) -> list[Json]:
    ports = [{"port": 80, "protocol": "TCP", "nodePort": 30000 + number}]
    made = service("app", namespace, type="NodePort", clusterIP=f"10.96.0.{number}", ports=ports)
    return [made, piece(*map(endpoint, addresses), of="app", namespace=namespace)]


def only_from(namespace: str, client: str) -> Json:
    peer = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": client}}}
    return network_policy("guard", namespace, podSelector={}, ingress=[{"from": [peer]}])


def bystanders(numbers: range) -> list[Json]:
    objects = []
    for number in numbers:
        name, address = f"idle-{number}", f"10.16.1.{number}"
        objects += [*tenant(name, "ovn-default", address), *exposed(name, 100 + number, address)]
    return objects


def network() -> list[Json]:
    outwards = {"cidr": "0.0.0.0/0", "nextHopIP": "10.5.204.254"}
    by_a_pod = {"cidr": "198.51.100.0/24", "nextHopIP": "10.80.0.20"}
    return [
        *(gateway(number) for number in (1, 2, 3)),
        egress.controller(),
        *map(egress.namespace, (egress.TEAM, "default", "kube-system")),
        *physical(gateway="10.5.204.254"),
        *physical("office", "10.7.0.0/24", tag=7, u2oInterconnection=True),
        manifest("Subnet", "dual", cidrBlock="10.60.0.0/24,fd60::/64"),
        manifest("Subnet", "leaving", cidrBlock="10.62.0.0/24"),
        manifest("Vpc", "red", enableExternal=True, staticRoutes=[outwards, by_a_pod]),
        manifest("Subnet", "inner", vpc="red", cidrBlock="10.80.0.0/24"),
        manifest("Vpc", "green"),
        manifest("Subnet", "twin", vpc="green", cidrBlock="10.80.0.0/24"),
    ]


def tenants() -> list[Json]:
    return [
        *tenant("web", "ovn-default", "10.16.0.10"),
        *tenant("db", "ovn-default", "10.16.0.11", "n2"),
        *tenant("ingress", "ovn-default", "10.16.0.12", host_port=81),
        *tenant("six", "dual", "10.60.0.10,fd60::10"),
        *tenant("seven", "dual", "10.60.0.11,fd60::11", "n2"),
        *tenant("out", "leaving", "10.62.0.10"),
        *tenant("desk", "office", "10.7.0.10", "n2"),
        *tenant("floating", "inner", "10.80.0.10"),
        *tenant("plain", "inner", "10.80.0.11"),
        *tenant("guarded", "inner", "10.80.0.12"),
        *tenant("router", "inner", "10.80.0.20"),
        *tenant("twin", "twin", "10.80.0.11"),
        only_from("db", "web"),
        only_from("seven", "six"),
        only_from("guarded", "plain"),
        *exposed("default", 1, "192.0.2.1"),
        *exposed("db", 11, "10.16.0.11"),
        egress.namespace("front"),
        *exposed("front", 12, "10.16.0.10", "10.16.0.11"),  # its endpoints are in other Namespaces
        egress.namespace("empty"),
        *exposed("empty", 13),
        manifest("OvnEip", "one", v4Ip="10.5.204.10"),
        manifest("OvnFip", "one", ovnEip="one", ipName="app.floating"),
        manifest("OvnEip", "all", v4Ip="10.5.204.11"),
        manifest("OvnSnatRule", "all", ovnEip="all", vpcSubnet="inner"),
        manifest("OvnEip", "idle", v4Ip="10.5.204.12"),
        egress.gateway(
            vpc="ovn-cluster", internalSubnet="ovn-default", externalSubnet="external", policies=[{"snat": True, "subnets": ["leaving"]}]
        ),
    ]


@dataclass
class Read:
    """What one trace has read: the Namespaces of its excerpt, and how many objects and logical flows. *whole*: no excerpt was enough."""

    namespaces: set[str] = field(default_factory=set)
    objects: int = 0
    flows: int = 0
    runs_of_ovn_trace: int = 0
    whole: bool = False


class Rig:
    """Runs the command's own code. Where that reads the whole cluster, it gets the rows that the test's controller has rendered."""

    def __init__(self, bridge: Bridge, kubeconfig: str, patch: pytest.MonkeyPatch) -> None:
        self.bridge, self.read = bridge, Read()
        ovn = bridge.ovn
        self.southbound = Database(ovn.remote("sb"), before=tuple(ovn.words()), folder=str(ovn.home))
        self._live = Live(ovn.remote("nb"), ovn.remote("sb"), kubeconfig)
        patch.setattr(excerpt, "SMALL", 0)
        patch.setattr(Live, "settings", lambda _: CONFIG)
        patch.setattr(command, "Database", lambda *_: self.southbound)
        patch.setattr(command, "make_tracer", self._read_whole)
        patch.setattr(Client, "request", with_node_selector(Client.request))
        self._count(patch)

    def _count(self, patch: pytest.MonkeyPatch) -> None:
        load_excerpt, conditions, run = DryRun.load_excerpt, SouthboundExcerpt._conditions, Database.run

        def counted_objects(dry_run: DryRun, objects: Mapping[str, Any]) -> None:
            self.read.namespaces = {one.metadata.namespace for one in objects["pods"]}
            self.read.objects = sum(len(found) for resource, found in objects.items() if resource != "namespaces")
            load_excerpt(dry_run, objects)

        def counted_flows(southbound: SouthboundExcerpt) -> Conditions:
            self.read.flows = len(conditions(southbound)["Logical_Flow"])
            return conditions(southbound)

        async def counted_runs(database: Database, program: str, *arguments: str) -> str:
            self.read.runs_of_ovn_trace += program == "ovn-trace"
            self.read.whole |= database.remote == self.southbound.remote
            return await run(database, program, *arguments)

        patch.setattr(DryRun, "load_excerpt", counted_objects)
        patch.setattr(SouthboundExcerpt, "_conditions", counted_flows)
        patch.setattr(Database, "run", counted_runs)

    def whole(self) -> Tracer:
        world = self.bridge.world
        rows, macs = command.snapshot(world.database.replica)
        network = LogicalNetwork(world.engine.store, macs)
        resolver = Resolver(network, world.caches, CONFIG, world.engine.rendering.view())
        return Tracer(network, resolver, self.southbound, command.causes(network, rows), partial(command.hop, world))

    async def _read_whole(self, live: Live) -> Tracer:
        self.read.whole = True
        return self.whole()

    async def trace(self, question: str) -> Json:
        """Returns the answer, which has to be that of the whole cluster."""
        asked = TraceRequest.of_line(question)
        try:
            expected = json.loads(report.json(await with_whole_southbound(self.whole(), asked)))
        except Invalid as invalid:
            expected = {"error": str(invalid)}
        self.read = Read()
        try:
            answer: Json = json.loads(report.json(await command.comparison(self._live, asked, None)))
        except Invalid as invalid:
            answer = {"error": str(invalid)}
        assert answer == expected, question
        return answer


def with_node_selector(request: Any) -> Any:
    """Wraps ``Client.request``, because the API server of a ``FakeCluster`` serves no selectors."""

    async def selecting(client: Client, method: str, path: str, params: Mapping[str, str] | None = None) -> bytes:
        body: bytes = await request(client, method, path)
        if node := (params or {}).get("fieldSelector", "").removeprefix("spec.nodeName="):
            return json.dumps({"items": [one for one in json.loads(body)["items"] if one["spec"]["nodeName"] == node]}).encode()
        return body

    return selecting


@pytest.fixture
async def rig(ovn: Ovn, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Rig]:
    ovn.northd()
    session = Session("OVN_Northbound", ovn.remote("nb"))
    await session.start()
    bridge = Bridge(ovn, session, *load(CONTROLLER, CONFIG).plugins)
    await bridge.apply(*network())
    await bridge.apply(*tenants(), *bystanders(range(1, 31)))
    egress.start(bridge.world, "replica", "n3")
    await bridge.apply()
    learned = ("logical_port=red-external", "ip=10.5.204.254", 'mac="0a:00:00:00:00:fe"', f"timestamp={time.time_ns() // 10**6}")
    ovn.sbctl("create", "MAC_Binding", *learned, "datapath=" + ovn.sbctl("get", "Datapath_Binding", "red", "_uuid").strip())
    with serving(bridge.world.caches) as kubeconfig:
        yield Rig(bridge, kubeconfig, monkeypatch)
    await session.stop()


BY_EXCERPT = {  # with the verdict, or a part of the error
    "web/app db/app:8080": "allowed",
    "ingress/app db/app:8080": "dropped",
    "ingress/app 10.16.0.11:8080": "dropped",
    "10.16.0.10 10.16.0.11:8080": "allowed",
    "six/app [fd60::11]:8080": "allowed",
    "web/app seven/app": "dropped",
    "web/app 10.16.0.1": "allowed",
    "web/app svc/db/app": "allowed",
    "web/app 10.96.0.11:80": "allowed",
    "web/app 10.96.0.13:80": "rejected",
    "ingress/app svc/front/app": "allowed",
    "node/n2 10.96.0.12:80": "allowed",
    "node/n1 10.96.0.11:81": "dropped",
    f"{FAR} node/n2:30012": "allowed",
    f"{FAR} node/n1:81": "allowed",
    "web/app node/n2:10250": "allowed",
    "out/app node/n1:10250": "allowed",  # rules that exist only while some Namespace has a policy
    "node/n1 out/app:8080": "allowed",
    f"web/app {FAR}:443": "allowed",
    f"out/app {FAR}:443": "allowed",
    "desk/app web/app:8080": "allowed",
    f"{FAR} 10.5.204.10:8080": "allowed",
    "plain/app 10.5.204.10:8080": "allowed",
    f"plain/app {FAR}:53 udp": "allowed",
    "plain/app 198.51.100.7:80": "unknown",
    "floating/app 10.80.0.12:8080": "dropped",
    "twin/app 10.80.0.1": "allowed",
    "web/app db/gone:80": "there is no such pod",
}
BY_WHOLE_CLUSTER = {
    "web/app 10.16.0.99:80": "nobody has the address",
    f"{FAR} 10.5.204.12:80": "nobody has the address",
    "10.80.0.11 web/app:80": "in networks apart",
}


async def test_the_answers_are_those_of_the_whole_cluster(rig: Rig) -> None:
    wrong = []
    for question, expected in (BY_EXCERPT | BY_WHOLE_CLUSTER).items():
        answer = await rig.trace(question)
        said = answer.get("error") or f"{answer['verdict']}: {answer['reason']}"
        if expected not in said or rig.read.whole != (question in BY_WHOLE_CLUSTER):
            wrong.append((question, said, rig.read))
    assert not wrong, "\n".join(map(str, wrong))


async def test_what_is_read_does_not_grow_with_the_cluster(rig: Rig) -> None:
    await rig.trace("six/app svc/db/app")
    before = replace(rig.read)
    assert before.namespaces == {"six", "db", "seven", egress.TEAM}  # the policy of seven makes the sender's switch track connections
    assert before.runs_of_ovn_trace == 1
    await rig.bridge.apply(*bystanders(range(31, 91)))
    await rig.trace("six/app svc/db/app")
    assert rig.read == before


async def test_what_the_controller_has_not_written_is_desired_all_the_same(rig: Rig) -> None:
    rig.bridge.world.apply(*tenant("new", "ovn-default", "10.16.0.50"), only_from("web", "nobody"))
    for question in ("db/app 10.16.0.50:80", "db/app new/app:80", "db/app web/app:80"):
        assert (await rig.trace(question))["agree"] is False, question


async def test_ovn_trace_follows_rows_to_where_nobody_expects_the_packet(rig: Rig) -> None:
    """Somebody gives an endpoint to a Service that should reject: in the sender's Subnet, then in another."""
    packet = rig.whole().desired(TraceRequest.of_line("web/app svc/empty/app")).packet
    for address, port in (("10.16.0.12", "app.ingress"), ("10.60.0.10", "app.six")):
        rig.bridge.ovn.nbctl("--wait=sb", "set", "Load_Balancer", "empty/app:tcp", f'vips={{"10.96.0.13:80"="{address}:8080"}}')
        southbound = SouthboundExcerpt(rig.southbound, datapaths=(), addresses="")
        assert (await live.ask(southbound, packet, "ovn-default")).port == port
        assert not southbound.is_whole


async def test_a_policy_that_was_left_out_is_named_if_its_row_decides(rig: Rig) -> None:
    """Somebody has put a port into the port group of another Namespace's policy."""
    ovn = rig.bridge.ovn
    port = ovn.nbctl("get", "Logical_Switch_Port", "app.ingress", "_uuid").strip()
    ovn.nbctl("--wait=sb", "add", "Port_Group", "guard.seven", "ports", port)
    [by_ovn] = (await rig.trace("web/app ingress/app:8080"))["judgements"]
    assert by_ovn["cause"]["object"] == "networkpolicies.networking.k8s.io/seven/guard"


async def test_without_a_folder_for_the_relay_ovn_trace_reads_everything(rig: Rig) -> None:
    rig.southbound = replace(rig.southbound, folder="/nonexistent")
    assert (await rig.trace("web/app db/app:8080"))["agree"] and rig.read.whole


async def test_through_a_read_only_relay_with_tls_whose_neighbour_is_down(rig: Rig) -> None:
    """That is how the page reads the databases."""
    ovn, port = rig.bridge.ovn, free_port()
    tls = _certificates(ovn, "readers")
    databases = {name: {"service-model": "relay", "source": {ovn.remote(short): {}}} for short, name in DATABASES.items()}
    (ovn.home / "reader.json").write_text(json.dumps({"remotes": {f"pssl:{port}:127.0.0.1": {"read-only": True}}, "databases": databases}))
    keys = (f"--private-key={tls.key}", f"--certificate={tls.certificate}", f"--ca-cert={tls.ca}")
    ovn.spawn("reader", "ovsdb-server", *keys, f"--unixctl={ovn.home}/reader.ctl", f"--config-file={ovn.home}/reader.json")
    remote = f"{ovn.remote('down')},ssl:127.0.0.1:{port}"
    for name in DATABASES.values():
        ovn.run("ovsdb-client", *keys, "--timeout=60", "wait", f"ssl:127.0.0.1:{port}", name, "connected")
    rig.southbound = replace(rig.southbound, remote=remote, tls=tls)
    assert (await rig.trace("six/app svc/db/app"))["agree"] and not rig.read.whole
    northbound = Northbound(remote, tls)
    await northbound.read_ports()
    await northbound.read_other_tables()
    assert len((await northbound.copy(northbound.ports)).table("Logical_Switch_Port")) == len(rig.bridge.world.rows("Logical_Switch_Port"))
