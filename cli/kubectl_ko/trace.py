"""`trace`: what becomes of a packet. `ovnloom trace` judges in the controller's pod; what switches say is added from here."""

from __future__ import annotations

import re
import subprocess
import sys
from contextlib import suppress
from itertools import takewhile

from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.kubectl_ko.controller import ovnloom, ovnloom_argv
from ovnloom.cli.kubectl_ko.ovn_trace import print_tables
from ovnloom.cli.kubectl_ko.switch import switch_trace


def trace(cluster: Cluster, words: list[str]) -> None:
    """The switch of each node that the packet meets is asked with the rights of the caller; the controller has none on nodes."""
    if "--stdin" in words:
        ovnloom("trace", cluster, words)
    if "arp" in words[2:4]:
        print_tables(cluster, words, with_switch=True)
        return
    if words and not re.search(r"/|^-|^[\d.]+$|:", words[0]):  # a pod's name alone: no node, no address, no option
        words = [f"default/{words[0]}", *words[1:]]
    with subprocess.Popen(
        ovnloom_argv(cluster, "trace", *words, "--probes-then-flows"), stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as judge:
        assert judge.stdin and judge.stdout
        if not any(word.partition("=")[0] in ("-h", "--help", "--probes", "--flows") for word in words):
            questions = [line.decode().rstrip("\n").split("\t") for line in takewhile(bytes.strip, judge.stdout)]
            answers = "".join(answered(cluster, *question) for question in questions)
            with suppress(BrokenPipeError), judge.stdin:  # it has ended if the question is wrong
                judge.stdin.write(answers.encode())
        sys.stdout.flush()
        sys.stdout.buffer.write(judge.stdout.read())
    sys.exit(judge.returncode)


def answered(cluster: Cluster, node: str, condition: str, flow: str) -> str:
    """A probe and its answer, as `ovnloom trace --flows` reads them."""
    return f"# probe {node}\t{condition}\t{flow}\n{switch_trace(cluster, node, condition, flow).rstrip()}\n"
