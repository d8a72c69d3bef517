"""What this broker may still have of erased records.

Each part that stores records is a *source* of holdings. A source reports what it has not finished,
whether or not a matching record is really there.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.model.erasures import BrokerHoldings, Erasure, Holding, Place
from ottla.model.ids import BrokerId

HOLDINGS_PER_PLACE_MAX: Final = 100
"""For each erasure. It bounds a response; the others appear as these are finished."""

HoldingSource = Callable[[Sequence[Erasure]], Awaitable[Iterable[Holding]]]

AskHoldings = Callable[[BrokerId, Sequence[str]], Awaitable[BrokerHoldings | None]]
"""Calls :meth:`Holdings.of` on any broker; ``None`` if it does not respond."""


class Holdings:
    """Collects the holdings of all sources."""

    def __init__(self, broker_id: BrokerId, metadata: MetadataCache) -> None:
        self._broker_id = broker_id
        self._metadata = metadata
        self._sources: list[HoldingSource] = []

    def add(self, source: HoldingSource) -> None:
        """Ask ``source`` too, after those that were added before it."""
        self._sources.append(source)

    async def of(self, erasure_ids: Sequence[str] = ()) -> BrokerHoldings:
        """Return the holdings of some erasures; without ids, of all that this broker has seen."""
        image, wanted = self._metadata.image, set(erasure_ids)
        erasures = [each for each in image.erasures if not wanted or each.erasure_id in wanted]
        found = [
            Holding(erasure_id=each, place=Place.REPLICA, reason="its metadata is behind")
            for each in sorted(wanted - {each.erasure_id for each in erasures})
        ]
        counts: Counter[tuple[str, Place]] = Counter()
        for source in self._sources:
            for holding in await source(erasures):
                counts[holding.erasure_id, holding.place] += 1
                if counts[holding.erasure_id, holding.place] <= HOLDINGS_PER_PLACE_MAX:
                    found.append(holding)
        return BrokerHoldings(
            broker_id=self._broker_id, metadata_offset=image.metadata_offset, holdings=tuple(found)
        )
