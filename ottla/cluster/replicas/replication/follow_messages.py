"""The packed messages of a ``Follow`` call, which avoid a protobuf message per partition.

A response has the batches and offsets of all partitions in the field ``packed``, unless it is a
round (:mod:`ottla.cluster.replicas.rounds.messages`). The follower's next request likewise has all
acknowledgements in one field. ``replication.proto`` defines the layouts. Batches are copied once,
into the message, and read from it without copying.

A follower of 0.7.0 sends a message per acknowledgement until it has received a packed response.
"""

from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from struct import Struct
from struct import error as StructError  # noqa: N812
from typing import Final

from google.protobuf.message import DecodeError
from msgspec.structs import astuple

from ottla.cluster.replicas.partitions.recent_appends import ScatteredBytes
from ottla.cluster.replicas.partitions.sent import Sent
from ottla.cluster.replicas.rounds.messages import WITH_LENGTH, bytes_field
from ottla.common.runtime.files import Buffer
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.varint import read_uvarint
from ottla.model.errors import CorruptMessageError, InvalidRequestError
from ottla.model.ids import Offset
from ottla.replication.follower import Acknowledge
from ottla.storage.log.arrivals import Mark
from ottla.v1.replication_pb2 import (
    FollowedArrivals,
    FollowedPartition,
    FollowPartition,
    FollowRequest,
    FollowResponse,
)

_SENT: Final = Struct("<IIqqqqqI")
ACKNOWLEDGEMENT: Final = Struct("<IIqq")
"""Handle, generation, end offset, log start offset."""

_COUNT: Final = Struct("<I")
_OFFSETS_OF: Final = attrgetter(*Sent.__struct_fields__[:-1])
_RECORDS_OF: Final = attrgetter("records")
_PACKED_TAG: Final = FollowResponse.PACKED_FIELD_NUMBER << 3 | WITH_LENGTH
_PROBE_TAG: Final = FollowResponse.PROBE_FIELD_NUMBER << 3
_ARRIVALS_TAG: Final = FollowResponse.ARRIVALS_FIELD_NUMBER << 3 | WITH_LENGTH

_MARKS_MAX: Final = 1_000
"""The arrival times that a follower gets of one partition: about 10 KB."""

type Response = list[Sent | FollowedPartition]
"""The protobuf messages are errors and divergences. They come first."""

type Acknowledgement = tuple[int, int, Offset, Offset | None]
"""The fields of ``ACKNOWLEDGEMENT`` as a tuple."""


def encode(response: Response) -> bytes:
    """Return the ``FollowResponse``."""
    rejections: list[FollowedPartition] = []
    table: list[bytes] = []
    records: list[Buffer] = []
    for entry in response:
        if isinstance(entry, Sent):
            content = entry.records
            table.append(_SENT.pack(*_OFFSETS_OF(entry), len(content)))
            records += content.buffers if isinstance(content, ScatteredBytes) else (content,)
        else:
            rejections.append(entry)
    field = bytes_field(_PACKED_TAG, [_COUNT.pack(len(table)), *table, *records])
    return b"".join([*field, FollowResponse(partitions=rejections).SerializeToString()])


def encode_probe(ticket: int) -> bytes:
    """Return the ``FollowResponse`` of a probe."""
    return FollowResponse(probe=ticket).SerializeToString()


def probe_of(message: Buffer) -> int:
    """Return a probe's ticket, or 0 for another response; raises as :func:`decode`."""
    if not message or message[0] != _PROBE_TAG:
        return 0
    try:
        return FollowResponse.FromString(bytes(message)).probe
    except DecodeError as error:
        raise CorruptMessageError(f"the leader's probe cannot be parsed: {error}") from None


def encode_arrivals(requested: FollowPartition, marks: Sequence[Mark]) -> bytes:
    """Return the ``FollowResponse`` with the arrival times of a partition, which has some."""
    some = marks[:: -(1 + len(marks) // _MARKS_MAX)][::-1]
    arrivals = FollowedArrivals(
        handle=requested.handle,
        leader_epoch=requested.leader_epoch,
        end_offsets=[offset for offset, _ in some],
        times_ms=[time_ms for _, time_ms in some],
    )
    return FollowResponse(arrivals=arrivals).SerializeToString()


def arrivals_of(message: Buffer) -> FollowedArrivals | None:
    """Return the arrival times, or ``None`` for another response; raises as :func:`decode`."""
    if not message or message[0] != _ARRIVALS_TAG:
        return None
    try:
        return FollowResponse.FromString(bytes(message)).arrivals
    except DecodeError as error:
        raise CorruptMessageError(f"the leader's arrival times cannot be parsed: {error}") from None


def decode(message: Buffer) -> Response:
    """Parse a ``FollowResponse``; raises :exc:`CorruptMessageError` if it is invalid."""
    if not message or message[0] != _PACKED_TAG:
        raise CorruptMessageError("the leader's message does not begin with its packed partitions")
    try:
        view = memoryview(message)
        size_bytes, position = read_uvarint(view, 1)
        end = position + size_bytes
        response: Response = []
        if end < len(message):
            response += FollowResponse.FromString(bytes(message[end:])).partitions
        (count,) = _COUNT.unpack_from(view, position)
        position += _COUNT.size
        table = view[position : position + count * _SENT.size]
        position += count * _SENT.size
        for *offsets, size_bytes in _SENT.iter_unpack(table):
            sent = Sent(*offsets)
            sent.records = view[position : position + size_bytes]
            response.append(sent)
            position += size_bytes
    except (DecodeError, MalformedError, StructError, IndexError) as error:
        raise CorruptMessageError(f"the leader's message cannot be parsed: {error}") from None
    if not position == end <= len(message):
        raise CorruptMessageError("the leader's message ends in the middle of a partition")
    return response


def records_bytes(response: Response) -> int:
    """Return the size of a response's batches, which is what credit is counted in."""
    return sum(map(len, map(_RECORDS_OF, response)))


def pack_acknowledgements(handles: Iterable[int], effects: Iterable[Acknowledge]) -> bytes:
    """Return ``packed_acknowledgements`` for partitions with these handles."""
    return b"".join(
        map(ACKNOWLEDGEMENT.pack, handles, *zip(*map(astuple, effects), strict=True), strict=False)
    )


def decode_request(message: Buffer) -> FollowRequest:
    """Parse a ``FollowRequest``; raises :exc:`InvalidRequestError` if it is invalid."""
    try:
        return FollowRequest.FromString(bytes(message))
    except DecodeError as error:
        raise InvalidRequestError(f"the follower's message cannot be parsed: {error}") from None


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
