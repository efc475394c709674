"""For commands that a plugin adds to ``ovnloom``: options that ovnloom's own have, and what a long-running one needs."""

from ovnloom.core.process.log import configure as configure_log
from ovnloom.sdk.internal.program import BindLocalIp, Kubeconfig, LogLevel, SecureServing, go_on_as, own_addresses, run_until_signal

__all__ = ["BindLocalIp", "Kubeconfig", "LogLevel", "SecureServing", "configure_log", "go_on_as", "own_addresses", "run_until_signal"]
