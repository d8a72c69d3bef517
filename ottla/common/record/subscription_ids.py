"""The text forms of a subscription's positions and acknowledgement ids, opaque to clients.

=========================  ===================================================================
subscription id            ``BROKER-RANDOM``: any broker can route to the one that holds it
acknowledgement id         ``SUBSCRIPTION.NUMBER``, or ``SUBSCRIPTION.FIRST-END`` for a range
position with a group      ``SUBSCRIPTION~NUMBER``, the number of the next record
position without a group   base64url of a topic tag, a varint per partition, and a checksum
=========================  ===================================================================

Numbers count a subscription's deliveries of records, so a late acknowledgement cannot be mistaken
for one of a later delivery of the same record.

The offsets of a position are followed by a separator, and by the leader epoch in which each was
valid. An unclean election after that may have given it to another record. Positions that clients
stored from early releases have no epochs.
"""

import base64
import re
import zlib
from collections.abc import Sequence
from typing import Final, NamedTuple

from ottla.common.record.varint import VARLONG_BITS, VARLONG_BYTES_MAX, encode, read_signed
from ottla.model.errors import InvalidRecordError, InvalidRequestError
from ottla.model.ids import BrokerId, TopicId
from ottla.model.limits import PARTITIONS_PER_TOPIC_MAX

EARLIEST_OFFSET: Final = -1
"""Stands for the log start offset, wherever that is when the partition is read."""

_EPOCHS_FOLLOW: Final = -2
_EPOCH_MAX: Final = 2**31 - 1
_TAG_BYTES: Final = 5
_CHECKSUM_BYTES: Final = 4
_POSITION_CHARACTERS_MAX: Final = 3 * VARLONG_BYTES_MAX * PARTITIONS_PER_TOPIC_MAX

_SUBSCRIPTION: Final = r"[0-9]{1,10}-[0-9a-f]{16}"
_ACK_ID: Final = re.compile(rf"({_SUBSCRIPTION})\.([0-9]{{1,18}})(?:-([0-9]{{1,18}}))?")
_GROUP_POSITION: Final = re.compile(rf"({_SUBSCRIPTION})~([0-9]{{1,18}})")


class GroupPosition(NamedTuple):
    """How many records a client has received from a subscription."""

    subscription_id: str
    number: int

    def __str__(self) -> str:
        return f"{self.subscription_id}~{self.number}"


class PlainPosition(NamedTuple):
    """How far a subscription without a group has read, by partition."""

    topic_tag: bytes
    offsets: list[int]
    leader_epochs: list[int]
    """Empty if they are unknown."""


def subscription_id_of(broker_id: BrokerId, random_bits: int) -> str:
    """Return the id of a subscription, from 64 random bits."""
    return f"{broker_id}-{random_bits:016x}"


def holder_of(subscription_id: str) -> BrokerId:
    """Return the broker that holds a subscription."""
    return BrokerId(int(subscription_id.partition("-")[0]))


def ack_id_of(subscription_id: str, first_number: int, end_number: int) -> str:
    """Return the id that acknowledges consecutive records."""
    return f"{subscription_id}.{first_number}-{end_number}"


def subscription_of(ack_id: str) -> str:
    """Return the subscription of an acknowledgement id, which is not checked."""
    return ack_id.partition(".")[0]


def parse_ack_id(ack_id: str) -> tuple[str, int, int]:
    """Return the subscription, the first number and the end; raise :exc:`InvalidRequestError`."""
    if (match := _ACK_ID.fullmatch(ack_id)) is not None:
        subscription_id, first, end = match.groups()
        first_number = int(first)
        end_number = first_number + 1 if end is None else int(end)
        if first_number < end_number:
            return subscription_id, first_number, end_number
    raise InvalidRequestError(
        f"{ack_id[:60]!r} is not an acknowledgement id; send the ack_id of a record or a response "
        "unchanged"
    )


def parse_group_position(position: str) -> GroupPosition | None:
    """Return the position if a subscription with a group issued it."""
    match = _GROUP_POSITION.fullmatch(position)
    return None if match is None else GroupPosition(match[1], int(match[2]))


def topic_tag_of(topic_id: TopicId) -> bytes:
    """Return enough of a topic's id to tell it from others."""
    return topic_id.bytes[-_TAG_BYTES:]


def encode_epochs(leader_epochs: Sequence[int]) -> bytes:
    """Return the ``epochs`` of :func:`join_offsets`."""
    return b"".join(map(encode, (_EPOCHS_FOLLOW, *leader_epochs))) if leader_epochs else b""


def join_offsets(topic_tag: bytes, varints: Sequence[bytes], epochs: bytes = b"") -> str:
    """Return the position with the next offset of each partition, each as a varint."""
    body = topic_tag + b"".join(varints) + epochs
    return base64.urlsafe_b64encode(body + _checksum(body)).rstrip(b"=").decode()


def decode_position(position: str) -> PlainPosition:
    """Return the contents of a position without a group; raise :exc:`InvalidRequestError`."""
    try:
        return _decode_position(position)
    except ValueError, IndexError, InvalidRecordError:
        raise InvalidRequestError(
            f"{position[:60]!r} is not the position of a subscription without a group; send the "
            "position of a response unchanged"
        ) from None


def _decode_position(position: str) -> PlainPosition:
    if len(position) > _POSITION_CHARACTERS_MAX:
        raise ValueError(len(position))
    decoded = base64.b64decode(position + "=" * (-len(position) % 4), b"-_", validate=True)
    body = decoded[:-_CHECKSUM_BYTES]
    if len(body) <= _TAG_BYTES or decoded[-_CHECKSUM_BYTES:] != _checksum(body):
        raise ValueError(position)
    offsets: list[int] = []
    epochs: list[int] = []
    numbers, index = offsets, _TAG_BYTES
    while index < len(body):
        number, index = read_signed(body, index, VARLONG_BITS)
        if number == _EPOCHS_FOLLOW and numbers is offsets:
            numbers = epochs
        elif number < EARLIEST_OFFSET or len(numbers) == PARTITIONS_PER_TOPIC_MAX:
            raise ValueError(number)
        else:
            numbers.append(number)
    if not offsets or len(numbers) != len(offsets) or max(epochs, default=0) > _EPOCH_MAX:
        raise ValueError(position)
    return PlainPosition(body[:_TAG_BYTES], offsets, epochs)


def _checksum(body: bytes) -> bytes:
    return zlib.crc32(body).to_bytes(_CHECKSUM_BYTES)
