"""Keeps a rule that drops in effect while its match names a missing address set or port group. OVN ignores such a rule."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ovnloom.core.base.errors import shown
from ovnloom.core.desired.values import Row
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.reading.view import View

_STRING_OR_REFERENCE = re.compile(r'"(?:[^"\\]|\\.)*"|(?P<reference>[@$][\w.-]+)')
_PORT_GROUP_SUFFIXES = ("_ip4", "_ip6")  # of the address sets that ovn-northd derives from a port group
_BUILT_IN = "$svc_monitor_mac"
_NO_PORT = '"no such port"'


def rows_for_missing_sets(rule: Row, field: str, plugin: str, view: View) -> Iterator[Row]:
    """Warns of missing address sets and port groups in *rule*, an ACL or router policy whose match a user wrote into *field*.

    If it drops or rejects, yields a copy in which they are empty. *plugin* is the caller's name. Return *rule* too: some sets exist only
    while a row names them.
    """
    match = str(rule.columns["match"])
    references = dict.fromkeys(_STRING_OR_REFERENCE.findall(match))
    missing = [reference for reference in references if reference and not _exists(reference, view)]
    if not missing:
        return

    drops = rule.columns["action"] in ("drop", "reject")
    kind = "port group" if missing[0].startswith("@") else "address set"
    effect = "it counts as empty" if drops else "the rule has no effect"
    view.warn(f"{field}: there is no {kind} {shown(missing[0][1:])}, so {effect}; create it, or correct the name", "SetNotFound")
    if not drops:
        return

    empty_set = f"ovnloom.empty.{plugin.replace('-', '_')}"  # two plugins cannot share the row
    substitutes = {reference: _NO_PORT if reference.startswith("@") else f"${empty_set}" for reference in missing}
    without_missing = _STRING_OR_REFERENCE.sub(lambda token: substitutes.get(token[0], token[0]), match)
    if empty_set in without_missing:
        yield Row("Address_Set", {"name": empty_set})
    yield Row(rule.table, {**rule.columns, "match": without_missing}, rule.parent)


def _exists(reference: str, view: View) -> bool:
    name = reference[1:]
    if reference.startswith("@"):
        return not view.lacks_row(RowKey("Port_Group", name))
    if name.endswith(_PORT_GROUP_SUFFIXES) and _exists("@" + name.rpartition("_")[0], view):
        return True
    return reference == _BUILT_IN or not view.lacks_row(RowKey("Address_Set", name))
