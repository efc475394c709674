"""For node workers whose changes must happen in an order of their own. It is the code with which the agent reconciles nodes and pods.

Where you can, return values from ``node_state`` instead.
"""

from ovnloom.sdk.internal.kernel.netns import in_thread
from ovnloom.sdk.internal.kernel.nftables import NftTables
from ovnloom.sdk.internal.kernel.programs import ProgramError, run
from ovnloom.sdk.internal.kernel.reconcile import Kernel
from ovnloom.sdk.internal.kernel.rules import RoutingRule
from ovnloom.sdk.internal.kernel.settings import set_checksum
from ovnloom.sdk.internal.kernel.subscriptions import ADDRESSES, LINKS, NEIGHBOURS, ROUTES, listen, subscribe, watching

__all__ = [
    "ADDRESSES",
    "LINKS",
    "NEIGHBOURS",
    "ROUTES",
    "Kernel",
    "NftTables",
    "ProgramError",
    "RoutingRule",
    "in_thread",
    "listen",
    "run",
    "set_checksum",
    "subscribe",
    "watching",
]
