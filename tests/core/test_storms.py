"""Incremental = fresh, in a storm: plugins raise, the database refuses, writes are lost, hands meddle, the process is restarted.

Once all is well again, and what failed was tried again, rows, notes and ledger are those of a fresh rendering with the same leases.
"""

from __future__ import annotations

import inspect
from functools import partial
from typing import Any

import structlog
from hypothesis import HealthCheck
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from ovnloom.core.desired.publish import Write
from ovnloom.core.engine.failures import LAST_RETRY, TRIPPED_FOR
from ovnloom.core.hooks import hookimpl
from ovnloom.core.ovn.committer import CommitStatus, UnitResult
from ovnloom.core.ovn.ops import Delete, Mutate, Ref, Update
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.core.process import log
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster
from tests.core.test_laws import GONE, PUTS, ends_as_a_fresh_rendering
from tests.generated import examples

HOOKS = ("validate", "address_request", "desired_state")


class Unreliable:
    """What a plugin in a storm has beside its hooks: those of them that raise."""

    raising: frozenset[str] = frozenset()


def unreliable(reliable: type[Plugin]) -> type[Plugin]:
    """*reliable*, but that its hooks raise when they are told to."""

    def hook(name: str) -> Any:
        call = getattr(reliable, name)
        takes = [argument for argument in inspect.signature(call).parameters if argument != "self"]

        def raising(self: Any, obj: Any, view: Any) -> Any:
            if name in self.raising:
                raise ZeroDivisionError(name)
            given = {"obj": obj, "view": view}
            return call(self, *(given[argument] for argument in takes))

        raising.__name__ = name
        return hookimpl(raising)

    hooks = {name: hook(name) for name in HOOKS if hasattr(reliable, name)}
    return type(f"Unreliable{reliable.__name__}", (Unreliable, reliable), hooks)


class Storm(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self._logging = structlog.get_config()
        log.configure("critical")

    @initialize()
    def calm(self) -> None:
        self.refusals: list[CommitStatus] = []
        self.lost, self.reloading = 0, False
        self._watch(FakeCluster(*(unreliable(plugin) for plugin in (VpcPlugin, SubnetPlugin, NodePlugin))))

    def _watch(self, world: FakeCluster) -> None:
        self.world, commit = world, world.commit

        def refusing(units: Any) -> list[UnitResult]:
            if not units or not self.refusals:
                return commit(units)
            outcome = self.refusals.pop()
            if self.reloading:
                self.reloading = False
                world.engine.mark_all()
            return [UnitResult(unit, outcome, "storm") for unit in units]

        world.commit = refusing  # type: ignore[method-assign]  # the server's answer, at the seam where the world has it
        world.fails = self._loses

    def _loses(self, write: Write) -> bool:
        self.lost = max(0, self.lost - 1)
        return self.lost > 0

    @rule(manifest=PUTS)
    def put(self, manifest: dict[str, Any]) -> None:
        self.world.put(manifest)

    @rule(gone=GONE)
    def remove(self, gone: Any) -> None:
        self.world.remove(*gone)

    @rule()
    def step(self) -> None:
        self.world.step()

    @rule(seconds=st.sampled_from([0.0, 0.5, 30.0, TRIPPED_FOR]))
    def settle(self, seconds: float) -> None:
        self.world.settle()
        self.world.elapse(seconds)

    @rule(plugin=st.integers(0, 2), hooks=st.frozensets(st.sampled_from(HOOKS)))
    def fail(self, plugin: int, hooks: frozenset[str]) -> None:
        self.world.plugins.plugins[plugin].raising = hooks  # type: ignore[attr-defined]

    @rule(outcomes=st.lists(st.sampled_from([CommitStatus.REJECTED, CommitStatus.AGAIN]), min_size=1, max_size=3))
    def refuse(self, outcomes: list[CommitStatus]) -> None:
        self.refusals = outcomes

    @rule(limit=st.sampled_from([1, 6, 500]))
    def disconnect(self, limit: int) -> None:
        """The connection breaks in the middle of the next transaction, and the replica is loaded again. *limit*: objects in a step."""
        self.reloading = True
        self.refusals = [CommitStatus.AGAIN]
        self.world.engine.step = partial(type(self.world.engine).step, self.world.engine, limit=limit)  # type: ignore[method-assign]

    @rule(count=st.integers(2, 5))
    def lose(self, count: int) -> None:
        self.lost = count

    @rule(data=st.data(), table=st.sampled_from(["Logical_Switch_Port", "Logical_Router_Policy", "Port_Group", "Logical_Switch"]))
    def meddle(self, data: st.DataObject, table: str) -> None:
        replica = self.world.database.replica
        if not (found := sorted(replica.table(table))):
            return
        uuid = data.draw(st.sampled_from(found))
        places = replica.parents(table, uuid)
        change = [Mutate(place.table, place.uuid, place.column, delete=(Ref(uuid),)) for place in places] or [Delete(table, uuid)]
        if data.draw(st.booleans()):
            change = [Update(table, uuid, {"external_ids": {"vendor": "kube-ovn", "by": "hand"}})]
        self.world.external_write(*change)

    @rule()
    def restart(self) -> None:
        lost, self.lost = self.lost, 0
        self._watch(self.world.restarted())
        self.lost = lost

    def teardown(self) -> None:
        if not hasattr(self, "world"):
            return
        try:
            self._heal()
            if not self.world.engine.rendering.incomplete:  # an object that its author has to mend keeps what it had
                ends_as_a_fresh_rendering(self.world)
        finally:
            structlog.configure(**self._logging)

    def _heal(self) -> None:
        self.refusals, self.lost = [], 0
        for plugin in self.world.plugins.plugins:
            plugin.raising = frozenset()  # type: ignore[attr-defined]
        self.world.settle()
        self.world.elapse(2 * LAST_RETRY)
        assert not self.world._timers
        assert not any(self.world.engine.breakers.failing().values())


TestStorm = Storm.TestCase
TestStorm.settings = examples(6, full=25, stateful_step_count=30, suppress_health_check=list(HealthCheck))
