#!/usr/bin/env python3
"""Takes off this node what the product left there, after its pods have ended: run by the chart's post-delete hook, in the node's
network, process and (at /host) some of its file namespaces. Works when it is run again and when there is nothing left.

The folders at /host are those that the chart's values name. Others may use them too: files are known by their names, links by their
kind, bridges by what the switch's database says of them. Everything else stays."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

HOST = Path("/host")
DAEMONS = {"ovsdb-server", "ovs-vswitchd", "ovn-controller", "ovn-northd", "ovnloom"}
LINKS = ("ovn0", "br-int", "br-phy", "ovs-netdev", "genev_sys_6081", "vxlan_sys_4789")
KINDS = {"tun", "geneve", "vxlan"}  # what a switch makes; a Linux bridge or a NIC of the same name is somebody else's
TABLE = ("inet", "ovnloom")
PATIENCE = 60.0  # seconds

PROGRAM = r"(ovsdb-server|ovs-vswitchd|ovn-controller|ovn-northd|ovn[ns]b_db)(\.\d+)?\.(pid|ctl)"
DATABASE = r"\.db(\.backup-\d+-\d+|\.new-\d+|\.part|\.leaving)?(\.tmp)?(\.~lock~)?"
FILES = {
    "cni-conf": r"\.?\d+-kube-ovn\.conflist(\.new)?",
    "cni-bin": r"kube-ovn|\.kube-ovn\.new",
    "openvswitch": r"\.?conf\.db(\.tmp)?(\.~lock~)?|system-id\.conf|(node|ca)\.pem(\.new)?",
    "ovn": r"\.?ovn[ns]b_(db|probe)" + DATABASE,
    "ovn/ic": r"\.?ovn_ic_[ns]b_db" + DATABASE,
    "log-ovn": r"(ovn-controller|ovn-northd|ovsdb-server-(nb|sb|nodes))\.log(\.1)?",
    "log-openvswitch": r"(ovs-vswitchd|ovsdb-server)\.log(\.1)?",
    "run-openvswitch": PROGRAM + r"|db\.sock|br-(int|phy|wg)\.(mgmt|snoop)|kube-ovn-daemon\.sock|br-int\.saved(\.new)?|handover",
    "run-openvswitch/turns": r".*",
    "run-openvswitch/connections": r".*",
    "run-openvswitch/pinger": r"(health|switch)\.sock",
    "run-openvswitch/pod-ports": r".*\.(json|new)",
    "run-openvswitch/pod-networks": r".*\.(json|new)",
    "run-ovn": PROGRAM + r"|ovn[ns]b_db\.sock|node(-ca)?\.crt(\.new)?",
    "run-central": r".*",
}
"""Folder at /host -> the names that the product's files have there."""
INSIDE = {
    "openvswitch": "etc/openvswitch",
    "ovn": "etc/ovn",
    "run-openvswitch": "run/openvswitch",
    "run-ovn": "run/ovn",
    "run-central": "run/ovn",
}
"""Folder at /host -> where the product's containers have it."""


def run(*words: str) -> bool:
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    print(" ".join(words), "" if done.returncode == 0 else f"-> {done.stderr.strip()}", flush=True)
    return done.returncode == 0


def same(one: Path, other: Path) -> bool:
    try:
        return one.samefile(other)
    except OSError:
        return False


def of_the_node(process: Path) -> bool:
    """Whether it runs on the node itself: in a container it would have another root folder."""
    return same(process / "root", process.parent / "1/root")


def of_the_product(process: Path) -> bool:
    """Whether it runs in a container that has one of the folders to be cleaned. Others may run these daemons too, for themselves."""
    return not of_the_node(process) and any(same(process / "root" / inside, HOST / name) for name, inside in INSIDE.items())


def names_of_processes(proc: Path = Path("/proc"), which: Callable[[Path], bool] = lambda process: True) -> set[str]:
    found = set()
    for comm in proc.glob("[0-9]*/comm"):
        try:
            name = comm.read_text().strip()
        except OSError:  # it has just ended
            continue
        if which(comm.parent):
            found.add(name)
    return found


def wait_for_daemons() -> None:
    until = time.monotonic() + PATIENCE
    while left := DAEMONS & names_of_processes(which=of_the_product):
        if time.monotonic() > until:
            sys.exit(f"still running after {PATIENCE:g} s: {', '.join(sorted(left))}; what they hold cannot be removed")
        time.sleep(0.2)


def bridges(database: Path) -> list[dict[str, Any]]:
    """The switch's bridges: *name*, *_uuid* and *external_ids*. Empty if there is no database."""
    question = ["Open_vSwitch", {"op": "select", "table": "Bridge", "where": [], "columns": ["_uuid", "name", "external_ids"]}]
    if not database.exists():
        return []
    words = ["ovsdb-tool", "query", str(database), json.dumps(question)]
    answer = subprocess.run(words, capture_output=True, text=True, check=False)
    if answer.returncode != 0:
        print(f"{database} cannot be read, what br-phy took over is not given back: {answer.stderr.strip()}", flush=True)
        return []
    return [{**row, "external_ids": dict(row["external_ids"][1])} for row in json.loads(answer.stdout)[0]["rows"]]


def take_out(database: Path, ours: list[dict[str, Any]]) -> None:
    """Their ports go with them."""
    gone = ["set", [bridge["_uuid"] for bridge in ours]]
    change = {"op": "mutate", "table": "Open_vSwitch", "where": [], "mutations": [["bridges", "delete", gone]]}
    run("ovsdb-tool", "transact", str(database), json.dumps(["Open_vSwitch", change]))


def kind_of(link: str) -> str:
    """ "" if there is none."""
    answer = subprocess.run(["ip", "-details", "-json", "link", "show", "dev", link], capture_output=True, text=True, check=False)
    return str(json.loads(answer.stdout)[0].get("linkinfo", {}).get("info_kind", "NIC")) if answer.returncode == 0 else ""


def give_back(noted: dict[str, str]) -> None:
    """*noted* by start-ovs.sh on br-phy: *nic*, *addresses*, *routes*."""
    nic = noted.get("nic", "")
    if not nic or not Path("/sys/class/net", nic).exists():
        return
    run("ip", "link", "set", nic, "up", "arp", "on")
    for address in noted.get("addresses", "").split():
        run("ip", "address", "replace", address, "dev", nic, *(["nodad"] if ":" in address else []))
    for route in noted.get("routes", "").split(";"):
        if route.strip():
            run("ip", "route", "replace", *route.split(), "dev", nic)


def clean_switch() -> bool:
    """Takes off bridges and links, and gives back what br-phy took over. Returns whether others need the switch's files."""
    database = HOST / "openvswitch/conf.db"
    found = bridges(database)
    ours = [bridge for bridge in found if bridge["external_ids"].get("vendor") == "kube-ovn"]
    others = [bridge["name"] for bridge in found if bridge not in ours]
    native = names_of_processes(which=of_the_node) & {"ovsdb-server", "ovs-vswitchd"}
    if others or native:
        print(f"Open vSwitch stays, others use it: {', '.join(sorted([*others, *native]))}", flush=True)
    for link in LINKS[:3] if others or native else LINKS:
        if (kind := kind_of(link)) == "openvswitch":  # a port of the kernel's datapath
            run("ovs-dpctl", "del-if", "ovs-system", link)
        elif kind in KINDS:
            run("ip", "link", "delete", link)
        elif kind:
            print(f"{link} stays: it is a {kind}, not the product's", flush=True)
    if kind_of("ovs-system") == "openvswitch" and not others and not native:
        run("ovs-dpctl", "del-dp", "ovs-system")
    for bridge in ours:
        give_back(bridge["external_ids"])
    if others and not native:
        take_out(database, ours)
    return bool(others or native)


def leave_firewalls() -> None:
    """Takes our rules out of chains of others (agent/firewall/forwarding.py)."""
    listed = subprocess.run(["nft", "-j", "list", "ruleset"], capture_output=True, text=True, check=False).stdout
    for rule in (entry.get("rule", {}) for entry in json.loads(listed or "{}").get("nftables", ())):
        if rule.get("comment") == "ovnloom":
            run("nft", "delete", "rule", rule["family"], rule["table"], rule["chain"], "handle", str(rule["handle"]))
    leave_iptables("iptables-nft")
    leave_iptables("ip6tables-nft")
    for program, tables in (("iptables-legacy", "ip_tables_names"), ("ip6tables-legacy", "ip6_tables_names")):
        if (names := Path("/proc/net", tables)).exists() and "filter" in names.read_text().split():
            leave_iptables(program)


def leave_iptables(program: str) -> None:
    listed = subprocess.run([program, "-w", "10", "-S", "FORWARD"], capture_output=True, text=True, check=False).stdout
    for rule in listed.splitlines():
        if rule.endswith(" --comment ovnloom -j ACCEPT"):
            run(program, "-w", "10", "-D", *rule.split()[1:])


def remove_files(folder: str) -> None:
    for path in sorted((HOST / folder).glob("*")):
        if re.fullmatch(FILES[folder], path.name) and (path.is_symlink() or not path.is_dir()):
            print(f"removing {path}", flush=True)
            path.unlink(missing_ok=True)


def main() -> None:
    # First of all the runtime must stop to ask a plugin that is not served any more.
    remove_files("cni-conf")
    remove_files("cni-bin")
    wait_for_daemons()
    run(
        sys.executable, "-m", "ovnloom.plugins.underlay.uplink.give_back", str(HOST / "run-openvswitch/uplinks")
    )  # NICs of physical networks
    remove_encryption = (sys.executable, "-m", "ovnloom.plugins.encryption.remove", "--stopped", str(HOST / "run-openvswitch"))
    if (HOST / "run-openvswitch/encryption").exists() and not run(*remove_encryption):
        sys.exit("encryption's rules may still drop tunnel packets; the kubelet runs this again")
    shared = clean_switch()
    if run("nft", "list", "table", *TABLE):
        run("nft", "delete", "table", *TABLE)
    leave_firewalls()
    for folder in ("ovn", "run-ovn", "run-central", "log-ovn") if shared else (*INSIDE, "log-ovn", "log-openvswitch"):
        remove_files(folder)
    own_subfolders = [folder for folder in FILES if "/" in folder]
    for folder in own_subfolders:
        remove_files(folder)
    print("clean", flush=True)


if __name__ == "__main__":
    main()
