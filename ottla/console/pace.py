"""Sets how often an open page refreshes, so that one user costs less than 1 % of a core.

The cost of a page depends on the cluster and the machine, so it is measured, and every response
tells the browser how long to wait. The measure is the CPU time of the whole broker, which also
serves the console's requests. A busy broker is therefore polled less often.
"""

from __future__ import annotations

from typing import Final

PAUSE_HEADER: Final = "Ottla-Pause-Ms"
REFRESH_HEADER: Final = "Ottla-Refresh"
"""Marks the requests with which an open page updates itself."""

PAGE_SHARE: Final = 250
TOPICS_SHARE: Final = 600
"""Pauses as multiples of the work: 0.4 % for the page, and 0.2 % per background task."""

PAGE_PAUSE_MIN_MS: Final = 1_000
PAGE_PAUSE_MAX_MS: Final = 25_000
"""Trends restart after a pause of 30 seconds."""

TOPICS_PAUSE_MIN_MS: Final = 3_000
TOPICS_PAUSE_MAX_MS: Final = 600_000


def page_pause_ms(cost_s: float) -> int:
    """Return the pause after a page that took so much processor time."""
    return min(max(PAGE_PAUSE_MIN_MS, round(cost_s * 1000 * PAGE_SHARE)), PAGE_PAUSE_MAX_MS)


def topics_pause_ms(cost_s: float) -> int:
    """Return the pause after a background task that reads all topics."""
    return min(max(TOPICS_PAUSE_MIN_MS, round(cost_s * 1000 * TOPICS_SHARE)), TOPICS_PAUSE_MAX_MS)
