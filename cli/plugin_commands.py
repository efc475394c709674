"""``ovnloom NAME …``: the commands of plugin NAME. Only that plugin is loaded, so a broken one harms no other command."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

import typer
from typer.core import TyperGroup

from ovnloom.core.base.errors import ConfigError
from ovnloom.sdk.internal.program import commands_of


class PluginCommands(TyperGroup):
    """ovnloom's own commands, and for each installed plugin that has some a command with its name."""

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        return super().get_command(ctx, cmd_name) or (of_plugin(cmd_name) if cmd_name in _installed() else None)

    def list_commands(self, ctx: Any) -> list[str]:
        own = super().list_commands(ctx)
        return [*own, *(name for name in sorted(_installed()) if name not in own and of_plugin(name))]


@cache
def of_plugin(name: str) -> Any:
    """The command ``ovnloom NAME``; ``None`` if the plugin has none. Of a broken plugin it only says what is wrong."""
    from ovnloom.core import config

    path = os.environ.get("OVNLOOM_CONFIG")
    try:
        with without_rich():
            from ovnloom.core.plugin_host.loading import load_alone

            enabled = load_alone(name, config.load(Path(path) if path else None))
            told = next(enabled.fan_out("commands"), None)
        if told is None:
            return None
        if told.error:
            raise told.error
        about = (type(told.plugin).__doc__ or "").partition("\n")[0]
        return typer.main.get_command(commands_of(name, about, told.result or ()))
    except ConfigError as error:
        return _broken(name, error.problems)
    except Exception as error:  # whatever a package does
        return _broken(name, [f"plugins: {name}: its commands cannot be used: {type(error).__name__}: {error}"])


def _broken(name: str, problems: list[str]) -> Any:
    def refuse() -> None:
        raise ConfigError(problems)

    group = typer.Typer(add_completion=False, pretty_exceptions_enable=False)
    anything = {"allow_extra_args": True, "ignore_unknown_options": True}
    group.command(name, help=f"Cannot be used: {'; '.join(problems)}", context_settings=anything)(refuse)
    return typer.main.get_command(group)


@cache
def _installed() -> frozenset[str]:
    from importlib.metadata import entry_points

    return frozenset(entry.name for entry in entry_points(group="ovnloom.plugins"))


@contextmanager
def without_rich() -> Iterator[None]:
    """As if it were not installed: structlog would load it, and a program of a plugin may run for months."""
    before = sys.modules.get("rich")
    sys.modules["rich"] = None  # type: ignore[assignment]
    try:
        yield
    finally:
        del sys.modules["rich"]
        if before is not None:
            sys.modules["rich"] = before
