#!/usr/bin/env python3
"""Prints a list of OVN's and Open vSwitch's packages with their checksums, from the signed index of a Debian suite.

deploy/pin_ovn.py http://mirror.example.com/debian unstable >deploy/image/ovn/26.03.txt

Further arguments name other packages.
"""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
from datetime import timedelta
from email import message_from_string
from email.utils import parsedate_to_datetime
from pathlib import Path

SNAPSHOTS = "https://snapshot.debian.org/archive/debian"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
ARCHITECTURES = ("amd64", "arm64")
PACKAGES = ("openvswitch-common", "openvswitch-switch", "ovn-common", "ovn-central", "ovn-host", "ovn-ic", "ovn-ic-db")
SNAPSHOT_DELAY = timedelta(hours=12)  # by then the archive has imported the index, and a replaced package is still in the pool


def update_index(mirror: str, suite: str, folder: Path) -> list[str]:
    """Downloads and verifies the index of *suite* into *folder*. Returns the options with which apt reads it."""
    (folder / "partial").mkdir()
    sources = folder / "sources.list"
    sources.write_text(f"deb [arch={','.join(ARCHITECTURES)} signed-by={KEYRING} target=Packages] {mirror} {suite} main\n")
    settings = {
        "Dir::Etc::sourcelist": sources,
        "Dir::Etc::sourceparts": "-",
        "Dir::State::lists": folder,
        "Dir::State::status": "/dev/null",
        "Dir::Cache": folder,
        "APT::Architectures": ",".join(ARCHITECTURES),
        "APT::Get::List-Cleanup": "false",
        "APT::Sandbox::User": "root",
    }
    options = [f"-o{name}={value}" for name, value in settings.items()]
    subprocess.run(["apt-get", *options, "--error-on=any", "update"], check=True, stdout=sys.stderr)
    return options


def snapshot_of(folder: Path) -> str:
    [release] = folder.glob("*InRelease")
    [date] = re.findall(r"^Date: (.*)", release.read_text(), re.MULTILINE)
    return f"{SNAPSHOTS}/{parsedate_to_datetime(date) + SNAPSHOT_DELAY:%Y%m%dT%H%M%SZ}"


def main(mirror: str, suite: str, *packages: str) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        options = update_index(mirror, suite, Path(scratch))
        print(f"# Written by deploy/pin_ovn.py from Debian {suite}. deploy/image/fetch-ovn.sh describes the format.")
        print("archive", snapshot_of(Path(scratch)))
        for architecture in ARCHITECTURES:
            names = [f"{package}:{architecture}" for package in packages or PACKAGES]
            shown = subprocess.check_output(["apt-cache", *options, "--no-all-versions", "show", *names], text=True)
            for stanza in shown.strip().split("\n\n"):
                package = message_from_string(stanza)
                print(f"{package['SHA256']}  {package['Filename']}")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
