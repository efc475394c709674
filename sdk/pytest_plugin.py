"""``pytest --ovnloom-plugin NAME`` adds a test for each rule of ``ovnloom.sdk.conventions``.

Every pytest of an environment with ovnloom imports this module, so it imports little.
"""

from __future__ import annotations

import inspect
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from ovnloom.sdk.conventions import Installed, Rule


def pytest_addoption(parser: pytest.Parser) -> None:
    help = "also check the installed plugin NAME of ovnloom against the rules for plugins; repeatable"
    parser.getgroup("ovnloom").addoption("--ovnloom-plugin", action="append", default=[], metavar="NAME", help=help)


@pytest.hookimpl(tryfirst=True)  # so that -k counts for these, too
def pytest_collection_modifyitems(session: pytest.Session, config: pytest.Config, items: list[pytest.Item]) -> None:
    for name in config.getoption("--ovnloom-plugin"):
        from ovnloom.sdk import conventions

        try:
            plugin = conventions.installed(name)
        except LookupError as error:
            raise pytest.UsageError(str(error)) from None
        for rule in conventions.RULES:
            items.append(Convention.from_parent(session, name=rule.__name__, nodeid=f"{name}::{rule.__name__}", plugin=plugin, rule=rule))


class Broken(Exception):
    """A plugin breaks a rule. Its arguments are messages."""


class Convention(pytest.Item):
    """One rule, for one plugin."""

    def __init__(self, *, plugin: Installed, rule: Rule, **more: Any) -> None:
        super().__init__(**more)
        self._plugin, self._rule = plugin, rule

    def runtest(self) -> None:
        from ovnloom.sdk import conventions

        if faults := conventions.faults(self._rule, self._plugin):
            raise Broken(*faults)

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], *more: Any, **options: Any) -> Any:
        if isinstance(excinfo.value, Broken):
            return "\n".join([inspect.getdoc(self._rule) or "", "", *(f"E   {fault}" for fault in excinfo.value.args)])
        return super().repr_failure(excinfo, *more, **options)

    def reportinfo(self) -> tuple[Path, int | None, str]:
        return Path(self._plugin.name), None, f"{self._plugin.name}: {self.name}"


__all__ = ["pytest_addoption", "pytest_collection_modifyitems"]
