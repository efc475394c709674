"""The product, installed as a user installs it: `helm upgrade --install`, then waiting for what a user waits for."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import product as pairs
from pathlib import Path
from string import Template
from typing import Any

from ovnloom.sandbox import product
from ovnloom.sandbox.cluster import in_lan, kubectl, kubectl_argv, kubernetes_environment
from ovnloom.sandbox.command import CommandFailed, run
from ovnloom.sandbox.internet import DNS_PORT
from ovnloom.sandbox.paths import CHECKOUT, HERE, key_of_files
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, ROUTER, Plan, bracketed, host_slowness, number_of
from ovnloom.sandbox.progress import Board

CHART = CHECKOUT / "deploy" / "chart"
VALUES = HERE / "values.yaml"
DEFAULTS = """global: {images: {kubeovn: {tag: dev}}}
networking:
  NET_STACK: $stack
$stack: {POD_CIDR: "$pods", SVC_CIDR: "$services"}
"""
NAMESPACE = "kube-system"
RELEASE = "ovnloom"
PATIENCE = 180  # seconds
UNCHECKED = "--disable-openapi-validation"  # Helm takes longer for it than for the rest; tests/packaging/test_install.py has it done
PORT = 8080


def chart_key(plan: Plan) -> str:
    """Changes with the chart and the cluster's values."""
    return key_of_files([CHART, VALUES, HERE / "manifests"])


def facts(plan: Plan) -> dict[str, str]:
    """Which code and chart the cluster runs."""
    made = product.current(plan.cache)
    return {"code": made.key if made else "", "chart": chart_key(plan)}


def install(plan: Plan, board: Board, *values: Path, chart: Path = CHART) -> dict[str, str]:
    """Installs the product and the test pods; returns the facts to remember. Raises ``CommandFailed``."""
    with board.live():
        with board.step("helm install"):
            kubectl(plan, "label", "--overwrite", "node", *plan.masters, "kube-ovn/role=master")
            helm(plan, *values, chart=chart)
        with board.step("nodes Ready"):
            wait_nodes(plan)
        with board.step("CoreDNS and test pods"):
            apply_manifests(plan)
            wait_pods(plan)
        with board.step("pods talk"):
            check_pods(plan)
    return facts(plan)


def upgrade(plan: Plan, board: Board) -> dict[str, str]:
    """Brings the present chart and code to a cluster that runs."""
    from ovnloom.sandbox import dev

    with board.live():
        with board.step("helm upgrade"):
            dev.import_image(plan)  # what the chart changes starts with it
            helm(plan)
            apply_manifests(plan)
        with board.step("pods with the present code"):
            dev.replace_pods(plan)
            wait_nodes(plan)
            wait_pods(plan)
        with board.step("pods talk"):
            check_pods(plan)
    return facts(plan)


def bed_values(plan: Plan, template: Path = VALUES) -> str:
    """`sandbox/values.yaml` for this cluster. One of machines alone gets the chart's defaults."""
    section = "dual_stack" if plan.dual else plan.options.stack
    facts = {"stack": section, "pods": plan.pods, "services": plan.services, "dns": plan.dns, "outside": plan.address(OUTSIDE)}
    facts |= {"router": plan.address(ROUTER)}
    facts |= {"datapath": "system" if plan.machines else "netdev", "neighbor": plan.first("neighborAddress", "neighborIpv6Address")}
    values = Template(template.read_text() if plan.containers else DEFAULTS).substitute(facts)
    if plan.options.beside:  # the nodes of both beds have the same names
        join = plan.families("100.65.0.0/16", "fd00:100:65::/112")
        values = values.replace("\nnetworking:\n", f"\nnetworking:\n  CLUSTER_NAME: {plan.name}\n")
        values = values.replace("{POD_CIDR:", f'{{JOIN_CIDR: "{join}", POD_CIDR:')
    return values


def helm(plan: Plan, *values: Path, chart: Path = CHART) -> None:
    """Installs the chart with the cluster's values, and *values* over them. Raises ``CommandFailed`` with Helm's words.

    The chart of an earlier release does not get the plugins and settings that it lacks.
    """
    own = plan.folder / "values.yaml"
    unknown = _unknown_to(chart) if chart.is_dir() and chart != CHART else set()
    lines = bed_values(plan).splitlines(keepends=True)
    own.write_text("".join(line for line in lines if line.strip().removeprefix("- ").partition(":")[0] not in unknown))
    files = [f"--values={file}" for file in (own, *values)]
    patiently(lambda: run_helm(plan, "upgrade", "--install", RELEASE, str(chart), UNCHECKED, "--force-conflicts", *files))


def _unknown_to(chart: Path) -> set[str]:
    """Returns the plugins and settings of the sandbox that the chart of an earlier release lacks."""
    [listed] = re.findall(r"^  plugins: \[(.*)\]", (chart / "values.yaml").read_text(), re.MULTILINE)
    enabled = listed.split(", ")
    manifests = {file.stem: file.read_text() for file in chart.glob("manifests/*")}
    unknown = {file.stem for file in CHART.glob("manifests/*")} - {*enabled, *manifests}
    for plugin, setting in (("speaker", "learnRoutes"), ("acl", "fqdn")):
        if setting not in manifests.get(plugin, ""):
            unknown.add(setting)
    return unknown


def run_helm(plan: Plan, *arguments: str) -> str:
    home = {f"HELM_{kind}_HOME": str(plan.folder / "helm") for kind in ("CACHE", "CONFIG", "DATA")}
    return run(in_lan(plan, str(plan.bin / "helm"), "-n", NAMESPACE, *arguments), env=kubernetes_environment(plan) | home)


def apply_manifests(plan: Plan) -> None:
    """Without validation in the client: the API server's OpenAPI document is its most expensive answer."""
    patiently(lambda: kubectl(plan, "apply", "--validate=false", "--openapi-patch=false", "-f", "-", stdin=manifests(plan)))


def patiently(apply: Callable[[], object]) -> None:
    """On a slow host it applies again after a failure: the API server ends a write after 34 s. Each attempt leaves it less to do."""
    for _ in range(host_slowness() - 1):
        with suppress(CommandFailed):
            apply()
            return
    apply()


def timeout(plan: Plan, seconds: int = PATIENCE) -> str:
    return f"--timeout={seconds * plan.slowness}s"


def wait_nodes(plan: Plan) -> None:
    with explained(plan):
        kubectl(plan, "wait", "--for=condition=Ready", "node", "--all", timeout(plan))


def wait_pods(plan: Plan) -> None:
    """Waits for the product's workloads, CoreDNS and the test pods."""
    wait_rollout(plan)
    with explained(plan):
        kubectl(plan, "wait", "--for=condition=Ready", "pod", "-l", "app=a", timeout(plan))


def wait_rollout(plan: Plan) -> None:
    """Waits until every workload beside the API server runs as its manifest says."""
    with explained(plan):
        for workload in json.loads(kubectl(plan, "-n", NAMESPACE, "get", "deployment,daemonset", "-o", "json"))["items"]:
            if workload["metadata"].get("ownerReferences"):  # of a user's gateway or DNS server
                continue
            _wait_for_workload(plan, workload)


def _wait_for_workload(plan: Plan, workload: dict[str, Any]) -> None:
    name = f"{workload['kind'].lower()}/{workload['metadata']['name']}"

    def wait_for_count(field: str, count: int) -> None:
        kubectl(plan, "-n", NAMESPACE, "wait", f"--for=jsonpath={{.status.{field}}}={count}", name, timeout(plan))

    if workload["spec"].get("updateStrategy", {}).get("type") == "OnDelete":  # `rollout status` refuses those
        wait_for_count("numberReady", workload["status"]["desiredNumberScheduled"])
        return
    if replicas := workload["spec"].get("replicas"):  # `rollout status` gives up at the progress deadline, however long its timeout
        wait_for_count("readyReplicas", replicas)
    kubectl(plan, "-n", NAMESPACE, "rollout", "status", name, timeout(plan))


@contextmanager
def explained(plan: Plan) -> Iterator[None]:
    """Adds what is wrong with the pods to what kubectl says."""
    try:
        yield
    except CommandFailed as error:
        raise CommandFailed(["kubectl"], error.code, f"{error.output}\n{troubles(plan)}") from error


def troubles(plan: Plan) -> str:
    """What somebody would look at first: pods that are not well, and the last warnings."""
    pods = run(kubectl_argv(plan, "get", "pods", "-A", "-o", "wide"), check=False)
    events = run(kubectl_argv(plan, "get", "events", "-A", "--field-selector=type=Warning", "--sort-by=.lastTimestamp"), check=False)
    return "\n".join([pods.strip(), *events.strip().splitlines()[-8:]])


def coredns(plan: Plan) -> str:
    internet = f"{bracketed(plan.address(GATEWAY))}:{DNS_PORT}"
    return Template((HERE / "manifests/coredns.yaml").read_text()).substitute(dns=plan.dns, period=plan.slowness, internet=internet)


def manifests(plan: Plan) -> str:
    """CoreDNS, and one test pod per node: a1 on node1, a2 on node2, …"""
    folder = HERE / "manifests"
    pod = Template((folder / "pod.yaml").read_text())
    pods = [pod.substitute(name=f"a{number_of(node)}", node=node, port=PORT, period=plan.slowness) for node in plan.nodes]
    return "\n---\n".join([coredns(plan), (folder / "services.yaml").read_text(), *pods])


def check_pods(plan: Plan) -> None:
    """Every test pod reaches every other at each of its addresses. Raises ``CommandFailed`` with all pairs that do not."""
    listing = json.loads(kubectl(plan, "get", "pods", "-l", "app=a", "-o", "json"))
    addresses = {pod["metadata"]["name"]: [entry["ip"] for entry in pod["status"].get("podIPs", ())] for pod in listing["items"]}
    if waiting := [name for node in plan.nodes if not addresses.get(name := f"a{number_of(node)}")]:
        raise CommandFailed(["pods", "talk"], 1, f"{waiting[0]} has no address")
    calls = [(source, address) for source, target in pairs(addresses, addresses) if source != target for address in addresses[target]]
    with ThreadPoolExecutor(6) as pool:
        answers = list(pool.map(lambda call: connect(plan, *call), calls))
    if failures := [answer for answer in answers if answer]:
        raise CommandFailed(["pods", "talk"], 1, "\n".join([troubles(plan), *failures]))


def connect(plan: Plan, pod: str, address: str) -> str:
    """ "" when *pod* opens a TCP connection to *address*, else what was said."""
    host = bracketed(address)
    try:
        kubectl(plan, "exec", pod, "--", "/agnhost", "connect", f"{host}:{PORT}", f"--timeout={5 * plan.slowness}s")
    except CommandFailed as error:
        return f"{pod} does not reach {host}:{PORT}: {error.output.strip()}"
    return ""
