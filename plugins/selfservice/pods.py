"""Puts a Pod into the TenantNetwork that it or its Namespace names. It waits for that, and never starts elsewhere."""

from __future__ import annotations

from ovnloom.plugins.selfservice.model import NETWORK, NETWORKS, names_of
from ovnloom.sdk import NAMESPACES, Invalid, NotYet, Pod, View, shown
from ovnloom.sdk.names import LOGICAL_SWITCH


def subnet_of(pod: Pod, view: View) -> str:
    """Returns the Subnet of its TenantNetwork; empty if it has none. Raises ``Invalid`` while that cannot take it."""
    name, field = _network_name(pod, view)
    if not name:
        return ""
    namespace = pod.metadata.namespace
    subnet = names_of(namespace, name).subnet
    if pod.metadata.annotations.get(LOGICAL_SWITCH, "").strip() not in ("", subnet):
        raise Invalid(
            f"annotation {LOGICAL_SWITCH}: the Pod belongs into TenantNetwork {shown(name)}, by its {field}; remove the annotation"
        )
    network = view.get_referenced(NETWORKS, name, pod, namespace)
    if network is None:
        raise Invalid(
            NotYet(f"{field}: there is no TenantNetwork {shown(name)}; the Pod starts when there is one"), reason="SubnetNotFound"
        )
    if network.metadata.deletion_timestamp:
        raise Invalid(NotYet(f"{field}: TenantNetwork {name} is being deleted; name another"), reason="SubnetNotFound")
    if view.applied_subnet(subnet) is None:
        raise Invalid(NotYet(f"{field}: TenantNetwork {name} is not ready; the Pod starts when it is"), reason="SubnetNotReady")
    return subnet


def warn_if_elsewhere(pod: Pod, view: View) -> None:
    """Tells a Pod that got its address before it or its Namespace named a network."""
    (name, field), lease = _network_name(pod, view), view.address_of(pod)
    if name and lease and lease.subnet != names_of(pod.metadata.namespace, name).subnet:
        view.warn(f"{field}: a running Pod cannot move to TenantNetwork {shown(name)}; create it again", "StartedBeforeSubnet")


def _network_name(pod: Pod, view: View) -> tuple[str, str]:
    """Returns the name, and where it stands. An empty annotation does not free a Pod from the network of its Namespace."""
    if name := pod.metadata.annotations.get(NETWORK, "").strip():
        return name, f"annotation {NETWORK}"
    namespace = view.get_referenced(NAMESPACES, pod.metadata.namespace, pod)
    return namespace.metadata.labels.get(NETWORK, "") if namespace else "", f"Namespace's label {NETWORK}"
