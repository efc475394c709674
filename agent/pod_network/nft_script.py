"""Scripts for ``nft -f`` that make a pod's table, or turn one table into another. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from ovnloom.agent.firewall.nft import TABLE
from ovnloom.core.desired.pod_network import NftChain, NftElement, NftMap

_IN_TABLE = f"inet {TABLE}"


@dataclass(frozen=True, slots=True)
class Table:
    """*elements* has for each map the values by their keys, as nft reads them."""

    chains: Mapping[str, NftChain] = field(default_factory=dict)
    maps: Mapping[str, NftMap] = field(default_factory=dict)
    elements: Mapping[str, Mapping[str, str]] = field(default_factory=dict)

    @classmethod
    def of(cls, values: Collection[object]) -> Table:
        """Of those *values* that are about nftables."""
        maps = {value.name: value for value in values if isinstance(value, NftMap)}
        elements: dict[str, dict[str, str]] = {name: {} for name in maps}
        for value in values:
            if isinstance(value, NftElement):
                separator = " " if maps[value.map].type.endswith(": verdict") else " . "
                elements[value.map][" . ".join(map(str, value.match))] = separator.join(map(str, value.value))
        return cls({value.name: value for value in values if isinstance(value, NftChain)}, maps, elements)

    def __bool__(self) -> bool:
        return bool(self.chains or self.maps)


def ruleset(table: Table) -> str:
    return f"add table {_IN_TABLE}\n{_script(_changes(Table(), table))}" if table else ""


def difference(old: Table, new: Table) -> str | None:
    """Turns *old* into *new*, and names only what differs. ``None``: the kernel cannot change that in place."""
    same_maps = all(new.maps.get(name, nft_map) == nft_map for name, nft_map in old.maps.items())
    same_hooks = all(new.chains.get(name, chain).hook == chain.hook for name, chain in old.chains.items())
    return _script(_changes(old, new)) if old and new and same_maps and same_hooks else None


def _script(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in lines)


def _changes(old: Table, new: Table) -> Iterator[str]:
    """Yields the commands. Everything is made before it is referred to, and deleted after the last reference."""
    yield from _additions(old, new)
    for name, chain in old.chains.items():
        if new.chains.get(name) != chain:
            yield f"flush chain {_IN_TABLE} {name}"
    for name, elements in new.elements.items():
        yield from _element_changes(name, old.elements.get(name, {}), elements)
    for name, chain in new.chains.items():
        if old.chains.get(name) != chain:
            yield from (f"add rule {_IN_TABLE} {name} {rule}" for rule in chain.rules)
    yield from _deletions(old, new)


def _additions(old: Table, new: Table) -> Iterator[str]:
    for name, chain in new.chains.items():
        if name not in old.chains:
            hook = f" {{ {chain.hook}; policy accept; }}" if chain.hook else ""
            yield f"add chain {_IN_TABLE} {name}{hook}"
    for name, nft_map in new.maps.items():
        if name not in old.maps:
            yield _declaration(nft_map)


def _element_changes(name: str, old: Mapping[str, str], new: Mapping[str, str]) -> Iterator[str]:
    stale = [key for key, value in old.items() if new.get(key) != value]
    if stale:
        yield f"delete element {_IN_TABLE} {name} {{ {', '.join(stale)} }}"
    added = [f"{key} : {value}" if value else key for key, value in new.items() if old.get(key) != value]
    if added:
        lines = ",\n".join(added)  # one for each, because nft quotes the line of a mistake
        yield f"add element {_IN_TABLE} {name} {{\n{lines}\n}}"


def _deletions(old: Table, new: Table) -> Iterator[str]:
    for name, nft_map in old.maps.items():
        if name not in new.maps:
            yield f"delete {_word(nft_map)} {_IN_TABLE} {name}"
    for name in old.chains:
        if name not in new.chains:
            yield f"delete chain {_IN_TABLE} {name}"


def _word(nft_map: NftMap) -> str:
    return "map" if ":" in nft_map.type else "set"


def _declaration(nft_map: NftMap) -> str:
    flags = [*(["interval"] if nft_map.interval else []), *(["dynamic", "timeout"] if nft_map.timeout else [])]
    options = f" flags {', '.join(flags)};" if flags else ""
    options += f" timeout {nft_map.timeout}s; size 65535;" if nft_map.timeout else ""
    return f"add {_word(nft_map)} {_IN_TABLE} {nft_map.name} {{ type {nft_map.type};{options} }}"
