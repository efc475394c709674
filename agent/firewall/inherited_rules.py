"""Removes the iptables rules, ipsets and nftables tables that Kube-OVN's agent left. Nobody updates them, and they would overrule ours.

Tracked connections keep their translation, because our own table has NAT chains by then.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import structlog

from ovnloom.agent.firewall import forwarding
from ovnloom.sdk.internal.kernel import programs

log = structlog.get_logger()

TABLES = ("table ip kube-ovn", "table ip6 kube-ovn")  # since 1.17, beside a kube-proxy in nftables mode
SET = re.compile(r"ovn[46]0[\w-]+")
CHAIN = r"OVN-(PREROUTING|POSTROUTING|OUTPUT|MASQUERADE|NAT-POLICY|NAT-PSUBNET-\w+)"
RULE = re.compile(
    rf"--match-set {SET.pattern} |-j {CHAIN}$|--comment \"?ovn-subnet-gateway,"
    r"|^-A OUTPUT -p udp -m udp --dport (6081|4789) -j MARK --set-xmark 0x0/"
)


def remove() -> None:
    """Blocking. What fails is logged, and tried again at the next start of the agent."""
    _remove_nftables()
    _remove_iptables()


def _remove_nftables() -> None:
    try:
        tables = [table for table in programs.run("nft", "list", "tables").splitlines() if table in TABLES]
        for table in tables:
            programs.run("nft", "delete", *table.split())
    except OSError as error:
        log.warning("inherited_rules.left", reason=str(error))
    else:
        if tables:
            log.info("inherited_rules.removed", tables=tables)


def _remove_iptables() -> None:
    try:
        sets = [name for name in programs.run("ipset", "list", "-name").split() if SET.fullmatch(name)]
    except OSError:  # a kernel without ipset cannot have run Kube-OVN
        return
    try:
        for program in ("iptables-nft", "ip6tables-nft", *sorted(forwarding.legacy_tables())) if sets else ():
            if commands := "".join(f"{line}\n" for line in removal(programs.run(f"{program}-save"))):
                programs.run(f"{program}-restore", "-w", "10", "--noflush", stdin=commands)
        for name in sets:  # last, because they tell the next start that something is left
            programs.run("ipset", "destroy", name)
    except OSError as error:
        log.warning("inherited_rules.left", reason=str(error))
    else:
        if sets:
            log.info("inherited_rules.removed", sets=sets)


def removal(saved: str) -> Iterator[str]:
    """The input for ``iptables-restore --noflush``, from the output of ``iptables-save``."""
    for table, text in re.findall(r"^\*(\w+)\n(.*?)^COMMIT$", saved, re.MULTILINE | re.DOTALL):
        chains = [found[1] for found in re.finditer(rf"^:({CHAIN}) ", text, re.MULTILINE)]
        rules = [line for line in text.splitlines() if line.startswith("-A ") and line.split()[1] not in chains and RULE.search(line)]
        if chains or rules:
            yield f"*{table}"
            yield from (f"-D{rule[2:]}" for rule in rules)
            yield from (f"{verb} {chain}" for verb in ("-F", "-X") for chain in chains)
            yield "COMMIT"
