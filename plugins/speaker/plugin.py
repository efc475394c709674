"""``kube-ovn-speaker``: routers learn where pods and the addresses of Vpcs are. The program is in ``commands.py``."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Iterable
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Optional

from typer import Option

from ovnloom.plugins.speaker import vpcs
from ovnloom.plugins.speaker.announcer import SpeakerLocation
from ovnloom.plugins.speaker.model import ANNOUNCEMENT_MODES, CLUSTER, MOST_OF_POD, SERVICES, Service, fewer
from ovnloom.plugins.speaker.settings import SpeakerConfig
from ovnloom.sdk import (
    IPS,
    NAMESPACES,
    PODS,
    SUBNETS,
    ConditionedNode,
    ConfigError,
    Contribution,
    Kind,
    Level,
    Object,
    Plugin,
    Pod,
    Problem,
    Subnet,
    View,
    Vpc,
    Wrong,
    bgp,
    hookimpl,
    key_of,
    register_limit,
    shown,
)
from ovnloom.sdk.commands import BindLocalIp, Kubeconfig, LogLevel, SecureServing, go_on_as, own_addresses
from ovnloom.sdk.names import ALLOW_ROUTES, BGP, LOGICAL_SWITCH, in_ovn
from ovnloom.sdk.routes import ROUTED_VPCS
from ovnloom.sdk.service_ranges import SERVICE_CIDRS
from ovnloom.sdk.tenants import NOT_ALLOWED, strict

register_limit("Pod", "IP objects", "addresses that routers are told", MOST_OF_POD)

ROUTED_UDP = f"annotation {BGP}: with natOutgoing, UDP by other nodes than the pod's gets no reply; write local, or turn it off"


class SpeakerPlugin(Plugin):
    name, config_class = "speaker", SpeakerConfig
    supported_fields = tuple(f"{kind}.{BGP}" for kind in ("Subnet", "Pod", "Service"))

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        of_vpcs = (ROUTED_VPCS, IPS, SERVICE_CIDRS, vpcs.SPEAKING_NODES, bgp.BGP_ROUTES, bgp.BGP_SPEAKERS)
        return [vpcs.ANNOUNCED_SUBNETS, PODS, NAMESPACES, *of_vpcs, *([SERVICES] if self.config.announce_cluster_ip else [])]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        if not isinstance(obj, Subnet):
            return ()
        if bgp.is_routed_pool(obj) or bgp.ROUTED_THROUGH in obj.metadata.annotations:
            return vpcs.pool_errors(obj, view, self.cluster)
        return vpcs.errors_in_default_vpc(obj, view) if in_ovn(obj.spec.provider) and not self._is_in_custom_vpc(obj) else ()

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        """Also tells the author of a pod that no router hears of it: who writes a Deployment sees no warning of ``kubectl``."""
        if isinstance(obj, Pod) and BGP in obj.metadata.annotations:
            for subnet in dict.fromkeys(pod_lease.subnet for pod_lease in view.leases(obj) if pod_lease.in_ovn):
                for message in self._not_allowed(obj, [subnet], view):
                    view.warn(message, NOT_ALLOWED)
        if isinstance(obj, Subnet) and _loses_udp_replies(obj) and obj.reached_by_nodes(self.cluster.router):
            view.warn(Problem(ROUTED_UDP, Level.WAITING))  # in its condition
        if isinstance(obj, Service):
            for message in self._service_not_allowed(obj, view):
                view.warn(message, NOT_ALLOWED)
        if isinstance(obj, Subnet) and not obj.metadata.deletion_timestamp:
            return self._routes_of(obj, view)
        if isinstance(obj, Vpc):
            for message in vpcs.vpc_warnings(obj, self.config, self.cluster):
                view.warn(message, vpcs.NOT_ANNOUNCED)
        return vpcs.speaker_of(obj) if isinstance(obj, ConditionedNode) and self.config.learn_routes else ()

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Subnet) and bgp.is_routed_pool(obj):
            yield f"is a routed pool: its addresses are announced through Subnet {bgp.external_subnet_of(obj.metadata.name, view)}"
        if isinstance(obj, Subnet) and self._is_in_custom_vpc(obj) and vpcs.asks_for_routes(obj):
            reason = vpcs.why_not_announced(obj, view, self.cluster)
            yield reason or bgp.describe_route(key_of(SUBNETS, obj), view) or "BGP announces it once its Vpc has a gateway node"
        if isinstance(obj, Vpc) and obj.metadata.name != self.cluster.router:
            yield from (f"has learned the route to {block} via {next_hop} by BGP" for block, next_hop in bgp.learned_routes(obj, view))

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        mode = obj.metadata.annotations.get(BGP, "")
        if isinstance(obj, Vpc):
            yield from map(Wrong, vpcs.vpc_warnings(obj, self.config, self.cluster))
        elif mode not in ANNOUNCEMENT_MODES:
            yield Wrong(f"annotation {BGP}: {shown(mode)} means nothing, and nothing is announced; write true, cluster, local or false")
        elif isinstance(obj, Subnet) and bgp.is_routed_pool(obj):
            yield from (
                [f"annotation {BGP}: has no effect, because each address of a routed pool is announced while it works"] if mode else ()
            )
        elif isinstance(obj, Subnet) and ANNOUNCEMENT_MODES[mode] and self._is_in_custom_vpc(obj):
            reason = vpcs.why_not_announced(obj, view, self.cluster)
            yield from [f"annotation {BGP}: {reason}"] if reason else ()
        elif isinstance(obj, Subnet) and ANNOUNCEMENT_MODES[mode] and not in_ovn(obj.spec.provider):
            yield f"annotation {BGP}: nodes have no way to the network {shown(obj.spec.provider)}, so nothing is announced"
        elif isinstance(obj, Subnet) and _loses_udp_replies(obj):
            yield ROUTED_UDP
        elif isinstance(obj, Pod) and mode:
            yield from self._not_allowed(obj, self._subnets(obj, view), view)
        elif isinstance(obj, Service):
            yield from self._service_not_allowed(obj, view)

    @hookimpl
    def commands(self) -> Iterable[Callable[..., None]]:
        return [self.speaker]

    def speaker(
        self,
        config: Annotated[Optional[Path], Option(help="The configuration file; else that in OVNLOOM_CONFIG.")] = None,  # noqa: UP045
        node: Annotated[str, Option(envvar="NODE_NAME", help="This node's name.")] = "",
        gateway: Annotated[str, Option(envvar="GATEWAY_NAME", help="The NAT gateway in whose pod this runs (natGwMode).")] = "",
        interface: Annotated[str, Option(help="Announce the addresses of this interface, and ask no API server.")] = "",
        folder: Annotated[Path, Option(help="Where BIRD has its files.")] = Path("/run/bird"),
        secret: Annotated[Path, Option(help="A folder with the passwords of neighbours.")] = Path("/etc/ovnloom-speaker"),
        port: Annotated[int, Option(help="Of /metrics, /healthz and /readyz; 0: none.")] = 10667,
        bind_local_ip: BindLocalIp = False,
        secure_serving: SecureServing = False,
        kubeconfig: Kubeconfig = "",
        log_level: LogLevel = "info",
    ) -> None:
        """kube-ovn-speaker: tells routers by BGP where pods, Subnets and Services are."""
        if config and str(config) != os.environ.get("OVNLOOM_CONFIG"):  # plugins are made with what is in there
            os.environ["OVNLOOM_CONFIG"] = str(config)
            os.execv(sys.executable, sys.orig_argv)
        problems = self.config.missing_settings() + ([] if node else ["--node: which node is this? Give its name, or set NODE_NAME"])
        if interface and (secure_serving or not re.fullmatch(r"[A-Za-z0-9][-A-Za-z0-9_.]{0,14}", interface)):
            problems.append(f"--interface {shown(interface)}: give the name of an interface, and leave out --secure-serving")
        if problems:
            raise ConfigError(problems)
        location = SpeakerLocation(node, self.cluster.router, self.cluster.namespace, gateway, self.cluster.default_subnet)
        options = {
            "settings": self.config.to_json(),
            "location": asdict(location),
            "own": [address for address in os.environ.get("POD_IPS", "").split(",") if address],
            "folder": str(folder),
            "secret": str(secret),
            "interface": interface,
            "port": port,
            "addresses": own_addresses(bind_local_ip),
            "secure": secure_serving,
            "kubeconfig": kubeconfig,
            "log_level": log_level,
        }
        go_on_as("ovnloom.plugins.speaker.commands", options)

    def _is_in_custom_vpc(self, subnet: Subnet) -> bool:
        return subnet.spec.vpc not in ("", self.cluster.router)

    def _routes_of(self, subnet: Subnet, view: View) -> Iterable[Contribution]:
        """Returns the BgpRoute of a Subnet in a custom Vpc. Warns if routers do not hear of such a Subnet, or of a routed pool."""
        is_in_vpc = self._is_in_custom_vpc(subnet) and vpcs.asks_for_routes(subnet)
        if is_in_vpc and (reason := vpcs.why_not_announced(subnet, view, self.cluster)):
            view.warn(f"annotation {BGP}: {reason}", vpcs.NOT_ANNOUNCED)
            return ()
        if (is_in_vpc or bgp.is_routed_pool(subnet)) and (reason := vpcs.why_no_speaker(subnet, self.config, view)):
            view.warn(Problem(reason, Level.WAITING))  # no Event: nodes are often labelled last
        if bgp.is_routed_pool(subnet):
            return vpcs.pool_rows(subnet, view)
        return vpcs.subnet_routes(subnet, view) if is_in_vpc else ()

    def _subnets(self, pod: Pod, view: View) -> list[str]:
        """Those that *pod* may get an address of."""
        namespace = view.get(NAMESPACES, pod.metadata.namespace)
        of_namespace = namespace.metadata.annotations.get(LOGICAL_SWITCH, "") if namespace else ""
        return (pod.metadata.annotations.get(LOGICAL_SWITCH) or of_namespace or self.cluster.default_subnet).split(",")

    def _service_not_allowed(self, service: Service, view: View) -> Iterable[str]:
        """A message if *service* wants its ClusterIPs announced, and its Namespace may not ask for that."""
        name, mode = service.metadata.namespace, ANNOUNCEMENT_MODES.get(service.metadata.annotations.get(BGP, ""))
        if not mode or not strict(self.cluster, view):
            return
        namespace = view.get(NAMESPACES, name)
        if namespace is None or namespace.metadata.annotations.get(ALLOW_ROUTES) != "true":
            yield (
                f"annotation {BGP}: routers are not told of the Service, for the users of this cluster distrust each other; the cluster's "
                f'owner can annotate Namespace {name} with {ALLOW_ROUTES}: "true"'
            )

    def _not_allowed(self, pod: Pod, subnets: Iterable[str], view: View) -> Iterable[str]:
        """A message if the pod's annotation asks for more than the owners of *subnets* and of its Namespace allow."""
        name, mode = pod.metadata.namespace, ANNOUNCEMENT_MODES.get(pod.metadata.annotations[BGP], "")
        if not mode or not strict(self.cluster, view):
            return
        namespace = view.get(NAMESPACES, name)
        existing = [subnet for subnet in (view.get(SUBNETS, subnet_name) for subnet_name in subnets) if subnet]
        given = [ANNOUNCEMENT_MODES.get(subnet.metadata.annotations.get(BGP, ""), "") for subnet in existing]
        if (namespace and namespace.metadata.annotations.get(ALLOW_ROUTES) == "true") or any(
            fewer(mode, given_mode) == mode for given_mode in given
        ):
            return
        said, names = shown(pod.metadata.annotations[BGP]), ", ".join(subnet.metadata.name for subnet in existing)
        yield (
            f"annotation {BGP}: {said} does not count in Subnet {names}, which announces less, and the users of this cluster distrust each "
            f'other; the cluster\'s owner can annotate the Subnet, or Namespace {name} with {ALLOW_ROUTES}: "true"'
        )


def _loses_udp_replies(subnet: Subnet) -> bool:
    return subnet.spec.nat_outgoing and ANNOUNCEMENT_MODES.get(subnet.metadata.annotations.get(BGP, "")) == CLUSTER
