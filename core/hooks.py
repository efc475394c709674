"""All hooks. A plugin implements what it needs and names only the arguments it uses.

All but ``workers``, ``node_workers`` and ``commands`` are pure: no I/O, no clock, no globals. They return data; core acts.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

import pluggy

if TYPE_CHECKING:
    from prometheus_client import Metric

    from ovnloom.core.desired.host import HostState, Route
    from ovnloom.core.desired.pod_network import ForEntry, PodNetworkState
    from ovnloom.core.desired.values import AddressLease, AddressRequest, Contribution
    from ovnloom.core.kube.kinds import Node, Pod
    from ovnloom.core.kube.resource import Kind, Object
    from ovnloom.core.pod_config import InterfaceAddresses
    from ovnloom.core.process.workers import NodeWorker, Worker
    from ovnloom.core.trace.hop import Arrival, Hop
    from ovnloom.core.view import View

API_VERSION = "1.2"

PROJECT = "ovnloom"
hookspec = pluggy.HookspecMarker(PROJECT)
hookimpl = pluggy.HookimplMarker(PROJECT)

OLDER_NAMES = {"admission": "admission_warnings", "attach": "pod_routes"}  # of hooks: plugins that implement these are asked as well


class ControllerHooks:
    """Hooks of kube-ovn-controller."""

    @hookspec
    def resource_kinds(self) -> Iterable[Kind[Object]]:  # type: ignore[empty-body]
        """The kinds of objects that this plugin reads.

        Core watches them and calls the other hooks of the plugin for each of their objects. Take kinds from ``ovnloom.sdk`` (``PODS``,
        ``SUBNETS``) or define your own with ``Kind``. A plugin without this hook is called for the objects of all other plugins.

        List kinds that define addresses (``SUBNETS``) before kinds whose objects ask for one (``PODS``): a new leader reads them in this
        order. Of IP objects (``IPS``) the hooks get only those of a StatefulSet's pods: everything in the others is also in the Pod.

        ```python
        from ovnloom.sdk import Fields, Kind, Object, Plugin, hookimpl
        from ovnloom.sdk.testing import cluster_with


        class MirrorSpec(Fields):
            target_port: str = ""


        class Mirror(Object):
            spec: MirrorSpec = MirrorSpec()


        MIRRORS = Kind("example.com", "v1", "mirrors", "Mirror", Mirror)


        class MirrorPlugin(Plugin):
            @hookimpl
            def resource_kinds(self):
                return [MIRRORS]


        cluster = cluster_with(MirrorPlugin)
        cluster.apply("{apiVersion: example.com/v1, kind: Mirror, metadata: {name: web}, spec: {targetPort: eth1}}")
        assert cluster.get(MIRRORS, "web", "default").spec.target_port == "eth1"
        ```

        .. versionadded:: 1.0
        """

    @hookspec
    def validate(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """What is wrong with *obj*: a message for each error, which its author reads. Name the field and say what to write instead.

        The messages become Warning Events and, if the kind has conditions, that of ``Ready``. An object that was valid before
        keeps its last good state: what was made of it stays in OVN. A new one has none, so no plugin makes anything of it: a new Pod waits
        in ContainerCreating, without network, until its author fixes it. ``view.get`` returns an object as it is now, valid or not.

        If the error is only that something is missing which may still come, ``yield NotYet("…")``: where the API server refuses wrong
        objects, it takes this one.

        For an error that is no reason to keep a Pod from starting, ``yield Warn("…")``: it tells the author the same and stops nothing.
        ``desired_state`` is then called, too, and must leave out what cannot be read.

        If this hook fails, the other plugins render the object all the same, unless this one is ``critical`` or chooses the
        addresses of the object (``address_request``, ``address_candidates``), or such a plugin requires it.

        An object without a good state (``view.has_good_state(key)`` is false) may be applied in part: yield nothing here, return from
        ``desired_state`` what is safe, and tell the author of the rest with ``view.warn``.

        ```python
        from ovnloom.sdk import PODS, Plugin, Pod, hookimpl
        from ovnloom.sdk.testing import cluster_with, pod


        class RateLimit(Plugin):
            @hookimpl
            def resource_kinds(self):
                return [PODS]

            @hookimpl
            def validate(self, obj: Pod):
                mbit = obj.metadata.annotations.get("example.com/mbit", "1")
                if not mbit.isdecimal():
                    yield f"annotation example.com/mbit: {mbit!r} is no number of Mbit/s; write it like '10'"


        cluster = cluster_with(RateLimit)
        cluster.apply(pod("web", annotations={"example.com/mbit": "fast"}))
        assert "'fast' is no number" in cluster.failures[-1].message
        ```

        .. versionadded:: 1.0
        """

    @hookspec
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        """The addresses that *obj* needs, each for a port of its own; ``None`` or ``()``: none.

        Core takes a free address, or the one that the object had before. ``desired_state`` finds it with ``view.lease(port)``. What all
        plugins ask for counts. So a plugin can give a Pod more addresses than those of its networks, which the plugin ``subnet`` asks for.
        If two want the same port, the first one has it, and the author of *obj* gets an Event.

        If ``optional=True`` and there is no address for it, *obj* goes on without.

        Return the lease's ``ip_object`` from ``desired_state``: it keeps the address for the object when the controller restarts.

        Raise ``Invalid`` if the request can never be met. Call ``view.require_fresh(KIND, obj)`` before you conclude something from the
        absence of another object: its event may still be on the way.

        ```python
        from ovnloom.sdk import IPS, AddressRequest, Fields, Kind, Object, Plugin, hookimpl, ip_object
        from ovnloom.sdk.testing import cluster_with


        class FloatingIpSpec(Fields):
            subnet: str = "ovn-default"


        class FloatingIp(Object):
            spec: FloatingIpSpec = FloatingIpSpec()


        FLOATING_IPS = Kind("example.com", "v1", "floatingips", "FloatingIp", FloatingIp, namespaced=False)


        class FloatingIpPlugin(Plugin):
            requires = ("subnet",)

            @hookimpl
            def resource_kinds(self):
                return [FLOATING_IPS]

            @hookimpl
            def address_request(self, obj: FloatingIp):
                return [AddressRequest(f"floating-{obj.metadata.name}", subnets=(obj.spec.subnet,))]

            @hookimpl
            def desired_state(self, obj: FloatingIp, view):
                if lease := view.lease(f"floating-{obj.metadata.name}"):
                    yield ip_object(lease, pod="", namespace="", node="")


        cluster = cluster_with(FloatingIpPlugin)
        cluster.apply("{apiVersion: example.com/v1, kind: FloatingIp, metadata: {name: shop}}")
        assert cluster.get(IPS, "floating-shop").spec.ip_address.startswith("10.16.")
        ```

        .. versionadded:: 1.0
        """

    @hookspec
    def address_candidates(
        self, obj: Object, subnets: Sequence[str], view: View, request: AddressRequest
    ) -> Sequence[str | AddressLease] | None:
        """Those of *subnets* that may give *obj* an address, in the order in which they are tried.

        The next one is tried when one is full. ``None`` leaves them as they are. Each plugin gets what the one before it left. The hook is
        called for what ``address_request`` asks for, and not for an object that has its address already.

        A pod may be in several networks: *request* says for which one, in ``request.provider``. A plugin that does not name this argument
        is asked about the default network only.

        ``"SUBNET/POOL"`` stands for the addresses of an ``AddressPool``. A lease (``view.lease(port)``) whose request has ``lends=True``
        gives *obj* the same addresses.

        If none is left, *obj* gets no address and its author hears which plugin it was. Raise ``Invalid`` for a better message. The hook is
        called again when something changes that it read through *view*.

        ```python
        from ovnloom.sdk import NAMESPACES, PODS, Plugin, Pod, hookimpl
        from ovnloom.sdk.testing import cluster_with, pod


        class Floors(Plugin):
            requires = ("subnet",)

            @hookimpl
            def resource_kinds(self):
                return [PODS]

            @hookimpl
            def address_candidates(self, obj: Pod, subnets, view):
                namespace = view.get(NAMESPACES, obj.metadata.namespace)
                floor = namespace.metadata.labels.get("example.com/floor") if namespace else None
                return sorted(subnets, key=lambda name: name != floor)  # its own floor first


        cluster = cluster_with(Floors)
        for name, block in ("first", "10.1.0.0/24"), ("second", "10.2.0.0/24"):
            spec = {"cidrBlock": block, "namespaces": ["shop"]}
            cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec})
        cluster.apply("{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {example.com/floor: second}}}", pod("web", "shop"))
        assert cluster.get(PODS, "web", "shop").metadata.annotations["ovn.kubernetes.io/ip_address"].startswith("10.2.0.")
        ```

        .. versionadded:: 1.1
        """

    @hookspec
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:  # type: ignore[empty-body]
        """Everything that should exist because *obj* exists.

        | for | return |
        |---|---|
        | OVN | ``Row``, ``MapEntries``, ``SetElement``, ``Tombstone`` |
        | Kubernetes | ``Annotations``, ``Labels``, ``SpecDefault``, ``Finalizer``, ``ManagedObject`` |
        | addresses | ``SubnetAddresses``, ``AddressPool`` |

        Core compares it with what is there and writes the difference. To delete something, stop returning it; when the object is deleted,
        everything goes. If a row is changed by hand, core repairs it.

        Read other objects only with *view*. When one that was read changes, core calls this hook again.

        If the hook raises, or returns a value that its column cannot hold, the object keeps what it had, and an Event names the plugin.
        ``view.warn(message)`` tells the author of *obj* about an error, and what is returned is applied all the same.

        ```python
        from ovnloom.sdk import PODS, Plugin, Pod, Row, hookimpl, reserve_priority
        from ovnloom.sdk.testing import cluster_with, pod

        LIMITS = reserve_priority("QoS", 2000, "rate limits of example.com")


        class RateLimit(Plugin):
            requires = ("subnet",)

            @hookimpl
            def resource_kinds(self):
                return [PODS]

            @hookimpl
            def desired_state(self, obj: Pod, view):
                mbit = obj.metadata.annotations.get("example.com/mbit")
                if mbit and (address := view.address_of(obj)):
                    match = f'inport == "{address.port}"'
                    columns = {"priority": LIMITS, "direction": "from-lport", "match": match, "bandwidth": {"rate": int(mbit) * 1000}}
                    yield Row("QoS", columns, parent=address.switch.column("qos_rules"))


        cluster = cluster_with(RateLimit)
        cluster.apply(pod("web", annotations={"example.com/mbit": "10"}))
        [row] = cluster.rows("QoS").values()
        assert row["bandwidth"] == {"rate": 10_000}
        cluster.delete(PODS, "web", "default")
        assert not cluster.rows("QoS")
        ```

        .. versionadded:: 1.0
        """

    @hookspec
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        """Fields of the ``status`` of *obj*; ``None`` if there is nothing to write.

        Make conditions with ``condition``: core adds their times. ``view.errors_of(key)`` says what keeps the object from being applied,
        ``view.warnings_of(key)`` what its author was warned of. Only fields that differ are written, at most once a second for each object.
        The hook is called for objects with errors, too: what ``validate`` complains about is still in their ``spec``.
        ``view.applied_rows(key, table)`` says what this object or another one has in force.

        ```python
        from ovnloom.sdk import Fields, Kind, Object, Plugin, Status, condition, hookimpl, key_of
        from ovnloom.sdk.testing import cluster_with


        class QuotaSpec(Fields):
            pods: int = 0


        class Quota(Object):
            spec: QuotaSpec = QuotaSpec()
            status: Status = Status()


        QUOTAS = Kind("example.com", "v1", "quotas", "Quota", Quota)


        class QuotaPlugin(Plugin):
            @hookimpl
            def resource_kinds(self):
                return [QUOTAS]

            @hookimpl
            def validate(self, obj: Quota):
                if obj.spec.pods < 1:
                    yield f"spec.pods: {obj.spec.pods} is too few; write 1 or more"

            @hookimpl
            def status(self, obj: Quota, view):
                errors = view.errors_of(key_of(QUOTAS, obj))
                return {"conditions": [condition("Ready", not errors, "Checked", "; ".join(errors))]}


        cluster = cluster_with(QuotaPlugin)
        cluster.apply("{apiVersion: example.com/v1, kind: Quota, metadata: {name: small}}")
        [ready] = cluster.get(QUOTAS, "small", "default").status.conditions
        assert ready["status"] == "False" and ready["message"].startswith("spec.pods: 0 is too few")
        ```

        .. versionadded:: 1.0
        """

    @hookspec
    def explain(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """What ``ovnloom explain`` says of *obj* beside its rows: a message for each fact.

        It is called only on request, so it may look at every object. ``view.members(name)`` says which pods are in an address set
        or port group.

        ```python
        from ovnloom.sdk import PODS, Plugin, Pod, hookimpl
        from ovnloom.sdk.testing import cluster_with, pod


        class RateLimit(Plugin):
            @hookimpl
            def resource_kinds(self):
                return [PODS]

            @hookimpl
            def explain(self, obj: Pod):
                if mbit := obj.metadata.annotations.get("example.com/mbit"):
                    yield f"sends at most {mbit} Mbit/s"


        cluster = cluster_with(RateLimit)
        cluster.apply(pod("web", annotations={"example.com/mbit": "10"}))
        assert "sends at most 10 Mbit/s" in cluster.ask("explain", PODS, "web", "default")
        ```

        .. versionadded:: 1.0
        """

    @hookspec
    def trace(self, packet: Arrival, view: View) -> Iterable[Hop]:  # type: ignore[empty-body]
        """What a pod or node does with *packet*, for ``ovnloom trace``. Yield one ``Hop``, or nothing if the packet is not yours.

        It is called for a packet that OVN has delivered to a port, for a new connection on a node, and for a packet in a physical network
        to an address that no port has. The trace translates replies back by itself. The hook is called only on request, so it may look at
        every object.

        ```python
        from ovnloom.sdk import Arrival, Hop, Plugin, hookimpl, net


        class Firewall(Plugin):
            @hookimpl
            def trace(self, packet: Arrival):
                if packet.port_name == "firewall.kube-system" and packet.port == 25:
                    yield Hop("Pod kube-system/firewall lets no mail out", dropped=True)


        mail = Arrival(net.address("10.16.0.9"), net.address("192.0.2.1"), "tcp", 25, "firewall.kube-system")
        [hop] = Firewall.trace(None, mail)
        assert hop.dropped
        ```

        .. versionadded:: 1.2
        """

    @hookspec
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """Warnings for the user who creates or changes *obj*. ``kubectl`` prints them, and the object is stored.

        The messages of ``validate`` become warnings as well; an object that has any does not get here. Use this hook for what is valid and
        probably not meant, and for what can heal by itself, such as a reference to an object that does not exist yet.

        ``yield Wrong("…")`` for what can never work as it is written. That is a warning, too, unless the chart's value
        ``validatingWebhook.enabled`` is true: then the API server refuses the object, as it refuses one that ``validate`` complains about.
        An object that was as wrong before can still be changed. An ``Invalid`` that the hook raises does the same, unless its message is a
        ``NotYet``.

        The API server asks only about kinds that [a list of the plugin](webhook.md#plugins-of-your-own) names. For a package of your own
        that is the chart's value ``admission``. For a Deployment and the like, *obj* is a Pod of it.

        ```python
        from ovnloom.sdk import PODS, Plugin, Pod, hookimpl
        from ovnloom.sdk.testing import cluster_with, pod


        class RateLimit(Plugin):
            @hookimpl
            def resource_kinds(self):
                return [PODS]

            @hookimpl
            def admission_warnings(self, obj: Pod):
                if obj.spec.host_network and "example.com/mbit" in obj.metadata.annotations:
                    yield "annotation example.com/mbit: does nothing for a pod on the node's network"


        cluster = cluster_with(RateLimit)
        cluster.apply(pod("web", annotations={"example.com/mbit": "10"}) | {"spec": {"hostNetwork": True}})
        [warning] = cluster.ask("admission_warnings", PODS, "web", "default")
        assert "does nothing" in warning
        ```

        .. versionadded:: 1.0
        """

    @hookspec
    def validate_change(self, obj: Object, old: Object | None, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """Why *obj* must not be created, or *old* not be changed into it: a message for each error.

        Use it for what only the API server can prevent, such as a field that must not change any more. ``validate`` is for what is wrong
        with an object as it stands: the controller asks that, too, and an object that is stored already is judged by nothing else.

        *old* is ``None`` for a new object. *obj* has no error that ``validate`` would not find in *old*, too. For a Deployment and the like
        it is a Pod, without a name.

        The messages are warnings, unless the chart's value ``validatingWebhook.enabled`` is true: then the API server refuses the change.
        ``yield Warn("…")`` only ever warns. The kinds are listed as for ``admission_warnings``.

        ```python
        from ovnloom.sdk import Fields, Kind, Object, Plugin, hookimpl
        from ovnloom.sdk.testing import cluster_with


        class SiteSpec(Fields):
            region: str = ""


        class Site(Object):
            spec: SiteSpec = SiteSpec()


        SITES = Kind("example.com", "v1", "sites", "Site", Site)


        class SitePlugin(Plugin):
            @hookimpl
            def resource_kinds(self):
                return [SITES]

            @hookimpl
            def validate_change(self, obj: Site, old):
                if old and obj.spec.region != old.spec.region:
                    yield f"spec.region: cannot be changed from {old.spec.region!r}; create another Site"


        cluster = cluster_with(SitePlugin)
        site = {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": "office"}, "spec": {"region": "north"}}
        assert not cluster.refused(site)
        cluster.apply(site)
        [message] = cluster.refused(site | {"spec": {"region": "south"}})
        assert "cannot be changed from 'north'" in message
        ```

        .. versionadded:: 1.1
        """

    @hookspec
    def validate_deletion(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """Why *obj* must not be deleted: a message for each reason, with what to do first.

        They are warnings, or refuse the deletion, as with ``validate_change``. The kind needs ``operations: [CREATE, UPDATE, DELETE]`` in
        [the list](webhook.md#plugins-of-your-own).

        ```python
        from ovnloom.sdk import Kind, Object, Plugin, Status, hookimpl
        from ovnloom.sdk.testing import cluster_with


        class SiteStatus(Status):
            users: int = 0


        class Site(Object):
            status: SiteStatus = SiteStatus()


        SITES = Kind("example.com", "v1", "sites", "Site", Site)


        class SitePlugin(Plugin):
            @hookimpl
            def resource_kinds(self):
                return [SITES]

            @hookimpl
            def validate_deletion(self, obj: Site):
                if obj.status.users:
                    yield f"{obj.status.users} users are still there; move them first"


        cluster = cluster_with(SitePlugin)
        cluster.apply("{apiVersion: example.com/v1, kind: Site, metadata: {name: office}, status: {users: 3}}")
        assert "3 users are still there" in cluster.refused_deletion(SITES, "office", "default")[0]
        ```

        .. versionadded:: 1.1
        """

    @hookspec
    def workers(self) -> Iterable[Worker]:  # type: ignore[empty-body]
        """Coroutine functions that run in the background, for what the other hooks may not do: ask a server, wait for a time.

        Each gets a ``WorkerContext`` and runs in the controller that leads. Write what it finds out into the ``status`` of an object:
        ``desired_state`` makes rows of it, and a restart knows it. ``context.warn`` tells the author of an object something.

        When the controller ends, or another one leads, a worker is cancelled: ``asyncio.CancelledError`` is raised where it waits. Clean up
        quickly in ``finally``, and expect that a killed process does not.

        A worker that raises is started again after 1 s, then 2 s, up to 5 minutes; an Event on the controller's Lease and the metric
        ``ovnloom_workers_down`` say so. One that returns is done.

        ```python
        from ovnloom.sdk import Kind, Object, Plugin, Status, hookimpl
        from ovnloom.sdk.testing import cluster_with


        class SiteStatus(Status):
            address: str = ""


        class Site(Object):
            status: SiteStatus = SiteStatus()


        SITES = Kind("example.com", "v1", "sites", "Site", Site)


        class SitePlugin(Plugin):
            @hookimpl
            def resource_kinds(self):
                return [SITES]

            @hookimpl
            def workers(self):
                return [self.look_up]

            async def look_up(self, context):
                while True:
                    site = await context.wait_for(SITES, lambda view: next((s for s in view.list(SITES) if not s.status.address), None))
                    await context.patch_status(SITES, site, {"address": "192.0.2.7"})  # a real one asks a server


        cluster = cluster_with(SitePlugin)
        cluster.apply("{apiVersion: example.com/v1, kind: Site, metadata: {name: office}}")
        cluster.run_workers(SitePlugin)
        assert cluster.get(SITES, "office", "default").status.address == "192.0.2.7"
        ```

        .. versionadded:: 1.0
        """

    @hookspec
    def metrics(self, view: View) -> Iterable[Metric]:  # type: ignore[empty-body]
        """The plugin's own metrics, on the page ``/metrics`` of the controller. The nodes' side has the same hook, for that of each agent.

        It is called each time that the page is read. Names begin with ``ovnloom_`` and the plugin's name, with ``_`` for ``-``;
        ``ovnloom_`` may be left out where dashboards know such a name. A metric with another name, or with that of another plugin, is left
        out, and the log says so. To count in a worker, make a ``Counter`` of prometheus_client with ``registry=None`` and return what its
        ``collect()`` gives.

        ```python
        from ovnloom.sdk import PODS, GaugeMetricFamily, Plugin, hookimpl
        from ovnloom.sdk.testing import cluster_with, pod


        class RateLimit(Plugin):
            name = "rate-limit"

            @hookimpl
            def metrics(self, view):
                limited = sum("example.com/mbit" in pod.metadata.annotations for pod in view.list(PODS))
                yield GaugeMetricFamily("ovnloom_rate_limit_pods", "Pods with a rate limit.", value=limited)


        cluster = cluster_with(RateLimit)
        cluster.apply(pod("web", annotations={"example.com/mbit": "10"}))
        assert "ovnloom_rate_limit_pods 1.0" in cluster.metrics()
        ```

        .. versionadded:: 1.1
        """

    @hookspec
    def commands(self) -> Iterable[Callable[..., None]] | Mapping[str, Callable[..., None]]:  # type: ignore[empty-body]
        """Functions that become commands of ``ovnloom``, behind the name of the plugin.

        Only the class of the entry point ``ovnloom.plugins`` has commands, not that of a node's agent. Typer makes arguments and options of
        their parameters, and the help of their docstrings. One function is ``ovnloom rate-limit``; if there are several, each is a command
        below it: ``ovnloom rate-limit show``. In a dict they are always below it, under their keys: ``{"list": self.show}``.

        ``ovnloom`` has the commands of all installed plugins, enabled or not. ``self.config`` is what the file named in ``OVNLOOM_CONFIG``
        says, else the defaults.

        A command may do I/O. For one that asks the API server see ``ovnloom.sdk.kubernetes``, for one that runs as a DaemonSet
        ``ovnloom.sdk.commands``.

        ```python
        from ovnloom.sdk import Plugin, Settings, hookimpl
        from ovnloom.sdk.testing import run_command


        class RateSettings(Settings):
            most: int = 100


        class RateLimit(Plugin):
            name, config_class = "rate-limit", RateSettings

            @hookimpl
            def commands(self):
                return [self.show]

            def show(self, unit: str = "Mbit/s"):
                "Prints the highest rate that a Pod may ask for."
                print(self.config.most, unit)


        assert run_command(RateLimit, "--unit=mbit") == "100 mbit\\n"
        ```

        .. versionadded:: 1.1
        """

    @hookspec
    def admission(self, obj: Object, view: View) -> Iterable[str]:  # type: ignore[empty-body]
        """The older name of ``admission_warnings``."""


class AgentHooks:
    """Hooks of kube-ovn-cni, on every node."""

    @hookspec
    def node_kinds(self) -> Iterable[Kind[Object]]:  # type: ignore[empty-body]
        """The kinds of objects that the hooks on each node read, beside Nodes, Subnets and the Pods of the node.

        The agent of every node watches all objects of such a kind, or those that its ``field_selector`` leaves: take none that there are as
        many of as pods. It needs the right to list and watch them: a package of your own brings it in
        [``manifests``](plugins.md#rights), a plugin of this repository in the part ``agent`` of its ``rbac.yaml``. The other hooks of the
        plugin are called once the API server has told of them.

        To read further fields of Nodes, Subnets or Pods, return their kind with a class of your own: ``replace(PODS, struct=HostPod)``.

        ```python
        from ovnloom.sdk import NAMESPACES, Plugin, hookimpl
        from ovnloom.sdk.node import NftSet
        from ovnloom.sdk.testing import cluster_with


        class OfficeNetworks(Plugin):
            @hookimpl
            def node_kinds(self):
                return [NAMESPACES]

            @hookimpl
            def node_state(self, view):
                blocks = (one.metadata.annotations.get("example.com/office") for one in view.list(NAMESPACES))
                yield NftSet("offices", 4, frozenset(filter(None, blocks)))


        cluster = cluster_with()
        cluster.apply("{apiVersion: v1, kind: Namespace, metadata: {name: shop, annotations: {example.com/office: 198.51.100.0/24}}}")
        [offices] = cluster.node_state(OfficeNetworks)
        assert offices.networks == {"198.51.100.0/24"}
        ```

        .. versionadded:: 1.1
        """

    @hookspec
    def node_state(self, node: Node, view: View) -> Iterable[HostState]:  # type: ignore[empty-body]
        """What the kernel and the switch of *node* should have: links, addresses, routes, kernel settings, packet filter rules, ports.

        Return values of ``ovnloom.sdk.node``. The agent makes the difference and repairs what others change. *view* knows the
        Nodes, the Subnets and the pods on this node.

        The class is not that of the controller's side: a package names it in the entry point ``ovnloom.agent``, under the same name.

        ```python
        from ovnloom.sdk import Node, Plugin, hookimpl
        from ovnloom.sdk.node import Sysctl
        from ovnloom.sdk.testing import cluster_with


        class ManyNeighbours(Plugin):
            @hookimpl
            def node_state(self, node: Node):
                if node.metadata.labels.get("example.com/size") == "large":
                    yield Sysctl("net/ipv4/neigh/default/gc_thresh3", "16384")


        cluster = cluster_with()
        cluster.apply("{apiVersion: v1, kind: Node, metadata: {name: n1, labels: {example.com/size: large}}}")
        [setting] = cluster.node_state(ManyNeighbours, "n1")
        assert setting.value == "16384"
        ```

        .. versionadded:: 1.0
        """

    @hookspec
    def pod_state(self, pod: Pod, port: str, provider: str, view: View) -> Iterable[HostState]:  # type: ignore[empty-body]
        """What the node of *pod* should have because of it: a rate, a mirror, a rule. Return values of ``ovnloom.sdk.node``.

        *port* is the name of the pod's network interface on the node, which is a port of ``br-int``. The hook is called when the port is
        there, and again when the pod or what was read through *view* changes, so a changed annotation counts while the pod runs. What is
        left out goes. A pod starts when all of it is done.

        A pod may have several attachments. A plugin that takes *provider*, the network of the attachment (``ovn``: the default one), is
        called for each of them, and others for the default network alone. For a further attachment *pod* has the annotations of that
        network in place of the default one's, under their names: ``blue.default.ovn.kubernetes.io/mirror`` is called
        ``ovn.kubernetes.io/mirror``.

        Raise ``Invalid`` for what ``validate`` tells the author: the last good answer for this pod stays. Any other exception does the
        same, and becomes an Event of the pod.

        ```python
        from ovnloom.sdk import Plugin, Pod, hookimpl
        from ovnloom.sdk.node import OvsQos
        from ovnloom.sdk.testing import cluster_with, pod


        class SlowDownloads(Plugin):
            @hookimpl
            def pod_state(self, pod: Pod, port):
                if mbit := pod.metadata.annotations.get("example.com/download"):
                    yield OvsQos(port, "linux-htb", queues={0: {"max-rate": f"{mbit}000000"}})


        cluster = cluster_with()
        cluster.apply(pod("web", annotations={"example.com/download": "10"}))
        [rate] = cluster.pod_state(SlowDownloads, "web")
        assert rate.queues[0] == {"max-rate": "10000000"}
        ```

        .. versionadded:: 1.1
        """

    @hookspec
    def pod_network(  # type: ignore[empty-body]
        self, pod: Pod, entries: Mapping[str, str], interfaces: Mapping[str, InterfaceAddresses], view: View
    ) -> Iterable[PodNetworkState | ForEntry]:
        """What the network namespace of *pod* should have, so that a pod without privileges can route, translate and limit traffic.

        It is called only for a pod that has a PodConfig of this plugin, which the controller's side makes with ``pod_config``. *entries*
        are those of the PodConfig, each as JSON. *interfaces* has the pod's addresses by the name of the interface.

        Return ``Address``, ``Sysctl``, ``PodRoute``, ``PodRoutingRule``, ``NftChain``, ``NftMap``, ``NftElement``, ``Translation`` and
        ``RateLimit`` of ``ovnloom.sdk.node``. An ``Address`` is one more for the interface, and is announced to the neighbours when it
        arrives. All changes of nftables are one transaction.

        The pod starts when all of it is applied. The hook is called again when the pod, its PodConfig or what was read through *view*
        changes. What is left out goes, and what somebody changes in the pod is repaired.

        If the hook raises, or the kernel refuses a value, a new pod does not start, and one that runs keeps the last good answer. An Event
        of the pod and ``error`` of its PodConfig say why. Wrap what only one entry needs in ``ForEntry``: then only that entry suffers.

        ```python
        import json

        from ovnloom.sdk import PODS, ExtraInterface, Plugin, Pod, hookimpl, pod_config
        from ovnloom.sdk.node import Address, NftChain, NftElement, NftMap, Sysctl, Translation
        from ovnloom.sdk.testing import cluster_with, pod


        class Relay(Plugin):
            name = "relay"

            @hookimpl
            def resource_kinds(self):
                return [PODS]

            @hookimpl
            def desired_state(self, obj: Pod, view):
                if obj.metadata.labels.get("app") == "relay" and obj.metadata.namespace == "kube-system" and obj.spec.node_name:
                    entries = {"web": {"outside": "198.51.100.7", "inside": "10.16.0.9"}}
                    wire = ExtraInterface("net1", "wire")
                    yield pod_config(self, obj, view, entries, namespace="kube-system", interfaces=[wire], forwards=True)


        class RelayAgent(Plugin):
            name = "relay"

            @hookimpl
            def pod_network(self, entries):
                yield Sysctl("net/ipv4/ip_forward", "1")
                yield NftMap("targets", "ipv4_addr : ipv4_addr")
                yield NftChain("inbound", ("dnat ip to ip daddr map @targets",), "type nat hook prerouting priority dstnat")
                for rule in map(json.loads, entries.values()):
                    yield Address("net1", rule["outside"])
                    yield NftElement("targets", (rule["outside"],), (rule["inside"],))
                    yield Translation("destination", rule["outside"], rule["inside"])


        cluster = cluster_with(Relay)
        cluster.apply("{apiVersion: kubeovn.io/v1, kind: Subnet, metadata: {name: wire}, spec: {cidrBlock: 198.51.100.0/24}}")
        cluster.apply(pod("relay", "kube-system", labels={"app": "relay"}, annotations={"ovnloom.io/configured-by": "relay"}))
        assert Address("net1", "198.51.100.7/32") in cluster.pod_network(RelayAgent, "relay", "kube-system")
        cluster.report_applied("relay", "kube-system")
        assert cluster.pod_config("relay", "kube-system").is_applied("web")
        ```

        .. versionadded:: 1.2
        """

    @hookspec
    def node_workers(self) -> Iterable[NodeWorker]:  # type: ignore[empty-body]
        """Coroutine functions that run in the background on each node, as ``workers`` do in the controller.

        Each gets a ``NodeContext``: it waits for objects, and tells their authors something by Events. What should be on the node is said
        by the other hooks. A worker that raises is started again after a pause; one that returns is done.

        ```python
        from ovnloom.sdk import PODS, Plugin, hookimpl
        from ovnloom.sdk.testing import cluster_with, pod


        class OldKernel(Plugin):
            @hookimpl
            def node_workers(self):
                return [self.tell]

            async def tell(self, context):
                def wants(view):
                    return next((pod for pod in view.list(PODS) if "example.com/fast" in pod.metadata.annotations), None)

                pod = await context.wait_for(PODS, wants)
                context.warn(PODS, pod, f"annotation example.com/fast: the kernel of node {context.node} is too old for it")


        cluster = cluster_with()
        cluster.apply(pod("web", annotations={"example.com/fast": "true"}))
        [message] = cluster.run_node_workers(OldKernel)
        assert "the kernel of node n1 is too old" in message
        ```

        .. versionadded:: 1.1
        """

    @hookspec
    def pod_routes(self, pod: Pod, interface: str, provider: str, view: View) -> Iterable[Route]:  # type: ignore[empty-body]
        """Routes that *pod* gets when it starts, beside the default route by its Subnet's gateway. *interface* is its network interface.

        A plugin that takes *provider* is called for each attachment of the pod, as for ``pod_state``.

        A route to ``0.0.0.0/0`` or ``::/0`` takes the default route's place. If two plugins name one destination, the first one counts.

        The container runtime waits for the answer: use only *pod* and *view*. If the hook raises, this pod does not start, and the runtime
        is told which plugin it was.

        ```python
        from ovnloom.sdk import Plugin, Pod, hookimpl
        from ovnloom.sdk.node import Route
        from ovnloom.sdk.testing import cluster_with, pod


        class OfficeRoute(Plugin):
            @hookimpl
            def pod_routes(self, pod: Pod, interface):
                if gateway := pod.metadata.annotations.get("example.com/office"):
                    yield Route("198.51.100.0/24", interface, gateway)


        cluster = cluster_with()
        cluster.apply(pod("web", annotations={"example.com/office": "10.16.0.9"}))
        [route] = cluster.pod_routes(OfficeRoute, "web", "default")
        assert route.gateway == "10.16.0.9"
        ```

        .. versionadded:: 1.0
        """

    metrics = ControllerHooks.metrics

    @hookspec
    def attach(self, pod: Pod, interface: str, view: View) -> Iterable[Route]:  # type: ignore[empty-body]
        """The older name of ``pod_routes``."""
