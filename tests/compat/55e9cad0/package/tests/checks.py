from pathlib import Path

from blocklist.agent import BlocklistAgent
from blocklist.kinds import BLOCKLISTS
from blocklist.plugin import BlocklistPlugin

from ovnloom.sdk.testing import FakeCluster, cluster_with, run_command


def cluster(**spec: object) -> FakeCluster:
    made = cluster_with(BlocklistPlugin)
    made.apply({"apiVersion": "example.com/v1", "kind": "Blocklist", "metadata": {"name": "bad"}, "spec": spec})
    return made


def test_pods_and_nodes_are_kept_from_the_networks() -> None:
    made = cluster(networks=["198.51.100.0/24", "2001:db8::/32"])
    assert made.rows("Address_Set")["blocklist.bad.ip4"]["addresses"] == {"198.51.100.0/24"}
    assert len(made.rows("ACL", BlocklistPlugin)) == 2
    assert "ip6 saddr @blocklist6 drop" in [getattr(value, "text", "") for value in made.node_state(BlocklistAgent)]
    assert "ovnloom_blocklist_networks 2.0" in made.metrics()


def test_a_list_ends() -> None:
    made = cluster(networks=["198.51.100.0/24"], until="2020-01-01T00:00:00Z")
    made.run_workers(BlocklistPlugin)
    assert made.get(BLOCKLISTS, "bad").status.expired
    assert not made.rows("ACL", BlocklistPlugin)


def test_a_file_becomes_a_list(tmp_path: Path) -> None:
    (tmp_path / "feed.txt").write_text("198.51.100.0/24\n")
    assert '"networks": ["198.51.100.0/24"]' in run_command(BlocklistPlugin, "bad", str(tmp_path / "feed.txt"))
