"""Gives the databases back the schemas of a Kube-OVN whose OVN is newer than ours. Its controller refuses older ones."""

from __future__ import annotations

import json

from ovnloom.cli.kubectl_ko.cluster import Cluster, output
from ovnloom.cli.kubectl_ko.database import NB, OVSDB_CLIENT, SB, Database
from ovnloom.cli.migrate.objects import CENTRAL, CONTROLLER, ready_pod


def restore(cluster: Cluster) -> None:
    """Convert each database whose schema is older than that in the image of the running controller."""
    controller = ready_pod(cluster, CONTROLLER)
    member = ready_pod(cluster, CENTRAL)
    for database in (NB, SB):
        schema = cluster.exec(controller, "cat", f"/usr/share/ovn/ovn-{database.short}.ovsschema")
        served = cluster.exec(member, *OVSDB_CLIENT, "get-schema-version", _socket(database), database.name)
        if _numbers(served) < _numbers(json.loads(schema)["version"]):
            convert = cluster.exec_argv(member, *OVSDB_CLIENT, "convert", _socket(database), "/dev/stdin", stdin=True)
            output(convert, stdin=schema.encode())


def _socket(database: Database) -> str:
    return f"unix:/var/run/ovn/ovn{database.short}_db.sock"


def _numbers(version: str) -> list[int]:
    return [int(number) for number in version.split(".")]
