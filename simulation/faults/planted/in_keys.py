"""Leaders of keys that each lack one safeguard."""

import asyncio
from collections.abc import Iterable, Mapping
from typing import Final

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.keys.leader import LocalKeys
from ottla.cluster.serving.keys.tail import KeyTail, TailLookup
from ottla.common.record.batch import RecordBatch


class _TrustsItsLeadership(LocalKeys):
    def confirm_leadership(self, _partition: Partition) -> asyncio.Future[None]:
        confirmed = asyncio.get_running_loop().create_future()
        confirmed.set_result(None)
        return confirmed


class _IgnoresTheTail(LocalKeys):
    def look_in_tail(
        self, partition: Partition, _tail: KeyTail, digests: Iterable[bytes]
    ) -> TailLookup:
        stable_offset = partition.log.last_stable_offset(partition.high_watermark)
        return TailLookup({}, list(digests), stable_offset)


class _IgnoresRepeats(LocalKeys):
    def find_repeat(self, _partition: Partition, _batch: RecordBatch) -> None:
        return None


FAULTY_LEADERS: Final[Mapping[str, type[LocalKeys]]] = {
    "unconfirmed-leader": _TrustsItsLeadership,
    "ignored-tail": _IgnoresTheTail,
    "ignored-repeat": _IgnoresRepeats,
}
"""Real brokers run them too, to test ``make linearizability``."""
