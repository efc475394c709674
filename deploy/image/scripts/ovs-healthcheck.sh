#!/bin/bash
# ovs-healthcheck.sh ready|live: whether this node's switch is ready or live; if not, it says why. probes.py has the conditions.
exec "$(dirname "$0")/probes.py" switch "${1:-ready}"
