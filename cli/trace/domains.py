"""Rules by DNS name. Only nodes know the addresses that Pods were told, so a question has to say by which name its target was looked up."""

from __future__ import annotations

import re
from collections.abc import Mapping

from ovnloom.core.base import net
from ovnloom.core.base.net import Address
from ovnloom.sdk.dns import domains_matching
from ovnloom.sdk.pipeline.releases import DOMAIN_RULE

Terms = tuple[tuple[str, str], ...]  # parts of a match, each with the domain that it stands for
OF_DOMAINS = (net.address("203.0.113.254"), net.address("2001:db8:ffff::fe"))  # stand for the addresses of any DNS name
_RULE_ID = re.compile(rf"{DOMAIN_RULE} == \d+")
_SET = re.compile(r"\$([\w.]+)")


def terms_in(match: str, domain: str, domains_of_sets: Mapping[str, str]) -> Terms:
    """Returns the terms of an ACL that is for *domain*, or that names address sets of domains."""
    terms = [(term, domain) for term in _RULE_ID.findall(match)] if domain else []
    if domains_of_sets:
        terms += [(f"${name}", domains_of_sets[name]) for name in _SET.findall(match) if name in domains_of_sets]
    return tuple(terms)


def names(terms: Terms, name: str) -> bool:
    """Returns whether one of *terms* stands for a domain that matches *name*."""
    return bool(terms) and not set(domains_matching(name)).isdisjoint(domain for _, domain in terms)


def for_name(match: str, terms: Terms, name: str, address: Address) -> str:
    """Returns *match* as it is for a Pod that has looked up *address* by *name*, which may be empty."""
    matching = set(domains_matching(name))
    for term, domain in terms:
        if not term.startswith("$"):
            match = match.replace(term, "1" if domain in matching else "0")
        elif domain in matching and term.endswith(f"_v{address.version}"):
            match = match.replace(term, str(address))
    return match
