"""`ovnloom status`: the whole installation in one screen, or as JSON."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import asdict, replace

from ovnloom.cli.explain.collect import Sources
from ovnloom.cli.explain.command import table
from ovnloom.cli.explain.installation import Component, Installation, installation, with_unready_objects
from ovnloom.cli.live import Live, certificates
from ovnloom.core.base.version import version
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.failure import WAITING
from ovnloom.core.plugin_host.unsupported import NOT_SUPPORTED
from ovnloom.core.process import log
from ovnloom.sdk.simulation.dry_run import messages_by_object
from ovnloom.sdk.simulation.memory import Database
from ovnloom.sdk.tenants import STRICT, TRUSTING, answer

PROBLEMS_SHOWN = 15
MODES = {
    STRICT: "strict: a pod sends with its own addresses only, and joins Subnets that admit its Namespace",
    TRUSTING: """\
trusting: a pod may send with any address and join any Subnet
         If teams share this cluster, upgrade with `tenants: strict`; docs/plan.md says how to see beforehand what that would refuse""",
}
"""What ``tenants`` means for the cluster's users."""


async def status(live: Live) -> Installation:
    """Raises ``ConfigError`` for what cannot be asked."""
    settings = live.settings()
    log.configure("critical")  # what plugins fail at is among the problems
    async with Client.load(live.kubeconfig) as client:
        sources = Sources(client, live.nb, live.sb, certificates(live.tls), settings)
        generation = await sources.generation()
        dry_run = await live.dry_run(settings, Database() if isinstance(generation, str) else None)
        dry_run.settle()
        errors = messages_by_object(failure for failure in dry_run.failures if failure.reason not in (WAITING, NOT_SUPPORTED))
        errors = with_unready_objects(errors, dry_run.caches.values())
        versions = {"ovnloom": version(), "Kubernetes": json.loads(await client.request("GET", "/version"))["gitVersion"]}
        cluster = await sources.cluster(generation, ())
        cluster = replace(cluster, servers=await sources.servers())
    tenants = answer(settings.cluster, dry_run.engine.rendering.view())
    return installation(cluster, versions, sorted(dry_run.plugins.enabled), errors, tenants)


def as_json(installation: Installation) -> str:
    return json.dumps({"healthy": installation.healthy, **asdict(installation)}, indent=2)


def as_text(installation: Installation) -> str:
    return "\n".join(_lines(installation))


def _lines(installation: Installation) -> Iterator[str]:
    yield "versions"
    yield from table(list(installation.versions.items()))
    yield from ("", "leaders")
    yield from table([(what, who or "nobody") for what, who in installation.leaders.items()])
    yield from ("", "pods")
    yield from table(
        [(component.name, f"{component.ready} of {component.pods} ready", _images(component)) for component in installation.components]
    )
    yield from ("", f"nodes    {installation.healthy_nodes} of {installation.nodes} can give pods a network")
    if excluded := installation.excluded:
        yield f"         {len(excluded)} more without this network: {', '.join(excluded[:5])}{', …' if excluded[5:] else ''}"
    yield f"plugins  {', '.join(installation.plugins)}"
    yield f"tenants  {MODES[installation.tenants]}"
    yield ""
    if installation.healthy:
        yield "Nothing is wrong."
        return
    yield f"{len(installation.problems)} problem{'s' if len(installation.problems) > 1 else ''}"
    yield from (f"  {problem}" for problem in installation.problems[:PROBLEMS_SHOWN])
    if len(installation.problems) > PROBLEMS_SHOWN:
        yield f"  … and {len(installation.problems) - PROBLEMS_SHOWN} more; -o json has all of them"


def _images(component: Component) -> str:
    if len(component.images) <= 1:
        return next(iter(component.images), "")
    return "an update is under way: " + ", ".join(f"{count} have {image}" for image, count in sorted(component.images.items()))
