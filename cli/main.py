"""The executable ``ovnloom``: arguments in, one function called, text or JSON out. Imports are late: each process pays only for its own."""

from __future__ import annotations

import asyncio
import atexit
import gc
import io
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Optional

import typer

from ovnloom.cli.late_certificates import read_late
from ovnloom.cli.live import ConfigFile, Live, Nb, Output, Sb, TlsDir, certificates
from ovnloom.cli.plugin_commands import PluginCommands, without_rich
from ovnloom.core.base.errors import ConfigError
from ovnloom.sdk.internal.program import BindLocalIp, Kubeconfig, LogLevel, SecureServing, own_addresses, run_until_signal

if TYPE_CHECKING:
    from collections.abc import Iterator

    from ovnloom.core.config import Config

PARTS = "Parts of the product, which the chart starts"
app = typer.Typer(cls=PluginCommands, no_args_is_help=True, pretty_exceptions_enable=False)

# Optional, because typer reads it at run time on 3.11
Enforce = Annotated[bool, typer.Option("--enforce", help="Treat the audited policies in the manifests as enforced.")]
Files = Annotated[Optional[list[str]], typer.Option("--file", "-f", help="Manifests: a file, a folder, or - for stdin. Repeatable.")]  # noqa: UP045

PASS_ON = {"allow_extra_args": True, "ignore_unknown_options": True}  # a command that has commands

BAD_CONFIGURATION = 78  # EX_CONFIG of sysexits.h
GARBAGE_AFTER = 50_000  # new objects. A command makes many while it imports, and none of them is garbage


def main() -> None:
    gc.set_threshold(GARBAGE_AFTER)
    atexit.register(gc.freeze)  # what is left at the end needs no search either
    with without_rich():
        import structlog  # noqa: F401
    read_late()
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")  # a locale that lacks a character is no reason to fail
    try:
        app()
    except ConfigError as error:
        for problem in error.problems:
            print(f"ovnloom: {problem}", file=sys.stderr)
        raise SystemExit(BAD_CONFIGURATION) from None
    except ExceptionGroup as errors:
        if refusal := api_error(errors):
            raise SystemExit(f"ovnloom: {refusal}") from None
        raise
    except Exception as error:
        if refusal := api_error(error):
            raise SystemExit(f"ovnloom: {refusal}") from None
        raise


def api_error(error: Exception) -> str:
    """A message if *error* is one of the API server, else empty."""
    from ovnloom.core.kube.client import ApiError

    while isinstance(error, ExceptionGroup):
        error = error.exceptions[0]
    return error.refusal if isinstance(error, ApiError) else ""


def _print_version(wanted: bool) -> None:
    if wanted:
        from ovnloom.core.base.version import version

        print(f"ovnloom {version()}")
        raise typer.Exit


@app.callback()
def options(
    version: Annotated[bool, typer.Option("--version", callback=_print_version, is_eager=True, help="Print the version and exit.")] = False,
) -> None:
    """The network of a Kubernetes cluster, built on OVN."""


def _save_memory() -> None:
    """For processes that run for months: less memory, and a start without searching for garbage in what is imported."""
    sys.modules["rich"] = None  # type: ignore[assignment]  # as if not installed: structlog would load it
    gc.disable()


@app.command(rich_help_panel=PARTS)
def controller(
    nb: Nb,
    sb: Sb = "",
    config: ConfigFile = None,
    kubeconfig: Kubeconfig = "",
    tls: TlsDir = "",
    port: Annotated[int, typer.Option(help="Port for /healthz, /readyz and /metrics. 0 turns it off.")] = 0,
    webhook: Annotated[
        str, typer.Option(help="Folder with tls.crt and tls.key for the admission webhook. Without it there is no webhook.")
    ] = "",
    webhook_port: Annotated[int, typer.Option(help="Port of the admission webhook.")] = 10664,
    webhook_private: Annotated[
        bool, typer.Option("--webhook-private", help="Serve the webhook only at a secret path derived from tls.key.")
    ] = False,
    bind_local_ip: BindLocalIp = False,
    secure_serving: SecureServing = False,
    log: Annotated[str, typer.Option(help="Ignored. Logs go to standard error.", hidden=True)] = "",
    log_level: LogLevel = "info",
) -> None:
    """kube-ovn-controller: makes the northbound database follow the Kubernetes API."""
    _save_memory()
    from ovnloom.core.plugin_host import loading, plugins
    from ovnloom.core.process.admission import Listener
    from ovnloom.core.process.controller import Controller, Options
    from ovnloom.sdk.internal import certificate_times

    settings = _settings(config, log_level)
    enabled = loading.load(plugins.CONTROLLER, settings)
    enabled.log_unmarked_hooks()
    addresses = own_addresses(bind_local_ip)
    listener = Listener(webhook_port, f"{webhook}/tls.crt", f"{webhook}/tls.key", addresses, webhook_private) if webhook else None
    options = Options(nb, kubeconfig, certificates(tls), port, addresses=addresses, secure=secure_serving, webhook=listener)

    files = {"databases": f"{tls}/cert", "databases-authority": f"{tls}/cacert"} if tls else {}
    files |= {"webhook": f"{webhook}/tls.crt", "webhook-authority": f"{webhook}/ca.crt"} if webhook else {}
    certificate_times.observe(files)

    async def run() -> None:
        await Controller(settings, enabled, options).run()

    run_until_signal(run())


@app.command(rich_help_panel=PARTS)
def agent(
    config: ConfigFile = None,
    kubeconfig: Kubeconfig = "",
    node: Annotated[str, typer.Option(envvar="NODE_NAME", help="Name of this node.")] = "",
    cni_socket: Annotated[
        str, typer.Option(help="Socket on which the CNI plugin reaches this agent.")
    ] = "/run/openvswitch/kube-ovn-daemon.sock",
    ovs: Annotated[str, typer.Option(help="Database of the local Open vSwitch.")] = "unix:/run/openvswitch/db.sock",
    port: Annotated[int, typer.Option(help="Port for /healthz and /readyz. 0 turns it off.")] = 10665,
    mtu: Annotated[int, typer.Option(help="MTU of pods. 0 uses what fits into the tunnels.")] = 0,
    conf_dir: Annotated[
        str, typer.Option(help="Folder in which the container runtime looks for network configurations.")
    ] = "/etc/cni/net.d",
    conf_priority: Annotated[
        str, typer.Option(help="Prefix of our configuration file there. The runtime uses the first file in alphabetical order.")
    ] = "01",
    cni_findings: Annotated[
        str, typer.Option(envvar="CNI_FINDINGS", help="File in which install-cni says whether the container runtime can start pods.")
    ] = "",
    bind_local_ip: BindLocalIp = False,
    secure_serving: SecureServing = False,
    log_level: LogLevel = "info",
) -> None:
    """kube-ovn-cni: makes this node's kernel and switch follow, and serves the CNI."""
    _save_memory()
    from ovnloom.agent import main as daemon
    from ovnloom.sdk.internal import certificate_times

    settings = _settings(config, log_level)
    if not node:
        raise ConfigError(["--node: which node is this? Give its name, or set NODE_NAME"])
    if not (conf_priority.isascii() and conf_priority.isdecimal()):
        raise ConfigError([f"--conf-priority: {conf_priority[:20]!r} must be digits, such as 01"])
    sockets = {"cni_socket": cni_socket, "ovs_socket": ovs}
    reached = {"port": port, "addresses": own_addresses(bind_local_ip), "secure": secure_serving}
    files = {"conf_dir": conf_dir, "conf_priority": conf_priority, "findings": cni_findings}
    # of ovs-ovn, see certificate.sh
    certificate_times.observe({"node": "/run/ovn/node.crt", "nodes-authority": "/run/ovn/node-ca.crt"})
    run_until_signal(daemon.run(settings, node_name=node, kubeconfig=kubeconfig, mtu=mtu, **files, **sockets, **reached))


@app.command("leader", hidden=True)  # the older name
@app.command(rich_help_panel=PARTS)
def central(
    nb: Annotated[str, typer.Option(help="Local northbound server: unix:PATH.")],
    sb: Annotated[str, typer.Option(help="Local southbound server: unix:PATH.")],
    northd: Annotated[str, typer.Option(help="Control socket of the local ovn-northd.")],
    namespace: Annotated[str, typer.Option(envvar="POD_NAMESPACE")] = "kube-system",
    pod: Annotated[str, typer.Option(envvar="POD_NAME", help="Name of the ovn-central pod to label.")] = "",
    roles: Annotated[bool, typer.Option("--roles", help="Nodes have certificates, and may change only their own rows.")] = False,
    kubeconfig: Kubeconfig = "",
    log_level: LogLevel = "info",
    late_requests: Annotated[bool, typer.Option(envvar="OVNLOOM_LATE_REQUESTS", help="Give our pods their requests in place.")] = False,
) -> None:
    """Runs beside OVN's databases: labels this ovn-central pod with what it leads, and says which node may report a health check."""
    from ovnloom.central import main as command
    from ovnloom.core.process import log

    log.configure(log_level)
    if not pod:
        raise ConfigError(["--pod: which pod is this? Give its name, or set POD_NAME"])
    run_until_signal(command.serve(nb, sb, northd, namespace=namespace, pod=pod, roles=roles, resizes=late_requests, kubeconfig=kubeconfig))


@app.command(rich_help_panel=PARTS)
def signer(
    authority: Annotated[Path, typer.Option(help="Folder with ca.crt and ca.key.")],
    sb: Annotated[str, typer.Option(help="Local southbound server: unix:PATH.")],
    namespace: Annotated[str, typer.Option(envvar="POD_NAMESPACE", help="Namespace of the ovs-ovn pods.")] = "kube-system",
    kubeconfig: Kubeconfig = "",
    log_level: LogLevel = "info",
) -> None:
    """Signs the certificates with which nodes connect to the southbound database."""
    _save_memory()
    from ovnloom.central import signer as command
    from ovnloom.core.process import log

    log.configure(log_level)
    run_until_signal(command.serve(authority, sb, namespace, kubeconfig))


@app.command(rich_help_panel=PARTS)
def certificate(
    folder: Annotated[Path, typer.Argument(help="Folder for node.pem and ca.pem.")],
    chassis: Annotated[str, typer.Option(help="The system-id of this node.")],
    renew: Annotated[bool, typer.Option("--renew", help="Renew the certificate even if it is not due.")] = False,
    kubeconfig: Kubeconfig = "",
) -> None:
    """Requests or renews this node's certificate for the southbound database. Prints the seconds until the next renewal."""
    from ovnloom.cli import certificate as command
    from ovnloom.core.process import log

    log.configure("warning")
    print(int(asyncio.run(command.keep(folder, chassis, kubeconfig, renew=renew))))


@app.command()
def trace(
    nb: Nb,
    sb: Sb,
    source: Annotated[str, typer.Argument(metavar="SRC", help="Sender: NAMESPACE/POD, NAMESPACE/WORKLOAD, node/NAME or an address.")] = "",
    target: Annotated[
        str, typer.Argument(metavar="DST", help="Receiver: as the sender, svc/NAMESPACE/NAME or a DNS name; with :PORT.")
    ] = "",
    more: Annotated[list[str] | None, typer.Argument(hidden=True, help="Arguments of Kube-OVN's command: [MAC] [PROTO [PORT]].")] = None,
    proto: Annotated[str, typer.Option(help="tcp, udp, sctp or icmp. Default: tcp with a port, icmp without.")] = "",
    family: Annotated[int, typer.Option(help="IP version, 4 or 6, if both ends have both.")] = 0,
    output: Output = "text",
    flows: Annotated[str, typer.Option(help="File with the nodes' answers to --probes, or - for standard input.")] = "",
    probes: Annotated[bool, typer.Option("--probes", help="Only print the questions for the nodes.")] = False,
    probes_then_flows: Annotated[
        bool, typer.Option("--probes-then-flows", help="Print the questions and an empty line, then read the answers from standard input.")
    ] = False,
    stdin: Annotated[
        bool, typer.Option("--stdin", help="Read lines SRC DST[:PORT] [PROTO] [4|6], and answer each in JSON, by desired state alone.")
    ] = False,
    config: ConfigFile = None,
    kubeconfig: Kubeconfig = "",
    tls: TlsDir = "",
) -> None:
    """Shows what happens to a request and its reply, which rule decides, and whether ovn-trace and the flows on nodes agree.

    Ends with 0 if they agree, 1 if not, 3 if that cannot be said, 2 if the question is wrong.
    """
    from ovnloom.cli.trace import batch, command, report

    def from_caller(questions: str) -> str:
        print(questions, flush=True)
        return _text_of("-")

    answers = _text_of(flows) if flows else None
    live = Live(nb, sb, kubeconfig, tls, config)
    if bool(source) if stdin else not target:
        raise ConfigError(["name SRC and DST, or give --stdin and neither"])
    if stdin:
        for answer in batch.answers(asyncio.run(command.make_tracer(live)), sys.stdin):
            print(answer, flush=True)
        return
    try:
        asked = command.TraceRequest.read(source, target, proto, family, more or ())
        if probes:
            print(asyncio.run(command.probes(live, asked)), end="")
            return
        comparison = asyncio.run(command.comparison(live, asked, answers, from_caller if probes_then_flows else None))
    except command.FAILURES as error:
        print(f"ovnloom: {error}", file=sys.stderr)
        raise SystemExit(command.REFUSED) from None
    print(report.json(comparison) if output == "json" else report.text(comparison))
    raise SystemExit(command.exit_code(comparison))


@app.command()
def approve(
    digest: Annotated[str, typer.Argument(help="The digest shown by the DeletionsHeld Event and the controller's log.")],
    namespace: Annotated[str, typer.Option(envvar="POD_NAMESPACE", help="Namespace of the controller.")] = "kube-system",
    kubeconfig: Kubeconfig = "",
) -> None:
    """Approves a deletion that the controller holds back because it would remove unusually many rows."""
    from ovnloom.cli import approve as approval

    print(asyncio.run(approval.approve(digest, namespace=namespace, kubeconfig=kubeconfig)))


@app.command()
def explain(
    what: Annotated[str, typer.Argument(help="KIND/NAMESPACE/NAME or KIND/NAME: pod/default/web, node/n1, subnet/ovn-default, …")],
    nb: Nb,
    sb: Sb,
    config: ConfigFile = None,
    kubeconfig: Kubeconfig = "",
    tls: TlsDir = "",
    output: Output = "text",
) -> None:
    """Shows how far an object has got, what blocks it, and how to fix it. Exits with 1 if something is wrong."""
    from ovnloom.cli.explain import command

    report = asyncio.run(command.explain(Live(nb, sb, kubeconfig, tls, config), what))
    print(command.as_json(report) if output == "json" else command.as_text(report))
    raise SystemExit(0 if report.healthy else 1)


@app.command()
def status(
    nb: Nb,
    sb: Sb,
    config: ConfigFile = None,
    kubeconfig: Kubeconfig = "",
    tls: TlsDir = "",
    output: Output = "text",
) -> None:
    """Shows versions, leaders, nodes, plugins, and each problem with its fix. Exits with 1 if there is a problem."""
    from ovnloom.cli import status as command

    installation = asyncio.run(command.status(Live(nb, sb, kubeconfig, tls, config)))
    print(command.as_json(installation) if output == "json" else command.as_text(installation))
    raise SystemExit(0 if installation.healthy else 1)


ipam = typer.Typer(no_args_is_help=True, help="Show who holds which address.")
app.add_typer(ipam, name="ipam")


@ipam.command()
def audit(
    nb: Nb,
    subnet: Annotated[str, typer.Option(help="Check only this Subnet.")] = "",
    config: ConfigFile = None,
    kubeconfig: Kubeconfig = "",
    tls: TlsDir = "",
    output: Output = "text",
) -> None:
    """Finds leaked and duplicate addresses, with the reason for each. Exits with 1 if there are any."""
    _addresses(Live(nb, "", kubeconfig, tls, config), output, subnet=subnet)


@ipam.command()
def show(
    address: Annotated[str, typer.Argument(help="An IPv4 or IPv6 address.")],
    nb: Nb,
    config: ConfigFile = None,
    kubeconfig: Kubeconfig = "",
    tls: TlsDir = "",
    output: Output = "text",
) -> None:
    """Shows who holds an address, and since when. Exits with 1 if something is wrong with it."""
    _addresses(Live(nb, "", kubeconfig, tls, config), output, address=address)


def _addresses(live: Live, output: str, *, subnet: str = "", address: str = "") -> None:
    from ovnloom.cli.ipam import command

    audited = asyncio.run(command.audit(live, subnet=subnet, address=address))
    print(command.as_json(audited) if output == "json" else command.as_text(audited))
    raise SystemExit(1 if audited.findings else 0)


@app.command()
def plan(
    nb: Nb,
    file: Files = None,
    delete: Annotated[bool, typer.Option("--delete", help="Plan the deletion of the objects in the manifests.")] = False,
    namespace: Annotated[str, typer.Option("--namespace", "-n", help="Namespace for objects that do not name one.")] = "default",
    config: ConfigFile = None,
    kubeconfig: Kubeconfig = "",
    tls: TlsDir = "",
    output: Output = "text",
    exit_code: Annotated[bool, typer.Option("--exit-code", help="Exit with 1 if anything would change.")] = False,
    enforce: Enforce = False,
) -> None:
    """What manifests, or another --config, would change in OVN and in Kubernetes; nothing is written.

    Without manifests: what is pending. With OVNLOOM_CONFIG set, another --config is compared with that one.
    """
    from ovnloom.cli.plan import audits, command

    manifests = command.read(file or [])
    if enforce:
        manifests = audits.enforced(manifests)
    in_force, replacement = command.configurations(config)
    request = command.PlanRequest(manifests, delete, namespace, replacement)
    live = Live(nb=nb, kubeconfig=kubeconfig, tls=tls, config=in_force)
    consequences = asyncio.run(command.answer(live, request))
    command.printed(consequences, output)
    if exit_code and not (consequences.plan.empty and consequences.pending.empty):
        raise typer.Exit(1)


@app.command()
def verify(
    expectations: Annotated[
        Path, typer.Argument(help="File with one expectation per line, such as: shop/web may reach shop/db:5432; or -")
    ],
    file: Files = None,
    namespace: Annotated[str, typer.Option("--namespace", "-n", help="Namespace for objects that do not name one.")] = "default",
    config: ConfigFile = None,
    junit: Annotated[Optional[Path], typer.Option(help="Write the results to this file as JUnit XML.")] = None,  # noqa: UP045
    output: Output = "text",
    enforce: Enforce = False,
) -> None:
    """Tests network policies against your expectations. It reads manifests and needs no cluster."""
    from ovnloom.cli.verify import command
    from ovnloom.core.process import log

    log.configure("error")
    if not command.verify(expectations, file or [], namespace, config, junit, output, enforce=enforce):
        raise typer.Exit(1)


connectivity = typer.Typer(help="Test the real network with real packets.", no_args_is_help=True)
app.add_typer(connectivity, name="connectivity")


@connectivity.command("test")
def connectivity_test(
    namespace: Annotated[
        str, typer.Option("--namespace", "-n", help="Namespace for the test pods. Default: the namespace of the network's own pods.")
    ] = "",
    outside: Annotated[Optional[list[str]], typer.Option(help="Also test a host outside: tcp-ADDRESS-PORT. Repeatable.")] = None,  # noqa: UP045
    bundle: Annotated[Optional[Path], typer.Option(help="If a test fails, write logs and state to this .tar.gz file.")] = None,  # noqa: UP045
    kubeconfig: Kubeconfig = "",
    context: Annotated[str, typer.Option(help="Context in the kubeconfig.")] = "",
    system: Annotated[str, typer.Option(envvar="KUBE_OVN_NS", help="Namespace of the network's own pods.")] = "kube-system",
    output: Output = "text",
) -> None:
    """Starts pods and lets them talk: to pods, nodes, Services, DNS and the world outside, and not where a policy forbids it.

    It needs kubectl, and uses your rights.
    """
    from ovnloom.cli import connectivity as command
    from ovnloom.cli.kubectl_ko.cluster import Cluster

    options = [f"--{name}={value}" for name, value in (("kubeconfig", kubeconfig), ("context", context)) if value]
    if not command.test(Cluster(options, system), namespace, outside or [], bundle, output):
        raise typer.Exit(1)


@app.command()
def rebuild(
    nb: Nb,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    config: ConfigFile = None,
    kubeconfig: Kubeconfig = "",
    tls: TlsDir = "",
) -> None:
    """Rebuilds the northbound database from the Kubernetes API, and waits until it is done. Rows of others stay."""
    from ovnloom.cli import rebuild as command

    live = Live(nb=nb, kubeconfig=kubeconfig, tls=tls, config=config)
    if not asyncio.run(command.rebuild(live, lambda: yes or typer.confirm("Do it?"), print)):
        raise typer.Exit(1)


@app.command()
def crds() -> None:
    """Prints the CRDs of all installed plugins, for `kubectl apply -f -`."""
    for text in installed_crds():
        print(text.rstrip(), "---", sep="\n")


@app.command("plugins", context_settings=PASS_ON, add_help_option=False)
def plugins_command(context: typer.Context) -> None:
    """Lists the installed plugins. `plugins new` creates one, `plugins check` checks a configuration."""
    from ovnloom.cli.plugins import app as plugins

    plugins(context.args, prog_name="ovnloom plugins")


@app.command("migrate", context_settings=PASS_ON, add_help_option=False)
def migrate_command(context: typer.Context) -> None:
    """Replaces a running Kube-OVN by ovnloom, or goes back."""
    from ovnloom.cli.migrate.command import app as migrate

    migrate(context.args, prog_name="ovnloom migrate")


def installed_crds() -> Iterator[str]:
    """Those of a plugin that cannot be imported are left out, and standard error says so."""
    from importlib.metadata import entry_points

    from ovnloom.cli.definitions import crds_of
    from ovnloom.core.plugin_host.loading import class_of
    from ovnloom.core.plugin_host.plugins import CONTROLLER

    for entry in sorted(entry_points(group=CONTROLLER), key=lambda entry: entry.name):
        try:
            yield from crds_of(class_of(entry), entry.module.rpartition(".")[0])  # no package: the plugin is a single file
        except ConfigError as error:
            print(error, file=sys.stderr)


def _text_of(file: str) -> str:
    from ovnloom.core.base.documents import BadDocument, text

    try:
        content = sys.stdin.buffer.read() if file == "-" else Path(file).read_bytes()
    except OSError as error:
        raise ConfigError([f"--flows {file}: {error.strerror}"]) from error
    try:
        return text(content)
    except BadDocument:  # what a node's programs printed need not be text throughout
        return content.decode(errors="replace")


def _settings(path: Path | None, log_level: str) -> Config:
    from ovnloom.core import config
    from ovnloom.core.process import log

    log.configure(log_level)
    return config.load(path)


if __name__ == "__main__":
    main()
