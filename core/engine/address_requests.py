"""Collects the addresses that plugins request for one object."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from ovnloom.core.base.errors import Invalid, Retry
from ovnloom.core.desired.values import AddressLease, AddressRequest
from ovnloom.core.kube.names import DEFAULT_PROVIDER
from ovnloom.core.plugin_host.plugins import HookResult, Plugin
from ovnloom.core.reading.objects import Stale

Ask = Callable[..., Iterable[HookResult]]


class CollectedRequests(NamedTuple):
    """The addresses that plugins request for one object, or the *error* for which it has to wait. *plugin* is the one that erred, or one
    that answered: a critical one, if any.

    *failed*: plugins whose requests are not known, because they failed. *refused*: optional requests that cannot be met, and why.
    """

    plugin: Plugin
    requests: Sequence[AddressRequest] = ()
    error: Exception | None = None
    failed: Sequence[tuple[Plugin, Exception]] = ()
    refused: Sequence[tuple[AddressRequest, Exception]] = ()


def collect_requests(ask: Ask) -> CollectedRequests | None:
    """The requests of all plugins for an object; ``None`` if no plugin answers. *ask* calls a hook by its name for the object."""
    by_port, refused = dict[str, tuple[AddressRequest, Plugin]](), list[tuple[AddressRequest, Exception]]()
    first: Plugin | None = None
    failed = list[tuple[Plugin, Exception]]()
    for answer in ask("address_request"):
        if answer.error:
            if answer.plugin.critical or isinstance(answer.error, Invalid | Retry | Stale):
                return CollectedRequests(answer.plugin, error=answer.error)
            failed.append((answer.plugin, answer.error))
        elif answer.result is not None:
            if first is None or (answer.plugin.critical and not first.critical):
                first = answer.plugin
            for request in answer.result:
                if request.port in by_port:
                    owner = by_port[request.port][1].name
                    message = (
                        f"port {request.port} is wanted by plugin {answer.plugin.name} too, but belongs to plugin {owner}, which keeps it"
                    )
                    refused.append((request, Invalid(message, reason="PortConflict")))
                else:
                    by_port[request.port] = request, answer.plugin
    if first is None:
        return CollectedRequests(failed[0][0], error=failed[0][1]) if failed else None
    requests = list[AddressRequest]()
    for request, _ in by_port.values():
        outcome = request if request.recorded else _apply_candidates(request, ask)
        if isinstance(outcome, AddressRequest):
            requests.append(outcome)
        elif request.optional and isinstance(outcome.error, Invalid):
            refused.append((request, outcome.error))
        else:
            return CollectedRequests(outcome.plugin, error=outcome.error)
    return CollectedRequests(first, requests, failed=failed, refused=refused)


def _apply_candidates(request: AddressRequest, ask: Ask) -> AddressRequest | HookResult:
    """*request* with the Subnets, pools or lease that the hook ``address_candidates`` chooses; or the error of a plugin.

    Plugins that do not know of secondary networks of pods are asked about the default one only.
    """
    subnets = [*request.subnets]
    needs = "" if request.provider == DEFAULT_PROVIDER else "request"
    for answer in ask("address_candidates", subnets=subnets, request=request, needs=needs):  # each chooses among what the last one left
        if answer.error:
            return answer
        if answer.result is not None:
            # of a lease that is returned both ports have the addresses
            if borrowed := next((candidate for candidate in answer.result if isinstance(candidate, AddressLease)), None):
                request = replace(request, addresses=borrowed.addresses, mac=borrowed.mac, borrowed_from=borrowed.port, field="")
            subnets[:] = [candidate.subnet if isinstance(candidate, AddressLease) else candidate for candidate in answer.result]
        if not subnets:
            message = f"plugin {answer.plugin.name} leaves none of the Subnets {', '.join(request.subnets)} for it"
            return HookResult(answer.plugin, error=Invalid(message, reason="SubnetNotAllowed"))
    return replace(request, subnets=tuple(subnets)) if subnets != [*request.subnets] else request
