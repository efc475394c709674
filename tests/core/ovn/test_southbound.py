"""Who says where the southbound database is, and which workers need it."""

from __future__ import annotations

import pytest

from ovnloom.core.config import Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.sdk.ovn import Tls, southbound_of_environment


def with_workers() -> set[str]:
    return {outcome.plugin.name for outcome in load(CONTROLLER, Config()).fan_out("workers") if outcome.result}


def test_it_is_where_the_environment_says(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("OVNLOOM_SB", raising=False)
    monkeypatch.delenv("OVNLOOM_TLS", raising=False)
    assert southbound_of_environment() is None
    without = with_workers()
    monkeypatch.setenv("OVNLOOM_SB", "tcp:127.0.0.1:6642")
    assert southbound_of_environment() == ("tcp:127.0.0.1:6642", None)
    assert with_workers() - without == {"gateway", "node"}
    monkeypatch.setenv("OVNLOOM_TLS", "/tls")
    assert southbound_of_environment() == ("tcp:127.0.0.1:6642", Tls("/tls/key", "/tls/cert", "/tls/cacert"))
