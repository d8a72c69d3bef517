"""What the members of a share group and a partition's leader tell each other about records."""

from enum import IntEnum
from typing import Final

from msgspec import Struct

RETRY_AFTER_MAX_MS: Final = 24 * 60 * 60 * 1000
"""The longest wait that a client may request for a released record. Retention may delete a record
that waits for longer; schedule a new record instead.
"""

CAUSE_CHARACTERS_MAX: Final = 1_000
"""The cause of a dead letter is truncated to this length, because it is stored with the state."""

FAILURE_BYTES_MAX: Final = 2_500
"""A traceback fills a cause up to this size, at which all unwritten dead letters are stored."""

LOST_CAUSE: Final = "the worker was lost while it ran the job, which must not run twice"
"""The cause of a dead letter whose lock was renewed with ``no_retry``."""

TRACEBACK_SEPARATOR: Final = "\n\x1e"
"""Between a cause and its traceback, which the state keeps as one text."""


def is_error(cause: str) -> bool:
    """Return whether an erasure must remove a stored cause, because it may quote its job.

    :data:`LOST_CAUSE` stays: it also marks a running job that must not be retried.
    """
    return cause not in {"", LOST_CAUSE}


class AcknowledgeType(IntEnum):
    """The outcome of a delivery; see ``share_groups.proto``. Kafka has all but ``RETURN``."""

    GAP = 0
    ACCEPT = 1
    RELEASE = 2
    REJECT = 3
    RENEW = 4
    RETURN = 5


class Reclaim(Struct, frozen=True, gc=False):
    """Identifies a delivery that an earlier session got; see ``share_groups.proto``."""

    topic_id: bytes
    leader_epoch: int
    delivery_count: int


class Acknowledgement(Struct, frozen=True, gc=False):
    """The outcome of consecutive records."""

    first_offset: int
    end_offset: int
    type: int
    """An :class:`AcknowledgeType`, unless the client sent an invalid number."""
    retry_after_ms: int | None = None
    """With ``RELEASE``: replaces the group's back-off."""
    reason: str = ""
    """With ``RELEASE`` and ``REJECT``: the cause that a dead letter states."""
    traceback: str = ""
    reclaim: Reclaim | None = None
    no_retry: bool = False
    """With ``RENEW``: the records become dead letters if their locks are lost."""


class AcquiredRange(Struct, frozen=True, gc=False):
    """Consecutive records that were delivered equally often."""

    first_offset: int
    end_offset: int
    delivery_count: int


def traceback_that_fits(reason: str, traceback: str) -> str:
    """Return as many of a traceback's last lines as may be kept with ``reason``."""
    room = FAILURE_BYTES_MAX - len(reason.encode()) - len(TRACEBACK_SEPARATOR)
    encoded = traceback.encode(errors="backslashreplace")
    if len(encoded) <= room:
        return encoded.decode()
    omission = b"...\n"
    kept = encoded[len(encoded) + len(omission) - room :].partition(b"\n")[2]
    return (omission + kept).decode() if kept else ""
