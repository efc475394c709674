"""docs/packages.md, on the bed: somebody else's package comes in an image, changes a pod, has a DaemonSet, and goes again."""

from __future__ import annotations

import shutil
from pathlib import Path

import yaml

from ovnloom.sandbox import install
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sdk import readme
from tests.conventions.repository import text
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Pod, ping, pod_spec
from tests.thorough import on_demand
from tests.workshop import Workshop

PACKAGE = Path(__file__).parent / "package"
PORT = 10690


def steps(section: str) -> str:
    """The commands of docs/packages.md, for this package, on the bed that is up."""
    block, _taken_off = readme.blocks(readme.sections(text("docs/packages.md"))[section], "sh")
    return "".join(line for line in block.replace("rate-limit", "beacon").splitlines(keepends=True) if not line.startswith("./loom up"))


def marked(cluster: Cluster, pod: Pod) -> bool:
    return "beacon=dark" in cluster.northbound("--columns=external_ids", "list", "Logical_Switch_Port", f"{pod.name}.{pod.namespace}")


def counted(cluster: Cluster, pod: Pod) -> str:
    """The metrics of the program on the node of *pod*, which asks for them."""
    [told] = cluster.all("pod", SYSTEM, "--selector=app=beacon", f"--field-selector=spec.nodeName={pod.node}")
    page = f"http://{told['status']['podIP']}:{PORT}/metrics"
    return cluster.inside(
        pod, "python3", "-c", f"import urllib.request; print(urllib.request.urlopen({page!r}, timeout=5).read().decode())"
    )


@on_demand
def test_a_package_of_somebody_else_works_and_goes(cluster: Cluster, namespace: str, tmp_path: Path) -> None:
    workshop = Workshop(tmp_path, {"loom": str(CHECKOUT / "loom")})
    folder = Path(shutil.copytree(PACKAGE, workshop.home / "beacon"))
    (folder / "loom").symlink_to(workshop.program("loom"))
    try:
        workshop.script("pip wheel --no-deps --wheel-dir dist .", "beacon")
        workshop.script(steps("Try it on one machine"), "beacon")
        cluster.wait(f"jsonpath={{.status.numberReady}}={len(cluster.plan.nodes)}", "daemonset/beacon", namespace=SYSTEM)
        notes = {"dark": {"example.com/beacon": "dark"}, "light": {}}
        node, idle = cluster.plan.nodes[-1], ["sleep", "inf"]
        dark, light = cluster.run_pods(
            namespace, *(pod_spec(namespace, name, node=node, image=TOOLS, command=idle, notes=notes[name]) for name in notes)
        )
        cluster.settle()
        for family in cluster.families:
            assert cluster.is_blocked(dark, ping(cluster.node_address(node, family), seconds=2))
            cluster.pings(light, cluster.node_address(node, family))
        assert marked(cluster, dark) and not marked(cluster, light)
        cluster.eventually(lambda: "\nbeacon_dark_pods 1.0\n" in counted(cluster, light), "the dark pod is counted")
        # the plugin first, then its package
        (folder / "own.yaml").write_text(yaml.safe_dump({"config": {"morePlugins": {"beacon": None}}}))
        install.helm(cluster.plan, folder / "values.yaml", folder / "own.yaml")
        cluster.eventually(lambda: not marked(cluster, dark), "end of what the plugin made in OVN")
        assert not cluster.all("daemonset,serviceaccount", SYSTEM, "--selector=ovnloom.io/plugin=beacon")
    finally:
        workshop.script("./loom install", "beacon")
    cluster.steady()
    cluster.settle()
    cluster.pings(dark, cluster.node_address(node, "4"))
