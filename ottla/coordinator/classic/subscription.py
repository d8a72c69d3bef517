"""Parses the subscriptions of a classic group's consumers, as far as the coordinator needs them.

A member's metadata is opaque to the coordinator, except for the topics that a group of protocol
type ``consumer`` reads, because their offsets must not expire or be deleted. The format is Kafka's
``ConsumerProtocolSubscription``: a version, an array of topic names, and further fields that are
never read.
"""

import struct
from collections.abc import Iterable
from typing import Final

CONSUMER_PROTOCOL_TOPICS_MAX: Final = 100_000
"""Topics in one consumer's subscription, whose count field could claim any number."""

CONSUMER_PROTOCOL_TYPE: Final = "consumer"

_HEADER: Final = struct.Struct(">hi")
_LENGTH: Final = struct.Struct(">h")


def subscribed_topics(subscriptions: Iterable[bytes]) -> frozenset[str] | None:
    """Return all topics with subscribers; ``None`` if one cannot be understood."""
    topics: set[str] = set()
    for subscription in subscriptions:
        try:
            topics.update(_topics(subscription))
        except struct.error, UnicodeDecodeError, ValueError:
            return None
    return frozenset(topics)


def _topics(subscription: bytes) -> list[str]:
    _, count = _HEADER.unpack_from(subscription)
    if not 0 <= count <= CONSUMER_PROTOCOL_TOPICS_MAX:
        raise ValueError(count)
    topics = []
    position = _HEADER.size
    for _ in range(count):
        (length,) = _LENGTH.unpack_from(subscription, position)
        position += _LENGTH.size
        if not 0 <= length <= len(subscription) - position:
            raise ValueError(length)
        topics.append(subscription[position : position + length].decode())
        position += length
    return topics
