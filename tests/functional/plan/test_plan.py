"""What ``ovnloom plan`` prints is what happens: rows by `ovsdb-client`, objects by `kubectl`, with the real controller between."""

from __future__ import annotations

import copy
import re
import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.functional.plan.rig import Json, Rig, Rows
from tests.thorough import FULL

pytestmark = [pytest.mark.ovn, pytest.mark.kube]

MAC = re.compile(r"([0-9a-f]{2}:){5}[0-9a-f]{2}")


def obj(api: str, kind: str, name: str, namespace: str = "", *, spec: Json | None = None, **more: Any) -> Json:
    meta: Json = {"name": name, **({"namespace": namespace} if namespace else {}), **more.pop("meta", {})}
    return {"apiVersion": api, "kind": kind, "metadata": meta, **({"spec": spec} if spec is not None else {}), **more}


def pod(name: str, node: str) -> Json:
    labels = {"labels": {"app": "web"}}
    return obj("v1", "Pod", name, "shop", meta=labels, spec={"nodeName": node, "containers": [{"name": "c", "image": "none"}]})


def subnet(name: str, **spec: Any) -> Json:
    return obj("kubeovn.io/v1", "Subnet", name, spec=spec)


def policy(*ports: int) -> Json:
    peer = {"namespaceSelector": {"matchLabels": {"team": "front"}}}
    rule = {"from": [peer], "ports": [{"protocol": "TCP", "port": port} for port in ports]}
    spec = {"podSelector": {"matchLabels": {"app": "web"}}, "ingress": [rule]}
    return obj("networking.k8s.io/v1", "NetworkPolicy", "web", "shop", spec=spec)


def service(address: str = "10.96.7.7") -> Json:
    ports = [{"name": "http", "port": 80, "targetPort": 8080}]
    return obj("v1", "Service", "web", "shop", spec={"clusterIP": address, "ports": ports})


def slice_of(*addresses: str) -> Json:
    endpoints = [{"addresses": [address], "conditions": {"ready": True}} for address in addresses]
    more: Json = {"addressType": "IPv4", "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}], "endpoints": endpoints}
    return obj("discovery.k8s.io/v1", "EndpointSlice", "web-1", "shop", meta={"labels": {"kubernetes.io/service-name": "web"}}, **more)


SHOP = subnet("shop", cidrBlock="10.30.0.0/24", namespaces=["shop"], natOutgoing=True)
ROUTES = {"staticRoutes": [{"cidr": "172.16.0.0/16", "nextHopIP": "10.40.0.254", "policy": "policyDst"}]}
DEPOT = obj("v1", "Namespace", "depot")
TENANT = obj("kubeovn.io/v1", "Vpc", "tenant", spec={"namespaces": [], **ROUTES})
FIELD = subnet("field", cidrBlock="10.40.0.0/24", vpc="tenant")

# One after the other, each on what the ones before it left.
STEPS: dict[str, tuple[str, list[Json]]] = {
    "a namespace with a Subnet": ("apply", [obj("v1", "Namespace", "shop", meta={"labels": {"team": "front"}}), SHOP]),
    "pods": ("apply", [pod("web-1", "n1"), pod("web-2", "n2")]),
    "a Vpc with a Subnet": ("apply", [TENANT, FIELD]),
    "a NetworkPolicy": ("apply", [policy(8080, 8443)]),
    "a Service with endpoints": ("apply", [service(), slice_of("10.30.0.2", "10.30.0.3")]),
    "fewer ports, fewer endpoints": ("apply", [policy(8443), slice_of("10.30.0.3")]),
    "fields that are left out": ("apply", [subnet("shop", cidrBlock="10.30.0.0/24", namespaces=["shop"], private=True)]),
    "no routes": ("apply", [obj("kubeovn.io/v1", "Vpc", "tenant", spec={"namespaces": []})]),
    "another namespace": ("apply", [DEPOT, subnet("shop", cidrBlock="10.30.0.0/24", namespaces=["shop", "depot"])]),
    "what is there already": ("apply", [policy(8443), FIELD]),
    "no NetworkPolicy": ("delete", [policy(8443)]),
    "no Service": ("delete", [service(), slice_of("10.30.0.3")]),
    "no pod": ("delete", [pod("web-1", "n1")]),
    "no Vpc": ("delete", [FIELD, TENANT]),
}  # fmt: skip


def named(rows: Rows, keys: dict[str, str], new: set[str]) -> Rows:
    """References by the name of what they mean, and what no plan can know replaced: uids and MACs of what does not exist yet."""
    names = {f"@{uuid}": str(columns.get("name", uuid)) for uuid, (_, columns) in rows.items()} | {f"@{u}": key for u, key in keys.items()}
    return {uuid: (table, {name: told(value, names, new) for name, value in columns.items()}) for uuid, (table, columns) in rows.items()}


def told(value: Any, names: dict[str, str], new: set[str]) -> Any:
    if isinstance(value, dict):
        return {name: told(text, names, new) for name, text in value.items()}
    if isinstance(value, list):
        return sorted(told(one, names, new) for one in value)
    if not isinstance(value, str):
        return value
    plugin, slash, uid = value.partition("/")
    if slash and (uid in new or re.fullmatch(r"uid-\d+", uid)):
        return f"{plugin}/new"
    return MAC.sub("MAC", names.get(value, value))


def foreseen(before: Rows, plan: Json) -> Rows:
    """*before* with the rows of *plan* done to it."""
    rows = copy.deepcopy(before)
    for change in plan["rows"]:
        uuid, table, columns = change["uuid"], change["table"], {name: told(value, {}, set()) for name, value in change["columns"].items()}
        if change["action"] == "create":
            assert uuid not in rows
            rows[uuid] = (table, columns)
        elif change["action"] == "delete":
            assert rows.pop(uuid) == (table, {name: shaped(value) for name, value in columns.items()})
        else:
            assert columns, change
            for name, difference in columns.items():
                now = changed(rows[uuid][1].get(name), difference)
                rows[uuid][1][name] = now
                if now in (None, "", 0, False, [], {}):
                    del rows[uuid][1][name]
    return rows


def changed(held: Any, difference: Json) -> Any:
    if "before" in difference:
        assert (held or None) == (difference["before"] or None)
        return difference["after"]
    added, removed = difference["added"], difference["removed"]
    if isinstance(added, dict):
        assert removed.items() <= (held or {}).items()
        return {**{name: text for name, text in (held or {}).items() if name not in removed}, **added}
    elements = held if isinstance(held, list) else [held] if held is not None else []
    assert set(removed) <= set(elements) and not set(added) & set(elements)
    return shaped(sorted({*elements, *added} - set(removed)))


def shaped(value: Any) -> Any:
    """As OVSDB writes a set: an only element stands by itself."""
    return value[0] if isinstance(value, list) and len(value) == 1 else value


def difference(now: Rows, wanted: Rows) -> Iterator[str]:
    for uuid in sorted(now.keys() | wanted.keys()):
        if now.get(uuid) != wanted.get(uuid):
            yield f"there is {now.get(uuid)}, the plan says {wanted.get(uuid)}"


def same_shape(rows: Rows) -> Rows:
    return {uuid: (table, {name: shaped(value) for name, value in columns.items()}) for uuid, (table, columns) in rows.items()}


def compare(rig: Rig, plan: Json, before: Rows, known: set[str]) -> None:
    keys = {change["uuid"]: change["key"] for change in plan["rows"]}
    wanted = same_shape(foreseen(same_shape(named(before, keys, set())), plan))

    def now() -> Rows:
        return same_shape(named(rig.rows(), keys, rig.uids() - known))

    def there() -> bool:
        return now() == wanted

    rig.until(there, lambda: "\n".join(difference(now(), wanted)))
    time.sleep(0.3)
    assert not list(difference(now(), wanted))


FEWER_STEPS = [
    "a namespace with a Subnet",
    "pods",
    "a NetworkPolicy",
    "a Service with endpoints",
    "fewer ports, fewer endpoints",
    "no NetworkPolicy",
    "no Service",
    "no pod",
]


@pytest.mark.parametrize("step", STEPS if FULL else FEWER_STEPS)
def test_the_plan_is_what_happens(rig: Rig, step: str) -> None:
    verb, objects = STEPS[step]
    plan = rig.quiet(*(["--delete"] if verb == "delete" else []), manifests=objects)
    before, known = rig.rows(), rig.uids()
    assert not plan["problems"], plan
    assert bool(plan["rows"] or plan["writes"]) == (step != "what is there already")
    rig.kubectl(verb, *objects)
    compare(rig, plan, before, known)
    for write in plan["writes"]:  # which come after the rows
        wanted = {name: MAC.sub("MAC", str(value)) for name, value in notes_of(write)}

        def written(write: Json = write, wanted: dict[str, str] = wanted) -> bool:
            notes = held(rig, write["object"]).get("annotations", {}) if wanted else {}
            return wanted == {name: MAC.sub("MAC", str(notes.get(name))) for name in wanted}

        rig.until(written, lambda write=write: f"{write} was not written")  # type: ignore[misc]


def notes_of(write: Json) -> Iterator[tuple[str, Any]]:
    yield from write["body"].get("metadata", {}).get("annotations", {}).items() if write["action"] == "patch" else ()


def held(rig: Rig, name: str) -> Json:
    kind, *place = name.split("/")
    kinds = {"pods": "Pod", "namespaces": "Namespace", "nodes": "Node", "services": "Service", "subnets.kubeovn.io": "Subnet"}
    meta = {"name": place[-1], **({"namespace": place[0]} if len(place) > 1 else {})}
    return dict(rig.get({"kind": kinds[kind], "metadata": meta})["metadata"])


def test_a_kind_that_the_cluster_lacks(rig: Rig) -> None:
    policy = obj("policy.networking.k8s.io/v1alpha1", "AdminNetworkPolicy", "strict", spec={"subject": {"namespaces": {}}})
    [note] = rig.plan(manifests=[policy])["notes"]
    assert "AdminNetworkPolicy strict (policy.networking.k8s.io/v1alpha1): this cluster does not know the kind; install its CRD" in note


@pytest.mark.on_demand
def test_another_configuration(rig: Rig) -> None:
    rig.kubectl("apply", policy(8080))
    rig.quiet()
    before, known = rig.rows(), rig.uids()
    other = rig.home / "other.yaml"
    other.write_text(rig.config.read_text().replace("- acl\n", ""))
    plan = rig.plan("--config", str(other))
    assert not plan["pending"]["rows"] and plan["rows"]
    assert {reason["plugin"] for change in plan["rows"] for reason in change["reasons"]} == {"acl", "sets", "node"}  # its unused port group
    assert {change["action"] for change in plan["rows"] if change["table"] == "ACL"} == {"delete"}
    rig.stop()
    rig.config.write_text(other.read_text())
    rig.start()
    compare(rig, plan, before, known)


def test_who_would_be_cut_off_where_users_distrust_each_other(rig: Rig) -> None:
    """Before ``tenants: strict`` is in force."""
    answer = {"metadata": {"annotations": {"ovnloom.io/tenants": "trusting"}}}
    rig.api.request("PATCH", "/api/v1/namespaces/kube-system", answer, content_type="application/merge-patch+json")
    notes = "ovn.kubernetes.io/"
    inside, forging, fair = (pod(name, "n1") for name in ("inside", "forging", "fair"))
    for each, wish in ((inside, {notes + "logical_switch": "vault"}), (forging, {notes + "port_security": "false"}), (fair, {})):
        each["metadata"] |= {"namespace": "guest", "annotations": wish}
    router = {"annotations": {notes + "logical_router": "bank"}}
    catching = obj("v1", "Service", "catching", "guest", meta=router, spec={"ports": [{"port": 80}], "externalIPs": ["192.0.2.7"]})
    bank = obj("kubeovn.io/v1", "Vpc", "bank", spec={"namespaces": ["shop"]}), subnet("safe", cidrBlock="10.61.0.0/24", vpc="bank")
    rig.kubectl("apply", obj("v1", "Namespace", "guest"), subnet("vault", cidrBlock="10.60.0.0/24", namespaces=["shop"]), *bank)
    rig.kubectl("apply", inside, forging, fair, catching)
    assert not rig.quiet()["problems"]
    strict = rig.home / "strict.yaml"
    strict.write_text(rig.config.read_text() + "cluster: {tenants: strict}\n")
    plan = rig.plan("--config", str(strict))
    said: dict[str, str] = {}
    for problem in plan["problems"]:
        said[problem["object"]] = said.get(problem["object"], "") + problem["message"]
    assert said.keys() == {"pods/guest/inside", "pods/guest/forging", "services/guest/catching"}
    assert "Subnet vault is for other Namespaces" in said["pods/guest/inside"] and "The pod runs on" in said["pods/guest/inside"]
    assert "port_security" in said["pods/guest/forging"]
    assert "Vpc bank is for other Namespaces" in said["services/guest/catching"]
    assert "spec.externalIPs: 192.0.2.7" in said["services/guest/catching"]
    secured = {change["key"] for change in plan["rows"] if "port_security" in change["columns"]}
    assert secured >= {f"{name}.guest" for name in ("inside", "forging", "fair")}
    rig.kubectl("delete", inside, forging, fair, catching)


def test_misspelt_fields_are_named(rig: Rig) -> None:
    wrong = policy(80)
    wrong["spec"]["ingress"][0]["form"] = wrong["spec"]["ingress"][0].pop("from")
    manifests = [wrong, subnet("typo", cidrBlock="10.51.0.0/24", natoutgoing=True), pod("web-8", "n1"), service(), TENANT]
    first, second = (note for note in rig.plan(manifests=manifests)["notes"] if "unknown field" in note)
    assert "NetworkPolicy shop/web: spec.ingress[0].form: " in first and first.endswith("did you mean from?")
    assert "Subnet typo: spec.natoutgoing: " in second and second.endswith("did you mean natOutgoing?")


def test_nothing_is_written(rig: Rig) -> None:
    rig.quiet()
    rig.stop()
    before, size = rig.rows(), (rig.ovn.home / "nb.db").stat().st_size
    wanted = [subnet("more", cidrBlock="10.50.0.0/24"), pod("web-9", "n1"), obj("apps/v1", "Deployment", "d", "shop")]
    plan = rig.plan("--kubeconfig", rig.reader(), manifests=wanted)
    assert len(plan["rows"]) > 4 and plan["writes"]
    assert "Deployment shop/d (apps/v1): no plugin reads this kind" in plan["notes"][0]
    assert (rig.rows(), (rig.ovn.home / "nb.db").stat().st_size) == (before, size)
    rig.start()


def test_what_is_pending_is_said_apart(rig: Rig) -> None:
    rig.quiet()
    rig.stop()
    rig.ovn.nbctl("set", "Logical_Switch", "shop", "external_ids:vendor=someone")
    done = rig.ovnloom("plan", "-f", "-", "--exit-code", stdin="{}")
    rig.ovn.nbctl("set", "Logical_Switch", "shop", "external_ids:vendor=kube-ovn")
    assert done.returncode == 78, done.stderr  # {} is no object
    rig.ovn.nbctl("lsp-set-enabled", "web-2.shop", "disabled")
    done = rig.ovnloom("plan", "--exit-code")
    assert done.returncode == 1, done.stderr
    assert "Not done yet" in done.stdout and "~ Logical_Switch_Port web-2.shop  (pods/shop/web-2)" in done.stdout
    assert "enabled: false -> -" in done.stdout and done.stdout.endswith("Nothing changes.\n")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: [", "standard input, line 1: not YAML"),
        ("- 1", "standard input, document 1: is no object of Kubernetes"),
        ("kind: Subnet", "standard input, document 1: apiVersion: missing"),
        ("{apiVersion: v1, kind: Pod}\n---\n", "document 1: metadata.name: this Pod has none"),
        (
            "{apiVersion: kubeovn.io/v1, kind: Subnet, metadata: {name: a}, spec: {cidrBlock: 7}}",
            "standard input, document 1: Subnet a: spec.cidrBlock: must be text, not a whole number",
        ),
    ],
)
def test_bad_manifests(rig: Rig, text: str, message: str) -> None:
    done = rig.ovnloom("plan", "-f", "-", stdin=text)
    assert done.returncode == 78 and message in done.stderr and not done.stdout


@pytest.mark.on_demand
def test_places_that_do_not_answer(rig: Rig) -> None:
    done = rig.ovnloom("plan", "-f", str(rig.home / "nowhere.yaml"))
    assert done.returncode == 78 and "nowhere.yaml: No such file or directory" in done.stderr
    done = rig.ovnloom("plan", "--nb", "somewhere")
    assert done.returncode == 78 and "--nb: 'somewhere' is no remote" in done.stderr
    done = rig.ovnloom("plan", "--nb", f"unix:{rig.home}/none.sock")
    assert done.returncode == 78 and "does not answer" in done.stderr
