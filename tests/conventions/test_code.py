"""STYLE as tests: imports, words, numbers and names that are spelled once."""

from __future__ import annotations

import ast
from collections import Counter
from importlib.metadata import entry_points
from pathlib import Path

from tests.conventions import repository, rules

# Features that are plugins, or will be. Words of addressing (vpc is one: it is where a Subnet lives) and of Kubernetes are core's own,
# so `service` counts only where it is not one of the words below.
FEATURES = {
    "acl", "qos", "mirror", "speaker", "pinger", "underlay", "nat", "dnat", "snat", "eip", "bgp", "dhcp", "vip", "security", "policy",
    "service", "tproxy", "ipsec", "dns",
}  # fmt: skip
ALLOWED = {
    # fields of the Subnet kind: the API's names. Core reads none of them, it only decodes them
    "nat_outgoing", "nat_outgoing_policy_rules", "vips", "acls", "NatMatch", "NatRule", "SubnetAcl",
    "enable_dhcp", "policy_routing_priority", "policy_routing_table_id",
    # of the cluster's configuration: what a Service is given an address from
    "service_cidr",
    "restart_policy",  # a Pod's restartPolicy
    "NAMESPACE_DNS",  # of Python's uuid
    "OvsQos", "OvsMirror",  # tables of a switch, which plugins fill
}  # fmt: skip


def faults(found: dict[Path, list[str]]) -> str:
    return "\n".join(f"{path}: {fault}" for path, listed in sorted(found.items()) for fault in listed)


def test_imports_are_absolute() -> None:
    parts = set(repository.PARTS) - {"tests"}
    found = {p: list(rules.relative_imports(repository.tree(p), parts)) for p in repository.python()}
    assert not faults(found), faults(found)


# Started by name, or there for others' tests.
STARTED = {
    "ovnloom.plugins.acl.fqdn.commands",
    "ovnloom.agent.downgrade",  # by match.sh
    "ovnloom.agent.drain",  # by start-ovs.sh
    "ovnloom.sdk.internal.ovn.priorities",
    "ovnloom.plugins.encryption.remove",
    "ovnloom.plugins.interconnect.controller",
    "ovnloom.plugins.monitor.commands",
    "ovnloom.plugins.flows.commands",
    "ovnloom.plugins.page.commands",
    "ovnloom.plugins.pinger.commands",
    "ovnloom.plugins.speaker.commands",
    "ovnloom.cli.main",
    "ovnloom.cli.kubectl_ko.main",
    "ovnloom.agent.main",
}


def test_no_module_lies_idle() -> None:
    """Each module of the product is imported by another one: what only its own test uses is deleted."""
    imported = set()
    for path in repository.python("core", "sdk", "plugins", "agent", "central", "cli", "cni", "sandbox"):
        for node in rules.statements(repository.tree(path)):
            if isinstance(node, ast.ImportFrom) and node.module:
                imported |= {node.module, *(f"{node.module}.{alias.name}" for alias in node.names)}
            elif isinstance(node, ast.Import):
                imported |= {alias.name for alias in node.names}
    modules = {p: "ovnloom." + ".".join(p.with_suffix("").parts) for p in repository.python("core", "agent", "central", "cli", "plugins")}
    entries = {f"ovnloom.plugins.{name}.{module}" for name in repository.plugins() for module in ("plugin", "agent")}
    entries |= {entry.module for entry in entry_points(group="ovnloom.node_drivers")}
    modules = {p: name for p, name in modules.items() if p.name not in ("__init__.py", "__main__.py")}
    idle = [str(p) for p, name in modules.items() if name not in imported | STARTED | entries]
    assert not idle, idle


def test_no_feature_has_its_name_in_core() -> None:
    features = FEATURES | (set(repository.plugins()) - {"subnet", "vpc", "node", "gateway", "monitor", "page"})  # of OVSDB, of lists
    used = {name for p in repository.python("core") for name, _ in rules.identifiers(repository.tree(p))}
    assert used >= ALLOWED, f"no exception needed any more for {ALLOWED - used}"
    found = {p: list(rules.feature_names(repository.tree(p), features, ALLOWED)) for p in repository.python("core")}
    assert not faults(found), faults(found)


def test_keys_are_spelled_once() -> None:
    alone = Path("cli/kubectl_ko")  # runs on users' machines without the rest
    paths = [p for p in repository.python("core", "sdk", "plugins", "agent", "central", "cli") if alone not in p.parents]
    counts = Counter(key for path in paths for key in rules.spelled_keys(repository.tree(path)))
    assert not [key for key, count in counts.items() if count > 1], "a key that several parts share belongs in sdk/names.py"


# Reserved by two plugins for one purpose: reserve_priority compares that. Ways out of the cluster, and traffic of Subnets and nodes.
SHARED = {("ACL", 3000), *(("Logical_Router_Policy", number) for number in (29000, 29250, 29412, 31000))}


def test_priorities_are_reserved() -> None:
    taken: dict[tuple[str, int], Path] = {}
    for path in repository.python("plugins"):
        for table, number in rules.reserved(repository.tree(path)):
            assert (table, number) not in taken.keys() - SHARED, f"{path}: {table} {number} is reserved in {taken[table, number]}"
            taken[table, number] = path
    assert taken, "no plugin reserves a priority: this test looks in the wrong place"
    numbers = {number for _, number in taken if number > 9}  # single digits mean other things everywhere
    found = {p: list(rules.spelled_priorities(repository.tree(p), numbers)) for p in repository.python("plugins", "agent")}
    assert not faults(found), faults(found)


def test_metric_names() -> None:
    found = {p: list(rules.metric_names(repository.tree(p))) for p in repository.python("core", "plugins", "agent", "central", "cli")}
    assert not faults(found), faults(found)


def test_nothing_of_one_machine() -> None:
    examples = {Path("tests/conventions/rules.py"), Path("tests/conventions/test_rules.py")}
    paths = [p for p in repository.files() if p.suffix not in (".gz", ".sum", ".png") and p not in examples]
    found = {p: list(rules.foreign_words((repository.ROOT / p).read_text(errors="replace"))) for p in paths}
    assert paths and not faults(found), faults(found)
