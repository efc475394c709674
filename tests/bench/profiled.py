"""Runs our controller and says where its CPU goes, by stage: `python profiled.py OUT controller --kubeconfig=…`.

Every 2 ms of CPU the innermost frame of ours is noted (setitimer(2), ITIMER_PROF); what has none is the libraries' own.
"""

from __future__ import annotations

import collections
import json
import os
import runpy
import signal
import sys
from pathlib import Path
from types import FrameType

import ovnloom.core

INTERVAL = 0.002  # seconds of CPU
ROOT = str(Path(ovnloom.core.__file__).parents[1])
# The longest prefix counts.
STAGES = {
    "core/kube/": "API server: HTTP, watch, decoding",
    "core/kube/cache.py": "caches",
    "core/kube/compact.py": "caches",
    "core/kube/writer.py": "API server: writes",
    "core/desired/publish.py": "publish: compare and patch",
    "core/desired/": "rendering: values",
    "core/desired/store.py": "merge",
    "core/desired/packed.py": "merge",
    "core/desired/diff.py": "diff",
    "core/ovn/": "OVSDB: replica, transactions",
    "core/ipam/": "addresses",
    "core/reading/view.py": "who reads what",
    "core/reading/": "who reads what",
    "core/engine/selector_": "selector sets",
    "core/selectors/set_membership.py": "selector sets",
    "core/": "engine",
    "plugins/": "plugins",
    "core/plugin_host/plugins.py": "plugins",
}

seen: collections.Counter[str] = collections.Counter()


def stage(frame: FrameType | None) -> str:
    while frame is not None:
        path = frame.f_code.co_filename
        if path.startswith(ROOT):
            inside = path[len(ROOT) + 1 :]
            found = max((prefix for prefix in STAGES if inside.startswith(prefix)), key=len, default="")
            if found:
                return STAGES[found]
        frame = frame.f_back
    return "event loop and HTTP library"


def note(_number: int, frame: FrameType | None) -> None:
    seen[stage(frame)] += 1


def main() -> None:
    out = Path(sys.argv.pop(1))
    end = os._exit

    def leave(code: int) -> None:
        total = sum(seen.values()) or 1
        out.write_text(json.dumps({name: round(count / total, 4) for name, count in seen.most_common()}, indent=1))
        end(code)

    os._exit = leave  # type: ignore[assignment]  # how the controller ends
    signal.signal(signal.SIGPROF, note)
    signal.setitimer(signal.ITIMER_PROF, INTERVAL, INTERVAL)
    runpy.run_module("ovnloom.cli.main", run_name="__main__")


if __name__ == "__main__":
    main()
