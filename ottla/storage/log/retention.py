"""Decides which segments of a log retention may delete.

Records are deleted from the old end of a log, a segment at a time, and never from the active
segment. A closed segment may be deleted for one of three reasons:

* *start*: all of its records lie before the log start offset, so they are not readable;
* *time*: its newest record is older than ``retention.ms``;
* *size*: the log without it is still no smaller than ``retention.bytes``.

Segments are deleted in order: the first one that must stay keeps all later ones. No segment that
reaches beyond the high watermark is deleted, because uncommitted records may be truncated, and a
log cannot be truncated to before its start.

    segments       [0 .. 99][100 .. 199][200 .. 299][300 .. active
    may be deleted  time     size       |
    kept                                [200 .. 299][300 .. active

A record's age counts from its arrival (:mod:`ottla.storage.log.arrivals`), or from its timestamp if
that is later; :func:`ottla.model.retention.aged_from_ms` has the rule.

Where space is wanted soon, :mod:`ottla.storage.log.exact_retention` goes further.
"""

from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from ottla.model.retention import aged_from_ms

UNLIMITED = -1
"""``retention.ms`` and ``retention.bytes`` that keep everything."""


class SegmentSummary(NamedTuple):
    """What retention must know of a closed segment."""

    base_offset: int
    next_offset: int
    """The exclusive end: where the next segment begins."""
    size_bytes: int
    largest_timestamp_ms: int
    """``NO_TIMESTAMP_MS`` if no record has one."""
    arrived_ms: int
    """When its last record had arrived."""


class Reason(Enum):
    """Why a segment may go."""

    START = "before the log start offset"
    TIME = "older than retention.ms"
    SIZE = "beyond retention.bytes"


class Deletable(NamedTuple):
    """A segment that may go, and why."""

    segment: SegmentSummary
    reason: Reason


class RetentionRules(NamedTuple):
    """What is to be kept."""

    retention_ms: int
    """``UNLIMITED``, or the age above which records may go."""
    retention_bytes: int
    """``UNLIMITED``, or the size of the log, its active segment included, that is kept."""


def deletable_segments(
    closed: Sequence[SegmentSummary],
    rules: RetentionRules,
    *,
    active_size_bytes: int,
    log_start_offset: int,
    high_watermark: int,
    now_ms: int,
) -> list[Deletable]:
    """Return the closed segments, given oldest first, that may go; ``now_ms`` is wall time."""
    size_bytes = active_size_bytes + sum(segment.size_bytes for segment in closed)
    deletable: list[Deletable] = []
    for segment in closed:
        rest_bytes = size_bytes - segment.size_bytes
        if segment.next_offset > high_watermark:
            break
        if segment.next_offset <= log_start_offset:
            reason = Reason.START
        elif is_expired(segment, rules, now_ms=now_ms):
            reason = Reason.TIME
        elif rules.retention_bytes != UNLIMITED and rest_bytes >= rules.retention_bytes:
            reason = Reason.SIZE
        else:
            break
        deletable.append(Deletable(segment, reason))
        size_bytes = rest_bytes
    return deletable


def is_expired(segment: SegmentSummary, rules: RetentionRules, *, now_ms: int) -> bool:
    """Whether all records of the segment are too old.

    An active segment of which this is true is rolled, so that it can go as a closed one.
    """
    since_ms = aged_from_ms(segment.arrived_ms, segment.largest_timestamp_ms, now_ms=now_ms)
    return rules.retention_ms != UNLIMITED and now_ms - since_ms > rules.retention_ms
