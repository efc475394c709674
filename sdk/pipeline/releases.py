"""What ovnloom knows of each supported release of OVN. To support another one, add it here (CONTRIBUTING.md).

The sources are OVN's ``northd/northd.h`` (stages), ``northd/northd.c`` (registers of stages), ``controller/lflow.h`` (tables) and
``include/ovn/logical-fields.h`` (flags).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from ovnloom.sdk.openflow import Bits


@dataclass(frozen=True, slots=True)
class Tables:
    """The OpenFlow tables that ovn-controller chooses. *ingress* and *egress* are those of the first logical stage."""

    ingress: int
    output: int
    local_output: int
    egress: int
    lb_hairpin: int
    lb_hairpin_reply: int
    snat_hairpin: int
    lb_affinity: int = 78
    logical_to_physical: int = 65
    mac_binding: int = 66

    @property
    def remote_output(self) -> int:
        """The table after those that answer packets which are too large for a tunnel."""
        return self.output + 2


@dataclass(frozen=True, slots=True)
class Release:
    """OVN *series*, from the patch release *patch* on. *stages* has the numbers that northd gives them, as in ``ovn-sbctl lflow-list``.

    *vip_register* is where the flow of a VIP matches the protocol (bits 16 to 23) and the port; empty: in the packet.
    *external_arp* is the bit of ``STAGE_BITS`` for ARP requests from a physical network, if some patch releases drop those.
    *northd_fault* tells users of a fault of its ovn-northd that loses traffic, and that ovnloom cannot avoid.
    """

    series: str
    patch: int
    tables: Tables
    stages: Mapping[str, int] = field(hash=False)
    vip_register: str = ""
    external_arp: int = 0
    northd_fault: str = ""


_25_03_0 = Release(
    "25.03",
    patch=0,
    tables=Tables(ingress=8, output=40, local_output=43, egress=45, lb_hairpin=68, lb_hairpin_reply=69, snat_hairpin=70),
    stages={
        "ls_in_check_port_sec": 0,
        "ls_in_apply_port_sec": 1,
        "ls_in_pre_acl": 4,
        "ls_in_pre_lb": 5,
        "ls_in_acl_eval": 8,
        "ls_in_acl_action": 10,
        "ls_in_qos": 11,
        "ls_in_lb_aff_check": 12,
        "ls_in_lb": 13,
        "ls_in_lb_aff_learn": 14,
        "ls_in_nat_hairpin": 16,
        "ls_in_acl_after_lb_eval": 18,
        "ls_in_acl_after_lb_action": 20,
        "ls_in_stateful": 21,
        "ls_in_l2_lkup": 28,
        "ls_in_l2_unknown": 29,
        "ls_out_pre_acl": 2,
        "ls_out_pre_lb": 3,
        "ls_out_acl_eval": 6,
        "ls_out_acl_action": 8,
        "ls_out_qos": 9,
        "ls_out_apply_port_sec": 12,
        "lr_in_admission": 0,
        "lr_in_learn_neighbor": 2,
        "lr_in_ip_input": 3,
        "lr_in_lb_aff_check": 8,
        "lr_in_dnat": 9,
        "lr_in_lb_aff_learn": 10,
        "lr_in_ip_routing": 15,
        "lr_in_ip_routing_ecmp": 16,
        "lr_in_policy": 17,
        "lr_in_policy_ecmp": 18,
        "lr_in_gw_redirect": 24,
        "lr_in_arp_request": 25,
        "lr_out_undnat": 1,
    },
)
_25_03_1 = replace(_25_03_0, patch=1, stages={**_25_03_0.stages, "lr_in_arp_request": 26})
_26_03_0 = Release(
    "26.03",
    patch=0,
    tables=Tables(ingress=8, output=42, local_output=46, egress=48, lb_hairpin=68, lb_hairpin_reply=69, snat_hairpin=70),
    stages={
        "ls_in_check_port_sec": 0,
        "ls_in_apply_port_sec": 1,
        "ls_in_pre_acl": 5,
        "ls_in_pre_lb": 6,
        "ls_in_acl_eval": 9,
        "ls_in_acl_action": 11,
        "ls_in_qos": 12,
        "ls_in_lb_aff_check": 14,
        "ls_in_lb": 15,
        "ls_in_lb_aff_learn": 16,
        "ls_in_nat_hairpin": 18,
        "ls_in_acl_after_lb_eval": 20,
        "ls_in_acl_after_lb_action": 22,
        "ls_in_stateful": 24,
        "ls_in_l2_lkup": 32,
        "ls_in_l2_unknown": 33,
        "ls_out_pre_acl": 2,
        "ls_out_pre_lb": 3,
        "ls_out_acl_eval": 6,
        "ls_out_acl_action": 8,
        "ls_out_qos": 10,
        "ls_out_apply_port_sec": 15,
        "lr_in_admission": 0,
        "lr_in_learn_neighbor": 2,
        "lr_in_ip_input": 3,
        "lr_in_lb_aff_check": 9,
        "lr_in_dnat": 10,
        "lr_in_lb_aff_learn": 11,
        "lr_in_ip_routing": 16,
        "lr_in_ip_routing_ecmp": 17,
        "lr_in_policy": 18,
        "lr_in_policy_ecmp": 19,
        "lr_in_gw_redirect": 25,
        "lr_in_arp_request": 27,
        "lr_out_undnat": 1,
    },
    vip_register="reg1",
    external_arp=1 << 22,
    northd_fault="may apply the load balancers of one Vpc in another Vpc (northd-26-03 in docs/limitations.md)",
)
RELEASES = (_25_03_0, _25_03_1, _26_03_0)  # oldest first
LOSE_PORT_GROUPS = ("26.03.0", "26.03.1")  # central/port_groups.py

# The rest is the same in all of them.

PHYSICAL_INPUT = 0  # the table that maps ports of the bridge to logical ports. Only the flows of localnet ports match on a VLAN tag

# Registers
DATAPATH = "metadata"
STAGE_BITS = "reg0"  # of a switch; see below
FLAGS = "reg10"
DNAT_ZONE = "reg11"  # the conntrack zone in which a router balances load
PORT_ZONE = "reg13"  # in the lower half, the conntrack zone of the port. Ports of and to routers have none
INPORT = "reg14"
OUTPORT = "reg15"
OBSERVATION_POINT = "reg3"  # from the evaluation of an ACL on; OVN uses it only for samples of its own
DOMAIN_RULE = OBSERVATION_POINT  # ours, before that: the id of the rule by DNS name that knows the destination
SCRATCH = "reg9"  # in use, so save it on the stack
SESSION_BITS = "reg9"  # around load balancing; see below
REMEMBERED_ADDRESS = {4: "reg4", 6: "xxreg1"}  # the backend that the table lb_affinity has found, by IP version
LB_PORT = "reg2"  # in the lower half, the port of that backend. After load balancing it is that of the VIP
FREE_IN_EGRESS = "reg7"
AUDIT_RULE = "reg7"  # ours, in the sample of an audit: the cookie of the flow that would drop the packet
ACL_VERDICT = "reg8"  # of a switch
ALLOWED, DROPPED, REJECTED = 1 << 16, 1 << 17, 1 << 18  # in ACL_VERDICT
ACL_TIER_SHIFT = 30  # in ACL_VERDICT, the two bits of the tier that is evaluated
ECMP = "reg8"  # of a router: the group, and in the upper half its member
INPORT_MAC = "xxreg0"  # of a router, from its first stage on
INPORT_MAC_SHIFT = 64
NEXT_HOP = {4: ("reg0",), 6: ("reg0", "reg1", "reg2", "reg3")}  # of a router, by IP version
BOUND_ADDRESS = tuple(f"reg{number}" for number in range(8))  # a flow of the table mac_binding matches one or four of these
OWN_ADDRESS = {4: ("reg5",), 6: ("reg4", "reg5", "reg6", "reg7")}  # that of its outport

NO_PORT_ZONE = Bits(0, 0xFFFF)
FIRST_ECMP_MEMBER = Bits(1 << 16, 0xFFFF << 16)
MULTICAST_GROUP = 1 << 15  # in OUTPORT
FLOOD, FLOOD_WITHOUT_ROUTERS = MULTICAST_GROUP, MULTICAST_GROUP + 4  # values of OUTPORT

# In STAGE_BITS
COMMIT = 1 << 1
HAIRPIN = 1 << 6
DROP_IF_DENIED = 1 << 9
BLOCK_IF_DENIED = 1 << 10  # also marks the connection
HAIRPIN_REPLY = 1 << 12
AUDIT_PASS = 1 << 31  # ours: a copy of a packet, for which audited policies count
AUDIT_FLAG = "reg0[31]"  # the same in the match of an ACL
IN_AUDIT_PASS, OUTSIDE_AUDIT_PASS = f"{AUDIT_FLAG} == 1", f"{AUDIT_FLAG} == 0"

# In ACL_VERDICT
DOMAINS_LOOKED_UP = {1: 1 << 24, 2: 1 << 25, 3: 1 << 26}  # ours, by the tier of ACLs

# In SESSION_BITS
KNOWN_SESSION = 1 << 6
FREE_SESSION_BITS = (1 << 12, 1 << 13, 1 << 14, 1 << 15)

# In FLAGS. OVN clears them on the way to the next switch or router.
LOOPBACK = 1 << 0  # a router has routed the packet, or a switch sends it back to its port
HAIRPIN_FOUND = 1 << 7  # the answer of the tables lb_hairpin and lb_hairpin_reply
SESSION_FOUND = 1 << 14  # the answer of the table lb_affinity
FREE_FLAGS = (1 << 25, 1 << 26, 1 << 27)

ACL_LABEL_SHIFT = 96  # in ct_label, the label of the ACL that has admitted the connection
BALANCED = 1 << 1  # in ct_mark: a load balancer has translated the connection
EGRESS_STAGES_THAT_TRACK = 5  # no later stage of a switch or router recirculates
ACL_PRIORITIES = range(1000, 33768)  # of the flows of ACLs
DROP_EXTERNAL_ARP_PRIORITY = 70  # in ls_in_apply_port_sec. The exceptions have 75 and more
ARP_WITHOUT_ROUTERS_PRIORITY = 72  # in ls_in_l2_lkup of a switch with broadcast-arps-to-all-routers=false
ADVERTISE_NEIGHBOR = 3  # the opcode of the action nd_na

# Tables that OVN does not use. deploy/image/scripts/flows.py has 250.
AUDIT_TABLES = (235, 236)
DOMAINS_TABLE = 237
MOVED_NEIGHBOURS_TABLE = 238
NEIGHBOUR_REQUESTS_TABLE = 239
FRAGMENTS_TABLE = 240
SAMPLING_TABLES = (241, 242, 243, 244)
AFFINITY_TABLES = (245, 246, 247, 248, 249)
