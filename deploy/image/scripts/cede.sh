#!/bin/bash
# `migrate rollback` runs this in ovs-ovn before Kube-OVN's Pod starts beside it. That Pod restarts the daemons one by one and keeps their flows,
# so this one must not start them again (start-ovs.sh).
set -e
cd "$(dirname "$0")"
R=/run/openvswitch
T=$R/turns
. ./match.sh
. ./switch.sh
prepare_flows_for ""
ovs-vsctl --no-wait set Open_vSwitch . external_ids:ovn-ofctrl-wait-before-clear=$WAIT_BEFORE_CLEAR
touch $T/ceding
