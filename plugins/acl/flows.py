"""What access control lists cost a node in OpenFlow flows: their matches, expanded as ovn-controller expands them (OVN's lib/expr.c). Pure.

A match becomes alternatives. In each, a field that may have several values is a dimension: one costs as many flows as it has values,
several are a conjunctive match (ovs-fields(7)), which costs their sum and one. A list that needs connection tracking is two logical flows.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import reduce
from itertools import product
from math import prod
from operator import and_

from ovnloom.sdk import net
from ovnloom.sdk.net import BITS, Network

TOKEN = re.compile(r"\s*(&&|\|\||==|!=|<=|[(){},]|[@$]?[\w.:/\[\]]+)")
BOTH = frozenset({4, 6})
FAMILIES = {"ip4": frozenset({4}), "ip6": frozenset({6}), "icmp4": frozenset({4}), "icmp6": frozenset({6})}
ANY = ("inport", "outport", "arp")  # say nothing of a family
SPREAD = ("icmp4.type", "icmp6.type", "ip.proto")  # never a dimension: each value is an alternative
LOGICAL_FLOWS = {"pass": 1, "allow-stateless": 1}  # with the others, packets of new and of known connections have one each
MAX_PIECES = 20_000  # pieces of a block that are counted
WORK = 4 * MAX_PIECES  # pieces looked at for one answer: the leader gives it between two batches

Size = Callable[[str], int]
"""How many members a set (``$name``) or group (``@name``) has, as far as this node is concerned."""


def flows(match: str, action: str, size: Size, pieces: Pieces | None = None) -> int:
    """Of one list of ours, on a node where groups are as large as *size* says. Lists that are one answer share their *pieces*."""
    pieces = pieces or Pieces()
    return sum(alternative.cost(pieces) for alternative in _Match(match, size).whole()) * LOGICAL_FLOWS.get(action, 2)


@dataclass(frozen=True, slots=True)
class _Alternative:
    """*values*: how many each field may have; *blocks*: a field's one block, from which its *holes* are taken. There are *times* of it."""

    values: Mapping[str, int] = field(default_factory=dict)
    families: frozenset[int] | None = None
    blocks: Mapping[str, Network] = field(default_factory=dict)
    holes: tuple[tuple[str, Network], ...] = ()
    times: int = 1
    span: bool = False  # a range of values, not a list

    def cost(self, pieces: Pieces) -> int:
        holes: dict[str, list[Network]] = {}
        for name, hole in self.holes:
            holes.setdefault(name, []).append(hole)
        sizes = [pieces.of(self.blocks[name], holes[name]) if name in holes else number for name, number in self.values.items()]
        many = [n for n in sizes if n > 1]
        each = sum(many) + 1 if len(many) > 1 else prod(sizes)
        return each * self.times * len(self.families or "x") if all(sizes) else 0

    def __and__(self, other: _Alternative) -> _Alternative:
        both = self.families if other.families is None else other.families if self.families is None else self.families & other.families
        values = {**self.values, **other.values}
        return _Alternative(values, both, {**self.blocks, **other.blocks}, self.holes + other.holes, self.times * other.times)


class _Match:
    def __init__(self, text: str, size: Size) -> None:
        self._tokens, self._size = TOKEN.findall(text), size
        if "".join(self._tokens) != re.sub(r"\s", "", text):
            raise ValueError(f"cannot read {text}")
        self._tokens.reverse()

    def whole(self) -> list[_Alternative]:
        alternatives = self._terms()
        if self._tokens:
            raise ValueError(f"cannot read on at {self._tokens[-1]}")
        return [alternative for alternative in alternatives if alternative.families is None or alternative.families]

    def _terms(self) -> list[_Alternative]:
        parts, operator = [self._term()], ""
        while self._peek in ("&&", "||"):
            operator = self._tokens.pop()
            parts.append(self._term())
        if operator == "||":
            return _any([alternative for part in parts for alternative in part])
        return [reduce(and_, combination) for combination in product(*parts)]

    def _term(self) -> list[_Alternative]:
        if self._peek == "(":
            self._tokens.pop()
            alternatives = self._terms()
            self._tokens.pop()
            return alternatives
        word = self._tokens.pop()
        if word.isdigit() and self._peek == "<=":  # 1 <= tcp.dst <= 9
            _, name, _, last = (self._tokens.pop() for _ in range(4))
            return [_Alternative({name: masks(int(word), int(last))}, _families(name), span=True)]
        if self._peek not in ("==", "!="):
            return [_Alternative({}, _families(word))]
        equal, values = self._tokens.pop() == "==", self._values()
        if not equal:
            return [_Alternative({}, _families(word), {}, tuple((word, _block(value)) for value in values))]
        number = sum(self._size(value[1:]) if value[0] in "$@" else 1 for value in values)
        if word in SPREAD:
            return [_Alternative({}, _families(word), times=number)]
        return [_Alternative({word: number}, _families(word), {word: _block(values[0])} if "/" in values[0] else {})]

    @property
    def _peek(self) -> str:
        return self._tokens[-1] if self._tokens else ""

    def _values(self) -> list[str]:
        word = self._tokens.pop()
        if word != "{":
            return [word]
        values = []
        while word != "}":
            values.append(self._tokens.pop())
            word = self._tokens.pop()
        return values


def _any(alternatives: list[_Alternative]) -> list[_Alternative]:
    """Values of one and the same field are a dimension; else each is an alternative of its own, but that a range stays one."""
    fields = {tuple(alternative.values) for alternative in alternatives}
    if len(fields) == 1 and len(alternatives[0].values) == 1 and not any(alternative.holes for alternative in alternatives):
        [name] = alternatives[0].values
        return [_Alternative({name: sum(alternative.values[name] for alternative in alternatives)}, _families(name))]
    return [
        replace(alternative, values=dict.fromkeys(alternative.values, 1), times=prod(alternative.values.values()))
        if len(alternative.values) == 1 and not alternative.span
        else alternative
        for alternative in alternatives
    ]


def _families(name: str) -> frozenset[int] | None:
    return None if name in ANY else FAMILIES.get(name.partition(".")[0], BOTH)


def _block(text: str) -> Network:
    return net.network(text if "/" in text else f"{text}/{128 if ':' in text else 32}")


class _TooManyError(Exception):
    pass


class Pieces:
    """How many masked values a block is without its holes: each block is counted once, and all of them with ``WORK`` steps together.

    An address outside of a hole differs from it in one bit or another. OVN multiplies these alternatives out and drops those that
    another one covers. What remains are the prime implicants of "in no hole" (Nelson's theorem), and these can be found bit by bit.
    """

    def __init__(self) -> None:
        self.all_counted = True
        self._counts: dict[frozenset[str], int] = {}
        self._primes: dict[frozenset[str], frozenset[str]] = {}
        self._left = WORK
        self._found = 0

    def of(self, block: Network, holes: Iterable[Network]) -> int:
        """If they are more than can be counted: those that were found, and ``all_counted`` is false from then on."""
        width = BITS[block.version]
        bits = frozenset(f"{hole.first:0{width}b}"[block.prefix : hole.prefix] for hole in holes)
        if bits not in self._counts:
            self._found = 0
            try:
                self._counts[bits] = len(self._without(bits))
            except _TooManyError:
                self.all_counted = False
                self._counts[bits] = self._found
        return self._counts[bits]

    def _without(self, holes: frozenset[str]) -> frozenset[str]:
        """Masked values as text, such as ``1-0``. Of *holes*, the bits that are left to look at."""
        if not holes:
            return frozenset([""])
        if "" in holes:
            return frozenset()
        if holes not in self._primes:
            self._left -= len(holes)
            if self._left < 0:
                raise _TooManyError
            zeros, ones = (frozenset(hole[1:] for hole in holes if hole[0] == bit) for bit in "01")
            either = self._without(zeros | ones)  # whatever this bit is
            without = [f"-{rest}" if rest else "" for rest in either]
            without += [f"{bit}{rest}" for bit, side in (("0", zeros), ("1", ones)) for rest in self._without(side) - either]
            self._left -= len(without)
            self._found = max(self._found, len(without))  # the whole has at least as many as any part of it
            if len(without) > MAX_PIECES:
                raise _TooManyError
            self._primes[holes] = frozenset(without)
        return self._primes[holes]


def masks(first: int, last: int) -> int:
    """How many masked values the numbers from *first* to *last* become: the ends, and a mask for each bit in which one may leave them."""
    if first >= last:
        return int(first == last)
    below = (1 << ((first ^ last).bit_length() - 1)) - 1  # bits after the first in which they differ
    return (below & ~first).bit_count() + (below & last).bit_count() + 2
