"""Certificates of nodes for the southbound database. A node requests one by a CertificateSigningRequest; it is signed beside the databases.

OVN's role ``ovn-controller`` lets a client change only rows of its own chassis, which is the common name of its certificate
(ovn-architecture(7), "Role-Based Access Controls"). The private key never leaves the node. The API server writes into the request who sent
it: the service account token of a pod names the pod's node.
"""

from __future__ import annotations

import re
import secrets
import ssl
import subprocess
import tempfile
import time
from pathlib import Path
from typing import NamedTuple
from uuid import NAMESPACE_URL, uuid5

import msgspec

from ovnloom.core.kube.names import SIGNER
from ovnloom.core.kube.resource import Kind, Object

DAYS = 90
NODE_OF_TOKEN = "authentication.kubernetes.io/node-name"
PAIR, AUTHORITY = "node.pem", "ca.pem"  # key and certificate are one file, so that they change at once
# of a client only: no node can pose as the database
EXTENSIONS = "basicConstraints=critical,CA:FALSE\nkeyUsage=critical,digitalSignature\nextendedKeyUsage=clientAuth\n"
CHASSIS = re.compile(r"subject=CN=([A-Za-z0-9._-]{1,64})")


class Spec(msgspec.Struct, rename="camel"):
    """*request* is in base64. The API server sets *username* and *extra*: they say who sent the request."""

    request: str = ""
    signer_name: str = ""
    username: str = ""
    extra: dict[str, list[str]] = {}


class Condition(msgspec.Struct, rename="camel"):
    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""


class Status(msgspec.Struct, rename="camel"):
    conditions: list[Condition] = []
    certificate: str = ""


class SigningRequest(Object):
    spec: Spec = msgspec.field(default_factory=Spec)
    status: Status = msgspec.field(default_factory=Status)

    def condition(self, *types: str) -> Condition | None:
        return next((condition for condition in self.status.conditions if condition.type in types), None)


REQUESTS = Kind(
    "certificates.k8s.io",
    "v1",
    "certificatesigningrequests",
    "CertificateSigningRequest",
    SigningRequest,
    namespaced=False,
    field_selector=f"spec.signerName={SIGNER}",
)


class Validity(NamedTuple):
    """Seconds of the epoch."""

    start: float
    end: float


class Certificate(NamedTuple):
    """*start* and *end* are seconds of the epoch."""

    chassis: str
    start: float
    end: float

    @property
    def due(self) -> float:
        """Seconds until it should be renewed, which is after two thirds of its lifetime."""
        return self.start + (self.end - self.start) * 2 / 3 - time.time()


def openssl(*words: str | Path, stdin: bytes = b"") -> str:
    """Runs ``openssl`` and returns its output. Raises ``ValueError`` with its error message."""
    done = subprocess.run(["openssl", *words], input=stdin, capture_output=True, check=False)
    if done.returncode:
        raise ValueError(f"openssl {words[0]}: {done.stderr.decode(errors='replace').strip()}")
    return done.stdout.decode()


def chassis_of_node(node: str, cluster: str = "") -> str:
    """The ``system-id`` that start-ovs.sh gives a node that has none. *cluster*: the chart's ``networking.CLUSTER_NAME``."""
    return str(uuid5(NAMESPACE_URL, f"ovnloom/chassis/{cluster}/{node}" if cluster else f"ovnloom/chassis/{node}"))


def read(file: Path) -> Certificate | None:
    """None if there is none that can be read."""
    try:
        subject = openssl("x509", "-in", file, "-noout", "-subject", "-nameopt", "RFC2253").strip()
    except ValueError:
        return None
    subject_of_node, times = CHASSIS.fullmatch(subject), validity(file)
    return Certificate(subject_of_node[1], *times) if subject_of_node and times else None


def validity(file: Path) -> Validity | None:
    """Of the first certificate in *file*. None if there is none that can be read."""
    try:
        lines = openssl("x509", "-in", file, "-noout", "-startdate", "-enddate").splitlines()
        start, end = (ssl.cert_time_to_seconds(line.partition("=")[2]) for line in lines)
    except ValueError:
        return None
    return Validity(start, end)


def new_key() -> bytes:
    """A new private key in PEM. Raises ``ValueError``."""
    return openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256").encode()


def new_request(key: bytes, chassis: str) -> bytes:
    """A signing request for *chassis* in PEM. Raises ``ValueError``."""
    return openssl("req", "-new", "-key", "/dev/stdin", "-subj", f"/CN={chassis}", stdin=key).encode()


def asked_chassis(request: bytes) -> str:
    """The chassis that *request*, in PEM, is for. Raises ``ValueError`` for one that asks for more or is not signed by its key."""
    output = openssl("req", "-verify", "-noout", "-subject", "-nameopt", "RFC2253", stdin=request)
    subject = next((line for line in output.splitlines() if line.startswith("subject=")), "")  # newer ones say before that it is verified
    subject_of_node = CHASSIS.fullmatch(subject)
    if not subject_of_node:
        raise ValueError(f"the subject must be the chassis alone, CN=ID, not {subject[8:200]}")
    return subject_of_node[1]


def sign(authority: Path, request: bytes, days: int = DAYS) -> bytes:
    """The certificate for *request*, followed by that of the authority, with which the node verifies the database. Raises ``ValueError``.

    *authority* is the folder of ``ca.crt`` and ``ca.key``. Only subject and key are taken from *request*.
    """
    with tempfile.NamedTemporaryFile("w") as uses:
        uses.write(EXTENSIONS)
        uses.flush()
        signed = ("-CA", authority / "ca.crt", "-CAkey", authority / "ca.key", "-set_serial", f"0x{secrets.token_hex(16)}")
        certificate = openssl("x509", "-req", *signed, "-days", str(days), "-extfile", uses.name, stdin=request)
    return certificate.encode() + (authority / "ca.crt").read_bytes()
