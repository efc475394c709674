"""Policies of each kind come and are edited under traffic."""

from __future__ import annotations

from copy import deepcopy

from tests.e2e.paths import model
from tests.e2e.paths.case import Case, Peer
from tests.e2e.paths.network import NAMESPACE, Server
from tests.e2e.paths.site import Site
from tests.e2e.paths.streams import Faults, streaming
from tests.e2e.paths.table import WayIn

UNUSED_PORT = 9000


def add(site: Site) -> Faults:
    """Creates the policies, which must end the open flows that they forbid."""
    with streaming(site.probes, _forbidden(site)) as streams:
        wrong = [(case, "no flow before") for case in streams.undelivered(lambda case: case.receiver + f":{case.request.port}")]
        site.add_policies()
        site.settle()
        streams.judge_from_now()
        streams.undelivered(lambda _: "")
        return wrong + [(case, "an open flow passes the policy") for case, _ in streams.arrivals()]


def edit(site: Site) -> Faults:
    """Adds a rule to each policy and removes it. Nothing that is forbidden may pass meanwhile, and nothing that is allowed may be lost."""
    allowed = {case.request: case for case in _allowed(site)}
    with streaming(site.probes, _forbidden(site)) as streams, site.probes.repeating(list(allowed), interval=0.5) as sent:
        for with_rule in (True, False):
            _write_rules(site, with_rule=with_rule)
            site.settle()
        wrong = [(case, "passes while the policy is edited") for case, _ in streams.arrivals()]
    return wrong + [(allowed[each.request], f"lost while the policy is edited ({each.failure})") for each in sent if each.failure]


def _write_rules(site: Site, *, with_rule: bool) -> None:
    policy, group = (deepcopy(obj["spec"]) for obj in site.network.policies())
    acls = site.network.subnet_acls()
    if with_rule:
        policy["ingress"] = [{"ports": [{"port": UNUSED_PORT}]}, *policy["ingress"]]
        group["ingressRules"] = [
            group["ingressRules"][0] | {"portRangeMin": UNUSED_PORT, "portRangeMax": UNUSED_PORT},
            *group["ingressRules"],
        ]
        for rules in acls.values():
            rules.insert(0, {"direction": "to-lport", "priority": 1003, "action": "drop", "match": f"tcp.dst == {UNUSED_PORT}"})
    site.update("networkpolicy", "paths", NAMESPACE, spec=policy)
    site.update("security-group", "paths", spec=group)
    site.set_acls(acls)


def _servers(site: Site) -> list[Server]:
    """Returns a server for each pair of a place and a policy."""
    return list({(server.target.place, server.target.policy): server for server in site.network.servers}.values())


def _forbidden(site: Site) -> list[Case]:
    cases: list[Case] = []
    for server in _servers(site):
        cases += model.forbidden(site, server, "udp")
    return cases


def _allowed(site: Site) -> list[Case]:
    cases = []
    for server in _servers(site):
        for case in model.cases(site, server):
            small_datagram = case.request.protocol == "udp" and not case.request.size
            if case.passes and small_datagram and (case.way, case.peer) == (WayIn.ADDRESS, Peer.POD):
                cases.append(case)
    return cases
