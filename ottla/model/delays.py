"""What a broker has measured of itself and of its links, between two of its heartbeats."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True, kw_only=True)
class Delays:
    """Each delay is what a write at a random moment would have met; 0 if nothing was measured."""

    number: int = 0
    """Counts the reports of one run of the broker."""
    disk_ms: int = 0
    """A small write and its sync."""
    loop_ms: int = 0
    """How late the event loop's timers were."""
    links_ms: Mapping[int, int] = field(default_factory=dict)
    """By peer, what a round trip takes beyond twice its shortest; short delays are left out."""
    is_busy: bool = False
    """Whether the broker's own work explains why its event loop was late."""
    is_starved: bool = False
    """Whether it waited for a processor for much of the time, and hardly got one."""
    written_bytes_per_second: int = 0
    clock_ahead_ms: int = 0
    """How far its machine's clock is ahead of the cluster's time."""
    is_disk_full: bool = False
    has_disk_failed: bool = False
