"""What the leader of a copy knows of its mirror. No I/O.

The mirror reports the source's end offset, and any problem, with each request. Nothing is stored: a
new leader has a report within seconds, and counts the mirror's silence from its election.
"""

from collections import deque
from typing import Final, NamedTuple

from ottla.model.mirroring import MirrorReport, MirrorStatus

MARK_INTERVAL_MS: Final = 5_000
"""The precision of the lag in time."""

MARKS_MAX: Final = 120
"""Ten minutes of marks. A longer lag is underestimated once the oldest marks have been reached."""


class _Mark(NamedTuple):
    """The source had this end offset at this time."""

    end_offset: int
    at_ms: int


class MirrorWatch:
    """The reports that one leadership of one partition has received."""

    def __init__(self, now_ms: int) -> None:
        self._reported_ms = now_ms
        self._source_end_offset = -1
        self._problem = ""
        self._marks: deque[_Mark] = deque()
        """Those that the copy has not reached, the oldest first."""

    def note(self, report: MirrorReport, high_watermark: int, now_ms: int) -> None:
        """Record a report. If it lacks the source's end, the previous one still counts."""
        self._reported_ms, self._problem = now_ms, report.problem
        if report.source_end_offset < 0:
            return
        self._source_end_offset = report.source_end_offset
        marks = self._unreached(high_watermark)
        if not marks or (len(marks) < MARKS_MAX and now_ms - marks[-1].at_ms >= MARK_INTERVAL_MS):
            marks.append(_Mark(report.source_end_offset, now_ms))

    def status(self, source: str, high_watermark: int, now_ms: int) -> MirrorStatus:
        """Describe the mirror of a partition whose committed records end at ``high_watermark``."""
        lag = max(0, self._source_end_offset - high_watermark)
        marks = self._unreached(high_watermark)
        return MirrorStatus(
            source=source,
            source_end_offset=self._source_end_offset,
            lag_offsets=lag,
            behind_ms=now_ms - marks[0].at_ms if lag and marks else 0,
            report_age_ms=now_ms - self._reported_ms,
            problem=self._problem,
        )

    def _unreached(self, high_watermark: int) -> deque[_Mark]:
        while self._marks and self._marks[0].end_offset <= high_watermark:
            self._marks.popleft()
        return self._marks
