"""Settings become sessions, and messages where they cannot."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from ipaddress import ip_network
from pathlib import Path
from typing import Any

import pytest

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import parse
from ovnloom.plugins.speaker.bird import BirdOptions, configuration, parse_line, parse_packet, parse_states
from ovnloom.plugins.speaker.commands import settings
from ovnloom.plugins.speaker.neighbors import (
    allowed_source,
    checked_password,
    hops_to,
    neighbors_of_node,
    node_networks,
    router_id,
    session,
)
from ovnloom.plugins.speaker.settings import SpeakerConfig

BASE = {"neighborAddress": "192.0.2.1, 192.0.2.2", "neighborAs": 65001, "clusterAs": 65000}


def read(**settings: Any) -> SpeakerConfig:
    return parse(SpeakerConfig, {**BASE, **settings}, where="plugins.speaker")


def test_values_of_kube_ovns_flags() -> None:
    config = read(holdtime="1m30s", gracefulRestartTime="90s", neighborIpv6Address="2001:db8::1")
    assert (config.holdtime, config.graceful_restart_time) == (90, 90)
    assert [str(address) for address in (*config.neighbor_address, *config.neighbor_ipv6_address)] == [
        "192.0.2.1",
        "192.0.2.2",
        "2001:db8::1",
    ]


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"neighborAddress": "2001:db8::1"}, "plugins.speaker.neighborAddress.0"),
        ({"holdtime": "2s"}, "plugins.speaker.holdtime: Input should be greater than or equal to 3"),
        ({"holdtime": "soon"}, "plugins.speaker.holdtime"),
        ({"holdTime": 90}, "did you mean holdtime?"),
        ({"clusterAs": 2**32}, "plugins.speaker.clusterAs"),
        ({"natGwMode": True, "nodeRouteEipMode": True}, "choose one"),
        ({"neighbors": [{"address": "192.0.2.9"}, {"address": "192.0.2.9"}]}, "192.0.2.9 is listed twice"),
        ({"authSecret": "../etc"}, "plugins.speaker.authSecret"),
    ],
)
def test_what_is_wrong_is_named(settings: dict[str, Any], words: str) -> None:
    with pytest.raises(ConfigError) as refused:
        read(**settings)
    assert words in str(refused.value)


def test_a_speaker_without_settings_names_all_it_lacks() -> None:
    assert [problem.split(":")[0] for problem in SpeakerConfig().missing_settings()] == [
        "plugins.speaker.neighborAddress",
        "plugins.speaker.clusterAs",
    ]
    assert read().missing_settings() == []


def test_the_program_needs_no_pydantic() -> None:
    """It would take 10 MB on every node."""
    code = "import sys, ovnloom.plugins.speaker.commands; print('pydantic' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout == "False\n"


def test_the_command_takes_its_configuration_by_flag(tmp_path: Path) -> None:
    """It gets as far as the API server, which is nowhere; without neighbours it would not."""
    (tmp_path / "ovnloom.yaml").write_text(json.dumps({"plugins": ["vpc", "subnet", {"speaker": BASE}]}))
    flags = ["--config", str(tmp_path / "ovnloom.yaml"), "--node=n1", "--port=0", f"--kubeconfig={tmp_path}/none"]
    run = subprocess.run([sys.executable, "-m", "ovnloom.cli.main", "speaker", *flags], capture_output=True, text=True, check=False)
    assert run.returncode == os.EX_CONFIG and run.stderr.startswith(f"ovnloom: kubeconfig {tmp_path}/none"), run.stderr


def test_settings_are_the_same_without_it() -> None:
    config = read(
        neighbors=[{"address": "2001:db8::9", "as": 65009, "nodeSelector": {"rack": "a"}}], nodeIps="192.0.2.9", routerId="1.2.3.4"
    )
    options, routes = BirdOptions("192.0.2.7", 179), {4: ["10.16.0.0/16"], 6: []}
    one, other = (configuration(c, options, found(c, rack="a").values(), routes) for c in (config, settings(config.to_json())))
    assert one == other and "neighbor 2001:db8::9 as 65009;" in one


def found(config: SpeakerConfig, **labels: str) -> dict[str, Any]:
    own = ("192.0.2.7", "2001:db8::7")
    return {
        one.address: session(config, one, own, lambda key: f"secret of {key}", lambda _, allowed: next(iter(allowed)))
        for one in neighbors_of_node(config, labels)
    }


def test_neighbors_by_label() -> None:
    racks = [{"address": "198.51.100.1", "as": 65011, "nodeSelector": {"rack": "a"}}, {"address": "192.0.2.1", "as": 65012}]
    config = read(neighbors=racks)
    assert {address: one.as_number for address, one in found(config).items()} == {"192.0.2.1": 65012, "192.0.2.2": 65001}
    assert found(config, rack="a")["198.51.100.1"].as_number == 65011


@pytest.mark.parametrize(
    ("address", "words"),
    [
        ("fe80::1", "which interface is this link-local address on? Write it behind, as in fe80::1%eth0"),
        ("fe80::1%eth0@if7", "an interface here has at most 15 letters"),
        ("::", "give the address of a router"),
        ("0.0.0.0", "give the address of a router"),
        ("ff02::1", "give the address of a router"),
        ("::ffff:192.0.2.1", "give the address of a router"),
    ],
)
def test_an_address_that_no_router_has(address: str, words: str) -> None:
    """The configuration is valid: kube-ovn-controller reads it, too."""
    with pytest.raises(ConfigError) as refused:
        found(read(neighbors=[{"address": address}]))
    assert words in str(refused.value)


@pytest.mark.parametrize(
    ("settings", "address", "hops"),
    [
        ({}, "192.0.2.1", 0),
        ({}, "198.51.100.1", 0),  # BIRD says that it is on no network of the node
        ({"ebgpMultihop": 2}, "192.0.2.1", 0),
        ({"ebgpMultihop": 2}, "198.51.100.1", 2),
        ({"neighborAs": 65000}, "192.0.2.1", 0),
        ({"neighborAs": 65000}, "198.51.100.1", 64),
        ({"neighborAs": 65000, "ebgpMultihop": 3}, "198.51.100.1", 3),
        ({"neighborAs": 65000, "ebgpMultihop": 3}, "fe80::1%eth0", 0),
    ],
)
def test_how_far_away_a_neighbor_may_be(settings: dict[str, Any], address: str, hops: int) -> None:
    config = read(neighbors=[{"address": address}], **settings)
    assert hops_to(config, found(config)[address], lambda: [ip_network("192.0.2.0/24")]) == hops


def test_the_networks_of_this_machine() -> None:
    assert ip_network("127.0.0.0/8") in node_networks()


def test_a_link_local_neighbor_knows_the_node_by_its_link_local_address() -> None:
    one = found(read(neighborIpv6Address="fe80::1%eth0", allowedSourceIpv6Addresses="2001:db8::7"))["fe80::1%eth0"]
    assert (one.source, one.next_hops) == ("", {6: "2001:db8::7"})


def test_families_and_next_hops() -> None:
    to_json = found(read(neighborIpv6Address="2001:db8::1"))
    assert (to_json["192.0.2.1"].families, to_json["2001:db8::1"].families) == ((4,), (6,))
    both = found(read(neighborIpv6Address="2001:db8::1", extendedNexthop=True))
    assert {one.families for one in both.values()} == {(4, 6)}
    assert both["192.0.2.1"].next_hops == {6: "2001:db8::7"} and not both["2001:db8::1"].next_hops
    assert found(read(nodeIps="203.0.113.7"))["192.0.2.1"].next_hops == {4: "203.0.113.7"}
    assert found(read(allowedSourceAddresses="192.0.2.7"))["192.0.2.1"].source == "192.0.2.7"


def test_allowed_source() -> None:
    assert allowed_source("127.0.0.1", ["192.0.2.7", "127.0.0.1"]) == "127.0.0.1"
    with pytest.raises(ConfigError, match=r"none of the allowed source addresses 192\.0\.2\.7 for 127\.0\.0\.1"):
        allowed_source("127.0.0.1", ["192.0.2.7"])


@pytest.mark.parametrize("password", ["", "\n", 'a"; }', "two\nlines", "x" * 81])
def test_bad_passwords_are_not_repeated(password: str) -> None:
    with pytest.raises(ConfigError) as refused:
        checked_password("key", password)
    assert "key" in str(refused.value) and (not password.strip() or password not in str(refused.value))


def test_secrets_are_in_no_log() -> None:
    assert "secret of" not in repr(found(read(authSecret="bgp")))


def test_router_id() -> None:
    assert router_id(read(), ("2001:db8::7", "192.0.2.7"), "n") == "192.0.2.7"
    assert router_id(read(routerId="1.2.3.4"), ("192.0.2.7",), "n") == "1.2.3.4"
    one, other = (router_id(read(), ("2001:db8::7",), name) for name in ("n1", "n2"))
    assert one != other and one == router_id(read(), (), "n1")


def test_a_password_cannot_leave_its_place() -> None:
    text = configuration(
        read(authSecret="bgp"), BirdOptions("192.0.2.7", 179), found(read(authSecret="bgp")).values(), {4: ["10.16.0.0/16"], 6: []}
    )
    assert 'password "secret of auth-password"; authentication md5;' in text
    assert "route 10.16.0.0/16 unreachable;" in text


def test_lines_of_the_log() -> None:
    neighbors = ("192.0.2.1", "2001:db8::1")
    heard = parse_line("2026-01-01 00:00:00.000 <TRACE> 2001:db8::1: Got KEEPALIVE", neighbors)
    assert heard == ("TRACE", "2001:db8::1", "Got KEEPALIVE") and parse_packet(heard.text) == ("received", "keepalive")
    assert parse_line("Segmentation fault", neighbors).level == "WARN"
    assert parse_packet("Sending ROUTE-REFRESH") == ("sent", "refresh") and parse_packet("Got END-OF-RIB") is None


def test_states() -> None:
    answer = """
Name       Proto      Table      State  Since         Info
192.0.2.1  BGP        ---        start  18:09:46.021  Passive
  BGP state:          Passive
2001:db8::1 BGP       ---        up     18:09:57.039  Established
  BGP state:          Established
  Channel ipv4
    Route change stats:     received   rejected   filtered    ignored   accepted
      Import updates:              7          0          7          0          0
      Export updates:              5          1          0        ---          4
      Export withdraws:            2        ---        ---        ---          2
  Channel ipv6
      Export updates:              1          0          0        ---          1"""
    heard = parse_states(answer.splitlines())
    assert (heard["192.0.2.1"].session, heard["2001:db8::1"].session) == ("Active", "Established")
    assert heard["2001:db8::1"].routes == {("received", "update"): 7, ("sent", "update"): 5, ("sent", "withdraw_prefix"): 2}
