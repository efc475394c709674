"""Registers the enabled plugins (pluggy), and calls their hooks, each in isolation."""

from __future__ import annotations

import collections
import inspect
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from itertools import islice
from types import GeneratorType, MappingProxyType, NoneType
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple, cast

import pluggy
import structlog

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.base.limits import MAX_CONTRIBUTIONS, MAX_MESSAGES
from ovnloom.core.base.renamed import older_name
from ovnloom.core.config import ClusterConfig, Settings
from ovnloom.core.hooks import OLDER_NAMES, PROJECT, AgentHooks, ControllerHooks
from ovnloom.core.kube.attachments import pod_in_network
from ovnloom.core.kube.cluster import Cluster
from ovnloom.core.kube.merged_kinds import as_struct, merge_kinds
from ovnloom.core.kube.names import DEFAULT_PROVIDER
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.core.ovn.schema import Table, contradictions, declare
from ovnloom.core.plugin_host.hook_checks import check_answer, signature_problems
from ovnloom.core.plugin_host.tracing import traced
from ovnloom.core.plugin_host.unsupported import FieldRules, UnsupportedFields
from ovnloom.core.reading.view import OwnStructs, View

if TYPE_CHECKING:
    from ovnloom.core.kube.kinds import Pod
    from ovnloom.core.ovn.columns import Schema

CONTROLLER, AGENT = "ovnloom.plugins", "ovnloom.agent"


_TAKEN_AS_THEY_ARE = (tuple, NoneType, Mapping)  # types of answers that are not converted to tuples; the frequent ones first


# The most answers that are taken from one plugin for one object. Of contributions it is one more than allowed, to
# see that there are too many.
_MAX_ANSWERS = {
    **dict.fromkeys(("validate", "admission_warnings", "validate_change", "validate_deletion"), MAX_MESSAGES),
    "desired_state": MAX_CONTRIBUTIONS + 1,
}


class NoSettings(Settings):
    """The settings of a plugin that has none."""


class Plugin:
    """Base of plugins. *requires* names plugins that must be enabled too, and listed before this one.

    *critical*: an object for which this plugin fails is not published. If another one fails, the object goes on without it; if it fails at
    ``validate``, also without those that require it. A plugin that chooses its addresses is never left out.

    *if_unsupported* lists fields (``spec.private``) and annotations (their keys) that authors may write on objects, and what happens to one
    that uses them: ``REFUSE``, ``IGNORE``, or ``SUPPORTED``. *supported_fields* are those that this plugin supports, whichever plugin lists
    them: ``Subnet.spec.private``, ``Pod.<key>``. ``all_supported_fields`` are those of all enabled plugins together. What remains is in
    ``unsupported``: the plugin that defines a kind refuses what ``unsupported.refused(obj)`` says.

    *only_annotated* are annotations by kind: the plugin is asked only about objects of that kind that have one of them. Only ``explain`` is
    called for all of them.

    *tables* declares tables of the northbound database that the plugin writes and ``core/ovn/schema.py`` does not know. When the plugin is
    disabled, rows in them stay.
    """

    name: str = ""
    requires: tuple[str, ...] = ()
    critical: bool = False
    config_class: type[Settings] = NoSettings
    if_unsupported: FieldRules = MappingProxyType({})
    supported_fields: tuple[str, ...] = ()
    all_supported_fields: frozenset[str] = frozenset()
    unsupported: UnsupportedFields = UnsupportedFields()
    only_annotated: Mapping[Kind[Any], Collection[str]] = MappingProxyType({})
    tables: Mapping[str, Table] = MappingProxyType({})
    serves: tuple[str, ...] = ()  # the older name of supported_fields
    served: frozenset[str] = frozenset()  # the older name of all_supported_fields
    cluster_object: bool = True  # hooks are called for the Cluster, too; of ``ovnloom.sdk.Plugin`` only if the plugin says so

    def __init__(self, config: Any, cluster: ClusterConfig) -> None:
        self.config, self.cluster = config, cluster


class HookResult(NamedTuple):
    """The *result* that a hook of one plugin returned, or the *error* that it raised."""

    plugin: Plugin
    result: Any = None
    error: Exception | None = None


class _Call(NamedTuple):
    plugin: Plugin
    function: Callable[..., Any]
    arguments: tuple[str, ...]


class _CallsForKind(NamedTuple):
    """The calls of one hook for objects of one kind. *always*: for every object. *all*: also those only for objects with one of *keys*."""

    always: list[_Call]
    all: list[_Call]
    keys: frozenset[str]
    annotated: Mapping[str, frozenset[str]]  # by plugin, the annotations in its ``only_annotated``

    def for_annotations(self, annotations: Mapping[str, str]) -> list[_Call]:
        if not self.keys or self.keys.isdisjoint(annotations):
            return self.always
        none = frozenset[str]()
        return [call for call in self.all if not (keys := self.annotated.get(call.plugin.name, none)) or not keys.isdisjoint(annotations)]


class _Registry(pluggy.PluginManager):
    """It looks for hooks once in each class, because that takes long."""

    _marked: ClassVar[dict[type, frozenset[str]]] = {}

    def parse_hookimpl_opts(self, plugin: object, name: str) -> pluggy.HookimplOpts | None:
        made_of = type(plugin)
        if made_of not in self._marked:
            mark = f"{PROJECT}_impl"
            self._marked[made_of] = frozenset(name for name in dir(made_of) if hasattr(inspect.getattr_static(made_of, name), mark))
        return super().parse_hookimpl_opts(plugin, name) if name in self._marked[made_of] or name in vars(plugin) else None

    def check_signatures(self, hooks: type) -> None:
        """Raises ``PluginValidationError`` for an unknown hook or parameter. pluggy's own messages do not name the right ones."""
        for name, caller in vars(self.hook).items():
            for impl in caller.get_hookimpls():
                if name not in vars(hooks) and impl.optionalhook:
                    continue
                if impl.wrapper or impl.hookwrapper:
                    problem = f"{name} cannot wrap the hooks of other plugins; use a plain @hookimpl, with tryfirst or trylast if needed"
                    raise pluggy.PluginValidationError(impl.plugin, f"{impl.plugin_name}: {problem}")
                if problem := "; ".join(signature_problems(hooks, name, impl.argnames)):
                    raise pluggy.PluginValidationError(impl.plugin, f"{impl.plugin_name}: {problem}")


class PluginSet:
    """The enabled plugins, in order. *installed* has the names of all installed ones, so that rows of disabled plugins can be told.

    ``kinds`` are those that the plugins read, each with the fields of all. Raises ``ConfigError`` if a plugin cannot name its kinds.
    """

    def __init__(self, plugins: Iterable[Plugin], hooks: type = ControllerHooks, installed: Iterable[str] = ()) -> None:
        self.plugins = tuple(plugins)
        self.enabled = frozenset(plugin.name for plugin in self.plugins)
        self.installed = self.enabled.union(installed)
        if problems := [problem for plugin in self.plugins for problem in requires_problems(plugin.name, plugin.requires)]:
            raise ConfigError(problems)
        self._each_table(declare)
        registry = _Registry(PROJECT)
        for plugin in self.plugins:
            registry.register(plugin, name=plugin.name)
        self._check_side(hooks)
        registry.check_signatures(hooks)
        registry.add_hookspecs(hooks)
        order = {id(plugin): index for index, plugin in enumerate(self.plugins)}
        self._calls: dict[str, list[_Call]] = {}
        implementations: dict[str, list[pluggy.HookImpl]] = collections.defaultdict(list)
        for hook in (name for name in vars(hooks) if not name.startswith("_")):
            implementations[OLDER_NAMES.get(hook, hook)] += getattr(registry.hook, hook).get_hookimpls()
        for hook, functions in implementations.items():
            functions.sort(key=lambda impl: (impl.trylast - impl.tryfirst, order[id(impl.plugin)]))
            self._calls[hook] = [_Call(cast("Plugin", impl.plugin), impl.function, tuple(impl.argnames)) for impl in functions]
        self._calls |= {older: self._calls[hook] for older, hook in OLDER_NAMES.items() if hook in self._calls}
        self.read_as(*self._read_kinds())
        kept = {kind.resource: kind for kind in self.kinds}
        supported = frozenset(name for plugin in self.plugins for name in (*plugin.supported_fields, *plugin.serves))
        policies = [{kept.get(kind.resource, kind): fields for kind, fields in plugin.if_unsupported.items()} for plugin in self.plugins]
        self.unsupported = UnsupportedFields(policies, supported, self.kinds)
        for plugin in self.plugins:
            plugin.all_supported_fields, plugin.served, plugin.unsupported = supported, supported, self.unsupported

    def read_as(self, kinds: Iterable[Kind[Any]], structs: Mapping[str, Mapping[str, type[Object]]]) -> None:
        """The caches hold objects as the structs of *kinds*. Plugins get them converted to their own *structs*:
        by plugin, then by resource.
        """
        self.kinds, self._structs = list(kinds), structs
        self._about: dict[tuple[str, type], _CallsForKind] = {}
        self._calls = {
            hook: [self._with_own_structs(call, structs.get(call.plugin.name, {})) for call in calls] for hook, calls in self._calls.items()
        }

    def with_dependents(self, name: str) -> frozenset[str]:
        """The plugin *name* and those that require it, directly or not."""
        names = {name}
        for plugin in self.plugins:  # each is listed after those that it requires
            if not names.isdisjoint(plugin.requires):
                names.add(plugin.name)
        return frozenset(names)

    def unmarked_hooks(self) -> list[str]:
        """A message for each method that is called as a hook and is none, because ``@hookimpl`` is missing."""
        hooks = sorted(hook for hook in self._calls if hook not in OLDER_NAMES)
        return [
            f"{plugin.name}: {hook} is never called: @hookimpl is missing before it"
            for plugin in self.plugins
            for hook in hooks
            if callable(method := getattr(plugin, hook, None)) and not hasattr(method, f"{PROJECT}_impl")
        ]

    def log_unmarked_hooks(self) -> None:
        for message in self.unmarked_hooks():
            structlog.get_logger().warning("plugin.hook_unmarked", reason=message)

    def trace_calls(self, names: Collection[str]) -> None:
        """Logs each hook call of the plugins *names*."""

        def logging(hook: str, call: _Call) -> _Call:
            return call._replace(function=traced(call.plugin.name, hook, call.function, _MAX_ANSWERS.get(hook)))

        self._about = {}
        self._calls = {
            hook: [logging(hook, call) if call.plugin.name in names else call for call in calls] for hook, calls in self._calls.items()
        }

    def leave_out(self, name: str) -> None:
        """No hook of the plugin *name* is called any more."""
        self._about = {}
        self._calls = {hook: [call for call in calls if call.plugin.name != name] for hook, calls in self._calls.items()}

    def _read_kinds(self) -> tuple[list[Kind[Any]], dict[str, dict[str, type[Object]]]]:
        named, structs, problems = list[Kind[Any]](), dict[str, dict[str, type[Object]]](), list[str]()
        last: list[Kind[Any]] = []
        for plugin, kinds, error in self.fan_out("resource_kinds") if "resource_kinds" in self._calls else ():
            if error:
                problems.append(f"plugins: {plugin.name}: resource_kinds failed: {type(error).__name__}: {error}")
            for kind in kinds or ():  # the order of rendering is up to the plugins that render a kind
                only_read = any(other.resource == kind.resource and not keys for other, keys in plugin.only_annotated.items())
                (last if only_read else named).append(kind)
            # A plugin may list a kind that it defines again, for a helper's struct. Its hooks get its own.
            structs[plugin.name] = {kind.resource: kind.struct for kind in sorted(kinds or (), key=lambda kind: bool(kind.crd))}
        if problems:
            raise ConfigError(problems)
        try:
            return merge_kinds([*named, *last]), structs
        except ValueError as error:
            raise ConfigError([f"plugins: {error}"]) from error

    def _check_side(self, hooks: type) -> None:
        """Raises ``PluginValidationError`` if a plugin of the controller has a hook of the nodes' side, or the
        reverse: it would never be called.
        """
        side, group = ("the controller's side", CONTROLLER) if hooks is AgentHooks else ("the nodes' side", AGENT)
        for hook in sorted((vars(ControllerHooks).keys() | vars(AgentHooks).keys()) - vars(hooks).keys()):
            for plugin in self.plugins:
                options = getattr(getattr(plugin, hook, None), f"{PROJECT}_impl", None)
                if options and not options["optionalhook"]:
                    raise pluggy.PluginValidationError(
                        plugin, f"{plugin.name}: {hook} is a hook of {side}: it belongs in a class that the entry point {group} names"
                    )

    def check_tables(self, server: Schema) -> None:
        """Raises ``ConfigError`` if the database at *server* does not have the tables of plugins as these declare them."""

        def check(name: str, table: Table) -> None:
            if message := "; ".join(contradictions(name, table, server)):
                raise ValueError(message)

        self._each_table(check)

    def _each_table(self, do: Callable[[str, Table], None]) -> None:
        problems = []
        for plugin in self.plugins:
            for name, table in plugin.tables.items():
                try:
                    do(name, table)
                except ValueError as error:
                    problems.append(f"plugins: {plugin.name}: {error}")
        if problems:
            raise ConfigError(problems)

    def fan_out(
        self,
        hook: str,
        *,
        refuse: Callable[[Plugin], Exception | None] | None = None,
        convert: Callable[[Any], Any] | None = None,
        read: Callable[[Any], Any] | None = None,
        needs: str = "",
        **arguments: Any,
    ) -> Iterator[HookResult]:
        """Calls *hook* of each plugin in order. An exception becomes the result of that plugin and does not affect the others.

        If *refuse* returns an error for a plugin, that is its result, and it is not called. *convert* changes each answer (older: *read*).
        *needs*: only implementations that take this argument are called.

        For an object (*obj*, *pod*) only plugins are called that read its kind and, with ``only_annotated``, one of its annotations.
        """
        convert = convert or read
        subject = arguments.get("obj") or arguments.get("pod")
        calls = self._calls_for_kind(hook, type(subject)).for_annotations(subject.metadata.annotations) if subject else self._calls[hook]
        for plugin, function, names in calls:
            if needs and needs not in names:
                continue
            if refuse and (refused := refuse(plugin)):
                yield HookResult(plugin, error=refused)
                continue
            try:
                answer = function(*map(arguments.__getitem__, names))
                if type(answer) is GeneratorType or (not isinstance(answer, _TAKEN_AS_THEY_ARE) and isinstance(answer, Iterable)):
                    if isinstance(answer, str):
                        raise TypeError(f"{hook} returned the text {answer[:60]!r}: yield it, or return a list of texts")
                    answer = tuple(islice(answer, _MAX_ANSWERS.get(hook)))  # runs a generator inside this try, and ends an endless one
                if answer:
                    check_answer(hook, answer)
                if convert and answer is not None:
                    answer = convert(answer)
            except Exception as error:
                yield HookResult(plugin, error=error)
            else:
                yield HookResult(plugin, answer)

    def asked(self, hook: str, struct: type) -> frozenset[str]:
        """The older ``called_for``: who may be asked about objects of this class."""
        return frozenset(call.plugin.name for call in self._calls_for_kind(hook, struct).all)

    def called_for(self, hook: str, obj: Object) -> frozenset[str]:
        """The names of the plugins whose *hook* is called for *obj*."""
        return frozenset(call.plugin.name for call in self._calls_for_kind(hook, type(obj)).for_annotations(obj.metadata.annotations))

    asked_of = older_name("asked_of", called_for)

    def _calls_for_kind(self, hook: str, struct: type) -> _CallsForKind:
        """The calls for objects of one class: of plugins that read the kind, or that name no kinds. The
        ``Cluster`` needs ``cluster_object``.
        """
        asked = self._about.get((hook, struct))
        if asked is None:
            about = next((kind.resource for kind in self.kinds if issubclass(kind.struct, struct)), "")
            calls = [(call, self._structs.get(call.plugin.name)) for call in self._calls[hook]]
            if about:
                calls_for_kind = [call for call, named in calls if not named or about in named]
            else:
                calls_for_kind = [call for call, _ in calls if struct is not Cluster or call.plugin.cluster_object]
            annotated = {
                call.plugin.name: frozenset(keys)
                for call in calls_for_kind
                for kind, keys in (call.plugin.only_annotated.items() if hook != "explain" else ())
                if kind.resource == about or issubclass(struct, kind.struct)
            }
            always = [call for call in calls_for_kind if call.plugin.name not in annotated]
            asked = self._about[hook, struct] = _CallsForKind(always, calls_for_kind, frozenset().union(*annotated.values()), annotated)
        return asked

    def _with_own_structs(self, call: _Call, named: Mapping[str, type[Object]]) -> _Call:
        """*call* for a plugin that names these structs by kind: objects are converted to them, also those
        that it reads through the view.
        """
        own = {kind: struct for kind in self.kinds if (struct := named.get(kind.resource)) and not issubclass(kind.struct, struct)}
        if not own:
            return call
        structs, kinds = {kind.struct: struct for kind, struct in own.items()}, {kind.resource for kind in own}

        def read(given: Any) -> Any:
            if isinstance(given, View):
                return OwnStructs(given, kinds)
            return as_struct(given, structs[type(given)]) if type(given) in structs else given

        return call._replace(function=lambda *arguments: call.function(*map(read, arguments)))

    def first(self, hook: str, **arguments: Any) -> HookResult | None:
        """The first result that is not ``None``, or an error."""
        return first_answer(self.fan_out(hook, **arguments))


def about_attachment(pod: Pod, provider: str) -> dict[str, Any]:
    """The arguments of ``fan_out`` about the attachment of *pod* to the network of *provider*. About further ones only plugins are asked
    that take *provider*: others know of the default network alone.
    """
    return {"pod": pod_in_network(pod, provider), "provider": provider, "needs": "" if provider == DEFAULT_PROVIDER else "provider"}


def first_answer(outcomes: Iterable[HookResult]) -> HookResult | None:
    return next((o for o in outcomes if o.error or o.result is not None), None)


def requires_problems(name: str, requires: Iterable[str]) -> list[str]:
    if requires and isinstance(requires, str):
        return [f'plugins: {name}: requires is a string, not a tuple; write requires = ("{requires}",)']
    return []
