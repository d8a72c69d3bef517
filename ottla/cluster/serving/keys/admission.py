"""What every write to a topic with ``key.index=true`` passes, whichever protocol it came by."""

import asyncio
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.keys.indexes import KeyIndexes
from ottla.common.record.builder import Headers
from ottla.common.record.key_placement import key_rejection
from ottla.common.record.validation import RecordCheck
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.errors import InvalidRecordError, NotEnoughReplicasError, NotLeaderOrFollowerError

INDEX_WAIT_MAX_MS: Final = 10_000
"""How long a write waits for an index that lags: less than the request timeouts of clients."""

KEY_REJECTED: Final = Event("keys.record_rejected", Severity.WARNING)
"""Logged because many clients show only the error's code."""


class KeyAdmission:
    """Slows writers to the pace of the index, and checks their keys."""

    def __init__(
        self, indexes: KeyIndexes, metadata: MetadataCache, *, wait_max_ms: int = INDEX_WAIT_MAX_MS
    ) -> None:
        self._indexes = indexes
        self._metadata = metadata
        self._wait_max_ms = wait_max_ms

    async def admit(self, partition: Partition, other: RecordCheck | None) -> RecordCheck:
        """See :data:`~ottla.cluster.serving.services.produce.AdmitKeys`."""
        name, number = partition.topic_partition
        try:
            async with asyncio.timeout(self._wait_max_ms / 1000):
                await self._indexes.of(partition).room()
        except TimeoutError:
            # Every producer retries this code, and knows that nothing was appended.
            raise NotEnoughReplicasError(
                f"the key index of {name}-{number} has not caught up with the log within "
                f"{self._wait_max_ms} ms; nothing was appended, so retry"
            ) from None
        topic = self._metadata.image.topics.get(name)
        if topic is None or topic.topic_id != partition.topic_id:
            raise NotLeaderOrFollowerError(
                f"topic {name!r} is being created or deleted; refresh the metadata"
            )
        count = len(topic.partitions)

        def check(
            key: bytes | None, value: bytes | None, headers: Headers
        ) -> InvalidRecordError | None:
            if rejection := key_rejection(key, number, count):
                emit(KEY_REJECTED, about=name, topic=name, reason=str(rejection))
                return rejection
            return None if other is None else other(key, value, headers)

        return check
