"""The page in Chromium, opened as users open it: by `kubectl ko page`."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import Locator, Page, expect, sync_playwright

from ovnloom.sandbox import web
from ovnloom.sandbox.paths import default_cache

PATIENCE_MS = 90_000
ONLY_LOOPBACK = ("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--no-proxy-server")
AXE = {"preload": False, "resultTypes": ["violations"]}
ONLY_COLOURS = {"runOnly": ["color-contrast", "link-in-text-block"]}  # the rest is the same in both schemes


def need(program: str) -> None:
    if not shutil.which(program):
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)(f"needs {program}, which ./loom test installs")


class Tab:
    """*faults* has script errors, violations of the content security policy, dialogs, and requests to others than the proxy."""

    def __init__(self, page: Page, address: str, pictures: Path | None) -> None:
        self._pictures = pictures
        self.page, self.address, self.faults = page, address, list[str]()
        page.on("pageerror", lambda error: self.faults.append(str(error)))
        page.on("dialog", lambda dialog: self.faults.append(dialog.message))
        page.on("console", lambda line: self.faults.append(line.text) if "Content Security" in line.text else None)
        page.on("request", lambda asked: None if asked.url.startswith(address.partition("/apis")[0]) else self.faults.append(asked.url))

    def open(self, view: str = "") -> None:
        self.page.goto(f"{self.address}#/{view}")

    def link(self, name: str) -> Locator:
        return self.page.get_by_role("link", name=name).first

    def shows(self, *texts: str) -> None:
        for text in texts:
            expect(self.page.get_by_role("main")).to_contain_text(text, timeout=PATIENCE_MS)

    def tab_to(self, target: Locator) -> None:
        target.wait_for()
        for _ in range(100):
            if target.evaluate("element => element === document.activeElement"):
                return
            self.page.keyboard.press("Tab")
        pytest.fail(f"the keyboard does not reach {target}")

    def check(self, view: str) -> None:
        """Fails if axe finds a fault in light or dark. Saves screenshots with the name *view*, if pictures are wanted."""
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate((web.packages(default_cache()) / "node_modules/axe-core/axe.min.js").read_text())
        for scheme, rules in (("dark", ONLY_COLOURS), ("light", {})):
            self.page.emulate_media(color_scheme=scheme)
            if self._pictures:
                self.page.screenshot(path=self._pictures / f"{view}-{scheme}.png")
            found = self.page.evaluate("options => axe.run(options).then(result => result.violations)", AXE | rules)
            assert not [(one["id"], node["html"], node["failureSummary"]) for one in found for node in one["nodes"]], scheme


@contextmanager
def opened(*ko: str, pictures: Path | None = None) -> Iterator[Tab]:
    """*ko* starts `kubectl ko`."""
    need("chromium")
    with ExitStack() as stack:
        proxy = stack.enter_context(subprocess.Popen([*ko, "page", "--port=0", "--no-open"], stdout=subprocess.PIPE, text=True))
        stack.callback(proxy.terminate)
        browser = stack.enter_context(sync_playwright()).chromium.launch(executable_path=shutil.which("chromium"), args=ONLY_LOOPBACK)
        page = browser.new_page(viewport={"width": 1440, "height": 900}, has_touch=True)
        page.set_default_timeout(PATIENCE_MS)
        address = proxy.stdout.readline().strip() if proxy.stdout else ""
        assert address, "kubectl ko page has ended"
        tab = Tab(page, address, pictures)
        yield tab
        assert not tab.faults and not page.context.cookies()
