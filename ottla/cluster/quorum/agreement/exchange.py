"""Carries the brokers' views in their heartbeats, and in the controller's responses.

Clocks are compared through the controller's *monotonic* clock, which each response contains. A
broker relates that to its own to within half of the round trip, and reports its wall clock as a
distance from it. So a heartbeat that is delayed reports no wrong time, and the controller's wall
clock is only one vote.
"""

import asyncio
from collections.abc import Callable, Collection
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.agreement.clock import ClusterClock
from ottla.cluster.quorum.agreement.settings import ConfirmedSettings
from ottla.cluster.quorum.controller.broker_sessions import SessionAnswer
from ottla.controller.agreement import BrokerView, Electorate
from ottla.model.confirmation import Confirmation
from ottla.model.delays import Delays
from ottla.model.ids import BrokerId

ROUND_TRIP_MAX_MS: Final = 2_000
"""A slower response is too imprecise to compare clocks by."""


class ViewExchange:
    """One broker's side of the exchange. Used on one event loop."""

    def __init__(
        self,
        broker_id: BrokerId,
        clock: ClusterClock,
        settings: ConfirmedSettings,
        applied: MetadataCache,
        *,
        voters: Callable[[], Collection[BrokerId]],
    ) -> None:
        self._broker_id = broker_id
        self._clock = clock
        self._settings = settings
        self._applied = applied
        self._voters = voters
        self._controller_ahead_ms: int | None = None
        """The controller's monotonic clock less ours, as measured in this session."""
        self.heard: Final = asyncio.Event()
        """An event that is set once enough peers have been heard for both time and settings."""
        self.confirmed: Final = asyncio.Event()
        """An event that is set once the peers' clocks also leave no doubt about the time."""

    def confirmation(self) -> Confirmation:
        """Describe what peers have confirmed."""
        clock = self._clock
        set_in_cluster = self._applied.image.settings_of_broker(self._broker_id, {})
        return Confirmation(
            is_confirmed=self.confirmed.is_set(),
            clock_ahead_ms=clock.ahead_ms or 0,
            jumped_by_ms=clock.jumped_by_ms,
            postponed_ms=clock.postponed_ms,
            replaced_settings={
                key: value
                for key, value in self._settings.replaced.items()
                if key not in set_in_cluster
            },
        )

    def session_ended(self) -> None:
        """Forget the controller's clock, because the next session may be with another."""
        self._controller_ahead_ms = None

    def view(self, delays: Delays | None) -> BrokerView:
        """Return the view for the next heartbeat."""
        ahead_ms, clock = self._controller_ahead_ms, self._clock
        # (wall - our monotonic) - (its monotonic - our monotonic); a receiver adds its own
        # ahead_ms.
        clock_ms = None if ahead_ms is None else clock.machine_offset_ms - ahead_ms
        return BrokerView(self._broker_id, clock_ms, clock.is_right, self._settings.own, delays)

    def answered(self, answer: SessionAnswer, *, sent_ms: int) -> None:
        """Count the views in the response to a heartbeat that was sent at ``sent_ms``."""
        round_trip_ms = self._clock.now_ms() - sent_ms
        if round_trip_ms > ROUND_TRIP_MAX_MS:
            self._controller_ahead_ms = None
            return
        # The controller read its clock during the round trip; the middle has the least error.
        error_ms = round_trip_ms // 2
        answered_ms = sent_ms + error_ms
        self._controller_ahead_ms = answer.monotonic_ms - answered_ms
        self._count(answer.all_views(), self._controller_ahead_ms, error_ms)
        if self._clock.is_confirmed and self._settings.is_confirmed:
            self.heard.set()
            if self._clock.is_certain:
                self.confirmed.set()

    def _count(self, views: Collection[BrokerView], ahead_ms: int, error_ms: int) -> None:
        image = self._applied.image
        electorate = Electorate.of(image, me=self._broker_id, voters=self._voters())
        peers = [each for each in views if each.broker_id != self._broker_id]
        self._settings.count({each.broker_id: each.settings for each in peers}, electorate)
        self._clock.postpone_jumps_by(self._settings.number("clock.jump.delay.ms"))
        self._clock.count(
            {
                each.broker_id: each.clock_ms + ahead_ms
                for each in peers
                if each.clock_ms is not None
            },
            electorate,
            confirmed=[each.broker_id for each in peers if each.is_confirmed],
            error_ms=error_ms,
        )
