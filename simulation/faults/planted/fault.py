"""Describes a fault that is planted on purpose, and the small cluster that most are sought in."""

import re
from dataclasses import dataclass
from typing import Final

from simulation.scenario import Profile
from simulation.world import Violation

_GENERAL: Final = frozenset({"BrokerKeepsRunning", "NothingUnexpected", "Recovers"})
"""The invariants that almost any bug can break."""

JOB_IS_LOST: Final = "Recovers: is neither accepted nor a dead letter"


@dataclass(frozen=True, slots=True, kw_only=True)
class PlantedFault:
    """A mistake, and the worlds in which it shows."""

    what: str
    profile: Profile
    found_by: frozenset[str]
    """The invariants that it breaks. ``NAME: PATTERN`` also requires that in the message."""
    seeds_max: int = 10
    """How many seeds are enough to find it, with a margin."""

    def __post_init__(self) -> None:
        assert _GENERAL.isdisjoint(self.found_by), f"a pattern is missing in {self.found_by}"

    def is_found_by(self, violation: Violation) -> bool:
        """Whether a violation shows this fault, and not some other."""
        reasons = (each.partition(": ") for each in self.found_by)
        return any(
            name == violation.invariant and re.search(pattern, violation.what)
            for name, _, pattern in reasons
        )

    @property
    def seeds(self) -> range:
        """The seeds in which it must be found."""
        return range(1, self.seeds_max + 1)


SMALL: Final = Profile(
    five_brokers=0.0,
    write_caching=0.0,
    topics_max=1,
    groups=0.0,
    members=0.0,
    transactions=0.0,
    compaction=0.0,
    retention=0.0,
    demotion=0.0,
    hanging_disk_drill=0.0,
    hanging_leader_drill=0.0,
    replication_factors=(3,),
    poll_max_ms=(500, 1_000),
)
