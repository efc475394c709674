# shellcheck shell=bash disable=SC2034,SC2154
# Sourced by start-ovs.sh: which Pod of ovs-ovn runs this node's switch while there are two (docs/adr/0013-ovs-ovn-hands-over.md).
#
# The Pod that holds the lock `owner` runs the daemons. A newer one asks for it. The old one then lets go of the lock but leaves its daemons running,
# and the new one replaces them one by one. The old one stands by, and takes the switch back if the lock becomes free.
#
# $T/owner       lock          $T/next        lock of the Pod that has asked and waits for `owner`
# $T/request     FIFO to ask   $T/waiting     shared lock of all Pods that wait
# $T/generation  the owner's   $T/started-UID that Pod has been ready
# $T/outcome     whether the owner has become ready or has given up
# $T/deleted     the owner is being deleted
# $T/ceding      Kube-OVN's Pod is about to replace the daemons (cede.sh)
# $R/handover    exists from the request until the switch is ready again; probes.py and kube-ovn-cni are patient meanwhile
T=$R/turns
STARTED=$T/started-${POD_UID:-}
mkdir -p $T && rm -f "$STARTED" && exec 7>>$T/waiting 8>>$T/next 9>>$T/owner || exit 1
[ -p $T/request ] || mkfifo -m 600 $T/request || [ -p $T/request ] || exit 1

decide() { # decide ready|failed: the first one counts. If a Pod that gives up became Ready, the DaemonSet would delete the old one
  ln -s "$1" $T/outcome 2>/dev/null || [ "$(readlink $T/outcome)" = "$1" ]
}
is_newest() { # a container of the old Pod that restarts must not take the switch back
  local owners=0
  [ ! -s $T/generation ] || owners=$(<$T/generation)
  [ -z "$handed_over" ] && ((${POD_GENERATION:-0} >= owners))
}
ask_for_lock() {
  flock -n 9 && return
  log "taking over from the Pod that runs this node's switch"
  touch $R/handover
  { echo "$OVN_SERIES" >&6 && interruptible flock 9; } 6<>$T/request
}
take_turn() { # returns as the owner; false if the Pod has to end first
  flock -s 7
  interruptible flock 8 || return 1
  if is_newest; then
    ask_for_lock || return 1
  else
    until flock -u 8 && interruptible flock 9 && flock -n 8; do # a Pod that asks comes first
      flock -u 9
      interruptible flock 8 || return 1
    done
  fi
  echo "${POD_GENERATION:-0}" >$T/generation
  flock -u 8 && flock -u 7
}
hear_request() { # in the background. Pods up to 0.3.0 do not name their OVN
  local series
  read -r series <>$T/request || return
  if [[ ${series:=25.03} < $OVN_SERIES ]]; then
    await_northd_of "$series"
    prepare_flows_for "$series" || log "the flows are not prepared for OVN $series: policies may admit forbidden packets for a moment"
  fi
  kill -USR1 $$
}
another_pod_waits() { ! flock -n $T/waiting true; }

running() { # running DAEMON: prints its process id, whichever Pod started it
  local folder=$R pid status
  [ "$1" != ovn-controller ] || folder=/run/ovn
  { read -r pid <"$folder/$1.pid" && read -r status <"/proc/$pid/stat"; } 2>/dev/null || return 1
  [[ $status == "$pid ($1) "[!Z]* ]] && echo "$pid"
}
# Not by `ovs-appctl exit`: ovs-vswitchd would empty its tables while its threads still update the kernel's flows from them.
end_daemon() { # end_daemon DAEMON: returns when none runs
  local pid
  pid=$(running "$1") || return 0
  ./events.py end "$pid" && return
  # It runs under another AppArmor profile.
  if [ "$1" = ovn-controller ]; then ovs-appctl -t "/run/ovn/$1.$pid.ctl" exit --restart; else ovs-appctl -t "$R/$1.$pid.ctl" exit; fi || return 1
  ! await "$pid" false
}

# A Pod of version 0.1.0 knows none of this. It would start again each daemon that ends, and at its own end stop those of the new Pod. So its
# scripts are stopped with SIGSTOP, and stay so until the kubelet kills them.
FORMER_SCRIPT='^[^ ]*bash [^ ]*/start-ovs[.]sh ?$' # this version's has an argument
is_former_script() { [[ $(tr '\0' ' ' 2>/dev/null <"/proc/$1/cmdline") =~ $FORMER_SCRIPT ]]; }
parent_of() { ps -o ppid= -p "$1" | tr -d ' '; }
freeze_former_pod() {
  local database keeper script
  ! former_pod_waits || return 0
  database=$(running ovsdb-server) && keeper=$(parent_of "$database") && is_former_script "$keeper" || return 0
  script=$(parent_of "$keeper")
  log "taking over from a Pod that cannot hand over: its scripts are stopped"
  touch $R/handover
  vsctl get Open_vSwitch . external_ids >$T/former-settings
  { echo "$script" && pgrep -P "$script"; } >$T/former-scripts
  xargs kill -STOP <$T/former-scripts || kill -STOP "$keeper" || { # another of them may just have ended
    rm -f $T/former-scripts $R/handover
    log "the old Pod of ovs-ovn on $NODE_NAME cannot be stopped from this one: delete it"
    return 1
  }
}
former_pod_waits() { [ -s $T/former-scripts ] && is_former_script "$(head -1 $T/former-scripts)"; }
restore_former_settings() { ! former_pod_waits || vsctl set Open_vSwitch . external_ids="$(<$T/former-settings)"; }
thaw_former_pod() {
  xargs kill -CONT <$T/former-scripts
  rm -f $T/former-scripts $R/handover
}
# `kubectl rollout undo` starts such a Pod beside this one, and it begins by deleting the sockets.
former_pod_that_runs() { pgrep -o -r R,S,D -f "$FORMER_SCRIPT"; }
