"""A broker's clock: its machine's while that shows the confirmed time, and otherwise that time."""

from collections.abc import Collection, Mapping
from typing import Final

from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.agreement import AgreedTime, Electorate, agree
from ottla.model.ids import BrokerId
from ottla.model.limits import CLOCK_TOLERANCE_MS
from ottla.model.wording import duration

CLOCK_WRONG: Final = Event("clock.wrong", Severity.WARNING)
CLOCKS_DIFFER: Final = Event("clock.in_doubt", Severity.WARNING)
CLOCK_CORRECTED: Final = Event("clock.corrected")
DELETIONS_POSTPONED: Final = Event("clock.deletions_postponed", Severity.WARNING)
DELETIONS_RESUMED: Final = Event("clock.deletions_resumed")

PRECISION_MS: Final = 1_000
"""Heartbeats compare clocks no better, so a machine's clock that is this near shows the time."""


class ClusterClock:
    """A broker's clock, which follows the confirmed time. Any thread may read :meth:`wall_ms`.

    See :class:`~ottla.common.runtime.clock.BrokerClock`.
    """

    def __init__(self, machine: Clock, agreed: AgreedTime) -> None:
        self.machine: Final = machine
        self.now_ms: Final = machine.now_ms
        self._agreed = agreed
        self._is_precise = True
        """Whether the machine's clock showed the confirmed time when a majority was last heard."""
        self._step_max_ms = CLOCK_TOLERANCE_MS
        """The machine's clock is ignored while it differs from the confirmed time by more."""
        self._latest_heard_ms: int | None = None
        """The offset of the clock that is furthest ahead, if that is a peer's."""
        self._was_in_doubt = self._was_wrong = self._was_postponing = False

    def wall_ms(self) -> int:
        if (bounds := self._agreed.bounds) is not None:
            return self._time_ms(bounds.latest_ms)
        wall_ms, heard_ms = self.machine.wall_ms(), self._latest_heard_ms
        return wall_ms if heard_ms is None else max(wall_ms, self.now_ms() + heard_ms)

    def confirmed_ms(self) -> int:
        bounds = self._agreed.bounds
        return 0 if bounds is None else self._time_ms(bounds.earliest_ms)

    def _time_ms(self, offset_ms: int) -> int:
        wall_ms, agreed_ms = self.machine.wall_ms(), self.now_ms() + offset_ms
        is_shown = self._is_precise and abs(wall_ms - agreed_ms) <= self._step_max_ms
        return wall_ms if is_shown else agreed_ms

    def expiry_ms(self) -> int:
        if self.postponed_ms:
            return self.now_ms() + self._agreed.offset_before_jump_ms
        return self.confirmed_ms()

    @property
    def postpones_expiry(self) -> bool:
        return not self.is_confirmed or self.postponed_ms > 0

    def possible_times_ms(self) -> tuple[int, ...]:
        return self.times_ms()[::-1] if self.is_confirmed else ()

    def times_ms(self) -> tuple[int, ...]:
        """Return the machine's time, and the bounds of the confirmed one that differ from it.

        Any may be right: after a suspension, the machine's is right before peers confirm it.
        """
        times_ms = [self.machine.wall_ms()]
        for offset_ms in self._agreed.bounds or ():
            if not agree(time_ms := self._time_ms(offset_ms), times_ms[-1]):
                times_ms.append(time_ms)
        return tuple(times_ms)

    @property
    def is_confirmed(self) -> bool:
        """Whether enough clocks have been heard since this broker started."""
        return self._agreed.bounds is not None

    @property
    def is_certain(self) -> bool:
        """Whether they also leave no doubt about the time, so that nothing is late."""
        return self._agreed.bounds is not None and self._agreed.bounds.are_close

    @property
    def postponed_ms(self) -> int:
        """Return how much longer deletions go by the time from before a jump of the clock."""
        return self._agreed.postponed_ms(self.now_ms())

    @property
    def jumped_by_ms(self) -> int:
        """The size of that jump, or 0."""
        return self.confirmed_ms() - self.expiry_ms() if self.postponed_ms else 0

    @property
    def machine_offset_ms(self) -> int:
        """The machine's wall clock less its monotonic clock."""
        return self.machine.wall_ms() - self.now_ms()

    @property
    def ahead_ms(self) -> int | None:
        """How far the machine's clock is surely ahead of the confirmed time, if there is one."""
        bounds, own_ms = self._agreed.bounds, self.machine_offset_ms
        return None if bounds is None else own_ms - bounds.nearest_ms(own_ms)

    @property
    def is_right(self) -> bool:
        """Whether the machine's clock shows the confirmed time."""
        return self._is_precise and self._is_within(CLOCK_TOLERANCE_MS)

    def _is_within(self, distance_ms: int) -> bool:
        bounds, own_ms = self._agreed.bounds, self.machine_offset_ms
        return bounds is not None and all(abs(own_ms - each) <= distance_ms for each in bounds)

    def postpone_jumps_by(self, delay_ms: int) -> None:
        """Use the value of ``clock.jump.delay.ms`` that peers have confirmed."""
        self._agreed.jump_delay_ms = delay_ms

    def count(
        self,
        offsets: Mapping[BrokerId, int],
        electorate: Electorate,
        *,
        confirmed: Collection[BrokerId],
        error_ms: int,
    ) -> None:
        """Count the peers' clocks, measured to within ``error_ms``, with this machine's."""
        ahead = [each for each in offsets.values() if each > self.machine_offset_ms + PRECISION_MS]
        self._latest_heard_ms = max(ahead, default=None)
        offsets = {**offsets, electorate.me: self.machine_offset_ms}
        self._agreed.count(offsets, electorate, confirmed=confirmed, now_ms=self.now_ms())
        if len(electorate.votes(offsets)) >= electorate.needed:
            # The limits differ, so that a clock near one does not make the time jump to and fro.
            limit_ms = PRECISION_MS if self._is_precise else PRECISION_MS // 2
            self._is_precise = self._is_within(limit_ms + error_ms)
            self._step_max_ms = min(PRECISION_MS + error_ms, CLOCK_TOLERANCE_MS)
        self._log_doubt()
        self._log_wrong_clock()
        self._log_postponement()

    def _log_doubt(self) -> None:
        is_in_doubt = self.is_confirmed and not self.is_certain
        if is_in_doubt and not self._was_in_doubt:
            emit(
                CLOCKS_DIFFER,
                reason=f"the machines' clocks are {duration(self.wall_ms() - self.confirmed_ms())} "
                "apart and neither has a majority, so expiry and scheduled records can be that "
                "late; start the other brokers, or synchronize the clocks",
            )
        self._was_in_doubt = is_in_doubt

    def _log_wrong_clock(self) -> None:
        ahead_ms = self.ahead_ms or 0
        is_wrong = abs(ahead_ms) > CLOCK_TOLERANCE_MS
        if is_wrong and not self._was_wrong:
            emit(
                CLOCK_WRONG,
                reason=f"this machine's clock is {duration(abs(ahead_ms))} "
                f"{'ahead of' if ahead_ms > 0 else 'behind'} the cluster's time, which the broker "
                "uses instead; synchronize the clock",
            )
        elif self._was_wrong and not is_wrong:
            emit(CLOCK_CORRECTED)
        self._was_wrong = is_wrong

    def _log_postponement(self) -> None:
        postponed_ms = self.postponed_ms
        if postponed_ms and not self._was_postponing:
            emit(
                DELETIONS_POSTPONED,
                reason=f"the clock jumped ahead by {duration(self.jumped_by_ms)}, "
                f"so for {duration(postponed_ms)} (clock.jump.delay.ms) data expires as if it had "
                "not; if the clock is wrong, correct it within that time",
            )
        elif self._was_postponing and not postponed_ms:
            emit(DELETIONS_RESUMED)
        self._was_postponing = postponed_ms > 0
