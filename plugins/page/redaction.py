"""Takes what a viewer may not see out of the answers of ``ovnloom trace``, ``explain`` and ``plan``, which know the whole cluster."""

from __future__ import annotations

import re
from typing import Any

from ovnloom.plugins.page.model import PODS, Cluster
from ovnloom.sdk.kubernetes import NAMESPACES
from ovnloom.sdk.names import LOGICAL_ROUTER, LOGICAL_SWITCH

HIDDEN = "(hidden)"
_WORD = re.compile(r"[\w@$](?:[\w./@$|:-]*\w)?")
_OBJECT = re.compile(r"([a-z-]+\.[\w.]*(?:k8s|kubeovn)\.io)/(?:([^/]+)/)?[^/]+")  # as messages name one: resource, Namespace, name
_OF_OVN = {"detail", "key", "columns", "flow"}  # matches and keys of rows spell names in many ways
_ENUMS = {"verdict", "stage", "state", "action", "table", "before", "after"}


class Redaction:
    """*domain* is a DNS name that the viewer has typed. To hide it would tell that one of its labels names something."""

    def __init__(self, cluster: Cluster, domain: str = "") -> None:
        self._rights, self._domain = cluster.rights, domain
        self._visible = {namespace.metadata.name for namespace in cluster.all(NAMESPACES)}
        own = {pod.metadata.annotations.get(key) for pod in cluster.all(PODS) if pod.address for key in (LOGICAL_SWITCH, LOGICAL_ROUTER)}
        self._hidden = cluster.hidden_names() - self._visible
        self._known = own | {"default"}  # by themselves, these words tell nothing new

    def may_see(self, key: str) -> bool:
        """*key* is ``RESOURCE/NAMESPACE/NAME`` or ``RESOURCE/NAME``."""
        resource, *namespace, _ = f"{key}{'' if '/' in key else '/'}".split("/")
        return self._rights.may_list(resource, "".join(namespace)) and all(map(self._rights.sees, namespace))

    def of(self, answer: Any) -> Any:
        if self._rights.everything:
            return answer
        if isinstance(answer, dict):
            kept = {key: value for key, value in answer.items() if key not in _OF_OVN and not (key == "name" and "table" in answer)}
            return {key: value if key in _ENUMS and str(value).isalpha() else self.of(value) for key, value in kept.items()}
        if isinstance(answer, list):
            return [self.of(value) for value in answer]
        return _WORD.sub(lambda word: self._word(word[0]), answer) if isinstance(answer, str) else answer

    def _word(self, word: str) -> str:
        if named := _OBJECT.fullmatch(word):
            return word if self.may_see(word) else f"{named[1]}/{HIDDEN}"
        if self._domain and word.partition(":")[0] == self._domain:
            return word
        if word in self._known or ("|" not in word and self._namespace_in(word) in self._visible):
            return word
        for part in re.split(r"[./@$|:_]", word):
            pieces = part.split("-")[:20]  # the port of a router is called VPC-SUBNET
            joined = {"-".join(side) for cut in range(1, len(pieces)) for side in (pieces[:cut], pieces[cut:])} - self._known
            if part in self._hidden or word in self._hidden or not self._hidden.isdisjoint(joined):
                return HIDDEN
        return word

    @staticmethod
    def _namespace_in(word: str) -> str:
        """Of ``pod/NAMESPACE/NAME``, ``NAMESPACE/NAME``, or the port ``NAME.NAMESPACE``."""
        return word.split("/")[-2] if "/" in word else word.partition(".")[2]
