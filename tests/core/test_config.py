"""Everything that is wrong in a configuration is said at once, with what would be right."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from stevedore import extension

from ovnloom.core import config
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.plugin_host import loading, plugins


def written(path: Path, text: str) -> Path:
    path.write_text(text)
    return path


def problems(path: Path, text: str) -> list[str]:
    with pytest.raises(ConfigError) as caught:
        loading.load(plugins.CONTROLLER, config.load(written(path / "ovnloom.yaml", text)))
    return caught.value.problems


def test_defaults_load_the_built_in_plugins_in_order() -> None:
    names = [p.name for p in loading.load(plugins.CONTROLLER, config.Config()).plugins]
    others = ["acl", "qos", "mirror", "ippool", "vip", "dhcp", "gateway", "underlay", "nat", "vpcnode", "loadbalancer", "vpcdns"]
    others += ["natgateway", "egressgateway"]
    assert names == ["vpc", "subnet", "node", "service", *others]


def test_an_unknown_key_names_the_nearest(tmp_path: Path) -> None:
    assert problems(tmp_path, "cluster: {nodeSwitsh: join}") == ["cluster.nodeSwitsh: unknown key; did you mean nodeSwitch?"]


def test_all_problems_at_once(tmp_path: Path) -> None:
    found = problems(tmp_path, "plugins: [subnet, vcp, node: {cidrr: 1.2.3.4/8}]")
    assert "plugins: vcp is not installed; did you mean vpc?" in found
    assert "plugins: subnet needs vpc; list vpc before it" in found
    assert "plugins.node.cidrr: unknown key; did you mean cidr?" in found
    assert len(found) == 3


def test_what_stevedore_remembers_does_not_count(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without a plugin the next full pass would delete its rows."""
    monkeypatch.setattr(extension._cache, "get_group_all", lambda group: [])
    monkeypatch.setitem(extension.ExtensionManager.ENTRY_POINT_CACHE, plugins.CONTROLLER, [])
    assert loading.load(plugins.CONTROLLER, config.Config()).enabled >= {"vpc", "subnet"}


def test_a_process_that_runs_for_months_loads_nothing_for_terminals() -> None:
    """structlog would, and it costs 5 MB."""
    loaded = "from ovnloom.cli import main; main._save_memory(); import ovnloom.core.process.controller"
    script = f"import sys; {loaded}; sys.exit('rich.console' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", script], check=False).returncode == 0


def test_listed_twice(tmp_path: Path) -> None:
    assert problems(tmp_path, "plugins: [vpc, vpc]") == ["plugins: vpc is listed twice; keep one"]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("{", "not YAML"),
        ("- a", "must be a mapping"),
        ("plugins: 7", "plugins"),
        ("cluster: {nodeSwitch: [x]}", "cluster.nodeSwitch"),
    ],
)
def test_broken_files(tmp_path: Path, text: str, words: str) -> None:
    assert any(words in problem for problem in problems(tmp_path, text))


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"nowhere\.yaml"):
        config.load(tmp_path / "nowhere.yaml")
