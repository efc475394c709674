"""After a restart a pod without an address waits for whatever may say what it is a member of, and not for the pods that have one."""

from __future__ import annotations

from itertools import takewhile

from ovnloom.core.kube.kinds import NODES, PODS
from ovnloom.core.kube.names import ROUTED
from ovnloom.core.kube.resource import Key
from ovnloom.plugins.acl.model import NETWORK_POLICIES
from ovnloom.sdk.testing import FakeCluster, pod
from tests.conventions.worlds import built_in
from tests.copies import built_once
from tests.plugins.acl.words import network_policy, node

SERVED = 5


@built_once
def restarted() -> FakeCluster:
    """A process that knows of a new pod, and of others that were served."""
    before = FakeCluster(*built_in())
    before.apply(node("n1"), network_policy(), *(pod(f"served{i}", labels={"app": "web"}) for i in range(SERVED)))
    world = FakeCluster(*built_in(), database=before.database)
    world._versions = before._versions
    for name, cache in before.caches.items():
        for obj in cache.all():
            world.caches[name].upsert(obj)
    world.put(pod("new", labels={"app": "web"}))
    for cache in world.caches.values():
        cache.advance(next(world._versions))
    world.engine.mark_all()
    return world


def test_the_first_transaction_is_not_held_up_by_pods_that_have_all() -> None:
    world = restarted()
    batch = world.engine.step(world.database.replica)
    assert "new" in {key.name for key in batch.rendered} and not any("served" in key.name for key in batch.rendered)
    world.engine.done(batch, world.commit(batch.units))
    assert "new.default" in world.rows("Logical_Switch_Port")


def test_a_new_pod_does_not_wait_for_the_others() -> None:
    world = restarted()
    rendered: list[Key] = []
    published: dict[Key, int] = {}  # how many objects had been rendered by then
    while world.engine.busy:
        batch = world.engine.step(world.database.replica, limit=1)
        rendered += batch.rendered
        for kind in batch.refresh:
            world.caches[kind].advance(next(world._versions))
            world.engine.refreshed(kind)
        writes, _ = world.engine.done(batch, world.commit(batch.units))
        for write in writes:
            if write.verb == "patch" and ROUTED in str(write.body):
                published.setdefault(write.key, len(rendered))
                assert world.rows("Logical_Switch_Port")["new.default"].uuid in world.rows("Port_Group")["web.default"]["ports"]
            world.engine.publisher.answered(write, again=not world.write(write))
    new = Key(PODS.resource, "default", "new")
    assert list(published) == [new]
    first = list(takewhile(lambda key: "served" not in key.name, rendered))
    assert published[new] <= len(first) + 1, "it waited for pods that have their addresses"
    assert {key.resource for key in first} >= {NODES.resource, NETWORK_POLICIES.resource}
