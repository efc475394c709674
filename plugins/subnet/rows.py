"""Subnet -> logical switch, router port and policies. Pod -> port, group, annotations and IP object."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from hashlib import sha256

from msgspec.structs import replace

from ovnloom.plugins.subnet.model import KEPT_FOR
from ovnloom.plugins.subnet.reservations import pod_of
from ovnloom.sdk import (
    PODS,
    AddressLease,
    Annotations,
    Contribution,
    Ip,
    Key,
    Namespace,
    ParentColumn,
    Pod,
    Row,
    RowKey,
    SetElement,
    Subnet,
    Value,
    ip_object,
    key_of,
    net,
)
from ovnloom.sdk.names import (
    ALLOCATED,
    ANNOTATION,
    CIDR,
    DEFAULT_GATEWAY,
    DEFAULT_PROVIDER,
    EXCLUDE_IPS,
    GATEWAY,
    IP_ADDRESS,
    LOGICAL_ROUTER,
    LOGICAL_SWITCH,
    MAC_ADDRESS,
    MACHINE_PODS,
    OWNER_UID,
    POD_NIC_TYPE,
    RETIRING_BLOCKS,
    ROUTED,
    annotation_for,
    distributed_blocks,
    machine_of,
)

MACHINE = ANNOTATION + "virtualmachine"
# What a pod is told of an attachment. Kube-OVN wrote the last two.
ATTACHMENT_ANNOTATIONS = (
    *(ALLOCATED, ROUTED, CIDR, GATEWAY, DEFAULT_GATEWAY, IP_ADDRESS, MAC_ADDRESS, LOGICAL_SWITCH, LOGICAL_ROUTER, POD_NIC_TYPE, MACHINE),
    *(ANNOTATION + "vlan_id", ANNOTATION + "provider_network"),
)


def switch(
    subnet: Subnet, policy_priority: int, ports: tuple[str, str], port_options: Mapping[str, str], *, pods_only: bool
) -> Iterator[Row | SetElement]:
    """The logical switch, the pair of *ports* between it and its router, and the policies that let traffic to it through. If the gateway is
    outside, there is only the switch.

    *port_options* are further options of the router's port.
    *pods_only*: it is a Subnet of pods in the default VPC, so its pods may leave the cluster through their own node.
    """
    name, router = subnet.metadata.name, subnet.spec.vpc
    router_port, switch_port = ports
    switch_key, router_key = RowKey("Logical_Switch", name), RowKey("Logical_Router", router)
    snooping = {"other_config": _snooping(subnet)} if subnet.spec.enable_multicast_snoop else {}
    retiring = subnet.metadata.annotations.get(RETIRING_BLOCKS)
    record = {"external_ids": {RETIRING_BLOCKS: retiring}} if retiring else {}
    yield Row("Logical_Switch", {"name": name, **snooping, **record})
    if not subnet.routed_by_vpc:
        return
    options = {**port_options, **({"route_table": subnet.spec.route_table} if subnet.spec.route_table else {})}
    yield Row(
        "Logical_Router_Port",
        {
            "name": router_port,
            "networks": frozenset(f"{gateway}/{block.prefix}" for block, gateway in subnet.gateways.items()),
            "external_ids": {"lr": router},
            **({"options": options} if options else {}),
        },
        ParentColumn(router_key, "ports"),
    )
    yield Row(
        "Logical_Switch_Port",
        {
            "name": switch_port,
            "type": "router",
            "addresses": frozenset(["router"]),
            "options": {"router-port": router_port},
            "external_ids": {"ls": name},
        },
        ParentColumn(switch_key, "ports"),
    )
    for cidr in map(str, subnet.blocks):
        family = "6" if ":" in cidr else "4"
        yield Row(
            "Logical_Router_Policy",
            {"priority": policy_priority, "match": f"ip{family}.dst == {cidr}", "action": "allow", "external_ids": {"subnet": name}},
            ParentColumn(router_key, "policies"),
        )
        if pods_only and subnet.spec.gateway_type == "distributed":
            yield SetElement(RowKey("Address_Set", distributed_blocks(family)), "addresses", cidr)


def querier_mac(subnet: str) -> str:
    return (b"\x02" + _querier_digest(subnet)).hex(":")


def _querier_digest(subnet: str) -> bytes:
    return sha256(f"querier/{subnet}".encode()).digest()[:5]


def _snooping(subnet: Subnet) -> dict[str, str]:
    """Settings for IGMP and MLD snooping. The switch is the querier: it sends with the gateway's IP address and a MAC address of its
    own.
    """
    digest = _querier_digest(subnet.metadata.name)
    settings = {"mcast_snoop": "true", "mcast_querier": "true", "mcast_eth_src": querier_mac(subnet.metadata.name)}
    for gateway in subnet.spec.gateway.split(","):
        if ":" in gateway:  # MLD is sent from a link-local address: RFC 3810, section 5.1.14
            suffix = digest[:2] + b"\xff\xfe" + digest[2:]
            settings["mcast_ip6_src"] = str(net.Address(6, (0xFE80 << 112) + int.from_bytes(b"\x00" + suffix, "big")))
        else:
            settings["mcast_ip4_src"] = gateway
    return settings


def port(
    lease: AddressLease,
    namespace: str,
    pod: str,
    port_security: frozenset[str] = frozenset(),
    *,
    receives_unknown: bool = False,
    options: Mapping[str, str],
) -> Row:
    """The port of a pod. *receives_unknown*: it gets frames for MAC addresses that no port has. *options*: see ``bound_on``."""
    columns: dict[str, Value] = {
        "name": lease.port,
        "addresses": frozenset([" ".join((lease.mac, *lease.addresses)), *(["unknown"] if receives_unknown else [])]),
        "external_ids": {"ls": lease.subnet, "pod": f"{namespace}/{pod}"},
        "options": options,
    }
    if port_security:
        columns["port_security"] = port_security
    return Row("Logical_Switch_Port", columns, ParentColumn(RowKey("Logical_Switch", lease.subnet), "ports"))


def bound_on(nodes: Sequence[str]) -> Mapping[str, str]:
    """Options of a port that OVN binds on *nodes*, and nowhere else.

    A pod that was deleted by force may live on at a node that is lost, and would compete for the port with the next pod of its name.
    There are several while a virtual machine migrates. OVN then activates the port on the new node when the machine sends a RARP packet
    there, as QEMU does.
    """
    chosen = {"requested-chassis": ",".join(nodes)}
    return chosen | {"activation-strategy": "rarp"} if len(nodes) > 1 else chosen


def node_group_member(lease: AddressLease, group: str) -> Iterator[SetElement]:
    """Adds the pod to *group*, the port group of its node, and to the address sets of that name. Only for pods of the default VPC."""
    yield SetElement(RowKey("Port_Group", group), "ports", RowKey("Logical_Switch_Port", lease.port))
    for address in lease.addresses:
        yield SetElement(RowKey("Address_Set", f"{group}_v{6 if ':' in address else 4}"), "addresses", address)


def with_spelled_mac(lease: AddressLease, spelled: str) -> AddressLease:
    """*lease* with its MAC address as its author spelled it: perhaps in capital letters."""
    return replace(lease, mac=spelled) if spelled != lease.mac and spelled.lower() == lease.mac else lease


def pod_annotations(pod: Pod, lease: AddressLease, subnet: Subnet, default_gateways: str) -> Annotations:
    """What the pod is told of its attachment with *lease*. *pod* is as ``pod_in_network`` returns it. *default_gateways*: see
    ``View.default_gateways``.
    """
    target = Key(PODS.resource, pod.metadata.namespace, pod.metadata.name)
    values: dict[str, str | None] = {ALLOCATED: "true", CIDR: subnet.spec.cidr_block, GATEWAY: subnet.spec.gateway, IP_ADDRESS: lease.text}
    if lease.mac:
        values[MAC_ADDRESS] = with_spelled_mac(lease, pod.metadata.annotations.get(MAC_ADDRESS, "")).mac
    if lease.in_ovn:
        values |= {LOGICAL_ROUTER: subnet.spec.vpc} if subnet.on_router else {}
        values |= {DEFAULT_GATEWAY: default_gateways} if default_gateways != subnet.spec.gateway else {}
        values |= {
            LOGICAL_SWITCH: lease.subnet,
            POD_NIC_TYPE: pod.metadata.annotations.get(POD_NIC_TYPE, "veth-pair"),
            ROUTED: "true",
        }
    if DEFAULT_GATEWAY in pod.metadata.annotations:  # of a former controller, or of the Subnet before a restore
        values.setdefault(DEFAULT_GATEWAY, None)
    if machine := machine_of(pod.metadata):
        values[MACHINE] = machine.name
    if lease.provider != DEFAULT_PROVIDER:
        values = {annotation_for(lease.provider, key): value for key, value in values.items()}
    return Annotations(target, values)


def without_attachments(pod: Pod, providers: Iterable[str]) -> Annotations:
    """Removes what the controller has written on *pod* about its attachments to the networks of *providers*."""
    keys = [annotation_for(provider, key) for provider in providers for key in ATTACHMENT_ANNOTATIONS]
    return Annotations(key_of(PODS, pod), {key: None for key in keys if key in pod.metadata.annotations})


def namespace_annotations(namespace: Namespace, subnets: list[Subnet]) -> Annotations:
    target = Key("namespaces", "", namespace.metadata.name)
    values = {
        LOGICAL_SWITCH: ",".join(s.metadata.name for s in subnets),
        CIDR: ";".join(s.spec.cidr_block for s in subnets),
        EXCLUDE_IPS: ";".join(",".join(s.spec.exclude_ips) for s in subnets),
    }
    return Annotations(target, values)


def absent_pod(ip: Ip, lease: AddressLease) -> Iterator[Contribution]:
    """What keeps the address of a pod that does not exist now: its IP object and, for one that will be replaced, its port.

    No policy holds at that port any more. So it is disabled, in case the pod was deleted by force and lives on.
    """
    spec, (namespace, pod) = ip.spec, pod_of(ip)
    if spec.pod_type:  # of a StatefulSet or a virtual machine
        kept = port(lease, namespace, pod, options=bound_on([spec.node_name]) if spec.node_name else {})
        yield Row(kept.table, {**kept.columns, "enabled": False}, kept.parent)
    last = replace(lease, uid=ip.metadata.annotations.get(OWNER_UID, lease.uid))  # after a restart it holds the lease
    last = with_spelled_mac(last, spec.mac_address)
    annotations = {KEPT_FOR: uid} if (uid := ip.metadata.annotations.get(KEPT_FOR)) else {}
    if spec.pod_type == "VirtualMachine":
        annotations[MACHINE_PODS] = ""
    yield ip_object(last, pod=pod, namespace=namespace, node=spec.node_name, pod_type=spec.pod_type, annotations=annotations)
