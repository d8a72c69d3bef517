r"""Regular expressions for names of topics, matched in time proportional to the name.

The language is RE2's, which Kafka's clients write for subscriptions that the broker evaluates. The
alphabet is small: a name has letters, digits, ``.``, ``_`` and ``-``, and an expression must match
all of it. So this is no general engine, and it keeps no groups. Transactional ids are matched, too,
with the characters that they have.

An expression is parsed into a tree. Every character set in it is a numbered *position*, and a bit
mask for each says which positions may follow it (Glushkov's automaton). Matching keeps the set of
active positions as one integer and caches its transitions, so similar names cost one lookup per
character. There is no backtracking, so no expression can take exponential time.

Zero-width assertions (``^``, ``$``, ``\b``) depend on the characters before and after them. So
masks are kept for each relevant pair: whether there is a character, and whether it is a word
character.

The package ``google-re2`` is fast enough, and the tests compare this module with it. It is not used
here only because it has no wheel for musl, so Ottla could not be installed on Alpine without a C++
compiler. When that wheel exists, it should replace this module and its parser.
"""

from collections import OrderedDict
from collections.abc import Iterable
from functools import reduce
from itertools import pairwise
from operator import or_
from typing import Final

from msgspec import Struct

from ottla.coordinator.consumer.topic_expression_syntax import (
    ALPHABET,
    WORD,
    Characters,
    CharacterSet,
    Choice,
    Node,
    Parser,
    Repeat,
    Sequence,
    ZeroWidthAssertion,
)
from ottla.model.errors import InvalidRegularExpressionError
from ottla.model.limits import MIB
from ottla.model.replacing import replace

TOPIC_EXPRESSION_CHARACTERS_MAX: Final = 1_000
"""The longest regular expression in a subscription. Readable ones are shorter, and matching each
topic takes time proportional to the length.
"""

TOPIC_EXPRESSION_POSITIONS_MAX: Final = 1_000
"""Character positions in a subscription's regular expression, with counted repetitions expanded.
The worst expression of this size takes a few milliseconds for the longest topic name.
"""

TOPIC_EXPRESSION_SETS_MAX: Final = 2_000
"""DFA states that are cached per regular expression to match similar names faster: about a
megabyte.
"""

PATTERN_CACHE_BYTES_MAX: Final = 16 * MIB
"""The memory for the compiled expressions of all groups, which holds about 700 ordinary ones.
Compiling one again takes a fifth of a millisecond."""

_PATTERN_BYTES: Final = 3_000
_CHARACTER_BYTES: Final = 400
_STATE_BYTES: Final = 450
_STEP_BYTES: Final = 40
"""The memory of a pattern, of a character of its expression, of a state and of a transition."""

_POSITIONS_OF_LOOK: Final = 10
"""What it costs: many repetitions of something with one in it are linked each with each."""


def _looks(node: Node) -> bool:
    """Return whether it depends on the place whether a node may match nothing."""
    match node:
        case ZeroWidthAssertion():
            return True
        case CharacterSet():
            return False
        case Repeat():
            return _looks(node.part)
        case _:
            return any(map(_looks, node.parts))


def _positions(node: Node) -> int:
    """Return how many positions a node takes at most, before anything so large is made."""
    match node:
        case CharacterSet():
            return 1
        case ZeroWidthAssertion():
            return _POSITIONS_OF_LOOK
        case Repeat():
            return _positions(node.part) * max(1, node.least, node.most or 0)
        case _:
            return max(1, sum(map(_positions, node.parts)))


class _DfaState(dict[str, "_DfaState"]):
    """The positions that a name may have come to, and what becomes of them with each character."""

    __slots__ = ("_pattern", "is_match", "kind", "positions")

    def __init__(self, pattern: TopicPattern, positions: int, kind: str) -> None:
        super().__init__()
        self._pattern = pattern
        self.positions = positions
        self.kind = kind
        """The kind of the last character; see :func:`_kind`."""
        self.is_match = pattern.ends(self)

    def __missing__(self, character: str) -> _DfaState:
        came = self[character] = self._pattern.step(self, character)
        return came


class _Part(Struct, frozen=True):
    """What a part of an expression may begin and end with, as masks of positions."""

    first: int
    last: int
    is_empty: bool
    """Whether the part can match the empty string."""


class _Place:
    """Which positions follow which where a character of one kind is before, and one behind."""

    def __init__(self, tree: Node, before: str, behind: str) -> None:
        self._holds = {
            "^": before == _OUTSIDE,
            "$": behind == _OUTSIDE,
            "b": (before == _IN_WORD) != (behind == _IN_WORD),
            "B": (before == _IN_WORD) == (behind == _IN_WORD),
        }
        self.sets: list[Characters] = []
        self._follow: list[int] = []
        self._of_eight: dict[tuple[int, int], int] = {}
        self.whole = self._add(tree)

    @property
    def memory_bytes(self) -> int:
        """The approximate memory of its masks, which have a bit for each position."""
        return (len(self._follow) + len(self._of_eight)) * (60 + len(self._follow) // 16)

    def behind(self, positions: int) -> int:
        """Return the positions that may follow one of ``positions``; by eights, which recur."""
        found = 0
        length = (positions.bit_length() + 7) // 8
        for eight in enumerate(positions.to_bytes(length, "little")):
            if eight[1]:
                follow = self._of_eight.get(eight)
                if follow is None:
                    start, bits = 8 * eight[0], eight[1]
                    each = (self._follow[start + bit] for bit in range(8) if bits >> bit & 1)
                    follow = self._of_eight[eight] = reduce(or_, each)
                found |= follow
        return found

    def _add(self, node: Node) -> _Part:
        match node:
            case CharacterSet():
                position = 1 << len(self.sets)
                self.sets.append(node.characters)
                self._follow.append(0)
                return _Part(position, position, is_empty=False)
            case ZeroWidthAssertion():
                return _Part(0, 0, is_empty=self._holds[node.kind])
            case Sequence():
                return reduce(self._join, map(self._add, node.parts), _EMPTY)
            case Choice():
                parts = [self._add(part) for part in node.parts]
                return _Part(
                    reduce(or_, (part.first for part in parts)),
                    reduce(or_, (part.last for part in parts)),
                    is_empty=any(part.is_empty for part in parts),
                )
            case Repeat():
                return self._repeat(node)

    def _repeat(self, node: Repeat) -> _Part:
        count = max(1, node.least) if node.most is None else node.most
        parts = [self._add(node.part) for _ in range(count)]
        if not parts:
            return _EMPTY
        if node.most is None:
            self._link(parts[-1].last, parts[-1].first)
        if _looks(node.part):
            may_lack = (
                replace(part, is_empty=part.is_empty or number >= node.least)
                for number, part in enumerate(parts)
            )
            return reduce(self._join, may_lack, _EMPTY)
        # Those that are lacking may as well be the last: then each leads to the next alone.
        for part, following in pairwise(parts):
            self._link(part.last, following.first)
        least = 0 if parts[0].is_empty else node.least
        last = reduce(or_, (part.last for part in parts[max(0, least - 1) :]))
        return _Part(parts[0].first, last, is_empty=least == 0)

    def _join(self, left: _Part, right: _Part) -> _Part:
        self._link(left.last, right.first)
        return _Part(
            left.first | (right.first if left.is_empty else 0),
            right.last | (left.last if right.is_empty else 0),
            is_empty=left.is_empty and right.is_empty,
        )

    def _link(self, last: int, first: int) -> None:
        while last and first:
            lowest = last & -last
            self._follow[lowest.bit_length() - 1] |= first
            last ^= lowest


_EMPTY: Final = _Part(0, 0, is_empty=True)

_OUTSIDE: Final = ""
_IN_WORD: Final = "w"


def _kind(character: str) -> str:
    return _IN_WORD if character in WORD else "-"


class TopicPattern:
    """An expression, ready to be compared with names."""

    def __init__(self, expression: str, alphabet: Iterable[str] = ALPHABET) -> None:
        """Raise :exc:`InvalidRegularExpressionError` if it is none, or takes too much."""
        if len(expression) > TOPIC_EXPRESSION_CHARACTERS_MAX:
            raise InvalidRegularExpressionError(
                f"a regular expression of {len(expression)} characters is too long; use at most "
                f"{TOPIC_EXPRESSION_CHARACTERS_MAX}"
            )
        self._tree = Parser(expression, alphabet).parse()
        count = _positions(self._tree)
        if count > TOPIC_EXPRESSION_POSITIONS_MAX:
            raise InvalidRegularExpressionError(
                f"{expression!r} is too large: with its repetitions expanded it has {count} "
                f"characters, and the limit is {TOPIC_EXPRESSION_POSITIONS_MAX}"
            )
        self._places: dict[tuple[str, str], _Place] = {}
        self._came: dict[tuple[int, str], _DfaState] = {}
        self._start = _DfaState(self, 0, _OUTSIDE)
        self._tree_bytes = _PATTERN_BYTES + _CHARACTER_BYTES * len(expression)
        self._steps = 0

    @property
    def memory_bytes(self) -> int:
        """The pattern's approximate memory, which grows as it matches names."""
        places_bytes = sum(place.memory_bytes for place in self._places.values())
        states_bytes = _STATE_BYTES * len(self._came) + _STEP_BYTES * self._steps
        return self._tree_bytes + places_bytes + states_bytes

    def close(self) -> None:
        """Break its reference cycles, so that it is freed at once. It cannot match any more."""
        self._forget_states()
        del self._start

    def _forget_states(self) -> None:
        for state in (self._start, *self._came.values()):
            state.clear()
        self._came.clear()
        self._steps = 0

    def matches(self, name: str) -> bool:
        """Return whether all of a name, which is not empty, is what is meant."""
        came = self._start
        for character in name:
            came = came[character]
        return came.is_match

    def step(self, came: _DfaState, character: str) -> _DfaState:
        """Return where a character leads; :class:`_DfaState` remembers it."""
        kind = _kind(character)
        place = self._place(came.kind, kind)
        reached = place.whole.first if came is self._start else place.behind(came.positions)
        positions = 0
        while reached:
            lowest = reached & -reached
            if character in place.sets[lowest.bit_length() - 1]:
                positions |= lowest
            reached ^= lowest
        if len(self._came) >= TOPIC_EXPRESSION_SETS_MAX:
            self._forget_states()
        self._steps += 1
        found = self._came.get((positions, kind))
        if found is None:
            found = self._came[positions, kind] = _DfaState(self, positions, kind)
        return found

    def ends(self, came: _DfaState) -> bool:
        """Return whether a name that came so far may end there."""
        return bool(came.positions & self._place(came.kind, _OUTSIDE).whole.last)

    def _place(self, before: str, behind: str) -> _Place:
        place = self._places.get((before, behind))
        if place is None:
            place = self._places[before, behind] = _Place(self._tree, before, behind)
        return place


class PatternCache:
    """Compiled expressions, which groups share. The least recently used are evicted."""

    def __init__(self, bytes_max: int = PATTERN_CACHE_BYTES_MAX) -> None:
        self._bytes_max = bytes_max
        self._used_bytes = 0
        self._patterns: OrderedDict[str, tuple[TopicPattern, int]] = OrderedDict()
        """The cached patterns, each with its size after its last use."""

    def matching(self, expression: str, names: Iterable[str]) -> list[str]:
        """Return the names that match; raises like :class:`TopicPattern`."""
        pattern, before_bytes = self._patterns.get(expression) or (TopicPattern(expression), 0)
        found = list(filter(pattern.matches, names))
        size_bytes = pattern.memory_bytes
        self._patterns[expression] = pattern, size_bytes
        self._patterns.move_to_end(expression)
        self._used_bytes += size_bytes - before_bytes
        while self._used_bytes > self._bytes_max:
            _, (evicted, size_bytes) = self._patterns.popitem(last=False)
            self._used_bytes -= size_bytes
            evicted.close()
        return found
