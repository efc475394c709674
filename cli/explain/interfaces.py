"""What a dry run finds about a Pod, divided among its interfaces."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

from ovnloom.cli.explain.desired import Findings
from ovnloom.core.ipam.allocator import Ipam
from ovnloom.core.kube.attachments import FIRST_INTERFACE, interfaces_of, selected_networks
from ovnloom.core.kube.kinds import Pod
from ovnloom.core.kube.names import DEFAULT_PROVIDER, port_of


class InterfaceFindings(NamedTuple):
    """The interface *name* in the network of *provider*, with the *findings* that are about it."""

    name: str
    provider: str
    findings: Findings


def by_interface(pod: Pod, findings: Findings, ipam: Ipam) -> list[InterfaceFindings]:
    """*findings* about *pod* by interface, ``eth0`` first. What concerns the whole Pod stays with that one."""
    providers = _providers(pod)
    ports = {name: port_of(pod.metadata, provider) for name, provider in providers.items()}
    networks = {name: str(selection) for name, selection in selected_networks(pod).items() if name != FIRST_INTERFACE}
    messages = {message: _meant(message, providers) or _meant(message, networks) or [FIRST_INTERFACE] for message in findings.messages}
    holders = {address: name for name, port in ports.items() if (lease := ipam.lease(port)) for address in lease.addresses}
    rows = {row: _meant(row.what, ports) or [holders.get(row.what.rpartition(" ")[2], FIRST_INTERFACE)] for row in findings.rows}
    interfaces = []
    for name, provider in providers.items():
        errors = tuple(message for message in findings.errors if name in messages[message])
        warnings = tuple(message for message in findings.warnings if name in messages[message])
        lease = ipam.lease(ports[name])
        if name != FIRST_INTERFACE and lease is None:
            if not errors and not warnings:  # another CNI plugin makes it and gives it its address
                continue
            errors, warnings = (*errors, *warnings), ()
        own = tuple(row for row, names in rows.items() if name in names)
        own_findings = replace(findings, errors=errors, warnings=warnings, rows=own, lease=lease)
        interfaces.append(InterfaceFindings(name, provider, own_findings if name == FIRST_INTERFACE else replace(own_findings, waits=())))
    return interfaces


def _providers(pod: Pod) -> dict[str, str]:
    """By the names of the interfaces, also of those that have no address yet."""
    selected, known = selected_networks(pod), interfaces_of(pod)
    counts = Counter(map(str, selected.values()))
    providers = {FIRST_INTERFACE: known.get(FIRST_INTERFACE, DEFAULT_PROVIDER)}
    for name, selection in selected.items():
        network = f"{selection.name}.{selection.namespace}.{DEFAULT_PROVIDER}"
        providers[name] = known.get(name) or (f"{network}.{name}" if counts[str(selection)] > 1 else network)
    return providers | {name: provider for name, provider in known.items() if name not in providers}


def _meant(text: str, names: Mapping[str, str]) -> list[str]:
    """The interfaces whose names in *names* are in *text*. A longer name counts more than one that it begins with."""
    mentioned = {
        interface: name
        for interface, name in names.items()
        if interface != FIRST_INTERFACE and re.search(rf"(?<![\w.-]){re.escape(name)}(?![\w-])", text)
    }
    longest = max(map(len, mentioned.values()), default=0)
    return [interface for interface, name in mentioned.items() if len(name) == longest]
