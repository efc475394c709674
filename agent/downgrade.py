"""Prepares the flows of br-int for an older ovn-controller. ovs-ovn runs it before such a Pod gets the switch.

A cached datapath flow remembers the table in which its packets resume after connection tracking. For a moment after the older
ovn-controller has replaced the flows, that table is a later stage of the egress pipeline, and packets would skip the ACLs. So they
resume in the table of the older layout from now on, where a flow of ours sends them on to today's.
"""

from __future__ import annotations

import re
import subprocess
import sys

from ovnloom.sdk.pipeline import releases as ovn

BRIDGE = "br-int"
COOKIE = 0x6F766E6C6F6F6D09
_MARK = 0x6C6F6F6D  # of a packet that resumes early
_OF_OVN = "cookie=0/0xffffffff00000000"
_FLOW = re.compile(r"(?P<match>table=\d+, .*?) actions=(?P<actions>.*)")
_RECIRCULATION = re.compile(r"(?P<head>\bct\((?:\w+,)*)table=(?P<table>\d+)")


def changes(flows: str, shift: int) -> list[str]:
    """Returns the lines for ovs-ofctl that make the dumped *flows* resume *shift* tables earlier."""
    mark = f"set_field:{_MARK:#x}->{ovn.FREE_IN_EGRESS}"
    unmark = f"set_field:0->{ovn.FREE_IN_EGRESS}"
    lines: list[str] = []
    tables: set[int] = set()
    for flow in _FLOW.finditer(flows):
        actions = flow["actions"]
        recirculation = _RECIRCULATION.search(actions)
        if not recirculation or mark in actions:
            continue
        table = int(recirculation["table"])
        tables.add(table)
        earlier = actions.replace(recirculation[0], f"{mark},{recirculation['head']}table={table - shift}")
        lines.append(f"modify_strict {flow['match']} actions={earlier},{unmark}")
    for table in sorted(tables):
        match = f"table={table - shift},priority=65535,{ovn.FREE_IN_EGRESS}={_MARK:#x}"
        lines.append(f"add cookie={COOKIE:#x},{match} actions={unmark},resubmit(,{table})")
    return lines


def _ofctl(*words: str, stdin: str = "") -> str:
    argv = ["ovs-ofctl", "--timeout=60", "--protocols=OpenFlow15", *words]
    return subprocess.run(argv, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout


def main(series: str, next_series: str = "") -> None:
    """An unknown *next_series* counts as the oldest, because it does no harm to repeat stages."""
    first_tables = {release.series: release.tables.egress for release in ovn.RELEASES}
    if series not in first_tables:
        return
    first = first_tables[series]
    shift = first - first_tables.get(next_series, min(first_tables.values()))
    if shift <= 0:
        return
    flows = ""
    for table in range(first, first + ovn.EGRESS_STAGES_THAT_TRACK):
        flows += _ofctl("--no-stats", "--no-names", "dump-flows", BRIDGE, f"table={table},{_OF_OVN}")
    _ofctl("--bundle", "add-flows", BRIDGE, "-", stdin="\n".join(changes(flows, shift)))


if __name__ == "__main__":
    main(*sys.argv[1:])
