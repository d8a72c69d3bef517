"""The options of the two scenarios."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

PROBES: Final = {"kafka": "", "ottla": ", ottla.client"}
"""The suffix of each probe's works and figures."""


class Choices(msgspec.Struct, frozen=True, kw_only=True):
    """What to measure. No neighbours or no shapes means all of them."""

    neighbours: Sequence[str] = ()
    shapes: Sequence[str] = ()
    probes: Sequence[str] = tuple(PROBES)
    window_s: float | None = None
    crowd: float = 1.0
    logs: Path | None = None

    def sized(self, count: int) -> int:
        """Return a number of clients, topics or records, multiplied by ``crowd``."""
        return max(min(count, 2), round(count * self.crowd))
