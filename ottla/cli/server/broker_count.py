"""The number of brokers that ``ottla up`` starts: each broker's event loop uses one core."""

import os
from pathlib import Path
from typing import Final

BROKERS_DEFAULT: Final = 3
BROKERS_MAX: Final = 64
"""Each is a process; a machine has no more cores to offer than this, or hardly ever."""

CORES_PER_BROKER: Final = 2
"""One for its event loop; one for its threads, which sync and speak gRPC, and for compaction."""


def usable_cores() -> int:
    """Return on how many cores this process may run."""
    if hasattr(os, "sched_getaffinity"):
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


def brokers_for(cores: int, *, data: Path) -> int:
    """Return how many brokers use ``cores``; never so few that one in ``data`` stays away."""
    with_data = (
        number + 1
        for number in range(BROKERS_MAX)
        if os.path.isdir(data / f"broker-{number}")  # noqa: PTH112 -- never raises
    )
    return max(BROKERS_DEFAULT, min(cores // CORES_PER_BROKER, BROKERS_MAX), *with_data)
