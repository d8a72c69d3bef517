"""The shell of :mod:`ottla.controller.staleness`: asks peers while the metadata is in doubt.

It needs neither the controller nor this broker's disk. A broker whose heartbeats get timely
responses, and that keeps up with them, asks nobody.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.lease import Lease
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.staleness import (
    SILENT_ROUNDS,
    NoResponse,
    Staleness,
    StalenessJudge,
    Standing,
)
from ottla.model.ids import BrokerId

METADATA_STALE: Final = Event("broker.metadata_stale", Severity.WARNING)
METADATA_NOT_STALE: Final = Event("broker.metadata_no_longer_stale")

SILENCES_PER_TIMEOUT: Final = 3
"""A controller or peer is silent after this part of the session timeout: two heartbeats."""

OBSERVERS_ASKED_MAX: Final = 4
"""Besides the voters."""


class StaleWatch:
    """Used on one event loop."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        metadata: MetadataCache,
        lease: Lease,
        voters: Callable[[], Collection[BrokerId]],
        ask: Callable[[BrokerId], Awaitable[Standing | NoResponse]],
        changed: Callable[[Staleness | None], None],
        session_timeout_ms: int,
    ) -> None:
        """``ask`` returns within a bounded time; ``changed`` is called with each new verdict."""
        self._broker_id = broker_id
        self._metadata = metadata
        self._lease = lease
        self._voters = voters
        self._ask = ask
        self._changed = changed
        self._silence_ms = session_timeout_ms // SILENCES_PER_TIMEOUT
        self._round_s = self._silence_ms / SILENT_ROUNDS / 1000
        self._verdict: Staleness | None = None

    async def run(self) -> None:
        """Watch until cancelled."""
        while True:
            await self._lease.wait_doubt(self._silence_ms)
            await asyncio.sleep(self._round_s)  # Most doubts end sooner.
            await self._survey()

    async def _survey(self) -> None:
        judge = StalenessJudge()
        calls: dict[BrokerId, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as tasks:
            while self._verdict is not None or self._lease.is_in_doubt(self._silence_ms):
                peers = self._peers()
                for peer in peers:
                    if peer not in calls or calls[peer].done():
                        calls[peer] = tasks.create_task(self._consult(peer, judge))
                await asyncio.sleep(self._round_s)
                judge.round_ended(peers, holds_lease=self._lease.is_held)
                self._decide(judge)
            for call in calls.values():
                call.cancel()

    def _peers(self) -> list[BrokerId]:
        voters = set(self._voters())
        observers = [key for key, each in self._metadata.image.brokers.items() if not each.fenced]
        others = sorted(set(observers) - voters - {self._broker_id})[:OBSERVERS_ASKED_MAX]
        return [*sorted(voters - {self._broker_id}), *others]

    async def _consult(self, peer: BrokerId, judge: StalenessJudge) -> None:
        judge.responded(peer, await self._ask(peer))
        self._decide(judge)

    def _decide(self, judge: StalenessJudge) -> None:
        verdict = judge.verdict(Standing.of(self._broker_id, self._metadata.image), self._voters())
        if verdict == self._verdict:
            return
        self._verdict = verdict
        if verdict is None:
            emit(METADATA_NOT_STALE)
        else:
            emit(METADATA_STALE, reason=verdict.reason)
        self._changed(verdict)
