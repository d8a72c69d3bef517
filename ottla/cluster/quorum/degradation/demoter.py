"""Passes the brokers' reports to the judge, and carries out its decisions as the controller.

A controller that is to be demoted, or is, resigns if a healthy voter can succeed it. It does that
rarely, so that a cluster in which only it can be elected still has a controller.
"""

import asyncio
from collections.abc import Callable, Collection
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.broker_sessions import SessionAnswer
from ottla.cluster.quorum.controller.driver import ControllerDriver
from ottla.cluster.quorum.degradation.prober import Prober
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.degradation import Degradation
from ottla.controller.elections import available_brokers
from ottla.controller.requests import SetDemotion
from ottla.controller.suspects import is_noticeable
from ottla.model.delays import Delays
from ottla.model.demotion import DemotionCause
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId

DEMOTED: Final = Event("controller.broker_demoted", Severity.WARNING)
REINSTATED: Final = Event("controller.broker_reinstated")
RESIGNED: Final = Event("controller.resigned")

CHANGE_TIMEOUT_MS: Final = 5_000
"""The timeout of one attempt at a change; the next response to a heartbeat begins another."""

RESIGN_INTERVAL_MS: Final = 30_000


class Demoter:
    """Carries out the judge's decisions as the controller. It is used on one event loop."""

    def __init__(
        self,
        judge: Degradation,
        prober: Prober,
        *,
        broker_id: BrokerId,
        controller: ControllerDriver,
        applied: MetadataCache,
        clock: Clock,
        is_enabled: Callable[[], bool],
        linked_voters: Callable[[], Collection[BrokerId]],
        resign: Callable[[], None],
    ) -> None:
        self._judge = judge
        self._prober = prober
        self._broker_id = broker_id
        self._controller = controller
        self._applied = applied
        self._clock = clock
        self._is_enabled = is_enabled
        self._linked_voters = linked_voters
        self._resign = resign
        self._may_resign_at_ms = clock.now_ms()
        self._due: SetDemotion | None = None
        self._answered = asyncio.Event()

    def report(self) -> Delays | None:
        """Return this broker's delays for a heartbeat; ``None`` if no broker would be demoted."""
        return self._prober.report() if self._is_judging else None

    def answered(self, answer: SessionAnswer) -> None:
        """Judge by the reports in the response to a heartbeat. An observer only probes."""
        automatic = [
            key
            for key, each in self._applied.image.brokers.items()
            if each.demotion is not None and each.demotion.cause is not DemotionCause.OPERATOR
        ]
        self._due = None
        if self._is_judging:
            if answer.summary is None:
                reports = {each.broker_id: each.delays for each in answer.views if each.delays}
                is_slow = any(map(is_noticeable, reports.values()))
                now_ms = self._clock.now_ms()
                self._due = self._judge.step(self._applied.image, reports, now_ms=now_ms)
            else:
                is_slow = answer.summary.is_any_slow
            if automatic or is_slow:
                self._prober.keep_probing(closely=is_slow)
        elif automatic:
            self._due = SetDemotion(broker_id=automatic[0], demotion=None, is_automatic=True)
        if self._controller.is_active:
            self._answered.set()

    async def run(self) -> None:
        """Carry out what is due while this broker is the controller, until cancelled."""
        while True:
            await self._answered.wait()
            if self._should_resign():
                self._may_resign_at_ms = self._clock.now_ms() + RESIGN_INTERVAL_MS
                emit(RESIGNED, reason="this broker is degraded or demoted")
                self._resign()
            elif self._due is not None:
                await self._change(self._due)
            self._answered.clear()  # What was judged meanwhile did not know of the change.

    @property
    def _is_judging(self) -> bool:
        image = self._applied.image
        return len(image.brokers) > 1 and self._is_enabled()

    def _should_resign(self) -> bool:
        available, due = available_brokers(self._applied.image), self._due
        is_demoted = self._broker_id in available.demoted
        if due is not None and due.broker_id == self._broker_id:
            is_demoted = due.demotion is not None
        return (
            is_demoted
            and self._clock.now_ms() >= self._may_resign_at_ms
            and not (available.healthy - {self._broker_id}).isdisjoint(self._linked_voters())
        )

    async def _change(self, change: SetDemotion) -> None:
        try:
            await self._controller.serve(change, timeout_ms=CHANGE_TIMEOUT_MS, urgent=True)
        except OttlaError:
            return  # It is due again, here or at the next controller, if it is still needed.
        if change.demotion is None:
            emit(REINSTATED, broker=change.broker_id)
        else:
            emit(DEMOTED, broker=change.broker_id, reason=change.demotion.reason)
