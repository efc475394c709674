"""Lets packages import the modules of ``ovnloom.core`` by the names that they had in earlier releases."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

from ovnloom.core.base.renamed import deprecated, renamed

CORE = "ovnloom.core."
# The modules that have the contents of each today.
MOVED = {
    "attachments": "core.kube.attachments core.ipam.pod_leases sdk.attachments",
    "cluster": "core.kube.cluster",
    "definitions": "cli.definitions",
    "desired.host_rules": "sdk.internal.host_rules",
    "desired.ip_object": "sdk.internal.ip_objects",
    "desired.model": "core.desired.values core.ovn.keys",
    "documents": "core.base.documents",
    "engine.dry_run": "sdk.simulation.dry_run",
    "engine.plan": "cli.plan.plan",
    "engine.selector_index": "core.selectors.selector_index",
    "engine.selector_set": "core.selectors.selector_set",
    "engine.selector_sets": "core.selectors.selector_sets",
    "engine.set_membership": "core.selectors.set_membership",
    "errors": "core.base.errors",
    "explain": "cli.explain",
    "explain.answer": "cli.explain.answer",
    "explain.cluster_state": "cli.explain.cluster_state",
    "explain.collect": "cli.explain.collect",
    "explain.desired": "cli.explain.desired",
    "explain.installation": "cli.explain.installation",
    "explain.interfaces": "cli.explain.interfaces",
    "explain.node": "cli.explain.node",
    "explain.pod": "cli.explain.pod",
    "explain.stages": "cli.explain.stages",
    "hook_checks": "core.plugin_host.hook_checks",
    "ipam.audit": "cli.ipam.audit",
    "kube.crd_manifest": "cli.crd_manifest",
    "kube.defaults": "cli.plan.defaults core.kube.selectors",
    "kube.objects": "core.kube.resource",
    "kube.takeover": "cli.takeover",
    "kube.validation": "sdk.internal.validation",
    "limits": "core.base.limits",
    "manifests": "cli.plan.manifests",
    "multimap": "core.base.multimap",
    "names": "sdk.names",
    "net": "core.base.net",
    "ovn.batcher": "core.ovn.committer",
    "ovn.memory": "sdk.simulation.memory",
    "ovn.monitor": "sdk.internal.ovn.monitor",
    "ovn.priorities": "sdk.internal.ovn.priorities",
    "ovn.query": "sdk.internal.ovn.query",
    "ovn.reserved": "sdk.internal.ovn.reserved",
    "ovn.southbound": "sdk.internal.ovn.southbound",
    "packages": "core.plugin_host.packages",
    "plugins": "core.plugin_host.plugins core.plugin_host.loading",
    "pod_config": "core.kube.pod_config sdk.internal.pod_configs",
    "process.certificate_times": "sdk.internal.certificate_times",
    "process.certificates": "central.certificates sdk.internal.certificate_times sdk.pki",
    "process.exposition": "sdk.internal.exposition",
    "process.program": "sdk.internal.program",
    "rehearsal": "sdk.simulation.dry_run",
    "renamed": "core.base.renamed",
    "status": "core.kube.status",
    "tenants": "sdk.tenants",
    "testing": "sdk.testing",
    "testing_api": "sdk.simulation.api",
    "tls_errors": "core.base.tls_errors",
    "trace": "cli.trace",
    "trace.conntrack": "cli.trace.conntrack",
    "trace.flows": "cli.trace.flows",
    "trace.hop": "core.desired.hop",
    "trace.host": "cli.trace.host",
    "trace.live": "cli.trace.live",
    "trace.match": "sdk.internal.match",
    "trace.network": "cli.trace.network",
    "trace.nft": "cli.trace.nft",
    "trace.walk": "cli.trace.walk",
    "unsupported": "core.plugin_host.unsupported",
    "version": "core.base.version",
    "view": "core.reading.view core.reading.readers core.reading.objects",
    "wait": "core.base.wait",
    "workers": "core.process.workers core.reading.contexts",
}
# By module: former name -> today's.
NAMES = {
    "cluster": {"CLUSTER": "CLUSTER_KEY"},
    "desired.model": {
        "Child": "ManagedObject",
        "Default": "SpecDefault",
        "Extend": "MapEntries",
        "Lease": "AddressLease",
        "Member": "SetElement",
        "Pool": "SubnetAddresses",
        "Slot": "ParentColumn",
    },
    "explain.desired": {"Rehearsed": "DryRunResult"},
    "plugins": {"Outcome": "HookResult", "says": "first_answer"},
    "rehearsal": {"Rehearsal": "DryRun", "copy_of": "load_database", "failed": "messages_by_object"},
    "testing": {"World": "FakeCluster"},
    "view": {"touched": "changed_reads"},
    "workers": {"CALM": "STABLE_AFTER", "Desk": "WorkerContext"},
}
# By module and class: former field -> today's.
FIELDS = {
    "desired.model": {
        "AddressRequest": {"pools": "subnets"},
        "Child": {"once": "create_only"},
        "Lease": {"pool": "subnet"},
        "Row": {"within": "parent"},
    },
    "kube.objects": {"Kind": {"fault": "invalid_reason", "cold": "compressed", "asked": "render_if"}},
    "workers": {"Workers": {"desk": "context", "tell": "report"}},
}


class _Finder(MetaPathFinder, Loader):
    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        is_moved = fullname.startswith(CORE) and fullname.removeprefix(CORE) in MOVED
        return ModuleSpec(fullname, self, is_package=True) if is_moved else None

    def exec_module(self, module: ModuleType) -> None:
        former, names = module.__name__.removeprefix(CORE), vars(module)
        successors = [import_module(f"ovnloom.{name}") for name in MOVED[former].split()]
        for successor in successors:
            names |= {name: value for name, value in vars(successor).items() if name[0] != "_" or name == "__getattr__"}
        names |= {old: names[new] for old, new in NAMES.get(former, {}).items()}
        names |= {name: renamed(names[name], **fields) for name, fields in FIELDS.get(former, {}).items()}
        deprecated(module.__name__, f"ovnloom.sdk (the code is in {successors[0].__name__})")


def install() -> None:
    """Before other finders, which would take a folder that has only stale bytecode left for a package."""
    sys.meta_path.insert(0, _Finder())
