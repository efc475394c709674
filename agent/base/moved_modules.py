"""Lets packages import the modules of ``ovnloom.agent`` by the names that they had up to 0.3.0."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

from ovnloom.core.base.renamed import deprecated

AGENT = "ovnloom.agent."
# By today's package, the former names of its modules.
MOVED = {
    "runtime": "server cni attach result conflist cni_findings gateways port_backup",
    "node": "host kernel notifications one_armed_routers host_check node_annotations condition",
    "flows": "fragments nat_announcements stale_connections ra_guard",
    "desired": "node_state pod_state plugin_kinds packages",
    "firewall": "nft forwarding inherited_rules firewall_probe",
    "pods": "request attachment ip_object pod_ports veth macvlan source_routes announce neighbours frames",
    "switch": "ovs uplink.vswitchd flow_keeper diff traffic",
    "base": "metrics undo uplink.patience",
}


def successor(fullname: str) -> str | None:
    """Returns today's name of a module that has moved."""
    for package, former_names in MOVED.items():
        if fullname.startswith(AGENT) and fullname.removeprefix(AGENT) in former_names.split():
            return f"{AGENT}{package}.{fullname.rpartition('.')[2]}"
    return None


class _Finder(MetaPathFinder, Loader):
    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(fullname, self) if successor(fullname) else None

    def exec_module(self, module: ModuleType) -> None:
        name = successor(module.__name__)
        assert name
        deprecated(module.__name__, name)
        sys.modules[module.__name__] = import_module(name)  # the import returns this entry


def install() -> None:
    sys.meta_path.insert(0, _Finder())
