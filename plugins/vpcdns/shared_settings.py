"""Kube-OVN's ConfigMap ``vpc-dns-config``: what all DNS servers of Vpcs have in common. Each key has a default."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.sdk import CONFIG_MAPS, ClusterConfig, View, Warn, net, shown

CONFIG_MAP_NAME = "vpc-dns-config"
ENABLED_KEY, VIP_KEY, IMAGE_KEY = "enable-vpc-dns", "coredns-vip", "coredns-image"
IGNORED_KEYS = ("nad-name", "nad-provider")  # for Kube-OVN's second interface; here Pods reach the API server through their node
_BY_CLUSTER_IP = "the Pods reach the API server through the Service kubernetes"
INEFFECTIVE_KEYS = {
    "k8s-service-host": _BY_CLUSTER_IP,
    "k8s-service-port": _BY_CLUSTER_IP,
    "coredns-template": "the controller downloads nothing; choose the image with coredns-image",
}
DEFAULT_VIP_OFFSET = 3  # in the Service CIDR: 10.96.0.3, as in Kube-OVN's manual


class SharedSettings(NamedTuple):
    """*vips*: at most one address of each family. *image* is empty if the ConfigMap names none."""

    enabled: bool
    vips: tuple[net.Address, ...]
    image: str


def data_of(view: View, cluster: ClusterConfig) -> dict[str, str]:
    """The ConfigMap's values, stripped; empty if it does not exist."""
    config_map = view.get(CONFIG_MAPS, CONFIG_MAP_NAME, cluster.namespace)
    return {key: value.strip() for key, value in config_map.data.items()} if config_map else {}


def parse(data: dict[str, str], cluster: ClusterConfig) -> SharedSettings:
    """Parses *data*, which must have no ``errors``."""
    default_vips = tuple(net.Address(block.version, block.first + DEFAULT_VIP_OFFSET) for block in net.networks(cluster.service_cidr))
    return SharedSettings(
        data.get(ENABLED_KEY, "").lower() != "false", _addresses(data.get(VIP_KEY, "")) or default_vips, data.get(IMAGE_KEY, "")
    )


def current(view: View, cluster: ClusterConfig) -> SharedSettings:
    """The settings as the ConfigMap has them now."""
    return parse(data_of(view, cluster), cluster)


def errors(data: dict[str, str]) -> Iterator[str]:
    if (enabled := data.get(ENABLED_KEY, "").strip()).lower() not in ("", "true", "false"):
        yield f'data.{ENABLED_KEY}: {shown(enabled)} is neither "true" nor "false"'
    if (vip := data.get(VIP_KEY, "").strip()) and not _addresses(vip):
        yield f"data.{VIP_KEY}: {shown(vip)} is not an address, or one of each family separated by a comma; write it like 10.96.0.3"
    if len((image := data.get(IMAGE_KEY, "")).split()) > 1:
        yield f"data.{IMAGE_KEY}: {shown(image)} is not the name of an image; write it like registry.k8s.io/coredns/coredns:v1.12.1"


def warnings(data: dict[str, str]) -> Iterator[Warn]:
    for key in sorted(data.keys() - {ENABLED_KEY, VIP_KEY, IMAGE_KEY, *IGNORED_KEYS}):
        hint = INEFFECTIVE_KEYS.get(key, f"the keys are {ENABLED_KEY}, {VIP_KEY} and {IMAGE_KEY}")
        yield Warn(f"data.{key[:60]}: has no effect; {hint}")


def _addresses(text: str) -> tuple[net.Address, ...]:
    """Parses a list with at most one address of each family; empty if *text* is anything else."""
    parts = [part.strip() for part in text.split(",", 2)]
    addresses = tuple(map(net.address, parts)) if all(map(net.is_address, parts)) else ()
    return addresses if len({address.version for address in addresses}) == len(addresses) else ()
