"""Finds the trace that records belong to, without taking a batch apart.

W3C's ``traceparent`` has a fixed length, so as a header it always begins with the same bytes: the
length of its name, the name, and the length of its value. One search finds the first sampled one. A
record value that contains these bytes is mistaken for a header, which only costs an extra span.
"""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from ottla.common.record.batch import RecordBatch
from ottla.common.record.records import record_bytes
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB

TRACE_SEARCH_BYTES_MAX: Final = 4 * MIB
"""Decompressed bytes of one request's records that a tracing broker searches for a trace context:
four times what clients send by default, and a few milliseconds of the event loop.
"""

_SAMPLED: Final = re.compile(
    rb"\x16traceparent\x6e00-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-[0-9a-f][13579bdf]"
)


class TraceParent(NamedTuple):
    """The span in which a record was sent."""

    trace_id: int
    span_id: int


class TraceSearch:
    """Looks through the batches of one request, and so many bytes of records at most."""

    def __init__(self, bytes_max: int = TRACE_SEARCH_BYTES_MAX) -> None:
        self._left_bytes = bytes_max

    def first_sampled(self, batches: Sequence[RecordBatch]) -> TraceParent | None:
        """Return the span of the first record that is sampled; ``None``: none was found."""
        for batch in batches:
            if self._left_bytes <= 0:
                break
            try:
                records = record_bytes(batch, decompressed_bytes_max=self._left_bytes)
            except OttlaError:  # too large or damaged: either may have taken all that was left
                self._left_bytes = 0
                break
            self._left_bytes -= len(records)
            if found := _SAMPLED.search(records):
                return TraceParent(int(found[1], 16), int(found[2], 16))
        return None
