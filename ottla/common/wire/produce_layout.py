"""Separates the records of a ``Produce`` request from the rest, and encodes parts of its response.

::

    request    head | count | key, count, index, records, ... | key, count, ... | tail
    response          count | key, count, entry, ...          | key, count, ... | throttle | tail

A *key* is a topic's encoded name or id. The *prefix* of a request for one partition is everything
before the size of its records. Two requests with the same prefix differ only in their records, so a
broker needs to decode only the first.
"""

from collections.abc import Callable
from functools import cache
from struct import Struct
from struct import error as StructError  # noqa: N812 -- it is an exception
from typing import Final

from ottla.common.wire.codec import is_flexible, write_message
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.messages.produce import (
    NodeEndpoint,
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from ottla.common.wire.plan import make_plan
from ottla.common.wire.varint import put_uvarint, read_uvarint
from ottla.common.wire.writer import compile_writer

_INT16: Final = Struct(">h")
_INT32: Final = Struct(">i")
_ACKS_AND_TIMEOUT_BYTES: Final = 6
_INDEX_BYTES: Final = 4
_TOPIC_ID_BYTES: Final = 16
_NULL: Final = 0xFF
_LOG_START_FROM: Final = 5


class ProduceLayout:
    """One version of ``Produce``; see :func:`produce_layout`."""

    def __init__(self, version: int) -> None:
        self.version: Final = version
        self._flexible = flexible = is_flexible(ProduceRequest, version)
        self.by_id: Final = make_plan(TopicProduceData, version).plain[0].kind == "uuid"
        self.no_tags: Final = b"\0" if flexible else b""
        """Ends a topic, and a response that names no leaders."""
        self._request_tail = self.no_tags * 3
        """Ends the partition, the topic and the request."""
        self._null_records = b"\0" if flexible else _INT32.pack(-1)
        self._write_entry = compile_writer(PartitionProduceResponse, version, flexible=flexible)
        self._response_tail_at = len(self._count(0)) + _INT32.size
        self.appended_entry: Final = self._appended_entry_encoder()
        """Encodes a partition's index, base offset, log append time and log start offset."""

    # --- Requests ---

    def split(self, body: memoryview) -> tuple[bytes, memoryview] | None:
        """Return the prefix and the records, if the request has the size of one for one partition.

        Nothing else is checked: a prefix has a meaning only if :meth:`prefix_of` has returned it.
        """
        try:
            if self._flexible:
                prefix_end = self._compact_prefix_end(body)
                size, start = read_uvarint(body, prefix_end)
                size -= 1
            else:
                prefix_end = _classic_prefix_end(body)
                (size,) = _INT32.unpack_from(body, prefix_end)
                start = prefix_end + _INT32.size
        except IndexError, StructError, MalformedError:
            return None
        end = start + size
        if not start < end <= len(body) or body[end:] != self._request_tail:
            return None
        return body[:prefix_end].tobytes(), body[start:end]

    def _compact_prefix_end(self, body: memoryview) -> int:
        """A compact string's first byte is its whole size, unless it is null or very long."""
        key_at = (body[0] or 1) + _ACKS_AND_TIMEOUT_BYTES + 1
        return key_at + (_TOPIC_ID_BYTES if self.by_id else body[key_at]) + 1 + _INDEX_BYTES

    def prefix_of(self, request: ProduceRequest) -> bytes | None:
        """Encode the prefix of a request; ``None`` unless it is for exactly one partition."""
        match request.topic_data:
            case [TopicProduceData(partition_data=[partition]) as topic]:
                without_records = ProduceRequest(
                    transactional_id=request.transactional_id,
                    acks=request.acks,
                    timeout_ms=request.timeout_ms,
                    topic_data=[
                        TopicProduceData(
                            topic_id=topic.topic_id,
                            name=topic.name,
                            partition_data=[PartitionProduceData(index=partition.index)],
                        )
                    ],
                )
                encoded = write_message(without_records, self.version)
                return encoded.removesuffix(self._null_records + self._request_tail)
        return None

    # --- Responses ---

    def response_template(self, request: ProduceRequest) -> bytes:
        """Encode the topics of the response, with ``%b`` in the place of each partition's entry."""
        pieces = [_escaped(self._count(len(request.topic_data)))]
        for topic in request.topic_data:
            count = len(topic.partition_data)
            start = self._key(topic) + self._count(count)
            pieces += (_escaped(start), b"%b" * count, self.no_tags)
        return b"".join(pieces)

    def entry(self, entry: PartitionProduceResponse) -> bytes:
        """Encode any entry."""
        return bytes(self._write_entry(entry, bytearray(), []))

    def response_tail(self, endpoints: list[NodeEndpoint]) -> bytes:
        """Encode what follows the throttle time."""
        whole = write_message(ProduceResponse(node_endpoints=endpoints), self.version)
        return whole[self._response_tail_at :]

    def _appended_entry_encoder(self) -> Callable[[int, int, int, int], bytes]:
        """The error code is zero, and the fields after the numbers are empty."""
        has_log_start = self.version >= _LOG_START_FROM
        numbers = Struct(">i2xqqq" if has_log_start else ">i2xqq")
        ending = self.entry(PartitionProduceResponse())[numbers.size :]

        def encode(index: int, base_offset: int, time_ms: int, log_start_offset: int) -> bytes:
            if has_log_start:
                return numbers.pack(index, base_offset, time_ms, log_start_offset) + ending
            return numbers.pack(index, base_offset, time_ms) + ending

        return encode

    def _key(self, topic: TopicProduceData) -> bytes:
        if self.by_id:
            return topic.topic_id.bytes
        name = topic.name.encode()
        return (self._count(len(name)) if self._flexible else _INT16.pack(len(name))) + name

    def _count(self, count: int) -> bytes:
        if not self._flexible:
            return _INT32.pack(count)
        output = bytearray()
        put_uvarint(output, count + 1)
        return bytes(output)


def _classic_prefix_end(body: memoryview) -> int:
    """Return where the prefix of a request without tagged fields ends.

    Only the low byte of a string's length is read, so longer strings give no known prefix.
    """
    id_end = _INT16.size + (0 if body[0] == _NULL else body[1])
    name_at = id_end + _ACKS_AND_TIMEOUT_BYTES + _INT32.size
    return name_at + _INT16.size + body[name_at + 1] + _INT32.size + _INDEX_BYTES


def _escaped(content: bytes) -> bytes:
    return content.replace(b"%", b"%%")


@cache
def produce_layout(version: int) -> ProduceLayout:
    """Return the layout of a version, which is compiled at its first use."""
    return ProduceLayout(version)
