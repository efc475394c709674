"""The site as `./loom docs` builds and serves it."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from html import unescape
from pathlib import Path
from threading import Thread
from urllib.parse import unquote, urljoin, urlsplit

import pytest
from playwright.sync_api import expect, sync_playwright

from ovnloom.sandbox.manual import tools
from ovnloom.sandbox.paths import default_cache
from tests.browser import ONLY_LOOPBACK, PATIENCE_MS, need

pytestmark = pytest.mark.tools  # not among the fast tests, which download nothing

# What people type, and the page that must be among the first three results.
SEARCHES = {
    "floating IP": "plugins/nat/",
    "egress IP": "plugins/egressgateway/",
    "static IP": "plugins/subnet/",
    "live migration": "docs/kubevirt/",
    "NetworkPolicy": "plugins/acl/",
    "upgrade": "docs/upgrade/",
    "trace": "docs/trace/",
    "why is a request blocked": "docs/trace/",
    "ip_address": "docs/annotations/",
    "OvnFip": "docs/kinds/",
}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    need("npm")
    folder = tmp_path_factory.mktemp("site")
    tools.build(default_cache(), folder)
    return folder


@pytest.fixture
def address(site: Path) -> Iterator[str]:
    with tools.server(site, 0) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


def test_each_link_of_the_built_pages_leads_somewhere(site: Path) -> None:
    pages = {f"/{page.relative_to(site)}".removesuffix("index.html"): page.read_text() for page in site.rglob("index.html")}
    broken = []
    for path, html in pages.items():
        for target in set(re.findall(r'<[^<>]* (?:href|src)="([^"]*)"', html)):
            url = urlsplit(urljoin(path, unescape(target)))
            if url.scheme:
                continue
            if url.fragment:
                exists = f'id="{unquote(url.fragment)}"' in pages.get(url.path, "")
            else:
                exists = url.path in pages or (site / url.path.lstrip("/")).is_file()
            if not exists:
                broken.append(f"{path}: {target}")
    assert len(pages) > 100
    assert not broken


def test_search_and_diagrams_work_without_other_hosts(address: str) -> None:
    need("chromium")
    faults: list[str] = []
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=ONLY_LOOPBACK)
        page = browser.new_page(viewport={"width": 1440, "height": 860})
        page.set_default_timeout(PATIENCE_MS)
        page.on("pageerror", lambda error: faults.append(str(error)))
        page.context.on("request", lambda asked: None if asked.url.startswith(address) else faults.append(asked.url))
        page.goto(address)
        assert not faults
        page.locator("div.mermaid").wait_for()
        page.locator(".md-search__button").click()
        for words, wanted in SEARCHES.items():
            page.get_by_role("combobox").fill(words)
            query = words.replace(" ", "+")  # a result's link has it, so those of the last search do not count
            result = page.locator(f'ol > li:nth-child(-n+3) a[href^="{address}{wanted}?h={query}"]').first
            expect(result, words).to_be_visible(timeout=PATIENCE_MS)
        result.click()
        page.wait_for_url(f"{address}{wanted}*")
    assert not faults
