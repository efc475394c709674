"""The message for an object that gets no address: of the refusals of several Subnets the most useful one, with Kube-OVN's reason."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ovnloom.core.base.errors import Invalid
from ovnloom.core.desired.values import AddressRequest

MAX_NAMED = 5  # subnets in a message
NO_ADDRESS = "AcquireAddressFailed"

# Kube-OVN's reasons of Events about pods (its pkg/controller/pod.go): for addresses, and for annotations that cannot be read
POD_REASONS: Mapping[str, str] = {
    **dict.fromkeys(
        (
            "AddressConflict",
            "AddressOutOfRange",
            "InvalidFamily",
            "MacConflict",
            "NoAvailableAddress",
            "NoRoom",
            "NoSubnet",
            "SubnetNotAllowed",
            "SubnetNotFound",
            "SubnetNotReady",
        ),
        NO_ADDRESS,
    ),
    **dict.fromkeys(("Invalid", "InvalidAddress", "InvalidMac"), "ValidatePodNetworkFailed"),
}
# how a message spells a reason: with Kube-OVN's word for it, which people's alerts look for
KUBE_OVN_REASON_TEXT: Mapping[str, str] = {"MacConflict": "AddressConflict, MacConflict"}
_CONFLICTS = ("AddressConflict", "MacConflict")
_OTHER_SUBNET = ("AddressOutOfRange", "InvalidFamily", "NoSubnet")  # the addresses asked for are not of this Subnet


def main_refusal(refused: Mapping[str, Invalid], request: AddressRequest, blocks: Callable[[str], str]) -> Invalid:
    """Chooses from *refused*, the refusals by Subnet or pool: first that of one which has the addresses that *request* names.

    If all refuse for the same reason, the result names them all. *blocks* gives the CIDR blocks of a Subnet.
    """
    reasons = {refusal.reason for refusal in refused.values()}
    if len(refused) > 1 and reasons == {"NoAvailableAddress"}:
        return Invalid(
            f"none of the subnets {_first_names(list(refused))} has a free address; make one larger", reason="NoAvailableAddress"
        )
    if len(refused) > 1 and reasons == {"AddressOutOfRange"}:
        named = _first_names([f"{subnet} ({blocks(subnet)})" for subnet in refused])
        asked = " with ".join(request.addresses)
        return Invalid(f"{asked} is not an address of any of the subnets {named}; choose one inside them", reason="AddressOutOfRange")
    return min(refused.values(), key=lambda refusal: (refusal.reason not in _CONFLICTS, refusal.reason in _OTHER_SUBNET))


def _first_names(names: list[str]) -> str:
    return ", ".join(names[:MAX_NAMED]) + (f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else "")
