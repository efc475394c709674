"""Reads matches of the northbound database (ovn-sb(5), "Expressions") and asks them about packets.

What this reader does not know, it refuses (``Unreadable``) instead of guessing.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from difflib import get_close_matches
from functools import lru_cache
from typing import NamedTuple, TypeAlias

from ovnloom.core.base.errors import Warn, shown
from ovnloom.core.base.net import BITS, literal
from ovnloom.sdk.pipeline.releases import AUDIT_FLAG

# What a packet has, by the names of ovn-sb(5). A field that it has not is not in here: any comparison with it is false.
Fields: TypeAlias = Mapping[str, int | str]

TEXT = frozenset({"inport", "outport"})
WIDTHS = {
    "eth.src": 48, "eth.dst": 48, "eth.type": 16, "vlan.vid": 12, "vlan.pcp": 3,
    "ip.proto": 8, "ip.dscp": 6, "ip.ecn": 2, "ip.ttl": 8, "ip4.src": 32, "ip4.dst": 32, "ip6.src": 128, "ip6.dst": 128, "ip6.label": 20,
    "arp.op": 16, "arp.spa": 32, "arp.tpa": 32, "arp.sha": 48, "arp.tha": 48,
    "icmp4.type": 8, "icmp4.code": 8, "icmp6.type": 8, "icmp6.code": 8,
    "tcp.src": 16, "tcp.dst": 16, "tcp.flags": 12, "udp.src": 16, "udp.dst": 16, "sctp.src": 16, "sctp.dst": 16,
    "pkt.mark": 32, "ct_label.obs_point_id": 32,
}  # fmt: skip
FLAGS = frozenset(
    {"ip", "ip4", "ip6", "icmp", "icmp4", "icmp6", "tcp", "udp", "sctp", "arp", "rarp", "nd", "nd_ns", "nd_na", "nd_rs", "nd_ra"}
    | {"eth.bcast", "eth.mcast", "ip4.mcast", "ip6.mcast", "igmp", "mldv1", "mldv2", "vlan.present"}
    | {"ip.is_frag", "ip.later_frag", "ip.first_frag", "flags.loopback", "ct_mark.blocked", AUDIT_FLAG}
    | {f"ct.{state}" for state in ("trk", "new", "est", "rel", "rpl", "inv", "dnat", "snat")}
)
# OVN tests these only for equality, or only positively, and leaves out a rule that does otherwise (ovn-sb(5), "nominal").
NOMINAL = TEXT | frozenset(
    {"eth.type", "ip.proto", "ip.dscp", "ip.ecn", "ip.ttl", "arp.op", "icmp4.type", "icmp4.code", "icmp6.type", "icmp6.code"}
    | {"ip", "ip4", "ip6", "icmp", "icmp4", "icmp6", "tcp", "udp", "sctp", "arp", "rarp", "igmp", "mldv1", "mldv2"}
    | {"nd", "nd_ns", "nd_na", "nd_rs", "nd_ra"}
)
# These are narrower than a byte, so OVN 25.03 gives them a mask. Open vSwitch takes none for them, and ``mf_set`` skips the field.
IGNORED = frozenset({"ip.dscp", "ip.ecn"})
_OTHER_PACKETS = {"ip4": "ip6", "ip6": "ip4", "arp": "ip", "rarp": "ip"}  # the IP packets that are not these
_PROTOCOL_NUMBERS = {"icmp4": {1}, "icmp6": {58}, "icmp": {1, 58}, "igmp": {2}, "tcp": {6}, "udp": {17}, "sctp": {132}}
MAX_NESTING = 100  # parentheses in one another, as OVN has it
_TOKEN = re.compile(r'\s*("(?:[^"\\]|\\.)*"|&&|\|\||[=!<>]=|[(){},!<>]|[@$]?[\w.:/-]+(?:\[[\d.]*\])?)')
_ORDER = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
_TURNED = {"<": ">", "<=": ">=", ">": "<", ">=": "<=", "==": "==", "!=": "!="}
_OPPOSITE = {"<": ">=", "<=": ">", ">": "<=", ">=": "<", "==": "!=", "!=": "=="}
_ETHERNET = re.compile(r"[0-9a-fA-F]{2}(?::[0-9a-fA-F]{2}){5}")


# Fields of packet headers that only OVN knows. Of these headers it has no others, so any other name is a mistake.
FURTHER = frozenset(
    {"eth.mcastv6", "vlan.tci", "ip.frag", "ip4.src_mcast", "nd_ns_mcast", "nd.target", "nd.sll", "nd.tll"}
    | {f"ip6.mcast_{group}" for group in ("rsvd", "all_nodes", "all_rtrs", "sol_node", "flood")}
    | {f"rarp.{field}" for field in ("op", "spa", "sha", "tpa", "tha")}
)
HEADERS = frozenset({"eth", "vlan", "ip", "ip4", "ip6", "icmp4", "icmp6", "arp", "rarp", "nd", "tcp", "udp", "sctp"})


class Unreadable(ValueError):
    """A match that this reader does not understand. The message says what of it."""


class Unknown(Unreadable):
    """OVN may understand it."""


def match_problems(field: str, match: str, *, drops: bool = False) -> Iterator[str]:
    """What is wrong with a *match* that somebody wrote into *field*. What OVN may understand, although ovnloom does not, is a ``Warn``.

    *drops*: it is of a rule that drops, whose row has its ``dropping_match``.
    """
    try:
        parser = _Parser(match)
        parser.whole()
    except Unknown as why:
        yield Warn(f"{field}: {shown(match)} may have no effect: {why}. Look into the log of ovn-controller")
    except Unreadable as why:
        yield f"{field}: OVN cannot read {shown(match)}: {why}; write it like ip4.src == 10.0.0.0/24 && tcp.dst == 80"
    else:
        inexpressible = [term.word for term in parser.rejected_terms if not (drops and _equivalent(term))]
        if inexpressible:
            word = inexpressible[-1]
            limit = f"cannot negate {word}" if word in FLAGS else f"tests {word} only for equality"
            effect = f"drops whatever {word} is" if drops else "has no effect"
            yield Warn(f"{field}: {shown(match)} {effect}: OVN {limit}; write the exceptions as a rule of higher priority")
        elif word := parser.ignored:
            yield Warn(f"{field}: {shown(match)} matches too much: OVN ignores {word}, so any value fits; match addresses or ports instead")


def dropping_match(match: str) -> str:
    """Returns *match* for a rule that drops, so that OVN does not leave the rule out.

    A term that OVN rejects, such as ``!tcp``, becomes a list of the values that it means. If there is no such list, it means every packet.
    """
    try:
        parser = _Parser(match)
        parser.whole()
    except Unreadable:
        return match
    tokens = list(parser.tokens)
    for term in reversed(parser.rejected_terms):
        replacement = f"({_equivalent(term) or '1'})"
        tokens[term.start : term.end] = [f"(!{replacement})" if term.negated else replacement]
    return " ".join(tokens) if parser.rejected_terms else match


class _RejectedTerm(NamedTuple):
    """The tokens from *start* to before *end*, about *word*. *negated*: by what surrounds them; *test* includes that."""

    start: int
    end: int
    word: str
    negated: bool
    test: Test


def _equivalent(term: _RejectedTerm) -> str:
    """Returns a term without negation that matches the same packets, as far as OVN knows them; empty if there is none."""
    if term.word == "ip":  # it means other frames, and must not drop the rest
        return "arp || rarp"
    if term.word in _OTHER_PACKETS:
        return _OTHER_PACKETS[term.word]
    if term.word in _PROTOCOL_NUMBERS:
        field = "ip.proto"
        values = [value for value in range(256) if value not in _PROTOCOL_NUMBERS[term.word]]
    elif WIDTHS.get(term.word) == 8:
        field = term.word
        try:
            values = [value for value in range(256) if term.test({field: value}, Names({}, {}))]
        except Unreadable:  # it names a set
            return ""
    else:
        return ""
    return f"{field} == {{{', '.join(map(str, values))}}}" if values else "0"


class Values(NamedTuple):
    """Numbers, and pairs of value and mask."""

    plain: frozenset[int]
    masked: tuple[tuple[int, int], ...]

    def hold(self, value: int) -> bool:
        return value in self.plain or (bool(self.masked) and any(value & mask == want for want, mask in self.masked))


class Names:
    """What ``$name`` (addresses and blocks) and ``@name`` (ports) stand for."""

    def __init__(self, sets: Mapping[str, Iterable[str]], groups: Mapping[str, frozenset[str]]) -> None:
        self._sets, self._groups = sets, groups
        self._read: dict[tuple[str, int], Values] = {}

    def addresses(self, name: str, width: int) -> Values:
        """Those that fit a field of *width* bits. Raises ``Unreadable`` if there is no such set."""
        if (values := self._read.get((name, width))) is None:
            if name not in self._sets:
                raise Unreadable(f"there is no address set {name}")
            values = self._read[name, width] = _values(self._sets[name], width)
        return values

    def ports(self, name: str) -> frozenset[str]:
        """Raises ``Unreadable`` if there is no such group."""
        if name not in self._groups:
            raise Unreadable(f"there is no port group {name}")
        return self._groups[name]


def resident(port: str) -> str:
    """The flag of a packet that is on the chassis of *port*."""
    return f"is_chassis_resident({port})"


Test: TypeAlias = Callable[[Fields, Names], bool]


@lru_cache(maxsize=100_000)
def parse(text: str) -> Test:
    """The test that OVN makes of *text*. Raises ``Unreadable``, and so may the test."""
    return _Parser(text).whole()


def _tokens(text: str) -> list[str]:
    tokens, at = [], 0
    while at < len(text.rstrip()):
        if (token := _TOKEN.match(text, at)) is None:
            raise Unknown(f"what is {text[at : at + 20].strip()!r} in a match?")
        tokens.append(token[1])
        at = token.end()
    return tokens


class _Parser:
    def __init__(self, text: str) -> None:
        self.tokens, self.at = _tokens(text), 0
        self.rejected = ""  # of the term that is being read: a word for which OVN leaves out the whole rule
        self.rejected_terms: list[_RejectedTerm] = []
        self.ignored = ""  # a field whose value OVN does not compare

    def whole(self) -> Test:
        test = self.terms(negated=False, depth=0)
        if self.peek():
            raise Unreadable(f"{self.peek()!r} comes after the end of the match")
        return (lambda f, n: False) if self.rejected_terms else test

    def next(self) -> str:
        if self.at >= len(self.tokens):
            raise Unreadable("the match ends too early")
        self.at += 1
        return self.tokens[self.at - 1]

    def peek(self) -> str:
        return self.tokens[self.at] if self.at < len(self.tokens) else ""

    def expect(self, token: str) -> None:
        if (actual := self.next()) != token:
            raise Unreadable(f"{actual!r} stands where {token!r} should")

    def terms(self, *, negated: bool, depth: int) -> Test:
        parts, operators = [self.term(negated=negated, depth=depth)], set()
        while self.peek() in ("&&", "||"):
            operators.add(self.next())
            parts.append(self.term(negated=negated, depth=depth))
        if len(operators) > 1:
            raise Unreadable("&& and || need parentheses between them")
        if len(parts) == 1:
            return parts[0]
        deciding = (operators == {"||"}) != negated  # De Morgan

        def test(fields: Fields, names: Names) -> bool:
            for part in parts:
                if part(fields, names) == deciding:
                    return deciding
            return not deciding

        return test

    def term(self, *, negated: bool, depth: int) -> Test:
        if depth > MAX_NESTING:
            raise Unreadable("it is nested too deep")
        # "not" goes down to the comparisons before what a field requires is added: !(tcp.dst == 80) is about TCP, too
        if self.peek() == "!":
            self.next()
            return self.term(negated=not negated, depth=depth + 1)
        if self.peek() == "(":
            self.next()
            test = self.terms(negated=negated, depth=depth + 1)
            self.expect(")")
            return test
        start, self.rejected = self.at, ""
        test = self._simple_term(negated)
        if self.rejected:
            self.rejected_terms.append(_RejectedTerm(start, self.at, self.rejected, negated, test))
        return test

    def _simple_term(self, negated: bool) -> Test:
        word = self.next()
        if word in ("0", "1") and self.peek() not in _OPPOSITE:
            value = (word == "1") != negated
            return lambda f, n: value
        if word in WIDTHS or word in TEXT:
            return self._compared(word, negated)
        if word in FLAGS:
            return self._flag(word, negated)
        if word == "is_chassis_resident":
            self.expect("(")
            flag = resident(_text(self.next()))
            self.expect(")")
            return lambda f, n: (flag in f) != negated
        if word == "{" or (self.peek() in _OPPOSITE and (word[0].isdigit() or word[0] in '"$@' or ":" in word)):
            self.at -= 1
            return self._range(negated)
        raise _unknown_field(word)

    def _flag(self, word: str, negated: bool) -> Test:
        if self.peek() in ("==", "!="):
            unlike = self.next() == "!="
            if (bit := self.next()) not in ("0", "1"):
                raise Unreadable(f"{word} is 0 or 1")
            negated ^= unlike != (bit == "0")
        if negated and word in NOMINAL:
            self.rejected = word
        return lambda f, n: (word in f) != negated

    def _compared(self, field: str, negated: bool) -> Test:
        sign = self.next()
        if sign not in _OPPOSITE:
            raise Unreadable(f"{field} is compared with nothing")
        return self._applied(field, sign, self.constants(), negated)

    def _applied(self, field: str, sign: str, constants: list[str], negated: bool) -> Test:
        if negated:
            sign = _OPPOSITE[sign]
        test = _comparison(field, sign, constants)
        if field in NOMINAL and sign != "==":
            self.rejected = field
        if field in IGNORED:
            self.ignored = field
            return lambda f, n: field in f
        return test

    def _range(self, negated: bool) -> Test:
        """``80 <= tcp.dst <= 90``, or the first half of it."""
        low, sign, field = self.constants(), self.next(), self.next()
        if field not in WIDTHS and field not in TEXT:
            raise _unknown_field(field)
        first = self._applied(field, _TURNED[sign], low, negated)
        if self.peek() not in _ORDER:
            return first
        second = self._applied(field, self.next(), self.constants(), negated)
        if negated:
            return lambda f, n: first(f, n) or second(f, n)
        return lambda f, n: first(f, n) and second(f, n)

    def constants(self) -> list[str]:
        if self.peek() != "{":
            return [self.next()]
        self.next()
        values = [self.next()]
        while (token := self.next()) != "}":
            if token != ",":  # commas may be left out
                self.at -= 1
            values.append(self.next())
        return values


def _unknown_field(word: str) -> Unreadable:
    if word == "igmp.type":  # stored objects have it, and must stay valid
        return Unknown(f"OVN has no field {word}")
    """A part of a field, ``ip4.src[0..7]``, is known to OVN alone."""
    name, known = word.partition("[")[0], FLAGS | FURTHER | TEXT | WIDTHS.keys()
    close = [] if name in known else get_close_matches(name, sorted(known), 1, cutoff=0.8)
    if close or (name not in known and name.partition(".")[0] in HEADERS):
        return Unreadable(f"there is no field {name}" + (f", did you mean {close[0]}?" if close else ""))
    return Unknown(f"the field {word} is not known here")


def _comparison(field: str, sign: str, constants: list[str]) -> Test:
    if field in TEXT:
        return _port(field, sign, constants)
    width = WIDTHS[field]
    if sign in _ORDER:
        if len(constants) != 1 or constants[0][0] in "@$":
            raise Unreadable(f"{field} {sign} takes one number")
        bound, mask = _number(constants[0], width)
        if mask is not None:
            raise Unreadable(f"{field} {sign} takes a number without mask")
        than = _ORDER[sign]
        return lambda f, n: field in f and than(f[field], bound)
    equal = sign == "=="
    sets = [constant[1:] for constant in constants if constant[0] == "$"]
    values = _values([constant for constant in constants if constant[0] != "$"], width, strict=True)

    def test(fields: Fields, names: Names) -> bool:
        value = fields.get(field)
        if not isinstance(value, int):
            return False
        return (values.hold(value) or (bool(sets) and any(names.addresses(name, width).hold(value) for name in sets))) == equal

    return test


def _port(field: str, sign: str, constants: list[str]) -> Test:
    if sign in _ORDER:
        raise Unreadable(f"{field} has no order")
    groups = [constant[1:] for constant in constants if constant[0] == "@"]
    ports = frozenset(_text(constant) for constant in constants if constant[0] != "@")
    return lambda f, n: field in f and (f[field] in ports or any(f[field] in n.ports(constant) for constant in groups))


def _text(constant: str) -> str:
    if constant[0] != '"':
        raise Unreadable(f"{constant!r} is no name in quotation marks")
    return constant[1:-1].replace('\\"', '"').replace("\\\\", "\\")


def _values(constants: Iterable[str], width: int, *, strict: bool = False) -> Values:
    plain, masked = set(), []
    for constant in constants:
        try:
            value, mask = _number(constant, width)
        except Unreadable:
            if strict:
                raise
            continue
        if mask is None:
            plain.add(value)
        else:
            masked.append((value & mask, mask))
    return Values(frozenset(plain), tuple(masked))


def _number(constant: str, width: int) -> tuple[int, int | None]:
    """Value and mask. Raises ``Unreadable`` for what does not fit in *width* bits."""
    try:
        if _ETHERNET.fullmatch(constant):
            value, mask, bits = int(constant.replace(":", ""), 16), None, 48
        elif ":" in constant or "." in constant:
            head, slash, prefix = constant.partition("/")
            if (address := literal(head)) is None or (slash and int(prefix) > BITS[address.version]):
                raise ValueError(constant)
            value, bits = address.value, BITS[address.version]
            mask = (1 << bits) - (1 << bits - int(prefix)) if slash else None
        else:
            value = int(constant, 16 if constant[:2] in ("0x", "0X") else 10)
            mask, bits = None, max(value.bit_length(), 1)
            if bits <= width:
                bits = width
    except ValueError:
        raise (Unknown if "/" in constant else Unreadable)(f"{constant!r} is no constant that is known here") from None  # it has a mask
    if bits != width:
        raise Unreadable(f"{constant!r} does not fit a field of {width} bits")
    return value, mask
