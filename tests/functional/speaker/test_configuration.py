"""BIRD refuses its whole configuration for one line that it does not like. So it reads here what becomes of all settings."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_network
from pathlib import Path
from types import UnionType
from typing import Any, get_args, get_origin

import pytest
from annotated_types import Ge, Le
from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st
from pydantic import IPvAnyAddress, IPvAnyNetwork
from pydantic.fields import FieldInfo

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Settings, parse
from ovnloom.plugins.speaker import bird, commands, sessions
from ovnloom.plugins.speaker.announcer import SpeakerLocation
from ovnloom.plugins.speaker.engine import refusal
from ovnloom.plugins.speaker.metrics import SessionHistory
from ovnloom.plugins.speaker.settings import SpeakerConfig
from tests.functional.speaker.routers import need_routers, root

pytestmark = pytest.mark.node

NEAR, FAR = "192.0.2.0/24", "198.51.100.1"
V4, V6 = ["192.0.2.1", "192.0.2.2", FAR], ["2001:db8::1", "2001:db8:9::1"]
LINK_LOCAL = ["fe80::1%eth0", "fe80::2%eth0.10", "fe80::3"]
SAMPLES: dict[object, list[Any]] = {
    "address": [*V4, *V6, *LINK_LOCAL],
    "neighbor_ipv6_address": [*V6, *LINK_LOCAL],
    bool: [False, True],
    IPv4Address: V4,
    IPv6Address: V6,
    IPvAnyAddress: V4 + V6,
    IPvAnyNetwork: ["10.50.0.0/16", "0.0.0.0/0", "198.51.100.7/32", "fd50::/16", "::/0"],
    dict[str, str]: [{}, {"rack": "a"}],
}
"""What a setting of a type may say, or one of a certain name. A new setting is tried by its type."""


def samples(name: str, annotation: Any, field: FieldInfo | None = None) -> st.SearchStrategy[Any]:
    if name in SAMPLES and get_origin(annotation) is not tuple:
        return st.sampled_from(SAMPLES[name])
    if annotation in SAMPLES:
        return st.sampled_from(SAMPLES[annotation])
    if annotation is str and field:
        return st.sampled_from([field.default, "bgp"])
    if annotation is int and field:
        lowest = next(limit.ge for limit in field.metadata if isinstance(limit, Ge))
        highest = next((limit.le for limit in field.metadata if isinstance(limit, Le)), field.default)
        return st.sampled_from([field.default or lowest + 1, lowest, lowest + 1, highest - 1, highest])
    if get_origin(annotation) is tuple:
        return st.lists(samples(name, get_args(annotation)[0]), max_size=2)
    if get_origin(annotation) is UnionType:
        return st.one_of(*(st.none() if one is type(None) else samples(name, one) for one in get_args(annotation)))
    if isinstance(annotation, type) and issubclass(annotation, Settings):
        return whole(annotation)
    raise LookupError(f"{name}: say in SAMPLES what a setting of the type {annotation} may be")


def whole(model: type[Settings]) -> st.SearchStrategy[dict[str, Any]]:
    """A section of the configuration file, as somebody may write it."""
    return st.fixed_dictionaries(
        {field.alias or name: samples(name, field.annotation, field) for name, field in model.model_fields.items()}
    )


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The product's BIRD, where programs are searched for."""
    need_routers()
    folder, product = tmp_path_factory.mktemp("bin"), root("product")
    loader = f"{product}/lib64/ld-linux-x86-64.so.2 --library-path {product}/usr/lib/x86_64-linux-gnu"
    (folder / "bird").write_text(f'#!/bin/sh\nexec {loader} {product}/usr/sbin/bird "$@"\n')
    (folder / "bird").chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(folder), prepend=":")
        patch.setattr(sessions, "node_networks", lambda within: [ip_network(NEAR), ip_network("2001:db8::/64")])
        patch.setattr(sessions, "allowed_source", lambda neighbor, allowed: allowed[0])
        patch.setattr(sessions, "refusal", lambda *_: "")  # the whole is tried once, and nobody left out
        for key in ("bgp", "auth-password"):
            (folder / key).write_text("a\\b #;{}'é")
        yield folder


def configuration(config: SpeakerConfig, folder: Path) -> str:
    """What the speaker would write. Raises ``ConfigError`` if it would not start."""
    if missing := config.missing_settings():
        raise ConfigError(missing)
    own = ("192.0.2.11", "2001:db8::11")
    options = commands.Options(SpeakerLocation("n1"), own, folder, folder, source=lambda address: own[":" in address])
    bird_options = bird.BirdOptions("192.0.2.11", 179)
    made = sessions.Sessions(commands.settings(config.to_json()), options, bird_options, SessionHistory(), lambda: None)

    async def chosen() -> None:
        made.choose({"rack": "a"})
        made.stop()

    asyncio.run(chosen())
    routes = {4: ["10.16.0.7/32", "203.0.113.7/32 via 10.5.204.2"], 6: ["fd00:10:16::/112", "fd00:66::/64 via fd00:204::2"]}
    return bird.configuration(config, bird_options, made.current(), routes)


@settings(max_examples=150, derandomize=True, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.filter_too_much])
@given(said=whole(SpeakerConfig))
def test_bird_takes_whatever_the_plugin_takes(program: Path, said: dict[str, Any]) -> None:
    try:
        text = configuration(parse(SpeakerConfig, said, where="plugins.speaker"), program)
    except ConfigError:
        assume(False)  # its author is told what is wrong
    assert not refusal(text, program), text
