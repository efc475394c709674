"""``migrate check``: what a takeover would do. It runs our controller on copies of the objects and rows, and writes nothing."""

from __future__ import annotations

import asyncio
import collections
import json
import re
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import yaml

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.kubectl_ko.collect import ask_each, run_commands
from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.migrate import adjustments, fields, gateway_labels, installers, northbound, objects
from ovnloom.cli.migrate.chart import RELEASE_NAME, Chart, configuration
from ovnloom.cli.migrate.objects import AGENT, CENTRAL, CONTROLLER, CRD, Json
from ovnloom.cli.migrate.values import (
    chart_values,
    demands_more_of_tls,
    external_gateway_namespace,
    main_workloads,
    settings_of,
    unserved_values,
)
from ovnloom.core import config
from ovnloom.core.engine.inherited import ROWS_LEFT
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.failure import WAITING, Failure
from ovnloom.core.kube.kinds import NODES, PODS, VPCS
from ovnloom.core.kube.resource import Key
from ovnloom.core.plugin_host import loading, plugins
from ovnloom.sdk.simulation.dry_run import DryRun, merged, plain
from ovnloom.sdk.simulation.memory import Database

OLDEST, NEWEST = 12, 17  # minor versions of Kube-OVN 1
ARCHITECTURES = ("amd64", "arm64")
EXTERNAL_GATEWAY_CONFIG = "ovn-external-gw-config"
OTHER_PARTS = {
    "daemonset/kube-ovn-speaker": "delete it, and enable the plugin speaker with the same settings",
    "deployment/ovn-ic-controller": "leave the joined clusters first, and join them again with the plugin interconnect",
    "daemonset/ovs-ovn-dpdk": "ovnloom has no DPDK",
}
NODE_FACTS = {
    "input": "iptables -S INPUT | head -1",
    "bonds": "ovs-vsctl -t 10 --bare --columns=name,interfaces list Port | grep -B1 ' '",
    "datapath": "ovs-vsctl -t 10 get Bridge br-int datapath_type",
}
GATEWAYS = ("vpc-nat-gateways.kubeovn.io", "vpc-egress-gateways.kubeovn.io")  # their workloads are replaced
EGRESS_GATEWAY_ROWS = "/VEG."
WIDER_TLS = "ovnloom also accepts TLS 1.2, and all default key exchange groups of OpenSSL"
KEPT_KINDS = ("Node", "Pod", "Service", "NetworkPolicy")  # beside the custom resources


class Finding(NamedTuple):
    subject: str
    message: str


@dataclass
class Report:
    """*kept* counts objects by kind, *rows* the northbound rows by what becomes of them. A takeover starts only without *blockers*."""

    version: str
    installed_by: str
    values: Json
    kept: dict[str, int] = field(default_factory=dict)
    rows: dict[str, int] = field(default_factory=dict)
    differences: list[Finding] = field(default_factory=list)
    blockers: list[Finding] = field(default_factory=list)


def check(cluster: Cluster, chart: Chart, own_values: Json) -> Report:
    """*own_values* override those that are read from the cluster. Raises ``CommandError``."""
    installation = objects.kube_ovn_objects(cluster)
    workloads = main_workloads(installation)
    if not all(map(objects.is_kube_ovn, workloads.values())):
        raise CommandError("this cluster does not run Kube-OVN, or no longer all of it; see `kubectl ko migrate status`")
    values = overridden(chart_values(installation), own_values)
    report = Report(_version(workloads[CONTROLLER]), _installed_by(workloads[CONTROLLER]), values)
    report.blockers += _installation_blockers(cluster, report.version, workloads)
    if installers.is_of_kubespray(workloads[CONTROLLER]):
        report.differences.append(Finding("Kubespray", installers.KUBESPRAY))
    if demands_more_of_tls(workloads):
        report.differences.append(Finding("TLS", WIDER_TLS))
    _check_nodes(cluster, report)
    try:
        manifests = chart.render(overridden(unserved_values(installation), values))
    except CommandError as error:
        report.blockers += _refused_values(str(error))
        try:
            manifests = chart.render(values)
        except CommandError:
            return report
    report.blockers += _field_blockers(cluster, installation, manifests)
    _rehearse(cluster, config.parse(config.Config, configuration(manifests), where=""), installation, report)
    return report


def overridden(values: Json, others: Mapping[str, Any]) -> Json:
    """As Helm merges files of values. Unlike in a merge patch ``null`` stays: it turns off what the chart has by default."""
    nested = {
        key: overridden(values[key], other)
        for key, other in others.items()
        if isinstance(other, dict) and isinstance(values.get(key), dict)
    }
    return {**values, **others, **nested}


def _version(controller: Json) -> str:
    found = re.search(r":v?(\d+\.\d+\.\d+)", objects.pod_spec(controller)["containers"][0]["image"].rpartition("/")[2])
    return found[1] if found else ""


def _installed_by(controller: Json) -> str:
    chart = "kube-ovn" if "app" in controller["spec"]["selector"]["matchLabels"] else "kube-ovn-v2"
    release = controller["metadata"]["annotations"].get(RELEASE_NAME)
    return f"the Helm release {release} of the chart {chart}" if release else "install.sh or plain manifests"


def _refused_values(error: str) -> list[Finding]:
    found = [Finding(f"value {path.strip('/').replace('/', '.')}", why) for path, why in re.findall(r"at '([^']*)': (.*)", error)]
    return found or [Finding("the chart", error)]


def _installation_blockers(cluster: Cluster, version: str, workloads: Mapping[str, Json]) -> Iterator[Finding]:
    if version and not any(version.startswith(f"1.{minor}.") for minor in range(OLDEST, NEWEST + 1)):
        yield Finding(f"Kube-OVN {version}", f"only 1.{OLDEST} to 1.{NEWEST} can be taken over")
    yield from (Finding(*blocker) for blocker in installers.gitops_blockers(workloads[CONTROLLER]))
    yield from _external_gateway_blockers(cluster, external_gateway_namespace(workloads))
    if not settings_of(workloads[CENTRAL]).get("NODE_IPS"):
        yield Finding(CENTRAL, "its databases must be in a folder of the master nodes, not on a volume")
    if settings_of(workloads[CONTROLLER]).get("--pod-nic-type") == "internal-port":  # Kube-OVN makes veths with any other
        yield Finding(CONTROLLER, "--pod-nic-type must be veth-pair; change it, and restart all Pods")
    for part in objects.get(cluster, *OTHER_PARTS):
        kind, name = objects.identity(part)
        yield Finding(f"{kind} {name}", OTHER_PARTS[f"{kind.lower()}/{name}"])
    if (ready := sum(pod.ready for pod in cluster.pods(f"app={CENTRAL}"))) < (members := workloads[CENTRAL]["spec"]["replicas"]):
        yield Finding(CENTRAL, f"only {ready} of its {members} members are ready; repair it first")


def _external_gateway_blockers(cluster: Cluster, namespace: str) -> Iterator[Finding]:
    """ovnloom reads the ConfigMap in its own Namespace. The original has to stay until Kube-OVN's controller has stopped."""
    if namespace == cluster.namespace:
        return

    def data_in(where: str) -> Json | None:
        found = cluster.kubectl("get", "configmap", EXTERNAL_GATEWAY_CONFIG, "-n", where, "--ignore-not-found", "-o", "json")
        return json.loads(found).get("data", {}) if found.strip() else None

    if (original := data_in(namespace)) is not None and original != data_in(cluster.namespace):
        fix = f"ovnloom reads it in Namespace {cluster.namespace}; create a copy there, and keep this one"
        yield Finding(f"ConfigMap {namespace}/{EXTERNAL_GATEWAY_CONFIG}", fix)


def _field_blockers(cluster: Cluster, installation: Sequence[Json], manifests: Sequence[Json]) -> Iterator[Finding]:
    for theirs in objects.of_kinds(installation, CRD):
        ours = objects.named(manifests, *objects.identity(theirs))
        if ours is None:
            continue
        for obj in cluster.objects(theirs["metadata"]["name"], "-A"):
            metadata = obj["metadata"]
            name = f"{metadata.get('namespace', '')}/{metadata['name']}".lstrip("/")
            for path in fields.dropped_fields(obj, theirs, ours):
                yield Finding(f"{obj['kind']} {name}", f"{path}: ovnloom does not have this field, and would drop it; remove it first")


def _check_nodes(cluster: Cluster, report: Report) -> None:
    agents = {pod.node: pod for pod in map(Pod.read, objects.get(cluster, "pods", "-l", f"app={AGENT}"))}
    for node in cluster.objects("nodes"):
        name, architecture = node["metadata"]["name"], node["status"].get("nodeInfo", {}).get("architecture")
        if name in agents and architecture not in ARCHITECTURES:
            report.blockers.append(Finding(f"Node {name}", f"there is no image for its architecture {architecture}"))
        if name in agents and not agents[name].ready:
            report.blockers.append(Finding(f"Node {name}", f"its {AGENT} is not ready; repair the node, or delete it"))
    for pod, facts in ask_each((pod for pod in agents.values() if pod.ready), lambda pod: run_commands(cluster, pod, NODE_FACTS)):
        subject = f"Node {pod.node}"
        if isinstance(facts, CommandError):
            report.blockers.append(Finding(subject, f"no command runs in its {AGENT}: {facts}"))
            continue
        if "-P INPUT DROP" in facts["input"]:
            fix = "let its firewall accept what Pods send to the node (docs/distributions.md)"
            report.differences.append(Finding(subject, f"it drops input by default, and Kube-OVN's rules that accept Pods go; {fix}"))
        datapath = "netdev" if "netdev" in facts["datapath"] else "system"
        if datapath != report.values["networking"].get("DATAPATH_TYPE", "system"):
            nic = ", and networking.IFACE to the tunnels' NIC instead of its bridge" if datapath == "netdev" else ""
            report.blockers.append(Finding(subject, f"its switch has another datapath; set networking.DATAPATH_TYPE={datapath}{nic}"))
        if bond := facts["bonds"].partition("\n")[0]:
            report.blockers.append(Finding(subject, f"{bond} is a bond of Open vSwitch; use a bond of the kernel"))


def _rehearse(cluster: Cluster, settings: config.Config, installation: Sequence[Json], report: Report) -> None:
    enabled, database = loading.load(plugins.CONTROLLER, settings), northbound.read(cluster)
    dry_run = DryRun(enabled, enabled.kinds, database)
    asyncio.run(_load(cluster, dry_run))
    unread = (name for _, name in map(objects.identity, objects.of_kinds(installation, CRD)) if name not in dry_run.kinds)
    for resource in unread:
        for obj in cluster.objects(resource, "-A"):
            report.blockers.append(Finding(" ".join(objects.identity(obj)), "no enabled plugin serves this kind"))
    rehearse(dry_run, report)


async def _load(cluster: Cluster, dry_run: DryRun) -> None:
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as kubeconfig:
        kubeconfig.write(cluster.kubectl("config", "view", "--minify", "--flatten"))
        kubeconfig.flush()
        async with Client.load(kubeconfig.name) as client:
            await dry_run.load(client, missing_ok=True)


def rehearse(dry_run: DryRun, report: Report) -> None:
    """Takes over the copies in *dry_run*, and adds the outcome to *report*."""
    report.kept = _kept_counts(dry_run)
    _adjust_objects(dry_run, report)
    _mark_inherited_rows(dry_run)
    _label_gateway_nodes(dry_run, report)
    inherited_rows = {row.uuid: row.table for row in northbound.rows(dry_run.database.replica) if row.is_inherited}
    addresses_before = _pod_addresses(dry_run)
    dry_run.settle()
    report.rows = _fates(inherited_rows, dry_run.database)
    _report_failures(dry_run, report)
    for key, addresses in _pod_addresses(dry_run).items():
        if not addresses_before.get(key, set()) <= addresses:
            report.blockers.append(Finding(_subject(key, dry_run), "it would get another address or MAC; delete it first"))
    report.blockers = sorted(set(report.blockers))
    report.differences = sorted(set(report.differences))


def _kept_counts(dry_run: DryRun) -> dict[str, int]:
    caches = (cache for cache in dry_run.caches.values() if cache.kind.crd or cache.kind.kind in KEPT_KINDS)
    return {cache.kind.kind: len(cache) for cache in caches if len(cache)}


def _adjust_objects(dry_run: DryRun, report: Report) -> None:
    """Patches the objects as a takeover does, and reports what is different for them afterwards."""
    for resource in dry_run.caches.keys() & adjustments.PATCHED:
        kind = dry_run.kinds[resource]
        for obj in map(plain, dry_run.caches[resource].all()):
            if patch := adjustments.patch(resource, obj):
                dry_run.put(merged(obj, patch) | {"apiVersion": kind.api_version, "kind": kind.kind})
            for difference in adjustments.differences(resource, obj):
                report.differences.append(Finding(f"{kind.kind} {obj['metadata']['name']}", difference))


def _mark_inherited_rows(dry_run: DryRun) -> None:
    dnat_rules = {key.name for key in dry_run.caches.get(adjustments.DNAT_RULES, ())}
    vpcs = map(plain, dry_run.caches[VPCS.resource].all())
    dry_run.database.commit(northbound.vendor_marks(dry_run.database.replica, dnat_rules, vpcs))


def _label_gateway_nodes(dry_run: DryRun, report: Report) -> None:
    nodes = [plain(node) for node in dry_run.caches[NODES.resource].all()]
    for name in gateway_labels.unlabelled_gateways(nodes, dry_run.database.replica):
        dry_run.put({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": {gateway_labels.GATEWAY_LABEL: "true"}}})
        report.differences.append(
            Finding(f"Node {name}", f"it is a gateway, and gets {gateway_labels.GATEWAY_LABEL}=true back, which Kube-OVN has cleared")
        )


def _report_failures(dry_run: DryRun, report: Report) -> None:
    """Sorts the failures of *dry_run* into blockers and differences."""
    failures = [failure for failure in dry_run.failures if failure.reason != WAITING]
    blocking = _blocking_objects(dry_run, failures)
    for failure in failures:
        subject = _subject(failure.key, dry_run)
        if failure.reason in ("WorkloadExists", "DeploymentExists") and failure.key.resource in GATEWAYS:
            report.differences.append(Finding(subject, "its Pods are replaced, which pauses its traffic for seconds"))
        elif not _is_worth_reporting(failure):
            continue
        elif failure.key in blocking or failure.reason == "DeletionsHeld":
            report.blockers.append(Finding(subject, str(failure.message)))
        else:
            report.differences.append(Finding(subject, str(failure.message)))


def _blocking_objects(dry_run: DryRun, failures: Iterable[Failure]) -> set[Key]:
    """Returns the objects whose inherited rows are left, and those other than Pods that are refused."""
    held = {failure.key for failure in failures if failure.reason == ROWS_LEFT} - {CLUSTER_KEY}
    refused = {key for key in (*dry_run.engine.errors, *dry_run.engine.pending_rows.refused) if key.resource != PODS.resource}
    return held | refused


def _is_worth_reporting(failure: Failure) -> bool:
    if failure.key.name == objects.NAT_CONFIG and str(failure.message).startswith("data.image:"):
        return False  # the takeover removes it
    if failure.reason != ROWS_LEFT:
        return True
    if EGRESS_GATEWAY_ROWS in str(failure.message):
        return False  # they go with Kube-OVN's Deployment
    return failure.key == CLUSTER_KEY


def _pod_addresses(dry_run: DryRun) -> dict[Key, set[tuple[str, str]]]:
    cache = dry_run.caches[PODS.resource]
    pods = ((key, pod) for key in cache if (pod := cache.by_key(key)))
    return {
        key: {item for item in pod.metadata.annotations.items() if item[0].endswith(("/ip_address", "/mac_address"))} for key, pod in pods
    }


def _fates(before: Mapping[str, str], database: Database) -> dict[str, int]:
    after = (database.replica.get(table, uuid) for uuid, table in before.items())
    fates = collections.Counter("replaced" if row is None else "left" if row.is_inherited else "adopted" for row in after)
    return {fate: fates[fate] for fate in ("adopted", "replaced", "left")}


def _subject(key: Key, dry_run: DryRun) -> str:
    kind = dry_run.kinds.get(key.resource)
    return f"{kind.kind} {f'{key.namespace}/{key.name}'.lstrip('/')}" if kind else "the northbound database"


def as_json(report: Report) -> Json:
    findings = {name: [finding._asdict() for finding in getattr(report, name)] for name in ("differences", "blockers")}
    return {"ready": not report.blockers, **vars(report), **findings}


def as_text(report: Report) -> Iterator[str]:
    yield f"Kube-OVN {report.version or 'of an unknown version'}, installed by {report.installed_by}"
    if report.kept:
        yield from ("", "Taken over as they are", "  " + ", ".join(f"{count} {kind}" for kind, count in sorted(report.kept.items())))
        yield "  northbound rows: " + ", ".join(f"{count} {fate}" for fate, count in report.rows.items())
        yield from (
            ["  rows that are left are deleted with Kube-OVN's gateways, unless a finding below says that they stay"]
            if report.rows["left"]
            else ()
        )
    yield from _section("Different afterwards", report.differences)
    yield from ("", "Values for the chart", *(f"  {line}" for line in yaml.safe_dump(report.values).splitlines()))
    yield from _section("To fix first", report.blockers)
    yield from (
        "",
        "The cluster cannot be taken over yet."
        if report.blockers
        else "The cluster can be taken over: run `migrate start` with these options.",
    )


def _section(title: str, findings: Iterable[Finding]) -> Iterator[str]:
    """Each message once, below those whom it concerns."""
    subjects: dict[str, list[str]] = collections.defaultdict(list)
    for subject, message in findings:
        subjects[message].append(subject)
    yield from ("", title) if subjects else ()
    for message, names in subjects.items():
        yield f"  {', '.join(names[:5])}{f' and {len(names) - 5} more' if names[5:] else ''}"
        yield f"    {message}"
