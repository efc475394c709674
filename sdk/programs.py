"""For a program of a plugin's own: it serves ``/healthz``, ``/readyz`` and ``/metrics``, and waits between attempts."""

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.backoff import delay
from ovnloom.core.process.health import serving
from ovnloom.core.process.listen import is_local
from ovnloom.sdk.internal.exposition import Sample, pieces

__all__ = ["ConfigError", "Sample", "delay", "is_local", "pieces", "serving"]
