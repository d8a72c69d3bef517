"""Finds the parts of a ``Fetch`` request without decoding them, and encodes parts of its response.

::

    request    head | count | key, count, row, row, ... | key, count, row, ... | tail
    response   head | count | key, count, entry, ...    | key, count, entry    | tail

A *key* is a topic's encoded name or id, which is the same in both directions. A *row* is a
partition of the request, and has a fixed size unless it has tagged fields. Sizes come from the
messages' tables, and compiled code reads and writes all fields.

:exc:`IrregularFetchError` means that a request must be decoded whole, which also tells whether it
is malformed.
"""

from collections.abc import Iterator
from functools import cache
from itertools import takewhile
from struct import Struct
from typing import Final, cast
from uuid import UUID

from ottla.common.wire.codec import is_flexible, read_message, read_with, write_message
from ottla.common.wire.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    NodeEndpoint,
    PartitionData,
)
from ottla.common.wire.plan import Step, make_plan, size_min, value_size_min
from ottla.common.wire.reader import compile_reader
from ottla.common.wire.schema import Buffer, Message
from ottla.common.wire.varint import put_uvarint, read_uvarint
from ottla.common.wire.writer import compile_writer
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX

_INT32: Final = Struct(">i")
_TOPIC_ID_BYTES: Final = 16
_ONE_BYTE_MAX: Final = 0x7F
_WITHOUT_SESSION: Final = (_INT32.pack(0) + _INT32.pack(-1), _INT32.pack(-1) * 2)
"""The session id and epoch; clients differ in the id."""

type Run = tuple[bytes, bytes]
"""The key and the rows of an element of a request's topics. A topic may have several."""


class IrregularFetchError(Exception):
    """The request has an unusual form: tagged fields, an empty array, or too few bytes."""


class FetchLayout:
    """One version of ``Fetch``; see :func:`fetch_layout`."""

    def __init__(self, version: int) -> None:
        self.version: Final = version
        self._flexible = flexible = is_flexible(FetchRequest, version)
        self._by_id = make_plan(FetchTopic, version).plain[0].kind == "uuid"
        head, self._head_bytes = self._head_of(FetchRequest)
        self._plain_head_ends = _WITHOUT_SESSION if head[-1].name == "session_epoch" else (b"",)
        self.row_bytes: Final = size_min(FetchPartition, version, flexible=flexible)
        self._row = Struct(f">i{self.row_bytes - _INT32.size}s")
        self._read_topic = compile_reader(FetchTopic, version, flexible=flexible)
        self._read_row = compile_reader(FetchPartition, version, flexible=flexible)
        self._write_entry = compile_writer(PartitionData, version, flexible=flexible)
        self.no_tags: Final = b"\0" if flexible else b""
        """Ends a topic."""
        self._empty_array = self.count(0)
        _, head_bytes = self._head_of(FetchResponse)
        empty = write_message(FetchResponse(), version)
        self.response_head: Final = empty[_INT32.size : head_bytes]
        """Without the throttle time."""
        self._response_tail_at = head_bytes + len(self._empty_array)

    def _head_of(self, kind: type[Message]) -> tuple[list[Step], int]:
        """Return the fields before the topics, and their size."""
        head = list(takewhile(lambda step: step.is_fixed, make_plan(kind, self.version).plain))
        return head, sum(value_size_min(s, self.version, flexible=self._flexible) for s in head)

    # --- Requests ---

    def is_without_session(self, body: bytes) -> bool:
        """Whether a request neither starts, continues nor closes a session."""
        return body.endswith(self._plain_head_ends, 0, self._head_bytes)

    def run_count(self, body: bytes) -> tuple[int, int]:
        """Return the number of runs, and where they begin; may raise :exc:`IndexError`."""
        return self._count_at(body, self._head_bytes)

    def run_at(self, body: bytes, position: int) -> tuple[Run, int]:
        """Return a run and its end; may raise :exc:`IndexError`."""
        key_end = position + _TOPIC_ID_BYTES if self._by_id else self._name_end(body, position)
        count, start = self._count_at(body, key_end)
        end = start + count * self.row_bytes
        if end > len(body) or (self._flexible and body[end]):
            raise IrregularFetchError
        return (body[position:key_end], body[start:end]), end + self._flexible

    def without_topics(self, body: bytes, topics_end: int) -> bytes:
        """Return a request with an empty array of topics."""
        return body[: self._head_bytes] + self._empty_array + body[topics_end:]

    def _name_end(self, body: bytes, position: int) -> int:
        if self._flexible:
            return sum(self._count_at(body, position))
        return position + 2 + (body[position] << 8 | body[position + 1])

    def _count_at(self, body: bytes, position: int) -> tuple[int, int]:
        if not self._flexible:
            count, end = int.from_bytes(body[position : position + 4]), position + 4
        elif body[position] <= _ONE_BYTE_MAX:
            count, end = body[position] - 1, position + 1
        else:
            count, end = read_uvarint(memoryview(body), position)
            count -= 1
            if not body[end - 1]:  # padded, so that one name could have two keys
                raise IrregularFetchError
        if not 0 < count <= PARTITIONS_PER_REQUEST_MAX:
            raise IrregularFetchError
        return count, end

    def rows(self, rows: bytes) -> Iterator[tuple[int, bytes]]:
        """Yield the partition number and the other bytes of each row."""
        if self._flexible and any(rows[self.row_bytes - 1 :: self.row_bytes]):
            raise IrregularFetchError
        return self._row.iter_unpack(rows)

    def request(self, without_topics: bytes) -> FetchRequest:
        """Decode the result of :meth:`without_topics`; raises :exc:`MalformedError`."""
        return read_message(FetchRequest, self.version, without_topics)

    def topic(self, key: bytes) -> str | UUID:
        """Decode a key; raises :exc:`MalformedError`."""
        content = memoryview(key + self._empty_array + self.no_tags)
        topic = cast("FetchTopic", read_with(self._read_topic, content, 0, 0)[0])
        return topic.topic_id if self._by_id else topic.topic

    def partition(self, number: int, rest: bytes) -> FetchPartition:
        """Decode one of :meth:`rows`."""
        row = memoryview(self._row.pack(number, rest))
        return cast("FetchPartition", self._read_row(row, 0, self.row_bytes, 0)[0])

    # --- Responses ---

    def count(self, count: int) -> bytes:
        """Encode the length of an array."""
        if not self._flexible:
            return _INT32.pack(count)
        output = bytearray()
        put_uvarint(output, count + 1)
        return bytes(output)

    def entry(self, entry: PartitionData) -> list[Buffer]:
        """Encode an entry as one buffer, or as three with large records in the middle."""
        parts: list[Buffer] = []
        parts.append(self._write_entry(entry, bytearray(), parts))
        return parts

    def response_tail(self, endpoints: list[NodeEndpoint]) -> bytes:
        """Encode what follows the topics."""
        if not endpoints:
            return self.no_tags
        whole = write_message(FetchResponse(node_endpoints=endpoints), self.version)
        return whole[self._response_tail_at :]


@cache
def fetch_layout(version: int) -> FetchLayout:
    """Return the layout of a version, which is compiled at its first use."""
    return FetchLayout(version)
