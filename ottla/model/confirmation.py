"""What a broker's peers have confirmed of its clock and settings, as it reports that."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True, kw_only=True)
class Confirmation:
    """How far a broker may go by its own machine's clock and static settings."""

    is_confirmed: bool = True
    """Whether peers have confirmed both since it started. Until then, expiry is delayed."""
    clock_ahead_ms: int = 0
    """How far its machine's clock is ahead of the cluster's time; negative if it is behind."""
    jumped_by_ms: int = 0
    """A jump of the cluster's time that deletions do not follow yet."""
    postponed_ms: int = 0
    """The time until they follow it."""
    replaced_settings: Mapping[str, str] = field(default_factory=dict)
    """The values that it uses instead of its own, which would delete what other brokers keep."""
