"""Certificates of nodes, made by the functions of `ovnloom certificate` and `ovnloom signer`."""

from __future__ import annotations

from pathlib import Path

from ovnloom.central import certificates
from ovnloom.sdk import pki
from tests.openssl import openssl


def make_authority(folder: Path) -> None:
    folder.mkdir(exist_ok=True)
    (folder / "ca.key").write_bytes(pki.new_key())
    openssl("req", "-x509", "-key", folder / "ca.key", "-subj", "/CN=nodes", "-out", folder / "ca.crt")


def certify(authority: Path, folder: Path, chassis: str) -> None:
    key = pki.new_key()
    certificate, end, issuer = certificates.sign(authority, pki.new_request(key, chassis)).partition(b"-----END CERTIFICATE-----\n")
    folder.mkdir(exist_ok=True)
    (folder / certificates.PAIR).write_bytes(key + certificate + end)
    (folder / certificates.AUTHORITY).write_bytes(issuer)
