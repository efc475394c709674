"""The cluster as an object. Plugins return for it what must exist in every cluster: the default Vpc and the default Subnets."""

from __future__ import annotations

from ovnloom.core.kube.resource import Key, Metadata, Object


class Cluster(Object):
    """The cluster itself, as an object with ``metadata`` only.

    Return from ``desired_state`` for it what must exist before anybody has made an object. Hooks get it if their plugin says
    ``cluster_object = True``.
    """


CLUSTER_KEY = Key("cluster", "", "cluster")
"""Also of what concerns no other object: rows and addresses that are nobody's, failures that concern all."""


def cluster() -> Cluster:
    return Cluster(metadata=Metadata(name=CLUSTER_KEY.name, uid=CLUSTER_KEY.name))
