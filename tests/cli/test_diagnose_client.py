"""The program with which `kubectl ko diagnose` sends its packets."""

from __future__ import annotations

import socket
import subprocess
import sys

from ovnloom.cli.kubectl_ko.packets import CLIENT

# Opens the port half a second after the client's start, as kube-proxy does at its next sync.
LISTEN_LATE = "import socket, threading; threading.Timer(0.5, (server := socket.socket(fileno={})).listen).start()"


def test_a_service_that_is_not_synced_yet_is_no_fault() -> None:
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        target = f"tcp-127.0.0.1-{server.getsockname()[1]}"
        program = LISTEN_LATE.format(server.fileno()) + CLIENT
        printed = subprocess.check_output([sys.executable, "-c", program, target], pass_fds=[server.fileno()], text=True)
    assert printed == f"{target}\t\n"
