from __future__ import annotations

from tests.functional.ovn_server import ovn
from tests.thorough import FULL

__all__ = ["ovn"]
collect_ignore = [] if FULL else ["test_neutron.py", "test_takeover.py"]  # they install Neutron, which takes minutes
