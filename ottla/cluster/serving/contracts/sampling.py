"""Reads the latest keys of a topic from its leaders, without regard to the caller's rights."""

from collections.abc import Callable
from functools import partial
from itertools import batched
from typing import Final, NamedTuple

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.serving.subscribe.calls import Call, FindOffset, ReadPartition
from ottla.cluster.serving.subscribe.decoding import Decoder
from ottla.cluster.serving.subscribe.peers import Peers, timed
from ottla.common.record.key_evidence import PARTITIONS_SAMPLED_MAX, RECORDS_SAMPLED
from ottla.common.record.records import Record
from ottla.common.record.subscription_ids import EARLIEST_OFFSET
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import LeaderNotAvailableError, OffsetOutOfRangeError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.image import TopicImage
from ottla.model.limits import KIB, MIB

CALL_TIMEOUT_MS: Final = 2_000
"""How long a leader is waited for. Other partitions usually show the same."""

SAMPLE_TIMEOUT_MS: Final = 5_000
"""After this time, no further partitions are searched for records."""

ENDS_AT_ONCE: Final = 32
READ_BYTES: Final = 256 * KIB
BATCH_BYTES_MAX: Final = 16 * MIB


class Sample(NamedTuple):
    """The latest records with keys, each with its partition and without its value."""

    records: list[tuple[int, Record]]
    examined_count: int
    """The partitions that were read, or are empty."""


class Sampler:
    """One for a broker."""

    def __init__(self, peers: Callable[[], Peers], decoder: Decoder) -> None:
        self._peers = peers
        self._decoder = decoder

    async def sample(self, topic: TopicImage) -> Sample:
        """Read the first few partitions that have records; unavailable ones are left out."""
        deadline = Deadline(SAMPLE_TIMEOUT_MS)
        keyed: list[tuple[int, Record]] = []
        examined_count = filled_count = 0
        for numbers in batched(range(len(topic.partitions)), ENDS_AT_ONCE, strict=False):
            ends = await for_each(numbers, partial(self._end_offset, topic), at_once=ENDS_AT_ONCE)
            for number, end_offset in zip(numbers, ends, strict=True):
                if filled_count == PARTITIONS_SAMPLED_MAX or (end_offset and not deadline.left_ms):
                    return Sample(keyed, examined_count)
                records = await self._latest(topic, number, end_offset) if end_offset else []
                if end_offset is not None and records is not None:
                    examined_count += 1
                    filled_count += bool(records)
                    keyed += (
                        (number, it._replace(value=None)) for it in records if it.key is not None
                    )
            if not deadline.left_ms:
                break
        return Sample(keyed, examined_count)

    async def _end_offset(self, topic: TopicImage, number: int) -> int | None:
        partition = TopicPartition(topic.name, number)
        try:
            found = await self._call(partition, FindOffset(partition, None, read_committed=False))
        except OttlaError:
            return None
        return found.offsets[0]

    async def _latest(self, topic: TopicImage, number: int, end_offset: int) -> list[Record] | None:
        try:
            try:
                records = await self._read(topic, number, max(0, end_offset - RECORDS_SAMPLED))
            except OffsetOutOfRangeError:
                records = []
            # The latest offsets may be those of transaction markers or aborted records.
            return records or await self._read(topic, number, EARLIEST_OFFSET)
        except OttlaError:
            return None

    async def _read(self, topic: TopicImage, number: int, offset: int) -> list[Record]:
        partition = TopicPartition(topic.name, number)
        call = ReadPartition(
            partition,
            topic.topic_id,
            offset,
            read_committed=False,
            max_bytes=READ_BYTES,
            first_batch_bytes_max=BATCH_BYTES_MAX,
            waits=False,
        )
        read = await self._call(partition, call)
        chunk = await self._decoder.decode(partition, read.batches, read.offset, read.next_offset)
        count = len(chunk.records)
        return list(chunk.records.part(max(0, count - RECORDS_SAMPLED), count))

    async def _call[T](self, partition: TopicPartition, call: Call[T]) -> T:
        peers = self._peers()
        return await peers.retried(
            lambda: timed(peers.link_to(peers.leader_of(partition)), call, CALL_TIMEOUT_MS),
            f"the leader of {partition}",
            is_final=lambda error: isinstance(error, LeaderNotAvailableError),
            deadline=Deadline(CALL_TIMEOUT_MS),
        )
