"""Holds windows open while history is being sent.

Time normally follows the clock. A record that is overdue by the clock, but whose window is still
open, may belong to a replay. The time of its input partition then follows that partition's own
timestamps, until it has had no overdue record for :data:`HISTORY_PAUSE_MS`.
"""

from collections import deque
from typing import Final

import msgspec

HISTORY_PAUSE_MS: Final = 20_000
"""How long a replay may pause, or send out of order, before its windows close."""

_SAMPLE_EVERY_MS: Final = 1_000
_SAMPLES_MAX: Final = 3_600
"""Samples accumulate only while the application is behind. Further ones are merged."""


class _Replay(msgspec.Struct):
    overdue_at_ms: int
    """When the last overdue record was read."""
    samples: deque[tuple[int, int]]
    """Each has a time of reading, and the highest timestamp that was read until then."""
    passed_ms: int = 0
    """The highest timestamp of the samples that are older than a pause."""


class History:
    """The input partitions that send overdue records to one partition of a window."""

    def __init__(self) -> None:
        self._replays: dict[str, _Replay] = {}

    def observe(self, partition: str, timestamp_ms: int, now_ms: int, *, is_overdue: bool) -> None:
        """Note a record that a window has accepted."""
        replay = self._replays.get(partition)
        if replay is None:
            if is_overdue:
                self._replays[partition] = _Replay(now_ms, deque([(now_ms, timestamp_ms)]))
            return
        if is_overdue:
            replay.overdue_at_ms = now_ms
        samples = replay.samples
        if samples and (
            samples[-1][0] // _SAMPLE_EVERY_MS == now_ms // _SAMPLE_EVERY_MS
            or len(samples) == _SAMPLES_MAX
        ):
            timestamp_ms = max(timestamp_ms, samples.pop()[1])
        samples.append((now_ms, timestamp_ms))

    def limit(self, watermark_ms: int, until_ms: int) -> int:
        """Lower a watermark to the slowest replay, given that all before ``until_ms`` is read."""
        horizon_ms = until_ms - HISTORY_PAUSE_MS
        for partition, replay in list(self._replays.items()):
            if replay.overdue_at_ms <= horizon_ms:
                del self._replays[partition]
                continue
            while replay.samples and replay.samples[0][0] <= horizon_ms:
                replay.passed_ms = max(replay.passed_ms, replay.samples.popleft()[1])
            watermark_ms = min(watermark_ms, replay.passed_ms)
        return watermark_ms
