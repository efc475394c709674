#!/bin/bash
# kube-ovn-cni: the agent. Sysctls of pods and of ovn0 are its work; a container that is not privileged finds /proc/sys read-only.
set -eu
mount -o remount,rw,bind /proc/sys

# What the plugin encryption has set up outlives the agent. If the plugin is not enabled any more (ENCRYPTION), it has to go.
was_encrypted() { [ -n "$(ovs-vsctl --retry --if-exists get Open_vSwitch . external_ids:ovnloom-tunnel-overhead 2>/dev/null)" ]; }
stop_encrypting() { until python3 -m ovnloom.plugins.encryption.remove; do sleep 5; done; }
if [ -z "${ENCRYPTION:-}" ]; then
  if [ -d /run/openvswitch/encryption ]; then # before the agent, which would announce the smaller MTU
    timeout 20 python3 -m ovnloom.plugins.encryption.remove || { stop_encrypting & }
  else # after a boot only the switch's database remembers, and it may come later
    { ! was_encrypted || stop_encrypting; } &
  fi
fi
exec ovnloom agent "$@"
