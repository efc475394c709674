"""What is written of a status: only what the API server does not hold."""

from __future__ import annotations

import pytest

from ovnloom.core.kube import status

NOW = "2026-01-01T00:00:00Z"


@pytest.mark.parametrize(
    ("held", "wanted", "same"),
    [
        (b"18446744073709552000", 2**64 - 5, True),  # the addresses of a /64, as the API server writes them
        (b"1.2089258196146292e+24", 2**80 - 5, True),
        (b"18446744073709552000", 2**65, False),
        (b"4294967296", 2**32 - 1, False),
    ],
)
def test_counts_of_addresses(held: bytes, wanted: int, same: bool) -> None:
    written = status.patch(b'{"v6availableIPs": %s}' % held, {"v6availableIPs": wanted}, now=NOW, generation=1)
    assert (written is None) == same
