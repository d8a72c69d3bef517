"""The tracing spans of a producer or a consumer. Imported only if tracing is enabled.

A record carries the context of the span that sent it in a header, ``traceparent`` by default. The
span in which a consumer processes the record is a child of that span, and links to it.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from opentelemetry import context, propagate, trace
from opentelemetry.trace import Link, Span, SpanKind

from ottla.client.consumer.record import ConsumerRecord
from ottla.client.producer.delivery import RecordHandle, unreported_error
from ottla.common.record.builder import Headers
from ottla.common.tracing import conventions


class ClientSpans:
    """Those of one client."""

    def __init__(self, tracer: trace.Tracer, client_id: str, group_id: str | None) -> None:
        self._tracer = tracer
        self._client: conventions.Attributes = {conventions.CLIENT_ID: client_id}
        if group_id is not None:
            self._client[conventions.GROUP] = group_id

    def send(
        self, topic: str, headers: Headers
    ) -> tuple[Headers, Callable[[RecordHandle], None] | None]:
        """Begin to send a record; return its headers, and what to call when it is settled.

        A record that comes with a trace keeps it. One that the producer does not take is never
        settled, and its span is not reported: the caller gets the exception.
        """
        headers = headers or ()
        own = _links(_context_in(headers)) if headers else []
        span = self._tracer.start_span(
            f"send {topic}",
            kind=SpanKind.CLIENT if own else SpanKind.PRODUCER,
            attributes=self._attributes("send", "send", topic),
            links=own,
        )
        if not own:
            added: dict[str, str] = {}
            propagate.inject(added, trace.set_span_in_context(span))
            headers = [*headers, *((name, value.encode()) for name, value in added.items())]
        return headers, partial(_end_send, span) if span.is_recording() else None

    def received(self, record: ConsumerRecord) -> None:
        """Mark in the trace of a record, if it is sampled, that the consumer has it now."""
        if record.headers:
            sent = _context_in(record.headers)
            if trace.get_current_span(sent).get_span_context().trace_flags.sampled:
                attributes = self._of_record("poll", "receive", record)
                name = f"poll {record.topic}"
                self._tracer.start_span(name, sent, SpanKind.CLIENT, attributes, _links(sent)).end()

    @contextmanager
    def processing(self, record: ConsumerRecord) -> Iterator[None]:
        """Make the record's trace the current one, in a span of its own."""
        sent, around = _context_in(record.headers), context.get_current()
        links = _links(sent)
        parent = sent if links else around
        span = self._tracer.start_span(
            f"process {record.topic}",
            parent,
            SpanKind.CONSUMER,
            self._of_record("process", "process", record),
            links + _links(around) if links else (),
        )
        token = context.attach(trace.set_span_in_context(span, parent))
        try:
            yield
        except BaseException as error:
            if isinstance(error, Exception):  # being cancelled is no failure
                conventions.mark_failed(span, error)
            raise
        finally:
            context.detach(token)
            span.end()

    def _attributes(self, name: str, kind: str, topic: str) -> conventions.Attributes:
        return {
            **conventions.operation(name, topic),
            **self._client,
            conventions.OPERATION_TYPE: kind,
        }

    def _of_record(self, name: str, kind: str, record: ConsumerRecord) -> conventions.Attributes:
        return {
            **self._attributes(name, kind, record.topic),
            conventions.PARTITION: str(record.partition),
            conventions.OFFSET: record.offset,
        }


def _context_in(headers: Headers) -> context.Context:
    carrier = {name: value.decode("latin-1") for name, value in headers if value is not None}
    return propagate.extract(carrier, context.Context())


def _links(to: context.Context) -> list[Link]:
    span = trace.get_current_span(to).get_span_context()
    return [Link(span)] if span.is_valid else []


def _end_send(span: Span, handle: RecordHandle) -> None:
    span.set_attribute(conventions.PARTITION, str(handle.topic_partition.partition))
    if (error := unreported_error(handle)) is not None:
        conventions.mark_failed(span, error)
    elif (offset := handle.result().offset) >= 0:
        span.set_attribute(conventions.OFFSET, offset)
    span.end()
