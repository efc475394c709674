"""Kube-OVN's ConfigMaps ``ovn-vpc-nat-config`` and ``ovn-vpc-nat-gw-config``: what all gateways have in common. Each key has a default."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from ovnloom.sdk import CONFIG_MAPS, ConfigMap, Invalid, NotYet, View, Warn, shown

SETTINGS_MAP, ENABLE_MAP = "ovn-vpc-nat-config", "ovn-vpc-nat-gw-config"
ENABLED_KEY, SELECTOR_KEY, PREFIX_KEY = "enable-vpc-nat-gw", "nodeSelector", "natGwNamePrefix"
DEFAULT_PREFIX = "vpc-nat-gw"
_KEYS = {SETTINGS_MAP: (SELECTOR_KEY, PREFIX_KEY), ENABLE_MAP: (ENABLED_KEY,)}
_OUR_IMAGE = "gateways run the image of ovnloom"
_INEFFECTIVE_KEYS = {"image": _OUR_IMAGE, "bgpSpeakerImage": _OUR_IMAGE, "apiNadProvider": "a gateway's speaker needs no API server"}
_PREFIX = re.compile(r"[a-z0-9]([-a-z0-9]{0,28}[a-z0-9])?")
_WORD = r"[A-Za-z0-9](?:[-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
_LABEL_KEY = rf"(?:[a-z0-9][-a-z0-9.]{{0,252}}/)?{_WORD}"
_LABEL = re.compile(rf"""\s*({_LABEL_KEY})\s*:\s*(["']?)((?:{_WORD})?)\2\s*""")


class Config(NamedTuple):
    """*errors*: what is wrong with the ConfigMaps. The wrong keys have their defaults then."""

    enabled: bool
    prefix: str
    node_selector: Mapping[str, str]
    errors: tuple[str, ...]


def read(view: View, namespace: str) -> Config:
    config_maps = [config_map for name in _KEYS if (config_map := view.get(CONFIG_MAPS, name, namespace))]
    messages = tuple(NotYet(f"ConfigMap {one.metadata.name}: {error}") for one in config_maps for error in errors(one))
    values = {key: one.data.get(key, "").strip() for one in config_maps if not any(errors(one)) for key in _KEYS[one.metadata.name]}
    selector = labels_in(values.get(SELECTOR_KEY, "").splitlines())
    return Config(values.get(ENABLED_KEY, "").lower() != "false", values.get(PREFIX_KEY) or DEFAULT_PREFIX, selector, messages)


def labels_in(lines: Iterable[str]) -> dict[str, str]:
    """Parses lines of the form ``key: value``. Raises ``Invalid``."""
    labels = {}
    for line in filter(str.strip, lines):
        if not (label := _LABEL.fullmatch(line)):
            raise Invalid(f'{shown(line)} is not a label; write it like "kubernetes.io/os: linux"')
        labels[label[1]] = label[3]
    return labels


def errors(config_map: ConfigMap) -> Iterator[str]:
    values = {key: config_map.data.get(key, "").strip() for key in _KEYS[config_map.metadata.name]}
    if (enabled := values.get(ENABLED_KEY, "")).lower() not in ("", "true", "false"):
        yield f'data.{ENABLED_KEY}: {shown(enabled)} is neither "true" nor "false"'
    if (prefix := values.get(PREFIX_KEY)) and not _PREFIX.fullmatch(prefix):
        yield f"data.{PREFIX_KEY}: {shown(prefix)} cannot begin a name; write at most 30 lower-case letters, digits and '-'"
    try:
        labels_in(values.get(SELECTOR_KEY, "").splitlines())
    except Invalid as invalid:
        yield f"data.{SELECTOR_KEY}: {invalid}"


def warnings(config_map: ConfigMap) -> Iterator[Warn]:
    keys = _KEYS[config_map.metadata.name]
    for key in sorted(config_map.data.keys() - keys):
        yield Warn(f"data.{key[:60]}: has no effect; {_INEFFECTIVE_KEYS.get(key) or 'this ConfigMap has ' + ' and '.join(keys)}")
