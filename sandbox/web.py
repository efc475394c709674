"""`./loom web`: builds the script of the plugin page. npm works in the cache, so that its packages get into neither wheel nor image."""

from __future__ import annotations

import shutil
from pathlib import Path

from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import CHECKOUT, Cache, key_of

SOURCES, STATIC = CHECKOUT / "plugins/page/web", CHECKOUT / "plugins/page/static"
PROGRAMS = {"npm": "npm"}
D3 = ("color", "dispatch", "drag", "ease", "interpolate", "selection", "timer", "transition", "zoom")
BUNDLED = ("preact", "@dagrejs/dagre", "@dagrejs/graphlib", *(f"d3-{name}" for name in D3))


def packages(cache: Cache) -> Path:
    """The folder with `node_modules`. Raises ``CommandFailed``."""
    folder = cache.top / "web" / key_of((SOURCES / "package-lock.json").read_text())
    with cache.lock("web"):
        if not (folder / ".complete").exists():
            shutil.copytree(SOURCES, folder, dirs_exist_ok=True)
            run(["npm", "ci"], cwd=folder)
            (folder / ".complete").touch()
    return folder


def built(cache: Cache) -> dict[str, str]:
    """The files that `static` should have, by name. Raises ``CommandFailed``, also for a type error."""
    folder = packages(cache)
    with cache.lock("web"):
        for source in folder.glob("*.ts*"):
            source.unlink()
        shutil.copytree(SOURCES, folder, dirs_exist_ok=True)
        run(["npm", "run", "build"], cwd=folder)
        script = (folder / "app.js").read_text()
    licenses = [f"{name}\n\n{(folder / 'node_modules' / name / 'LICENSE').read_text().strip()}\n" for name in BUNDLED]
    return {
        "app.js": f"// Written by ./loom web from ../web. It has the packages of LICENSES.txt.\n{script}",
        "LICENSES.txt": "\n\n".join(licenses),
    }
