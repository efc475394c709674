"""For workers that read OVN's databases. Do not write rows this way: return them from ``desired_state``."""

from ovnloom.core.ovn.remote import Tls, connect, control, transact
from ovnloom.core.ovn.schema import derived_mac
from ovnloom.sdk.internal.ovn.monitor import monitor
from ovnloom.sdk.internal.ovn.query import rows, select
from ovnloom.sdk.internal.ovn.southbound import Chassis, delete_chassis, southbound, southbound_of_environment

__all__ = [
    "Chassis",
    "Tls",
    "connect",
    "control",
    "delete_chassis",
    "derived_mac",
    "monitor",
    "rows",
    "select",
    "southbound",
    "southbound_of_environment",
    "transact",
]
