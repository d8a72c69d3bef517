"""The rules of reads by key and conditional appends that brokers and clients share.

The state of a key is the offset of its last record, or :data:`ABSENT`. Offsets have a meaning only
in one *incarnation* of a topic, because a topic that is recreated or restored uses them again.
"""

from collections.abc import Mapping
from functools import lru_cache
from hashlib import blake2b
from typing import Final
from uuid import UUID

from ottla.model.errors import ConflictError, OttlaError, OutcomeUnknownError, RequestTimedOutError
from ottla.model.limits import KIB, MIB

ABSENT: Final = -1
"""In place of an offset: the key was never written, was deleted, or has expired."""

OFFSET_MAX: Final = 2**63 - 1

ANY_INCARNATION: Final = "any"
"""In a gRPC request: its offsets apply to whichever incarnation the topic has."""

KEYS_PER_REQUEST_MAX: Final = 10_000
"""Keys that one request reads or waits for, and records or conditions of one append."""

KEY_BYTES_MAX: Final = 4 * KIB
"""The longest key in such a request. Finding its partition takes a third of a millisecond."""

REQUEST_KEY_BYTES_MAX: Final = 1 * MIB
"""All keys of one request, which a broker holds while the request waits."""

KEY_RESPONSE_BYTES_MAX: Final = 1 * MIB
"""A response takes no further record beyond this size."""

KEYS_PER_RESPONSE_MAX: Final = 1_000
"""Keys in one response, whose records are converted one by one."""

UNPACED_ITEMS: Final = 8
"""A request with more keys or records than this may continue as bulk work."""

HISTORY_RECORDS_DEFAULT: Final = 100
HISTORY_RECORDS_MAX: Final = 1_000
"""Records in one page of a key's history. Each may need its own read of the log."""

LISTED_KEYS_DEFAULT: Final = 1_000
LISTED_KEYS_MAX: Final = 10_000
"""Keys in one page of a listing. A larger page reads each batch of the log less often."""

LISTING_WORK_MAX_MS: Final = 2_000
"""A page of a listing ends after about this long, or after half of its request's timeout."""

KEY_WAIT_MAX_MS: Final = 300_000
"""How long one request may wait for a change."""

_SHOWN_CHARACTERS: Final = 80
_UNKNOWN: Final = "the append may or may not be written: "


@lru_cache
def incarnation_of(cluster_id: str, topic_id: UUID) -> str:
    """Return 16 hexadecimal digits that change when a topic is recreated or restored."""
    return blake2b(topic_id.bytes + cluster_id.encode(), digest_size=8).hexdigest()


def has_changed(offset: int, *, after: int) -> bool:
    """Return whether a key that is at ``offset`` ends a wait; either may be :data:`ABSENT`."""
    return offset > after or offset == ABSENT != after


def shown_key(key: bytes) -> str:
    """Return the beginning of a key, quoted, for a message."""
    text = key.decode(errors="backslashreplace")
    return repr(text if len(text) <= _SHOWN_CHARACTERS else f"{text[:_SHOWN_CHARACTERS]}...")


def conflict(key: bytes, offset: int, conditions: Mapping[bytes, int]) -> ConflictError:
    """Return the error for a key that is at ``offset``, against its condition."""
    found, expected = (
        "absent" if each == ABSENT else f"at offset {each}" for each in (offset, conditions[key])
    )
    return ConflictError(
        f"key {shown_key(key)} is {found}, not {expected}; nothing was written, so read the key "
        "again before you retry",
        key=key,
        offset=offset,
    )


def is_permanent(error: ConflictError, conditions: Mapping[bytes, int]) -> bool:
    """Return whether the failed condition can never hold again. A key can become absent again."""
    expected = conditions[error.key]
    return expected != ABSENT and has_changed(error.offset, after=expected)


class AppendAttempts:
    """Decides how an append ends when none of its attempts, all with one number, has succeeded.

    An attempt without a definite response may be in the log, or still on its way. A later conflict
    excludes the first, because leaders recognize repeats; only a permanent one excludes the second.
    """

    def __init__(self, conditions: Mapping[bytes, int]) -> None:
        self._conditions = conditions
        self._doubt: str | None = None

    def failed(self, error: OttlaError, *, is_lost: bool = False) -> None:
        """Note an attempt's error; ``is_lost`` if it may be that of the connection."""
        is_unexpected = type(error) is OttlaError
        if (
            is_lost
            or is_unexpected
            or isinstance(error, RequestTimedOutError | OutcomeUnknownError)
        ):
            self._doubt = self._doubt or str(error)

    def outcome(self, last: OttlaError) -> OttlaError:
        """Return the error to report, given the one that ended the attempts."""
        if self._doubt is None or (
            isinstance(last, ConflictError) and is_permanent(last, self._conditions)
        ):
            return last
        return unknown_outcome(self._doubt)


def unknown_outcome(cause: str) -> OutcomeUnknownError:
    """Return the error for an append that may be written. The cause's own remedy is omitted."""
    cause = cause.removeprefix(_UNKNOWN).partition("; ")[0]
    return OutcomeUnknownError(f"{_UNKNOWN}{cause}; read the key before you write it again")


class PublisherNames:
    """Names for concurrent appends. Each has one in flight, and is reused: leaders remember it."""

    def __init__(self, prefix: str) -> None:
        """No other process may ever use ``prefix``."""
        self._prefix = prefix
        self._idle: list[str] = []
        self._number = 0

    def take(self) -> tuple[str, int]:
        """Return an idle name, and a number above all that it has had."""
        self._number += 1
        return self._idle.pop() if self._idle else f"{self._prefix}-{self._number}", self._number

    def release(self, name: str) -> None:
        """Note that the name's append will not be attempted again."""
        self._idle.append(name)
