"""The controller's side: pods do not reach the networks of a list."""

import asyncio
import json
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from blocklist.kinds import BLOCKLISTS, Blocklist, blocked, families
from ovnloom.sdk import (
    GaugeMetricFamily,
    Kind,
    Object,
    Plugin,
    Row,
    RowKey,
    View,
    Worker,
    WorkerContext,
    hookimpl,
    names,
    net,
    reserve_priority,
)

DROP = reserve_priority("ACL", 4000, "blocklist")


class BlocklistPlugin(Plugin):
    """Networks that pods and nodes have nothing to do with."""

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [BLOCKLISTS]

    @hookimpl
    def validate(self, obj: Blocklist) -> Iterable[str]:
        for number, network in enumerate(obj.spec.networks):
            try:
                net.network(network)
            except ValueError as error:
                yield f"spec.networks[{number}]: {error}"

    @hookimpl
    def desired_state(self, obj: Blocklist, view: View) -> Iterable[Row]:
        acls = RowKey("Port_Group", everybody := view.port_group(namespaces={})).column("acls")
        for family, blocks in [] if obj.status.expired else families(obj.spec.networks):
            addresses = names.group("blocklist", obj.metadata.name, f"ip{family}")
            yield Row("Address_Set", {"name": addresses, "addresses": frozenset(blocks)})
            match = f"inport == @{everybody} && ip{family}.dst == ${addresses}"
            yield Row("ACL", {"direction": "from-lport", "priority": DROP, "match": match, "action": "drop"}, parent=acls)

    @hookimpl
    def workers(self) -> Iterable[Worker]:
        return [self.expire]

    async def expire(self, context: WorkerContext) -> None:
        """Says in ``status`` that a list is over: hooks know no clock."""
        while True:
            with suppress(TimeoutError):  # time passes without an event
                one = await asyncio.wait_for(context.wait_for(BLOCKLISTS, outdated), 60)
                await context.patch_status(BLOCKLISTS, one, {"expired": over(one)})

    @hookimpl
    def metrics(self, view: View) -> Iterable[GaugeMetricFamily]:
        yield GaugeMetricFamily("ovnloom_blocklist_networks", "Networks that are blocked.", value=len(blocked(view)))

    @hookimpl
    def commands(self) -> Iterable[Callable[..., None]]:
        return [self.manifest]

    def manifest(self, name: str, file: Path) -> None:
        """Prints a Blocklist of the networks in FILE, one a line, for kubectl apply -f -."""
        metadata, spec = {"name": name}, {"networks": file.read_text().split()}
        print(json.dumps({"apiVersion": BLOCKLISTS.api_version, "kind": "Blocklist", "metadata": metadata, "spec": spec}))


def outdated(view: View) -> Blocklist | None:
    return next((one for one in view.list(BLOCKLISTS) if one.status.expired != over(one)), None)


def over(one: Blocklist) -> bool:
    return bool(one.spec.until) and datetime.fromisoformat(one.spec.until) <= datetime.now(UTC)
