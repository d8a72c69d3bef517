"""Splits a ``Fetch`` request into its runs, at the cost of what differs from the previous request.

When a run equals one of the previous request, those after it mostly do too. Comparing bytes finds
how many, and they are taken over unparsed. Matches only go forward in both requests, so a topic
whose runs all have a match has the same rows in the same order.
"""

from bisect import bisect_left
from itertools import accumulate
from typing import Final

from msgspec import Struct

from ottla.common.wire.fetch_layout import FetchLayout, IrregularFetchError, Run

_SEARCHED_RUNS_MAX: Final = 32
"""Bounds the search for a match, which is in vain for a client that shuffles its partitions."""

_TAKEN_RUNS_MAX: Final = 256
"""Bounds the work for one match, so that many matches do not cost quadratic time."""


class SplitFetch(Struct, gc=False):
    """A request, as far as it is understood without decoding."""

    body: bytes = b""
    topics_at: int = 0
    runs: list[Run] = []
    sizes: list[int] = []
    """The bytes of each run."""
    changed: set[bytes] = set()
    """The keys of all topics that are new, gone or different, and possibly of others."""
    without_topics: bytes = b""


def split_fetch(layout: FetchLayout, body: bytes, previous: SplitFetch) -> SplitFetch:
    """Split a request that follows one of the same version; raises :exc:`IrregularFetchError`."""
    try:
        return _split(layout, body, previous)
    except IndexError:
        raise IrregularFetchError from None


def _split(layout: FetchLayout, body: bytes, previous: SplitFetch) -> SplitFetch:
    count, position = layout.run_count(body)
    split, known = SplitFetch(body, position), previous.runs
    starts = list(accumulate(previous.sizes, initial=previous.topics_at))
    unmatched: list[Run] = []
    index = 0  # of the first known run after the last match
    while missing := count - len(split.runs):
        run, end = layout.run_at(body, position)
        if run in known[index : index + _SEARCHED_RUNS_MAX]:
            first = known.index(run, index)
            unmatched += known[index:first]
            bounds = starts[first : first + min(missing, _TAKEN_RUNS_MAX) + 1]
            index = first + _count_equal(body, position, previous.body, bounds)
            split.runs += known[first:index]
            split.sizes += previous.sizes[first:index]
            position += starts[index] - starts[first]
        else:
            unmatched.append(run)
            split.runs.append(run)
            split.sizes.append(end - position)
            position = end
    split.changed = set(dict(unmatched + known[index:]))
    split.without_topics = layout.without_topics(body, position)
    return split


def _count_equal(body: bytes, position: int, previous: bytes, bounds: list[int]) -> int:
    """Return how many runs between ``bounds`` of ``previous`` are at ``position``; the first is."""
    view, start = memoryview(previous), bounds[0]

    def differs_before(end: int) -> bool:
        return not body.startswith(view[start:end], position)

    return bisect_left(bounds, x=True, lo=2, key=differs_before) - 1
