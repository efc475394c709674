"""Which version of ovnloom this is. It imports little, so that the question is answered quickly."""

from __future__ import annotations

from importlib import metadata


def version() -> str:
    try:
        return metadata.version("ovnloom")
    except metadata.PackageNotFoundError:
        return "0"
