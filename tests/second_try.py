"""A plugin of pytest for ``./loom test``: writes down which tests failed, and which of them may be tried once more."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Generator
from pathlib import Path

import pytest

from ovnloom.sandbox.phases import MESSAGE_LINES
from ovnloom.sandbox.ready import TooLate

SENDING_PACKETS = {"node", "e2e", "kernel"}  # marks
WITH_SERVERS = {"ovn", "kube"}
TIMEOUTS = (TooLate, subprocess.TimeoutExpired)


def may_try_again(marks: set[str], error: BaseException) -> bool:
    """Decides by what a busy machine can cause. It can delay a server, but it explains no verdict on a packet, and no unit test."""
    if marks & SENDING_PACKETS:
        return isinstance(error, TIMEOUTS)
    return bool(marks & WITH_SERVERS)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--failures", type=Path, metavar="FILE", help="write the tests that failed there, as JSON")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and call.excinfo:
        marks = {mark.name for mark in item.iter_markers()}
        file = os.path.relpath(item.path, item.config.invocation_params.dir)
        test = "::".join([file, *(node.name for node in item.listchain() if isinstance(node, pytest.Class | pytest.Function))])
        # xdist carries attributes to the process that writes the file, and adds a suffix to the node id.
        report.failure = {"test": test, "message": call.excinfo.exconly(), "may_try_again": may_try_again(marks, call.excinfo.value)}
    return report


class Announcer:
    """Prints a failure when it happens: the summary may be half an hour away, and by then the cluster is gone."""

    def __init__(self, terminal: pytest.TerminalReporter) -> None:
        self._terminal = terminal

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if failure := getattr(report, "failure", None):
            beginning = "\n".join(failure["message"].splitlines()[:MESSAGE_LINES])
            self._terminal.write(f"\n{failure['test']} failed at {time.strftime('%X')}:\n{beginning}\n", flush=True)


def pytest_sessionstart(session: pytest.Session) -> None:
    plugins = session.config.pluginmanager
    plugins.register(Announcer(plugins.get_plugin("terminalreporter")))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    failures = []
    for report in (*terminalreporter.stats.get("failed", ()), *terminalreporter.stats.get("error", ())):
        not_run = {"test": report.nodeid, "message": report.longreprtext, "may_try_again": False}  # not collected, or its process died
        failures.append(getattr(report, "failure", not_run))
    if file := config.getoption("failures"):
        file.write_text(json.dumps(failures))
