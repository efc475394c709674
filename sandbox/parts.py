"""The full tier, in named parts that each take at most 40 minutes on two cores. A release needs all of them on one commit."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Literal

from ovnloom.sandbox import bed, checks, conformance, kernel_tests, specs, teardown
from ovnloom.sandbox.host import NotReady
from ovnloom.sandbox.phases import Run
from ovnloom.sandbox.plan import Options, Plan, make_plan
from ovnloom.sandbox.progress import Board

FULL = {"OVNLOOM_TESTS": "full"}
DEFAULT_TESTS = {"OVNLOOM_TESTS": ""}
SPECS_AT_ONCE = 4
OF_KUBE_OVN = ("OVNLOOM_KUBE_OVN_CHART", "OVNLOOM_KUBE_OVN_IMAGES", "OVNLOOM_MULTUS")  # see tests/upgrade/kube_ovn.py
How = Literal["default tier", "one process", "side by side", "cluster phases", "guest", "specs"]


@dataclass(frozen=True, slots=True)
class Part:
    """Runs the tests in *paths* and not in *without*, of which *keyword* (pytest's ``-k``) may choose some, on a new *cluster* if any.

    *variables* are set for them. *needs* names variables that the caller has to set.
    *builds* has variables that choose other packages, such as ``OVNLOOM_OVN``.
    """

    name: str
    paths: tuple[str, ...] = ()
    without: tuple[str, ...] = ()
    keyword: str = ""
    how: How = "one process"
    cluster: Options | None = None
    choice: specs.Choice | None = None
    variables: Mapping[str, str] = field(default_factory=dict)
    needs: tuple[str, ...] = ()
    builds: Mapping[str, str] = field(default_factory=dict)

    @property
    def arguments(self) -> list[str]:
        keyword = ["-k", self.keyword] if self.keyword else []
        return [*self.paths, *(f"--ignore={path}" for path in self.without), *keyword]


def split(part: Part, **keywords: str) -> list[Part]:
    """Returns a part for each of *keywords*, and *part* itself with all other tests."""
    chosen = [replace(part, name=name.replace("_", "-"), keyword=keyword) for name, keyword in keywords.items()]
    return [replace(part, keyword=f"not ({' or '.join(keywords.values())})"), *chosen]


def files(folder: str, *names: str) -> tuple[str, ...]:
    return tuple(f"tests/{folder}/test_{name}.py" for name in names)


def folders(*names: str) -> tuple[str, ...]:
    return tuple(f"tests/{name}" for name in names)


CONTAINERS, MIXED, MACHINES = Options(), Options(nodes=1, machines=1), Options(nodes=0, machines=2)
PATHS = folders("e2e/paths")
TRIPLES = ("triples-0", "triples-1", "triples-2", "triples-3")  # each has about as many Pods as the pairs
ALERTS, WIRE, OUTAGES, MANY_VPCS = (files("e2e", name) for name in ("alerts", "on_the_wire", "outages", "many_vpcs"))
FROM_RELEASE, CILIUM = files("upgrade", "from_release"), files("addons", "cilium")
FROM_KUBE_OVN, INTERRUPTED = files("upgrade", "from_kube_ovn"), "interrupted or middle"
WITH_TLS_AND_NFTABLES = {"OVNLOOM_KUBE_OVN_STACK": "dual", "OVNLOOM_KUBE_OVN_TLS": "true", "OVNLOOM_KUBE_OVN_PROXY": "nftables"}
UPLINKS = files("kernel", "uplinks", "uplink_services")
OVN_UPGRADE = files("kernel", "another_ovn")
OVN_26_03 = {"OVNLOOM_OVN": "26.03", "OVNLOOM_IMAGE": ""}
PARTS = (
    Part("default", how="default tier"),
    Part("unit", folders("plugins", "core", "cli", "conventions", "compat", "takeover", "monitoring", "cni"), how="side by side"),
    Part("servers", folders("functional", "agent"), how="side by side"),
    Part("packaging", folders("packaging", "chaos"), how="side by side"),
    Part("sandbox", folders("sandbox")),
    Part("kernel", kernel_tests.TESTS, without=(*UPLINKS, *OVN_UPGRADE), how="guest"),
    Part("kernel-plugins", kernel_tests.MORE_TESTS, how="guest"),
    Part("kernel-uplinks", UPLINKS, how="guest"),
    Part("kernel-ovn-upgrade", (*OVN_UPGRADE, *files("packaging", "older_controller")), how="guest"),
    Part("kernel-ovn-upgrade-26.03", OVN_UPGRADE, how="guest", builds=OVN_26_03),
    Part("kernel-26.03", kernel_tests.TESTS, how="guest", variables=DEFAULT_TESTS, builds=OVN_26_03),
    Part("servers-26.03", folders("functional", "agent"), how="side by side", variables=DEFAULT_TESTS, builds=OVN_26_03),
    Part(
        "kubernetes-1.30",
        folders("e2e"),
        without=files("e2e", "topology"),
        how="cluster phases",
        cluster=Options(kubernetes="1.30.3"),
        variables=DEFAULT_TESTS,
    ),
    Part(
        "kubernetes-1.36",
        folders("e2e"),
        how="cluster phases",
        cluster=Options(kubernetes="1.36.8"),
        variables=DEFAULT_TESTS,
        builds={"OVNLOOM_CONTAINERD": "2"},
    ),
    Part("cluster", folders("e2e"), without=(*PATHS, *ALERTS, *WIRE, *OUTAGES, *MANY_VPCS), how="cluster phases", cluster=CONTAINERS),
    *split(Part("pairs", PATHS, cluster=CONTAINERS), **{name: name for name in TRIPLES}),
    Part("alerts", ALERTS, cluster=CONTAINERS),
    Part("gateways", (*WIRE, *OUTAGES), cluster=CONTAINERS),
    Part("many-vpcs", MANY_VPCS, cluster=CONTAINERS),
    Part("bgp-kernel", (*files("e2e", "tenant_networks"), *files("machines", "routed_paths")), cluster=Options(nodes=1, machines=2)),
    Part("domains-kernel", files("e2e", "domains"), keyword="new_pod or custom_vpc or killed or both or ovs-ovn", cluster=MIXED),
    Part("soak", files("soak", "second_day"), cluster=CONTAINERS),
    Part("specs", how="specs", cluster=CONTAINERS, choice=specs.THE_REST),
    Part("specs-serial", how="specs", cluster=CONTAINERS, choice=specs.SERIAL),
    Part("specs-policies", how="specs", cluster=CONTAINERS, choice=specs.POLICIES),
    Part("upgrade-0.3", FROM_RELEASE, variables={"OVNLOOM_UPGRADE_FROM": "ba2bcd44"}),
    Part("upgrade-0.2", FROM_RELEASE, variables={"OVNLOOM_UPGRADE_FROM": "fa7d3277"}),
    Part("upgrade-0.1", FROM_RELEASE, variables={"OVNLOOM_UPGRADE_FROM": "55e9cad0"}),
    Part("upgrade-early", files("upgrade", "from_early_release")),
    Part("masters", files("upgrade", "masters")),
    Part("other-cni", files("upgrade", "from_another_cni")),
    Part("takeover", FROM_KUBE_OVN, keyword=f"not ({INTERRUPTED})", variables=WITH_TLS_AND_NFTABLES, needs=OF_KUBE_OVN),
    Part("takeover-interrupted", FROM_KUBE_OVN, keyword=INTERRUPTED, needs=OF_KUBE_OVN),
    Part("takeover-kernel", files("upgrade", "kernel_takeover"), needs=OF_KUBE_OVN[:2]),
    Part("takeover-kubevirt", files("upgrade", "takeover_with_a_machine"), needs=(*OF_KUBE_OVN[:2], "OVNLOOM_KUBEVIRT")),
    Part("addons", files("addons", "metallb", "local_dns", "virtual_machine"), cluster=CONTAINERS),
    Part("kubevirt", files("addons", "kubevirt_itself"), cluster=CONTAINERS, needs=("OVNLOOM_KUBEVIRT", "OVNLOOM_MULTUS")),
    Part("harvester", files("upgrade", "harvester"), needs=("OVNLOOM_MULTUS",)),
    Part("genestack", files("upgrade", "genestack")),
    Part("cozystack", files("upgrade", "cozystack"), needs=("OVNLOOM_MULTUS",)),
    Part("cilium", (*files("addons", "cilium_on_a_node"), *CILIUM), keyword="not kernels", cluster=CONTAINERS),
    Part("cilium-kernel", CILIUM, keyword="kernels", cluster=MIXED),
    *split(
        Part("machines", files("machines", "defaults"), cluster=MACHINES),
        machines_reboot="reboot or empty_disk",
    ),
    Part("kubeadm", files("machines", "kubeadm")),
)
BY_NAME = {part.name: part for part in PARTS}


def run_part(run: Run, part: Part, *, install: bool) -> None:
    """Runs *part* on the cluster name of *run*, which is removed before and afterwards. Raises ``NotReady`` without what it needs."""
    if unset := [name for name in part.needs if not os.environ.get(name)]:
        raise NotReady(f"the part {part.name} needs {', '.join(unset)} in the environment (docs/testing.md)")
    plan = make_plan(run.plan.cache, run.plan.name, part.cluster or Options())
    teardown.down(plan)
    environment = dict(os.environ)
    os.environ.update(part.builds)
    try:
        if part.how == "default tier":
            run.variables = {"OVNLOOM_TESTS": "", "CI_NO_SKIP": "1"}
            checks.run_default_tier(run, install=install)
            return
        run.variables = {**FULL, **part.variables}
        run.phase("builds", partial(checks.build_everything, plan, run.board, install=install))
        if part.cluster:
            run.phase("cluster: start", partial(_start, plan, run.board, install=install))
        _run_tests(run, plan, part, install=install)
    finally:
        os.environ.clear()
        os.environ.update(environment)
        teardown.down(plan)


def _start(plan: Plan, board: Board, *, install: bool) -> None:
    bed.up(plan, board, install_packages=install, bare=False)


def _run_tests(run: Run, plan: Plan, part: Part, *, install: bool) -> None:
    if part.choice:
        at_once = 1 if part.choice == specs.SERIAL else SPECS_AT_ONCE
        run.phase(part.name, partial(conformance.run, plan, run.board, part.choice, at_once))
    elif part.how == "guest":
        run.phase(part.name, partial(checks.run_in_guest, run, *part.arguments, install=install))
    elif part.how == "cluster phases":
        checks.run_cluster_tests(run, *part.arguments)
    else:
        run.tests(part.name, *part.arguments, processes=checks.CPUS + 1 if part.how == "side by side" else 1)
