"""How often a page that is open is loaded again: so that one person costs under 1 % of a core.

What a page costs depends on the cluster and the machine, so it is measured, and every answer tells
the browser how long to wait. The measure is the processor time of the whole broker meanwhile,
because the broker answers the console's calls too. A busy broker is therefore asked less often.
"""

from __future__ import annotations

from typing import Final

PAUSE_HEADER: Final = "Ottla-Pause-Ms"

PAGE_SHARE: Final = 250
TOPICS_SHARE: Final = 600
"""Pauses are so many times as long as the work: 0.6 % together, and the rest is HTTP's."""

PAGE_PAUSE_MIN_MS: Final = 1_000
PAGE_PAUSE_MAX_MS: Final = 25_000
"""Lines and trends begin anew after 30 seconds."""

TOPICS_PAUSE_MIN_MS: Final = 3_000
TOPICS_PAUSE_MAX_MS: Final = 600_000


def page_pause_ms(cost_s: float) -> int:
    """Return the pause after a page that took so much processor time."""
    return min(max(PAGE_PAUSE_MIN_MS, round(cost_s * 1000 * PAGE_SHARE)), PAGE_PAUSE_MAX_MS)


def topics_pause_ms(cost_s: float) -> int:
    """Return the pause after a reading of all topics, which no page waits for."""
    return min(max(TOPICS_PAUSE_MIN_MS, round(cost_s * 1000 * TOPICS_SHARE)), TOPICS_PAUSE_MAX_MS)
