"""The packed messages of a ``Follow`` call, which avoid a protobuf message per partition.

A response has the batches and offsets of all partitions in one field, ``packed``. The follower's
next request likewise has all acknowledgements in one field. ``replication.proto`` defines both
layouts. Batches are copied once, into the message, and read from it without copying.

Brokers before 0.3.0 know only a message per partition. A follower says that it reads packed
responses, and packs its acknowledgements once it has received one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from struct import Struct
from struct import error as StructError  # noqa: N812
from typing import Final, TypeAlias

import msgspec
from google.protobuf.message import DecodeError

from ottla.cluster.partitions.recent_appends import ScatteredBytes
from ottla.model.errors import CorruptMessageError, InvalidRequestError
from ottla.model.ids import Offset
from ottla.v1.replication_pb2 import FollowedPartition, FollowRequest, FollowResponse
from ottla.wire.malformed import MalformedError
from ottla.wire.varint import put_uvarint, read_uvarint

_SENT: Final = Struct("<IIqqqqqI")
ACKNOWLEDGEMENT: Final = Struct("<IIqq")
"""Handle, generation, end offset, log start offset."""

_ZERO: Final = Offset(0)
_WITH_LENGTH: Final = 2
_PACKED_TAG: Final = FollowResponse.PACKED_FIELD_NUMBER << 3 | _WITH_LENGTH


class Sent(msgspec.Struct, gc=False):
    """Batches of one partition, or only its offsets; see ``FollowedPartition``."""

    handle: int
    generation: int
    high_watermark: Offset = _ZERO
    log_start_offset: Offset = _ZERO
    replicated_offset: Offset = _ZERO
    retained_from_offset: Offset = _ZERO
    rest_bytes: int = 0
    records: bytes | memoryview | ScatteredBytes = b""


Response: TypeAlias = list[Sent | FollowedPartition]
"""The protobuf messages are errors and divergences. They come first."""

Acknowledgement: TypeAlias = tuple[int, int, Offset, Offset | None]
"""As ``ACKNOWLEDGEMENT``; older followers report no log start."""


def encode(response: Response, *, packed: bool) -> bytes:
    """Return the ``FollowResponse``."""
    if not packed:
        return FollowResponse(partitions=map(_as_message, response)).SerializeToString()
    start = bytearray((_PACKED_TAG,))
    parts: list[bytes | bytearray | memoryview] = [start]
    answers: list[FollowedPartition] = []
    total_bytes = 0
    for sent in response:
        if not isinstance(sent, Sent):
            answers.append(sent)
            continue
        records = sent.records
        size_bytes = len(records)
        header = _SENT.pack(
            sent.handle,
            sent.generation,
            sent.high_watermark,
            sent.log_start_offset,
            sent.replicated_offset,
            sent.retained_from_offset,
            sent.rest_bytes,
            size_bytes,
        )
        parts += (
            (header, *records.buffers) if type(records) is ScatteredBytes else (header, records)  # type: ignore[arg-type]
        )
        total_bytes += _SENT.size + size_bytes
    put_uvarint(start, total_bytes)
    if answers:
        parts.append(FollowResponse(partitions=answers).SerializeToString())
    return b"".join(parts)


def is_packed(message: bytes) -> bool:
    """Whether a response is of a leader that reads packed acknowledgements."""
    return bool(message) and message[0] == _PACKED_TAG


def decode(message: bytes) -> Response:
    """Take a ``FollowResponse`` apart; :exc:`CorruptMessageError` if it is none."""
    try:
        if not is_packed(message):
            return _from_message(message)
        view = memoryview(message)
        size_bytes, position = read_uvarint(view, 1)
        end = position + size_bytes
        response = _from_message(message[end:]) if end < len(message) else []
        while position < end:
            handle, generation, committed, start, replicated, retained, rest, size_bytes = (
                _SENT.unpack_from(view, position)
            )
            position += _SENT.size + size_bytes
            records = view[position - size_bytes : position]
            response.append(
                Sent(handle, generation, committed, start, replicated, retained, rest, records)
            )
    except (DecodeError, MalformedError, StructError, IndexError) as error:
        raise CorruptMessageError(f"the leader's message cannot be parsed: {error}") from None
    if not position == end <= len(message):
        raise CorruptMessageError("the leader's message ends in the middle of a partition")
    return response


def acknowledgements_of(request: FollowRequest) -> Iterable[Acknowledgement]:
    """Return the acknowledgements in a request, packed or not.

    Raises :exc:`InvalidRequestError` if the packed ones are not whole.
    """
    packed = request.packed_acknowledgements
    if len(packed) % ACKNOWLEDGEMENT.size:
        raise InvalidRequestError(
            f"packed acknowledgements have {ACKNOWLEDGEMENT.size} bytes each, but {len(packed)} "
            "bytes were received"
        )
    return ACKNOWLEDGEMENT.iter_unpack(packed) if packed else _single_acknowledgements(request)


def _single_acknowledgements(request: FollowRequest) -> Iterator[Acknowledgement]:
    for each in request.acknowledgements:
        start = Offset(each.log_start_offset) if each.HasField("log_start_offset") else None
        yield each.handle, each.generation, Offset(each.end_offset), start


def _as_message(sent: Sent | FollowedPartition) -> FollowedPartition:
    if not isinstance(sent, Sent):
        return sent
    records = sent.records
    content = b"".join(records.buffers) if isinstance(records, ScatteredBytes) else bytes(records)
    return FollowedPartition(**msgspec.structs.asdict(sent) | {"records": content})


def _from_message(message: bytes) -> Response:
    return [
        each
        if each.HasField("error") or each.HasField("diverging")
        else Sent(*(getattr(each, name) for name in Sent.__struct_fields__))
        for each in FollowResponse.FromString(message).partitions
    ]
