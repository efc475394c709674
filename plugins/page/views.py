"""The views of the map, from the cluster down to one port."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

import msgspec
import yaml

from ovnloom.plugins.page.items import Item, counted, in_order, item, items, workload
from ovnloom.plugins.page.model import (
    BY_WORD,
    NETWORK_KINDS,
    NODES,
    PODS,
    POLICIES,
    POOLS,
    SUBNETS,
    Cluster,
    Node,
    Pod,
    Policy,
    PolicySpec,
    Resource,
    unknown,
)
from ovnloom.sdk import names
from ovnloom.sdk.kubernetes import NAMESPACES, Object, workload_of
from ovnloom.sdk.selectors import matches
from ovnloom.sdk.services import SERVICES, Service

MAX_MANIFEST = 20_000  # bytes
MAX_ITEMS = 600  # of a section, and of the map
# By kind, the fields of its spec that name another object. On the map, `True` puts that one first: from Vpcs to physical networks.
_REFERENCES = {
    "Vpc": [("extraExternalSubnets", "subnet", False), ("vpcPeerings", "vpc", False)],
    "Subnet": [("vpc", "vpc", True), ("vlan", "vlan", False), ("gatewayNode", "node", False)],
    "Vlan": [("provider", "providernetwork", False)],
    "VpcNatGateway": [("subnet", "subnet", True), ("externalSubnets", "subnet", False)],
    "VpcEgressGateway": [("vpc", "vpc", True), ("internalSubnet", "subnet", True), ("externalSubnet", "subnet", False)],
}
Fact = tuple[str, str, str]  # label, text, and the id of a view


class Section(msgspec.Struct):
    title: str
    items: list[Item]
    total: int


class View(msgspec.Struct):
    """*map* and *links* are drawn. Where there are flows, the browser draws those."""

    item: Item
    facts: list[Fact] = []
    sections: list[Section] = []
    map: list[Item] = []
    links: list[tuple[str, str]] = []
    manifest: str = ""


def view(cluster: Cluster, address: str) -> View:
    """Raises ``Refused``."""
    match address.split("/"):
        case [""]:
            return _cluster(cluster)
        case ["network"]:
            return _network(cluster)
        case ["namespace", name]:
            return _namespace(cluster, name)
        case ["workload", namespace, name] if pods := cluster.workloads(namespace).get(name):
            return View(workload(namespace, name, pods), sections=[*_section("Pods", _cards(cluster, pods)), *_selecting(cluster, pods[0])])
        case [word, *namespaces, name] if word in BY_WORD:
            obj = cluster.get(BY_WORD[word], "/".join(namespaces), name)
            return _details(cluster, item(cluster, BY_WORD[word], obj), obj)
    raise unknown(address)


def _section(title: str, cards: Iterable[Item]) -> Iterator[Section]:
    if ordered := in_order(cards):
        yield Section(title, ordered[:MAX_ITEMS], len(ordered))


def _cards(cluster: Cluster, pods: Iterable[Pod]) -> list[Item]:
    return [item(cluster, PODS, pod) for pod in pods]


def _cluster(cluster: Cluster) -> View:
    namespaces = items(cluster, NAMESPACES)
    others = [card for kind in (*NETWORK_KINDS, POOLS, NODES, SERVICES) for card in items(cluster, kind) if card.problem]
    pods = [pod for namespace in namespaces for pod in cluster.unhealthy_pods(namespace.name)]
    sizes = [counted(number, kind.kind) for kind in (PODS, SERVICES, NODES, SUBNETS) if (number := len(cluster.all(kind)))]
    note = " · ".join(sizes) if namespaces else "You may not list the Pods of any Namespace."
    sections = [*_section("Needs attention", others + _cards(cluster, pods)), *_section("Namespaces", namespaces)]
    return View(Item("", "Cluster", "Cluster", note=note), sections=sections)


def _namespace(cluster: Cluster, name: str) -> View:
    card = item(cluster, NAMESPACES, cluster.get(NAMESPACES, "", name))
    sections = [
        *_section("Workloads", (workload(name, *one) for one in cluster.workloads(name).items())),
        *_section("Services", items(cluster, SERVICES, name)),
        *_section("NetworkPolicies", items(cluster, POLICIES, name)),
    ]
    return View(card, sections=sections)


def _network(cluster: Cluster) -> View:
    cards = _network_cards(cluster)
    links = [link for link in _links(cluster) if cards.keys() >= set(link)][:MAX_ITEMS]
    sections = [one for kind in (NODES, *NETWORK_KINDS) for one in _section(f"{kind.kind}s", items(cluster, kind))]
    note = "From each Vpc to its Subnets, gateways and physical networks" if cards else "You may not list Vpcs, Subnets or Nodes."
    return View(Item("network", "Network", "Topology", note=note), sections=sections, map=_linked_cards(cards, links), links=links)


def _network_cards(cluster: Cluster) -> dict[str, Item]:
    """Returns all cards that the topology can have, by id."""
    cards = {}
    for kind in (*NETWORK_KINDS, NODES):
        for card in items(cluster, kind):
            cards[card.id] = card
    return cards


def _linked_cards(cards: Mapping[str, Item], links: Iterable[tuple[str, str]]) -> list[Item]:
    ends: set[str] = set()
    for link in links:
        ends.update(link)
    return [cards[end] for end in sorted(ends)]


def _links(cluster: Cluster) -> Iterator[tuple[str, str]]:
    for kind in NETWORK_KINDS:
        for obj in sorted(cluster.all(kind), key=lambda obj: obj.metadata.name):
            own = item(cluster, kind, obj).id
            for field, word, first in _REFERENCES.get(kind.kind, ()):
                value = obj.spec.get(field) or ()
                for one in value.split(",") if isinstance(value, str) else value:
                    name = one.get("remoteVpc", "") if isinstance(one, dict) else one.partition(":")[0].strip()
                    yield (f"{word}/{name}", own) if first else (own, f"{word}/{name}")


def _details(cluster: Cluster, card: Item, obj: Object) -> View:
    details = View(card)
    match obj:
        case Pod():
            details.facts = [(label, text, link) for label, text, link in _ports(cluster, obj) if text]
            details.sections = list(_selecting(cluster, obj))
        case Service():
            details.facts = list(_service_facts(obj))
        case Policy():
            details.manifest = _manifest(card, msgspec.json.decode(obj.spec))
        case Resource():
            details.manifest = _manifest(card, obj.spec)
            details.map, details.links = _neighbourhood(cluster, card)
            if card.kind in (SUBNETS.kind, POOLS.kind):
                details.facts = [("Addresses", "Who has which", f"addresses/{card.id}")]
    details.sections += _section("Pods", _cards(cluster, _pods_of(cluster, card, obj)))
    return details


def _service_facts(service: Service) -> Iterator[Fact]:
    yield "Type", service.spec.type, ""
    for ingress in service.status.load_balancer.ingress:
        yield "External address", ingress.ip, ""
    for port in service.spec.ports:
        yield "Port", f"{port.port}/{port.protocol.lower()} → {port.target_port}", ""


def _neighbourhood(cluster: Cluster, card: Item) -> tuple[list[Item], list[tuple[str, str]]]:
    """Returns the part of the topology around *card*: the cards to draw, and the links between them."""
    cards = _network_cards(cluster)
    links = [link for link in _links(cluster) if card.id in link and cards.keys() >= set(link)][:MAX_ITEMS]
    return _linked_cards(cards, links), links


def _pods_of(cluster: Cluster, card: Item, obj: Object) -> list[Pod]:
    """Returns the Pods that a Service or policy selects, that run on a Node, or that are in a Subnet."""
    match obj:
        case Service() | Policy():
            return [pod for pod in cluster.all(PODS, card.namespace) if _selects(obj, pod.metadata.labels)]
        case Node():
            return [pod for pod in cluster.all(PODS) if pod.spec.node_name == card.name]
        case Resource() if card.kind == SUBNETS.kind:
            return [pod for pod in cluster.all(PODS) if pod.metadata.annotations.get(names.LOGICAL_SWITCH) == card.name]
    return []


def _manifest(card: Item, spec: Mapping[str, Any]) -> str:
    if len(msgspec.json.encode(spec)) > MAX_MANIFEST:
        return "# It is too large to show here."
    metadata = {"name": card.name, **({"namespace": card.namespace} if card.namespace else {})}
    whole = {"apiVersion": BY_WORD[card.kind.lower()].api_version, "kind": card.kind, "metadata": metadata, "spec": spec}
    return yaml.safe_dump(whole, sort_keys=False, allow_unicode=True)


def _ports(cluster: Cluster, pod: Pod) -> Iterator[Fact]:
    meta, node, suffix = pod.metadata, pod.spec.node_name, names.ALLOCATED.removeprefix(names.DEFAULT_PROVIDER)
    yield "Workload", workload_of(pod), f"workload/{meta.namespace}/{workload_of(pod)}"
    yield "Node", node, f"node/{node}" if cluster.find(NODES, "", node) else ""
    for provider in (key.removesuffix(suffix) for key in meta.annotations if key.endswith(suffix)):
        keys: Sequence[str] = (names.IP_ADDRESS, names.MAC_ADDRESS, names.LOGICAL_SWITCH)
        address, mac, subnet = (meta.annotations.get(names.annotation_for(provider, key), "")[:300] for key in keys)
        yield "Port", names.port_of(meta, provider), ""
        yield "Address", address, ""
        yield "MAC", mac, ""
        yield "Subnet", subnet, f"subnet/{subnet}" if cluster.find(SUBNETS, "", subnet) else ""


def _selecting(cluster: Cluster, pod: Pod) -> Iterator[Section]:
    namespace, labels = pod.metadata.namespace, pod.metadata.labels
    yield from _section("Services", (item(cluster, SERVICES, one) for one in cluster.all(SERVICES, namespace) if _selects(one, labels)))
    policies = (item(cluster, POLICIES, one) for one in cluster.all(POLICIES, namespace) if _selects(one, labels))
    yield from _section("NetworkPolicies", policies)


def _selects(obj: Service | Policy, labels: Mapping[str, str]) -> bool:
    if isinstance(obj, Service):
        return bool(obj.spec.selector) and obj.spec.selector.items() <= labels.items()
    with suppress(ValueError):
        return matches(msgspec.json.decode(obj.spec, type=PolicySpec).pod_selector, labels)
    return True  # as the plugin acl takes a selector that it cannot read
