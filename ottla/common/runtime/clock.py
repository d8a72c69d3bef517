"""The clock interface, which keeps two easily confused kinds of time apart.

*Monotonic* time measures how long something took and never goes back; deadlines are in it. *Wall*
time is what people and records carry; it jumps when an operator sets the clock, so nothing waits
for it.
"""

from typing import Protocol


class Clock(Protocol):
    """Both kinds of time, in whole milliseconds."""

    def now_ms(self) -> int:
        """Return monotonic milliseconds since an arbitrary start."""

    def wall_ms(self) -> int:
        """Return milliseconds since 1970-01-01 UTC."""


class BrokerClock(Clock, Protocol):
    """A broker's clock, whose wall time is the cluster's: see :mod:`ottla.controller.agreement`.

    :meth:`wall_ms` is the latest that it may be, and is for stamping things. It can still jump, if
    the clocks of most machines do. Irreversible decisions go by the other times.
    """

    def confirmed_ms(self) -> int:
        """Return a time that has surely passed, at first 0; for deliveries and aborts."""

    def expiry_ms(self) -> int:
        """Return the time by which things are deleted.

        This is :meth:`confirmed_ms`, except that it follows a jump of days only after a delay.
        """

    @property
    def postpones_expiry(self) -> bool:
        """Whether :meth:`expiry_ms` waits for peers, or for the delay after a jump."""

    def possible_times_ms(self) -> tuple[int, ...]:
        """Return the times that it may be now, :meth:`wall_ms` first; none until confirmed."""
