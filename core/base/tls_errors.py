"""Sentences for TLS errors whose usual cause is a wrong clock. OpenSSL's own do not mention it."""

from __future__ import annotations

import ssl

_NOT_YET_VALID, _EXPIRED = 9, 10  # X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED
# With TLS 1.3 a server checks the client after the handshake, and its alert is often lost with the connection.
CLOSED = "it closed the connection: if that goes on, it probably refuses our certificate; check its log and its clock"


def validity_problem(error: BaseException) -> str:
    """What is wrong with the dates of a server's certificate, to follow "its certificate"; empty if *error* is about something else."""
    code = error.verify_code if isinstance(error, ssl.SSLCertVerificationError) and hasattr(error, "verify_code") else 0
    if code == _NOT_YET_VALID:
        return "is not valid yet: this machine's clock is behind, or the clock was ahead on the machine that signed it; set both by NTP"
    if code == _EXPIRED:
        return "has expired: renew it, or set the clock of this machine if it is ahead"
    return ""


def explained(error: ssl.SSLError) -> str:
    """Why there is no connection to a server that checks the certificates of its clients."""
    if problem := validity_problem(error):
        return f"its certificate {problem}"
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not accepted: {error.verify_message}; was it signed by the authority in our cacert?"
    reason = getattr(error, "reason", None) or ""
    if reason.endswith("ALERT_CERTIFICATE_EXPIRED"):
        return "it refuses our certificate as expired: renew it, or set the clock of the server if it is ahead"
    if reason.endswith("ALERT_BAD_CERTIFICATE"):  # TLS has no alert for "not valid yet"
        return "it refuses our certificate, probably as not valid yet: is the clock of the server behind?"
    return str(error)
