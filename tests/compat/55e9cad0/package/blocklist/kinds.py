from ovnloom.sdk import Fields, Kind, Object, Status, View
from ovnloom.sdk.net import by_family


class BlocklistSpec(Fields):
    networks: tuple[str, ...] = ()
    until: str = ""


class BlocklistStatus(Status):
    expired: bool = False


class Blocklist(Object):
    spec: BlocklistSpec = BlocklistSpec()
    status: BlocklistStatus = BlocklistStatus()


BLOCKLISTS = Kind("example.com", "v1", "blocklists", "Blocklist", Blocklist, namespaced=False)


def blocked(view: View) -> tuple[str, ...]:
    """The networks of all lists that are in force."""
    return tuple(network for one in view.list(BLOCKLISTS) if not one.status.expired for network in one.spec.networks)


def families(networks: tuple[str, ...]) -> list[tuple[int, list[str]]]:
    return [(family, blocks) for family, blocks in zip((4, 6), by_family(networks), strict=True) if blocks]
