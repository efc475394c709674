"""Kube-OVN's values for NodeLocal DNSCache, Cilium and MetalLB."""

from __future__ import annotations

from ovnloom.core.config import Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from tests.packaging.chart import refused, render
from tests.packaging.test_chart_values import configuration


def test_they_reach_the_plugins() -> None:
    networking = {"NET_STACK": "dual_stack", "NODE_LOCAL_DNS_IP": "169.254.20.10, fd00::a"}
    more = {"loadbalancer": {"defaultClass": True}, "acl": {"logRate": 5}}
    values = {"func": {"ENABLE_NP": False, "ENABLE_LB": False}, "config": {"morePlugins": more}}
    config = Config.model_validate(configuration(render(networking=networking, **values)))
    plugins = {plugin.name: plugin for plugin in load(CONTROLLER, config).plugins}
    assert plugins["node"].config.local_dns == ("169.254.20.10", "fd00::a")
    assert not plugins["acl"].config.network_policies
    assert plugins.keys().isdisjoint({"service", "loadbalancer"})


def test_what_cannot_work_is_refused() -> None:
    addresses = "169.254.20.10,10.96.0.10,fd00::a,fe80::a,127.0.0.53,dns"
    networking = {"NODE_LOCAL_DNS_IP": addresses, "DATAPATH_TYPE": "netdev", "IFACE": "eth1"}
    said = refused(networking=networking, func={"ENABLE_NP": False})
    assert "at '/func/ENABLE_NP': with networking.DATAPATH_TYPE netdev, Cilium cannot stop what Pods send" in said
    assert "at '/networking/NODE_LOCAL_DNS_IP': '10.96.0.10' is in '10.96.0.0/12' of /ipv4/SVC_CIDR" in said
    assert "'fd00::a' is an IPv6 address, and networking.NET_STACK is ipv4" in said
    for address in ("fe80::a", "127.0.0.53", "dns"):
        assert f"'{address}' is no address at which Pods can reach their node" in said
    assert "'169.254.20.10'" not in said
