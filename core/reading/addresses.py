"""The part of ``View`` that reads addresses: who has which one, what Subnets and pools have, and the ports that they are for."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import TYPE_CHECKING, TypeAlias, cast

from msgspec.structs import replace

from ovnloom.core.base.net import Network, contains, enclosing_blocks, is_address, networks
from ovnloom.core.base.renamed import older_name, parameters_also_named
from ovnloom.core.ipam.pod_leases import leases_of
from ovnloom.core.ipam.ports import previous_addresses
from ovnloom.core.ipam.ranges import among, of_entries
from ovnloom.core.kube import names
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.kinds import IPS, NODES, PODS, SUBNETS
from ovnloom.core.kube.resource import Key
from ovnloom.core.reading.router_ports import RouterPortReads

if TYPE_CHECKING:
    from ovnloom.core.desired.values import AddressLease, SubnetAddresses
    from ovnloom.core.ipam.allocator import AddressUsage, Ipam
    from ovnloom.core.kube.kinds import Ip, Node, Pod, Subnet


class AddressReads(RouterPortReads):
    """*_reader* is the object that is rendered with it. In hooks of a node's agent there is no *_ipam*."""

    _ipam: Ipam | None
    _reader: Key | None

    def applied_subnet(self, name: str) -> Subnet | None:
        """The Subnet *name* with the ``spec.cidrBlock``, ``spec.gateway``, ``spec.vpc`` and ``retiring_blocks`` that count now.

        ``None``: it has no addresses yet, and no switch either. It is new, and its defaults are still to be filled in, or it is refused.

        ``get`` returns what its author wrote last. If that is invalid, the Subnet keeps its good state, and all that is made of these
        fields elsewhere must do so too. In hooks of a node's agent this is the same as ``get``.
        """
        subnet = self.get(SUBNETS, name)
        if subnet is None or self._ipam is None:
            return subnet
        self.reads["addresses", name] = None
        cidr, gateway, vpc = self._ipam.cidr(name), self._ipam.gateway(name), self._ipam.vpc(name)
        retiring = self._ipam.retiring(name)
        if not self._ipam.has(name):  # right after a start the database tells
            if (before := self._in_database(subnet)) is None:
                return self._as_annotated(subnet)
            cidr, gateway, vpc, retiring = before.cidr, before.gateway, before.vpc, before.retiring
        vpc = vpc if vpc not in ("", names.OUTSIDE) else subnet.spec.vpc
        return subnet.as_applied(cidr, gateway, vpc, retiring)

    def _in_database(self, subnet: Subnet) -> SubnetAddresses | None:
        meta, port = subnet.metadata, self.subnet_ports(subnet)[0]
        return previous_addresses(self._replica, meta.name, meta.uid, port) if self._replica else None

    def _as_annotated(self, subnet: Subnet) -> Subnet | None:
        """A Subnet outside OVN has no rows that tell its blocks. If it is invalid after a restart, the annotated ones count."""
        blocks = "" if subnet.metadata.deletion_timestamp else subnet.metadata.annotations.get(names.APPLIED_CIDR, "")
        if not blocks or not self.addresses_in_use(subnet.metadata.name):
            return None
        gateways = ",".join(filter(is_address, subnet.spec.gateway.split(",")))
        return replace(subnet, spec=replace(subnet.spec, cidr_block=blocks, gateway=gateways))

    def interconnected_blocks(self, vpc: str) -> Sequence[Network]:
        """The blocks of physical networks in which the router of *vpc* has a port, but is not the gateway (``u2oInterconnection``).

        Router policies for these come before the usual egress paths, so a plugin with an egress of its own has to repeat that for them.
        """
        return sorted((block for subnet in self.select(SUBNETS, "interconnected", vpc) for block in subnet.blocks), key=str)

    def overlapping_subnets(self, vpc: str, blocks: Collection[Network]) -> Sequence[Subnet]:
        """The Subnets of *vpc* whose ``blocks`` or ``applied_blocks`` overlap one of *blocks*, ordered by name. It does not look at the
        others, and the hook is not called again when they change.
        """
        nearby: list[Subnet] = []
        for block in blocks:
            *larger, smallest = enclosing_blocks(block)
            nearby += self.select(SUBNETS, "in vpc block", f"{vpc} {smallest}")
            for enclosing in larger:
                nearby += self.select(SUBNETS, "vpc block", f"{vpc} {enclosing}")
        by_name = {
            subnet.metadata.name: subnet
            for subnet in nearby
            if any(block.overlaps(other) for block in blocks for other in (*subnet.blocks, *subnet.applied_blocks))
        }
        return [by_name[name] for name in sorted(by_name)]

    @parameters_also_named(recorded="track")
    def holder(self, subnet: str, address: str, *, track: bool = True) -> AddressLease | None:
        """Who holds *address* of *subnet*, or ``None``. The hook is called again when that changes.

        *track* ``False``: it is not called again. That is for ``address_request``, which core repeats anyway.
        """
        if track:
            self.reads["holder", subnet, address] = None
        return self._ipam.holder(subnet, address) if self._ipam else None

    def reserved_as(self, subnet: str, address: str, namespace: str = "") -> str:
        """What *address* of *subnet* is if nobody may ask for it, as the end of a message: ``"the gateway of subnet blue"``. Empty: an
        object may have it if nobody holds it.

        *namespace*: asks for a pod of that Namespace, who may not have each address that others may.

        ``SubnetAddresses`` and ``AddressPool`` reserve addresses. The hook is called again when other ones are.
        """
        self.reads["reserved", subnet] = None
        return self._ipam.reserved_as(subnet, address, namespace) if self._ipam else ""

    def holders(self, subnet: str, most: int) -> Iterable[AddressLease]:
        """Some of those who have addresses of *subnet*, at most *most*. Only for ``status``, which is called again when their
        number changes.
        """
        return islice(self._ipam.leases(subnet), most) if self._ipam else ()

    def lease(self, port: str) -> AddressLease | None:
        """The addresses that *port* has, or ``None``. *port* is the name in the ``AddressRequest``."""
        self.reads["lease", port] = None
        return self._ipam.lease(port) if self._ipam else None

    def kept_ports(self, namespace: str) -> Collection[str]:
        """The ports whose addresses are kept for pods of *namespace* that are gone (``AddressRequest.kept_in``). The hook is not called
        again when there are others.
        """
        return self._ipam.kept_ports.of(namespace) if self._ipam else ()

    def leases(self, pod: Pod) -> Sequence[AddressLease]:
        """The addresses of a pod in each of its networks where it has some, those of ``eth0`` first. In hooks of a node's agent there are
        none.

        ``pod_in_network(pod, lease.provider)`` has the annotations of that attachment. What other plugins request for ports of their own is
        not among them: ``lease`` finds it.
        """
        key = Key(PODS.resource, pod.metadata.namespace, pod.metadata.name)
        if key != self._reader:  # which is rendered whenever that changes
            self.reads["leases", key.namespace, key.name] = None
        leases = leases_of(pod, self._ipam) if self._ipam else []
        for lease in leases:
            self.reads["lease", lease.port] = None
        return leases

    def address_of(self, obj: Pod | Node) -> AddressLease | None:
        """The addresses of a pod or node, its port and its switch; ``None`` as long as it has none. If a pod is in several networks, these
        are those of ``eth0``; ``leases`` has all.

        Those of a node are in the Subnet ``join``, by which nodes and pods reach each other. Its pods see it with its ``internal_ips``. In
        hooks of a node's agent this is always ``None``: there a pod's addresses are in its annotation ``ovn.kubernetes.io/ip_address``.
        """
        meta = obj.metadata
        if meta.namespace and names.DEFAULT_NETWORK in meta.annotations:  # eth0 is in another network than the default one
            return next(iter(self.leases(cast("Pod", obj))), None)
        if meta.owner_references and names.machine_of(meta):  # not every pod that names a virtual machine has its port
            return next((lease for lease in self.leases(cast("Pod", obj)) if lease.provider == names.DEFAULT_PROVIDER), None)
        lease = self.lease(names.port_of(meta) if meta.namespace else self.node_port(cast("Node", obj)))
        return lease if lease and lease.uid == names.pod_or_vm_uid(meta) else None

    def addresses_in_use(self, subnet: str, within: str = "") -> bool:
        """Whether anybody holds an address of *subnet*, or of a pool in it (``"SUBNET/POOL"``).

        *within*: count only addresses in these blocks, ``v4,v6``. For a pool: what it has, with commas between, for a controller that has
        just started and does not know it. The hook is called again when the answer may be another one, so not for each pod.
        """
        self.reads["in use", subnet] = None
        if "/" in subnet:
            return bool(self._held_in_pool(subnet, within.split(",")))
        if self._ipam is not None and self._ipam.count(subnet) and (not within or self._has_blocks(subnet, within)):
            return True
        ips: Iterable[Ip] = ()
        if IPS.resource in self._caches:  # after a restart IP objects are read before the leases
            self.reads["index", IPS.resource, "subnet", subnet] = None
            if not within:
                return self._cache(IPS).has_any("subnet", subnet)
            ips = self._cache(IPS).select("subnet", subnet)
        held = chain.from_iterable(lease.addresses for lease in (self._ipam.leases(subnet) if self._ipam else ()))
        recorded = chain.from_iterable(ip.addresses for ip in ips)
        return any(contains(within, text) for text in chain(held, recorded))

    def _has_blocks(self, subnet: str, cidr: str) -> bool:
        """Whether *subnet* gives addresses of just these blocks. Then all that it has given are in them."""
        try:
            return self._ipam is not None and self._ipam.cidr(subnet) == ",".join(map(str, networks(cidr)))
        except ValueError:
            return False

    def pods_outside(self, subnet: str, cidr: str) -> dict[str, str]:
        """The pods that have an address of *subnet* outside of the blocks *cidr* (``v4,v6``): ``namespace/name`` and the address.

        It costs nothing while the Subnet has these blocks.
        """
        return self._running_pods(self._held_elsewhere(subnet, cidr), lambda text: not contains(cidr, text))

    def nodes_outside(self, subnet: str, cidr: str) -> dict[str, str]:
        """As ``pods_outside``, for nodes: the name and the address. Only the Subnet ``join`` has nodes."""
        addresses_by_node = {}
        for port, owner, addresses in self._held_elsewhere(subnet, cidr):
            address = next((text for text in addresses if not contains(cidr, text)), "")
            if owner.resource == NODES.resource and address and self.watches(NODES) and self._cache(NODES).by_key(owner):
                addresses_by_node[owner.name] = address
                self.reads["lease", port] = None
        return addresses_by_node

    def holders_among(self, subnet: str, wanted: Callable[[str], bool]) -> Iterator[tuple[Key, str]]:
        """Yields each address of *subnet* that is held and *wanted*, after the key of its holder.

        The hook is called again when one that it has taken from the iterator is given back, so take no more than you need. An IP object
        without a lease counts as a holder: after a start, Subnets are rendered before leases are known.
        """
        for lease in self._ipam.leases(subnet) if self._ipam else ():
            for address in filter(wanted, lease.addresses):
                self.reads["lease", lease.port] = None
                yield lease.owner, address
        for ip in self._cache(IPS).select("subnet", subnet) if IPS.resource in self._caches else ():
            port = ip.metadata.name
            if self._ipam is not None and port in self._ipam:
                continue
            for address in filter(wanted, filter(is_address, ip.addresses)):
                self.reads["lease", port] = None
                self.get(IPS, port)
                yield Key(IPS.resource, "", port), address

    def _held_elsewhere(self, subnet: str, cidr: str) -> Sequence[_Held]:
        """Who has addresses of *subnet*; nobody if it has just the blocks *cidr*, because then none of them is outside."""
        if self._ipam is None or self._has_blocks(subnet, cidr):
            return []
        held = [(lease.port, lease.owner, lease.addresses) for lease in self._ipam.leases(subnet)]
        if not held and IPS.resource in self._caches and self._cache(IPS).has_any("subnet", subnet):  # after a restart
            if (obj := self._cache(SUBNETS).get("", subnet)) and (before := self._in_database(obj)) and before.cidr == cidr:
                return []
            held = [_recorded(ip) for ip in self._cache(IPS).select("subnet", subnet)]
        return held

    def pods_left_out(self, pool: str, addresses: Sequence[str], before: Sequence[str] = ()) -> dict[str, str]:
        """The pods whose addresses *pool* (``"SUBNET/POOL"``) would no longer have, if it had these *addresses*: ``namespace/name`` and
        the address.

        *addresses* is as in an ``AddressPool``. *before*: what the pool had, for a controller that has just started and does not know it.
        """
        if self._ipam is None or (not before and not self._ipam.has(pool)):
            return {}
        kept = of_entries(addresses, lenient=True)
        return self._running_pods(self._held_in_pool(pool, before), lambda text: not among(kept, text))

    def pool_addresses(self, pool: str, count: int, before: Sequence[str] = (), avoid: Iterable[str] = ()) -> Sequence[str]:
        """*count* addresses of each family for *pool* (``"SUBNET/POOL"``), for an ``AddressPool`` whose author gives only their number.

        It keeps those that it has, in the order in which it got them: *before* says which that was, and what it had, to a controller that
        has just started. Of too many the last ones go that nobody uses. New ones are free and in no pool, nor in *avoid*, which has entries
        as an ``AddressPool`` does and is read only if new ones are needed.

        More than *count* are returned if more are in use; fewer, if the Subnet has no more. The hook is called again when that changes.
        """
        subnet = pool.partition("/")[0]
        self.reads["addresses", subnet] = None
        if self._ipam is None or not self._ipam.has(subnet):
            return before
        recorded: list[str] = []
        if not self._ipam.count(subnet) and IPS.resource in self._caches:  # after a restart
            recorded = [address for ip in self._cache(IPS).select("subnet", subnet) for address in ip.addresses]
        by_family = self._ipam.pool_addresses(pool, count, before, avoid, recorded)
        if any(len(addresses) < count for addresses in by_family):
            self.reads["free", subnet] = None
        if any(len(addresses) > count for addresses in by_family):
            self.reads["in use", pool] = None
        return [address for addresses in by_family for address in addresses]

    def _held_in_pool(self, pool: str, before: Sequence[str] = ()) -> Sequence[_Held]:
        """Who has addresses of *pool*. While a process starts, IP objects tell: pools are known before leases are."""
        if self._ipam is None:
            return []
        subnet = pool.partition("/")[0]
        if self._ipam.count(subnet) or IPS.resource not in self._caches:
            return [(lease.port, lease.owner, lease.addresses) for lease in self._ipam.leases(pool)]
        ranges = self._ipam.ranges(pool) or of_entries(before, lenient=True)
        return [holder for holder in map(_recorded, self.select(IPS, "subnet", subnet)) if any(among(ranges, text) for text in holder[2])]

    def _running_pods(self, held: Iterable[_Held], wanted: Callable[[str], bool]) -> dict[str, str]:
        """Of *held* the pods that run, each with its first *wanted* address."""
        addresses_by_pod = {}
        for port, owner, addresses in held:
            if owner.resource == PODS.resource and (address := next(filter(wanted, addresses), "")):
                pod = self._cache(PODS).by_key(owner)
                if pod is not None and not pod.finished:
                    addresses_by_pod[f"{owner.namespace}/{owner.name}"] = address
                    self.reads["lease", port] = None
        return addresses_by_pod

    @parameters_also_named(pool="subnet")
    def usage(self, subnet: str) -> AddressUsage | None:
        """How many addresses of *subnet*, or of a pool in it (``"SUBNET/POOL"``), are used and free; ``None`` if core knows no such Subnet
        or pool. For ``metrics``, ``address_candidates`` and ``status``; the last is called again when that changes.
        """
        return self._ipam.usage(subnet) if self._ipam else None

    def default_gateways(self, subnet: Subnet) -> str | None:
        """The gateways of the default routes of pods in *subnet*, ``v4``, ``v6`` or ``v4,v6``: those of the Subnet. If they are outside,
        and the router of its Vpc has a port there, too (``u2oInterconnection``), pods send to that. ``None``: it has no address yet.
        """
        if subnet.routed_by_vpc or not subnet.on_router:
            return subnet.spec.gateway
        lease = self.lease(names.interconnection_port(subnet.spec.vpc, subnet.metadata.name))
        return lease.text if lease else None

    def node_port(self, node: Node) -> str:
        """The name of the node's port on the switch of nodes, and of its IP object.

        That is ``node-NAME``, unless another port had this name when the node joined: that of pod ``node-a`` in Namespace ``b``, and then
        node ``a.b``. A node keeps its port.
        """
        meta = node.metadata
        port = names.recorded_node_port(meta)
        if self._ipam is None or meta.annotations.get(names.ALLOCATED) == "true" or port != names.node_port(meta.name):
            return port
        lease = self.lease(port)
        ip = self.get(IPS, port) if self.watches(IPS) else None  # after a start it is known before the lease
        taken = lease.owner.resource not in (NODES.resource, IPS.resource, CLUSTER_KEY.resource) if lease else False
        taken |= ip is not None and (ip.spec.namespace, ip.spec.pod_name) != ("", meta.name)
        return names.distinct_node_port(meta.name) if taken else port

    pool_in_use = older_name("pool_in_use", parameters_also_named(pool="subnet")(addresses_in_use))


_Held: TypeAlias = tuple[str, Key, tuple[str, ...]]  # a port, whose it is, and its addresses


def _recorded(ip: Ip) -> _Held:
    spec, port = ip.spec, ip.metadata.name
    of_node = not spec.namespace and port in (names.node_port(spec.pod_name), names.distinct_node_port(spec.pod_name))
    kind = NODES if of_node else PODS
    return port, Key(kind.resource, spec.namespace, spec.pod_name), ip.addresses
