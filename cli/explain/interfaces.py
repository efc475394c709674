"""What a dry run finds about a Pod, divided among its interfaces."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import NamedTuple

from ovnloom.cli.explain.desired import Findings
from ovnloom.cli.explain.stages import Contributed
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
    """Divides *findings* about *pod* among its interfaces, ``eth0`` first. What concerns the whole Pod stays with ``eth0``."""
    providers = _providers(pod)
    ports = {name: port_of(pod.metadata, provider) for name, provider in providers.items()}
    networks = {name: str(selection) for name, selection in selected_networks(pod).items() if name != FIRST_INTERFACE}
    errors_by_interface = _messages_by_interface(findings.errors, providers, networks)
    warnings_by_interface = _messages_by_interface(findings.warnings, providers, networks)
    rows_by_interface = _rows_by_interface(findings.rows, ports, ipam)
    interfaces = []
    for name, provider in providers.items():
        errors = tuple(errors_by_interface[name])
        warnings = tuple(warnings_by_interface[name])
        lease = ipam.lease(ports[name])
        if name != FIRST_INTERFACE and lease is None:
            if not errors and not warnings:  # another CNI plugin makes it and gives it its address
                continue
            errors += warnings
            warnings = ()
        waits = findings.waits if name == FIRST_INTERFACE else ()
        own_findings = replace(findings, errors=errors, warnings=warnings, rows=tuple(rows_by_interface[name]), lease=lease, waits=waits)
        interfaces.append(InterfaceFindings(name, provider, own_findings))
    return interfaces


def _messages_by_interface(
    messages: Iterable[str], providers: Mapping[str, str], networks: Mapping[str, str]
) -> defaultdict[str, list[str]]:
    """Assigns each message to the interfaces whose provider it names, else to those whose network it names, else to ``eth0``."""
    assigned: defaultdict[str, list[str]] = defaultdict(list)
    for message in messages:
        for interface in _meant(message, providers) or _meant(message, networks) or [FIRST_INTERFACE]:
            assigned[interface].append(message)
    return assigned


def _rows_by_interface(rows: Iterable[Contributed], ports: Mapping[str, str], ipam: Ipam) -> defaultdict[str, list[Contributed]]:
    """Assigns each row to the interfaces whose port it names, else to the one with whose address it ends, else to ``eth0``."""
    interface_by_address: dict[str, str] = {}
    for interface, port in ports.items():
        if lease := ipam.lease(port):
            interface_by_address |= dict.fromkeys(lease.addresses, interface)
    assigned: defaultdict[str, list[Contributed]] = defaultdict(list)
    for row in dict.fromkeys(rows):
        last_word = row.what.rpartition(" ")[2]
        for interface in _meant(row.what, ports) or [interface_by_address.get(last_word, FIRST_INTERFACE)]:
            assigned[interface].append(row)
    return assigned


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
