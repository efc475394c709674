"""Writes and reads the PodConfig of a pod that routes."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

import msgspec

from ovnloom.core.base.errors import Invalid, NotYet, shown
from ovnloom.core.desired.values import ManagedObject
from ovnloom.core.kube.kinds import NAMESPACES, SUBNETS, Pod, Subnet
from ovnloom.core.kube.names import CONFIGURED_BY, DEFAULT_PROVIDER, LONGEST_LABEL, OWNER_UID, in_ovn, pod_port, truncate_with_hash
from ovnloom.core.kube.pod_config import (
    DIGEST_LENGTH,
    INTERFACE_NAME,
    OWN_NETWORKS,
    POD_CONFIGS,
    ConfiguredInterface,
    PodConfig,
    PodConfigSpec,
    encode_entry,
)
from ovnloom.core.kube.resource import Key
from ovnloom.sdk import tenants
from ovnloom.sdk.names import ALLOW_ANY_SENDER, NODE_LABEL

if TYPE_CHECKING:
    from ovnloom.core.config import ClusterConfig
    from ovnloom.core.plugin_host.plugins import Plugin
    from ovnloom.core.reading.view import View

MAX_BYTES = 1_000_000  # of the entries and the node's report of them; etcd stores objects of up to 1.5 MB
_NIC_NAME = re.compile(r"[A-Za-z0-9][-A-Za-z0-9_.]{0,14}")
_JSON_PUNCTUATION = 12  # bytes around two names and two values


@dataclass(frozen=True, slots=True)
class ExtraInterface:
    """A secondary interface of a pod, with addresses of *subnet*: ``ExtraInterface("net1", "external")``. It needs no Multus.

    In a Subnet of OVN, on a VLAN or not, it is a port of OVN. In any other Subnet (``spec.provider: NAME.NAMESPACE``) it is a macvlan on
    the node's device *nic*, or else on the one that has an address in the Subnet. *addresses*: exactly these, at most one of each family;
    else any free ones. With ``addressed=False`` a macvlan takes none. It gets no routes but those to its Subnet: return others from
    ``pod_network``.

    The agent makes it together with ``eth0``, so a pod that runs does not get one. If the pod's annotation
    ``k8s.v1.cni.cncf.io/networks`` names the network of the Subnet, Multus makes it instead, under the name that the annotation gives it.
    """

    name: str
    subnet: str
    nic: str = ""
    addresses: tuple[str, ...] = ()
    addressed: bool = True


def pod_config(
    plugin: Plugin,
    pod: Pod,
    view: View,
    entries: Mapping[str, object],
    *,
    namespace: str,
    interfaces: Iterable[ExtraInterface] = (),
    forwards: bool = False,
    skip_excess: bool = False,
) -> ManagedObject:
    """The PodConfig of *pod*, which has a node. Return it from ``desired_state``, of the pod or of the object that the pod is for.

    | parameter | meaning |
    |---|---|
    | ``plugin`` | ``self``. The pod needs the annotation ``ovnloom.io/configured-by`` with its name, from the start: in the template |
    | ``entries`` | for the hook ``pod_network``, which gets each value as JSON. The node reports on each: make one for each rule |
    | ``namespace`` | the Namespace in which the plugin runs this pod. Never take it from the pod: anybody can copy labels |
    | ``interfaces`` | secondary interfaces |
    | ``forwards`` | ``True``: the pod sends with addresses of others, so its ports get no port security |
    | ``skip_excess`` | ``True``: entries that do not fit after the earlier ones are left out, with a warning. Put the oldest first |

    Every agent may read the entries, so they must hold no secret. A pod with the annotation does not start before its PodConfig is
    applied, and keeps what it has while there is none. To take over a pod that runs already, return the annotation for it first.

    Raises ``Invalid`` if the pod is in another Namespace, if ``why_no_pod_config`` has a reason, if an interface cannot be made, or if the
    entries have more than 1 MB without *skip_excess*.
    """
    meta = pod.metadata
    if meta.namespace != namespace:
        raise Invalid(f"pod {meta.namespace}/{meta.name} is not in Namespace {namespace}, where plugin {plugin.name} runs its pods")
    if why := why_no_pod_config(namespace, view, plugin.cluster):
        raise Invalid(NotYet(why), reason=tenants.NOT_ALLOWED)
    if meta.annotations.get(CONFIGURED_BY) != plugin.name:
        raise Invalid(f"pod {meta.namespace}/{meta.name} lacks the annotation {CONFIGURED_BY}: {plugin.name}; delete the pod")
    encoded = {name: encode_entry(value) for name, value in entries.items()}
    if (size := sum(map(_stored_size, encoded.items()))) > MAX_BYTES:
        message = f"the {len(encoded):,} rules of pod {meta.name} have {size:,} bytes, and {MAX_BYTES:,} fit; delete some"
        if not skip_excess:
            raise Invalid(message, reason="TooLarge")
        encoded = _fitting(encoded)
        view.warn(f"{message}. The first that is left out is {next(name for name in entries if name not in encoded)}", "TooLarge")
    configured = _configured_interfaces(interfaces, pod, view)
    spec = PodConfigSpec(meta.namespace, meta.name, meta.uid, pod.spec.node_name, plugin.name, forwards, configured, encoded)
    name = pod_port(meta.namespace, meta.name)
    owner = view.rendered_uid or meta.uid  # while that object is invalid, a controller that starts keeps the PodConfig
    metadata = {
        "name": name,
        "labels": {NODE_LABEL: truncate_with_hash(pod.spec.node_name, LONGEST_LABEL)},
        "annotations": {OWNER_UID: owner},
    }
    manifest = {"apiVersion": POD_CONFIGS.api_version, "kind": POD_CONFIGS.kind, "metadata": metadata, "spec": msgspec.to_builtins(spec)}
    return ManagedObject(Key(POD_CONFIGS.resource, "", name), manifest)


def config_of(pod: Pod, view: View) -> PodConfig | None:
    """The PodConfig of *pod* with the node's report; ``None`` if it has none yet. Call it in ``status``, which is then called again when
    the report changes: ``(config := config_of(pod, view)) and config.is_applied("rule/web", rule)``.
    """
    meta = pod.metadata
    if CONFIGURED_BY not in meta.annotations or not view.watches(POD_CONFIGS):
        return None
    config = view.get(POD_CONFIGS, pod_port(meta.namespace, meta.name))
    return config if config and config.spec.pod_uid == meta.uid else None


def is_forwarding(pod: Pod, view: View) -> bool:
    """Whether the PodConfig of *pod* says that its ports have no port security."""
    config = config_of(pod, view)
    return config is not None and config.spec.forwards


def interface_provider(name: str, subnet: Subnet) -> str:
    """The provider of the ``ExtraInterface`` *name* in *subnet*. Its lease has it, and the pod's annotations for it begin with it."""
    return name + OWN_NETWORKS if subnet.spec.provider in ("", DEFAULT_PROVIDER) else subnet.spec.provider


def why_no_pod_config(namespace: str, view: View, cluster: ClusterConfig) -> str:
    """Why pods of *namespace* get no PodConfig, as a message; empty: they may.

    Who may create Pods in a Namespace can pose as any pod there. So where users distrust each other, it must be ovnloom's own, or one
    whose pods may send as others anyway.
    """
    if namespace == cluster.namespace or not tenants.strict(cluster, view):
        return ""
    holder = view.get(NAMESPACES, namespace)
    if holder is not None and holder.metadata.annotations.get(ALLOW_ANY_SENDER) == "true":
        return ""
    return (
        f"pods of Namespace {namespace} may not route for others; use Namespace {cluster.namespace}, or have the owner of the cluster "
        f"annotate this one with {ALLOW_ANY_SENDER}: 'true'"
    )


def _stored_size(entry: tuple[str, str]) -> int:
    """The bytes of an entry as a JSON string in ``spec``, and of its digest in ``status``."""
    name, text = entry
    return 2 * len(name) + len(text) + text.count('"') + DIGEST_LENGTH + _JSON_PUNCTUATION


def _fitting(entries: Mapping[str, str]) -> dict[str, str]:
    fitting, free = {}, MAX_BYTES
    for name, text in entries.items():
        if (size := _stored_size((name, text))) <= free:
            fitting[name] = text
            free -= size
    return fitting


def _configured_interfaces(interfaces: Iterable[ExtraInterface], pod: Pod, view: View) -> tuple[ConfiguredInterface, ...]:
    configured: list[ConfiguredInterface] = []
    for interface in interfaces:
        name, where = interface.name, f"interface {shown(interface.name)}:"
        if not INTERFACE_NAME.fullmatch(name) or name in ("eth0", "lo", *(other.name for other in configured)):
            raise Invalid(f"{where} write a name that the pod does not have yet, of at most 15 small letters, digits and '-'")
        if (subnet := view.get_referenced(SUBNETS, interface.subnet, pod)) is None:
            raise Invalid(NotYet(f"{where} there is no Subnet {shown(interface.subnet)}; create it"), reason="SubnetNotFound")
        provider = interface_provider(name, subnet)
        if in_ovn(provider) and not interface.addressed:
            raise Invalid(f"{where} Subnet {interface.subnet} is in OVN, where each port has an address; let it have one")
        if any(other.provider == provider for other in configured):
            raise Invalid(f"{where} another interface is in the network {provider} already; choose a Subnet with another spec.provider")
        nic = "" if in_ovn(provider) else interface.nic
        if nic and not _NIC_NAME.fullmatch(nic):
            raise Invalid(f"{where} {shown(nic)} is not the name of a network device; write it like eth1")
        configured.append(ConfiguredInterface(name, interface.subnet, provider, nic, interface.addresses, interface.addressed))
    return tuple(configured)
