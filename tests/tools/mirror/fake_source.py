"""A source in memory that responds as Kafka does, and whose history a test can change."""

import asyncio
from uuid import uuid4

from ottla.client.group_offsets import OffsetAndMetadata
from ottla.common.record.batch import RecordBatch, with_header
from ottla.common.record.reader import iterate_records
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.tools.mirror.errors import SourceUnavailableError
from ottla.tools.mirror.source import (
    Aborted,
    Bounds,
    Fetched,
    Place,
    SourceCluster,
    SourceSetting,
    SourceTopic,
)
from tests.support.batches import TIMESTAMP_MS, batch


class Log:
    def __init__(self):
        self.batches, self.start, self.end = [], 0, 0
        self.epoch_starts = [0]
        self.open = {}
        """By producer, the first offset of its transaction."""
        self.aborted = []
        """Producer and offsets, up to the marker."""

    def write(self, *values, producer=None, **options):
        if producer is not None:
            self.open.setdefault(producer, self.end)
            options |= {"producer_id": producer, "producer_epoch": 0, "sequence": 0}
        self._append(RecordBatch.at(batch(*values, transactional=producer is not None, **options)))

    def end_transaction(self, producer, *, aborted=False):
        first = self.open.pop(producer)
        if aborted:
            self.aborted.append((producer, range(first, self.end + 1)))
        marker = MarkerRecord(aborted=aborted, coordinator_epoch=0)
        self._append(
            marker_batch(marker, producer_id=producer, producer_epoch=0, timestamp_ms=TIMESTAMP_MS)
        )

    def _append(self, new):
        self.batches.append(with_header(replace(new.header, base_offset=self.end), new.records))
        self.end = self.batches[-1].header.next_offset

    def elect(self, *, truncated_to=None):
        if truncated_to is not None:
            self.batches = [each for each in self.batches if each.header.base_offset < truncated_to]
            self.end = truncated_to
            self.epoch_starts = [min(each, truncated_to) for each in self.epoch_starts]
        self.epoch_starts.append(self.end)

    @property
    def bounds(self):
        return Bounds(self.start, min(self.open.values(), default=self.end), self.end)

    def read(self, offset, size_bytes):
        """The first batch is whole, and the last may be cut."""
        found = [
            each.view
            for each in self.batches
            if offset < each.header.next_offset <= self.bounds.stable_end
        ]
        content = b"".join(found)[: max(size_bytes, len(found[0])) if found else 0]
        aborted = [
            Aborted(its.start, producer) for producer, its in self.aborted if offset < its.stop
        ]
        return Fetched(content, aborted, self.bounds)

    def committed(self):
        """Return the offsets and values that a read_committed consumer gets."""
        return [
            (record.offset, record.value)
            for each in self.batches
            if not each.header.is_control
            and not any(
                producer == each.header.producer_id and each.header.base_offset in offsets
                for producer, offsets in self.aborted
            )
            for record in iterate_records(each)
            if self.start <= record.offset < self.bounds.stable_end
        ]


class FakeSource:
    address = "kafka://old:9092"

    def __init__(self):
        self.cluster_id = "old"
        self.logs, self.ids, self.configs = {}, {}, {}
        self.commits, self.active = {}, set()
        self.subscriptions, self.shares, self.broken_groups = {}, {}, {}
        self.is_down = False
        self.fetched_bytes = 0

    def create(self, name, partitions=1, **configs):
        self.logs[name], self.ids[name] = [Log() for _ in range(partitions)], uuid4()
        self.configs[name] = {key.replace("_", "."): value for key, value in configs.items()}
        return self.logs[name][0]

    def commit(self, group, topic, offset, metadata=""):
        committed = OffsetAndMetadata(offset, metadata=metadata)
        self.commits.setdefault(group, {})[TopicPartition(topic, 0)] = committed

    def _check(self):
        if self.is_down:
            raise SourceUnavailableError("the source is down")

    def _places(self, name):
        return [
            Place(TopicPartition(name, number), self.ids[name], 0, len(log.epoch_starts) - 1)
            for number, log in enumerate(self.logs.get(name, ()))
        ]

    def _ask(self, places, answer):
        self._check()
        return {
            place: answer(place, self.logs[place.partition.topic][place.partition.partition])
            if place in self._places(place.partition.topic)
            else SourceUnavailableError("FENCED_LEADER_EPOCH")
            for place in places
        }

    async def describe(self):
        self._check()
        topics = {name: SourceTopic(name, self.ids[name], self._places(name)) for name in self.logs}
        return SourceCluster(self.cluster_id, topics)

    async def settings(self, topics):
        self._check()
        return {
            name: [SourceSetting(*each, is_default=False) for each in self.configs[name].items()]
            for name in topics
        }

    async def sizes(self):
        return self.size_by_partition

    size_by_partition = {}  # noqa: RUF012 -- replaced, never changed

    async def bounds(self, places):
        return self._ask(places, lambda _, log: log.bounds)

    async def epoch_ends(self, epochs):
        return self._ask(epochs, lambda place, log: [*log.epoch_starts, log.end][epochs[place] + 1])

    async def fetch(self, offsets, *, size_bytes, partition_bytes):
        await asyncio.sleep(0.005)
        left = size_bytes

        def read(place, log):
            nonlocal left
            if not log.start <= offsets[place] <= log.end:
                return SourceUnavailableError("OFFSET_OUT_OF_RANGE")
            if left <= 0:
                return Fetched(b"", [], log.bounds)
            fetched = log.read(offsets[place], min(left, partition_bytes))
            left -= len(fetched.content)
            self.fetched_bytes += len(fetched.content)
            return fetched

        return self._ask(offsets, read)

    async def groups(self):
        self._check()
        return {group: group in self.active for group in (*self.commits, *self.active)}

    async def topics_read_by(self, group):
        return self.subscriptions.get(group)

    async def share_groups(self):
        return self.shares

    async def offsets(self, group, *, is_stable):
        self._check()
        if group in self.broken_groups:
            raise self.broken_groups[group]
        return dict(self.commits.get(group, {}))
