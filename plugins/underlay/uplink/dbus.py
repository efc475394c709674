"""Calls the host's services on the system bus, each on a connection of its own. Blocking. A variant is a pair of type and value."""

from __future__ import annotations

import select
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from jeepney import AuthenticationError, DBusAddress, HeaderFields, new_method_call
from jeepney.io.blocking import DBusConnection, prep_socket

BUS = Path("/run/dbus/system_bus_socket")
TIMEOUT = 60.0  # seconds for an answer. Only a hung service takes them: the bus answers for one that is gone
_DAEMON, _PROPERTIES = ("org.freedesktop.DBus", "/org/freedesktop/DBus", "org.freedesktop.DBus"), "org.freedesktop.DBus.Properties"
_TRANSIENT = ("NoReply", "Timeout", "TimedOut", "LimitsExceeded", "ServiceUnknown")


class BusError(OSError):
    """There is no bus, no service has this name, or the service returned an error."""


class Denied(BusError):
    """The bus or the service has refused, and would do so again."""


def call(service: str, path: str, interface: str, member: str, signature: str = "", *arguments: Any) -> list[Any]:
    """What the method returns. Raises ``BusError``."""
    with _connection() as bus:
        return list(
            bus.send_and_get_reply(new_method_call(DBusAddress(path, service, interface), member, signature or None, arguments)).body
        )


class _Connection(DBusConnection):  # type: ignore[misc]  # jeepney has no types
    def send_and_get_reply(self, message: Any, *, timeout: float | None = None) -> Any:
        """With a time limit, also for the greeting."""
        reply = super().send_and_get_reply(message, timeout=TIMEOUT)
        if name := reply.header.fields.get(HeaderFields.error_name):
            raise (BusError if name.endswith(_TRANSIENT) else Denied)(": ".join([name, *map(str, reply.body)]))
        return reply


@contextmanager
def _connection() -> Iterator[_Connection]:
    try:
        with _Connection(prep_socket(str(BUS), timeout=TIMEOUT)) as bus:
            yield bus
    except AuthenticationError as error:
        raise Denied(f"the bus at {BUS} refuses this program") from error
    except BusError:
        raise
    except OSError as error:
        raise BusError(f"{BUS}: {str(error) or 'timed out'}") from error


def runs(service: str) -> bool:
    """Does not start the service, as a call to it may. Raises ``BusError``."""
    try:
        return BUS.exists() and bool(call(*_DAEMON, "NameHasOwner", "s", service)[0])
    except BusError as error:
        if isinstance(error.__cause__, ConnectionRefusedError):  # the socket of a bus that has ended
            return False
        raise


def get(service: str, path: str, interface: str, name: str) -> Any:
    """The value of a property. Raises ``BusError``."""
    return call(service, path, _PROPERTIES, "Get", "ss", interface, name)[0][1]


def put(service: str, path: str, interface: str, name: str, value: tuple[str, Any]) -> None:
    """Sets a property to (type, value). Raises ``BusError``."""
    call(service, path, _PROPERTIES, "Set", "ssv", interface, name, value)


def wait_until(service: str, done: Callable[[], bool], seconds: float) -> bool:
    """Calls *done* after each signal of *service*. Returns false when *seconds* have been spent waiting. Raises ``BusError``."""
    with _connection() as bus:
        bus.bus_proxy.AddMatch(f"type='signal',sender='{service}'")
        while not done():
            began = time.monotonic()
            if seconds <= 0 or not select.select([bus.sock], [], [], seconds)[0] or not bus.sock.recv(1 << 20):
                return done()
            seconds -= time.monotonic() - began
    return True
