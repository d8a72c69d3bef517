"""The backoff of clients, which always has jitter."""

from __future__ import annotations

import random
from dataclasses import dataclass, field

from ottla.runtime import backoff
from ottla.runtime.backoff import JITTER, backoff_delay_ms

__all__ = ["JITTER", "Backoff", "backoff_delay_ms"]


@dataclass(slots=True)
class Backoff(backoff.Backoff):
    """The delays of one request that is being retried."""

    random_source: random.Random = field(default_factory=random.SystemRandom)
