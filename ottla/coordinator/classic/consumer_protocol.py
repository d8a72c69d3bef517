"""Reads and writes what the consumers of a classic group put into JoinGroup and SyncGroup.

Both messages begin with their version. Later versions only add fields.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from ottla.common.wire.codec import read_message, write_message
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.messages.consumer_protocol_assignment import (
    ConsumerProtocolAssignment,
    TopicPartition,
)
from ottla.common.wire.messages.consumer_protocol_subscription import ConsumerProtocolSubscription

_VERSION_BYTES: Final = 2
_VERSION_MAX: Final = 3


def read_subscription(metadata: bytes) -> ConsumerProtocolSubscription | None:
    """Return a member's subscription; ``None`` if it is malformed."""
    return _read(ConsumerProtocolSubscription, metadata)


def read_assignment(assignment: bytes) -> ConsumerProtocolAssignment | None:
    """Return a member's assignment; ``None`` if it is malformed. No bytes are no partitions."""
    if not assignment:
        return ConsumerProtocolAssignment()
    return _read(ConsumerProtocolAssignment, assignment)


def write_subscription(topics: Iterable[str]) -> bytes:
    """Return the metadata of a member that subscribes to these topics."""
    message = ConsumerProtocolSubscription(topics=list(topics))
    return bytes(_VERSION_BYTES) + write_message(message, 0)


def write_assignment(partitions: Mapping[str, Iterable[int]]) -> bytes:
    """Return the assignment of these partitions, which are given by topic name."""
    assigned = [
        TopicPartition(topic=name, partitions=sorted(numbers))
        for name, numbers in partitions.items()
    ]
    message = ConsumerProtocolAssignment(assigned_partitions=assigned)
    return bytes(_VERSION_BYTES) + write_message(message, 0)


def _read[M: (ConsumerProtocolAssignment, ConsumerProtocolSubscription)](
    kind: type[M], content: bytes
) -> M | None:
    # Some clients claim a version without sending its fields.
    for version in range(min(int.from_bytes(content[:_VERSION_BYTES]), _VERSION_MAX), -1, -1):
        try:
            return read_message(kind, version, content[_VERSION_BYTES:])
        except MalformedError:
            continue
    return None
