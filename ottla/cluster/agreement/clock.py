"""A broker's clock: its machine's while that shows the confirmed time, and otherwise that time."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from ottla.controller.agreement import AgreedTime, Electorate, agree
from ottla.model.ids import BrokerId
from ottla.model.limits import CLOCK_TOLERANCE_MS
from ottla.model.wording import duration
from ottla.runtime.clock import Clock
from ottla.runtime.logging import Event, Severity, emit

CLOCK_WRONG: Final = Event("clock.wrong", Severity.WARNING)
CLOCK_CORRECTED: Final = Event("clock.corrected")
DELETIONS_POSTPONED: Final = Event("clock.deletions_postponed", Severity.WARNING)
DELETIONS_RESUMED: Final = Event("clock.deletions_resumed")


class ClusterClock:
    """See :class:`~ottla.runtime.clock.BrokerClock`. Any thread may read :meth:`wall_ms`."""

    def __init__(self, machine: Clock, agreed: AgreedTime) -> None:
        self.machine: Final = machine
        self.now_ms: Final = machine.now_ms
        self._agreed = agreed
        self._was_wrong = self._was_postponing = False

    def wall_ms(self) -> int:
        wall_ms, offset_ms = self.machine.wall_ms(), self._agreed.offset_ms
        if offset_ms is None:
            return wall_ms
        agreed_ms = self.now_ms() + offset_ms
        return wall_ms if abs(wall_ms - agreed_ms) <= CLOCK_TOLERANCE_MS else agreed_ms

    def confirmed_ms(self) -> int:
        return self.wall_ms() if self.is_confirmed else 0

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
        """Return the machine's time and, if it differs, the confirmed one.

        Either may be right: after a suspension, the machine's is right before peers confirm it.
        """
        machine_ms, wall_ms = self.machine.wall_ms(), self.wall_ms()
        return (machine_ms,) if agree(machine_ms, wall_ms) else (machine_ms, wall_ms)

    @property
    def is_confirmed(self) -> bool:
        """Whether peers have confirmed a time since this broker started."""
        return self._agreed.offset_ms is not None

    @property
    def postponed_ms(self) -> int:
        """For how much longer deletions go by the time before a jump."""
        return self._agreed.postponed_ms(self.now_ms())

    @property
    def machine_offset_ms(self) -> int:
        """The machine's wall clock less its monotonic clock."""
        return self.machine.wall_ms() - self.now_ms()

    @property
    def ahead_ms(self) -> int | None:
        """How far the machine's clock is ahead of the confirmed time; ``None`` without one."""
        offset_ms = self._agreed.offset_ms
        return None if offset_ms is None else self.machine_offset_ms - offset_ms

    @property
    def is_right(self) -> bool:
        """Whether the machine's clock shows the confirmed time."""
        offset_ms = self._agreed.offset_ms
        return offset_ms is not None and agree(self.machine_offset_ms, offset_ms)

    def count(
        self,
        offsets: Mapping[BrokerId, int],
        electorate: Electorate,
        *,
        confirmed: Collection[BrokerId],
    ) -> None:
        """Count the peers' clocks with this machine's; see :meth:`AgreedTime.count`."""
        offsets = {**offsets, electorate.me: self.machine_offset_ms}
        self._agreed.count(offsets, electorate, confirmed=confirmed, now_ms=self.now_ms())
        self._log_wrong_clock()
        self._log_postponement()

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
                reason=f"the clock jumped ahead by {duration(self.wall_ms() - self.expiry_ms())}, "
                f"so for {duration(postponed_ms)} (clock.jump.delay.ms) data expires as if it had "
                "not; if the clock is wrong, correct it within that time",
            )
        elif self._was_postponing and not postponed_ms:
            emit(DELETIONS_RESUMED)
        self._was_postponing = postponed_ms > 0
