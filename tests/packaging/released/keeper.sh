# shellcheck shell=bash disable=SC2034
# Sourced by start-db.sh and start-ovs.sh: each daemon has a keeper of its own, so that one that ends is started again alone
# and the others stay. For a daemon NAME the sourcing script defines
#   prepare_NAME   before each start; a failure is tried again a second later
#   run_NAME       execs the daemon in the foreground
#   started_NAME   after each start, in the background (optional)
#   stop_NAME PID  the orderly end

log() { printf '%s|%s|%s\n' "$(date -u +%Y-%m-%dT%H:%M:%SZ)" "${0##*/}" "$*" >&2; }
defined() { declare -F "$1" >/dev/null; }
pause() { # a sleep that a trap can cut short
  sleep "$1" &
  wait $! || true
}

keep() { # keep NAME: blocks until TERM
  local name=$1 child="" stopping="" began status
  trap 'stopping=1; [ -z "$child" ] || "stop_$name" "$child"' TERM
  while [ -z "$stopping" ]; do
    if defined "prepare_$name" && ! "prepare_$name"; then
      [ -n "$stopping" ] || pause 1
      continue
    fi
    began=$SECONDS
    (
      trap - TERM
      "run_$name"
    ) &
    child=$!
    [ -z "$stopping" ] || "stop_$name" "$child" # TERM came before its number was known
    if defined "started_$name"; then "started_$name" "$child" & fi
    status=0
    wait "$child" || status=$?
    while kill -0 "$child" 2>/dev/null; do wait "$child" || status=$?; done # a trap interrupts wait
    child=""
    [ -z "$stopping" ] || break
    log "$name ended with status $status after $((SECONDS - began)) s; starting it again"
    LIVED=$((SECONDS - began))
    if ((LIVED < 2)); then pause 1; else pause 0.05; fi
  done
}

# The addresses of the databases, for clients: remotes PORT -> "ssl:10.0.0.1:6642,ssl:…"
bracket() { if [[ $1 == *:* ]]; then echo "[$1]"; else echo "$1"; fi; }
remotes() {
  local address list=""
  for address in "${MEMBERS[@]}"; do list+=",$PROTOCOL:$(bracket "$address"):$1"; done
  echo "${list#,}"
}

# ENABLE_SSL, NODE_IPS -> PROTOCOL, MEMBERS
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
log_to() { # log_to FILE: what this daemon logs goes there, too, if the pod has LOG_FILES; logs.sh keeps them small
  [ -z "${LOG_FILES:-}" ] || LOGGING+=("--log-file=/var/log/$1.log" "-vfile:$LOG_LEVEL")
}
