"""Alerts fire when they should, and not in a healthy cluster; dashboards can be read."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path

import yaml

from tests.conventions import repository
from tests.monitoring.programs import program
from tests.thorough import on_demand

MONITORING = repository.ROOT / "deploy/chart/monitoring"


@on_demand  # promtool takes minutes to build
def test_alerts(tmp_path: Path) -> None:
    promtool = program("promtool")
    shutil.copy(MONITORING / "rules.yaml", tmp_path)
    shutil.copy(Path(__file__).with_name("rules_test.yaml"), tmp_path)
    for words in (["check", "rules", "rules.yaml"], ["test", "rules", "rules_test.yaml"]):
        done = subprocess.run([promtool, *words], cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr


def test_each_alert_is_tested_and_says_what_to_do() -> None:
    tested = Path(__file__).with_name("rules_test.yaml").read_text()
    for group in yaml.safe_load((MONITORING / "rules.yaml").read_text())["groups"]:
        for rule in group["rules"]:
            assert rule["alert"] in tested and rule["labels"]["severity"] in ("critical", "warning")
            assert rule["annotations"].keys() == {"summary", "description"}


def test_the_manual_lists_each_alert() -> None:
    rules = [rule for group in yaml.safe_load((MONITORING / "rules.yaml").read_text())["groups"] for rule in group["rules"]]
    section = repository.sections(repository.text("docs/metrics.md"))["Alerts and dashboards"]
    listed = [(repository.code(row[0]), *row[1:3]) for row in repository.table(section.partition("| dashboard |")[0])[1:]]
    assert listed == [(rule["alert"], rule["labels"]["severity"], rule.get("for", "0s")) for rule in rules]


def test_dashboards_fit() -> None:
    boards = [json.loads(path.read_text()) for path in sorted((MONITORING / "dashboards").glob("*.json"))]
    assert len({board["uid"] for board in boards}) == len(boards) == 4
    for board in boards:
        taken = set()
        for panel in board["panels"]:
            place = panel["gridPos"]
            cells = {(place["x"] + x, place["y"] + y) for x in range(place["w"]) for y in range(place["h"])}
            assert not taken & cells and max(x for x, _ in cells) < 24, f"{board['title']}: {panel['title']} lies over another panel"
            taken |= cells


def test_the_manual_scrapes_only_the_port_of_the_service() -> None:
    """Prometheus makes a target of each other port of the Pods, too. That of the controller's webhook would always be down."""
    [block] = [text for text in repository.blocks(repository.text("docs/metrics.md"), "yaml") if "scrape_configs" in text]
    [job] = yaml.safe_load(block)["scrape_configs"]
    kept = {step["source_labels"][0]: step["regex"] for step in job["relabel_configs"] if step.get("action") == "keep"}
    port = kept["__meta_kubernetes_endpoint_port_name"]
    assert f"- {{name: {port}, port: " in repository.text("deploy/chart/templates/_monitoring.tpl")
