"""What operators see of a queue's jobs, and what they can do with them."""

from collections.abc import Sequence
from enum import IntEnum
from typing import Final

from msgspec import Struct

from ottla.model.limits import MIB

JOBS_PER_REQUEST_MAX: Final = 1_000
"""The jobs that one request lists, or names in a change."""

SCHEDULED_PAGE_BYTES_MAX: Final = 1 * MIB
"""A page of scheduled records ends after the record with which it has this much."""


class DeliveryState(IntEnum):
    """The state of an unfinished record, numbered as in ``ListJobsRequest``."""

    WAITING = 1
    RUNNING = 2
    RETRYING = 3


class JobAction(IntEnum):
    """A change of jobs, numbered as in ``share_groups.proto``."""

    CANCEL = 1
    RUN_NOW = 2
    PURGE = 3


class JobRange(Struct, frozen=True):
    """Consecutive records in the same state; see ``ListJobsResponse``."""

    first_offset: int
    end_offset: int
    attempts: int = 0
    member_id: str = ""
    since_ms: int = 0
    due_ms: int = 0
    last_error: str = ""


class MinuteCounts(Struct):
    """The attempts that ended in one minute."""

    start_ms: int
    finished: int = 0
    failed: int = 0


class ScheduledRecord(Struct, frozen=True):
    """A pending record; see ``ListScheduledResponse``."""

    schedule_id: bytes
    due_ms: int
    key: bytes | None
    value: bytes | None
    headers: Sequence[tuple[str, bytes | None]]

    @property
    def size_bytes(self) -> int:
        """The size of its id and its content."""
        headers = (part for header in self.headers for part in header)
        return sum(len(part or b"") for part in (self.schedule_id, self.key, self.value, *headers))


class ScheduledPage(Struct, frozen=True):
    """Some pending records of one target."""

    total: int = 0
    records: list[ScheduledRecord] = []
    next_cursor: bytes = b""
    end_offset: int = 0
    """Of the schedule's log, if only the total was requested."""


class ScheduledChange(Struct, frozen=True):
    """The result of a change of scheduled records."""

    count: int = 0
    resume_before: int = 0
    """Not 0: the purge is incomplete, and continues with this ``before_offset``."""
