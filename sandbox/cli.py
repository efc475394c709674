"""The verbs of `./loom`."""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Annotated, Literal, NoReturn

import typer

from ovnloom.cni.build import TARGETS
from ovnloom.sandbox import bed, build, checks, cluster, datacentre, internet, parts, release, results, scale_page, teardown, web
from ovnloom.sandbox import bench as bench_run
from ovnloom.sandbox import conformance as conformance_suite
from ovnloom.sandbox import dev as dev_loop
from ovnloom.sandbox import install as chart
from ovnloom.sandbox import package as packages
from ovnloom.sandbox import scale as bench_scale
from ovnloom.sandbox import whole as bench_whole
from ovnloom.sandbox.command import CommandFailed
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.download import NotPublished
from ovnloom.sandbox.host import NotReady, require
from ovnloom.sandbox.manual import tools as manual
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.phases import Run
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, VLANS, BadPlan, Kernel, Options, Plan, Proxy, Stack, load_plan, make_plan
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.ready import TooLate
from ovnloom.sandbox.specs import CHOICES, choice
from ovnloom.sandbox.supply import Origin

app = typer.Typer(
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    help="ovnloom on one machine: a real cluster, and its tests.",
)
PASS_ON = {"allow_extra_args": True, "ignore_unknown_options": True, "help_option_names": list[str]()}
WITH_ARGUMENTS = {"allow_extra_args": True, "ignore_unknown_options": True}
PLACES = ("lan", "out", *VLANS, "router", "switch")  # where `exec` runs programs, beside the nodes
EXPECTED = (BadPlan, NotReady, NotPublished, CommandFailed, TooLate)  # errors that are a message, not a traceback
FULL_TIER_NAME = "full"  # of the cluster that each part creates and removes
DEFAULT_NAME = os.environ.get("OVNLOOM_BED") or "loom"

Name = Annotated[str, typer.Option("--name", help="Name of the cluster. Several can run side by side.")]
KernelOption = Annotated[Kernel, typer.Option("--kernel", help="The Debian release whose kernel guests boot.")]
NoInstall = Annotated[bool, typer.Option("--no-install", help="List missing Debian packages instead of installing them.")]
Download = Annotated[bool, typer.Option("--download", help="Download Kubernetes, etcd, Helm and CoreDNS from their projects' sites.")]
FromSource = Annotated[bool, typer.Option("--from-source", help="Build Kubernetes, etcd and Helm instead of taking released packages.")]


def origin_of(download: bool, from_source: bool) -> Origin:
    if download and from_source:
        raise typer.BadParameter("give either --download or --from-source")
    return "download" if download else "source" if from_source else "packages"


def plan_of(name: str, options: Options | None = None) -> Plan:
    return make_plan(default_cache(), name, options or Options())


def running(name: str) -> Plan:
    """The cluster called *name*. Raises ``BadPlan`` when there is none."""
    saved = load_plan(default_cache(), name)
    if saved is None:
        raise BadPlan(f"no cluster {name!r} is up: ./loom up" + ("" if name == "loom" else f" --name {name}"))
    return saved[0]


def words_after(verb: str) -> list[str]:
    """The words of the command line as they are: the parser would swallow a `--` that is meant for another program."""
    return sys.argv[sys.argv.index(verb) + 1 :]


@app.command()
def up(
    nodes: Annotated[int | None, typer.Option(help="Number of nodes that are containers: 3, or 0 with --machines.")] = None,
    machines: Annotated[int, typer.Option(help="Number of nodes that are QEMU guests with Debian's kernel and systemd.")] = 0,
    kernel: KernelOption = "debian13",
    stack: Annotated[Stack, typer.Option(help="IP versions of nodes, pods and services.")] = "dual",
    proxy: Annotated[Proxy, typer.Option(help="Mode of kube-proxy.")] = "nftables",
    masters: Annotated[int, typer.Option(help="Number of nodes with OVN databases: 1, 3 or 5.")] = 1,
    kubernetes: Annotated[str, typer.Option(help="Another release of Kubernetes, such as 1.30.3. Most have to be compiled.")] = "",
    name: Name = DEFAULT_NAME,
    beside: Annotated[str, typer.Option(help="A running cluster: this one is wired to it, and has other addresses.")] = "",
    bare: Annotated[bool, typer.Option("--bare", help="Kubernetes only, without a network.")] = False,
    no_install: NoInstall = False,
    download: Download = False,
    from_source: FromSource = False,
) -> None:
    """Creates a cluster with the current code, or updates it. An unhealthy one is deleted and created anew."""
    containers = nodes if nodes is not None else 0 if machines else 3
    begun = time.monotonic()
    plan = plan_of(name, Options(containers, stack, proxy, masters, beside, machines, kernel, kubernetes.removeprefix("v")))
    board = Board()
    if bed.up(plan, board, install_packages=not no_install, bare=bare, origin=origin_of(download, from_source)):
        hint = "it has no network yet (sandbox/README.md, Install by hand)" if bare else "try: ./loom kubectl get pods -A -o wide"
        board.say(f"the cluster {name!r} is up after {time.monotonic() - begun:.1f} s; {hint}")
    else:
        board.say(f"the cluster {name!r} is up already, with the present code: nothing to do")


@app.command()
def down(name: Name = DEFAULT_NAME) -> None:
    """Removes the cluster: containers, namespaces, processes, mounts, cgroups, files."""
    begun, plan = time.monotonic(), plan_of(name)
    with plan.cache.lock(f"bed-{name}"):
        left = teardown.down(plan)
    print(f"{time.monotonic() - begun:.1f} s; left: {left}")
    if left:
        raise typer.Exit(1)


@app.command()
def status(name: Name = DEFAULT_NAME) -> None:
    """The cluster's nodes, the hosts in VLANs, and what of the cluster the kernel has."""
    saved = load_plan(default_cache(), name)
    left = teardown.remains(plan_of(name))
    if saved is None:
        print(f"bed {name!r}: down" if not left else f"bed {name!r}: an `up` that did not come to an end; there is: {left}")
        raise typer.Exit(1)
    plan, facts = saved
    print(f"bed {name!r}: {bed.describe(plan.options, facts.get('bare') == 'yes')}; KUBECONFIG {plan.kubeconfig}")
    for node in bed.nodes(plan):
        state = "Ready" if node.ready else "NotReady"
        print(f"  {node.name}  {state if node.running else 'gone'}  {node.version}  {' '.join(node.addresses)}")
    for host, vlan in VLANS.items():
        own, gateway = (datacentre.addresses(plan, vlan, number).replace(",", " ") for number in (OUTSIDE, GATEWAY))
        print(f"  {host}  {f'VLAN {vlan}' if vlan else 'no VLAN'}  {own}  gateway {gateway}")
    print(f"  {len(left.containers)} containers, {len(left.spaces)} namespaces, {len(left.processes)} processes, {len(left.mounts)} mounts")


@app.command(name="build")
def build_command(
    name: Name = DEFAULT_NAME, no_install: NoInstall = False, download: Download = False, from_source: FromSource = False
) -> None:
    """Makes everything a cluster stands on: programs, Debian folders, images."""
    board = Board()
    build.build_all(plan_of(name), board, install=not no_install, origin=origin_of(download, from_source))
    board.say("everything is built")


@app.command(name="web")
def web_command() -> None:
    """Checks the types of plugins/page/web, and builds its script into plugins/page/static."""
    require(Board(), install=True, more=web.PROGRAMS)
    for name, text in web.built(default_cache()).items():
        (web.STATIC / name).write_text(text)


@app.command()
def docs(
    serve: Annotated[bool, typer.Option("--serve", help="Then serve it on 127.0.0.1 until Ctrl-C.")] = False,
    port: Annotated[int, typer.Option(min=0, max=65535, help="The port for --serve; 0 takes a free one.")] = 8000,
    url: Annotated[str, typer.Option(help="Where the site will be published.")] = "",
    source_url: Annotated[str, typer.Option(help="Where the checkout's files can be read. Without it, links to them are text.")] = "",
) -> None:
    """Builds the manual as a site, in build/site. Fails for a broken link, and for a page that docs/README.md does not list."""
    manual.build(default_cache(), manual.OUTPUT, url=url, source_url=source_url)
    print(f"the site is in {manual.OUTPUT}")
    if serve:
        with manual.server(manual.OUTPUT, port) as server:
            print(f"http://127.0.0.1:{server.server_port}/", flush=True)
            server.serve_forever()


@app.command(name="release")
def release_command(
    output: Annotated[Path, typer.Option(help="An empty folder for the files.")] = Path("dist"),
    registry: Annotated[str, typer.Option(help="Where the image will be published; the chart's default.")] = release.REGISTRY,
    arch: Annotated[list[str] | None, typer.Option(help="An architecture to build the image for. Repeatable. Default: all.")] = None,
) -> None:
    """Builds the wheel, the chart archive, the images, kubectl-ko and their checksums from the last commit."""
    release.build(default_cache(), Board(), output.resolve(), registry, arch or list(TARGETS))


@app.command(context_settings=PASS_ON)
def kubectl(context: typer.Context) -> None:
    """kubectl against the cluster $OVNLOOM_BED (default: loom), from its `lan` namespace."""
    if not (plan_of(DEFAULT_NAME).bin / "kubectl").exists() and asks_for_help(words_after("kubectl")):
        print_help(context)
    run_beside(cluster.kubectl_command, words_after("kubectl"))


@app.command(context_settings=PASS_ON)
def ko() -> None:
    """`kubectl ko` against the cluster $OVNLOOM_BED, as a user's machine runs it."""
    words = words_after("ko")
    if "page" in words and not asks_for_help(words):  # the browser is not in the cluster's network
        plan = running(DEFAULT_NAME)
        os.execvp("env", cluster.ko_command(plan, f"--kubeconfig={cluster.relayed_kubeconfig(plan)}", *words))
    run_beside(cluster.ko_command, words)


def run_beside(command: Callable[..., list[str]], words: list[str]) -> NoReturn:
    """Runs *command* with *words* in the cluster's `lan`. Help needs no cluster: without one the kubeconfig does not
    exist, so no cluster is asked.
    """
    if asks_for_help(words) and load_plan(default_cache(), DEFAULT_NAME) is None:
        argv = command(plan_of(DEFAULT_NAME), *words)
    else:
        plan = running(DEFAULT_NAME)
        argv = cluster.in_lan(plan, *command(plan, *words))
    os.execvp(argv[0], argv)


def asks_for_help(words: list[str]) -> bool:
    return not words or not {"--help", "-h"}.isdisjoint(words)


def print_help(context: typer.Context) -> NoReturn:
    print(context.get_help())
    raise typer.Exit


@app.command(name="exec", context_settings=PASS_ON)
def exec_command(context: typer.Context, place: Annotated[str, typer.Argument(help=f"node1, node2, …, {', '.join(PLACES)}.")]) -> None:
    """Runs a program on a node, on its network (`lan`), on a host outside (`out`), or on a host or the router of the data centre:
    `./loom exec node1 ip route`. By default it is a shell.
    """
    if place in ("--help", "-h"):
        print_help(context)
    plan, words = running(DEFAULT_NAME), words_after("exec")[1:] or ["sh"]
    if place in plan.nodes:
        argv = Machine(plan, place).argv(*words, terminal=sys.stdin.isatty())
    elif place in ("lan", "out"):
        argv = ["ip", "netns", "exec", plan.space(place), *words]
    elif place in PLACES:
        argv = datacentre.on_host(plan, place, *words)
    else:
        raise BadPlan(f"no place {place!r}: {', '.join([*plan.nodes, *PLACES])}")
    os.execvp(argv[0], argv)


@app.command(name="internet")
def internet_command(name: Name = DEFAULT_NAME) -> None:
    """Plays the Internet for the cluster until Ctrl-C: example.com and example.org resolve to changing addresses, which serve HTTP."""
    argv = internet.argv(running(name))
    os.execvp(argv[0], argv)


@app.command()
def dev(
    name: Name = DEFAULT_NAME,
    once: Annotated[bool, typer.Option("--once", help="Update the pods once and exit.")] = False,
) -> None:
    """Brings changed code into all pods of ours, and goes on doing so until Ctrl-C."""
    plan, board = running(name), Board()
    if not dev_loop.bring(plan, board):
        board.say("the pods have the present code")
    if not once:
        board.say("watching the sources; Ctrl-C ends it")
        dev_loop.watch(plan, board)


@app.command()
def image(
    image: Annotated[str, typer.Argument(help="Full name of the image: registry.example.com/rate-limit:1.0.")],
    folder: Annotated[Path, typer.Argument(help="Folder with the content of /packages: wheels, or the output of `pip install --target`.")],
    name: Name = DEFAULT_NAME,
) -> None:
    """Gives all nodes an image with the packages of a plugin (docs/packages.md)."""
    packages.bring(running(name), image, folder)


@app.command()
def install(
    values: Annotated[list[Path], typer.Option("--values", "-f", help="File with values for the chart. Repeatable.")] = [],  # noqa: B006
    name: Name = DEFAULT_NAME,
) -> None:
    """`helm upgrade` with the cluster's values and yours over them; without any it takes yours back."""
    plan, board = running(name), Board()
    with board.live():
        with board.step("helm upgrade"):
            chart.helm(plan, *values)
        with board.step("pods Ready"):
            chart.wait_rollout(plan)


@app.command(context_settings=WITH_ARGUMENTS)
def test(
    context: typer.Context,
    kind: Annotated[str, typer.Argument(help="fast, ovn, node, kernel, e2e, all or full.")] = "all",
    kernel: KernelOption = "debian13",
) -> None:
    """Linters and tests; builds and boots what the kind needs. Further arguments go to pytest.

    `test full [PART …]` runs parts of the full tier: by default those that `./loom parts` shows as missing. See docs/testing.md.
    """
    words = [word for word in context.args if word != "--no-install"]
    install = len(words) == len(context.args)
    whole = kind == "all" and not words
    if kind == "full" or (whole and os.environ.get("OVNLOOM_TESTS") == "full"):
        raise typer.Exit(0 if run_parts(words, install=install) else 1)
    if whole:
        passed = run_recorded("default", plan_of(DEFAULT_NAME), partial(checks.run_default_tier, install=install))
        raise typer.Exit(0 if passed else 1)
    if kind not in checks.MARKS:
        raise BadPlan(f"no kind of test {kind!r}: {', '.join(checks.MARKS)}, full")
    raise typer.Exit(checks.run_kind(plan_of(DEFAULT_NAME), Board(), kind, words, install=install, kernel=kernel))


def run_parts(names: list[str], *, install: bool) -> bool:
    """Runs parts of the full tier, and returns whether all passed. One that cannot run does not stop the others."""
    if unknown := [name for name in names if name not in parts.BY_NAME]:
        raise BadPlan(f"no part {unknown[0]!r}; choose from {', '.join(parts.BY_NAME)}")
    plan, failed = plan_of(FULL_TIER_NAME), []
    for name in names or results.missing(plan.cache, list(parts.BY_NAME), results.clean_commit()):
        try:
            with plan.cache.lock("full-tier"):  # all parts use one cluster name
                passed = run_recorded(name, plan, partial(parts.run_part, part=parts.BY_NAME[name], install=install))
        except EXPECTED as error:
            print(f"loom: {error}", file=sys.stderr)
            passed = False
        if not passed:
            failed.append(name)
    if failed:
        print(f"failed: {', '.join(failed)}", file=sys.stderr)
    return not failed


def run_recorded(part: str, plan: Plan, work: Callable[[Run], None]) -> bool:
    """Runs *work*, prints its phases, and records the result for the commit. Returns whether it passed."""
    run, commit = Run(plan, Board()), results.clean_commit()
    try:
        work(run)
    finally:
        if run.phases:
            run.summarize()
    if commit and commit == results.clean_commit():
        results.record(plan.cache, part, commit, run)
    else:
        run.board.say("the result is not recorded, because the checkout differs from its commit")
    return run.passed


@app.command(name="parts")
def parts_command(names: Annotated[bool, typer.Option("--names", help="Only print the names of all parts, as JSON.")] = False) -> None:
    """Shows the parts of the full tier with their results on this commit. Fails unless all have passed, as a release requires."""
    every, cache, commit = list(parts.BY_NAME), default_cache(), results.clean_commit()
    if names:
        print(json.dumps(every))
        return
    Board().console.print(results.table(cache, every, commit))
    if not commit:
        raise BadPlan("results belong to a commit, and the checkout has uncommitted changes or untracked files")
    if missing := results.missing(cache, every, commit):
        print(f"missing on {commit[:8]}: ./loom test full {' '.join(missing)}")
        raise typer.Exit(1)
    print(f"all parts have passed on {commit[:8]}")


@app.command()
def conformance(
    focus: Annotated[str, typer.Argument(help=f"{', '.join(CHOICES)}, or a regular expression over the names of specs.")] = "conformance",
    skip: Annotated[str, typer.Option(help="Leave out specs that match this regular expression.")] = "",
    procs: Annotated[int, typer.Option(min=1, help="Number of specs that run at the same time.")] = 4,
    name: Name = DEFAULT_NAME,
) -> None:
    """Kubernetes' own end-to-end suite against the cluster, as a table; by default the 45 network conformance specs."""
    if not conformance_suite.run(running(name), Board(), choice(focus, skip), procs):
        raise typer.Exit(1)


@app.command(context_settings=WITH_ARGUMENTS, add_help_option=False)  # of `bench scale --help` it would take the option
def bench(context: typer.Context) -> None:
    """The control plane under load, without kubelets; arguments go to tests/bench/bench.py, without any: 1,000 pods, twice.

    `bench scale` makes the large runs, and `bench whole` measures OVN too. Each has its own --help.
    """
    if context.args[:1] in (["scale"], ["whole"]):
        large(context.args, prog_name="loom bench")
    if context.args == ["--help"]:
        typer.echo(context.get_help())
        return
    if not bench_run.bench(plan_of(DEFAULT_NAME), Board(), context.args, install=True):
        raise typer.Exit(1)


def numbers(text: str) -> tuple[int, ...]:
    return tuple(int(part) for part in text.split(",") if part)


large = typer.Typer(add_completion=False)


@large.command()
def scale(
    only: Annotated[str, typer.Option(help="Parts to run, separated by commas: pods, matrix, policies, soak, large, profile.")] = ",".join(
        bench_scale.PARTS
    ),
    sizes: Annotated[str, typer.Option(help="Number of pods.")] = "1000,5000,10000",
    subnets: Annotated[str, typer.Option(help="Number of Subnets in each run of pods.")] = "1,20,200",
    squares: Annotated[str, typer.Option(help="Number of nodes, each with a Subnet.")] = "20,50,100",
    policies: Annotated[int, typer.Option(help="Number of NetworkPolicies, and of Services.")] = 500,
    cycles: Annotated[int, typer.Option(help="Number of pods that the soak creates and deletes.")] = 15000,
    page: Annotated[bool, typer.Option("--page", help="Write the main figures into tests/bench/README.md.")] = False,
) -> None:
    """Thousands of pods, Subnets, nodes and policies against the real API server and databases: a table, and JSON in the cache."""
    parts = tuple(only.split(","))
    if unknown := set(parts) - set(bench_scale.PARTS):
        raise typer.BadParameter(f"there is no {', '.join(sorted(unknown))}", param_hint="--only")
    if page and ("pods" not in parts or len(numbers(sizes)) < 2):
        raise typer.BadParameter("it needs the part pods with at least two sizes", param_hint="--page")
    choice = bench_scale.Choice(parts, numbers(sizes), numbers(subnets), numbers(squares), policies, cycles=cycles)
    results = bench_scale.scale(plan_of(DEFAULT_NAME), Board(), choice, install=True)
    if any(result.get("error") for result in results.values()):
        raise typer.Exit(1)
    if page:
        scale_page.write(results)


@large.command()
def whole(
    sizes: Annotated[str, typer.Option(help=f"Numbers of Pods, of {', '.join(map(str, bench_whole.SIZES))}.")] = "1000,5000",
    vpcs: Annotated[str, typer.Option(help="Numbers of Vpcs on one external Subnet, to measure in place of --sizes.")] = "",
    beside: Annotated[str, typer.Option(help="A commit to measure in turns with this checkout.")] = "",
    controller: Annotated[str, typer.Option(help="Another controller to measure: a command line as in tests/bench/README.md.")] = "",
    crds: Annotated[Path | None, typer.Option(exists=True, dir_okay=False, help="The CRDs of that controller.")] = None,
    raft: Annotated[bool, typer.Option("--raft", help="Three members for each database, TLS, and a relay for the node.")] = False,
    rounds: Annotated[int, typer.Option(min=1, max=10, help="How often each single change is made.")] = 3,
    churn: Annotated[int, typer.Option(min=0, help="Seconds of rolling updates with 20 new Pods a second; 0: none.")] = 60,
) -> None:
    """What a change costs on its whole way: the controller, the databases, ovn-northd and the switch of one node."""
    if not set(sizes.split(",")) <= set(map(str, bench_whole.SIZES)):
        raise typer.BadParameter(f"choose from {', '.join(map(str, bench_whole.SIZES))}", param_hint="--sizes")
    plan, sides = plan_of(DEFAULT_NAME), [bench_whole.Side("this")]
    sides += [bench_whole.of_commit(plan.cache, beside)] if beside else []
    sides += [bench_whole.Side("other", command=controller, crds=crds)] if controller else []
    options = [f"--rounds={rounds}", *([] if vpcs else [f"--churn={churn}"]), *(["--raft"] if raft else [])]
    if not bench_whole.measure(plan, Board(), sides, numbers(vpcs or sizes), options, vpcs=bool(vpcs)):
        raise typer.Exit(1)


@app.command()
def node(
    verb: Annotated[Literal["destroy", "boot", "reboot"], typer.Argument()],
    place: Annotated[str, typer.Argument(help="node2, …")],
    name: Name = DEFAULT_NAME,
) -> None:
    """Destroys a node with its disk, boots it again with an empty one, or reboots a machine. The control plane stays."""
    plan = running(name)
    if place not in plan.nodes:
        raise BadPlan(f"no node {place!r}: {', '.join(plan.nodes)}")
    if verb == "destroy":
        teardown.down_node(plan, place)
    elif verb == "reboot":
        if (guest := Machine(plan, place).guest) is None:
            raise BadPlan(f"{place} is a container; only nodes of up --machines reboot")
        guest.reboot()
    elif Machine(plan, place).folder.exists():
        raise BadPlan(f"{place} has a disk; to boot it with an empty one, first run: ./loom node destroy {place}")
    else:
        cluster.boot_node(plan, place)


def main() -> None:
    """Runs the verb; what can go wrong for the user is one message, not a traceback."""
    try:
        app(prog_name="loom")
    except EXPECTED as error:
        print(f"loom: {error}", file=sys.stderr)
        sys.exit(1)
