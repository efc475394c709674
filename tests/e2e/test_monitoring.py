"""A real Prometheus scrapes the bed as docs/metrics.md says: every query of dashboards and alerts finds data, Kube-OVN's among them."""

from __future__ import annotations

import json
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from uuid import uuid4

import pytest
import yaml

from ovnloom.sandbox.command import CommandFailed, run
from ovnloom.sandbox.ready import TooLate
from tests.conventions import repository
from tests.e2e.cluster import SYSTEM, Cluster, Json, namespace_spec, pod_spec
from tests.e2e.neighbor import BGP, router, second_router
from tests.functional.ports import free_port
from tests.functional.speaker.routers import Bird
from tests.monitoring.draw import Series, picture
from tests.monitoring.programs import program

__all__ = ["router", "second_router"]
pytestmark = pytest.mark.on_demand  # Prometheus takes minutes to build

MONITORING = repository.ROOT / "deploy/chart/monitoring"
MOST = 60e6  # bytes that the monitor may take
SHOWN = 180.0  # seconds that pictures show

# What Kube-OVN's dashboards ask for, by the label `job`: metrics, with labels that they look at. Metrics of other programs, such as those
# of containers that the kubelet has, are left out.
OF_KUBE_OVN = {
    "kube-ovn-controller": """
        klog_lines_total{level} workqueue_adds_total{name} workqueue_depth{name} workqueue_queue_duration_seconds_sum
        workqueue_queue_duration_seconds_count ovs_client_request_latency_milliseconds_count{db,code}
        ovs_client_request_latency_milliseconds_sum{db,code} rest_client_requests_total{code} go_goroutines
        rest_client_request_latency_seconds_bucket{verb,url,le} process_resident_memory_bytes process_cpu_seconds_total""",
    "kube-ovn-cni": """
        cni_op_latency_seconds_count{method,status_code} cni_op_latency_seconds_sum{method,status_code} klog_lines_total{level}
        ovs_client_request_latency_milliseconds_count{code} ovs_client_request_latency_milliseconds_sum{code} go_goroutines
        rest_client_request_latency_seconds_sum{verb} rest_client_request_latency_seconds_count{verb}
        process_resident_memory_bytes process_cpu_seconds_total""",
    "kube-ovn-monitor": """
        kube_ovn_chassis_info kube_ovn_cluster_role{db_name,server_role} kube_ovn_logical_switch_info process_cpu_seconds_total
        kube_ovn_logical_switch_ports_num{logical_switch_name} kube_ovn_db_file_size_bytes{hostname,db_name}""",
    "kube-ovn-pinger": """
        pinger_ovs_up pinger_ovs_down pinger_ovn_controller_up pinger_ovn_controller_down pinger_apiserver_healthy
        pinger_apiserver_unhealthy pinger_internal_dns_healthy pinger_internal_dns_unhealthy pinger_inconsistent_port_binding{nodeName}
        pinger_apiserver_latency_ms_sum{nodeName} pinger_apiserver_latency_ms_count{nodeName}
        pinger_internal_dns_latency_ms_sum{nodeName} pinger_internal_dns_latency_ms_count{nodeName}
        pinger_pod_ping_lost_total{src_node_name,target_node_name} pinger_node_ping_lost_total{src_node_name,target_node_name}
        kube_ovn_ovs_info{db_version,ovs_version} kube_ovn_dp_flows_total{hostname} kube_ovn_dp_flows_lookup_hit
        kube_ovn_dp_flows_lookup_missed kube_ovn_dp_if_total kube_ovn_interface_mtu{hostname,interfaceName}
        kube_ovn_interface_rx_packets kube_ovn_interface_tx_packets kube_ovn_interface_rx_bytes kube_ovn_interface_tx_bytes
        klog_lines_total{level} process_resident_memory_bytes process_cpu_seconds_total go_goroutines""",
}


def on_a_node(cluster: Cluster, *argv: str) -> list[str]:
    """Programs of this machine, in the network of a node: from there pods answer, too."""
    return ["ip", "netns", "exec", cluster.plan.space("node1"), *argv]


class Prometheus:
    """One that runs beside the cluster."""

    def __init__(self, cluster: Cluster, port: int) -> None:
        self._cluster, self._url = cluster, f"http://127.0.0.1:{port}/api/v1"

    def ask(self, path: str, **parameters: str) -> Any:
        """Raises ``CommandFailed`` while nobody listens."""
        answer = json.loads(run(on_a_node(self._cluster, "curl", "-sS", f"{self._url}/{path}?{urlencode(parameters)}"), timeout=30))
        assert answer["status"] == "success", f"{parameters}: {answer}"
        return answer["data"]

    def query(self, expression: str) -> list[Json]:
        return list(self.ask("query", query=expression)["result"])

    def wait_for(self, expression: str, what: str) -> None:
        """Some series come with the first thing that is counted."""
        self._cluster.eventually(lambda: bool(self.query(expression)), what)

    def course(self, target: Json) -> list[Series]:
        """What a panel shows for *target*, of the last minutes."""
        now = time.time()
        found = self.ask("query_range", query=target["expr"], start=str(now - SHOWN), end=str(now), step="2")["result"]
        courses = [(one["metric"], [(at, float(value)) for at, value in one["values"] if value != "NaN"]) for one in found]
        return [Series(_named(target["legendFormat"], labels), points) for labels, points in courses if points]

    def scraped(self) -> bool:
        """Whether every target has answered at least twice: before, nothing has a rate."""
        try:
            targets = self.query("min by (job) (count_over_time(up[5m])) > 2")
        except (CommandFailed, ValueError):  # nobody listens, or it is starting and says so in plain text
            return False
        return {target["metric"]["job"] for target in targets} >= {*OF_KUBE_OVN, "kube-ovn-speaker"}

    def selectors(self, expression: str) -> Iterator[tuple[str, list[str]]]:
        """Of each series that *expression* reads: the metric, and the labels that it looks at."""
        waiting: list[Any] = [self.ask("parse_query", query=expression)]
        while waiting:
            node = waiting.pop()
            if isinstance(node, list):
                waiting += node
            elif isinstance(node, dict):
                if node.get("type") in ("vectorSelector", "matrixSelector"):
                    yield node["name"], [matcher["name"] for matcher in node["matchers"] if matcher["name"] != "__name__"]
                waiting += node.values()


def _named(pattern: str, labels: Json) -> str:
    """``{{instance}}`` is the value of that label, as in Grafana."""
    return re.sub(r"\{\{(\w+)\}\}", lambda found: str(labels.get(found[1], "")), pattern)


def configuration(cluster: Cluster, folder: Path) -> str:
    """That of the page, with the way into a cluster from outside."""
    [block] = [text for text in repository.blocks(repository.text("docs/metrics.md"), "yaml") if "scrape_configs" in text]
    written = yaml.safe_load(block)
    [job] = written["scrape_configs"]
    job["authorization"]["credentials_file"] = str(folder / "token")
    job["kubernetes_sd_configs"][0]["kubeconfig_file"] = str(cluster.plan.kubeconfig)
    return yaml.safe_dump(
        {"global": {"scrape_interval": "2s", "evaluation_interval": "2s"}, "rule_files": [str(MONITORING / "rules.yaml")], **written}
    )


@pytest.fixture(scope="module")
def prometheus(cluster: Cluster, router: Bird, second_router: Bird, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Prometheus]:
    folder, port, name = tmp_path_factory.mktemp("prometheus"), free_port(), "e2e-prometheus"
    cluster.kubectl("-n", SYSTEM, "create", "serviceaccount", name)
    [role, binding] = [line.replace("monitoring:prometheus", f"{SYSTEM}:{name}") for line in commands()]
    try:
        for line in (role, binding):
            cluster.kubectl(*line.split()[1:])
        (folder / "token").write_text(cluster.kubectl("-n", SYSTEM, "create", "token", name).strip())
        (folder / "prometheus.yml").write_text(configuration(cluster, folder))
        words = [program("prometheus", build=True), f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data"]
        with (folder / "log").open("w") as log:
            started = subprocess.Popen(on_a_node(cluster, *words, f"--web.listen-address=127.0.0.1:{port}"), stdout=log, stderr=log)
        try:
            found = Prometheus(cluster, port)
            cluster.eventually(found.scraped, f"targets of Prometheus ({folder}/log)", 300)
            yield found
        finally:
            started.terminate()
            started.wait(30)
    finally:
        cluster.delete("serviceaccount", name, namespace=SYSTEM)
        cluster.delete("clusterrolebinding,clusterrole", "read-metrics")


def commands() -> list[str]:
    """Those by which the page gives Prometheus its right."""
    return [line for line in repository.text("docs/metrics.md").splitlines() if line.startswith("kubectl create clusterrole")]


@pytest.fixture(scope="module", autouse=True)
def busy(cluster: Cluster, prometheus: Prometheus) -> Iterator[None]:
    """Something to see: pods come and go, routers hear of them, and somebody changes a row that is not his."""
    namespace = f"e2e-monitoring-{uuid4().hex[:5]}"
    cluster.create(namespace_spec(namespace))
    cluster.kubectl("annotate", "subnet", "ovn-default", f"{BGP}=local")
    try:
        cluster.run_pods(namespace, pod_spec(namespace, "web-0"), pod_spec(namespace, "web-1"))
        cluster.northbound("lsp-set-addresses", f"web-0.{namespace}", "unknown")
        cluster.eventually(lambda: bool(prometheus.query("sum(ovnloom_drift_repairs_total) > 0")), "a repair")
        cluster.run_pods(namespace, *(pod_spec(namespace, f"more-{number}") for number in range(4)))  # what was seen before has a rate
        cluster.eventually(lambda: bool(prometheus.query("sum(rate(ovnloom_row_changes_total[1m])) > 0")), "changes of rows")
        yield
    finally:
        cluster.kubectl("annotate", "subnet", "ovn-default", f"{BGP}-")
        cluster.delete("namespace", namespace, wait=False)


@pytest.fixture
def pictures(request: pytest.FixtureRequest) -> Path | None:
    """Where dashboards are drawn, if somebody wants pictures of them."""
    folder: Path | None = request.config.getoption("--pictures", default=None)
    if folder:
        folder.mkdir(exist_ok=True)
    return folder


@pytest.mark.parametrize("board", sorted((MONITORING / "dashboards").glob("*.json")), ids=lambda path: str(path.stem))
def test_every_panel_shows_something(cluster: Cluster, prometheus: Prometheus, board: Path, pictures: Path | None) -> None:
    written = json.loads(board.read_text())
    answers: dict[str, list[list[Series]]] = {}
    alone = len(cluster.plan.masters) == 1  # then the databases have no cluster
    queries = {panel["title"]: panel["targets"][0]["expr"] for panel in written["panels"]}

    def empty() -> list[str]:
        answers.update({panel["title"]: [prometheus.course(target) for target in panel["targets"]] for panel in written["panels"]})
        return [title for title, found in answers.items() if not all(found) and not (alone and "kube_ovn_cluster_" in queries[title])]

    with suppress(TooLate):
        cluster.eventually(lambda: not empty(), "data for each panel")
    if pictures:
        (pictures / f"{board.stem}.svg").write_text(picture(written, answers))
    assert not empty()


def test_flows_are_counted_by_workload(prometheus: Prometheus) -> None:
    prometheus.wait_for('ovnloom_flows_total{source_workload="kube-ovn-pinger",destination_workload="coredns"}', "flows of the pinger")


def test_every_alert_looks_at_series_that_there_are(prometheus: Prometheus) -> None:
    rules = [rule for group in prometheus.ask("rules")["groups"] for rule in group["rules"]]
    assert rules and all(rule["health"] == "ok" for rule in rules)
    for rule in rules:
        found = list(prometheus.selectors(rule["query"]))
        assert found
        for name, labels in found:
            labels = [label for label in labels if (name, label) != ("up", "app")]  # which it has where Services are found by annotations
            having = ",".join(f'{label}!=""' for label in labels)
            prometheus.wait_for(f"{name}{{{having}}}", f"{rule['name']}: {name} with {labels}")


def test_a_healthy_cluster_gives_no_alert(cluster: Cluster, prometheus: Prometheus) -> None:
    """Nor is one about to come, but for the row that ``busy`` has changed."""

    def alerts() -> list[Json]:
        return [alert["labels"] for alert in prometheus.ask("alerts")["alerts"] if alert["labels"]["alertname"] != "OvnloomDrift"]

    with suppress(TooLate):
        cluster.eventually(lambda: not alerts(), "no alert")
    assert not alerts()


@pytest.mark.parametrize("job", OF_KUBE_OVN)
def test_dashboards_of_kube_ovn_find_their_metrics(prometheus: Prometheus, job: str) -> None:
    for words in OF_KUBE_OVN[job].split():
        name, *labels = re.findall(r"\w+", words)
        having = ",".join([f'job="{job}"', *(f'{label}!=""' for label in labels)])
        prometheus.wait_for(f"{name}{{{having}}}", words)


def test_the_monitor_is_small(prometheus: Prometheus) -> None:
    for found in prometheus.query('process_resident_memory_bytes{job="kube-ovn-monitor"}'):
        assert float(found["value"][1]) < MOST


def test_a_neighbor_that_goes_away_is_told(cluster: Cluster, prometheus: Prometheus, router: Bird) -> None:
    """The alert waits two minutes before it fires; until then it is pending."""
    told = 'ALERTS{alertname="BgpSessionDown"}'
    assert not prometheus.query(told)
    router.stop()
    cluster.eventually(lambda: {one["metric"]["node"] for one in prometheus.query(told)} == {*cluster.plan.nodes}, "alerts")
