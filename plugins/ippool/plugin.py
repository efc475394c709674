"""IPPools: parts of a Subnet's addresses, for the pods of some Namespaces and for pods that name one."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from ovnloom.plugins.ippool import model
from ovnloom.plugins.ippool.model import IP_POOLS, IpPool
from ovnloom.plugins.ippool.validate import left_out, problems
from ovnloom.sdk import (
    NAMESPACES,
    PODS,
    SUBNETS,
    AddressPool,
    AddressRequest,
    Annotations,
    Contribution,
    Finalizer,
    Invalid,
    Kind,
    Namespace,
    NotYet,
    Object,
    Plugin,
    Pod,
    Row,
    Subnet,
    View,
    Wrong,
    hookimpl,
    key_of,
    net,
    older_first,
    shown,
    tenants,
)
from ovnloom.sdk.attachments import pod_in_network
from ovnloom.sdk.names import ALLOCATED, DEFAULT_PROVIDER, IP_ADDRESS, IP_FAMILY, IP_POOL, LOGICAL_SWITCH, is_own_address_set, named_pool

MAX_NAMED = 3  # pods in a message


class IpPoolPlugin(Plugin):
    name, requires = "ippool", ("subnet",)
    supported_fields = (f"Pod.{IP_POOL}", f"Namespace.{IP_POOL}")

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [IP_POOLS, NAMESPACES, PODS]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, IpPool):
            errors = list(self._errors(obj, view))
            if view.usage(obj.full_name) or not model.applied_entries(obj):  # right after a start the last good state is applied first
                yield from errors

    @hookimpl
    def address_candidates(self, obj: Object, subnets: Sequence[str], view: View, request: AddressRequest) -> Sequence[str] | None:
        if not isinstance(obj, Pod):
            return None
        if request.provider != DEFAULT_PROVIDER:
            return self._further_network(pod_in_network(obj, request.provider), request, subnets, view)
        if name := named_pool(obj.metadata.annotations.get(IP_POOL, "")):
            return [self._named_pool(name, obj, view).full_name]
        if not view.has_any(IP_POOLS, "any", "true"):
            return None  # a cluster without IPPools asks the API server for none
        fixed_addresses = list(model.annotated_addresses(obj.metadata.annotations))  # they take precedence over a pool
        if fixed_addresses and not tenants.strict(self.cluster, view):
            return None
        pools = _not_deleted(view.select(IP_POOLS, "namespace", obj.metadata.namespace))
        if not pools:
            view.require_fresh(IP_POOLS, obj)
        if fixed_addresses:
            self._check_addresses(obj, fixed_addresses, pools, subnets, view)
            return None
        if not pools:
            return None
        if candidates := [pool.full_name for name in subnets for pool in pools if pool.spec.subnet == name]:
            return candidates
        pool_names = ", ".join(f"{pool.metadata.name} of Subnet {pool.spec.subnet}" for pool in pools[:MAX_NAMED])
        raise Invalid(
            f"the pods of Namespace {obj.metadata.namespace} get addresses of IPPool {pool_names}, and this one is to be in Subnet "
            f"{', '.join(subnets)}; bind the Namespace to the Subnet, too, or to another IPPool",
            reason="SubnetNotAllowed",
        )

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case IpPool():
                yield from self._pool(obj, view)
            case Namespace():
                yield from self._namespace(obj, view)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, IpPool):
            return None
        key, wanted = key_of(IP_POOLS, obj), dict[str, object]()
        if usage := view.usage(obj.full_name):
            if not obj.spec.ip_count:
                wanted["ips"] = []
            elif not (any(view.errors_of(key)) or view.warnings_of(key)) and (addresses := model.chosen_in_order(obj, usage)):
                wanted["ips"] = addresses  # else it remembers what it had
            wanted |= usage.status_fields("UsingIPs", "AvailableIPs", "UsingIPRange", "AvailableIPRange")
            wanted["v6Available"] = str(usage.v6_available)  # for people: a number that large is not exact in JSON
        return wanted

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case IpPool():
                subnet = view.get(SUBNETS, obj.spec.subnet[:253])
                if subnet is None:
                    yield f"spec.subnet: there is no Subnet {shown(obj.spec.subnet)} yet; the IPPool waits for it"
                yield from left_out(obj, _subnet(obj, view))
                versions = {span.version for span in model.spans(obj.entries)}
                if subnet and net.family(subnet.spec.cidr_block) == "Dual" and len(versions) == 1:
                    [has] = versions
                    yield (
                        f"spec.ips: has no IPv{10 - has} addresses, and Subnet {obj.spec.subnet} has both families; add some, "
                        f"or give its pods the annotation {IP_FAMILY}: ipv{has}"
                    )
                yield from map(Wrong, self._overlaps(obj, view))
                for name in obj.spec.namespaces[:MAX_NAMED]:
                    if view.get(NAMESPACES, name[:253]) is None:
                        yield f"spec.namespaces: there is no Namespace {shown(name)} yet"
            case Pod() if name := named_pool(obj.metadata.annotations.get(IP_POOL, "")):
                self._named_pool(name, obj, view)
            case Pod() if obj.metadata.annotations.get(ALLOCATED) != "true" and tenants.strict(self.cluster, view):
                asked = list(model.annotated_addresses(obj.metadata.annotations))
                if asked and (pools := _not_deleted(view.select(IP_POOLS, "namespace", obj.metadata.namespace))):
                    self._check_addresses(obj, asked, pools, [pool.spec.subnet for pool in pools], view)

    def _further_network(self, pod: Pod, request: AddressRequest, subnets: Sequence[str], view: View) -> Sequence[str] | None:
        """As ``address_candidates``. Pools that are bound to the pod's Namespace are for its default network only."""
        if name := named_pool(pod.metadata.annotations.get(IP_POOL, "")):
            return [self._named_pool(name, pod, view).full_name]
        if request.addresses and tenants.strict(self.cluster, view) and view.has_any(IP_POOLS, "any", "true"):
            self._check_addresses(pod, [(IP_ADDRESS, address) for address in request.addresses], (), subnets, view)
        return None

    def _errors(self, pool: IpPool, view: View) -> Iterator[str]:
        wrong = list(problems(pool, _subnet(pool, view)))
        yield from wrong
        if pool.spec.ip_count:
            if not wrong:
                yield from self._wrong_count(pool, view)
            return
        if not wrong and model.applied_instead_of_spec(pool):  # else core refuses it, and what it had stays
            yield from self._overlaps(pool, view, applied=True)
        if not wrong and (lost := _pods_left_out(pool, view)):
            some = ", ".join(f"{address} (pod {pod})" for pod, address in sorted(lost.items())[:MAX_NAMED])
            yield f"spec.ips: leaves out {len(lost)} addresses that pods have: {some}; keep them in the list, or delete these pods first"

    def _wrong_count(self, pool: IpPool, view: View) -> Iterator[str]:
        """Why the pool cannot have just as many addresses as it is to have."""
        name, count, subnet = pool.spec.subnet, pool.spec.ip_count, view.get(SUBNETS, pool.spec.subnet)
        if subnet is None or view.usage(name) is None:  # it waits for the Subnet
            return
        versions = [net.address(entry).version for entry in self._wanted_entries(pool, view)]
        for version in (block.version for block in subnet.current_blocks):
            if (given := versions.count(version)) < count:
                yield (
                    f"spec.ipCount: {count} IPv{version} addresses are to be in the pool, and Subnet {name} has {given} for it; "
                    "give a smaller number, or make the Subnet larger"
                )
            elif given > count:
                yield f"spec.ipCount: {count} is less than the {given} IPv{version} addresses that pods have; delete some of them first"

    def _wanted_entries(self, pool: IpPool, view: View) -> Sequence[str]:
        """The addresses that *pool* is to have."""
        if not 0 < pool.spec.ip_count <= model.LARGEST_COUNT:
            return model.inside(pool.entries, _subnet(pool, view))[0]
        return view.pool_addresses(pool.full_name, pool.spec.ip_count, pool.chosen, self._of_others(pool, view))

    def _of_others(self, pool: IpPool, view: View) -> Iterator[str]:
        """What other IPPools are to have. After a restart core may not know them all when addresses are chosen."""
        for other in view.select(IP_POOLS, "subnet", pool.spec.subnet):
            if other.metadata.name != pool.metadata.name:
                yield from other.entries

    def _pool(self, pool: IpPool, view: View) -> Iterator[Contribution]:
        entries = self._wanted_entries(pool, view)
        if pool.metadata.deletion_timestamp and not view.addresses_in_use(pool.full_name, ",".join(entries)):
            return
        errors = [] if pool.metadata.deletion_timestamp else list(self._errors(pool, view))
        if errors:
            entries = model.applied_entries(pool)
            for message in errors:
                view.warn(message, model.INVALID, in_part=True)
        for message in left_out(pool, _subnet(pool, view)):
            view.warn(message, model.INVALID)
        yield Finalizer(key_of(IP_POOLS, pool))
        yield _record(pool, pool.chosen if errors else entries)
        if view.get_referenced(SUBNETS, pool.spec.subnet, pool) is None:
            view.warn(f"spec.subnet: there is no Subnet {shown(pool.spec.subnet)}; create it or name another", model.INVALID, in_part=True)
        yield AddressPool(pool.metadata.name, pool.spec.subnet, tuple(entries), pool.spec.namespaces or None)
        if pool.spec.enable_address_set and (message := self._address_set_conflict(pool, view)):
            view.warn(message, "ReconcileAddressSetFailed", in_part=True)
        elif pool.spec.enable_address_set:
            addresses = frozenset(block for entry in entries for block in model.blocks(entry))
            yield Row("Address_Set", {"name": pool.address_set, "addresses": addresses, "external_ids": {"ippool": pool.metadata.name}})

    def _address_set_conflict(self, pool: IpPool, view: View) -> str:
        """Why *pool* has no address set of its own: the name is that of an older one's, as of ``a-b`` and ``a.b``, or of ovnloom's."""
        if is_own_address_set(pool.address_set):
            return f"spec.enableAddressSet: {pool.address_set} is an address set of ovnloom's own; give the IPPool another name"
        first = min(view.select(IP_POOLS, "address set", pool.address_set), key=older_first, default=pool)
        if first.metadata.name == pool.metadata.name:
            return ""
        return f"spec.enableAddressSet: the address set {pool.address_set} belongs to IPPool {first.metadata.name}; rename one of them"

    def _namespace(self, namespace: Namespace, view: View) -> Iterator[Contribution]:
        name, written = namespace.metadata.name, namespace.metadata.annotations.get(IP_POOL)
        bound = list(view.select(IP_POOLS, "namespace", name))
        pools = [pool.metadata.name for pool in _not_deleted(bound)]
        if pools or written:
            yield Annotations(key_of(NAMESPACES, namespace), {IP_POOL: ",".join(pools)})
        going = {pool.metadata.name for pool in bound if pool.metadata.deletion_timestamp}
        if written and not pools and not going.issuperset(written.split(",")):  # else we wrote it
            view.warn(f"annotation {IP_POOL}: is taken away; to bind the Namespace, add {name} to spec.namespaces of the IPPool")

    def _named_pool(self, name: str, pod: Pod, view: View) -> IpPool:
        """The IPPool that *pod* names. Raises ``Invalid`` if there is none, or if it may not."""
        pool, namespace = view.get(IP_POOLS, name[:253]), pod.metadata.namespace
        if pool is None or pool.metadata.deletion_timestamp:
            view.require_fresh(IP_POOLS, pod)
            error = "is being deleted" if pool else "does not exist"
            message = NotYet(f"annotation {IP_POOL}: IPPool {shown(name)} {error}; name another, or list addresses")
            raise Invalid(message, reason="SubnetNotFound")
        subnet = pod.metadata.annotations.get(LOGICAL_SWITCH, "").strip()
        if subnet and subnet != pool.spec.subnet:
            raise Invalid(
                f"annotation {IP_POOL}: IPPool {name} is of Subnet {pool.spec.subnet}, and annotation {LOGICAL_SWITCH} names "
                f"{shown(subnet)}; leave one of them out",
                reason="SubnetNotAllowed",
            )
        if why := tenants.why_not_use(pool.spec.subnet, namespace, view, self.cluster):
            raise Invalid(NotYet(f"annotation {IP_POOL}: Subnet {pool.spec.subnet} of IPPool {name} {why}"), reason="SubnetNotAllowed")
        if pool.spec.namespaces and namespace not in pool.spec.namespaces and tenants.strict(self.cluster, view):
            raise Invalid(
                NotYet(
                    f"annotation {IP_POOL}: IPPool {name} is for other Namespaces; its owner can add {namespace} to its spec.namespaces"
                ),
                reason="SubnetNotAllowed",
            )
        return pool

    def _check_addresses(
        self, pod: Pod, asked: Iterable[tuple[str, str]], own: Sequence[IpPool], subnets: Sequence[str], view: View
    ) -> None:
        """Where users distrust each other a pod has no address of another Namespace's IPPool, and none beside those of its own.

        An address outside of the *subnets* is refused in any case, with a message that names them.
        """
        namespace = pod.metadata.namespace
        known = [subnet for name in subnets if (subnet := view.get(SUBNETS, name))]
        for key, address in asked:
            is_outside = known and not any(subnet.has_address(address) for subnet in known)
            if is_outside or any(pool.has(address) for pool in own):
                continue
            if own:
                names = ", ".join(pool.metadata.name for pool in own[:MAX_NAMED])
                message = f"is not in IPPool {names}, of which the pods of Namespace {namespace} get their addresses; choose one of it"
                raise Invalid(f"annotation {key}: {address} {message}", reason="SubnetNotAllowed")
            for pool in (pool for name in subnets for pool in view.select(IP_POOLS, "subnet", name) if pool.spec.namespaces):
                if pool.has(address):
                    message = f"is of IPPool {pool.metadata.name}, which is for other Namespaces; choose another"
                    raise Invalid(f"annotation {key}: {address} {message}", reason="SubnetNotAllowed")

    def _overlaps(self, pool: IpPool, view: View, *, applied: bool = False) -> Iterator[str]:
        """Complains about addresses that *pool* has in common with others. *applied*: only those that the others have already."""
        ours = model.spans(model.inside(pool.entries, _subnet(pool, view))[0])
        for other in view.select(IP_POOLS, "subnet", pool.spec.subnet):
            if other.metadata.name == pool.metadata.name:
                continue
            theirs = model.spans(other.entries)
            if applied:
                theirs = list(model.common(theirs, model.spans(model.applied_entries(other))))
            if shared := next(model.common(ours, theirs), None):
                address = net.text(shared.version, shared.first)
                yield f"spec.ips: {address} is in IPPool {other.metadata.name}, too; take it out of one"


def _subnet(pool: IpPool, view: View) -> Subnet | None:
    """The Subnet of *pool*, with the blocks that count now."""
    name = pool.spec.subnet[:253]
    return view.applied_subnet(name) or view.get(SUBNETS, name) if name else None


def _record(pool: IpPool, entries: Sequence[str]) -> Annotations:
    """Returns the annotation by which a pool with ``spec.ipCount`` gets its *entries* again after a restore."""
    record = f"{pool.metadata.name} {','.join(entries)}" if pool.spec.ip_count and entries else None
    return Annotations(key_of(IP_POOLS, pool), {model.CHOSEN: record})


def _pods_left_out(pool: IpPool, view: View) -> dict[str, str]:
    """Returns the pods whose addresses *pool* would lose. It may follow its Subnet to a new block, unless its address set needs them."""
    subnet, kept = _subnet(pool, view), list(pool.entries)
    if subnet and not pool.spec.enable_address_set:
        kept += [str(block) for block in subnet.retiring_blocks if not any(map(block.overlaps, subnet.current_blocks))]
    return view.pods_left_out(pool.full_name, kept, model.applied_instead_of_spec(pool))


def _not_deleted(pools: Iterable[IpPool]) -> list[IpPool]:
    return [pool for pool in pools if not pool.metadata.deletion_timestamp]
