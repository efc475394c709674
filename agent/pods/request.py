"""A CNI request as it came over the socket, read and checked before anything is done. Pure.

The codes are those of the CNI specification, "Error"; ours start at 100.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Generic, TypeVar

import msgspec

from ovnloom.core.base.errors import shown
from ovnloom.core.kube.names import DEFAULT_PROVIDER

VERSIONS = ("0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0")
NEWEST_FOR_ERRORS = "1.0.0"  # of an error whose request named no version

INCOMPATIBLE, UNKNOWN_CONTAINER, ENVIRONMENT, UNDECODABLE, CONFIGURATION, TRY_AGAIN, NOT_AVAILABLE = 1, 3, 4, 6, 7, 11, 50
FAILED, DIFFERS, BUG = 100, 101, 102

_CONTAINER = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.\-]*", re.ASCII)
_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]*[a-z0-9])?", re.ASCII)
_INTERFACE = re.compile(r"[!-~]{1,15}", re.ASCII)  # what Linux takes, see dev_valid_name
_UID = re.compile(r"[A-Za-z0-9\-]{1,64}", re.ASCII)
_PATH = re.compile(r"/[!-~]*", re.ASCII)


class CniError(Exception):
    """What the runtime is told. *message* says what is wrong, *details* may say more."""

    def __init__(self, code: int, message: str, details: str = "", *, version: str = "") -> None:
        super().__init__(message)
        self.code, self.message, self.details, self.version = code, message, details, version

    def body(self) -> bytes:
        answer: dict[str, object] = {"cniVersion": self.version or NEWEST_FOR_ERRORS, "code": self.code, "msg": self.message}
        return msgspec.json.encode(answer | ({"details": self.details} if self.details else {}))


class ValidAttachment(msgspec.Struct, rename={"container": "containerID"}, frozen=True):
    """A container's interface that the runtime knows of (GC)."""

    container: str
    ifname: str


class PreviousInterface(msgspec.Struct, frozen=True):
    name: str
    mac: str = ""
    sandbox: str = ""


class PreviousIp(msgspec.Struct, frozen=True):
    address: str
    gateway: str = ""
    interface: int | None = None


class PreviousRoute(msgspec.Struct, frozen=True):
    dst: str
    gw: str = ""


class PreviousResult(msgspec.Struct, frozen=True):
    """What ADD answered, as far as CHECK looks at it."""

    interfaces: tuple[PreviousInterface, ...] = ()
    ips: tuple[PreviousIp, ...] = ()
    routes: tuple[PreviousRoute, ...] = ()


PLUGIN = "kube-ovn"
INTERFACE = "eth0"  # a pod's interface in the default network


class WantedRoute(msgspec.Struct, frozen=True):
    """A route that a network configuration adds. An empty *dst* is the default route."""

    dst: str = ""
    gw: str = ""


class IpamSection(msgspec.Struct, frozen=True):
    """What the configuration of another plugin says to us, when it wants addresses."""

    provider: str | None = None
    routes: tuple[WantedRoute, ...] | None = None


_RENAMED = {
    "cni_version": "cniVersion",
    "previous": "prevResult",
    "attachments": "cni.dev/valid-attachments",
    "device": "deviceID",
    "vhost_user": "vhost_user_socket_volume_name",
}


class MinimalConfiguration(msgspec.Struct, rename={"cni_version": "cniVersion"}, frozen=True):
    """What DEL reads of the network configuration. The rest may be what ADD refused: a pod that cannot be deleted would stay for ever."""

    cni_version: str = ""
    name: str = ""
    type: str | None = None


class Configuration(MinimalConfiguration, rename=_RENAMED, frozen=True):
    """The network configuration, as far as anybody reads it."""

    provider: str | None = None
    routes: tuple[WantedRoute, ...] | None = None
    ipam: msgspec.Raw = msgspec.Raw()
    device: str | None = None
    vhost_user: str | None = None
    previous: PreviousResult | None = None
    attachments: tuple[ValidAttachment, ...] | None = None


ConfigurationType = TypeVar("ConfigurationType", bound=MinimalConfiguration)


class _Body(msgspec.Struct, Generic[ConfigurationType], frozen=True):
    env: dict[str, str]
    config: ConfigurationType
    netns_inode: int = 0


@dataclass(frozen=True, slots=True)
class Request:
    """A checked request. Which fields are set depends on the verb; *uid* is ``""`` if the runtime does not say. *netns_inode* is the number
    of the namespace *netns*, if that path may be visible to the runtime alone, else 0.

    *provider* names the network of the interface. *only_addresses*: another plugin, like macvlan, makes the interface, and asks for its
    addresses. *routes* are those that the network configuration adds.
    """

    verb: str
    version: str
    container: str = ""
    interface: str = ""
    netns: str = ""
    namespace: str = ""
    pod: str = ""
    uid: str = ""
    previous: PreviousResult | None = None
    attachments: tuple[ValidAttachment, ...] = ()
    netns_inode: int = 0
    provider: str = DEFAULT_PROVIDER
    only_addresses: bool = False
    routes: tuple[WantedRoute, ...] = ()


VERBS = ("add", "del", "check", "gc", "status")
_decoder, _decoder_of_del = msgspec.json.Decoder(_Body[Configuration]), msgspec.json.Decoder(_Body[MinimalConfiguration])


def parse(verb: str, body: bytes) -> Request:
    """Reads and checks a request. Raises ``CniError`` with the first thing that is wrong."""
    if verb not in VERBS:
        raise CniError(ENVIRONMENT, f"there is no command {shown(verb)}; there are {', '.join(VERBS)}")
    try:
        decoded = _decoder_of_del.decode(body) if verb == "del" else _decoder.decode(body)
    except msgspec.ValidationError as error:
        code = ENVIRONMENT if "`$.env" in str(error) else CONFIGURATION if "`$.config" in str(error) else UNDECODABLE
        raise CniError(code, f"the request is malformed: {error}") from error
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise CniError(UNDECODABLE, f"the request cannot be read as JSON: {error}") from error
    config = decoded.config
    if not config.cni_version:
        raise CniError(CONFIGURATION, "the network configuration has no cniVersion")
    if config.cni_version not in VERSIONS:
        message = f"CNI version {shown(config.cni_version)} is not supported; supported are {', '.join(VERSIONS)}"
        raise CniError(INCOMPATIBLE, message, f"supported: {' '.join(VERSIONS)}")
    try:
        if not config.name:
            raise CniError(CONFIGURATION, "the network configuration has no name")
        request = _request(verb, decoded.env, config) if isinstance(config, Configuration) else _deletion(decoded.env, config)
        return replace(request, netns_inode=decoded.netns_inode)
    except CniError as error:
        error.version = config.cni_version
        raise


def _deletion(env: Mapping[str, str], config: MinimalConfiguration) -> Request:
    """It must succeed when everything else is gone: neither the namespace nor the pod is needed."""
    return Request("del", config.cni_version, _container(env), _interface(env), only_addresses=_is_of_another(config))


def _is_of_another(config: MinimalConfiguration) -> bool:
    return config.type not in (None, PLUGIN)


def _request(verb: str, env: Mapping[str, str], config: Configuration) -> Request:
    version, only_addresses = config.cni_version, _is_of_another(config)
    container, interface = ("", INTERFACE) if verb in ("status", "gc") else (_container(env), _interface(env))
    asked = _section_of_ipam(config.ipam) if only_addresses else IpamSection(config.provider, config.routes)
    provider = _provider(asked.provider or "", interface, config.type or PLUGIN)
    if verb == "status":
        return Request(verb, version, provider=provider)
    if verb == "gc":
        if config.attachments is None:
            raise CniError(CONFIGURATION, "GC needs cni.dev/valid-attachments in the network configuration")
        return Request(verb, version, attachments=config.attachments, provider=provider, only_addresses=only_addresses)
    if verb == "check" and config.previous is None:
        raise CniError(CONFIGURATION, "CHECK needs prevResult in the network configuration")
    if not only_addresses and (config.device or config.vhost_user):
        field = "deviceID" if config.device else "vhost_user_socket_volume_name"
        raise CniError(CONFIGURATION, f"{field}: a pod's interface is a veth pair here, and no device; take {field} out")
    netns = env.get("CNI_NETNS", "")
    if not _PATH.fullmatch(netns) or len(netns) > 4095:
        raise CniError(ENVIRONMENT, f"CNI_NETNS: {shown(netns)} is not an absolute path")
    arguments = _arguments(env.get("CNI_ARGS", ""))
    namespace, pod = _name(arguments, "K8S_POD_NAMESPACE"), _name(arguments, "K8S_POD_NAME")
    uid = arguments.get("K8S_POD_UID", "")
    if uid and not _UID.fullmatch(uid):
        raise CniError(ENVIRONMENT, f"CNI_ARGS: K8S_POD_UID {shown(uid)} is not a uid")
    return Request(
        verb,
        version,
        container,
        interface,
        netns,
        namespace,
        pod,
        uid,
        config.previous,
        provider=provider,
        only_addresses=only_addresses,
        routes=asked.routes or (),
    )


def _section_of_ipam(section: msgspec.Raw) -> IpamSection:
    try:
        return msgspec.json.decode(section, type=IpamSection)
    except msgspec.DecodeError as error:
        raise CniError(CONFIGURATION, f"ipam cannot be read: {error}") from error


def _provider(name: str, interface: str, plugin: str) -> str:
    """The network that a call is for. Raises ``CniError`` if the configuration does not say it, or names the default one once more."""
    if name and not _NAME.fullmatch(name):
        raise CniError(CONFIGURATION, f"provider {shown(name)}: write it like second.default.ovn, in small letters")
    if plugin != PLUGIN and name in ("", DEFAULT_PROVIDER):
        like = "the NetworkAttachmentDefinition's name and Namespace, like second.default"
        raise CniError(CONFIGURATION, f"{shown(plugin)} asks for an address, but names no secondary network: set ipam.provider to {like}")
    if name in ("", DEFAULT_PROVIDER) and interface != INTERFACE:
        like = "the NetworkAttachmentDefinition's name and Namespace with ovn behind them, like second.default.ovn"
        raise CniError(CONFIGURATION, f"{shown(interface)}: in the default network a pod has {INTERFACE} alone; set provider to {like}")
    return name or DEFAULT_PROVIDER


def _container(env: Mapping[str, str]) -> str:
    container = env.get("CNI_CONTAINERID", "")
    if not _CONTAINER.fullmatch(container) or len(container) > 255:
        raise CniError(ENVIRONMENT, f"CNI_CONTAINERID: {shown(container)} is not a container id (letters, digits, _ . -)")
    return container


def _interface(env: Mapping[str, str]) -> str:
    name = env.get("CNI_IFNAME", "")
    if not _INTERFACE.fullmatch(name) or name in (".", "..") or "/" in name or ":" in name:
        raise CniError(ENVIRONMENT, f"CNI_IFNAME: {shown(name)} is not an interface name (1 to 15 characters, no / or :)")
    return name


def _arguments(text: str) -> dict[str, str]:
    arguments: dict[str, str] = {}
    for pair in filter(None, text.split(";")):
        key, equals, value = pair.partition("=")
        if not equals or not key:
            raise CniError(ENVIRONMENT, f"CNI_ARGS: {shown(pair)} is not KEY=VALUE")
        arguments[key] = value
    return arguments


def _name(arguments: Mapping[str, str], key: str) -> str:
    value = arguments.get(key, "")
    if not value:
        raise CniError(ENVIRONMENT, f"CNI_ARGS has no {key}")
    if not _NAME.fullmatch(value) or len(value) > 253:
        raise CniError(ENVIRONMENT, f"CNI_ARGS: {key} {shown(value)} is not a name that Kubernetes allows")
    return value
