"""The command line: kubectl's options, a verb, its arguments."""

from __future__ import annotations

import os
import shutil
import signal
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.kubectl_ko.completion import NO_FILES, completions
from ovnloom.cli.kubectl_ko.controller import migrate, ovnloom, plan, verify
from ovnloom.cli.kubectl_ko.database import icnbctl, icsbctl, nbctl, sbctl
from ovnloom.cli.kubectl_ko.database_verbs import nb, sb
from ovnloom.cli.kubectl_ko.diagnose import diagnose
from ovnloom.cli.kubectl_ko.environment import env_check
from ovnloom.cli.kubectl_ko.errors import CommandError, UsageError
from ovnloom.cli.kubectl_ko.flows import flows
from ovnloom.cli.kubectl_ko.logs import log
from ovnloom.cli.kubectl_ko.ovn_trace import ovn_trace
from ovnloom.cli.kubectl_ko.page import page
from ovnloom.cli.kubectl_ko.perf import perf
from ovnloom.cli.kubectl_ko.reload import reload
from ovnloom.cli.kubectl_ko.switch import appctl, dpctl, ofctl, tcpdump, vsctl
from ovnloom.cli.kubectl_ko.trace import trace


class Verb(NamedTuple):
    run: Callable[[Cluster, list[str]], None]
    usage: str
    about: str
    own_help: bool = True
    """False: `--help` goes to the program behind it."""


def from_ovnloom(name: str, usage: str, about: str) -> Verb:
    """One of `ovnloom`."""
    return Verb(partial(ovnloom, name), usage, about, own_help=False)


VERBS = {
    "status": from_ovnloom("status", "", "the whole installation, and what is wrong with it"),
    "diagnose": Verb(
        diagnose, "all|node NODE|subnet SUBNET|IPPorts tcp-ADDRESS-PORT,…", "parts, databases and packets: what does not work"
    ),
    "explain": from_ovnloom("explain", "KIND/NAMESPACE/NAME", "how far an object is on its way into the network, and what blocks it"),
    "trace": Verb(trace, "SRC DST[:PORT] [--proto PROTOCOL] [-o json]", "what becomes of a request and its reply"),
    "flows": Verb(flows, "[-n NAMESPACE] [-f] | suggest -n NAMESPACE", "real connections and drops; policies from them", own_help=False),
    "page": Verb(page, "[--port PORT]", "the map of the network, in your browser", own_help=False),
    "ovn-trace": Verb(ovn_trace, "SRC ADDRESS [MAC] PACKET", "every table of it: icmp, tcp PORT, udp PORT, arp request or arp reply"),
    "tcpdump": Verb(tcpdump, "NAMESPACE/POD ARGS…", "what a pod sends and receives"),
    "env-check": Verb(env_check, "", "what is set on nodes that disturbs the network"),
    "log": Verb(log, "kube-ovn|ovn|ovs|linux|all", "logs and state of all nodes, into ./kubectl-ko-log, without secrets"),
    "perf": Verb(perf, "[IMAGE] [--seconds=N] [--sizes=64,1k]", "throughput between two nodes, measured with iperf3"),
    "ipam": from_ovnloom("ipam", "audit|show ADDRESS", "who holds which address"),
    "plan": Verb(plan, "-f FILE", "what a manifest would change", own_help=False),
    "verify": Verb(verify, "FILE -f FILE", "whether policies in manifests do what you expect", own_help=False),
    "nb": Verb(nb, "status|kick SERVER|backup|dbstatus|restore [FILE]", "the northbound database: its cluster, its files"),
    "sb": Verb(sb, "status|kick SERVER|backup|dbstatus", "the southbound database: its cluster, its files"),
    "rebuild": from_ovnloom("rebuild", "", "makes the northbound database what the Kubernetes API says"),
    "approve": from_ovnloom("approve", "DIGEST", "lets the controller delete rows that it held back"),
    "reload": Verb(reload, "", "replaces all pods of the network, part after part"),
    "migrate": Verb(migrate, "check|start|status|rollback", "from a running Kube-OVN to ovnloom, and back", own_help=False),
    "nbctl": Verb(nbctl, "ARGS…", "ovn-nbctl at the leader of the northbound database"),
    "sbctl": Verb(sbctl, "ARGS…", "ovn-sbctl at the leader of the southbound database"),
    "icnbctl": Verb(icnbctl, "ARGS…", "ovn-ic-nbctl, where clusters are connected"),
    "icsbctl": Verb(icsbctl, "ARGS…", "ovn-ic-sbctl, where clusters are connected"),
    "vsctl": Verb(vsctl, "NODE ARGS…", "ovs-vsctl on a node"),
    "ofctl": Verb(ofctl, "NODE ARGS…", "ovs-ofctl on a node"),
    "dpctl": Verb(dpctl, "NODE ARGS…", "ovs-dpctl on a node, for either datapath"),
    "appctl": Verb(appctl, "NODE ARGS…", "ovs-appctl on a node"),
}
PROGRAMS = {"nbctl": "ovn-nbctl", "sbctl": "ovn-sbctl", "icnbctl": "ovn-ic-nbctl", "icsbctl": "ovn-ic-sbctl"}
OPTIONS = ("--context", "--kubeconfig", "--cluster", "--user", "--as", "--request-timeout")


def help_text() -> str:
    """The verbs, each with its arguments; what it does stands beside them where there is room, else below."""
    lines = []
    for name, verb in VERBS.items():
        usage = f"  kubectl ko {name} {verb.usage}".rstrip()
        lines.append(f"{usage:<46} {verb.about}" if len(usage) < 46 else f"{usage}\n{'':<46} {verb.about}")
    return f"""Inspects the network of a Kubernetes cluster, with your permissions.

{chr(10).join(lines)}

Before the verb there may be {", ".join(OPTIONS)}, as kubectl has them,
and -n with the namespace of the network's own pods (or KUBE_OVN_NS; kube-system). `kubectl ko VERB --help` describes a verb."""


def help_of(name: str) -> str:
    verb = VERBS[name]
    more = f"\n\n`kubectl ko {name} -- --help` is the help of {PROGRAMS[name]}." if name in PROGRAMS else ""
    return f"usage: kubectl ko {name} {verb.usage}\n\n{verb.about[0].upper()}{verb.about[1:]}.{more}"


def split(words: Sequence[str], environment: Mapping[str, str]) -> tuple[list[str], str, list[str]]:
    """kubectl's options, the namespace, and the verb with what follows it. Raises ``UsageError``."""
    rest, options = list(words), list[str]()
    namespace = environment.get("KUBE_OVN_NS") or environment.get("KUBE_OVN_NAMESPACE") or "kube-system"
    while rest and rest[0].startswith("-") and rest[0] not in ("-h", "--help"):
        name, equals, value = rest.pop(0).partition("=")
        if name not in (*OPTIONS, "-n", "--namespace"):
            raise UsageError(f"the option {name} is not known; before the verb there may be {', '.join(OPTIONS)}, -n")
        if not equals:
            if not rest:
                raise UsageError(f"the option {name} needs a value")
            value = rest.pop(0)
        if name in OPTIONS:
            options.append(f"{name}={value}")
        else:
            namespace = value
    return options, namespace, rest


def run(words: Sequence[str]) -> None:
    """Raises ``CommandError``."""
    options, namespace, rest = split(words, os.environ)
    if not rest:
        raise UsageError(help_text())
    name, *arguments = rest
    if name in ("help", "-h", "--help"):
        print(help_of(arguments[0]) if arguments and arguments[0] in VERBS else help_text())
        return
    if name not in VERBS:
        raise UsageError(f"there is no verb {name!r}\n\n{help_text()}")
    verb = VERBS[name]
    if verb.own_help and arguments in (["-h"], ["--help"]):
        print(help_of(name))
        return
    if not shutil.which("kubectl"):
        raise CommandError("kubectl is in no folder of $PATH, and everything here needs it: https://kubernetes.io/docs/tasks/tools/")
    if name in PROGRAMS and arguments[:1] == ["--"]:
        del arguments[0]
    try:
        verb.run(Cluster(options, namespace), arguments)
    except UsageError as error:
        raise UsageError(f"{error}\nusage: kubectl ko {name} {verb.usage}") from None


def complete(words: Sequence[str]) -> None:
    """Prints what may stand in place of the last of *words*. Raises ``CommandError``."""
    options, namespace, rest = split(words[:-1], os.environ)
    if not rest:
        suggestions = [*(f"{name}\t{verb.about}" for name, verb in VERBS.items()), NO_FILES]
    elif rest[0] in VERBS:
        suggestions = completions(Cluster(options, namespace), VERBS[rest[0]].usage, rest[1:])
    else:
        suggestions = [NO_FILES]
    print(*(word for word in suggestions if word.startswith((*words[-1:], ":"))), sep="\n")


def main() -> None:
    try:
        (complete if Path(sys.argv[0]).name.startswith("kubectl_complete") else run)(sys.argv[1:])
        sys.stdout.flush()
    except UsageError as error:
        print(error, file=sys.stderr)
        sys.exit(2)
    except CommandError as error:
        print(f"kubectl ko: {error}", file=sys.stderr)
        sys.exit(1)
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
    except BrokenPipeError:  # as of `kubectl ko … | head`
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


if __name__ == "__main__":
    main()
