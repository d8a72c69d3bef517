"""The packed messages of a ``Follow`` call, which avoid a protobuf message per partition.

A response has the batches and offsets of all partitions in one field, ``packed``. The follower's
next request likewise has all acknowledgements in one field. ``replication.proto`` defines both
layouts. Batches are copied once, into the message, and read from it without copying.

Brokers before 0.3.0 know only a message per partition. A follower says that it reads packed
responses, and packs its acknowledgements once it has received one.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import takewhile
from operator import attrgetter
from struct import Struct
from struct import error as StructError  # noqa: N812
from typing import Final, TypeAlias, cast

from google.protobuf.message import DecodeError
from msgspec.structs import asdict, astuple

from ottla.cluster.partitions.recent_appends import ScatteredBytes
from ottla.cluster.partitions.sent import Sent
from ottla.model.errors import CorruptMessageError, InvalidRequestError
from ottla.model.ids import Offset
from ottla.replication.follower import Acknowledge
from ottla.runtime.files import Buffer
from ottla.v1.replication_pb2 import FollowedPartition, FollowRequest, FollowResponse
from ottla.wire.malformed import MalformedError
from ottla.wire.varint import put_uvarint, read_uvarint

_SENT: Final = Struct("<IIqqqqqI")
ACKNOWLEDGEMENT: Final = Struct("<IIqq")
"""Handle, generation, end offset, log start offset."""

_COUNT: Final = Struct("<I")
_OFFSETS_OF: Final = attrgetter(*Sent.__struct_fields__[:-1])
_RECORDS_OF: Final = attrgetter("records")
_WITH_LENGTH: Final = 2
_PACKED_TAG: Final = FollowResponse.PACKED_FIELD_NUMBER << 3 | _WITH_LENGTH


Response: TypeAlias = list[Sent | FollowedPartition]
"""The protobuf messages are errors and divergences. They come first."""

Acknowledgement: TypeAlias = tuple[int, int, Offset, Offset | None]
"""As ``ACKNOWLEDGEMENT``; older followers report no log start."""


def encode(response: Response, *, packed: bool) -> bytes:
    """Return the ``FollowResponse``."""
    if not packed:
        return FollowResponse(partitions=map(_as_message, response)).SerializeToString()
    answers = cast("list[FollowedPartition]", list(takewhile(_is_answer, response)))
    sent = response[len(answers) :]
    records = list(map(_RECORDS_OF, sent))
    sizes = list(map(len, records))
    table = b"".join(map(_SENT.pack, *zip(*map(_OFFSETS_OF, sent), strict=True), sizes))
    start = bytearray((_PACKED_TAG,))
    put_uvarint(start, _COUNT.size + len(table) + sum(sizes))
    parts: list[Buffer] = [start, _COUNT.pack(len(sent)), table]
    for each in records:
        parts += each.buffers if type(each) is ScatteredBytes else (each,)
    if answers:
        parts.append(FollowResponse(partitions=answers).SerializeToString())
    return b"".join(parts)


def _is_answer(entry: Sent | FollowedPartition) -> bool:
    return type(entry) is not Sent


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
        (count,) = _COUNT.unpack_from(view, position)
        position += _COUNT.size
        table = view[position : (position := position + count * _SENT.size)]
        response += [
            Sent(*row[:-1], view[position : (position := position + row[-1])])  # type: ignore[call-arg]
            for row in _SENT.iter_unpack(table)
        ]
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
    return b"".join(map(ACKNOWLEDGEMENT.pack, handles, *zip(*map(astuple, effects), strict=True)))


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
    return FollowedPartition(**asdict(sent) | {"records": content})


def _from_message(message: bytes) -> Response:
    return [
        each
        if each.HasField("error") or each.HasField("diverging")
        else Sent(*(getattr(each, name) for name in Sent.__struct_fields__))
        for each in FollowResponse.FromString(message).partitions
    ]
