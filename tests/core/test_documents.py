"""Files as people save them: one result, or one message."""

from __future__ import annotations

import codecs
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from ovnloom.cli.plan.command import read
from ovnloom.core import config
from ovnloom.core.base.documents import BadDocument, documents, text
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube import access

SUBNET = (
    "apiVersion: kubeovn.io/v1\nkind: Subnet\nmetadata:\n  name: blue\n  annotations: {note: Büro ☃}\nspec:\n  cidrBlock: 10.30.0.0/24\n"
)
CONFIG = "cluster:\n  nodeSwitch: büro\n"
KUBECONFIG = """
apiVersion: v1
kind: Config
current-context: büro
contexts: [{name: büro, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: "http://192.0.2.1:8080"}}]
users: [{name: u, user: {token: secret}}]
"""


def _lines(content: str) -> str:
    return content.replace("\n", "\r\n")


SAVED = {
    "plain": str.encode,
    "with a mark": lambda t: codecs.BOM_UTF8 + t.encode(),
    "by PowerShell": lambda t: _lines(t).encode("utf-16"),
    "UTF-16, big end first": lambda t: codecs.BOM_UTF16_BE + t.encode("utf-16-be"),
    "UTF-32": lambda t: t.encode("utf-32"),
    "by Notepad": lambda t: codecs.BOM_UTF8 + _lines(t).encode(),
    "with empty documents": lambda t: f"# mine\n---\n---\n{t}---\n# nothing\n---\n".encode(),
}


@pytest.fixture(params=SAVED.values(), ids=SAVED)
def saved(request: pytest.FixtureRequest) -> Any:
    return request.param


def test_manifests(tmp_path: Path, saved: Any) -> None:
    path = tmp_path / "subnet.yaml"
    path.write_bytes(saved(SUBNET))
    [manifest] = read([str(path)])
    assert str(manifest) == "Subnet blue" and manifest.body["metadata"]["annotations"] == {"note": "Büro ☃"}


def test_the_configuration_file(tmp_path: Path, saved: Any) -> None:
    path = tmp_path / "ovnloom.yaml"
    path.write_bytes(saved(CONFIG))
    assert config.load(path).cluster.node_switch == "büro"


@pytest.mark.parametrize("user", ["token: secret", "token: secret, username: also"], ids=["read here", "read by the library"])
def test_kubeconfigs(tmp_path: Path, saved: Any, user: str) -> None:
    path = tmp_path / "config"
    content = KUBECONFIG.replace("token: secret", user)
    path.write_bytes(saved(content) if b"---" not in saved("") else content.encode())  # it is one document for everybody
    way = access.load(str(path))
    assert (way.url, way.authorization()) == ("http://192.0.2.1:8080", "Bearer secret")


@pytest.mark.parametrize(
    "locale", [{"LC_ALL": "POSIX"}, {"LANG": "C"}, {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}], ids=str
)
def test_the_locale_does_not_count(tmp_path: Path, locale: dict[str, str]) -> None:
    path = tmp_path / "subnet.yaml"
    path.write_text(SUBNET, encoding="utf-8")
    script = (
        "import sys; from ovnloom.cli import main; from ovnloom.cli.plan import command as plan;"
        " main.app = lambda: print(plan.read(['-'])[0].body['metadata'],"
        f" plan.read([{str(path)!r}])[0].body['metadata'] == plan.read([{str(path)!r}])[0].body['metadata']); main.main()"
    )
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("LC_", "LANG", "PYTHONIO"))}
    done = subprocess.run([sys.executable, "-c", script], input=SUBNET.encode(), env=environment | locale, capture_output=True, check=False)
    assert done.returncode == 0 and b"'note': " in done.stdout and b"True" in done.stdout, done.stderr


@pytest.mark.parametrize(
    ("content", "means"),
    [
        ("a:\tb\n", [{"a": "b"}]),
        ('{\n\t"a": "\\ud83d\\ude00",\n\t"b": [1]\n}\n{"c": "\\/"}', [{"a": "😀", "b": [1]}, {"c": "/"}]),
        ("{a: b}", [{"a": "b"}]),
        ("mac: 10:16:20:30:40:50\nday: 2026-01-01\n", [{"mac": "10:16:20:30:40:50", "day": "2026-01-01"}]),
        ("8080: x\non: y\n", [{"8080": "x", "true": "y"}]),
        ("a: 1\n---\n\ufeffb: 2\n", [{"a": 1}, {"b": 2}]),
    ],
)
def test_what_kubectl_reads_means_the_same(content: str, means: list[Any]) -> None:
    assert list(documents(content)) == means


@pytest.mark.parametrize(
    ("data", "message"),
    [
        ("a: x\nb: Büro\n".encode("latin-1"), "line 2: byte 0xfc is not UTF-8; save the file as UTF-8"),
        ("a: b".encode("utf-16-le"), "looks like UTF-16 without the mark that says so; save the file as UTF-8"),
        ("a: b".encode("utf-16-be"), "looks like UTF-16 without the mark that says so; save the file as UTF-8"),
        (b"\x7fELF\x02\x01\x01\0\0\0", "is no text; give YAML or JSON"),
        (b"\xff\xfea", "is no text; give YAML or JSON"),
        (b"a:\n\tb: 1\n", "line 2: not YAML: it is indented with a tab; write spaces"),
        ("a:\u00a0b\nc: d\n".encode(), "line 1: not YAML: a no-break space is behind its ':'"),
        (b"a: !!int x", "not YAML: "),
        (b"[" * 5000, "line 1: not YAML: "),
        (b'{"a":' * 5000, "not YAML: nested too deeply"),
        (b"a: \x01", "not YAML: "),
    ],
    ids=lambda value: repr(value)[:20],
)
def test_what_cannot_be_read_is_a_message(data: bytes, message: str) -> None:
    with pytest.raises(BadDocument) as bad:
        list(documents(text(data)))
    assert str(bad.value).startswith(message)


# the command's files


def problems(*files: str) -> list[str]:
    with pytest.raises(ConfigError) as refused:
        read(list(files))
    return refused.value.problems


def test_a_file_without_an_object_is_named(tmp_path: Path) -> None:
    for number, content in enumerate(("", "# nothing\n", "---\n---\n", "{apiVersion: v1, kind: List, items: []}")):
        path = tmp_path / f"{number}.yaml"
        path.write_text(content)
        assert problems(str(path)) == [f"{path}: has no object; give one with apiVersion, kind and metadata"]


def test_every_file_has_its_message(tmp_path: Path) -> None:
    binary, missing = tmp_path / "a", tmp_path / "b"
    binary.write_bytes(b"\0\1\2")
    assert problems(str(binary), str(missing), "https://example.com/c.yaml") == [
        f"{binary}: is no text; give YAML or JSON",
        f"{missing}: No such file or directory",
        "https://example.com/c.yaml: only files are read; fetch it and give it as -f -",
    ]


def test_a_folder_is_read_as_kubectl_reads_it(tmp_path: Path) -> None:
    folder = tmp_path / "all"
    (folder / "inner.yaml").mkdir(parents=True)
    assert "no file that ends in" in problems(str(folder))[0]
    (folder / "empty.yml").write_text("# later\n")
    assert problems(str(folder)) == [f"{folder}: has no object; give one with apiVersion, kind and metadata"]
    (folder / "b.yaml").write_text(SUBNET.replace("blue", "b"), encoding="utf-8")
    (folder / "a.json").write_text('{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}')
    (folder / "notes.txt").write_bytes(b"\0")
    other = tmp_path / "other"
    other.write_text(SUBNET, encoding="utf-8")
    assert [str(one) for one in read([f"{folder},{other}"])] == ["Namespace a", "Subnet b", "Subnet blue"]


@pytest.mark.parametrize(
    ("content", "message"), [("a: 1\n---\nb: 2\n", "holds 2 documents"), ("\tcluster: {}", "line 1: not YAML: it is indented with a tab")]
)
def test_a_configuration_is_one_document(tmp_path: Path, content: str, message: str) -> None:
    path = tmp_path / "ovnloom.yaml"
    path.write_text(content)
    with pytest.raises(ConfigError, match=message) as refused:
        config.load(path)
    assert refused.value.problems[0].startswith(str(path))


def test_a_kubeconfig_that_is_none_is_named(tmp_path: Path) -> None:
    path = tmp_path / "config"
    with pytest.raises(ConfigError, match="there is no such file"):
        access.load(str(path))
    path.write_bytes(b"\x7fELF\0\0")
    with pytest.raises(ConfigError, match=f"kubeconfig {path}: is no text"):
        access.load(str(path))


def test_aliases_that_multiply_are_refused() -> None:
    content = "a0: &a0 [x]\n" + "".join(f"a{level + 1}: &a{level + 1} [{f'*a{level}, ' * 9}]\n" for level in range(7))
    with pytest.raises(BadDocument, match="aliases repeat too much"):
        list(documents(content))


def test_files_of_json_may_be_joined_as_yaml_is() -> None:
    assert list(documents('{"a": 1}\n{"b": 2}\n\n---\n{"c": 3}')) == [{"a": 1}, {"b": 2}, {"c": 3}]
