"""The networks of a pod. Most plugins need only ``view.leases(pod)`` and ``pod_in_network``."""

from __future__ import annotations

import dataclasses
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec
from msgspec.structs import replace

from ovnloom.core.base.errors import Invalid, NotYet, shown
from ovnloom.core.base.renamed import also_named
from ovnloom.core.kube.attachments import (
    P,
    Selection,
    message_in_network,
    pod_in_network,
    recorded_providers,
    selections_of,
)
from ovnloom.core.kube.kinds import IPS, NETWORK_ATTACHMENT_DEFINITIONS, Pod, Subnet
from ovnloom.core.kube.names import (
    ALLOCATED,
    CONFIGURED_BY,
    DEFAULT_NETWORK,
    DEFAULT_PROVIDER,
    IP_ADDRESS,
    LOGICAL_SWITCH,
    LONGEST_NAME,
    MAC_ADDRESS,
    NETWORKS,
    OWNER_UID,
    annotation_for,
    in_ovn,
    machine_of,
    pod_or_vm_uid,
    port_of,
)
from ovnloom.core.kube.resource import Object
from ovnloom.sdk.internal.pod_configs import config_of

if TYPE_CHECKING:
    from ovnloom.core.config import ClusterConfig
    from ovnloom.core.reading.view import View

CNI_PLUGIN = "kube-ovn"
_MAC_WITHOUT_COLONS = re.compile(r"[0-9a-f]{2}(-[0-9a-f]{2}){5}|[0-9a-f]{4}(\.[0-9a-f]{4}){2}", re.IGNORECASE)


@also_named(subnets="subnet_provider")
@dataclass(frozen=True, slots=True)
class Attachment:
    """A network that a pod is to be in. It is called by its *provider*:

    | provider | the pod's interface there |
    |---|---|
    | ``ovn`` | ``eth0``, in the default network |
    | ``blue.default.ovn`` | one in the network of the NetworkAttachmentDefinition ``blue`` in Namespace ``default`` |
    | ``blue.default.ovn.net1`` | the interface ``net1``, if the pod has several in that network |
    | ``mac.default`` | one that another CNI plugin makes, such as macvlan: we give it addresses, and OVN has no port for it |
    | ``mac.default.net1`` | the interface ``net1``, if the pod has several in that network |

    *subnet_provider* is the ``spec.provider`` of the Subnets that give addresses there. The default network has no *selection*.
    *subnet* is the one that a plugin has chosen for it in the pod's PodConfig.
    """

    provider: str = DEFAULT_PROVIDER
    subnet_provider: str = DEFAULT_PROVIDER
    selection: Selection | None = None
    subnet: str = ""

    def __iter__(self) -> Iterator[str | Selection | None]:
        """Older packages unpack it as a tuple."""
        return iter((self.provider, self.subnet_provider, self.selection))


class Attachments(NamedTuple):
    """The networks of a pod, that of ``eth0`` first, and messages about those that it cannot be in."""

    networks: Sequence[Attachment]
    problems: Sequence[str] = ()


_ONLY_DEFAULT = Attachments((Attachment(),))


def attachments(pod: Pod, view: View) -> Attachments:
    """The networks that *pod* asks for, and those that a plugin gives it in its PodConfig.

    While its PodConfig is missing, it keeps those that it has. It keeps those of other CNI plugins as long as it lives: their interfaces
    stay in the pod, and no port of OVN cuts them off.
    """
    selected, is_configured = _selected_attachments(pod, view), CONFIGURED_BY in pod.metadata.annotations
    recorded = [provider for provider in recorded_providers(pod.metadata.annotations) if provider != DEFAULT_PROVIDER]
    if not is_configured and not recorded:  # the usual case
        return selected
    by_provider = {attachment.provider: attachment for attachment in selected.networks}
    config = config_of(pod, view) if is_configured else None
    for provider in recorded:
        is_kept = not in_ovn(provider) or (is_configured and config is None)
        if is_kept and provider not in by_provider and _was_given(pod, provider, view):
            by_provider[provider] = _recorded_attachment(provider)
    for interface in config.spec.interfaces if config else ():
        if not interface.addressed:
            continue
        attachment = by_provider.get(interface.provider) or _recorded_attachment(interface.provider)
        selection = attachment.selection and replace(attachment.selection, ips=interface.addresses or attachment.selection.ips)
        by_provider[interface.provider] = dataclasses.replace(attachment, selection=selection, subnet=interface.subnet)
    return Attachments(tuple(by_provider.values()), selected.problems)


def _was_given(pod: Pod, provider: str, view: View) -> bool:
    """Whether the controller has given *pod* addresses in the network of *provider*. Its author can write annotations that say so."""
    port, uid = port_of(pod.metadata, provider), pod_or_vm_uid(pod.metadata)
    if (lease := view.lease(port)) and lease.uid == uid:
        return True
    return (ip := view.get(IPS, port)) is not None and ip.metadata.annotations.get(OWNER_UID) == uid


def _selected_attachments(pod: Pod, view: View) -> Attachments:
    """Returns the networks that the Multus annotations of *pod* select."""
    annotations = pod.metadata.annotations
    if NETWORKS not in annotations and DEFAULT_NETWORK not in annotations:  # the usual case
        return _ONLY_DEFAULT
    (replacing_default, default_problems), (additional, additional_problems) = selections_of(pod.metadata)
    problems = [*default_problems, *additional_problems]
    is_unreadable = (default_problems and not replacing_default) or (additional_problems and not additional)
    recorded = recorded_providers(annotations) if is_unreadable else ()  # the pod keeps the networks that it has
    by_provider: dict[str, Attachment] = {}
    if not replacing_default and (not recorded or DEFAULT_PROVIDER in recorded):
        by_provider[DEFAULT_PROVIDER] = Attachment()
    for selection, several in _with_interface_names(replacing_default, additional, annotations):
        problems += _add_attachment(by_provider, selection, pod, view, several=several)
    for provider in recorded:
        if provider != DEFAULT_PROVIDER:
            by_provider.setdefault(provider, _recorded_attachment(provider))
    return Attachments(tuple(by_provider.values()), problems)


def _with_interface_names(
    replacing_default: Sequence[Selection], additional: Sequence[Selection], annotations: Mapping[str, str]
) -> Iterator[tuple[Selection, bool]]:
    """Yields each selection, and whether it is a secondary interface in a network in which the pod has several.

    An unnamed interface gets its name where its provider depends on that.
    """
    times_named = Counter(str(selection) for selection in (*replacing_default[:1], *additional))
    if replacing_default:
        yield replacing_default[0], False
    for number, selection in enumerate(additional, start=1):
        several = times_named[str(selection)] > 1
        interface = f"net{number}"  # as Multus calls it
        if not selection.interface and (several or _has_addresses_as(interface, selection, annotations)):
            selection = replace(selection, interface=interface)
        yield selection, several


def _add_attachment(by_provider: dict[str, Attachment], selection: Selection, pod: Pod, view: View, *, several: bool) -> list[str]:
    """Adds the attachment for *selection* to *by_provider*, if ovnloom serves its network. Returns the problems that prevent it."""
    try:
        network = _subnet_provider(selection, pod, view)
    except Invalid as invalid:
        return [str(invalid)]
    if network is None:
        return []
    provider = network
    if selection.interface:
        provider = _provider_of_interface(network, selection.interface, pod, view, several=several, first=network not in by_provider)
    if provider in by_provider or in_ovn(provider) != in_ovn(network):
        return [f"annotation {NETWORKS}: the name {selection.interface} of an interface in {selection} is taken; choose another"]
    by_provider[provider] = Attachment(provider, network, selection)
    return []


def _has_addresses_as(interface: str, selection: Selection, annotations: Mapping[str, str]) -> bool:
    """Whether the pod with these *annotations* has addresses in that network under a provider with the name *interface* in it."""
    network = f"{selection.name}.{selection.namespace}"
    return any(annotation_for(f"{name}.{interface}", ALLOCATED) in annotations for name in (network, f"{network}.{DEFAULT_PROVIDER}"))


def _recorded_attachment(provider: str) -> Attachment:
    """The attachment that *provider* stands for, for a pod whose annotation does not name it any more."""
    network, ovn, interface = provider.partition(f".{DEFAULT_PROVIDER}")
    name, _, namespace = network.rpartition(".")
    return Attachment(provider, network + ovn, Selection(name, namespace, interface.removeprefix(".")))


def annotations_by_provider(pod: Object, key: str) -> Mapping[str, str]:
    """The values of the annotation that is called *key* for the default network, by the provider of the attachment that each is for. The
    pod may be in none of these networks.
    """
    annotations = pod.metadata.annotations
    if NETWORKS not in annotations and DEFAULT_NETWORK not in annotations and CONFIGURED_BY not in annotations:  # the usual case
        return {DEFAULT_PROVIDER: annotations[key]} if key in annotations else {}
    suffix = key.removeprefix(DEFAULT_PROVIDER)
    return {name.removesuffix(suffix): value for name, value in annotations.items() if name.endswith(suffix)}


def with_selected_addresses(pod: P, attachment: Attachment) -> P:
    """``pod_in_network``, with the addresses that the pod's author chose elsewhere than in the annotations of the attachment."""
    if (selection := attachment.selection) is None:
        return pod
    renamed_pod = pod_in_network(pod, attachment.provider)
    chosen = {IP_ADDRESS: ",".join(ip.partition("/")[0] for ip in selection.ips), MAC_ADDRESS: _with_colons(selection.mac)}
    chosen[LOGICAL_SWITCH] = attachment.subnet
    for key in (IP_ADDRESS, MAC_ADDRESS) if selection.interface else ():
        interface_key = f"{annotation_for(f'{selection.name}.{selection.namespace}', key)}.{selection.interface}"
        chosen[key] = pod.metadata.annotations.get(interface_key, "") or chosen[key]
    annotations = renamed_pod.metadata.annotations | {key: value for key, value in chosen.items() if value}
    return replace(renamed_pod, metadata=replace(renamed_pod.metadata, annotations=annotations))


def _with_colons(mac: str) -> str:
    """Multus also takes ``DE-AD-00-00-BE-AF`` and ``dead.0000.beaf``."""
    return ":".join(re.findall(r"\w\w", mac)) if _MAC_WITHOUT_COLONS.fullmatch(mac) else mac


def _provider_of_interface(network: str, interface: str, pod: Pod, view: View, *, several: bool, first: bool) -> str:
    """The provider of the attachment to *network* through *interface*. It does not change when other attachments come or go.

    *several*: the pod has several interfaces in *network*. *first*: no earlier one has *network* itself as its provider.
    """
    with_interface = f"{network}.{interface}"
    if _has_addresses(pod, with_interface, view):
        return with_interface
    return with_interface if several and not (first and _has_addresses(pod, network, view)) else network


def _has_addresses(pod: Pod, provider: str, view: View) -> bool:
    """Whether *pod* has addresses in the network of *provider*. A new pod of a virtual machine has those of the machine."""
    meta = pod.metadata
    if meta.annotations.get(annotation_for(provider, ALLOCATED)) == "true":
        return True
    is_new_of_machine = machine_of(meta) is not None and not recorded_providers(meta.annotations)
    return is_new_of_machine and view.watches(IPS) and view.get(IPS, port_of(meta, provider)) is not None


def _subnet_provider(selection: Selection, pod: Pod, view: View) -> str | None:
    """The ``spec.provider`` of the Subnets for the network that *selection* names; ``None`` if ovnloom does not serve that network.

    A pod keeps a network in which it has addresses, even if the NetworkAttachmentDefinition changes or is deleted.
    """
    name = f"{selection.name}.{selection.namespace}"
    for network in (f"{name}.{DEFAULT_PROVIDER}", name):
        providers = (network, f"{network}.{selection.interface}") if selection.interface else (network,)
        if any(pod.metadata.annotations.get(annotation_for(provider, ALLOCATED)) == "true" for provider in providers):
            return network
    definition = view.get(NETWORK_ATTACHMENT_DEFINITIONS, selection.name, selection.namespace)
    if definition is None:
        if view.knows_all(NETWORK_ATTACHMENT_DEFINITIONS):
            view.require_fresh(NETWORK_ATTACHMENT_DEFINITIONS, pod)
        raise Invalid(
            NotYet(f"there is no NetworkAttachmentDefinition {selection}; create it, or name another in the annotation {NETWORKS}")
        )
    plugin, provider = _plugin_and_provider(str(selection), definition.spec.config)
    if not plugin:
        return None
    expected = f"{name}.{DEFAULT_PROVIDER}" if plugin == CNI_PLUGIN else name
    if len(annotation_for(f"{expected}.{selection.interface}", "")) > LONGEST_NAME:
        raise Invalid(
            f"NetworkAttachmentDefinition {selection}: its name is too long to be part of the names of annotations; use a shorter one"
        )
    if provider != expected:
        field = "provider" if plugin == CNI_PLUGIN else "ipam.provider"
        mistake = f"is {shown(provider)}" if provider else "is missing"
        raise Invalid(f"NetworkAttachmentDefinition {selection}: spec.config: {field} {mistake}; write {expected}")
    return expected


@lru_cache(1000)
def _plugin_and_provider(name: str, config: str) -> tuple[str, str]:
    """The type and the provider of the CNI plugin that gets its addresses from ovnloom; both are empty if there is none.

    *config* is ``spec.config`` of the NetworkAttachmentDefinition *name*. Raises ``Invalid``.
    """
    where = f"NetworkAttachmentDefinition {name}: spec.config:"
    try:
        decoded = msgspec.json.decode(config or "{}", type=dict[str, Any])
    except msgspec.DecodeError as error:
        raise Invalid(f"{where} {shown(config)} is not the configuration of a CNI plugin in JSON: {error}") from None
    plugins = decoded.get("plugins", [decoded])
    for plugin in plugins if isinstance(plugins, list) else ():
        settings = plugin if isinstance(plugin, dict) else {}
        if settings.get("type") == CNI_PLUGIN:
            return CNI_PLUGIN, str(settings.get("provider", ""))
        ipam = settings.get("ipam")
        if isinstance(ipam, dict) and ipam.get("type") == CNI_PLUGIN:
            return str(settings.get("type", "")), str(ipam.get("provider", ""))
    return "", ""


def definition_of(provider: str) -> str:
    """Returns the NetworkAttachmentDefinition of a *provider* in OVN, as ``NAMESPACE/NAME``; empty for the default network."""
    name, _, namespace = provider.removesuffix(f".{DEFAULT_PROVIDER}").rpartition(".")
    return f"{namespace}/{name}" if name else ""


def why_no_interface(subnet: Subnet, view: View, cluster: ClusterConfig) -> str:
    """Returns why no Pod can get an interface in *subnet*, which is in OVN; empty if one can. It reads NetworkAttachmentDefinitions."""
    name = subnet.metadata.name
    if definition := definition_of(subnet.spec.provider):
        namespace, _, definition_name = definition.partition("/")
        if view.get(NETWORK_ATTACHMENT_DEFINITIONS, definition_name, namespace) is None:
            return f"Subnet {name} is for the NetworkAttachmentDefinition {definition}, which does not exist; create it"
    elif cluster.non_primary_cni:
        return (
            f"another CNI plugin makes the default network (cluster.nonPrimaryCni), so no Pod can be in Subnet {name}; "
            "name a Subnet with the provider of a NetworkAttachmentDefinition"
        )
    return ""


__all__ = [
    "Attachment",
    "Attachments",
    "annotations_by_provider",
    "attachments",
    "definition_of",
    "message_in_network",
    "pod_in_network",
    "recorded_providers",
    "why_no_interface",
    "with_selected_addresses",
]
