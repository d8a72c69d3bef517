"""The chunks that wait for one partition: forms their runs, and takes the results.

A run has what was queued since the previous one: the chunks' own batches, and at most one *shared*
batch with the records of the others. Requests that have ended are omitted. After a transient
failure, the same batches begin the next run.

The broker is the publisher of a shared batch, which has its producer id and the next of its
numbers, so retries append it once. If a leader rejects a shared batch, its chunks are sent one by
one, so that only the invalid one fails. They start with the rejected batch's number. If an earlier
attempt did append that batch, the number is taken, and they fail instead of being appended twice.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from msgspec import Struct

from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.serving.forwarding.leader import RunResults, is_transient
from ottla.cluster.serving.forwarding.pending import BATCH_RECORDS_MAX, Chunk, PendingChunks
from ottla.common.record.batch import read_header
from ottla.common.record.builder import BatchBuilder
from ottla.model.errors import OttlaError, OutOfOrderSequenceError, RequestTimedOutError
from ottla.model.ids import Offset, TopicId, TopicPartition
from ottla.model.limits import BATCHES_REMEMBERED_PER_PRODUCER, MIB
from ottla.model.publishers import epoch_and_sequence

RUN_BYTES_MAX: Final = 1 * MIB
"""The size of a run, unless its first chunk is larger."""

RUN_BATCHES_MAX: Final = 200
"""Batches in a run. A leader appends them without yielding, in a few milliseconds."""


class Destination(NamedTuple):
    """What a queue is for."""

    name: TopicPartition
    topic_id: TopicId
    uses_reserve: bool
    is_probe: bool = False


class _Queued(Struct):
    chunk: Chunk
    request: PendingChunks[Any]
    is_alone: bool = False
    """Whether it was in a shared batch that was rejected."""


class _Batch(Struct):
    content: bytes
    members: list[_Queued]
    number: int = 0
    """Set for a shared batch."""


class PartitionQueue:
    """Call :meth:`next_run` and :meth:`settle` in turns; without the latter, a run is repeated."""

    def __init__(self, destination: Destination, producer_id: int, numbers: Iterator[int]) -> None:
        """``numbers`` rise, also from one queue of a partition to the next."""
        self.destination: Final = destination
        self.size_bytes = 0
        self.failure: OttlaError | None = None
        """Why the latest run must be retried."""
        self._producer_id = producer_id
        self._numbers = numbers
        self._waiting: deque[_Queued] = deque()
        self._run: list[_Batch] = []
        self._rejected_number = 0

    @property
    def is_empty(self) -> bool:
        """Whether all chunks have been released."""
        return not (self._waiting or self._run)

    @property
    def has_run(self) -> bool:
        """Whether :meth:`next_run` has returned any batch that is not settled."""
        return bool(self._run)

    @property
    def erasure_count(self) -> int:
        """The fewest erasures that were applied to a batch of the run."""
        return min((batch.members[0].chunk.erasure_count for batch in self._run), default=0)

    def add(self, chunk: Chunk, request: PendingChunks[Any]) -> None:
        """Queue a chunk; it is released when it leaves the queue."""
        self._waiting.append(_Queued(chunk, request))
        self.size_bytes += chunk.size_bytes

    def next_run(self) -> list[bytes]:
        """Return the batches to send, which may be none."""
        retried, self._run = self._run, []
        for batch in retried:
            if all(each.request.future.done() for each in batch.members):
                self._release(batch.members)
            else:
                self._run.append(batch)
        while self._waiting and self._waiting[0].request.future.done():
            self._release([self._waiting.popleft()])
        if not self._run:
            self._take()
        return [batch.content for batch in self._run]

    def settle(self, results: RunResults) -> None:
        """Take the results of the run."""
        sent, self._run, self.failure = self._run, [], None
        if isinstance(results, OttlaError):
            results = [results] * len(sent)
        for batch, result in zip(sent, results, strict=True):
            if not isinstance(result, OttlaError):
                self._committed(batch, result)
            elif is_transient(result):
                self._run.append(batch)
                self.failure = result
            elif batch.number:
                self._rejected(batch.members, batch.number, result)
            else:
                self._fail(batch.members, result)

    def fail_all(self, error: OttlaError) -> None:
        """Fail and release all chunks."""
        queued = [*(each for batch in self._run for each in batch.members), *self._waiting]
        self._run, self._waiting = [], deque()
        self._fail(queued, error)

    def _take(self) -> None:
        """Form a run. Of one producer, it has as many batches as a leader recognises in a retry."""
        shared: list[_Queued] = []
        by_producer: dict[int, int] = {}
        run_bytes = shared_bytes = shared_records = 0
        while self._waiting and len(self._run) < RUN_BATCHES_MAX - 1:
            first = self._waiting[0]
            chunk = first.chunk
            if first.request.future.done():
                self._release([self._waiting.popleft()])
                continue
            run_bytes += chunk.size_bytes
            if run_bytes > RUN_BYTES_MAX and (shared or self._run):
                break
            if chunk.batch:
                if chunk.piece and self._run:
                    break  # It is withdrawn if the piece before it is rejected.
                producer_id = read_header(chunk.batch, 0).producer_id
                by_producer[producer_id] = by_producer.get(producer_id, 0) + 1
                if producer_id >= 0 and by_producer[producer_id] > BATCHES_REMEMBERED_PER_PRODUCER:
                    break
                self._run.append(_Batch(chunk.batch, [self._waiting.popleft()]))
                continue
            shared_bytes += chunk.size_bytes
            shared_records += len(chunk.records)
            is_full = shared_bytes > chunk.batch_bytes_max or shared_records > BATCH_RECORDS_MAX
            if shared and (is_full or shared[0].is_alone):
                break
            shared.append(self._waiting.popleft())
        if shared:
            self._share(shared)

    def _share(self, members: list[_Queued]) -> None:
        number, self._rejected_number = self._rejected_number or next(self._numbers), 0
        builder = builder_for(self._producer_id, number)
        try:
            for each in members:
                builder.extend(each.chunk.records)
        except OttlaError as error:  # Timestamps can be too far apart for one batch.
            self._rejected(members, number, error.with_traceback(None))
        else:
            self._run.append(_Batch(builder.build(), members, number))

    def _committed(self, batch: _Batch, appended: PartitionAppended) -> None:
        offset = appended.base_offset
        for each in batch.members:
            end = Offset(offset + len(each.chunk.records))
            each.chunk.appended = (
                PartitionAppended(
                    offset, end, appended.log_append_time_ms, appended.log_start_offset
                )
                if batch.number
                else appended
            )
            offset = end
        self._release(batch.members)

    def _rejected(self, members: list[_Queued], number: int, error: OttlaError) -> None:
        """Handle the rejection of a shared batch."""
        waiting = self._waiting
        if isinstance(error, OutOfOrderSequenceError):
            error = RequestTimedOutError(
                f"the outcome for {self.destination.name} is unknown, because its leader could "
                "not confirm an earlier attempt; the records may be committed"
            )
            while waiting and waiting[0].is_alone:
                members.append(waiting.popleft())
        elif not error.retriable:
            if len(members) > 1:
                for each in reversed(members):
                    each.is_alone = True
                    waiting.appendleft(each)
                members = []
            if waiting and waiting[0].is_alone:
                self._rejected_number = number
        self._fail(members, error)

    def _fail(self, queued: Sequence[_Queued], error: OttlaError) -> None:
        for each in queued:
            each.request.fail(error)
        self._release(queued)

    def _release(self, queued: Sequence[_Queued]) -> None:
        for each in queued:
            self.size_bytes -= each.chunk.size_bytes
            each.request.release(each.chunk)


def builder_for(producer_id: int, number: int) -> BatchBuilder:
    """Return a builder for a publisher's batch."""
    epoch, sequence = epoch_and_sequence(number)
    return BatchBuilder(producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence)
