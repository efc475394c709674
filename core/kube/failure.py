"""What went wrong for an object, on its way to an Event and a retry."""

from __future__ import annotations

from dataclasses import dataclass

from ovnloom.core.base.renamed import also_named
from ovnloom.core.kube.resource import Key

WAITING = "Waiting"


@also_named(sentence="message")
@dataclass(frozen=True, slots=True)
class Failure:
    """Something failed for the object *key*, or its author is warned. *message* is for its author. It is tried again after *retry* seconds;
    ``None``: it is not.

    *plugin* is the plugin that failed, if one did. A failure with the reason ``WAITING`` gets no Event. Where *reason* is that of
    Kube-OVN's Events, *cause* is our own.
    """

    key: Key
    reason: str
    message: str
    retry: float | None = None
    plugin: str = ""
    cause: str = ""
