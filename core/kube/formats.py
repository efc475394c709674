"""How texts in fields have to be written: ``Field("…", format=formats.ADDRESS)``."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import NamedTuple

from ovnloom.core.base import net


class Format(NamedTuple):
    """*what* a text is and an *example*, for messages. *read* raises ``ValueError`` for a text that is written otherwise.

    *openapi* is what OpenAPI calls the format, if the API server knows it, and refuses other texts.
    """

    what: str
    example: str
    read: Callable[[str], object]
    openapi: str = ""

    def __str__(self) -> str:
        return f"{self.what}, such as {self.example}"


def _of_family(version: int) -> Callable[[str], object]:
    def read(text: str) -> None:
        if net.address(text).version != version:
            raise ValueError(f"{text!r} is of the other address family")

    return read


ADDRESS = Format("an address", "10.0.0.5 or fd00::5", net.address)
IPV4 = Format("an IPv4 address", "10.0.0.5", _of_family(4))
IPV6 = Format("an IPv6 address", "fd00::5", _of_family(6))
TIME = Format("a time", "2026-01-31T12:00:00Z", datetime.fromisoformat, "date-time")
CIDR = Format("a CIDR block", "10.0.0.0/24", net.network)
