"""What this broker may still have of erased records.

Each part that stores records is a *source* of holdings. A source reports what it has not finished,
whether or not a matching record is really there.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.model.erasure_requests import HolderKind
from ottla.model.erasures import Erasure, Holding
from ottla.model.image import BrokerImage

HOLDINGS_PER_PLACE_MAX: Final = 100
"""For each erasure. It bounds a response; the others appear as these are finished."""

HoldingSource = Callable[[Sequence[Erasure]], Awaitable[Iterable[Holding]]]

AskHoldings = Callable[[BrokerImage, Sequence[str]], Awaitable[Sequence[Holding] | None]]
"""Calls :meth:`Holdings.of` on any broker; ``None`` if it does not respond."""


class Holdings:
    """Collects the holdings of all sources."""

    def __init__(self, metadata: MetadataCache, *sources: HoldingSource) -> None:
        """The sources are asked in this order."""
        self._metadata = metadata
        self._sources = sources

    def add(self, source: HoldingSource) -> None:
        """Ask a further source, after the others."""
        self._sources += (source,)

    async def of(self, erasure_ids: Sequence[str]) -> Sequence[Holding]:
        """Return the holdings of some erasures."""
        index = self._metadata.erasures
        numbers = {each: index.number_of(each) for each in erasure_ids}
        erasures = [index.erasures[number] for number in sorted(numbers.values()) if number >= 0]
        found = [
            Holding(erasure_id=each, place=HolderKind.REPLICA, reason="its metadata is behind")
            for each in sorted(numbers)
            if numbers[each] < 0
        ]
        counts: Counter[tuple[str, HolderKind]] = Counter()
        for source in self._sources:
            for holding in await source(erasures):
                counts[holding.erasure_id, holding.place] += 1
                if counts[holding.erasure_id, holding.place] <= HOLDINGS_PER_PLACE_MAX:
                    found.append(holding)
        return found
