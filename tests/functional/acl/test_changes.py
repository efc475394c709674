"""A monitor of the northbound database sees a policy as it was and as it is, and nothing in between."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.ovn.session import Session
from ovnloom.sdk.testing import pod
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn.words import until
from tests.functional.ovn_server import Ovn
from tests.plugins.acl.test_vectors import empty
from tests.plugins.acl.words import network_policy, node

pytestmark = pytest.mark.ovn

FRONT = {"podSelector": {"matchLabels": {"app": "front"}}}
BACK = {"podSelector": {"matchLabels": {"app": "back"}}}
STEPS: list[dict[str, Any]] = [
    {"ingress": [{"from": [FRONT], "ports": [{"port": 80}]}]},
    {"ingress": [{"from": [FRONT], "ports": [{"port": 81}]}]},
    {"ingress": [{"from": [BACK]}, {"from": [{"ipBlock": {"cidr": "192.0.2.0/24", "except": ["192.0.2.128/25"]}}]}]},
    {"ingress": [{"from": [BACK]}], "egress": [{"to": [FRONT]}], "policyTypes": ["Ingress", "Egress"]},
    {"ingress": [{"from": [BACK]}], "egress": [], "policyTypes": ["Egress"]},
    {"ingress": [{}], "policyTypes": ["Ingress"]},
]


class Watcher:
    """What another client knows of the group after each update that the server sends."""

    def __init__(self, session: Session, group: str) -> None:
        self.seen: list[frozenset[tuple[str, str, str]]] = []
        update = session.updated

        def noted(updates: Any) -> None:
            update(updates)
            self.seen.append(self.now())

        self._session, self._group = session, group
        session.updated = noted  # type: ignore[method-assign]  # an observer in between

    def now(self) -> frozenset[tuple[str, str, str]]:
        """Direction, match and action of the lists that the group holds, with members of the sets that they name."""
        replica = self._session.replica
        [group] = [row for row in replica.table("Port_Group").values() if row["name"] == self._group]
        lists = [replica.get("ACL", uuid) for uuid in group["acls"]]  # type: ignore[union-attr]
        sets = {str(row["name"]): sorted(row["addresses"]) for row in replica.table("Address_Set").values()}  # type: ignore[arg-type]
        return frozenset((str(row["direction"]), self._resolved(str(row["match"]), sets), str(row["action"])) for row in lists if row)

    @staticmethod
    def _resolved(match: str, sets: dict[str, list[str]]) -> str:
        for name, addresses in sets.items():
            match = match.replace(f"${name}", "|".join(addresses))
        assert "$" not in match, f"a list names a set that is not there: {match}"
        return match


async def test_a_monitor_sees_nothing_in_between(ovn: Ovn, connect: Open) -> None:
    recorder = Recorder(empty())
    world = recorder.world
    world.apply(node("n1"), pod("w"), pod("f", labels={"app": "front"}), pod("b", labels={"app": "back"}))
    world.apply(network_policy(**STEPS[0]))
    writer, other = await connect(ovn.remote("nb")), await connect(ovn.remote("nb"))
    await recorder.write(writer)
    await until(lambda: any(row["name"] == "web.default" for row in other.replica.table("Port_Group").values()))
    watcher = Watcher(other, "web.default")
    for step in STEPS[1:]:
        before = watcher.now()
        world.apply(network_policy(**{"egress": None, "policyTypes": None, **step}))
        await recorder.write(writer)
        await until(lambda: watcher.now() != before)  # noqa: B023  # it ends in this turn
        after = watcher.now()
        assert set(watcher.seen) <= {before, after}, step
        assert all(any(action == "drop" for _, _, action in state) for state in watcher.seen)
        watcher.seen.clear()
