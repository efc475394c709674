"""The package and the chart have one version. The chart's ``appVersion`` is the tag of the image that it installs."""

import tomllib

import yaml

from ovnloom.sandbox.paths import CHECKOUT


def test_the_chart_has_the_version_of_the_package() -> None:
    project = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["project"]
    chart = yaml.safe_load((CHECKOUT / "deploy/chart/Chart.yaml").read_text())
    assert chart["version"] == project["version"]
    assert chart["appVersion"] == project["version"]
