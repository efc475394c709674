"""Which failed tests ``./loom test`` tries again, and what it records of the full tier."""

from __future__ import annotations

import io
from pathlib import Path

import pytest
from rich.console import Console

from ovnloom.sandbox import parts, results
from ovnloom.sandbox.command import run as run_command
from ovnloom.sandbox.paths import CHECKOUT, Cache, default_cache
from ovnloom.sandbox.phases import Run
from ovnloom.sandbox.plan import Options, make_plan
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.ready import TooLate
from tests.second_try import may_try_again

FAILS_AT_FIRST = """
from pathlib import Path
import pytest

@pytest.mark.{mark}
def test_late():
    seen = Path(__file__).with_suffix(".seen")
    before = seen.exists()
    seen.touch()
    assert before, "the first failure"
"""


def new_run() -> tuple[Run, io.StringIO]:
    output = io.StringIO()
    plan = make_plan(default_cache(), "checks", Options())
    return Run(plan, Board(Console(file=output, soft_wrap=True)), {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}), output


@pytest.mark.parametrize(
    ("marks", "error", "again"),
    [
        (set(), AssertionError(), False),
        (set(), TooLate(), False),
        ({"ovn"}, AssertionError(), True),
        ({"ovn", "node"}, AssertionError(), False),
        ({"e2e"}, AssertionError(), False),
        ({"e2e"}, TooLate(), True),
    ],
)
def test_only_a_busy_machine_is_an_excuse(marks: set[str], error: Exception, again: bool) -> None:
    assert may_try_again(marks, error) == again


@pytest.mark.parametrize(("mark", "passes"), [("kube", True), ("node", False)])
def test_a_second_try_is_printed_with_the_first_failure(tmp_path: Path, mark: str, passes: bool) -> None:
    file = tmp_path / "test_some.py"
    file.write_text(FAILS_AT_FIRST.format(mark=mark))
    run, output = new_run()
    run.tests("some tests", str(file))
    run.summarize()
    assert run.passed == passes
    assert ("test_late failed first with:\n    AssertionError: the first failure" in output.getvalue()) == passes


def test_a_failure_is_printed_before_the_summary(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "test_some.py"
    file.write_text(FAILS_AT_FIRST.format(mark="node"))
    run, _ = new_run()
    run.tests("some tests", str(file))
    progress, _, _ = capfd.readouterr().out.partition("= FAILURES =")
    assert "AssertionError: the first failure" in progress


def test_a_part_is_missing_until_it_has_passed_on_this_commit(tmp_path: Path) -> None:
    cache, (passed, _), (failed, _) = Cache(tmp_path), new_run(), new_run()
    passed.phase("tests", lambda: True)
    failed.phase("tests", lambda: False)
    results.record(cache, "old", "before", passed)
    results.record(cache, "good", "now", passed)
    results.record(cache, "bad", "now", passed)
    results.record(cache, "bad", "now", failed)
    assert results.missing(cache, ["old", "good", "bad", "new"], "now") == ["old", "bad", "new"]


def test_a_changed_checkout_has_no_commit(tmp_path: Path) -> None:
    assert results.clean_commit(tmp_path) == ""
    run_command(["git", "init"], cwd=tmp_path)
    run_command(["git", "-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "--allow-empty", "-m", "first"], cwd=tmp_path)
    assert len(results.clean_commit(tmp_path)) == 40
    (tmp_path / "new.py").touch()
    assert results.clean_commit(tmp_path) == ""


def test_each_file_of_tests_is_in_a_part() -> None:
    def is_below(file: Path, paths: tuple[str, ...]) -> bool:
        return any(file.is_relative_to(CHECKOUT / path) for path in paths)

    for file in CHECKOUT.glob("tests/**/test_*.py"):
        assert any(is_below(file, part.paths) and not is_below(file, part.without) for part in parts.PARTS), file
    for part in parts.PARTS:
        assert all((CHECKOUT / path).exists() for path in (*part.paths, *part.without)), part.name
