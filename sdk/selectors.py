"""Label selectors of Kubernetes, and the address sets and port groups that core keeps for them (``view.address_set``)."""

from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.kube.selectors import check, matches
from ovnloom.core.selectors.selector_set import SelectorSet, overlap, selector_set

__all__ = ["SelectorSet", "check", "matches", "overlap", "selector_set"]


keep_older_names(__name__, wanted="selector_set")
