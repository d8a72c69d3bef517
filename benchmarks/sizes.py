"""How large the benchmarks of flat curves are; each field is an option of ``benchmarks.run``."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Sizes:
    """The defaults are those that the goals speak of."""

    log_gb: float = 20.0
    partitions: int = 5_000
    connections: int = 2_000
    stand_ins: int = 200
    rounds: int = 3
    seconds: float = 3.0
    """The duration of a round."""
