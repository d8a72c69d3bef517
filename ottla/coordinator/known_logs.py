"""Tells the shards of a broker whether the records of their unused offsets still exist.

Only a partition's leader knows where its log starts. So a sweep for expired offsets notes what it
wants to know, the shell asks the leaders, and the next sweep uses the answers. They are forgotten
after a few sweeps, because a log that was empty may have records again.
"""

from typing import Final

from ottla.model.ids import TopicId

SWEEPS_REMEMBERED: Final = 3
"""One sweep asks, and at least one more finds the answer."""


class KnownLogs:
    """Has at most one entry per partition of the cluster."""

    def __init__(self) -> None:
        self.wanted: set[tuple[TopicId, int]] = set()
        self.offsets: dict[tuple[TopicId, int], range] = {}
        self._forget_at_ms = 0

    def forget_old_answers(self, now_ms: int, sweep_interval_ms: int) -> None:
        """Forget all answers, if the first of them may be too old."""
        if now_ms >= self._forget_at_ms:
            self.offsets = {}
            self._forget_at_ms = now_ms + SWEEPS_REMEMBERED * sweep_interval_ms

    def marks_a_place(self, topic_id: TopicId, partition: int, offset: int) -> bool:
        """Whether the record before a committed offset, or the one at it, may still be there."""
        self.wanted.add((topic_id, partition))
        log = self.offsets.get((topic_id, partition))
        return log is None or offset > log.start or offset in log
