"""Each alert fires when its real cause is on the cluster, and ends when the cause is gone. Runs with ``OVNLOOM_TESTS=full`` only.

Two real Prometheus servers watch the cluster of ``./loom up``: one is set up as docs/metrics.md says, the other finds Services by their
annotations. Both have the chart's rules with the same expressions and thresholds; only ``for`` is cut to 10 s and each range to 20 s.
"""

from __future__ import annotations

import base64
import json
import re
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Event
from typing import Any
from urllib.parse import urlencode
from zipfile import ZipFile

import pytest
import yaml

from ovnloom.core.kube.names import CONTROLLER, HELD_DELETIONS, LOGICAL_SWITCH
from ovnloom.sandbox import install
from ovnloom.sandbox.command import CommandFailed, run
from ovnloom.sandbox.plan import bracketed
from ovnloom.sandbox.ready import until
from tests.e2e import faulty
from tests.e2e.api import Json
from tests.e2e.cluster import PATIENCE, SYSTEM, Cluster, namespace_spec, pod_spec, subnet_spec
from tests.e2e.neighbor import router, second_router
from tests.e2e.test_monitoring import MONITORING, commands, configuration
from tests.functional.ports import free_port
from tests.functional.speaker.routers import Bird
from tests.monitoring.programs import program

__all__ = ["router", "second_router"]

NAME = "e2e-alerts"  # of the Namespace, and of whatever else needs one
MASTER, WORKER, OBSERVER = "node1", "node2", "node3"  # Prometheus runs in the network of the last
DATABASES, NODE_KEY = "/etc/origin/ovn", "/etc/origin/openvswitch/node.pem"  # on the nodes
NORTHBOUND, SOUTHBOUND = "ovsdb-server-northbound", "ovsdb-server-southbound"
RULES = yaml.safe_load((MONITORING / "rules.yaml").read_text())
ALERTS = {rule["alert"]: rule for group in RULES["groups"] for rule in group["rules"]}

Record = Callable[[str, object], None]
Labels = Mapping[str, str]


def alert(name: str, **labels: str) -> Labels:
    """In the values, ``{node1}`` stands for the address of that node."""
    return {"alertname": name, **labels}


# Prometheus


def shortened(rule: Json) -> Json:
    return {**rule, "expr": re.sub(r"\[\d+[mh]\]", "[20s]", rule["expr"]), "for": "10s" if "for" in rule else "0s"}


def by_annotations(job: Json) -> Json:
    """*job* with the targets and labels of ``kubernetes-service-endpoints`` in the chart prometheus-community/prometheus."""
    service, annotation = "__meta_kubernetes_service", "__meta_kubernetes_service_annotation_prometheus_io"
    address = {"regex": r"(.+?)(?::\d+)?;(\d+)", "replacement": "$1:$2", "target_label": "__address__"}
    copied = {"namespace": "__meta_kubernetes_namespace", "service": f"{service}_name", "node": "__meta_kubernetes_pod_node_name"}
    return {
        "job_name": "kubernetes-service-endpoints",
        "honor_labels": True,
        "tls_config": job["tls_config"],
        "authorization": job["authorization"],
        "kubernetes_sd_configs": [{"role": "endpointslice", "kubeconfig_file": job["kubernetes_sd_configs"][0]["kubeconfig_file"]}],
        "relabel_configs": [
            {"source_labels": [f"{annotation}_scrape"], "regex": "true", "action": "keep"},
            {"source_labels": [f"{annotation}_scheme"], "regex": "(https?)", "target_label": "__scheme__"},
            {"source_labels": ["__address__", f"{annotation}_port"], **address},
            {"regex": f"{service}_label_(.+)", "action": "labelmap"},
            *({"source_labels": [source], "target_label": label} for label, source in copied.items()),
        ],
    }


@dataclass(frozen=True, slots=True)
class Prometheus:
    cluster: Cluster
    name: str
    port: int

    def beside(self, *argv: str) -> list[str]:
        return ["ip", "netns", "exec", self.cluster.plan.space(OBSERVER), *argv]

    @contextmanager
    def running(self, folder: Path, job: Json) -> Iterator[None]:
        folder.mkdir()
        rules = {"groups": [{**group, "rules": [*map(shortened, group["rules"])]} for group in RULES["groups"]]}
        often = {"scrape_interval": "2s", "evaluation_interval": "2s"}
        (folder / "rules.yaml").write_text(yaml.safe_dump(rules))
        (folder / "prometheus.yml").write_text(yaml.safe_dump({"global": often, "rule_files": ["rules.yaml"], "scrape_configs": [job]}))
        words = [f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data"]
        argv = self.beside(program("prometheus", build=True), *words, f"--web.listen-address=127.0.0.1:{self.port}")
        with (folder / "log").open("w") as log, subprocess.Popen(argv, stdout=log, stderr=log) as server:
            try:
                yield
            finally:
                server.terminate()

    def ask(self, path: str, **parameters: str) -> Any:
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?{urlencode(parameters)}"
        return json.loads(run(self.beside("curl", "-sS", "--fail", url), timeout=30))["data"]

    def series(self, expression: str) -> list[Labels]:
        return [found["metric"] for found in self.ask("query", query=expression)["result"]]

    def wait_for_health(self) -> None:
        """Every target answers and no alert is even pending: none has ended only because its series did."""
        troubles: list[object] = []

        def healthy() -> bool:
            try:
                troubles[:] = self.series("ALERTS or up == 0 or absent(kube_ovn_ovn_status) or absent(subnet_available_ip_count)")
            except CommandFailed as starting:
                troubles[:] = [starting]
            return not troubles

        until(healthy, lambda: f"Prometheus {self.name}: the end of {troubles}", PATIENCE)

    def wait_for_alert(self, wanted: Labels) -> Json:
        """The alert that fires with these labels."""
        alerts: list[Json] = []

        def firing() -> Json:
            alerts[:] = self.ask("alerts")["alerts"]
            return next((one for one in alerts if one["state"] == "firing" and wanted.items() <= one["labels"].items()), {})

        return until(firing, lambda: f"Prometheus {self.name}: {wanted} among {[(a['state'], a['labels']) for a in alerts]}", PATIENCE)


# The cluster


@dataclass(frozen=True, slots=True)
class Scene:
    cluster: Cluster
    router: Bird
    servers: tuple[Prometheus, ...]

    def with_addresses(self, labels: Labels) -> Labels:
        cluster = self.cluster
        addresses = {node: bracketed(cluster.node_address(node, cluster.families[0])) for node in cluster.plan.nodes}
        return {name: value.format_map(addresses) for name, value in labels.items()}

    def wait_for_health(self) -> None:
        self.cluster.steady()
        for server in self.servers:
            server.wait_for_health()

    def in_central(self, *argv: str) -> str:
        return self.cluster.kubectl("-n", SYSTEM, "exec", "deployment/ovn-central", "--", *argv)

    @contextmanager
    def stopped(self, deployment: str) -> Iterator[None]:
        cluster = self.cluster
        cluster.kubectl("-n", SYSTEM, "scale", "deployment", deployment, "--replicas=0")
        try:
            cluster.eventually(lambda: not cluster.all("pod", SYSTEM, f"-lapp={deployment}"), f"the end of {deployment}")
            yield
        finally:
            cluster.kubectl("-n", SYSTEM, "scale", "deployment", deployment, "--replicas=1")

    @contextmanager
    def created(self, *objects: Json) -> Iterator[None]:
        try:
            self.cluster.create(*objects)
            yield
        finally:
            for obj in reversed(objects):
                kind, meta = f"{obj['apiVersion']} {obj['kind']}", obj["metadata"]
                self.cluster.delete(kind, meta["name"], namespace=meta.get("namespace", ""), wait=False)


def wheel_of_faulty(folder: Path) -> Path:
    file, about = folder / "faulty-1.0-py3-none-any.whl", "faulty-1.0.dist-info"
    entry_points = "[ovnloom.plugins]\nfaulty = faulty:FaultyPlugin\n[ovnloom.agent]\nfaulty = faulty:FaultyAgent\n"
    with ZipFile(file, "w") as wheel:
        wheel.write(faulty.__file__, "faulty.py")
        wheel.writestr(f"{about}/METADATA", "Metadata-Version: 2.1\nName: faulty\nVersion: 1.0\n")
        wheel.writestr(f"{about}/entry_points.txt", entry_points)
    return file


@pytest.fixture(scope="module")
def installed(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """The chart with annotations for Prometheus, the plugin ``faulty``, and pingers that ask as often as they do by default."""
    assert (*cluster.plan.masters, *cluster.plan.nodes) == (MASTER, MASTER, WORKER, OBSERVER), "needs three nodes, one of them a master"
    folder = tmp_path_factory.mktemp("faulty")
    values = {
        "monitoring": {"discovery": "annotations"},
        "packages": {"faulty": {"configMap": NAME}},
        "config": {"morePlugins": {"faulty": {}, "pinger": {"interval": 5}, "monitor": {"probeInterval": 5}}},
    }
    (folder / "values.yaml").write_text(json.dumps(values))
    cluster.kubectl("-n", SYSTEM, "create", "configmap", NAME, f"--from-file={wheel_of_faulty(folder)}")
    try:
        install.helm(cluster.plan, folder / "values.yaml")
        install.wait_rollout(cluster.plan)
        yield
    finally:
        install.helm(cluster.plan)
        install.wait_rollout(cluster.plan)
        cluster.delete("configmap", NAME, namespace=SYSTEM)


@pytest.fixture(scope="module")
def scene(
    cluster: Cluster, installed: None, router: Bird, second_router: Bird, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Scene]:
    folder = tmp_path_factory.mktemp("prometheus")
    [job] = yaml.safe_load(configuration(cluster, folder))["scrape_configs"]
    jobs = {"by-label": job, "by-annotations": by_annotations(job)}
    scene = Scene(cluster, router, tuple(Prometheus(cluster, name, free_port()) for name in jobs))
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "prometheus", "namespace": NAME}}
    with ExitStack() as stack:
        stack.callback(cluster.delete, "clusterrolebinding,clusterrole", "read-metrics")
        stack.enter_context(scene.created(namespace_spec(NAME), account))
        for line in commands():
            cluster.kubectl(*line.replace("monitoring:prometheus", f"{NAME}:prometheus").split()[1:])
        (folder / "token").write_text(cluster.kubectl("-n", NAME, "create", "token", "prometheus").strip())
        for server in scene.servers:
            stack.enter_context(server.running(folder / server.name, jobs[server.name]))
        scene.wait_for_health()
        # The agent gives up on this one after 200 s, so it waits while the other tests run. The last test looks at what came of it.
        cluster.create(pod_spec(NAME, "waiting", node=OBSERVER, notes={LOGICAL_SWITCH: "nowhere"}))
        yield scene


# The causes: each is there until its ``yield`` returns.


@dataclass(frozen=True, slots=True)
class Cause:
    present: Callable[[Scene], AbstractContextManager[None]]
    alerts: tuple[Labels, ...]


def causes(*alerts: Labels) -> Callable[[Callable[[Scene], Iterator[None]]], Cause]:
    return lambda steps: Cause(contextmanager(steps), alerts)


@causes(alert("SubnetFull", subnet_name="e2e-full"), alert("SubnetNearlyFull", subnet_name="e2e-nearly-full"))
def addresses_run_out(scene: Scene) -> Iterator[None]:
    """Each Subnet has 13 addresses to give."""
    cluster, taken = scene.cluster, {"e2e-full": 13, "e2e-nearly-full": 12}
    blocks = [cluster.plan.families(f"10.229.{number}.0/28", f"fd00:229:{number}::/124") for number in (1, 2)]
    vips = [
        {"apiVersion": "kubeovn.io/v1", "kind": "Vip", "metadata": {"name": f"{subnet}-{number}"}, "spec": {"subnet": subnet}}
        for subnet, count in taken.items()
        for number in range(count)
    ]
    with scene.created(*map(subnet_spec, taken, blocks)):
        cluster.wait("condition=Ready", *(f"subnet/{name}" for name in taken))
        with scene.created(*vips):
            yield


@causes(alert("OvnloomPluginFails", plugin="faulty"))
def a_plugin_raises(scene: Scene) -> Iterator[None]:
    scene.cluster.kubectl("annotate", "namespace", NAME, f"{faulty.ANNOTATION}=seven")
    try:
        yield
    finally:
        scene.cluster.kubectl("annotate", "namespace", NAME, f"{faulty.ANNOTATION}-")


@causes(alert("PodsWithoutNetwork", instance="{node2}:10665"))
def the_agent_refuses_pods(scene: Scene) -> Iterator[None]:
    """The kubelet tries each Pod again after 10 to 15 s. It takes so many for more than five failures in the short range."""
    with scene.created(*(pod_spec(NAME, f"refused-{number}", node=WORKER, notes={faulty.ANNOTATION: "seven"}) for number in range(8))):
        yield


@causes(alert("OvnloomDrift", plugin="subnet", table="Logical_Switch_Port"))
def somebody_keeps_changing_a_row(scene: Scene) -> Iterator[None]:
    enough = Event()

    def change() -> None:
        while not enough.wait(4):
            scene.cluster.northbound("lsp-set-addresses", "a1.default", "unknown")

    with ThreadPoolExecutor(1) as pool:
        changing = pool.submit(change)
        try:
            yield
        finally:
            enough.set()
            changing.result()


@causes(*(alert("BgpSessionDown", node=node) for node in (MASTER, WORKER, OBSERVER)))
def the_router_is_gone(scene: Scene) -> Iterator[None]:
    written = (scene.router.home / "bird.conf").read_text()
    scene.router.stop()
    try:
        yield
    finally:
        scene.router.run(written)


@causes(alert("OvnloomPodsUnreachable", src_node_name=OBSERVER, target_node_name=WORKER))
def the_cable_of_a_tunnel_is_pulled(scene: Scene) -> Iterator[None]:
    cable = ["ip", "-n", scene.cluster.plan.space("lan"), "link", "set", f"{WORKER}-tun"]
    run([*cable, "down"])
    try:
        yield
    finally:
        run([*cable, "up"])


@causes(
    alert("OvnNorthdInactive"), alert("OvnMemberDown", component="ovn-northd", hostname=MASTER), alert("OvnFlowsDelayed", node_name=WORKER)
)
def northd_is_paused(scene: Scene) -> Iterator[None]:
    scene.in_central("ovs-appctl", "-t", "/run/ovn/ovn-northd.ctl", "pause")
    try:
        yield
    finally:
        scene.in_central("ovs-appctl", "-t", "/run/ovn/ovn-northd.ctl", "resume")


OTHER_VERSION = """
sed "s/$(ovn-controller --version | sed -n '1s/.* //p')/99.03.0/g" /usr/bin/ovn-controller > /var/log/ovn/other
chmod +x /var/log/ovn/other
mount --bind /var/log/ovn/other /usr/bin/ovn-controller
"""


@causes(alert("OvnloomOvnUnsupported", instance="{node2}:10665"))
def ovn_is_of_an_unknown_version(scene: Scene) -> Iterator[None]:
    """It is the real ovn-controller with another number in its file. It keeps the flows, so only a new agent asks for the version."""
    cluster = scene.cluster

    def restart_controller_after(script: str) -> None:
        pid = cluster.on(WORKER, "cat", "/run/ovn/ovn-controller.pid").strip()
        cluster.on(WORKER, "nsenter", "--target", pid, "--mount", "--root", "sh", "-ec", script)
        cluster.on(WORKER, "kill", pid)

    def reason() -> str:
        conditions = cluster.get("node", WORKER)["status"]["conditions"]
        return next(condition["reason"] for condition in conditions if condition["type"] == "NetworkUnavailable")

    restart_controller_after(OTHER_VERSION)
    try:
        cluster.kubectl("-n", "kube-system", "delete", "pod", "--selector=app=kube-ovn-cni", f"--field-selector=spec.nodeName={WORKER}")
        cluster.eventually(lambda: reason() == "UnsupportedOvnVersion", "the condition of the Node")
        cluster.pings(cluster.pod("default", "a1"), cluster.pod("default", "a2").addresses[cluster.families[0]])
        yield
    finally:
        restart_controller_after("umount --lazy /usr/bin/ovn-controller; rm /var/log/ovn/other")
    cluster.eventually(lambda: reason() != "UnsupportedOvnVersion", "the end of the condition")


@causes(alert("OvnloomControllerDown"), alert("OvnloomPortsUnbound", nodeName=WORKER))
def a_port_is_lost_while_no_controller_runs(scene: Scene) -> Iterator[None]:
    with scene.stopped(CONTROLLER):
        scene.cluster.northbound("lsp-del", "a2.default")
        yield


GROW = """
import json, socket
server = socket.socket(socket.AF_UNIX)
server.connect("/run/ovn/ovnnb_db.sock")
comment = b"x" * 10**7
for number in range(201):
    row = {"op": "insert", "table": "Address_Set", "row": {"name": "e2e_alerts"}}
    change = {"op": "delete", "table": "Address_Set", "where": [["name", "==", "e2e_alerts"]]}
    operations = [change, *([row] if number < 200 else []), {"op": "comment", "comment": "COMMENT"}]
    request = json.dumps({"id": number, "method": "transact", "params": ["OVN_Northbound", *operations]})
    server.sendall(request.encode().replace(b"COMMENT", comment))
    answer = json.loads(server.recv(65536))
    assert not any("error" in result for result in answer["result"]), answer
"""


@causes(alert("OvnDatabaseLarge", db_name="OVN_Northbound", hostname=MASTER))
def a_database_grows_and_cannot_be_compacted(scene: Scene) -> Iterator[None]:
    """The server writes 2 GB of transactions. A folder is where it would write the compacted file."""
    obstacle = f"{DATABASES}/ovnnb_db.db.tmp"
    scene.cluster.on(MASTER, "mkdir", obstacle)
    try:
        scene.in_central("python3", "-c", GROW)
        yield
    finally:
        scene.cluster.on(MASTER, "rmdir", obstacle)
        scene.in_central("ovs-appctl", "-t", "/run/ovn/ovnnb_db.ctl", "ovsdb-server/compact", "OVN_Northbound")


@causes(alert("OvnloomDeletionsHeld"))
def many_objects_vanish_while_no_controller_runs(scene: Scene) -> Iterator[None]:
    cluster, names = scene.cluster, [f"policy-{number}" for number in range(60)]
    kind = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy"}
    rules = {"ingress": [{"ports": [{"port": 80}]}], "egress": [{"ports": [{"port": 80}]}]}
    for name in names:
        cluster.create(
            {**kind, "metadata": {"name": name, "namespace": NAME}, "spec": {"podSelector": {"matchLabels": {"a": name}}, **rules}}
        )
    cluster.eventually(lambda: len(cluster.northbound("--columns=_uuid", "list", "ACL").split()) >= 2 * len(names), "their ACLs")
    with scene.stopped(CONTROLLER):
        cluster.delete("networkpolicies", *names, namespace=NAME)
    try:
        yield
    finally:
        if digest := cluster.get("lease", CONTROLLER, SYSTEM)["metadata"].get("annotations", {}).get(HELD_DELETIONS):
            cluster.kubectl("-n", SYSTEM, "exec", f"deployment/{CONTROLLER}", "--", "ovnloom", "approve", digest)


@causes(
    *(alert("OvnDatabaseWithoutLeader", component=component) for component in (NORTHBOUND, SOUTHBOUND)),
    *(alert("OvnMemberDown", component=component, hostname=MASTER) for component in (NORTHBOUND, SOUTHBOUND, "ovn-northd")),
    alert("OvnNorthdInactive"),
    alert("OvnloomCertificateExpires", certificate="node", instance="{node2}:10665"),
)
def central_is_stopped_and_renews_no_certificate(scene: Scene) -> Iterator[None]:
    """The node's certificate is made 80 days old. When ovn-central is back, the node gets a new one by itself."""
    cluster = scene.cluster
    secret = cluster.get("secret", "kube-ovn-node-ca", SYSTEM)["data"]
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * 86400)) for days in (-80, 10))
    age = f"""
        cd "$(mktemp -d)"; trap 'rm -r "$PWD"' EXIT; cat >ca.pem
        openssl pkey -in {NODE_KEY} >aged.pem
        openssl x509 -in {NODE_KEY} -CA ca.pem -CAkey ca.pem -not_before {start} -not_after {end} >>aged.pem
        cat aged.pem >{NODE_KEY}"""
    [switch] = cluster.all("pod", SYSTEM, "-lapp=ovs", f"--field-selector=spec.nodeName={WORKER}")
    with scene.stopped("ovn-central"):
        cluster.on(WORKER, "sh", "-ec", age, stdin="".join(base64.b64decode(secret[name]).decode() for name in ("ca.crt", "ca.key")))
        cluster.delete("pod", switch["metadata"]["name"], namespace=SYSTEM)  # it looks at its certificate when it starts
        yield


@causes(*(alert("OvnDatabaseNotWritable", db_name=name, hostname=MASTER) for name in ("OVN_Northbound", "OVN_Southbound")))
def the_disk_is_full(scene: Scene) -> Iterator[None]:
    """The databases move to a small disk. They work there before it is filled, and again when there is room, without a restart."""
    cluster, filler = scene.cluster, f"{DATABASES}/filler"

    def move(change: str) -> None:
        with scene.stopped("ovn-central"):
            cluster.on(MASTER, "sh", "-ec", f"cp -a {DATABASES} /tmp/moved; {change}; cp -a /tmp/moved/. {DATABASES}; rm -r /tmp/moved")

    move(f"mount -t tmpfs -o size=64m tmpfs {DATABASES}")
    try:
        scene.wait_for_health()
        cluster.on(MASTER, "sh", "-c", f"! head -c 65M /dev/zero >{filler}")
        yield
        cluster.on(MASTER, "rm", filler)
        scene.wait_for_health()
    finally:
        move(f"rm -f /tmp/moved/filler; umount {DATABASES}")


@causes(
    alert("OvnDatabaseWithoutLeader", component="ovn-central"),
    alert("OvnNorthdInactive"),
    alert("OvnMemberDown", component="kube-ovn-monitor", hostname="{node1}"),
    alert("OvnloomControllerDown"),
    alert("OvnloomAgentDown", instance="{node1}:10665"),
    alert("OvnloomPodsUnreachable", src_node_name=OBSERVER, target_node_name=MASTER),
)
def the_master_freezes(scene: Scene) -> Iterator[None]:
    """All its processes stop, the monitor with what it watches. It keeps its power, because the API server runs in its network."""
    run(["runc", "pause", scene.cluster.plan.space(MASTER)])
    try:
        yield
    finally:
        run(["runc", "resume", scene.cluster.plan.space(MASTER)])


TOGETHER = {  # causes that do not disturb each other
    "plugins, addresses and cables": (
        *(addresses_run_out, a_plugin_raises, the_agent_refuses_pods, somebody_keeps_changing_a_row),
        *(the_router_is_gone, the_cable_of_a_tunnel_is_pulled, northd_is_paused),
    ),
    "no controller, a large database": (a_port_is_lost_while_no_controller_runs, a_database_grows_and_cannot_be_compacted),
    "unknown OVN": (ovn_is_of_an_unknown_version,),
    "held deletions": (many_objects_vanish_while_no_controller_runs,),
    "no ovn-central": (central_is_stopped_and_renews_no_certificate,),
    "full disk": (the_disk_is_full,),
    "frozen master": (the_master_freezes,),
}


def test_each_alert_has_a_cause() -> None:
    assert {labels["alertname"] for group in TOGETHER.values() for cause in group for labels in cause.alerts} == ALERTS.keys()


@pytest.mark.parametrize("name", TOGETHER)
def test_alerts_fire_and_end(scene: Scene, record: Record, name: str) -> None:
    scene.wait_for_health()
    summaries = set()
    with ExitStack() as stack:
        for cause in TOGETHER[name]:
            stack.enter_context(cause.present(scene))
        for wanted in (labels for cause in TOGETHER[name] for labels in cause.alerts):
            named = re.findall(r"\$labels\.(\w+)", str(ALERTS[wanted["alertname"]]["annotations"]))
            for server in scene.servers:
                fired = server.wait_for_alert(scene.with_addresses(wanted))
                assert set(named) <= fired["labels"].keys(), "its text has a gap"
                assert "error expanding" not in str(fired["annotations"])
                summaries.add(fired["annotations"]["summary"])
    record(f"alerts: {name}", sorted(summaries))
    scene.wait_for_health()


def test_a_single_pod_that_waits_in_vain_is_told(scene: Scene) -> None:
    """With the short range the alert fires for a few seconds each time that the agent gives up."""
    instance = scene.with_addresses({"instance": "{node3}:10665"})["instance"]
    fired = f'last_over_time(ALERTS{{alertname="PodsWithoutNetwork", alertstate="firing", instance="{instance}"}}[1h])'
    scene.cluster.eventually(lambda: all(server.series(fired) for server in scene.servers), "an alert for the Pod that waits", 450)
    scene.cluster.delete("pod", "waiting", namespace=NAME)
    scene.wait_for_health()
