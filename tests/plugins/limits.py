"""The limits for the size of one object, wherever they are declared."""

from __future__ import annotations

from ovnloom.core.base.limits import LIMITS, Limit
from ovnloom.core.plugin_host.plugins import PluginSet
from ovnloom.plugins.speaker import plugin as _  # noqa: F401  # registers a limit, and is not enabled by default
from ovnloom.sdk.internal.validation import declared_limits


def all_limits(plugins: PluginSet) -> set[Limit]:
    """Those of *plugins*: each registers its own when it is loaded, or declares them at the fields of its kinds."""
    kinds = (kind for outcome in plugins.fan_out("resource_kinds") for kind in outcome.result or () if kind.crd)
    return {*LIMITS, *(limit for kind in kinds for limit in declared_limits(kind))}
