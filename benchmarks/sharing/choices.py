"""The options of single scenarios."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

PROBES: Final = {"kafka": "", "ottla": ", ottla.client"}
"""The suffix of each probe's works and figures."""


class Choices(msgspec.Struct, frozen=True, kw_only=True):
    """What to measure. No neighbours, shapes, workers, faults or clients means all of them."""

    neighbours: Sequence[str] = ()
    shapes: Sequence[str] = ()
    probes: Sequence[str] = tuple(PROBES)
    workers: Sequence[int] = ()
    faults: Sequence[str] = ()
    clients: Sequence[str] = ()
    brokers: int = 3
    has_tls: bool = False
    window_s: float | None = None
    crowd: float = 1.0
    logs: Path | None = None

    def sized(self, count: int) -> int:
        """Return a number of clients, topics or records, multiplied by ``crowd``."""
        return max(min(count, 2), round(count * self.crowd))
