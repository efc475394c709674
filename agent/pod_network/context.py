"""What the steps of one pass over a pod's network namespace share."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from ovnloom.agent.netlink.rtnetlink import Netlink
from ovnloom.agent.netlink.values import Links
from ovnloom.agent.pod_network.undo_log import UndoLog


@dataclass(slots=True)
class PassContext:
    """*errors* has a message for each change that the kernel refused, with the keys of its values. The others are applied all the same."""

    netlink: Netlink
    links: Links
    undo_log: UndoLog
    errors: dict[str, Collection[str]] = field(default_factory=dict)

    @contextmanager
    def attempt(self, subject: str, keys: Collection[str] = ()) -> Iterator[None]:
        """*subject* begins the message. It is the key of the value, unless there are *keys*."""
        try:
            yield
        except OSError as error:
            self.errors[f"{subject}: {error.strerror or error}"] = keys or (subject,)
