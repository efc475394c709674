"""Certificates of nodes for the southbound database. A node requests one by a CertificateSigningRequest; it is signed beside the databases.

OVN's role ``ovn-controller`` lets a client change only rows of its own chassis, which is the common name of its certificate
(ovn-architecture(7), "Role-Based Access Controls"). The private key never leaves the node. The API server writes into the request who sent
it: the service account token of a pod names the pod's node.
"""

from __future__ import annotations

import re
import time
from pathlib import Path
from typing import NamedTuple
from uuid import NAMESPACE_URL, uuid5

import msgspec

from ovnloom.core.kube.names import SIGNER
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.sdk import pki
from ovnloom.sdk.internal.certificate_times import validity

DAYS = 90
NODE_OF_TOKEN = "authentication.kubernetes.io/node-name"
PAIR, AUTHORITY = "node.pem", "ca.pem"  # key and certificate are one file, so that they change at once
CHASSIS = re.compile(r"CN=([A-Za-z0-9._-]{1,64})")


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


class Certificate(NamedTuple):
    """*start* and *end* are seconds of the epoch."""

    chassis: str
    start: float
    end: float

    @property
    def due(self) -> float:
        """Seconds until it should be renewed, which is after two thirds of its lifetime."""
        return self.start + (self.end - self.start) * 2 / 3 - time.time()


def chassis_of_node(node: str, cluster: str = "") -> str:
    """The ``system-id`` that start-ovs.sh gives a node that has none. *cluster*: the chart's ``networking.CLUSTER_NAME``."""
    return str(uuid5(NAMESPACE_URL, f"ovnloom/chassis/{cluster}/{node}" if cluster else f"ovnloom/chassis/{node}"))


def read(file: Path) -> Certificate | None:
    """None if there is none that can be read."""
    try:
        subject = pki.subject(file.read_bytes())
    except (OSError, ValueError):
        return None
    subject_of_node, times = CHASSIS.fullmatch(subject), validity(file)
    return Certificate(subject_of_node[1], *times) if subject_of_node and times else None


def asked_chassis(request: bytes) -> str:
    """The chassis that *request*, in PEM, is for. Raises ``ValueError`` for one that asks for more or is not signed by its key."""
    subject = pki.requested_subject(request)
    subject_of_node = CHASSIS.fullmatch(subject)
    if not subject_of_node:
        raise ValueError(f"the subject must be the chassis alone, CN=ID, not {subject[:200]}")
    return subject_of_node[1]


def sign(authority: Path, request: bytes, days: int = DAYS) -> bytes:
    """The certificate for *request*, followed by that of the authority, with which the node verifies the database. Raises ``ValueError``.

    *authority* is the folder of ``ca.crt`` and ``ca.key``. The certificate is for clients only, so no node can pose as the database.
    """
    issuer = pki.Authority.read(authority)
    return issuer.issue(request, days) + issuer.certificate
