from __future__ import annotations

from collections.abc import Iterator

import pytest
import yaml

from tests.chaos.process import Zygote, zygote
from tests.functional.apiserver import ApiServer, running
from tests.functional.ovn_server import programs
from tests.functional.plan.rig import Rig


@pytest.fixture(scope="package")
def commands(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Zygote]:
    with zygote(tmp_path_factory.mktemp("commands")) as made:
        yield made


@pytest.fixture(scope="package")
def api(commands: Zygote) -> Iterator[ApiServer]:
    """With our kinds; one of its own, because it is emptied by nobody."""
    for server in running():
        printed = commands.run("crds")
        assert printed.returncode == 0, printed.stderr
        server.install(*filter(None, yaml.safe_load_all(printed.stdout)))
        yield server


@pytest.fixture(scope="module")
def rig(api: ApiServer, commands: Zygote, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    """A controller at work on two nodes."""
    with programs() as ovn:
        ovn.create("nb", "nb")
        ovn.serve("nb")
        rig = Rig(tmp_path_factory.mktemp("plan"), api, ovn, commands)
        for number in (1, 2):
            status = {"addresses": [{"type": "InternalIP", "address": f"192.168.0.{number}"}]}
            node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": f"n{number}"}}
            rig.kubectl("apply", node)
            api.request("PATCH", f"/api/v1/nodes/n{number}/status", {"status": status}, content_type="application/merge-patch+json")
        rig.start()
        try:
            rig.until(lambda: len(rig.rows()) > 5, lambda: "the first rows never come")
            rig.quiet()
            yield rig
        finally:
            rig.stop()
