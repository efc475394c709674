# shellcheck shell=bash
# Sourced by start-ovs.sh: what this node does while other parts of the cluster are of another version of OVN.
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
  local own delay=1
  until own=$(own_version) && [ -n "$own" ]; do # a busy node may take longer than own_version waits
    kill -0 "$1" 2>/dev/null || return 0
    sleep 2
  done
  [[ $own == "$(ovn_series)".* ]] || return 0 # the image's northd is older than its ovn-controller, so they never agree
  until ovn-sbctl "${TLS[@]}" --no-leader-only --db="$(southbound)" wait-until SB_Global . options:northd_internal_version="$own" 2>/dev/null; do
    kill -0 "$1" 2>/dev/null || return 0
    sleep $((delay < 30 ? (delay *= 2) : delay)) # the database cannot be reached
  done
  ! kill -0 "$1" 2>/dev/null || match_northd true # else the switch may be another Pod's by now
}

# Helm replaces all parts at once. These two wait for the part that has to come first.
ORDER_TIMEOUT=300 # seconds
ovn_series() { [[ $(ovn-controller --version) =~ ([0-9]+[.][0-9]+)[.] ]] && echo "${BASH_REMATCH[1]}"; }
await_northd_of() { # await_northd_of SERIES: before a Pod with that older OVN gets the switch
  log "the next Pod has OVN $1: it gets the switch when ovn-northd is no newer, or in $ORDER_TIMEOUT s"
  ovn-sbctl "${TLS[@]}" -t $ORDER_TIMEOUT --no-leader-only --db="$(southbound)" \
    wait-until SB_Global . "options:northd_internal_version<\"$1.~\"" 2>/dev/null
}
prepare_flows_for() { python3 -m ovnloom.agent.downgrade "$(ovn_series)" "$1"; } # prepare_flows_for SERIES, which may be empty
has_flows() { [[ $(ovs-ofctl -t 10 -O OpenFlow13 dump-aggregate br-int "cookie=$1/-1" 2>/dev/null) =~ flow_count=[1-9] ]]; }
agent_is_old() { has_flows 0x6F766E6C6F6F6D04 && ! has_flows 0x6F766E6C6F6F6D07; } # the cookies of its fragments.py and hairpin.py
await_current_agent() { # up to 0.3.0, kube-ovn-cni adds its flows to the tables that OVN 25.03 has
  local deadline=$((SECONDS + ORDER_TIMEOUT))
  [ "$OVN_SERIES" != 25.03 ] && agent_is_old || return 0
  log "kube-ovn-cni on this node does not know OVN $OVN_SERIES: waiting until it is replaced, for at most $ORDER_TIMEOUT s"
  while [ -z "$stopping" ] && ((SECONDS < deadline)) && agent_is_old; do pause 2; done
}
