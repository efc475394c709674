"""Priorities of ACLs, router policies and the like: each plugin reserves its own, so that none decides another's traffic by accident."""

from __future__ import annotations

from typing import NamedTuple


class PriorityTaken(ValueError):
    """Somebody reserved this priority of this table for something else."""


class ReservedPriority(NamedTuple):
    """*number* in *table*, and what it is for."""

    table: str
    number: int
    purpose: str


_reserved: dict[tuple[str, int], ReservedPriority] = {}


def reserve_priority(table: str, number: int, purpose: str) -> int:
    """Reserves a priority for rows of *table* (``ACL``, ``QoS``, ``Logical_Router_Policy``) and returns *number*.

    No two plugins can then decide each other's traffic by accident: if somebody else has reserved it, the plugin does not load.
    *purpose* says what it is for: ``"rate limits of example.com"``. [Priorities](#priorities) has those that are taken, and who wins. OVN
    takes 0 to 32767.
    """
    purpose = purpose.replace("way out", "egress path")  # packages share a priority by the words of version 0.1
    taken = _reserved.setdefault((table, number), ReservedPriority(table, number, purpose))
    if taken.purpose != purpose:
        raise PriorityTaken(f"priority {number} of {table} is reserved for {taken.purpose}; choose another for {purpose}")
    return number


def reserved_priorities() -> list[ReservedPriority]:
    """All that are reserved by plugins that were imported, by table and falling number."""
    return sorted(_reserved.values(), key=lambda one: (one.table, -one.number))
