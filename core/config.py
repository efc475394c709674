"""The one configuration file: YAML into frozen models. Everything that is wrong is reported at once.

cluster:
  nodeSwitch: join
plugins:            # enabled means loaded, in this order
  - vpc
  - subnet: {cidr: 10.16.0.0/16}
  - node
"""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Literal, TypeVar

from pydantic import BaseModel, ConfigDict, Field, ValidationError
from pydantic.alias_generators import to_camel

from ovnloom.core.base.documents import BadDocument, documents, read
from ovnloom.core.base.errors import ConfigError


class Settings(BaseModel):
    """Base of a plugin's section in the configuration file. Keys are in camelCase there. It is a model of pydantic, so limits are written
    as ``port: int = Field(80, ge=1, le=65535)``.

    ```python
    from ovnloom.sdk import Plugin, Settings


    class RateLimitConfig(Settings):
        most_mbit: int = 1000


    class RateLimit(Plugin):
        config_class = RateLimitConfig  # in the file: - rate-limit: {mostMbit: 100}
    ```

    ``self.config.most_mbit`` is the value in the plugin. A wrong type or an unknown key is refused when a process starts.
    """

    model_config = ConfigDict(frozen=True, extra="forbid", alias_generator=to_camel, populate_by_name=True)


class ClusterConfig(Settings):
    """What the whole cluster shares: the section ``cluster`` of the [configuration file](configuration.md#cluster)."""

    router: str = "ovn-cluster"
    default_subnet: str = "ovn-default"
    node_switch: str = "join"
    external_subnet: str = "external"
    namespace: str = "kube-system"
    service_cidr: str = "10.96.0.0/12"
    tunnel_type: Literal["geneve", "vxlan"] = "geneve"
    tenants: Literal["", "strict", "trusting"] = ""
    non_primary_cni: bool = False
    migrated_node_label: str = Field(default="", pattern=r"^(([a-z0-9.-]+/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$")

    def is_migrated(self, node_labels: Mapping[str, str]) -> bool:
        """Whether new Pods on a node get their network from ovnloom, and not from the CNI plugin that it replaces."""
        return not self.migrated_node_label or self.migrated_node_label in node_labels


class Config(Settings):
    cluster: ClusterConfig = ClusterConfig()
    plugins: tuple[str | dict[str, dict[str, Any] | None], ...] = (
        *("vpc", "subnet", "node", "service", "acl"),
        *("qos", "mirror", "ippool", "vip", "dhcp", "gateway", "underlay", "nat", "vpcnode", "loadbalancer", "vpcdns"),
        *("natgateway", "egressgateway"),
    )
    trace_hooks: tuple[str, ...] = ()

    def sections(self) -> dict[str, dict[str, Any]]:
        """Plugin name -> its section, in order. Raises ``ConfigError`` for a plugin named twice."""
        by_name: dict[str, dict[str, Any]] = {}
        problems = []
        for entry in self.plugins:
            for name, section in ({entry: None} if isinstance(entry, str) else entry).items():
                if name in by_name:
                    problems.append(f"plugins: {name} is listed twice; keep one")
                by_name[name] = section or {}
        if problems:
            raise ConfigError(problems)
        return by_name


def load(path: Path | None) -> Config:
    """The configuration in *path*, or the defaults. Raises ``ConfigError``."""
    if path is None:
        return Config()
    try:
        contents = [document for document in documents(read(path)) if document is not None]
    except BadDocument as error:
        raise ConfigError([error.about(path)]) from error
    if len(contents) > 1:
        raise ConfigError([f"{path}: holds {len(contents)} documents; the configuration is one: take out what is behind the first '---'"])
    document = contents[0] if contents else {}
    if not isinstance(document, dict):
        raise ConfigError([f"{path}: the top level must be a mapping with the keys {', '.join(_keys(Config))}"])
    return parse(Config, document, where="")


S = TypeVar("S", bound=Settings)


def parse(model: type[S], document: Mapping[str, Any], *, where: str) -> S:
    """*document* as *model*. Raises ``ConfigError`` with a message for each problem; an unknown key is given its nearest."""
    try:
        return model.model_validate(document)
    except ValidationError as error:
        raise ConfigError([_message(model, where, dict(item)) for item in error.errors(include_url=False)]) from None


def _message(model: type[BaseModel], where: str, item: Mapping[str, Any]) -> str:
    location = [str(part) for part in item["loc"]]
    path = ".".join([where, *location] if where else location)
    if item["type"] != "extra_forbidden":
        return f"{path}: {item['msg']}, not {str(item.get('input'))[:80]!r}"
    parent = model
    for part in location[:-1]:
        kind = next((f.annotation for n, f in parent.model_fields.items() if part in (n, to_camel(n))), None)
        if isinstance(kind, type) and issubclass(kind, BaseModel):
            parent = kind
    return f"{path}: unknown key; {nearest(location[-1], _keys(parent))}"


def _keys(model: type[BaseModel]) -> list[str]:
    return [to_camel(name) for name in model.model_fields]


def nearest(word: str, valid: Iterable[str]) -> str:
    """``did you mean x?``, or the list of what is valid."""
    valid = sorted(valid)
    close = difflib.get_close_matches(word, valid, n=1)
    return f"did you mean {close[0]}?" if close else f"valid are: {', '.join(valid) or 'none'}"
