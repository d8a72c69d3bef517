"""Keeps the result of an erased job out of its topic, if the job was running at the time.

A result is a copy in the sense of :mod:`ottla.cluster.serving.forwarding.copy_gate`: it lies within
an erasure's reach, or its leader has compared it with that erasure.
"""

from collections.abc import Sequence

from ottla.cluster.api.erased_jobs import ErasedJobs
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.forwarding.copy_gate import CopyGate
from ottla.common.erasing.origins import origins_in
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.model.derived_topics import has_results
from ottla.model.errors import OriginErasedError


class ResultGate:
    """See above."""

    def __init__(self, metadata: MetadataCache, copies: CopyGate) -> None:
        self._metadata = metadata
        self._copies = copies
        self._erased = ErasedJobs(metadata)

    def check(self, partition: Partition, batches: Sequence[RecordBatch]) -> None:
        """Raise unless the batches may be appended now, without awaiting anything before."""
        name, count = partition.topic_partition, len(self._metadata.image.erasures)
        if not has_results(name.topic):
            return
        self._copies.check(name, partition.topic_id, partition.leader.leader_epoch, count)
        records = (each for batch in batches for each in iterate_records(batch)) if count else ()
        for origin in (each for record in records for each in origins_in(record.headers)):
            if self._erased.includes(origin):
                raise OriginErasedError(
                    f"the job at offset {origin.offset} of topic {origin.topic} has been erased, "
                    "so its result cannot be stored; drop the result"
                )
