"""The TLS context of a server that only Kubernetes' API server may call, as its front proxy."""

from __future__ import annotations

import re
import ssl

from ovnloom.core.process.listen import Identity

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


class FrontProxyTls:
    """Demands a client certificate of the authorities that were last given to ``trust``."""

    def __init__(self, identity: Identity) -> None:
        self._identity = identity
        self._authorities: set[str] = set()
        self.context = self._new_context()

    def trust(self, bundle: str) -> None:
        """Trusts the authorities in the PEM text *bundle*, and no others. Without any, the last ones stay.

        A context cannot forget an authority, so ``context`` is replaced when one is withdrawn. Stop serving connections of the former one.
        """
        authorities = set(_CERTIFICATE.findall(bundle))
        if not authorities or authorities == self._authorities:
            return
        context = self.context if authorities > self._authorities else self._new_context()
        context.load_verify_locations(cadata=bundle)
        self.context = context
        self._authorities = authorities

    def _new_context(self) -> ssl.SSLContext:
        context = self._identity.server_context()
        context.verify_mode = ssl.CERT_REQUIRED
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # Python 3.13 would refuse an authority without keyUsage, as that of MicroK8s
        return context
