"""Makes the large waves of all brokers share one round at a leader.

A busy broker forwards small requests in waves (:mod:`ottla.cluster.serving.publish.gathering`).
Appended on arrival, each wave would cost every leader a journal write and an exchange with each
follower. So a leader holds a wave until every broker that has recently sent waves has sent its next
one. Their results then return together, which keeps the brokers in step.

Brokers may have different rhythms, or none. So a wave waits at most as long as its broker took to
send it since the last one, and waits that time out may take only a small share of the time.
"""

from __future__ import annotations

import asyncio
from typing import Final

from ottla.model.ids import BrokerId

WAVE_WAIT_MAX_MS: Final = 50
"""The longest that a wave waits for other waves: as long as a round waits for a follower."""

RECENT_MS: Final = 250
"""A broker is no longer expected when its last wave was appended this long ago."""

TIMED_OUT_SHARE: Final = 10
TIMED_OUT_BURST_MS: Final = 250
"""Waits that time out may take one part in this many of the time, after a burst of this length."""


class WaveBarrier:
    """One for a broker, as a leader."""

    def __init__(self) -> None:
        self._released_s: dict[BrokerId, float] = {}
        """When the last wave of each expected broker was released."""
        self._arrived: set[BrokerId] = set()
        self._held: list[asyncio.Future[None]] = []
        self._began_s = 0.0
        self._deadline_s = 0.0
        self._timer: asyncio.Handle | None = None
        self._repaid_s = 0.0
        """When the waits that timed out will be back within their share of the time."""

    def hold(self, source: BrokerId) -> asyncio.Future[None]:
        """Return a future that completes when a run of a wave from ``source`` may be appended."""
        loop = asyncio.get_running_loop()
        self._held.append(released := loop.create_future())
        if source not in self._arrived:
            self._arrive(source, loop)
        return released

    def _arrive(self, source: BrokerId, loop: asyncio.AbstractEventLoop) -> None:
        now_s = loop.time()
        if self._timer is None:
            self._begin(now_s)
        else:
            self._timer.cancel()
        self._arrived.add(source)
        if source in self._released_s:
            self._deadline_s = min(self._deadline_s, 2 * now_s - self._released_s[source])
        if self._deadline_s <= now_s or self._arrived.issuperset(self._released_s):
            self._timer = loop.call_soon(self._release)  # after the other runs of this wave
        else:
            self._timer = loop.call_at(self._deadline_s, self._release)

    def _begin(self, now_s: float) -> None:
        recent_s = now_s - RECENT_MS / 1000
        self._released_s = {each: at for each, at in self._released_s.items() if at > recent_s}
        may_wait = self._repaid_s - now_s < TIMED_OUT_SHARE * TIMED_OUT_BURST_MS / 1000
        self._began_s = now_s
        self._deadline_s = now_s + (WAVE_WAIT_MAX_MS / 1000 if may_wait else 0)

    def _release(self) -> None:
        now_s = asyncio.get_running_loop().time()
        if not self._arrived.issuperset(self._released_s):
            waited_s = self._deadline_s - self._began_s
            self._repaid_s = max(self._repaid_s, now_s) + TIMED_OUT_SHARE * waited_s
        self._released_s.update(dict.fromkeys(self._arrived, now_s))
        held, self._held, self._arrived, self._timer = self._held, [], set(), None
        for released in held:
            if not released.cancelled():
                released.set_result(None)
