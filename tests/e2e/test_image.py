"""What only the product's image can show: it has a Python and libraries of its own."""

from __future__ import annotations

import json

from tests.e2e.cluster import SYSTEM, Cluster

LOAD_WITHOUT_EACH = """
import json, traceback
from pathlib import Path
from ovnloom.core import config
from ovnloom.core.plugin_host import loading, plugins

settings, broken = config.load(Path("/etc/ovnloom/ovnloom.yaml")), {}
enabled = loading.load(plugins.CONTROLLER, settings).plugins
for left_out in enabled:
    gone = {left_out.name}
    gone.update(plugin.name for plugin in enabled if not gone.isdisjoint(plugin.requires))
    rest = tuple({name: section} for name, section in settings.sections().items() if name not in gone)
    try:
        loading.load(plugins.CONTROLLER, settings.model_copy(update={"plugins": rest}))
    except Exception:
        broken[left_out.name] = traceback.format_exc(limit=-1)
print(json.dumps(broken))
"""


def test_each_plugin_may_be_left_out(cluster: Cluster) -> None:
    said = cluster.kubectl("-n", SYSTEM, "exec", "deploy/kube-ovn-controller", "--", "/opt/ovnloom/bin/python", "-c", LOAD_WITHOUT_EACH)
    assert json.loads(said) == {}
