# shellcheck shell=bash
# Sourced by start-ovs.sh: what this node's ovn-controller does while the cluster's northd is of another version.
#
# With ovn-match-northd-version it stops at a version that is not its own and leaves the flows as they are (ovn-controller(8)): what a newer northd
# writes may mean nothing to it, and it would take away flows that work. But a switch that has just started has no flows to keep, and a newer
# ovn-controller understands an older northd. So it is asked for once the versions agree.

own_version() { # ovn-controller does not tell what it compares; northd of the same build does when it starts
  local line pid socket=/run/ovn/version.ctl
  coproc VERSION { exec ovn-northd --dry-run --unixctl=$socket --ovnnb-db=unix:/nowhere --ovnsb-db=unix:/nowhere -vconsole:info -vsyslog:off 2>&1; }
  # shellcheck disable=SC2153
  pid=$VERSION_PID
  while read -r -t 5 line <&"${VERSION[0]}"; do
    [[ $line == *"internal version is : ["* ]] || continue
    line=${line##*[}
    echo "${line%]*}"
    break
  done
  kill -KILL "$pid" 2>/dev/null
  wait "$pid" 2>/dev/null
  rm -f $socket
}
match_northd() { vsctl set Open_vSwitch . external_ids:ovn-match-northd-version="$1"; }
match_when_equal() { # match_when_equal PID: returns when northd has this image's version, or when ovn-controller, which is PID, has ended
  local own
  until own=$(own_version) && [ -n "$own" ]; do # a busy node may take longer than own_version waits
    kill -0 "$1" 2>/dev/null || return 0
    sleep 2
  done
  until ovn-sbctl "${TLS[@]}" --no-leader-only --db="$(southbound)" wait-until SB_Global . options:northd_internal_version="$own" 2>/dev/null; do
    kill -0 "$1" 2>/dev/null || return 0
    sleep 2
  done
  match_northd true
}
