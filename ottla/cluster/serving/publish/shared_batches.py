"""Merges the chunks of unnumbered requests into batches, and sends one at a time per partition.

The broker is their publisher: each batch has its producer id and the next of its numbers, so the
forwarder's retries append it once. The next batch is built when the previous one has its result.
It takes what has arrived meanwhile, and omits the requests that have failed.

If a leader rejects a shared batch, its chunks are sent one by one, so that only the invalid one
fails. They start with the rejected batch's number. If an earlier attempt did append that batch,
the number is taken, and they fail instead of being appended twice.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from functools import partial
from itertools import count

from msgspec import Struct, field

from ottla.cluster.api.forwarding import Forwarder
from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.serving.publish.pending import PendingPublication
from ottla.cluster.serving.publish.plan import (
    BATCH_UNITS_MAX,
    Plan,
    PublishChunk,
    builder_for,
    fill,
)
from ottla.model.errors import OttlaError, OutOfOrderSequenceError, RequestTimedOutError
from ottla.model.ids import TopicId, TopicPartition
from ottla.runtime.scheduler import Work, running_scheduler


class _Queued(Struct):
    chunk: PublishChunk
    request: PendingPublication
    wall_ms: int
    batch_bytes_max: int
    in_wave: bool
    is_alone: bool = False


class _Queue(Struct):
    name: TopicPartition
    topic_id: TopicId
    chunks: deque[_Queued] = field(default_factory=deque)
    rejected_number: int | None = None


class SharedBatches:
    """A broker's queues of unnumbered chunks, one per partition."""

    def __init__(
        self,
        forwarder: Forwarder,
        *,
        producer_id: int,
        released: Callable[[str, PublishChunk], None],
    ) -> None:
        """``released`` is called once for each chunk, with its topic, when it is no longer held."""
        self._forwarder = forwarder
        self._producer_id = producer_id
        self._released = released
        self._numbers = count(1)
        self._queues: dict[tuple[TopicId, int], _Queue] = {}

    def add(self, plan: Plan, request: PendingPublication, *, in_wave: bool) -> None:
        """Queue all chunks of a request."""
        topic = plan.topic
        for chunk in plan.chunks:
            queue = self._queues.get((topic.topic_id, chunk.partition))
            if queue is None:
                queue = _Queue(TopicPartition(topic.name, chunk.partition), topic.topic_id)
                self._queues[topic.topic_id, chunk.partition] = queue
                self._send_soon(queue)
            queue.chunks.append(
                _Queued(chunk, request, plan.wall_ms, plan.batch_bytes_max, in_wave)
            )

    def _send_soon(self, queue: _Queue) -> None:
        running_scheduler().lanes[Work.WRITE].queue(partial(self._send, queue))

    def _send(self, queue: _Queue) -> None:
        """Send the next batch, or forget an empty queue."""
        sent = self._take(queue)
        if not sent:
            self._forget(queue)
            return
        number, queue.rejected_number = queue.rejected_number or next(self._numbers), None
        builder = builder_for(self._producer_id, number)
        try:
            for each in sent:
                fill(builder, each.chunk.records, each.wall_ms)
        except OttlaError as error:  # Timestamps can be too far apart for one batch.
            self._failed(queue, sent, number, error)
        else:
            self._forwarder.append(
                queue.name,
                builder.build(),
                timeout_ms=max(each.request.left_ms for each in sent),
                topic_id=queue.topic_id,
                in_wave=all(each.in_wave for each in sent),
            ).add_done_callback(partial(self._settle, queue, sent, number))

    def _take(self, queue: _Queue) -> list[_Queued]:
        taken: list[_Queued] = []
        size_bytes = units = 0
        while queue.chunks:
            first = queue.chunks[0]
            if first.request.future.done():
                self._released(queue.name.topic, queue.chunks.popleft().chunk)
                continue
            size_bytes += first.chunk.size_bytes
            units += first.chunk.units
            is_full = size_bytes > first.batch_bytes_max or units > BATCH_UNITS_MAX
            if taken and (is_full or taken[0].is_alone):
                break
            taken.append(queue.chunks.popleft())
        return taken

    def _settle(
        self,
        queue: _Queue,
        sent: list[_Queued],
        number: int,
        appended: asyncio.Future[PartitionAppended],
    ) -> None:
        try:
            offset: int = appended.result().base_offset
        except OttlaError as error:
            self._failed(queue, sent, number, error.with_traceback(None))
            return
        for each in sent:
            each.request.committed(each.chunk, offset)
            offset += len(each.chunk.records)
            self._released(queue.name.topic, each.chunk)
        if queue.chunks:
            self._send_soon(queue)
        else:
            self._forget(queue)

    def _forget(self, queue: _Queue) -> None:
        del self._queues[queue.topic_id, queue.name.partition]

    def _failed(self, queue: _Queue, sent: list[_Queued], number: int, error: OttlaError) -> None:
        if isinstance(error, OutOfOrderSequenceError):
            error = RequestTimedOutError(
                f"the outcome for {queue.name} is unknown, because its leader could not confirm "
                "an earlier attempt; the records may be committed"
            )
            while queue.chunks and queue.chunks[0].is_alone:
                sent.append(queue.chunks.popleft())
        elif not error.retriable:
            queue.rejected_number = number
            if len(sent) > 1:
                for each in reversed(sent):
                    each.is_alone = True
                    queue.chunks.appendleft(each)
                sent = []
            elif not (queue.chunks and queue.chunks[0].is_alone):
                queue.rejected_number = None
        for each in sent:
            each.request.fail(error)
            self._released(queue.name.topic, each.chunk)
        self._send_soon(queue)
