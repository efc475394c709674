"""The Subnets from which a pod may get its addresses."""

from __future__ import annotations

from collections.abc import Sequence

from ovnloom.plugins.subnet.model import has_vpc
from ovnloom.plugins.subnet.restored import CREATED_WITH, was_assigned
from ovnloom.plugins.subnet.validate import SELECTORS
from ovnloom.sdk import NAMESPACES, SUBNETS, VPCS, Invalid, NotYet, Pod, Subnet, View, shown
from ovnloom.sdk.attachments import Attachment
from ovnloom.sdk.names import DEFAULT_PROVIDER, LOGICAL_SWITCH, annotation_for, in_ovn
from ovnloom.sdk.selectors import matches


def bound_subnets(namespace: str, view: View) -> list[Subnet]:
    """The Subnets that name *namespace* in ``spec.namespaces``, or select it by ``spec.namespaceSelectors``.

    Not those for other CNI plugins: there these fields only say who may join.
    """
    bound = {subnet.metadata.name: subnet for subnet in view.select(SUBNETS, "namespace", namespace)}
    if with_selectors := list(view.select(SUBNETS, "namespace", "*")):
        its_namespace = view.get(NAMESPACES, namespace)
        labels = its_namespace.metadata.labels if its_namespace else {}
        for subnet in with_selectors:
            if any(matches(selector, labels) for selector in subnet.spec.namespace_selectors[: SELECTORS.most]):
                bound[subnet.metadata.name] = subnet
    return [bound[name] for name in sorted(bound) if in_ovn(bound[name].spec.provider)]


def subnets_of_namespace(namespace: str, view: View) -> list[Subnet]:
    """The Subnets from which pods of *namespace* get their addresses, the preferred one first. If empty, the cluster's default Subnet is
    used.

    The order is Kube-OVN's. If a Vpc names the Namespace, that Vpc's ``spec.defaultSubnet`` comes first, then the ``bound_subnets``. If
    there are neither, it is the Subnet of that Vpc with ``spec.default``. Raises ``Invalid`` if ``spec.defaultSubnet`` does not exist or is
    in another Vpc.
    """
    bound = bound_subnets(namespace, view)
    vpc = next(iter(view.select(VPCS, "namespace", namespace)), None) if namespace != "kube-system" else None
    if vpc is None:
        return bound
    name, vpc_name = vpc.spec.default_subnet, vpc.metadata.name
    if not name:
        return bound or [subnet for subnet in view.select(SUBNETS, "vpc", vpc_name) if subnet.spec.default][:1]
    default = view.get(SUBNETS, name)
    if default is None or default.spec.vpc != vpc_name:
        raise Invalid(
            NotYet(
                f"Vpc {vpc_name}, which has Namespace {namespace}, has no Subnet {shown(name)}; create it or mend its spec.defaultSubnet"
            ),
            reason="SubnetNotFound",
        )
    return [default, *(subnet for subnet in bound if subnet.metadata.name != name)]


def candidate_subnets(pod: Pod, view: View, fallback: str, attachment: Attachment = Attachment()) -> tuple[str, ...]:
    """Names of the Subnets from which *pod* may get its addresses in one of its networks, the preferred one first. *pod* is as
    ``pod_in_network`` returns it.

    The watch may show a pod before the Subnet of its Namespace. So *fallback*, the default Subnet, counts only when the cache of Subnets is
    at least as new as the pod (``View.require_fresh``).
    """
    named = pod.metadata.annotations.get(LOGICAL_SWITCH, "").strip()
    if named:
        if view.get_referenced(SUBNETS, named, pod) is None:
            raise Invalid(
                NotYet(f"annotation {LOGICAL_SWITCH}: there is no Subnet {shown(named)}; name an existing one or leave the annotation out"),
                reason="SubnetNotFound",
            )
        return (named,)
    if attachment.provider != DEFAULT_PROVIDER:
        if names := tuple(subnet.metadata.name for subnet in view.select(SUBNETS, "provider", attachment.subnet_provider)):
            return names
        view.require_fresh(SUBNETS, pod)
        raise Invalid(
            NotYet(
                f"there is no Subnet with spec.provider: {attachment.subnet_provider}; "
                f"create one, or name one in the annotation {LOGICAL_SWITCH}"
            ),
            reason="SubnetNotFound",
        )
    if view.has_any(SUBNETS, "namespace", "*"):  # by the labels of the Namespace
        view.get_referenced(NAMESPACES, pod.metadata.namespace, pod)
    try:
        if names := tuple(subnet.metadata.name for subnet in subnets_of_namespace(pod.metadata.namespace, view)):
            return names
    except Invalid:
        view.require_fresh(SUBNETS, pod)
        raise
    view.require_fresh(SUBNETS, pod)
    if view.has_any(SUBNETS, "outside default vpc", "true"):  # without such Subnets no other Vpc matters
        view.require_fresh(VPCS, pod)
    return (fallback,)


def why_in_wrong_vpc(pod: Pod, default: Subnet, view: View) -> str:
    """Returns a warning if *pod*, which is in the *default* Subnet, started before a Subnet of another Vpc listed its Namespace."""
    bound = [subnet for subnet in view.select(SUBNETS, "namespace", pod.metadata.namespace) if in_ovn(subnet.spec.provider)]
    if not bound or any(subnet.spec.vpc in ("", default.spec.vpc) for subnet in bound):
        return ""
    if CREATED_WITH not in pod.metadata.annotations or not was_assigned(pod, LOGICAL_SWITCH):
        return ""
    return (
        f"the pod is in Subnet {default.metadata.name}, because it started before Subnet {bound[0].metadata.name} listed its Namespace; "
        f"recreate it to move it into Vpc {bound[0].spec.vpc}"
    )


def with_switch(names: Sequence[str], provider: str, view: View) -> Sequence[str]:
    """Those of the Subnets *names* in which an interface in the network of *provider* can be. Raises ``Invalid`` if there are none."""
    subnets = {name: view.get(SUBNETS, name.partition("/")[0]) for name in names if in_ovn(provider)}
    without = {name: subnet for name, subnet in subnets.items() if subnet and not in_ovn(subnet.spec.provider)}
    if (usable := [name for name in names if name not in without]) or not without:
        return usable
    subnet = next(iter(without.values()))
    mistake = f"only has addresses for interfaces of another CNI plugin (spec.provider: {subnet.spec.provider})"
    fix = f"name a Subnet of OVN in the annotation {annotation_for(provider, LOGICAL_SWITCH)}"
    raise Invalid(NotYet(f"Subnet {subnet.metadata.name} {mistake}; {fix}"), reason="SubnetNotAllowed")


def with_vpc(names: Sequence[str], pod: Pod, view: View, default_vpc: str) -> Sequence[str]:
    """Those of the Subnets *names* whose Vpc exists. Raises ``Invalid`` if there are none."""
    without = [subnet for name in names if (subnet := view.get(SUBNETS, name)) and not has_vpc(subnet, view, default_vpc)]
    if not without:
        return names
    view.require_fresh(VPCS, pod)
    if usable := [name for name in names if name not in {subnet.metadata.name for subnet in without}]:
        return usable
    message = NotYet(f"Subnet {without[0].metadata.name} is in Vpc {shown(without[0].spec.vpc)}, which does not exist")
    raise Invalid(message, reason="SubnetNotReady")
