# shellcheck shell=bash disable=SC2034
# Sourced by the start scripts: each daemon has a keeper of its own, so that one that ends is started again alone
# and the others stay. For a daemon NAME the sourcing script defines
#   prepare_NAME   before each start; a failure is tried again later
#   run_NAME       execs the daemon in the foreground
#   started_NAME   after each start, in the background (optional)
#   stop_NAME PID  the orderly end
# and optionally `crashed NAME`, for a daemon that has ended by itself. With stopping=leave, it is not started again.

log() { TZ=UTC printf '%(%Y-%m-%dT%H:%M:%SZ)T|%s|%s\n' -1 "${0##*/}" "$*" >&2; }
defined() { declare -F "$1" >/dev/null; }

interruptible() { # interruptible COMMAND…: false at once if a trap sets `stopping`
  "$@" &
  local job=$!
  [ -z "${stopping:-}" ] && wait $job && return
  kill -TERM $job 2>/dev/null
  return 1
}
outlast() { while kill -0 "$1" 2>/dev/null; do wait "$1"; done; } # outlast PID: a trap interrupts wait
nap() { # sleep, without another process each time
  [ -n "${SILENT:-}" ] || exec {SILENT}<> <(:)
  read -r -t "$1" -u "$SILENT" || true
}
pause() { interruptible nap "$1" || true; }

EVENTS=$PWD/events.py
await() { # await "SOURCE…" CONDITION…: tests it whenever a source of events.py has changed; false if a process among them has ended
  "${@:2}" || interruptible test_at_events "$@"
}
test_at_events() {
  # shellcheck disable=SC2086
  while read -r; do
    while read -r -t 0 && read -r; do :; done # one test for all that has happened
    "${@:2}" </dev/null && return
  done < <(exec "$EVENTS" watch $1)
  return 1
}

keep() { # keep NAME: blocks until TERM, which ends the daemon. After USR1 it only waits until somebody else has ended it
  local name=$1 child="" stopping="" began status failures=0
  trap 'stopping=end; [ -z "$child" ] || "stop_$name" "$child"' TERM
  trap 'stopping=leave' USR1
  while [ -z "$stopping" ]; do
    if defined "prepare_$name" && ! "prepare_$name"; then
      pause $((++failures < 30 ? 1 : 5))
      continue
    fi
    began=$SECONDS failures=0
    (
      trap - TERM
      "run_$name"
    ) &
    child=$!
    [ "$stopping" != end ] || "stop_$name" "$child" # TERM came before its number was known
    if defined "started_$name"; then "started_$name" "$child" & fi
    status=0
    wait "$child" || status=$?
    outlast "$child"
    child=""
    [ -z "$stopping" ] || break
    LIVED=$((SECONDS - began))
    ! defined crashed || crashed "$name"
    [ "$stopping" != leave ] || break
    log "$name ended with status $status after $LIVED s; starting it again"
    ((LIVED >= 2)) || pause 1
  done
}

use_jemalloc() { # before the exec of a daemon of OVN, which would spend a third of its time in glibc's allocator (tests/bench/README.md)
  # It does not work with larger pages than it was built for.
  [ -n "$(LD_PRELOAD=libjemalloc.so.2 bash -c : 2>&1)" ] || export LD_PRELOAD=libjemalloc.so.2 MALLOC_CONF=background_thread:true
}

# The addresses of the databases, for clients: remotes PORT… -> "ssl:10.0.0.1:6642,ssl:…"
bracket() { if [[ $1 == *:* ]]; then echo "[$1]"; else echo "$1"; fi; }
remotes() {
  local address port list=""
  for port; do
    for address in "${MEMBERS[@]}"; do list+=",$PROTOCOL:$(bracket "$address"):$port"; done
  done
  echo "${list#,}"
}

listen_on() { # the addresses the databases listen on
  if [ "${ENABLE_BIND_LOCAL_IP:-true}" = true ]; then tr , '\n' <<<"${POD_IPS:-$ME}"
  elif [ -e /proc/net/if_inet6 ]; then echo ::
  else echo 0.0.0.0; fi
}

# ENABLE_SSL, NODE_IPS, EXTRA_RELAYS -> PROTOCOL, MEMBERS, RELAY_PORTS
RELAY_PORTS=()
while ((${#RELAY_PORTS[@]} < ${EXTRA_RELAYS:-0})); do RELAY_PORTS+=($((10681 + ${#RELAY_PORTS[@]}))); done
PROTOCOL=tcp
[ "${ENABLE_SSL:-false}" != true ] || PROTOCOL=ssl
IFS=, read -ra MEMBERS <<<"${NODE_IPS:-${POD_IP:-}}"
case ${OVNLOOM_LOG_LEVEL:-info} in
debug) LOG_LEVEL=dbg ;;
warning) LOG_LEVEL=warn ;;
error) LOG_LEVEL=err ;;
*) LOG_LEVEL=info ;;
esac
LOGGING=("-vconsole:$LOG_LEVEL" -vsyslog:off "-vPATTERN:console:%D{%Y-%m-%dT%H:%M:%SZ}|%A|%c|%p|%m")
log_to() { # log_to FILE: what this daemon logs goes there, too, if the pod has LOG_FILES; probes.py keeps them small
  [ -z "${LOG_FILES:-}" ] || LOGGING+=("--log-file=/var/log/$1.log" "-vfile:$LOG_LEVEL")
}
