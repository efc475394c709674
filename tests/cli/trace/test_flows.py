"""What ovs-appctl and ovn-trace print, read. The texts are real ones (OVS 3.5, OVN 25.03), cut down."""

from __future__ import annotations

import pytest

from ovnloom.cli.trace import flows, live
from ovnloom.cli.trace.live import Logical
from ovnloom.cli.trace.walk import Packet, Stage, Verdict
from ovnloom.core.base.net import address

PROBE = "node1\texternal_ids:iface-id=a.tr\ttcp,dp_hash=1"
START = f"""# probe {PROBE}
Flow: tcp,in_port=5,vlan_tci=0x0000
bridge("br-int")
----------------
 0. in_port=5, priority 100, cookie 0x8c3e3c6e
    resubmit(,8)
15. ct_state=-est+trk,ip,metadata=0x3, priority 1, cookie 0x77ae4aa
    resubmit(,17)
    73. No match.
            drop
"""
DELIVERED = """65. reg15=0x8,metadata=0x3, priority 100, cookie 0xf07976ec
    output:6

Datapath actions: ct(commit,zone=10,nat(src)),8
"""
BALANCED = """        21. ct_state=+new+trk,tcp,metadata=0x3,nw_dst=10.99.221.79,tp_dst=80, priority 120, cookie 0x11bd55bf
            group:12
             -> using bucket 0
            bucket 0
                    ct(commit,table=22,zone=NXM_NX_REG13[0..15],nat(dst=10.16.0.8:8080),exec(set_field:0x2/0x2->ct_mark))
"""
TUNNELLED = """        42. reg15=0x7,metadata=0x3, priority 100, cookie 0xf07976ec
            output:1
             -> output to kernel tunnel

Datapath actions: set(tunnel(tun_id=0x3,dst=172.30.0.2)),2
"""
STOPPED = """51. tcp,reg15=0x8,metadata=0x3, priority 3000, cookie 0x61c3f20b
    resubmit(,52)
53. reg8=0x20000/0x20000,metadata=0x3, priority 1000, cookie 0x2c2f6352
    set_field:0/0x1000000000000->xreg4

Datapath actions: drop
"""
ASKED = """53. reg8=0x40000/0x40000,metadata=0x3, priority 1000, cookie {cookie}
    controller(userdata=00.00.00.16.00.00.00.00)

Datapath actions: userspace(pid=0,controller(reason=1))
"""
LOGICAL = {
    "077ae4aa": Logical("ls_in_acl_eval"),
    "11bd55bf": Logical("ls_in_lb", "aaaaaaaa"),
    "61c3f20b": Logical("ls_out_acl_eval", "bbbbbbbb"),
    "2c2f6352": Logical("ls_out_acl_action"),
    "0000a001": Logical("lr_in_arp_request"),
    "0000a002": Logical("lr_in_ip_routing"),
    "0000a003": Logical("ls_in_lb", "aaaaaaaa"),
}
PORTS = {"f07976ec": Logical(name="b.tr"), "8c3e3c6e": Logical(name="a.tr")}


@pytest.mark.parametrize(
    ("rest", "verdict", "port", "flow"),
    [
        (DELIVERED, Verdict.ALLOWED, "b.tr", ""),
        (BALANCED + TUNNELLED, Verdict.ALLOWED, "b.tr", ""),
        (STOPPED, Verdict.DROPPED, "", "61c3f20b"),
        (STOPPED.split("53.")[0] + ASKED.format(cookie="0x2c2f6352"), Verdict.REJECTED, "", "61c3f20b"),
        (ASKED.format(cookie="0xa003"), Verdict.REJECTED, "", "0000a003"),
        (ASKED.format(cookie="0xa001"), Verdict.NOBODY, "", "0000a001"),
        ("16. metadata=0x1, priority 0, cookie 0xa002\n    drop\nDatapath actions: drop\n", Verdict.NO_ROUTE, "", "0000a002"),
    ],
)
def test_where_the_flows_of_a_node_lead(rest: str, verdict: Verdict, port: str, flow: str) -> None:
    [answer] = flows.answers(START + rest)
    assert (answer.probe, answer.node, answer.by_tunnel) == (PROBE, "node1", False)
    found = flows.result_of(answer, LOGICAL, PORTS)
    assert (found.verdict, found.port, found.flow, found.tunneled) == (verdict, port, flow, "tunnel" in rest)
    assert answer.backend == ("10.16.0.8:8080" if BALANCED in rest else "")


@pytest.mark.parametrize(
    "printed",
    [
        "",
        "error: no interface with external_ids:iface-id=a.tr on node1\n",
        "ovs-appctl: cannot connect to ovs-vswitchd\n",
        START.partition("\n")[2],
    ],
)
def test_a_node_that_gives_no_answer_gives_no_verdict(printed: str) -> None:
    [answer] = flows.answers(f"# probe {PROBE}\n{printed}")
    found = flows.result_of(answer, LOGICAL, PORTS)
    assert found.verdict is Verdict.UNKNOWN
    assert found.note


def test_questions_say_all_of_the_packet() -> None:
    four = Packet(address("10.0.0.5"), address("10.0.0.6"), "tcp", 80, inport='a"b', eth_src="02::1", eth_dst="02::2")
    assert flows.microflow(four) == (
        "tcp,dp_hash=1,dl_src=02::1,dl_dst=02::2,nw_src=10.0.0.5,nw_dst=10.0.0.6,nw_ttl=64,tcp_src=40000,tcp_dst=80"
    )
    six = Packet(address("fd00::5"), address("fd00::6"), "icmp", inport="a", eth_src="02::1", eth_dst="02::2")
    assert flows.microflow(six).startswith("icmp6,") and flows.microflow(six).endswith(
        "ipv6_dst=fd00::6,nw_ttl=64,icmpv6_type=128,icmpv6_code=0"
    )
    asked = Packet(address("10.0.0.5"), address("10.0.0.6"), "udp", 53, inport="a", eth_src="02::1", eth_dst="02::2")
    assert flows.microflow(asked).endswith("udp_src=40000,udp_dst=53")
    assert live.microflow(six).endswith("icmp6.type == 128 && icmp6.code == 0")


TRACED = """ingress(dp="ovn-default", inport="a.default")
---------------------------------------------
 8. ls_in_acl_eval (northd.c:7447): ip && !ct.est, priority 1, uuid 94899fac
    next;
13. ls_in_lb (northd.c:8198): ct.new && ip4.dst == 10.96.0.10 && tcp.dst == 80, priority 120, uuid 9be08dac
    ct_lb_mark(backends=10.16.0.2:8080,10.16.0.3:8080);
28. ls_in_l2_lkup (northd.c:10246): eth.dst == da:f8:75:56:90:6c, priority 50, uuid d3255e97
    output;
    /* output to "ovn-default-ovn-cluster", type "patch" */

egress(dp="ovn-default", inport="ovn-default-ovn-cluster", outport="b.default")
-------------------------------------------------------------------------------
 6. ls_out_acl_eval (northd.c:7072): outport == @guard && ip, priority 3000, uuid 61c3f20b
    reg8[17] = 1;
    next;
 8. ls_out_acl_action (northd.c:7243): reg8[17] == 1, priority 1000, uuid 2c2f6352
"""


def test_where_ovn_trace_leads() -> None:
    found = live.read(TRACED)
    assert (found.verdict, found.flow) == (Verdict.DROPPED, "61c3f20b")
    assert found.backends == ("10.16.0.2:8080", "10.16.0.3:8080")
    assert found.met == [
        (Stage.EGRESS, "ovn-default, from a.default", "94899fac"),
        (Stage.BALANCE, "ovn-default, from a.default", "9be08dac"),
        (Stage.INGRESS, "ovn-default, to b.default", "61c3f20b"),
    ]
    delivered = live.read(TRACED + '    /* output to "b.default", type "" */\n')
    assert (delivered.verdict, delivered.port) == (Verdict.ALLOWED, "b.default")


def test_ovn_trace_without_a_verdict_gives_the_reason() -> None:
    complaint = "error parsing flow: Syntax error at `&&' expecting constant."
    for printed, reason in (("", "no answer"), (f"{complaint}\n", complaint)):
        result = live.read(printed)
        assert (result.verdict, result.note) == (Verdict.UNKNOWN, reason)
