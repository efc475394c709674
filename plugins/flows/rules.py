"""From the numbers in a sample to names: its switch or router, and the object whose rule decided."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping, Sequence
from typing import Any

import structlog

from ovnloom.plugins.flows.model import Rule
from ovnloom.sdk import ovn
from ovnloom.sdk.pipeline.releases import IN_AUDIT_PASS

log = structlog.get_logger()

RECONNECT = 2.0  # seconds
_STAGES = ("ls_in_acl_eval", "ls_in_acl_after_lb_eval", "ls_out_acl_eval", "lr_in_policy")
_OF_STAGES = [["external_ids", "includes", ["map", [["stage-name", stage]]]] for stage in _STAGES]
_KINDS = {  # by the key in external_ids of a port group that names its object
    "np": "NetworkPolicy",
    "anp": "AdminNetworkPolicy",
    "banp": "BaselineAdminNetworkPolicy",
    "cnp": "ClusterNetworkPolicy",
    "sg": "SecurityGroup",
}
_RULE = re.compile(r"\w+/[^/]+/(\w+)/(?:IPv\d/)?(\d+)")  # the name of an ACL: np/web.shop/ingress/IPv4/0
_EXEMPTION = re.compile(r"\^internal_ips|flags\.loopback")  # ACLs of Subnets that nobody wrote


def _is_known_by_label(acl: Mapping[str, Any]) -> bool:
    """Says whether *acl* allows a DNS name. Real packets also carry the label of an audited one, which has not decided."""
    return bool(acl["label"]) and "domain" in acl["external_ids"] and not acl["match"].endswith(IN_AUDIT_PASS)


class Rules:
    """Follows both databases. Of rows that change with Pods it reads no column that does."""

    def __init__(self, nb: str, sb: str, tls: ovn.Tls | None) -> None:
        self._nb, self._sb, self._tls = nb, sb, tls
        self.datapaths: dict[int, str] = {}
        self._hints: dict[int, str] = {}  # by cookie, how the UUID of the northbound row begins
        self._rows: dict[str, Mapping[str, Any]] = {}  # by hint
        self._labelled: dict[int, Mapping[str, Any]] = {}  # rules by DNS name: OVN overwrites their cookie with their label
        self._groups: dict[str, Mapping[str, str]] = {}
        self._known: dict[tuple[int, int], Rule | None] = {}
        self.problems = {database: f"{database} is not read yet" for database in ("OVN_Northbound", "OVN_Southbound")}

    async def run(self) -> None:
        northbound = {
            "ACL": ["name", "direction", "action", "match", "label", "external_ids"],
            "Logical_Router_Policy": ["action", "match", "external_ids"],
            "Port_Group": ["name", "external_ids"],
        }
        southbound = {"Logical_Flow": ["external_ids"], "Datapath_Binding": ["tunnel_key", "external_ids"]}
        await asyncio.gather(
            self._follow(self._nb, "OVN_Northbound", northbound, {"Logical_Router_Policy": [["action", "==", "drop"]]}),
            self._follow(self._sb, "OVN_Southbound", southbound, {"Logical_Flow": _OF_STAGES}),
        )

    def find(self, cookie: int, datapath: int) -> Rule | None:
        row = self._rows.get(self._hints.get(cookie, "")) or self._labelled.get(cookie)
        if row and (cookie, datapath) not in self._known:
            self._known[cookie, datapath] = self._rule(row, self.datapaths.get(datapath, ""))
        return self._known.get((cookie, datapath))

    async def _follow(self, remote: str, database: str, columns: Mapping[str, Sequence[str]], where: Any) -> None:
        while True:
            try:
                async for tables in ovn.monitor(remote, database, columns, self._tls, where=lambda _: where):
                    self.problems.pop(database, None)
                    self._read(tables)
            except ConnectionError as error:
                if self.problems.get(database) != (problem := f"{database} cannot be read, so new rules and Subnets have no names"):
                    log.warning("ovsdb.unreachable", database=database, reason=str(error))
                self.problems[database] = problem
            await asyncio.sleep(RECONNECT)

    def _read(self, tables: Mapping[str, Mapping[str, Mapping[str, Any]]]) -> None:
        self._known.clear()
        if "ACL" in tables:
            self._rows = {uuid[:8]: row for table in ("ACL", "Logical_Router_Policy") for uuid, row in tables[table].items()}
            self._labelled = {row["label"]: row for row in tables["ACL"].values() if _is_known_by_label(row)}
            self._groups = {row["name"]: row["external_ids"] for row in tables["Port_Group"].values()}
        else:
            self._hints = {int(uuid[:8], 16): row["external_ids"].get("stage-hint", "") for uuid, row in tables["Logical_Flow"].items()}
            self.datapaths = {row["tunnel_key"]: row["external_ids"].get("name", "") for row in tables["Datapath_Binding"].values()}

    def _rule(self, row: Mapping[str, Any], datapath: str) -> Rule | None:
        """Returns ``None`` for what no policy may forbid: a Pod's connections to itself, and those of its node.

        Equal rows of several switches or routers share a logical flow, so these are named by the *datapath* of the sample.
        """
        ids, action, match = row["external_ids"], row["action"].partition("-")[0], row["match"][:1000]
        direction = {"to-lport": "ingress", "from-lport": "egress"}.get(row.get("direction", ""), "routing")
        plugin = ids.get("ovnloom", "").partition("/")[0]
        if plugin == "vpc" and direction == "routing":
            return Rule("Vpc", direction, action, name=datapath, field="spec.policyRoutes", match=match)
        if plugin == "acl" and "subnet" in ids:
            if action == "allow" and _EXEMPTION.search(match):
                return None
            return Rule("Subnet", direction, action, name=datapath, field="spec.private" if row["name"] else "", match=match)
        group = {} if "subnet" in ids else self._groups.get(ids.get("parent", ""), {})
        for key in group.keys() & _KINDS:
            namespace, _, name = group[key].rpartition("/")
            place = _RULE.fullmatch(ids.get("rule") or row["name"] or "")
            isolation = action == "drop" and not place
            field = f"spec.{place[1]}[{place[2]}]" if place else ""
            name = "" if isolation and key == "sg" else name
            return Rule(_KINDS[key], direction, action, namespace, name, field, isolation, match, domain=ids.get("domain", ""))
        row_name = row.get("name") or ""
        if plugin:  # by the name of its row, a plugin can say which of its objects this is
            return Rule("Plugin", direction, action, name=plugin, field=row_name if plugin != "acl" else "", match=match)
        return Rule("ACL", direction, action, name=row_name, match=match)
