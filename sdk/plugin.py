"""The base of every plugin."""

from ovnloom.core.plugin_host import plugins


class Plugin(plugins.Plugin):
    """Base of every plugin. Implement the hooks that you need, each with ``@hookimpl``, and name only the parameters that you use.

    | attribute | meaning |
    |---|---|
    | ``requires`` | names of plugins that must be enabled, and listed before this one: ``("subnet",)`` |
    | ``config_class`` | its section of the configuration file: a subclass of ``Settings``. ``self.config`` has the values |
    | ``self.cluster`` | what the whole cluster shares, as ``ClusterConfig`` |
    | ``critical`` | ``True``: an object for which this plugin fails is not published. A pod does not start without its rules |
    | ``cluster_object`` | ``True``: the hooks are called for the ``Cluster``, too |
    | ``only_annotated`` | ``{PODS: ["example.com/rate"]}``: hooks but ``explain`` are called only for Pods with one of these annotations |
    | ``supported_fields`` | fields and annotations that this plugin supports: ``"Subnet.spec.private"``, ``"Pod.<annotation>"`` |
    | ``if_unsupported`` | what happens to an object with a field that no enabled plugin supports, see ``FieldRule`` |
    | ``name`` | not needed: the name of the entry point counts |
    """

    cluster_object = False


__all__ = ["Plugin"]
