from __future__ import annotations

from typing import Any

from ovnloom.plugins.flows.model import Endpoint, Flow


def end(text: str) -> Endpoint:
    """``NAMESPACE/WORKLOAD``, an address, or ``DOMAIN=ADDRESS``."""
    if "=" in text:
        domain, _, address = text.partition("=")
        return Endpoint("Address", address, domain=domain)
    namespace, _, name = text.rpartition("/")
    return Endpoint("Pod", "10.16.0.9", namespace, f"{name}-1", name) if namespace else Endpoint("Address", text)


def flow(source: str = "shop/web", destination: str = "shop/db", port: int = 80, *, at: float = 100.0, count: int = 1, **more: Any) -> Flow:
    return Flow(at, at, count, end(source), end(destination), port=port, **{"protocol": "tcp", "verdict": "allowed", **more})
