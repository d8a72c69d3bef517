"""What a mirror reports to the leaders of its copies, and what they tell operators."""

from dataclasses import dataclass
from typing import Final

from msgspec import Struct

MIRROR_SILENT_MS: Final = 60_000
"""A mirror reports every ten seconds, so after this long it is not running."""

MIRROR_BEHIND_MS: Final = 60_000
"""A copy that lacks older records than this has fallen behind."""

UNKNOWN_MOVE: Final = -2
"""Stands for the offset at which a group moved to a copy, if that was not recorded."""

PROBLEM_CHARACTERS_MAX: Final = 1_000
"""A leader truncates the problem in a report to this length."""


class MirrorReport(Struct, frozen=True):
    """A mirror's report about the source of one partition; ``backups.proto`` has the details."""

    source_end_offset: int
    problem: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorStatus:
    """The state of the mirror that writes one partition of a copy, from the partition's leader."""

    source: str
    """The topic's ``mirror.source``."""
    source_end_offset: int
    """The source's end offset as last reported; -1 if this leader has had no report of it."""
    lag_offsets: int
    """How many offsets before that end the copy lacks."""
    behind_ms: int
    """How long ago the mirror reported the oldest of those offsets."""
    report_age_ms: int
    """The time since the last report or, before the first, since the leader's election."""
    problem: str
    """Why the mirror does not copy this partition; empty if it does."""

    @property
    def is_silent(self) -> bool:
        """Whether no mirror has reported for a minute."""
        return self.report_age_ms >= MIRROR_SILENT_MS

    @property
    def has_problem(self) -> bool:
        """Whether the last report had one."""
        return bool(self.problem)

    @property
    def behind_s(self) -> float:
        """:attr:`behind_ms` in seconds."""
        return self.behind_ms / 1000

    @property
    def report_age_s(self) -> float:
        """:attr:`report_age_ms` in seconds."""
        return self.report_age_ms / 1000

    @property
    def is_behind(self) -> bool:
        """Whether the copy lacks records that the source had a minute ago."""
        return self.behind_ms >= MIRROR_BEHIND_MS
