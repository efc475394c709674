#!/bin/bash
# ovn-healthcheck.sh ready|live: whether this member of ovn-central is ready or live; if not, it says why. probes.py has the conditions.
exec "$(dirname "$0")/probes.py" central "${1:-ready}"
