"""The settings that make a share group a queue, for the clients and brokers that create one."""

from __future__ import annotations

from typing import Final

from ottla.model import dead_letters
from ottla.model.limits import BATCH_BYTES_MAX, GIB

DEAD_LETTER_PREFIX: Final = dead_letters.TOPIC_PREFIX
DEAD_LETTER_TOPIC: Final = dead_letters.TOPIC_SETTING
COPY_RECORD: Final = dead_letters.COPY_SETTING
KEEP_UNFINISHED: Final = "share.retention.keep.unfinished"
OFFSET_RESET: Final = "share.auto.offset.reset"
ISOLATION_LEVEL: Final = "share.isolation.level"

GROUP_DEFAULTS: Final = {
    OFFSET_RESET: "earliest",
    ISOLATION_LEVEL: "read_committed",
    # Ten attempts over eight and a half minutes outlast the restart of a database.
    "share.delivery.count.limit": "10",
    "share.retry.backoff.ms": "1000",
    "share.retry.backoff.max.ms": "300000",
    COPY_RECORD: "true",
}

QUEUE_MARKERS: Final = frozenset({OFFSET_RESET, COPY_RECORD})
"""A group that has both settings is already a queue."""

_ANY_TIME: Final = str(2**63 - 1)

DEAD_LETTER_DEFAULTS: Final = {
    "errors.deadletterqueue.group.enable": "true",
    "cleanup.policy": "delete",
    "retention.ms": "-1",
    "retention.bytes": "-1",
    # A letter has more headers than its record, and the source's limit applies after compression.
    "max.message.bytes": str(BATCH_BYTES_MAX),
    "segment.bytes": str(GIB),
    "message.timestamp.before.max.ms": _ANY_TIME,
    "message.timestamp.after.max.ms": _ANY_TIME,
}
"""Set explicitly, so that no default of the brokers deletes or rejects a dead letter."""
