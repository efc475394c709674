#!/bin/bash
# `migrate rollback` runs this in ovs-ovn before Kube-OVN's Pod starts beside it. That Pod restarts the daemons one by one and keeps their flows,
# so this one must not start them again (start-ovs.sh).
set -e
ovs-vsctl --no-wait set Open_vSwitch . external_ids:ovn-ofctrl-wait-before-clear=1000 # as in switch.sh
touch /run/openvswitch/turns/ceding
