"""Records appends as spans in their producers' traces. Imported only if tracing is enabled.

Each partition of a request gets one span, from the append to its acknowledgement. Its parent is the
trace context of the first sampled record (:mod:`ottla.common.record.trace_context`); without one
there is no span. Spans are created when the results are known, so an abandoned request leaves none
open.
"""

import time
from collections.abc import Callable, Sequence
from functools import partial

from opentelemetry import trace

from ottla.cluster.api.services import (
    PartitionAppended,
    PartitionToAppend,
    PendingProduce,
    ProduceService,
)
from ottla.common.record.trace_context import TraceParent, TraceSearch
from ottla.common.tracing import conventions
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import TopicPartition
from ottla.storage.log.producer_state import ProducerEntry

_Begin = Callable[[], trace.Span]


class TracedProduceService:
    """A ``ProduceService`` that reports the appends of sampled records."""

    def __init__(self, inner: ProduceService, tracer: trace.Tracer, *, broker_id: int) -> None:
        self._inner = inner
        self._tracer = tracer
        self._broker_id = broker_id

    def begin_produce(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce | None:
        began_ns = time.time_ns()
        pending = self._inner.begin_produce(partitions, acks=acks, timeout_ms=timeout_ms)
        return None if pending is None else self._traced(pending, partitions, acks, began_ns)

    async def prepare_and_begin(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce:
        began_ns = time.time_ns()
        pending = await self._inner.prepare_and_begin(partitions, acks=acks, timeout_ms=timeout_ms)
        return self._traced(pending, partitions, acks, began_ns)

    def describe_producers(
        self, partitions: Sequence[TopicPartition]
    ) -> list[Result[Sequence[ProducerEntry]]]:
        return self._inner.describe_producers(partitions)

    def _traced(
        self, pending: PendingProduce, parts: Sequence[PartitionToAppend], acks: int, began_ns: int
    ) -> PendingProduce:
        search = TraceSearch()
        spans = {
            index: self._span_of(part, parent, acks, began_ns)
            for index, part in enumerate(parts)
            # Who may not write to a topic does not write to the broker's traces either.
            if part.refusal is None and (parent := search.first_sampled(part.batches))
        }
        if not spans:
            return pending
        traced = _TracedPending(pending, spans)
        traced.results()  # with acks=0, nobody else may ask
        return traced

    def _span_of(
        self, part: PartitionToAppend, parent: TraceParent, acks: int, began_ns: int
    ) -> _Begin:
        topic, partition = part.topic_partition
        sampled = trace.TraceFlags(trace.TraceFlags.SAMPLED)
        sent = trace.SpanContext(*parent, is_remote=True, trace_flags=sampled)
        return partial(
            self._tracer.start_span,
            f"append {topic}",
            trace.set_span_in_context(trace.NonRecordingSpan(sent)),
            trace.SpanKind.SERVER,
            {
                **conventions.operation("append", topic),
                conventions.PARTITION: str(partition),
                conventions.RECORD_COUNT: sum(each.header.record_count for each in part.batches),
                "ottla.broker.id": self._broker_id,
                "ottla.acks": acks,
            },
            start_time=began_ns,
        )


class _TracedPending:
    """Reports its spans, which it has by the index of their partitions, with the first results."""

    def __init__(self, inner: PendingProduce, spans: dict[int, _Begin]) -> None:
        self._inner = inner
        self._spans = spans

    def results(self) -> list[Result[PartitionAppended]] | None:
        results = self._inner.results()
        if results is not None:
            self._report(results)
        return results

    def when_done(self, done: Callable[[], None]) -> None:
        self._inner.when_done(done)

    async def wait(self) -> list[Result[PartitionAppended]]:
        results = await self._inner.wait()
        self._report(results)
        return results

    def _report(self, results: Sequence[Result[PartitionAppended]]) -> None:
        while self._spans:
            index, begin = self._spans.popitem()
            span, result = begin(), results[index]
            if isinstance(result, OttlaError):
                conventions.mark_failed(span, result)
            else:
                span.set_attribute(conventions.OFFSET, result.base_offset)
            span.end()
