"""Reads DNS responses, and matches their names against domains with wildcards."""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from ovnloom.core.desired.values import MapEntries
from ovnloom.core.ovn.keys import RowKey

if TYPE_CHECKING:
    from ovnloom.core.config import ClusterConfig
    from ovnloom.core.reading.view import View

__all__ = ["Answer", "domains_matching", "noted_resolvers", "read_answer", "resolver_note"]

_RESOLVER = "ovnloom-resolver/"  # begins a key in ``external_ids`` of the default router

_HEADER = struct.Struct("!2xHHH4x")  # flags, questions, answers
_RESPONSE, _OPCODE_AND_RCODE = 0x8000, 0x780F
_LONGEST_CHAIN = 16  # of CNAMEs


class Answer(NamedTuple):
    """*names* are the name that was asked for and the targets of its CNAMEs, in lower case and without the final dot.

    *addresses* are those of the last name. *ttl* is the lowest of all these records, in seconds.
    """

    names: tuple[str, ...]
    addresses: tuple[str, ...]
    ttl: int


def read_answer(message: bytes) -> Answer | None:
    """Returns the addresses in a DNS *message*; ``None`` if it has none or is malformed. Records of unrelated names do not count."""
    if not _has_records(message):
        return None
    from dns import exception, rdataclass, rdatatype  # takes 6 MB, so only programs that meet an answer load it
    from dns.message import from_wire

    try:
        response = from_wire(message, ignore_trailing=True, continue_on_error=True)
    except exception.DNSException:
        return None
    if not response.question:
        return None
    chain = [response.question[0].name]
    ttls = []
    while len(chain) <= _LONGEST_CHAIN and (alias := response.get_rrset(response.answer, chain[-1], rdataclass.IN, rdatatype.CNAME)):
        chain.append(alias[0].target)
        ttls.append(alias.ttl)
    addresses = []
    for family in (rdatatype.A, rdatatype.AAAA):
        if records := response.get_rrset(response.answer, chain[-1], rdataclass.IN, family):
            addresses += [record.address for record in records]
            ttls.append(records.ttl)
    if not addresses:
        return None
    names = tuple(name.to_text(omit_final_dot=True).lower().replace("\\.", "\\046") for name in chain)  # a dot within a label is no dot
    return Answer(names, tuple(addresses), min(ttls))


def domains_matching(name: str) -> Iterator[str]:
    """Yields *name*, and each wildcard that matches it: ``*.example.com`` matches one or more labels before ``example.com``."""
    yield name
    _, dot, parent = name.partition(".")
    while dot:
        yield f"*.{parent}"
        _, dot, parent = parent.partition(".")


def resolver_note(address: str, cluster: ClusterConfig) -> MapEntries:
    """Returns the contribution that makes *address* one of the cluster's resolvers: rules by DNS name trust its responses."""
    return MapEntries(RowKey("Logical_Router", cluster.router), "external_ids", {_RESOLVER + address: "true"})


def noted_resolvers(view: View, cluster: ClusterConfig) -> list[str]:
    """Returns the addresses of each ``resolver_note``."""
    notes = view.map_entries(RowKey("Logical_Router", cluster.router), "external_ids")
    return [str(key).removeprefix(_RESOLVER) for key in notes if str(key).startswith(_RESOLVER)]


def _has_records(message: bytes) -> bool:
    """Tells from the header whether *message* is a successful response with records. Most that a search list causes are not."""
    if len(message) < _HEADER.size:
        return False
    flags, questions, answers = _HEADER.unpack_from(message)
    return bool(flags & (_RESPONSE | _OPCODE_AND_RCODE) == _RESPONSE and questions == 1 and answers)
