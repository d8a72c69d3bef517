"""The rules of reads by key and conditional appends that brokers and clients share.

The state of a key is the offset of its last record, or :data:`ABSENT`. Offsets have a meaning only
in one *incarnation* of a topic, because a topic that is recreated or restored uses them again.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Final
from uuid import UUID

from ottla.model.limits import KIB, MIB

ABSENT: Final = -1
"""In place of an offset: the key was never written, was deleted, or has expired."""

KEYS_PER_REQUEST_MAX: Final = 10_000
"""Keys that one request reads or waits for, and records or conditions of one append."""

KEY_BYTES_MAX: Final = 4 * KIB
"""The longest key in such a request. Finding its partition takes a third of a millisecond."""

REQUEST_KEY_BYTES_MAX: Final = 1 * MIB
"""All keys of one request, which a broker holds while the request waits."""

KEY_RESPONSE_BYTES_MAX: Final = 1 * MIB
"""A response takes no further record beyond this size."""

HISTORY_RECORDS_DEFAULT: Final = 100
HISTORY_RECORDS_MAX: Final = 1_000
"""Records in one page of a key's history. Each may need its own read of the log."""

KEY_WAIT_MAX_MS: Final = 300_000
"""How long one request may wait for a change."""


def incarnation_of(cluster_id: str, topic_id: UUID) -> str:
    """Return 16 hexadecimal digits that change when a topic is recreated or restored."""
    return blake2b(topic_id.bytes + cluster_id.encode(), digest_size=8).hexdigest()


def has_changed(offset: int, *, after: int) -> bool:
    """Return whether a key that is at ``offset`` ends a wait; either may be :data:`ABSENT`."""
    return offset > after or offset == ABSENT != after
