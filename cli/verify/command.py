"""`ovnloom verify`: policies tried where they are written, without a cluster."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path

from ovnloom.cli.plan import audits
from ovnloom.cli.plan.command import read_all
from ovnloom.cli.plan.manifests import Manifest
from ovnloom.cli.verify import expectations, report
from ovnloom.cli.verify.cluster import Cluster
from ovnloom.cli.verify.expectations import Anybody, Expectation, Labelled
from ovnloom.cli.verify.verdicts import Verifier
from ovnloom.core import config as configuration
from ovnloom.core.base.documents import BadDocument, text
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Config

RESOLVER = "169.254.0.53"  # link-local, so it is not tested as somebody outside


def verify(
    wanted: Path, files: list[str], namespace: str, config: Path | None, junit: Path | None, output: str, *, enforce: bool = False
) -> bool:
    """Whether all expectations in *wanted* hold. Raises ``ConfigError`` with all that is wrong in the files.

    If *wanted* is ``-``, standard input has the expectations, and behind a line ``---`` the manifests of ``-f -``.
    With *enforce*, audited policies count as enforced.
    """
    if not files:
        raise ConfigError(["-f: which manifests? Name a file or a folder, or - for standard input"])
    content, stdin = None, None
    if str(wanted) == "-":
        wanted = Path("standard input")
        content, _, stdin = sys.stdin.buffer.read().partition(b"\n---\n")
    manifests, problems = read_all(files, stdin)
    if enforce:
        manifests = audits.enforced(manifests)
    faults: list[str] = []  # of the expectations
    asked = _expectations(wanted, content, faults)
    cluster = _cluster(manifests, asked, _configuration(config), namespace)
    verifier = Verifier(cluster, asked)
    if not problems:  # else a missing pod may be in a file that could not be read
        faults += verifier.strangers()
    if problems := [*_in_file(wanted, faults), *problems, *cluster.problems]:
        raise ConfigError(problems)
    for note in (*cluster.notes, *audits.notes(manifests)):
        print(f"note: {note}", file=sys.stderr)
    results = verifier.results(faults)
    if faults:
        raise ConfigError(_in_file(wanted, faults))
    if junit:
        try:
            junit.write_bytes(report.junit(results, wanted.name))
        except OSError as error:
            raise ConfigError([f"--junit {junit}: {error.strerror}"]) from error
    print(report.as_json(results) if output == "json" else "\n".join(report.text(results)))
    return all(result.holds for result in results)


def _configuration(file: Path | None) -> Config:
    """Returns the configuration with a resolver that needs no Service. Without a *file*, rules by DNS name are on."""
    config = configuration.load(file)
    sections = config.sections()
    fqdn = sections.get("acl", {}).get("fqdn", {"enabled": file is None})
    if "acl" not in sections or not isinstance(fqdn, dict):
        return config
    sections["acl"] = {**sections["acl"], "fqdn": {**fqdn, "resolvers": [RESOLVER]}}
    return config.model_copy(update={"plugins": tuple({name: section} for name, section in sections.items())})


def _expectations(file: Path, content: bytes | None, faults: list[str]) -> list[Expectation]:
    """Those in *content*, or else in *file*."""
    try:
        return expectations.read(text(file.read_bytes() if content is None else content), faults)
    except OSError as error:
        faults.append(str(error.strerror))
    except BadDocument as bad:
        faults.append(str(bad))
    return []


def _cluster(manifests: Sequence[Manifest], asked: Sequence[Expectation], config: Config, namespace: str) -> Cluster:
    """With the pods and Namespaces that expectations name, whether a manifest has them or not."""
    parties = [party for expectation in asked for party in (expectation.source, expectation.target.party)]
    labelled = {(party.namespace, party.labels): (party.namespace, dict(party.labels)) for party in parties if isinstance(party, Labelled)}
    namespaces = [party.namespace for party in parties if isinstance(party, Anybody) and party.namespace]
    return Cluster(manifests, config, namespace, list(labelled.values()), namespaces)


def _in_file(file: Path, faults: Sequence[str]) -> list[str]:
    return [f"{file}{', ' if fault.startswith('line ') else ': '}{fault}" for fault in faults]
