"""Sets of offsets in the partitions of one topic, kept as ranges, and their text form.

An offset is written ``17`` in partition 0 and ``2:17`` in partition 2. A range is ``3-9`` or
``2:3-9``, and includes both ends.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple, Self

from ottla.model.errors import InvalidRequestError

_FORM: Final = re.compile(r"(?:([0-9]{1,9}):)?([0-9]{1,18})(?:-([0-9]{1,18}))?")


class Span(NamedTuple):
    """Consecutive offsets of one partition."""

    partition: int
    first_offset: int
    end_offset: int

    def __str__(self) -> str:
        last = self.end_offset - 1
        offsets = str(last) if last == self.first_offset else f"{self.first_offset}-{last}"
        return f"{self.partition}:{offsets}" if self.partition else offsets


class OffsetSet:
    """An immutable set. Iteration yields its spans in order; no two of them touch."""

    def __init__(self, spans: Iterable[Span] = ()) -> None:
        self._spans: list[Span] = []
        for span in sorted(each for each in spans if each.first_offset < each.end_offset):
            last = self._spans[-1] if self._spans else None
            if last and last.partition == span.partition and span.first_offset <= last.end_offset:
                self._spans[-1] = last._replace(end_offset=max(last.end_offset, span.end_offset))
            else:
                self._spans.append(span)

    @classmethod
    def parse(cls, texts: Iterable[str]) -> Self:
        """Return the set of some ids and ranges; raises :exc:`InvalidRequestError`."""
        spans = []
        for text in [texts] if isinstance(texts, str) else texts:
            match = _FORM.fullmatch(str(text).strip())
            if match is None or int(match[3] or match[2]) < int(match[2]):
                raise InvalidRequestError(
                    f"{text!r} is not the id of a dead letter; specify one such as 17 or 2:17, or "
                    "a range such as 3-9"
                )
            spans.append(Span(int(match[1] or 0), int(match[2]), int(match[3] or match[2]) + 1))
        return cls(spans)

    @property
    def count(self) -> int:
        """The number of offsets."""
        return sum(span.end_offset - span.first_offset for span in self._spans)

    def texts(self) -> list[str]:
        """Return what :meth:`parse` reads."""
        return list(map(str, self._spans))

    def part(self, skip: int, count: int) -> OffsetSet:
        """Return at most ``count`` offsets, after the first ``skip``."""
        spans = []
        for partition, first, end in self._spans:
            begin = min(end, first + skip)
            stop = min(end, begin + count)
            spans.append(Span(partition, begin, stop))
            skip, count = skip - (begin - first), count - (stop - begin)
        return OffsetSet(spans)

    def __iter__(self) -> Iterator[Span]:
        return iter(self._spans)

    def __bool__(self) -> bool:
        return bool(self._spans)

    def __or__(self, other: OffsetSet) -> OffsetSet:
        return OffsetSet((*self, *other))

    def __and__(self, other: OffsetSet) -> OffsetSet:
        return self - (self - other)

    def __sub__(self, other: OffsetSet) -> OffsetSet:
        left, holes = [], list(other)[::-1]
        for partition, first, end in self._spans:
            position = first
            while holes and holes[-1][:2] < (partition, end):
                hole = holes[-1]
                if hole.partition == partition:
                    left.append(Span(partition, position, hole.first_offset))
                    position = max(position, hole.end_offset)
                    if hole.end_offset > end:
                        break  # it may also cover the next span
                holes.pop()
            left.append(Span(partition, position, end))
        return OffsetSet(left)
