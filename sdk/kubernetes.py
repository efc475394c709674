"""For a program of a plugin's own, such as that of its DaemonSet. In the controller use ``View`` and ``WorkerContext``.

``Cache(kind, on_change)`` holds objects, and ``Reflector(client, cache)`` fills it: once with ``refresh``, or for as long as ``run`` runs.

```python
import asyncio

from ovnloom.sdk import Plugin, hookimpl
from ovnloom.sdk.kubernetes import NODES, Cache, Client, Reflector
from ovnloom.sdk.testing import cluster_with


async def print_nodes():
    async with Client.load() as client:
        nodes = Cache(NODES)
        await Reflector(client, nodes).refresh()
        print(*(node.metadata.name for node in nodes.all()))


class Inventory(Plugin):
    @hookimpl
    def commands(self):
        return {"list": lambda: asyncio.run(print_nodes())}


assert cluster_with(Inventory).run_command(Inventory, "list").split() == ["n1"]
```
"""

from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.callers import Callers
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.events import Events
from ovnloom.core.kube.kinds import IPS, NAMESPACES, NODES, SUBNETS, Ip, Node, Subnet
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Fields, Key, Kind, Object, key_of
from ovnloom.core.kube.writer import Writer
from ovnloom.sdk.internal.caches import Caches, workload_of

__all__ = [
    "IPS",
    "NAMESPACES",
    "NODES",
    "SUBNETS",
    "ApiError",
    "Cache",
    "Caches",
    "Callers",
    "Client",
    "Fields",
    "Ip",
    "Key",
    "Kind",
    "Node",
    "Object",
    "Reflector",
    "Subnet",
    "event_recorder",
    "key_of",
    "workload_of",
]


def event_recorder(client: Client, component: str) -> Events:
    """Returns what writes Events from *component*: ``warn(kind, obj, reason, message)`` queues one, and ``run()`` sends them."""
    return Events(Writer(client, {}, lambda: True), component)
