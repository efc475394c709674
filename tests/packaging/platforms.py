"""The values in ``deploy/platforms``, and the configuration that the chart makes of them."""

from __future__ import annotations

import yaml

from ovnloom.core.config import Config
from tests.packaging.chart import CHART, find, render


def configuration_of(platform: str) -> Config:
    values = yaml.safe_load((CHART.parent / "platforms" / f"{platform}.yaml").read_text())
    return Config.model_validate(yaml.safe_load(find(render(**values), "ConfigMap", "ovnloom-config")["data"]["ovnloom.yaml"]))
