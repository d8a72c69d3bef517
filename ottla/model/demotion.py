"""Why a broker is demoted; see :mod:`ottla.controller.demotions`."""

from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum


class DemotionCause(Enum):
    """What is wrong with a demoted broker; the numbers are those of ``ottla.v1``."""

    UNKNOWN = 0
    OPERATOR = 1
    """Nothing: an operator has demoted it, and only an operator ends that."""
    DISK = 2
    LINK = 3
    PROCESSOR = 4
    """Its process is paused, or waits for a processor."""
    CLOCK = 5

    @property
    def label(self) -> str:
        """The cause as commands and metrics name it."""
        return self.name.lower()


@dataclass(frozen=True, slots=True, kw_only=True)
class Demotion:
    """A broker leads, and is in sync, only where the other brokers do not suffice."""

    cause: DemotionCause
    reason: str = ""
    """What was measured, such as ``broker 2's disk takes 210 ms per sync, the others' 2 ms``."""
    since_ms: int = 0
    """Milliseconds since 1970."""
    probation_ms: int = 0
    """How long the broker must be healthy before it returns by itself."""

    def describe(self, broker_id: int) -> str:
        """Return a sentence with the reason and the time, without its full stop."""
        since = f"{datetime.fromtimestamp(self.since_ms / 1000, UTC):%H:%M UTC on %Y-%m-%d}"
        if self.cause is DemotionCause.OPERATOR:
            return f"Broker {broker_id} was demoted by an operator at {since}"
        reason = self.reason[:1].upper() + self.reason[1:] or f"Broker {broker_id} is degraded"
        return f"{reason}; it was demoted at {since} (cause: {self.cause.label})"
