"""Calls a hook of all plugins for one object. A plugin that fails on most objects of a kind is not called for a while."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from ovnloom.core.base.errors import Invalid, Retry
from ovnloom.core.desired.check import check_and_pack
from ovnloom.core.engine.failures import TRIPPED_FOR, BreakerKey, BreakerKeys, CircuitBreakers, NotAsked
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.plugin_host.plugins import HookResult, Plugin
from ovnloom.core.reading.objects import Stale

if TYPE_CHECKING:
    from ovnloom.core.desired.packed import PackedContributions
    from ovnloom.core.engine.report import Report
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.resource import Key, Object
    from ovnloom.core.plugin_host.plugins import PluginSet
    from ovnloom.core.reading.view import View


class HookCalls:
    """*mark* marks an object for rendering. *now* is the time of the step, in seconds."""

    def __init__(self, plugins: PluginSet, caches: Mapping[str, Cache[Object]], report: Report, mark: Callable[[Key], None]) -> None:
        self._plugins, self._caches, self._report, self._mark = plugins, caches, report, mark
        self._breaker_keys = BreakerKeys()
        self.breakers = CircuitBreakers(lambda kind: len(caches[kind]) if kind in caches else 1)
        self.now = 0.0

    def call(
        self, hook: str, key: Key, obj: Object, view: View, *, not_asked: Container[str] = (), **arguments: Any
    ) -> Iterator[HookResult]:
        """As ``fan_out``, but a paused plugin answers with the error ``NotAsked``, and so does one in *not_asked*."""

        def refuse(plugin: Plugin) -> Exception | None:
            refused = plugin.name in not_asked or self.breakers.refuses(BreakerKey(plugin.name, hook, key.resource), key, self.now)
            return NotAsked() if refused else None

        refuse_some = refuse if self.breakers.tripped or not_asked else None
        convert = self._check_and_pack if hook == "desired_state" else None
        for outcome in self._plugins.fan_out(hook, refuse=refuse_some, convert=convert, obj=obj, view=view, **arguments):
            breaker_key = self._breaker_keys[outcome.plugin.name, hook, key.resource]
            if outcome.error is None or isinstance(outcome.error, Invalid | Retry | Stale):
                for waiting in self.breakers.succeeded(breaker_key, key):
                    self._mark(waiting)
                yield outcome
            elif isinstance(outcome.error, NotAsked) or not self._pauses(breaker_key, key, outcome.error):
                yield outcome
            else:
                yield HookResult(outcome.plugin, error=NotAsked())

    def _check_and_pack(self, contributions: Iterable[Any]) -> PackedContributions:
        return {} if contributions == () else check_and_pack(contributions, self._caches)

    def _pauses(self, breaker_key: BreakerKey, key: Key, error: Exception) -> bool:
        """A plugin failed for *key*. Returns whether it is paused now."""
        match self.breakers.failed(breaker_key, key, self.now):
            case "tripped":
                failing, asked = self.breakers.counts(breaker_key)
                message = (
                    f"plugin {breaker_key.plugin} failed on {failing} of {asked} {breaker_key.resource} ({breaker_key.hook}); it is asked "
                    f"again in {TRIPPED_FOR:g} s, and what it made before stays. The last was {key}: {type(error).__name__}: {error}"
                )
                self._report.add(CLUSTER_KEY, "PluginTripped", message, retry=TRIPPED_FOR, plugin=breaker_key.plugin)
                return True
            case "again":  # wakes the engine when the next probe is due
                self._report.add_waiting(CLUSTER_KEY, f"{breaker_key.plugin} is tripped still", TRIPPED_FOR)
                return True
        return False
