"""`ovnloom verify`: the examples of its page, who is meant, and what cannot be read."""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path
from xml.etree import ElementTree

import pytest
from typer.testing import CliRunner

from ovnloom.cli.main import app
from ovnloom.cli.verify.expectations import read
from ovnloom.core.base.errors import ConfigError

PAGE = Path(__file__).parents[2] / "docs" / "verify.md"
FILES = dict(re.findall(r"```(?:text|yaml)\n# (\S+)\n(.*?)```", PAGE.read_text(), re.DOTALL))
CALLS = re.findall(r"```console\n\$ ovnloom (.*?)\n(.*?)```", PAGE.read_text(), re.DOTALL)


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    for name, content in FILES.items():
        Path(name).write_text(content)
    return tmp_path


def verify(expectations: str, *words: str) -> tuple[int, str]:
    Path("asked.txt").write_text(expectations)
    found = CliRunner().invoke(app, ["verify", "asked.txt", *words], catch_exceptions=True)
    if isinstance(found.exception, ConfigError):
        return 78, "\n".join(found.exception.problems)
    assert found.exception is None or isinstance(found.exception, SystemExit), found.exception
    return found.exit_code, found.output


@pytest.mark.parametrize(("command", "printed"), CALLS, ids=lambda text: text.split()[1])
def test_examples(command: str, printed: str) -> None:
    found = CliRunner().invoke(app, shlex.split(command))
    assert found.output == printed
    assert found.exit_code == ("FAILED" in printed)


def test_the_page_has_its_examples() -> None:
    assert len(CALLS) >= 2 and FILES.keys() >= {"network.txt", "shop.yaml"}


POLICY = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress:
  - from: [{ipBlock: {cidr: 198.51.100.0/24, except: [198.51.100.8/32]}}]
    ports: [{port: sql}, {port: 8000, endPort: 8010}]
  - from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: bank}}, podSelector: {matchLabels: {role: audit}}}]
---
apiVersion: v1
kind: Service
metadata: {name: sql, namespace: shop}
spec: {selector: {app: db}, ports: [{port: 80, targetPort: sql}]}
---
apiVersion: v1
kind: Service
metadata: {name: names, namespace: shop}
spec:
  selector: {app: web}
  ports: [{name: names, port: 53, protocol: UDP}, {name: names-tcp, port: 53, protocol: TCP}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: names, namespace: shop}
spec:
  podSelector: {matchLabels: {app: web}}
  ingress:
  - ports: [{port: 53, protocol: UDP}]
"""


@pytest.mark.parametrize(
    ("line", "holds"),
    [
        ("198.51.100.0/24 may reach shop/db:5432", False),  # but for one address in the middle
        ("198.51.100.7 may reach shop/db:sql", True),
        ("198.51.100.8 may not reach shop/db", True),
        ("anybody outside may not reach shop/db:8011", True),
        ("anybody outside may not reach shop/db:8010", False),
        ("anybody outside may not reach shop/db", False),
        ("anybody in shop may not reach shop/db:5432", True),
        ("anybody may not reach shop/db:22", True),
        ("bank/role=audit may reach shop/db:22", True),
        ("shop/role=audit may not reach shop/db", True),
        ("198.51.100.7 may reach svc/shop/sql:80", True),
        ("bank/role=other may not reach svc/shop/sql", True),
        ("shop/db may reach svc/shop/names:names", True),
        ("shop/db may reach svc/shop/names:53/udp", True),
        ("shop/db may not reach svc/shop/names:53", True),
        ("shop/db may reach 198.51.100.9:443", True),
        ("shop/web may reach anybody outside:443", True),
        ("anybody may reach shop/web:53/udp", True),
    ],
)
def test_who_reaches_whom(line: str, holds: bool) -> None:
    Path("policy.yaml").write_text("---\n".join([FILES["shop.yaml"].rpartition("---")[0], POLICY]))
    code, output = verify(line, "-f", "policy.yaml")
    assert code == (not holds), output


def test_anybody_else_is_whom_no_other_line_names() -> None:
    expectations = "198.51.100.8 may not reach shop/db:5432\nanybody may reach shop/web:53/udp\nanybody else may not reach shop/db:5432"
    Path("policy.yaml").write_text("---\n".join([FILES["shop.yaml"].rpartition("---")[0], POLICY]))
    assert verify(expectations, "-f", "policy.yaml")[0] == 1  # some of the block may
    except_block = f"198.51.100.0/24 may not reach shop/db:5432\n{expectations}"
    code, output = verify(except_block, "-f", "policy.yaml")
    assert code == 1 and re.search(r"(?m)^ok +anybody else may not", output), output


def test_anybody_else_leaves_out_all_pods_with_labels_that_another_line_names() -> None:
    _code, output = verify("shop/app=web may reach shop/db:5432\nanybody else may not", "-f", "shop.yaml")
    assert re.search(r"(?m)^ok +anybody else may not", output), output


def test_programs_read_it() -> None:
    expectations = "shop/web may reach shop/db:5432\nshop/web may reach shop/db:22 # <no>"
    code, output = verify(expectations, "-f", "shop.yaml", "--junit", "found.xml", "-o", "json")
    found = json.loads(output)
    assert (code, found["holds"], [one["holds"] for one in found["expectations"]]) == (1, False, [True, False])
    suite = ElementTree.parse("found.xml").getroot()
    assert (suite.get("tests"), suite.get("failures")) == ("2", "1")
    failure = suite.find("testcase[2]/failure")
    assert failure is not None and "dropped by" in str(failure.text)


@pytest.mark.parametrize(
    ("lines", "fault"),
    [
        ("shop/web -> shop/db", "'shop/web -> shop/db' is no expectation"),
        ("shop/web may", "reach whom?"),
        ("shop/web may reach shop/db:70000", "port 70000 is not a number from 1"),
        ("shop/web may reach shop/db:80/icmp", "protocol 'icmp' is not one of"),
        ("everybody may reach shop/db:80", "'everybody' is nobody known"),
        ("svc/shop/web may reach shop/db:80", "a Service asks nobody"),
        ("shop/a=b=c may reach shop/db:80", "is no label"),
        ("Shop/web may reach shop/db:80", "'Shop' is no name"),
        ("# nothing", "has no expectation"),
        ("shop/web may reach anybody else:80", "can only ask"),
    ],
)
def test_what_cannot_be_read(lines: str, fault: str) -> None:
    faults: list[str] = []
    assert read(lines, faults) == []
    assert len(faults) == 1 and fault in faults[0]


@pytest.mark.parametrize(
    ("line", "words", "fault"),
    [
        ("shop/gone may reach shop/db:80", ["-f", "shop.yaml"], "line 1: shop/gone is not in the manifests"),
        ("shop/web may reach shop/db:http", ["-f", "shop.yaml"], "shop/db-0 has no port 'http' for tcp"),
        ("shop/web may reach 198.51.100.7:https", ["-f", "shop.yaml"], "198.51.100.7 has no port 'https' for tcp; give its number"),
        ("shop/web may reach svc/shop/db:80", ["-f", "shop.yaml"], "svc/shop/db is not in the manifests"),
        ("shop/web may reach shop/db:80", [], "which manifests?"),
        ("shop/web may reach shop/db:80", ["-f", "bad.yaml"], "spec.ingress"),
    ],
)
def test_what_cannot_be_answered(line: str, words: list[str], fault: str) -> None:
    bad = POLICY.replace("cidr: 198.51.100.0/24", "cidr: 198.51.100.0/33")
    Path("bad.yaml").write_text(FILES["shop.yaml"] + "---\n" + bad)
    code, output = verify(line, *words)
    assert code == 78 and fault in output


def test_every_fault_is_told_at_once() -> None:
    """With its file, the object and the field."""
    web, db, policy = FILES["shop.yaml"].split("---\n")
    wrong = [
        web.replace("spec: {containers", "spek: {containers"),
        db.replace("containerPort: 5432", "containerPort: 70000"),
        policy.replace("port: 5432", "port: 65536"),
        policy.replace("name: db", "name: typo").replace("podSelector: {matchLabels: {app: db}}", "podSelektor: {}"),
        policy.replace("name: db", "name: typed").replace("podSelector: {matchLabels: {app: db}}", "podSelector: all"),
        "apiVersion: v1\nkind: Service\nmetadata: {name: db, namespace: shop}\nspec: {selector: {app: db}, ports: [{port: sql}]}\n",
        policy.replace("name: db", "name: quoted").replace("port: 5432", 'port: "5432"'),
        "kind: Pod\n",
    ]
    Path("wrong.yaml").write_text("---\n".join(wrong))
    code, output = verify("shop/web may reech shop/db:5432\nshop/web may reach shop/db:70000", "-f", "wrong.yaml", "-f", "gone.yaml")
    assert code == 78
    for fault in (
        "asked.txt, line 1: 'shop/web may reech",
        "asked.txt, line 2: 'shop/db:70000'",
        "wrong.yaml, document 1: Deployment shop/web: spec.template.spec: is missing",
        "wrong.yaml, document 2: StatefulSet shop/db: spec.template.spec.containers[0].ports[0].containerPort: 70000 is no port",
        "wrong.yaml, document 3: NetworkPolicy shop/db: spec.ingress[0].ports[0]: port numbers are 1 to 65535",
        "wrong.yaml, document 4: NetworkPolicy shop/typo: spec.podSelektor: there is no such field; did you mean podSelector?",
        "wrong.yaml, document 5: NetworkPolicy shop/typed: spec.podSelector: must be a mapping, not text",
        "wrong.yaml, document 6: Service shop/db: spec.ports[0].port: 'sql' is no port",
        "wrong.yaml, document 7: NetworkPolicy shop/quoted: spec.ingress[0].ports[0]: port '5432' is a text",
        "wrong.yaml, document 8: apiVersion: missing",
        "gone.yaml: No such file",
    ):
        assert output.count(fault) == 1, f"{fault}\n{output}"
    assert len(output.splitlines()) == 11


def test_all_strangers_are_told_together_with_faults_of_manifests() -> None:
    """But nobody whose own manifest has a fault, and no line about the target of one that cannot be read."""
    wrong = FILES["shop.yaml"].replace("kind: NetworkPolicy", "kind: NetworkPolici").replace("kind: Deployment", "kind: Deploymint")
    Path("wrong.yaml").write_text(wrong)
    lines = ["shop/web may reach shop/db:http", "shop/gone may reach shop/lost:80", "shop/web may reech", "anybody else may not"]
    code, output = verify("\n".join(lines), "-f", "wrong.yaml")
    assert code == 78
    found = [line.partition(";")[0] for line in output.splitlines()]
    assert found == [
        "asked.txt, line 3: 'shop/web may reech' is no expectation",
        "asked.txt, line 1: shop/db-0 has no port 'http' for tcp",
        "asked.txt, line 2: shop/gone is not in the manifests",
        "asked.txt, line 2: shop/lost is not in the manifests",
        "wrong.yaml, document 1: Deploymint shop/web: kind: there is no Deploymint",
        "wrong.yaml, document 3: NetworkPolici shop/db: kind: there is no NetworkPolici",
    ]


@pytest.mark.parametrize(
    ("version", "kind", "fault"),
    [
        ("networking.k8s.io/v1", "NetPolicy", "kind: there is no NetPolicy; did you mean NetworkPolicy?"),
        ("networking.k8s.io/v1", "networkpolicy", "kind: there is no networkpolicy; did you mean NetworkPolicy?"),
        ("v1", "NetworkPolicies", "kind: there is no NetworkPolicies; did you mean NetworkPolicy (networking.k8s.io/v1)?"),
        ("extensions/v1beta1", "NetworkPolicy", "there is no NetworkPolicy in extensions/v1beta1; did you mean networking.k8s.io/v1?"),
        ("networking.k8s.oi/v1", "NetworkPolicy", "did you mean networking.k8s.io/v1?"),
        ("policy.networking.k8s.io/v1", "AdminNetworkPolicy", "did you mean policy.networking.k8s.io/v1alpha1?"),
        ("kubeovn.io/v1", "SecurityGroups", "did you mean SecurityGroup?"),
        ("v1", "Namespase", "did you mean Namespace?"),
        ("v1", "Pdo", "did you mean Pod?"),
        ("v1", "Deployment", "did you mean apps/v1?"),
        ("v1", "ConfigMap", ""),
        ("v1", "ServiceAccount", ""),
        ("networking.k8s.io/v1", "Ingress", ""),
        ("rbac.authorization.k8s.io/v1", "RoleBinding", ""),
        ("serving.knative.dev/v1", "Service", ""),
        ("batch.volcano.sh/v1alpha1", "Job", ""),
        ("crd.projectcalico.org/v1", "NetworkPolicy", ""),
    ],
)
def test_a_kind_that_nobody_knows(version: str, kind: str, fault: str) -> None:
    """A misspelt one would be missing in the cluster; others have nothing to do with it."""
    other = f"apiVersion: {version}\nkind: {kind}\nmetadata: {{name: other, namespace: shop}}\nspec: {{podSelector: {{}}}}\n"
    Path("other.yaml").write_text(other)
    code, output = verify("shop/web may reach shop/db:5432", "-f", "shop.yaml", "-f", "other.yaml")
    assert (code, fault in output) == (78 if fault else 0, True), output
    assert len(output.splitlines()) == 1 or not fault


@pytest.mark.parametrize(
    ("field", "wrong"),
    [
        ("podSelector: {matchLabels: {app: db}}", "podSelector: {matchLabel: {app: db}}"),
        ("podSelector: {matchLabels: {app: web}}", "podSelector: {matchLabel: {app: web}}"),
        ("podSelector: {matchLabels: {app: web}}", "podSelektor: {matchLabels: {app: web}}"),
        ("podSelector: {matchLabels: {app: web}}", "podSelector: {xyz: {app: web}}"),
        ("podSelector: {matchLabels: {app: web}}", "xyz: {matchLabels: {app: web}}"),
    ],
)
def test_a_misspelt_field_is_told_once(field: str, wrong: str) -> None:
    Path("wrong.yaml").write_text(FILES["shop.yaml"].replace(field, wrong))
    code, output = verify("shop/web may reach shop/db:5432", "-f", "wrong.yaml")
    assert code == 78 and len(output.splitlines()) == 1 and "there is no such field" in output, output


def test_a_namespace_that_no_manifest_knows() -> None:
    """It has a pod without labels, and the label that each Namespace gets from Kubernetes."""
    policy = POLICY.replace("podSelector: {matchLabels: {role: audit}}", "podSelector: {}")
    Path("policy.yaml").write_text("---\n".join([FILES["shop.yaml"].rpartition("---")[0], policy]))
    expectations = "anybody in bank may reach shop/db:22\nanybody in monitoring may not\nshop/web may reach anybody in bank:80"
    code, output = verify(expectations, "-f", "policy.yaml")
    assert code == 0, output
    assert "a pod without labels in monitoring -> shop/db-0:22/tcp: dropped by" in output


def test_a_pod_of_the_manifests_has_a_network() -> None:
    """No scheduler has seen it."""
    Path("pod.yaml").write_text("apiVersion: v1\nkind: Pod\nmetadata: {name: job, namespace: shop}\nspec: {containers: [{name: c}]}\n")
    code, output = verify("shop/job may not reach shop/db:5432\nshop/web may reach shop/job:80", "-f", "shop.yaml", "-f", "pod.yaml")
    assert code == 0, output


def test_a_pod_of_a_cluster_keeps_no_address() -> None:
    """As `kubectl get pods -o yaml` prints one: the cluster may have other Subnets."""
    given = {"allocated": "true", "ip_address": "10.99.0.7,fd00::7", "logical_switch": "other", "mac_address": "00:00:00:00:00:07"}
    meta = {"name": "job", "namespace": "shop", "annotations": {f"ovn.kubernetes.io/{name}": value for name, value in given.items()}}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": {"nodeName": "node7", "containers": [{"name": "c"}]}}
    Path("pods.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [pod]}))
    code, output = verify("shop/job may not reach shop/db:5432", "-f", "shop.yaml", "-f", "pods.json")
    assert code == 0, output


WORKLOADS = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec: {replicas: 3, template: {metadata: {labels: {app: db}}, spec: {containers: [{name: db}]}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: migrate, namespace: shop}
spec: {template: {spec: {containers: [{name: migrate}]}}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: first, namespace: shop}
spec:
  podSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: db-0}}
  ingress: [{from: [{podSelector: {matchLabels: {job-name: migrate}}}]}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: nobody-out, namespace: shop}
spec: {podSelector: {matchLabels: {job-name: migrate}}, egress: []}
"""


@pytest.mark.parametrize(
    "line",
    [
        "shop/migrate may reach shop/db:5432",  # Kubernetes labels the pods of a Job
        "shop/db-1 may not reach shop/db-0:5432",  # and those of a StatefulSet, each with its own name
        "anybody may reach shop/db-2:5432",
        "shop/migrate may reach 198.51.100.7:443",  # `egress: []` without policyTypes isolates nobody
    ],
)
def test_manifests_mean_what_the_api_server_makes_of_them(line: str) -> None:
    Path("workloads.yaml").write_text(WORKLOADS)
    assert verify(line, "-f", "workloads.yaml")[0] == 0
    opposite = line.replace(" may not ", " may ") if " not " in line else line.replace(" may ", " may not ")
    assert verify(opposite, "-f", "workloads.yaml")[0] == 1


INDEXED = """
apiVersion: batch/v1
kind: Job
metadata: {name: shards, namespace: shop}
spec: {completionMode: Indexed, completions: 3, template: {spec: {containers: [{name: a}]}}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: first-alone, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress: [{from: [{podSelector: {matchLabels: {batch.kubernetes.io/job-completion-index: "0"}}}]}]
"""


def test_pods_of_an_indexed_job_have_numbers() -> None:
    Path("jobs.yaml").write_text(WORKLOADS + "---" + INDEXED)
    code, output = verify("shop/shards may reach shop/db-2:5432", "-f", "jobs.yaml")
    assert code == 1 and "shards-1" in output and "shards-0" not in output, output


def test_a_stateful_set_is_open_when_each_of_its_pods_is() -> None:
    Path("workloads.yaml").write_text(WORKLOADS)
    code, answer = verify("anybody may reach shop/db:5432", "-f", "workloads.yaml")
    assert code == 1 and "shop/db-0:5432/tcp: dropped by" in answer


def test_what_only_some_versions_of_kubernetes_refuse_is_noted() -> None:
    Path("all.yaml").write_text("""
{apiVersion: v1, kind: Pod, metadata: {name: a, labels: {app: a}}, spec: {containers: [{name: a, image: x}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: 3scale}, spec: {selector: {app: a}, ports: [{port: 80}]}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: p}
spec: {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 192.0.2.5/24}}, {ipBlock: {cidr: 198.51.100.0/24}}]}]}
""")
    code, printed = verify("198.51.100.7 may reach default/a:80\n", "-f", "all.yaml")
    assert code == 0, printed
    assert "Kubernetes before 1.36 refuses a Service whose name begins with a digit" in printed
    assert re.findall(r"1.36 and newer refuse (.*)", printed) == ["192.0.2.5/24 in a new policy; write 192.0.2.0/24"]
