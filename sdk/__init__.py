"""Everything that a plugin imports: ``from ovnloom.sdk import PODS, Plugin, Row, hookimpl``.

Values for the nodes' side are in ``ovnloom.sdk.node``, a cluster for tests is in ``ovnloom.sdk.testing``. [hooks.md](hooks.md) has the
hooks, with an example for each, and [plugins.md](plugins.md) leads from an empty folder to a plugin in a cluster.
This page has the names that most plugins need; [sdk-advanced.md](sdk-advanced.md) has the rest.

| word | meaning |
|---|---|
| plugin | a class with hooks, in a Python package; the configuration file enables it by name |
| hook | a method that core calls: ``desired_state`` |
| core | the part of ovnloom that calls the hooks, compares and writes. It has no features |
| controller | ``kube-ovn-controller``: writes the northbound database and Kubernetes. One replica leads |
| agent | ``kube-ovn-cni``: one on each node; makes links, routes, rules and the pods' interfaces |
| object | an object of Kubernetes that plugins read: a Pod, a Subnet, one of your own kind |
| author | whoever wrote an object. Messages and Events are for them |
| desired state | what plugins return: what should exist because an object exists |
| row | a row in a table of OVN's northbound database |
| natural key | what tells a row from the others of its table: the name of a switch |
| parent | the row that another row lives in: a switch has its QoS rules |
| view | what a hook reads other objects with. Core repeats the hook when they change |
| good state | what was made of an object when it last had no errors. It stays while the object is invalid |
| attachment | one network that a Pod asks for: nearly always the default one alone. Each has its port, lease and annotations |
| interface | the device of an attachment in the Pod's network namespace: ``eth0``, ``net1`` |
| NIC | a physical network adapter of a node |
| lease | the addresses that a port has |
| IP object | the record of a lease in Kubernetes |
| worker | a coroutine of a plugin that may wait and ask servers |
"""

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ovnloom.sdk.controller import *  # noqa: F403
else:

    def __getattr__(name: str) -> Any:  # a program that needs little of it has little in memory
        if name[:1].islower() and find_spec(f"{__name__}.{name}"):
            return import_module(f"{__name__}.{name}")
        return getattr(import_module("ovnloom.sdk.controller"), name)

    def __dir__() -> list[str]:
        return [*globals(), *import_module("ovnloom.sdk.controller").__all__]
