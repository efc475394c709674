"""Authors are warned of just the matches that ovn-controller leaves out, or applies to more packets than they say."""

from __future__ import annotations

import re

import pytest

from ovnloom.sdk.internal.match import FLAGS, WIDTHS, dropping_match, match_problems
from ovnloom.sdk.testing import cluster_with
from tests.functional.acl.chassis import Chassis
from tests.functional.ovn_server import Ovn
from tests.plugins.acl.test_missing_sets import guarded, matches

pytestmark = pytest.mark.ovn

FIRST_PRIORITY, FLOW_OFFSET = 20000, 1000  # ovn-northd adds the offset to an ACL's priority
MATCHES = [
    *(f"{field} {comparison}" for field in WIDTHS for comparison in ("== 1", "== 2", "!= 1", "< 2")),
    *(f"{sign}{flag}" for flag in sorted(FLAGS) for sign in ("", "!")),
    *('inport == "p"', 'inport != "p"', "tcp == 0", "!(tcp == 0)", "!(ip.ttl != 1)", "!(ip4 && tcp.dst == 80)", "tcp || 1 <= ip.ttl <= 5"),
]


def test_warnings_agree_with_the_flows(ovn: Ovn) -> None:
    ovn.northd()
    priorities = {match: priority for priority, match in enumerate(MATCHES, FIRST_PRIORITY)}
    acls = [word for match in MATCHES for word in ("--", "acl-add", "s", "from-lport", str(priorities[match]), match, "drop")]
    ovn.nbctl("ls-add", "s", "--", "lsp-add", "s", "p", *acls)
    chassis = Chassis(ovn)
    chassis.plug("p")
    dump = chassis.dump()
    flows = {match: set(re.findall(rf"priority={priorities[match] + FLOW_OFFSET},(\S+)", dump)) for match in MATCHES}
    said = {match: "".join(match_problems("match", match)) for match in MATCHES}
    assert {match for match in MATCHES if not flows[match]} == {match for match in MATCHES if "has no effect" in said[match]}
    ignored = {field for field in WIDTHS if flows[f"{field} == 1"] == flows[f"{field} == 2"]}
    assert ignored == {field for field in WIDTHS if "OVN ignores" in said[f"{field} == 1"]}


def test_ovn_leaves_out_no_rule_that_drops(ovn: Ovn) -> None:
    ovn.northd()
    rejected = [match for match in (*MATCHES, "!(tcp || udp)") if dropping_match(match) != match]
    priorities = {match: priority for priority, match in enumerate(rejected, FIRST_PRIORITY)}
    words = ["ls-add", "s", "--", "lsp-add", "s", "p"]
    for match, priority in priorities.items():
        words += ["--", "acl-add", "s", "from-lport", str(priority), dropping_match(match), "drop"]
    ovn.nbctl(*words)
    chassis = Chassis(ovn)
    chassis.plug("p")
    dump = chassis.dump()
    flows = {match: re.findall(rf"priority={priority + FLOW_OFFSET},(\S+)", dump) for match, priority in priorities.items()}
    assert not [match for match in rejected if not flows[match]]
    protocols = {flow.partition(",")[0] for flow in flows["!(tcp || udp)"]}
    assert {"icmp", "sctp", "icmp6"} <= protocols and not protocols & {"tcp", "udp", "tcp6", "udp6"}


@pytest.mark.parametrize("match", ["ip4.src != $friends", "inport == @foes || tcp.dst == 23"])
def test_a_drop_that_names_a_missing_set_has_flows(ovn: Ovn, match: str) -> None:
    cluster = cluster_with()
    cluster.apply(guarded(match))
    [substitute] = matches(cluster) - {match}
    ovn.northd()
    ovn.nbctl("ls-add", "s", "--", "lsp-add", "s", "p", "--", "create", "Address_Set", "name=ovnloom.empty.acl")
    ovn.nbctl("acl-add", "s", "from-lport", str(FIRST_PRIORITY), match, "drop")
    ovn.nbctl("acl-add", "s", "from-lport", str(FIRST_PRIORITY + 1), substitute, "drop")
    chassis = Chassis(ovn)
    chassis.plug("p")
    dump = chassis.dump()
    assert f"priority={FIRST_PRIORITY + FLOW_OFFSET}," not in dump
    assert f"priority={FIRST_PRIORITY + FLOW_OFFSET + 1}," in dump
