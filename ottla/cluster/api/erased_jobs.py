"""Tells whether a job has been erased, for a worker that was running it at the time."""

from typing import Final

from msgspec import Struct, field

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.common.erasing.origins import Origin
from ottla.common.erasing.selectors import ErasedOrigins
from ottla.common.runtime.cache import Cache, entry_bytes
from ottla.model.erasures import Erasure
from ottla.model.limits import MIB

_NAME_BYTES_MAX: Final = MIB
"""Of the remembered queues, several thousand. A forgotten one must search all erasures again."""


class _OfQueue(Struct):
    searched: int = 0
    erasures: list[Erasure] = field(default_factory=list)
    origins: ErasedOrigins | None = None


class ErasedJobs:
    """See above. A call costs nothing for the erasures that earlier calls have seen."""

    def __init__(self, metadata: MetadataCache) -> None:
        self._metadata = metadata
        self._queues: Cache[str, _OfQueue] = Cache(
            _NAME_BYTES_MAX, weigh=lambda name, _: entry_bytes(name)
        )

    def includes(self, origin: Origin) -> bool:
        """Return whether an erasure has selected the job."""
        if (known := self._queues.get(origin.topic)) is None:
            self._queues.put(origin.topic, known := _OfQueue())
        erasures = self._metadata.image.erasures
        new = [
            each
            for each in erasures[known.searched :]
            if not each.parent_id and any(it.name == origin.topic for it in each.named_topics)
        ]
        known.searched = len(erasures)
        if new:
            known.erasures += new
            known.origins = ErasedOrigins(known.erasures)
        return known.origins is not None and known.origins.includes(origin)
