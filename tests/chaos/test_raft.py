"""A cluster of three northbound servers whose leader dies in the middle of work."""

from __future__ import annotations

import signal
import time
from pathlib import Path

import pytest

from tests.chaos.between import Loop
from tests.chaos.cluster import Cluster, until, watching
from tests.chaos.process import Zygote
from tests.chaos.rounds import Rounds
from tests.chaos.scenario import COME, GO, PODS, all_routed, pod
from tests.chaos.side import Side
from tests.functional.ovn_server import programs

pytestmark = [pytest.mark.kube, pytest.mark.ovn]


class Raft(Cluster):
    """The database is one of three servers."""

    names = ("n1", "n2", "n3")

    @property
    def server(self) -> Path:
        return self.ovn.socket(self.ovn.leader(*(name for name in self.names if self.ovn.socket(name).exists())))


@pytest.mark.on_demand
def test_the_lead_moves_while_pods_come(prepared: Cluster, a_zygote: Zygote, loop: Loop) -> None:
    prepared.restore()
    with programs() as ovn, watching(prepared.api) as watch:
        ovn.form_cluster(*Raft.names)
        cluster = Raft(prepared.api, ovn)
        side = Side("raft", prepared.api, ovn, a_zygote, remote=ovn.remote(*Raft.names))
        with side.open(loop):
            rounds = Rounds(cluster, watch, side, [COME])
            leader = ovn.leader(*Raft.names)
            ovn.end(leader, signal.SIGKILL)
            ovn.socket(leader).unlink()
            began = time.monotonic()
            for number in range(10):
                cluster.make(PODS, pod(f"many-{number}", number % 2))
            until(lambda: all_routed(cluster, watch), 60, side.running.tail)
            print(f"\nall pods were routed {time.monotonic() - began:.1f} s after the leader's end")
            GO.act(cluster)
            rounds.once()
