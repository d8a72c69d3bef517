"""One step of a search: its next rows, and the count of its matches so far.

The list ends when a page is full, and the count goes on ahead of it. So a search has two positions
in each partition. Links carry both, and the broker keeps no state for a reader.

    | listed and counted | counted | not searched |      in the direction of the search
                         ^ at      ^ counted

A partition without a position has not been read yet, for example because it was unavailable.
"""

import time
from collections.abc import Mapping, Sequence
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.model.ids import TopicPartition
from ottla.tools.console.browsing import (
    LOOK_S,
    Found,
    Places,
    Question,
    Row,
    read_backwards,
    read_forwards,
)
from ottla.tools.console.decoding import Decoding
from ottla.tools.console.page import Page, places_in, places_text
from ottla.tools.console.selection import Selection

_COUNT_MAX: Final = 1 << 62

Ranges = Mapping[TopicPartition, range]


class Search:
    """Continues from the positions and counts in a request's address."""

    def __init__(self, page: Page, selection: Selection, admin: Admin, decoding: Decoding) -> None:
        topic = selection.topic.name
        self._selection, self._admin, self._decoding = selection, admin, decoding
        self._is_forwards = bool(selection.asked["from"])
        self._deadline_s = time.monotonic() + LOOK_S
        self.after = places_in(page.asked("after"), topic)
        """Earlier offsets are left out, because a list that follows the topic has shown them."""
        self._ranges = {
            each: range(max(offsets.start, self.after.get(each, 0)), offsets.stop)
            for each, offsets in selection.ranges.items()
        }
        self._at = places_in(page.asked("at"), topic)
        self._counted = self._at | places_in(page.asked("counted"), topic)
        self.searched, self.matched, self.undecoded = (
            page.asked_number(name, 0, most=_COUNT_MAX)
            for name in ("searched", "matched", "undecoded")
        )
        self.first_undecoded = min(places_in(page.asked("first"), topic).items(), default=None)
        if self._at and not page.asked("searched"):  # The previous page is from the key index.
            self.searched = sum(map(len, self._ranges.values())) - self.uncounted

    @property
    def unlisted(self) -> int:
        """The offsets of available partitions that the list has not reached."""
        return sum(map(len, self._rest(self._at).values()))

    @property
    def uncounted(self) -> int:
        """The offsets of available partitions that have not been searched."""
        return sum(map(len, self._rest(self._counted).values()))

    @property
    def at(self) -> str:
        """The parameter that continues the list."""
        return text_of(self._at)

    @property
    def progress(self) -> dict[str, object]:
        """The parameters that continue the list and the count."""
        if not self._selection.wanted:
            return {"at": self.at}
        ahead = {each: at for each, at in self._counted.items() if at != self._at.get(each)}
        return {
            "at": self.at,
            "counted": text_of(ahead),
            "searched": self.searched,
            "matched": self.matched or "",
            "undecoded": self.undecoded or "",
            "first": text_of(dict([self.first_undecoded])) if self.first_undecoded else "",
        }

    async def next_rows(self, rows_max: int) -> Sequence[Row]:
        """Return the next rows, and count those that were not counted before."""
        uncounted = self._rest(self._counted)
        found = await self._read(self._at, rows_max)
        self._at = self._further(self._at, found.goes_on)
        self.matched += sum(
            row.record.offset in uncounted[row.topic_partition] for row in found.rows
        )
        self._advance(found)
        return found.rows

    async def count(self) -> None:
        """Count further matches, for the rest of this request's time."""
        if self.uncounted and time.monotonic() < self._deadline_s:
            found = await self._read(self._counted, 0)
            self.matched += found.matched
            self._advance(found)

    def _advance(self, found: Found) -> None:
        uncounted, before = self._rest(self._counted), self.uncounted
        undecoded = [
            (each, offset) for each, offset in found.undecoded if offset in uncounted[each]
        ]
        self.undecoded += len(undecoded)
        self.first_undecoded = self.first_undecoded or min(undecoded, default=None)
        self._counted = self._further(self._counted, found.goes_on)
        self.searched += before - self.uncounted

    async def _read(self, places: Places, rows_max: int) -> Found:
        selection, admin, ranges = self._selection, self._admin, self._rest(places)
        question = Question(selection.wanted, selection.committed, rows_max, self._decoding)
        if self._is_forwards:
            return await read_forwards(admin, ranges, question, deadline_s=self._deadline_s)
        return await read_backwards(
            admin, selection.logs, ranges, question, deadline_s=self._deadline_s
        )

    def _rest(self, places: Places) -> Ranges:
        if self._is_forwards:
            return {
                p: range(max(r.start, places.get(p, 0)), r.stop) for p, r in self._ranges.items()
            }
        return {
            p: range(r.start, min(r.stop, places.get(p, r.stop))) for p, r in self._ranges.items()
        }

    def _further(self, places: Places, others: Places) -> dict[TopicPartition, int]:
        further = max if self._is_forwards else min
        return {
            **places,
            **{each: further(at, places.get(each, at)) for each, at in others.items()},
        }


def text_of(places: Places) -> str:
    """Return offsets by partition as a parameter: ``0:17,2:5``."""
    return places_text({each.partition: offset for each, offset in places.items()})
