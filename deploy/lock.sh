#!/bin/sh
# lock.sh [--upgrade]: locks Python's dependencies with their hashes. It needs uv.
set -eu
cd "$(dirname "$0")/.."
lock() { uv pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-annotate --custom-compile-command deploy/lock.sh "$@"; }
subset() { lock --constraint sandbox/locks/dev.txt "$@"; }

lock pyproject.toml --extra dev --output-file sandbox/locks/dev.txt "$@"
echo setuptools | subset pyproject.toml - --output-file deploy/image/python.txt
# What `./loom up` needs.
python3 -c 'import tomllib; print(*tomllib.load(open("pyproject.toml", "rb"))["project"]["optional-dependencies"]["sandbox"], "typer", sep="\n")' |
  subset - --output-file sandbox/locks/cluster.txt
# What tests in a guest need, beside the packages of the image.
printf '%s\n' hypothesis pytest pytest-asyncio pytest-xdist rich | subset - --output-file sandbox/locks/guest.txt
# What `./loom docs` needs. It has an environment of its own.
printf '%s\n' markdown-it-py pygments zensical | subset - --output-file sandbox/locks/manual.txt "$@"
