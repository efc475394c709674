"""A shop whose web tier cannot reach its database, as its owner and the cluster's owner see it: in the terminal and in Chromium."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path

import pytest
import yaml
from playwright.sync_api import expect

from ovnloom.sandbox.cluster import in_lan, ko_argv
from ovnloom.sandbox.command import CommandFailed
from ovnloom.sdk.names import LOGICAL_SWITCH
from tests.browser import PATIENCE_MS, Tab, opened
from tests.e2e.cluster import AGNHOST, TOOLS, Cluster, Json, Pod, curl, namespace_spec, pod_of, pod_spec
from tests.e2e.test_kubectl_ko import Ko, ko
from tests.plugins.acl.words import network_policy
from tests.thorough import on_demand

__all__ = ["ko"]
SHOP, BANK, TENANT = "shop", "billing", "--as=shop-owner"
PORTS = {"web": 8080, "catalog": 8081, "checkout": 8082, "db": 5432, "cache": 6379, "payments": 8443}
CALLS = {"web": ("catalog", "checkout", "db"), "catalog": ("db", "cache"), "checkout": ("db", "payments", "mailer")}
MARKUP = "<img src=x onerror=alert(1)>"
Pods = dict[str, Pod]


def home(app: str) -> str:
    return BANK if app == "payments" else SHOP


def service(app: str, port: int) -> Json:
    spec = {"selector": {"app": app}, "ports": [{"port": port}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": app, "namespace": home(app)}, "spec": spec}


def deployment(app: str, node: str) -> Json:
    spec, labels = pod_spec(home(app), app, node=node, image=AGNHOST)["spec"], {"app": app}
    spec["containers"][0] |= {"args": ["netexec", f"--http-port={PORTS[app]}"], "ports": [{"containerPort": PORTS[app]}]}
    spec["containers"][0]["readinessProbe"]["httpGet"]["port"] = PORTS[app]
    whole = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": app, "namespace": home(app)}, "spec": whole}


def db_access(*apps: str) -> Json:
    rule = {"from": [{"podSelector": {"matchLabels": {"app": app}}} for app in apps], "ports": [{"port": 5432}]}
    return network_policy("db-access", SHOP, podSelector={"matchLabels": {"app": "db"}}, ingress=[rule])


def call(cluster: Cluster, client: Pod, app: str, *, works: bool) -> None:
    address, port = cluster.get("service", app, home(app))["spec"]["clusterIP"], PORTS.get(app, 25)
    if works:
        cluster.answers(client, curl(address, port))
    else:
        assert cluster.is_blocked(client, curl(address, port, seconds=2)), f"{client.name} reaches {app}"


def call_all(cluster: Cluster, pods: Pods) -> None:
    cluster.settle(SHOP, BANK)
    for client, apps in CALLS.items():
        for app in apps:
            call(cluster, pods[client], app, works=(client, app) not in (("web", "db"), ("checkout", "mailer")))


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[Pods]:
    nodes = cluster.plan.nodes
    cluster.create(namespace_spec(SHOP), namespace_spec(BANK), db_access("catalog", "checkout"), service("mailer", 25))
    cluster.create(network_policy("only-https", BANK, ingress=[{"ports": [{"port": 8443}]}]))
    cluster.create(
        *(deployment(app, nodes[number // 2 % len(nodes)]) for number, app in enumerate(PORTS)), *map(service, PORTS, PORTS.values())
    )
    cluster.kubectl("-n", SHOP, "create", "rolebinding", "owner", "--clusterrole=view", "--user=shop-owner")
    for app in PORTS:
        cluster.wait("condition=Available", f"deployment/{app}", namespace=home(app))
    found = {app: pod_of(cluster.all("pod", home(app), f"--selector=app={app}")[0]) for app in PORTS}
    call_all(cluster, found)
    asked = ("get", "--raw", f"/apis/flows.ovnloom.io/v1/flows?namespace={SHOP}")
    cluster.eventually(lambda: all(name in cluster.kubectl(*asked) for name in (BANK, "mailer")), "the last flows")
    yield found
    cluster.delete("namespace", SHOP, BANK)


@pytest.fixture
def pictures(request: pytest.FixtureRequest) -> Path | None:
    return request.config.getoption("--pictures", None)


def browser(pictures: Path | None, *options: str) -> AbstractContextManager[Tab]:
    return opened(sys.executable, "-m", "ovnloom.sandbox", "ko", *options, pictures=pictures)


def find_the_drop(tab: Tab) -> None:
    tab.page.get_by_role("combobox", name="Search").fill("shop")
    tab.page.get_by_role("option", name="shop Namespace").first.click()
    tab.link("web to db, dropped").click()
    tab.shows("NetworkPolicy shop/db-access isolates the destination", "shop/db:5432")


def trace_it(tab: Tab) -> None:
    tab.link("Trace it").click()
    tab.shows("ingress: dropped by NetworkPolicy shop/db-access")


def test_why_does_web_not_reach_db(pods: Pods) -> None:
    with browser(None) as tab:
        tab.open()
        find_the_drop(tab)
        trace_it(tab)


@on_demand
def test_every_view(pods: Pods, pictures: Path | None) -> None:
    with browser(pictures) as tab:
        tab.open()
        tab.page.get_by_role("group", name="Map").wait_for()
        tab.check("cluster")
        find_the_drop(tab)
        tab.check("map")
        tab.page.reload()
        trace_it(tab)
        tab.check("why")
        tab.link("shop/db-access").click()
        tab.shows("app: checkout", pods["db"].name)
        tab.link("Try a change").click()
        expect(tab.page.get_by_label("Manifest")).to_have_value(re.compile("kind: NetworkPolicy"), timeout=PATIENCE_MS)
        tab.page.go_back()
        tab.link(pods["db"].name).click()
        tab.shows(f"{pods['db'].name}.shop", pods["db"].mac)
        tab.check("pod")

        tab.link("All flows").click()
        tab.shows("Decided by")
        tab.link("dropped").click()
        tab.shows("isolates the destination")
        tab.check("flows")

        tab.link("What if?").click()
        content = list(yaml.safe_dump(db_access("catalog", "web")).encode("utf-16"))
        drag = "bytes => { const drag = new DataTransfer(); drag.items.add(new File([new Uint8Array(bytes)], 'p.yaml')); return drag }"
        tab.page.get_by_label("Manifest").dispatch_event("drop", {"dataTransfer": tab.page.evaluate_handle(drag, content)})
        tab.shows("cut shop/checkout → shop/db 5432/tcp", "opened shop/web → shop/db 5432/tcp")
        tab.check("what-if")

        for link, text in (("Topology", "node1"), ("Addresses", "IPv"), ("ovn-default", pods["web"].mac)):
            tab.link(link).click()
            tab.shows(text)
            tab.check(link.lower())


@on_demand
def test_a_tenant_with_the_keyboard(pods: Pods, cluster: Cluster, pictures: Path | None) -> None:
    with browser(pictures, TENANT) as tab:
        keys = tab.page.keyboard
        tab.open()
        tab.shows("Other Namespaces")
        keys.type("/sho")
        tab.page.get_by_role("option", name="shop Namespace").wait_for()
        keys.type("p")
        tab.page.get_by_role("option", name="shop Namespace", selected=True).wait_for()
        tab.check("search")
        keys.press("Enter")
        tab.shows("checkout")

        stuck = pod_spec(SHOP, "stuck", node=cluster.plan.nodes[0], notes={LOGICAL_SWITCH: MARKUP})
        cluster.kubectl("create", "-f", "-", stdin=json.dumps(stuck))  # `cluster.create` cannot connect within Playwright's event loop
        for name in ("stuck 1 waiting for an address", "stuck waiting for an address"):  # its workload, then the Pod
            tab.tab_to(tab.link(name))
            keys.press("Enter")
        tab.shows(MARKUP, LOGICAL_SWITCH, "blocked")
        tab.check("explain")
        cluster.kubectl("-n", SHOP, "delete", "pod", "stuck")
        tab.shows("does not exist")

        tab.tab_to(tab.link("Why?"))
        keys.press("Enter")
        tab.tab_to(tab.page.get_by_role("combobox", name="From"))
        for text, key in (("catalog", "Tab"), ("db", "Enter")):
            keys.type(text)
            keys.press(key)
        tab.shows(":5432 (tcp): allowed", "allowed by NetworkPolicy shop/db-access", "It arrives from")
        tab.check("reply")
        assert tab.page.evaluate("fetch('/api/v1/namespaces/shop/pods').then(answer => answer.status)") == 403


def test_a_tenant_learns_no_other_name(pods: Pods, ko: Ko) -> None:
    def answer(plugin: str, path: str, *user: str) -> str:
        try:
            return ko.cluster.kubectl(*user, "get", "--raw", f"/apis/{plugin}.ovnloom.io/v1/{path}")
        except CommandFailed as failed:
            return str(failed).replace(path, "")

    address = pods["payments"].addresses[ko.cluster.families[0]]
    asked = [("flows", f"{name}?namespace=shop") for name in ("flows", "connections", "totals", "suggestions")]
    asked += [("flows", "questions"), ("page", "views"), ("page", "searches?text=ments")]
    asked += [("page", "holders?id=subnet/ovn-default"), ("page", f"traces?from=shop/checkout&to={address}&port=22")]
    for plugin, path in asked:
        assert BANK in answer(plugin, path), path
        own = answer(plugin, path, TENANT)
        assert own.startswith(("{", "[")) and not any(name in own for name in (BANK, "payments", "only-https", "kube-system")), own
    assert address in answer("flows", "flows?pod=payments")
    hidden, absent = (answer("flows", f"flows?pod={name}", TENANT).replace(name, "") for name in ("payments", "nobody"))
    assert hidden == absent and not json.loads(hidden)["items"]
    for path in ("views?id=namespace/billing", "explanations?id=service/billing/payments", "traces?from=shop/web&to=billing/payments"):
        assert "or you may not see it" in answer("page", path, TENANT)
    to_a_domain = json.loads(answer("page", f"traces?from=shop/checkout&to={BANK}.example.com", TENANT))
    assert f"-> {BANK}.example.com:443" in to_a_domain["trace"]  # as for a label that names no Namespace
    assert "one end has to be" in answer("page", f"traces?from=192.0.2.1&to={address}&port=22", TENANT)
    with pytest.raises(CommandFailed, match="only objects that you may list"):
        foreign = json.dumps(network_policy("only-https", BANK))
        ko.cluster.kubectl(TENANT, "create", "--raw", "/apis/page.ovnloom.io/v1/previews", "-f", "-", stdin=foreign)
    assert "may not list the Pods of Namespace billing" in ko.refuses(TENANT, "flows", "-n", BANK)
    assert "any Namespace" in ko.refuses("--as=stranger", "flows")


def test_only_the_api_server_says_who_asks(cluster: Cluster) -> None:
    pki, [server] = cluster.plan.pki, cluster.all("pod", "kube-system", "--selector=app=kube-ovn-page")
    *_, address = curl(server["status"]["podIP"], 10674, "apis/page.ovnloom.io/v1/views")

    def status(*options: str) -> str:
        words = ("curl", "-skg", "--noproxy", "*", "-m20", "-o/dev/null", "-w%{http_code}", "-HX-Remote-User: admin", *options)
        return subprocess.run(in_lan(cluster.plan, *words, address.replace("http", "https")), capture_output=True, text=True).stdout

    assert status() == "000"
    assert [status("--cert", f"{pki}/{name}.crt", "--key", f"{pki}/{name}.key") for name in ("proxy", "front-proxy")] == ["401", "200"]


def test_a_drop_is_followed_live(pods: Pods, ko: Ko, record: Callable[[str, object], None]) -> None:
    """Send from the database's own node: a tunnel may lose a datagram when another test's Pod starts (`tunnel-route-reload`)."""
    cluster, web, checkout, db = ko.cluster, pods["web"], pods["checkout"], pods["db"]
    assert checkout.node == db.node
    words = ko_argv(cluster.plan, "flows", "--pod", f"pod/shop/{db.name}", "--verdict=dropped", "--since=1h", "--follow")
    with subprocess.Popen(["timeout", "120", *words], stdout=subprocess.PIPE, text=True) as watch:
        assert watch.stdout and any(f"shop/{web.name} -> shop/{db.name} 5432/tcp" in line for line in watch.stdout)
        script = f"echo ready; while read port; do echo >/dev/udp/{db.addresses[cluster.families[0]]}/$port; done"
        shell = cluster.inside_argv(checkout, "bash", "-c", script)
        delays = []
        with subprocess.Popen(shell, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as sender:
            assert sender.stdout and sender.stdout.readline()
            for port in range(71, 76):
                sent = time.monotonic()
                print(port, file=sender.stdin, flush=True)
                line = next(line for line in watch.stdout if f" {port}/udp" in line)
                delays.append(round(time.monotonic() - sent, 2))
        record("seconds until a drop is shown", delays)
        watch.terminate()
    assert "NetworkPolicy shop/db-access: no ingress rule allows it" in line
    flow = json.loads(ko.says("flows", "-n", SHOP, "--port=6379", "-o", "json").splitlines()[-1])
    assert (flow["source"]["workload"], flow["service"]["name"], flow["verdict"]) == ("catalog", "cache", "allowed")


@on_demand
def test_plan_does_not_take_a_stray_reply_for_a_connection(pods: Pods, ko: Ko) -> None:
    cluster, db = ko.cluster, pods["db"]
    [stray] = cluster.run_pods(BANK, pod_spec(BANK, "stray", node=db.node, image=TOOLS, command=("sleep", "infinity")))
    script = """import socket, struct, sys
family, syn_ack = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, struct.pack("!HHIIBBHI", 80, 49000, 1, 1, 0x50, 0x12, 1000, 0)
socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_TCP).sendto(syn_ack, (sys.argv[1], 0))
socket.socket(family, socket.SOCK_DGRAM).sendto(b"?", (sys.argv[1], 49001))"""

    def both_are_seen() -> bool:
        cluster.inside(stray, "python3", "-c", script, db.addresses[cluster.families[0]])
        shown = ko.says("flows", "-n", BANK)
        return "49000/tcp" in shown and "49001/udp" in shown

    cluster.eventually(both_are_seen, "the flows of the stray Pod")
    asked = cluster.kubectl("get", "--raw", "/apis/flows.ovnloom.io/v1/questions")
    assert "49001" in asked and "49000" not in asked


@on_demand
def test_suggested_policies_allow_what_was_seen_and_nothing_else(pods: Pods, ko: Ko) -> None:
    cluster, policies = ko.cluster, "shop-policies.yaml"
    ko.says("flows", "suggest", "-n", SHOP)
    assert "app=web may reach shop/app=db" not in (ko.folder / "shop-expectations.txt").read_text()
    assert "add --force" in ko.refuses("flows", "suggest", "-n", SHOP)
    assert "anybody else may not reach shop/app=db:5432/tcp" in ko.says("verify", "shop-expectations.txt", "-f", policies)
    assert "none would be cut" in ko.says("plan", "-f", policies)
    (ko.folder / "less.json").write_text(json.dumps(db_access("catalog")), encoding="utf-16")
    assert "- shop/checkout -> shop/db 5432/tcp: " in ko.says("plan", "-f", "less.json")

    cluster.kubectl("apply", "-f", str(ko.folder / policies))
    cluster.eventually(lambda: "Nothing changes" in ko.says("plan", "-f", policies), "the policies")
    call_all(cluster, pods)
    call(cluster, pods["web"], "cache", works=False)
    call(cluster, pods["catalog"], "payments", works=False)


@on_demand
def test_a_new_namespace_inherits_no_flows(pods: Pods, ko: Ko) -> None:
    cluster, asked = ko.cluster, ("get", "--raw", f"/apis/flows.ovnloom.io/v1/connections?namespace={BANK}&pod=payments")
    assert json.loads(cluster.kubectl(*asked))["items"]
    cluster.kubectl("delete", "namespace", BANK)
    cluster.create(namespace_spec(BANK))
    cluster.eventually(lambda: "no running Pod, workload or Service is named payments" in cluster.kubectl(*asked), "no flows")
    shown = ko.says("flows", "-n", SHOP, "--since=1h")
    assert pods["db"].name in shown and BANK not in shown


@pytest.mark.alone
@on_demand
def test_namespaces_are_deleted_while_both_are_down(ko: Ko) -> None:
    cluster, both = ko.cluster, ("deployment/kube-ovn-flows", "deployment/kube-ovn-page")
    cluster.create(namespace_spec("leaving"))
    cluster.kubectl("-n", "kube-system", "scale", *both, "--replicas=0")
    try:
        cluster.eventually(lambda: not cluster.kubectl("get", "apiservices", "--selector=ovnloom.io/plugin", "-o", "name"), "withdrawal")
        cluster.kubectl("delete", "namespace", "leaving", "--timeout=120s")
        assert "Deployment kube-system/kube-ovn-page is scaled to 0" in ko.run("status").stdout
        assert "kube-ovn-flows does not answer" in ko.refuses(TENANT, "flows")
    finally:
        cluster.kubectl("-n", "kube-system", "scale", *both, "--replicas=1")
    cluster.eventually(lambda: bool(cluster.kubectl("get", "--raw", "/apis/flows.ovnloom.io/v1/flows")), "flows")
    cluster.eventually(lambda: bool(cluster.kubectl("get", "--raw", "/apis/page.ovnloom.io/v1/views")), "the page")
