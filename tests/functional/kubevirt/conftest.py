from __future__ import annotations

from tests.functional.ovn_server import ovn
from tests.thorough import FULL

__all__ = ["ovn"]
# One starts an API server of its own. The other emulates a processor, and needs packages that nothing else does.
collect_ignore = [] if FULL else ["test_crds.py", "test_qemu.py"]
