"""The maps in Chromium, with a shop of ten workloads. Screenshots stay in the tests' temporary folder."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from playwright.sync_api import Locator, expect

from ovnloom.plugins.flows.samples import Point, Sample
from ovnloom.sandbox.ready import until
from ovnloom.sdk.names import CHASSIS
from ovnloom.sdk.testing import node, pod
from tests.browser import PATIENCE_MS, Tab, opened
from tests.functional.apiserver import NOBODY, ApiServer, running
from tests.functional.ovn_server import DATABASES, Ovn, programs
from tests.functional.page.rig import AGGREGATION, KO, admit_tenant, prepare, send, served, started
from tests.functional.plan.rig import PATHS
from tests.plugins.acl.words import network_policy
from tests.plugins.underlay.objects import manifest

pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]
PORTS = {"frontend": 8080, "cart": 7070, "catalog": 3550, "checkout": 5050, "recommendations": 8080}
PORTS |= {"shipping": 5051, "payments": 8443, "mailer": 2525, "redis": 6379, "db": 5432}
OTHERS = {"gateway": "ingress", "coredns": "kube-system", "prometheus": "monitoring", "ledger": "billing", "batch": "reports"}
STAGES = [f"converter{number}" for number in range(7)]
OTHERS |= dict.fromkeys(STAGES, "pipeline")
CALLS = {
    "gateway": ("frontend",),
    "frontend": ("cart", "catalog", "checkout", "recommendations", "shipping"),
    "checkout": ("cart", "catalog", "shipping", "payments", "mailer"),
    "recommendations": ("catalog",),
    "cart": ("redis",),
    "catalog": ("db",),
    "prometheus": ("frontend",),
}
NODE, DOMAIN, OUTSIDE = "192.0.2.1", "api.pay.example.com", "203.0.113.7"
TCP, UDP = 6, 17
LEGIBLE = 10  # pixels, of the smallest text. Names are a sixth larger


class Shop:
    def __init__(self, api: ApiServer, ovn: Ovn) -> None:
        self.api, self._ovn = api, ovn
        self._ips = {ip["spec"]["podName"].partition("-")[0]: ip["spec"] for ip in ips(api)}
        self._datapath = int(ovn.sbctl("get", "Datapath_Binding", "ovn-default", "tunnel_key"))

    def sample(self, source: str, target: str, point: Point = Point.ARRIVAL, protocol: int = TCP, port: int = 0, **more: Any) -> Sample:
        """*source* and *target* are workloads or addresses."""
        sender, receiver = (self._ips.get(end, {"ipAddress": end, "macAddress": ""}) for end in (source, target))
        addresses = sender["ipAddress"], receiver["ipAddress"]
        asker = sender["ipAddress"] if "domain" in more else ""
        return Sample(point, self._datapath, *addresses, protocol, port or PORTS[target], mac=receiver["macAddress"], asker=asker, **more)

    def isolation(self, policy: str) -> int:
        """Returns the cookie of the logical flow by which *policy* drops."""
        flows = self._ovn.sbctl("--uuid", "lflow-list", "ovn-default").splitlines()
        line = next(line for line in flows if f"@{policy.replace('-', '.')}.shop && ip" in line and "priority=3000" in line)
        return int(re.findall(r"uuid=0x(\w+)", line)[0], 16)

    def report(self, *samples: Sample, count: int = 1) -> None:
        send(self.api, {"n1": [(sample, count) for sample in samples]})

    def work(self) -> None:
        for client, servers in CALLS.items():
            self.report(*(self.sample(client, server) for server in servers))
        self.report(*(self.sample(client, "coredns", protocol=UDP, port=53) for client in (*CALLS, "payments", "batch")))
        self.report(*(self.sample(client, server, port=9000) for client, server in pairwise(STAGES)))
        self.report(self.sample("payments", "ledger", port=8443), self.sample("checkout", NODE, Point.DEPARTURE, port=6443))
        self.report(self.sample("payments", OUTSIDE, Point.DEPARTURE, port=443, domain=DOMAIN))
        self.report(self.sample("frontend", "db", Point.INGRESS_ACL, cookie=self.isolation("db-access")), count=12)
        self.report(self.sample("batch", "db", Point.INGRESS_ACL, cookie=self.isolation("db-access")), count=12)
        self.report(self.sample("mailer", "coredns", Point.EGRESS_ACL, UDP, 53))
        audited = {"audited": True, "audit_cookie": self.isolation("redis-access")}
        self.report(self.sample("checkout", "redis", **audited), self.sample("prometheus", "redis", **audited), count=3)


def ips(api: ApiServer) -> list[Any]:
    return list(json.loads(api.request("GET", "/apis/kubeovn.io/v1/ips"))["items"])


def fill(api: ApiServer) -> None:
    api.request("POST", PATHS["Node"], node("n1", NODE))
    for name in {"shop", *OTHERS.values()} - {"kube-system"}:
        api.namespace(name)
    for number in range(12):
        api.request("POST", PATHS["Subnet"], manifest("Subnet", f"net-{number}", cidrBlock=f"10.{30 + number}.0.0/24"))
    for app, namespace in (dict.fromkeys(PORTS, "shop") | OTHERS).items():
        one: Any = pod(f"{app}-5d4f-x7k2p", namespace, labels={"app": app, "pod-template-hash": "5d4f"})
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{app}-5d4f", "uid": app, "controller": True}
        one["metadata"]["ownerReferences"] = [owner]
        one["spec"]["containers"] = [{"name": "main", "image": "example.com/app"}]
        api.request("POST", PATHS["Pod"].format(namespace), one)
        path = f"{PATHS['Pod'].format(namespace)}/{one['metadata']['name']}/status"
        api.request("PATCH", path, {"status": {"phase": "Running"}}, content_type="application/merge-patch+json")
    for app, client, notes in (("db", "catalog", {}), ("redis", "cart", {"ovnloom.io/audit": "true"})):
        rule = {"from": [{"podSelector": {"matchLabels": {"app": client}}}]}
        policy = network_policy(f"{app}-access", "shop", podSelector={"matchLabels": {"app": app}}, ingress=[rule])
        policy["metadata"]["annotations"] = notes
        api.request("POST", PATHS["NetworkPolicy"].format("shop"), policy)
    until(lambda: len(ips(api)) > len(PORTS | OTHERS), "addresses", 120)
    admit_tenant(api, "shop")


@pytest.fixture(scope="module")
def api() -> Iterator[ApiServer]:
    yield from running(*AGGREGATION)


@pytest.fixture(scope="module")
def shop(api: ApiServer, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with programs() as ovn, pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        for name in DATABASES:
            ovn.create(name, name)
            ovn.serve(name)
        prepare(api, ovn, tmp_path_factory.mktemp("programs"), patch)
        stack.enter_context(started("controller"))
        fill(api)
        until(lambda: "redis.access" in ovn.nbctl("list", "ACL"), "the policies", 120)
        ovn.northd()
        ovn.nbctl("--wait=sb", "sync")
        stack.enter_context(served(api, "page"))
        stack.enter_context(served(api, "flows", "--port=0"))
        made = Shop(api, ovn)
        until(lambda: b"not read yet" not in api.request("GET", "/apis/flows.ovnloom.io/v1/flows"), "the rules", 120)
        made.work()
        until(lambda: b"audited" in api.request("GET", "/apis/flows.ovnloom.io/v1/flows"), "the last flows", 120)
        yield made


@pytest.fixture
def tab(shop: Shop, tmp_path: Path) -> Iterator[Tab]:
    with opened(*KO, pictures=tmp_path) as made:
        yield made


class Place(NamedTuple):
    x: int
    y: int
    width: int


def the_map(tab: Tab) -> Locator:
    return tab.page.get_by_role("group", name="Map")


def on_map(tab: Tab, name: str) -> Locator:
    return the_map(tab).get_by_role("link", name=name)


def place(tab: Tab, name: str = "Workload checkout") -> Place:
    """Returns where a box is on the screen, once the browser has drawn what is due."""
    on_map(tab, name).wait_for()
    tab.page.evaluate("new Promise(resolve => requestAnimationFrame(() => requestAnimationFrame(resolve)))")
    box = on_map(tab, name).locator(".box").bounding_box()
    assert box
    return Place(round(box["x"]), round(box["y"]), round(box["width"]))


def out_of_sight(tab: Tab) -> list[str]:
    """Returns the boxes and labels that are not wholly in the map's panel and in the window."""
    script = """svg => {
      const panel = svg.getBoundingClientRect(), bottom = Math.min(panel.bottom, innerHeight), right = Math.min(panel.right, innerWidth);
      const isOutside = box => box.left < panel.left || box.right > right || box.top < panel.top || box.bottom > bottom;
      return [...svg.querySelectorAll("a")].filter(link => isOutside(link.getBoundingClientRect())).map(link => link.textContent);
    }"""
    return list(the_map(tab).evaluate(script))


def smallest_text(tab: Tab) -> float:
    script = "texts => Math.min(...texts.map(text => parseFloat(getComputedStyle(text).fontSize) * text.getScreenCTM().a))"
    return float(the_map(tab).locator("text").evaluate_all(script))


def open_shop(tab: Tab) -> Place:
    tab.open("namespace/shop")
    return place(tab)


def test_the_whole_shop_is_in_sight_and_legible(shop: Shop, tmp_path: Path) -> None:
    for viewer, options in (("owner", ()), ("tenant", (f"--kubeconfig={shop.api.kubeconfig_of(NOBODY)}",))):
        with opened(*KO, *options, pictures=tmp_path) as tab:
            open_shop(tab)
            tab.check(viewer)
            for app in PORTS:
                expect(on_map(tab, f"Workload {app}")).to_have_count(1)
            assert not out_of_sight(tab)
            assert smallest_text(tab) >= LEGIBLE, viewer


def test_every_map_opens_fitted_and_follows_the_window(tab: Tab) -> None:
    for view, box in (("", "Namespace shop"), ("network", "Subnet net-11"), ("workload/shop/checkout", "Workload cart")):
        tab.page.set_viewport_size({"width": 1440, "height": 900})
        tab.open(view)
        wide = place(tab, box)
        tab.check(view.partition("/")[0] or "cluster")
        assert not out_of_sight(tab), view
        tab.page.set_viewport_size({"width": 1000, "height": 600})
        assert place(tab, box).width < wide.width and not out_of_sight(tab), view


def test_a_long_chain_runs_from_top_to_bottom(tab: Tab) -> None:
    tab.open("namespace/pipeline")
    first, last = (place(tab, f"Workload {stage}") for stage in (STAGES[0], STAGES[-1]))
    tab.check("chain")
    assert last.y - first.y > abs(last.x - first.x)
    assert smallest_text(tab) >= LEGIBLE and not out_of_sight(tab)


def test_the_mouse_moves_and_zooms(tab: Tab) -> None:
    fitted, mouse = open_shop(tab), tab.page.mouse
    mouse.move(fitted.x + 10, fitted.y + 10)
    mouse.down()
    mouse.move(fitted.x + 110, fitted.y + 60, steps=4)
    mouse.up()
    assert place(tab) == (fitted.x + 100, fitted.y + 50, fitted.width)
    assert tab.page.url.endswith("namespace/shop")  # a drag that begins on a box does not open it
    mouse.wheel(0, -400)
    assert place(tab).width > 1.5 * fitted.width and out_of_sight(tab)
    tab.page.get_by_role("button", name="Fit").click()
    assert place(tab) == fitted
    tab.page.get_by_role("button", name="Zoom out").click()
    assert place(tab).width < fitted.width
    tab.page.get_by_role("button", name="Zoom in").click(click_count=2)
    assert place(tab).width > fitted.width
    on_map(tab, "Workload checkout").click()
    expect(tab.page.get_by_role("heading", level=1)).to_have_text("checkout")


def test_two_fingers_zoom(tab: Tab) -> None:
    fitted = open_shop(tab)
    browser = tab.page.context.new_cdp_session(tab.page)
    for kind, distance in (("touchStart", 40), ("touchMove", 60), ("touchMove", 80)):
        fingers = [{"id": number, "x": 500 + side * distance, "y": 500} for number, side in enumerate((-1, 1))]
        browser.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": fingers})
    browser.send("Input.dispatchTouchEvent", {"type": "touchEnd", "touchPoints": []})
    assert place(tab).width == pytest.approx(2 * fitted.width, abs=2)


def test_the_keyboard_moves_and_zooms(tab: Tab) -> None:
    fitted, keys = open_shop(tab), tab.page.keyboard
    tab.tab_to(the_map(tab))
    keys.press("ArrowRight")
    keys.press("ArrowUp")
    assert place(tab) == (fitted.x - 60, fitted.y + 60, fitted.width)
    keys.type("++++")
    [hidden, *_] = [app for app in PORTS if any(f"Workload {app}" in text for text in out_of_sight(tab))]
    tab.tab_to(on_map(tab, f"Workload {hidden}"))
    assert not any(f"Workload {hidden}" in text for text in out_of_sight(tab))
    keys.press("0")
    assert place(tab) == fitted


def test_dns_is_hidden_unless_it_is_dropped(tab: Tab) -> None:
    tab.open()
    lookups = on_map(tab, "to kube-system, allowed")
    expect(lookups.first).to_be_visible(timeout=PATIENCE_MS)
    tab.page.get_by_label("Hide DNS").check()
    expect(on_map(tab, "ingress to shop, allowed")).to_be_visible()
    expect(lookups).to_have_count(0)
    expect(tab.page.get_by_label("Hide DNS")).to_be_focused()
    on_map(tab, "Namespace shop").click()
    assert tab.page.url.endswith("#/namespace/shop?dns=hidden")
    tab.page.reload()
    on_map(tab, "frontend to db, dropped").click()
    tab.shows("NetworkPolicy shop/db-access isolates the destination")
    tab.check("without-dns")
    expect(on_map(tab, "to coredns")).to_have_text(["\N{MULTIPLICATION SIGN} 53/udp"])
    tab.page.get_by_label("Hide DNS").uncheck()
    expect(on_map(tab, "frontend to coredns, allowed")).to_be_visible()


def test_counts_have_their_units(tab: Tab) -> None:
    tab.open()
    for edge in ("reports to shop, dropped: 12 packets", "ingress to shop, allowed: 1 connection"):
        on_map(tab, edge).wait_for()
    tab.open("flows?namespace=reports")
    tab.shows("12 packets", "1 connection")


def test_what_would_be_dropped_and_domains(tab: Tab) -> None:
    tab.open()
    on_map(tab, "monitoring to shop, would be dropped: 3 connections").wait_for()
    expect(on_map(tab, "monitoring to shop, allowed: 1 connection")).to_be_visible()
    open_shop(tab)
    expect(the_map(tab)).to_contain_text(DOMAIN)
    on_map(tab, "checkout to redis, would be dropped").click()
    tab.shows("NetworkPolicy shop/redis-access is in audit mode. Once enforced, it would isolate the destination")
    tab.check("audited")
    tab.link("All flows").click()
    tab.shows(DOMAIN, "Decided by")
    assert OUTSIDE not in tab.page.get_by_role("table").inner_text()
    tab.check("flows")
    tab.page.get_by_label("Verdict").select_option(label="would be dropped")
    tab.page.get_by_role("button", name="Filter").click()
    expect(tab.page.locator("tbody .badge")).to_have_text(["would be dropped"] * 2)


def test_new_flows_keep_the_users_view(tab: Tab, shop: Shop) -> None:
    """It comes last, because it changes the map."""
    tab.open("workload/shop/cart")
    place(tab, "Workload cart")
    chassis = {"metadata": {"annotations": {CHASSIS: "n1"}}}  # now the node should report, and a warning takes some of the room
    shop.api.request("PATCH", f"{PATHS['Node']}/n1", chassis, content_type="application/merge-patch+json")
    shop.report(*(shop.sample(client, "cart") for client in ("gateway", "batch", "mailer", "payments", "db", "redis")))
    on_map(tab, "batch to cart").wait_for()
    tab.shows("do not report flows")
    before = place(tab, "Workload cart")
    assert not out_of_sight(tab)  # nobody has moved it, so it is fitted again
    panel = the_map(tab).bounding_box()
    assert panel
    tab.page.mouse.move(before.x + before.width / 2, before.y + 20)
    tab.page.mouse.down()
    tab.page.mouse.move(panel["x"] + panel["width"] / 2, panel["y"] + panel["height"] / 2, steps=2)
    tab.page.mouse.up()
    tab.page.get_by_role("button", name="Zoom in").click()
    chosen = place(tab, "Workload cart")
    shop.report(*(shop.sample(client, "cart") for client in ("prometheus", "recommendations", "shipping")))
    on_map(tab, "shipping to cart").wait_for()
    assert place(tab, "Workload cart") == chosen
