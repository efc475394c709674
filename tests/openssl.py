"""A second implementation, to make and read certificates with."""

from __future__ import annotations

import subprocess
from pathlib import Path


def openssl(*words: str | Path, stdin: bytes = b"") -> str:
    return subprocess.run(["openssl", *words], input=stdin, stdout=subprocess.PIPE, check=True).stdout.decode()
