"""What clients asked of one partition with a key index, and the responses that they got.

Each key is linearizable on its own, so a request for several keys is recorded as several reads. A
read that failed proves nothing and is left out. Nothing here comes from the code under test.
"""

from enum import StrEnum
from typing import Final

from msgspec import Struct, field

NO_OFFSET: Final = -1
"""The offset of an absent key."""

NEVER: Final = 1 << 62
"""When a write with an unknown outcome returns."""


class Change(Struct, frozen=True):
    """A record. Its ``name`` is unique, and is its value unless it deletes the key."""

    key: str
    name: str
    deletes: bool = False


class Entry(Struct, frozen=True):
    """A committed record."""

    offset: int
    change: Change


class Outcome(StrEnum):
    """Of a write."""

    WRITTEN = "written"
    REJECTED = "rejected"
    UNKNOWN = "unknown"


class Timed(Struct, kw_only=True, tag=str.lower):
    """An operation. It precedes those that were called strictly after it returned."""

    called: int = 0
    returned: int = NEVER
    start_min: int = 0
    """The deletion of the records below this offset had been acknowledged at the call."""
    start_max: int = 0
    """Records below this offset may have expired or been deleted when it returned."""


class Write(Timed, kw_only=True):
    """One batch, with all its retries. In a transaction, it returns with the commit."""

    changes: list[Change]
    conditions: dict[str, int] = field(default_factory=dict)
    outcome: Outcome = Outcome.UNKNOWN
    offset: int = NO_OFFSET
    """Of the first record, if it was acknowledged."""


class Conflict(Timed, kw_only=True):
    """The reason for a rejected write: the key was at ``offset``."""

    key: str
    expected: int
    offset: int


class Get(Timed, kw_only=True):
    """A read of a key's last record."""

    key: str
    found: Entry | None


class Wait(Timed, kw_only=True):
    """A wait until a key expires or has a record beyond ``after``; or else one that timed out."""

    key: str
    after: int
    has_changed: bool
    found: Entry | None = None


class Page(Timed, kw_only=True):
    """The first records of a key between two offsets, which are excluded."""

    key: str
    after: int = NO_OFFSET
    before: int = NEVER
    newest_first: bool = False
    entries: list[Entry]
    has_more: bool = False


class Listed(Timed, kw_only=True):
    """Whether a key was in any page of a whole listing."""

    key: str
    is_listed: bool


Operation = Write | Conflict | Get | Wait | Page | Listed


class PartitionHistory(Struct):
    """The operations, and the committed log as if nothing had been compacted or deleted."""

    operations: list[Operation] = field(default_factory=list)
    log: list[Entry] = field(default_factory=list)
