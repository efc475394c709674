"""Keys and X.509 certificates, in PEM. Everything raises ``ValueError`` for input that it cannot use.

Import it where you need it: ``cryptography`` stays in the memory of the process.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, NamedTuple

from cryptography import exceptions, x509
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

__all__ = ["Authority", "client_subject", "is_signed_by", "new_key", "new_request", "requested_subject", "signature", "subject"]

_USAGES = ("digital_signature", "content_commitment", "key_encipherment", "data_encipherment", "key_agreement", "key_cert_sign", "crl_sign")
_MALFORMED = (exceptions.UnsupportedAlgorithm, x509.InvalidVersion, x509.DuplicateExtension, x509.UnsupportedGeneralNameType, TypeError)


@contextmanager
def _as_value_error() -> Iterator[None]:
    try:
        yield
    except (OSError, *_MALFORMED) as error:
        raise ValueError(str(error)) from error


class Authority(NamedTuple):
    """A CA."""

    certificate: bytes
    key: bytes

    @classmethod
    def read(cls, folder: Path) -> Authority:
        """From ``ca.crt`` and ``ca.key``."""
        with _as_value_error():
            return cls((folder / "ca.crt").read_bytes(), (folder / "ca.key").read_bytes())

    @classmethod
    def create(cls, name: str, key: bytes, days: int) -> Authority:
        """A self-signed one."""
        request = _checked(new_request(key, name))
        builder = _builder(request, days, "key_cert_sign").issuer_name(request.subject)
        return cls(_signed(builder, key).public_bytes(Encoding.PEM), key)

    def issue(self, request: bytes, days: int, *, host: str = "") -> bytes:
        """A certificate with the subject and key of *request*, and nothing else of it. Without *host* it is for clients only."""
        with _as_value_error():
            issuer = x509.load_pem_x509_certificate(self.certificate)
            builder = _builder(_checked(request), days, "key_encipherment" if host else "").issuer_name(issuer.subject)
            use = x509.SubjectAlternativeName([x509.DNSName(host)]) if host else x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH])
            builder = builder.add_extension(use, critical=False)
            with suppress(x509.ExtensionNotFound):
                key_id = issuer.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
                builder = builder.add_extension(x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(key_id), critical=False)
            certificate: x509.Certificate = _signed(builder, self.key)
            if not _is_issued_by(certificate, issuer):
                raise ValueError("the key of the CA does not match its certificate")
            return certificate.public_bytes(Encoding.PEM)


def new_key(*, rsa_bits: int = 0) -> bytes:
    """A private key on the curve P-256, or one for RSA."""
    key = rsa.generate_private_key(65537, rsa_bits) if rsa_bits else ec.generate_private_key(ec.SECP256R1())
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def new_request(key: bytes, common_name: str) -> bytes:
    """A signing request."""
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
    return bytes(_signed(x509.CertificateSigningRequestBuilder().subject_name(name), key).public_bytes(Encoding.PEM))


def requested_subject(request: bytes) -> str:
    """The subject of a signing request that is signed by its own key: ``CN=node1``."""
    with _as_value_error():
        return _checked(request).subject.rfc4514_string()


def subject(certificate: bytes) -> str:
    """The subject of the first certificate, unverified."""
    with _as_value_error():
        return x509.load_pem_x509_certificate(certificate).subject.rfc4514_string()


def client_subject(certificate: bytes, authorities: bytes) -> str:
    """The subject of *certificate*, if one of *authorities* has issued it, both are valid now, and a client may use it."""
    with _as_value_error():
        leaf, now = x509.load_pem_x509_certificate(certificate), datetime.now(UTC)
        issuers = [issuer for issuer in x509.load_pem_x509_certificates(authorities) if _is_issued_by(leaf, issuer)]
        if not issuers:
            raise ValueError("another CA has issued it")
        for one in (leaf, max(issuers, key=lambda issuer: issuer.not_valid_after_utc)):
            if not one.not_valid_before_utc <= now <= one.not_valid_after_utc:
                raise ValueError("certificate has expired" if now > one.not_valid_after_utc else "certificate is not yet valid")
        with suppress(x509.ExtensionNotFound):
            if ExtendedKeyUsageOID.CLIENT_AUTH not in leaf.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value:
                raise ValueError("it is not for clients")
        return leaf.subject.rfc4514_string()


def signature(key: bytes, data: bytes) -> bytes:
    """ECDSA with SHA-256, in DER."""
    with _as_value_error():
        if not isinstance(private := load_pem_private_key(key, None), ec.EllipticCurvePrivateKey):
            raise ValueError("the key is not an EC key")
        return private.sign(data, ec.ECDSA(SHA256()))


def is_signed_by(certificate: bytes, data: bytes, signed: bytes) -> bool:
    """Whether *signed* is the ``signature`` of *data* by the key of *certificate*."""
    with _as_value_error(), suppress(exceptions.InvalidSignature):
        if isinstance(key := x509.load_pem_x509_certificate(certificate).public_key(), ec.EllipticCurvePublicKey):
            key.verify(signed, data, ec.ECDSA(SHA256()))
            return True
    return False


def _checked(request: bytes) -> x509.CertificateSigningRequest:
    parsed = x509.load_pem_x509_csr(request)
    if not parsed.is_signature_valid:
        raise ValueError("the request is not signed by its key")
    return parsed


def _builder(request: x509.CertificateSigningRequest, days: int, usage: str) -> x509.CertificateBuilder:
    """The key may sign, and has the further *usage*."""
    key, now = request.public_key(), datetime.now(UTC)
    usages = x509.KeyUsage(**{name: name in ("digital_signature", usage) for name in _USAGES}, encipher_only=False, decipher_only=False)
    return (
        x509.CertificateBuilder()
        .subject_name(request.subject)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now)
        .not_valid_after(now + timedelta(days))
        .add_extension(x509.BasicConstraints(ca=usages.key_cert_sign, path_length=None), critical=True)
        .add_extension(usages, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _signed(builder: Any, key: bytes) -> Any:
    private = load_pem_private_key(key, None)
    return builder.sign(private, SHA256() if isinstance(private, rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey) else None)


def _is_issued_by(certificate: x509.Certificate, issuer: x509.Certificate) -> bool:
    with suppress(ValueError, exceptions.InvalidSignature):
        certificate.verify_directly_issued_by(issuer)
        return True
    return False
