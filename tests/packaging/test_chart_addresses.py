"""The chart's arithmetic on addresses agrees with the product's own."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml
from hypothesis import HealthCheck, given
from hypothesis import strategies as st

from ovnloom.core.base import net
from tests.generated import examples
from tests.packaging.chart import CHART, helm

ASK = """
kind: Answers
answers:
{{- range .Values.spelled }}
- {{ list (include "ovnloom.address" .) (include "ovnloom.bits" .) (include "ovnloom.block" .) | toJson }}
{{- end }}
"""


@pytest.fixture(scope="module")
def chart(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """One that has nothing but these templates."""
    folder = tmp_path_factory.mktemp("chart")
    (folder / "templates").mkdir()
    (folder / "Chart.yaml").write_text("{apiVersion: v2, name: addresses, version: 0.1.0}")
    (folder / "templates/ask.yaml").write_text(ASK)
    shutil.copy(CHART / "templates/_addresses.tpl", folder / "templates")
    return folder


def answers(chart: Path, spelled: list[str]) -> list[list[str]]:
    values = json.dumps({"spelled": spelled})
    done = subprocess.run([helm(), "template", "x", str(chart), "-f", "-"], input=values, capture_output=True, text=True, check=True)
    return list(yaml.safe_load(done.stdout)["answers"])


def expected(spelled: str) -> list[str]:
    """What ``ovnloom.core.base.net`` says: the address as it is usually written, its bits, and those of a block."""
    if "/" in spelled:
        try:
            block = net.network(spelled)
        except ValueError:
            return ["", "", ""]
        return ["", "", f"{block.version}:{block.first:0{net.BITS[block.version]}b}"[: block.prefix + 2]]
    if not net.is_address(spelled):
        return ["", "", ""]
    address = net.address(spelled)
    return [str(address), f"{address.value:0{net.BITS[address.version]}b}", ""]


group = st.integers(0, 0xFFFF).map("{:x}".format) | st.sampled_from(["0", "0", "00", "0000", "0A", "00ff", "12345", "g", ""])
groups = st.lists(group, max_size=9).map(":".join)
octets = st.lists(st.integers(0, 300).map(str) | st.just("01"), min_size=3, max_size=5).map(".".join)
addresses = st.builds("{}::{}".format, groups, groups) | groups | octets
prefix = st.integers(0, 130).map("/{}".format) | st.sampled_from(["", "", "/", "/08", "/-1", "/8/8"])


@examples(3, full=10, suppress_health_check=list(HealthCheck))
@given(st.lists(st.builds("{}{}".format, addresses, prefix), min_size=100, max_size=100))
def test_any_spelling(chart: Path, spelled: list[str]) -> None:
    """Apart from IPv4-mapped addresses, which nobody gives to a node."""
    spelled = [text for text in spelled if "." not in expected(text)[0] or ":" not in text]
    assert dict(zip(spelled, answers(chart, spelled), strict=True)) == {text: expected(text) for text in spelled}


def test_brackets_and_blanks(chart: Path) -> None:
    spelled = ["[FD00:0:0::01]", " 10.0.0.1 ", "::ffff:10.0.0.1/104"]
    assert [answer[0] for answer in answers(chart, spelled)] == ["fd00::1", "10.0.0.1", ""]
    assert answers(chart, spelled)[2][2] == expected(spelled[2])[2]
