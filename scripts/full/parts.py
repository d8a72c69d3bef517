"""The parts of each tier. Each must pass alone in a clean clone, because the host runs it so.

The release tier has what could lose data, break a promise or stop a newcomer, and must end within
180 minutes on two cores. Every other long check is nightly.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

FIRST_SEED: Final = 49_851_492
"""Drawn anew for each release. It stays until then, so that a fix is tested by the seed that found
the fault, and the host repeats what has passed locally. Nightly runs use other seeds."""

SEED_COUNT: Final = 50
"""Seeds per simulation profile. A seed takes 1 to 13 s of CPU time, and all must fit into the time
that the other parts of a release spend waiting."""

JOB_OVERHEAD_MINUTES: Final = 10
"""What a hosted job needs besides its part: to clone, to stop the part, and to upload the logs."""

_INSTALLING_MINUTES: Final = 20


@dataclass(frozen=True)
class Part:
    """One check."""

    name: str
    minutes: int
    """The expected duration on two cores, after everything has been installed."""
    command: str
    """``{seed}`` stands for the first seed, and ``{seeds}`` for a range of them."""
    is_timed: bool = False
    """Whether it ends by the clock, so that a slow machine does not make it longer."""
    is_simulation: bool = False
    """Whether it only computes, so that it can run beside the others at the lowest priority."""

    @property
    def limit_minutes(self) -> int:
        """The time after which it is stopped, and has failed."""
        return self.minutes * (1 if self.is_timed else 2) + _INSTALLING_MINUTES

    @property
    def is_repeated_after_a_fix(self) -> bool:
        """Whether a pass counts only for its own commit, and not for the whole version."""
        return self.is_simulation or self == GATE


PROFILES: Final = (
    *("usual", "transactions", "groups", "compaction", "wrong-files", "voters", "queues"),
    *("restarts", "schemas", "moves", "backups", "archive", "disasters", "overload", "crowds"),
    *("keys", "clocks", "full-disks", "degraded", "pairs", "mirrors", "mirror-mistakes"),
    "erasure",
)
_SERVERS_PAGE: Final = "test_servers.py or test_one_server.py"
_LIBRDKAFKA: Final = "librdkafka,librdkafka-consumer,librdkafka-share"

GATE: Final = Part("gate", 5, ".ci/run")

RELEASE: Final = (
    GATE,
    Part("extended", 3, "make extended"),
    Part("faults", 40, "make faults"),
    Part("upgrade", 8, "make upgrade"),
    Part("chaos", 8, "make chaos ROUNDS=8 ON=containers"),
    Part("linearizability", 8, "make linearizability SEED={seed}"),
    Part("company", 15, "make company SEEDS={seed}+8"),
    Part("servers-page", 15, f"make deploy ONLY='{_SERVERS_PAGE}'"),
    Part("one-migration", 5, "make migration ONLY=kafka-4"),
    Part("package", 20, "make package"),
    Part("quick-compat", 8, "make compat QUICK=1"),
    Part("short-soak", 15, "make soak QUICK=1", is_timed=True),
    *(
        Part(
            f"simulate-{name}",
            4,
            f"make simulate PROFILE={name} SEEDS={{seeds}}",
            is_simulation=True,
        )
        for name in PROFILES
    ),
)

NIGHTLY: Final = (
    Part("workflows", 1, "make workflows"),
    Part("site", 2, "make site"),
    Part("slow", 40, "make slow"),
    Part("package-3.14.4", 8, "make package ON=3.14.4"),
    Part("package-3.15", 8, "make package ON=3.15"),
    Part("containers", 10, "make containers"),
    Part("proxies", 10, "make proxies"),
    Part("deploy", 15, f"make deploy ONLY='not ({_SERVERS_PAGE})'"),
    Part("migration", 10, "make migration ONLY='not (kafka-4)'"),
    Part("buckets", 5, "make buckets"),
    Part("fuzz", 3, "make fuzz"),
    Part("values", 15, "make values SEED={seed}"),
    Part("journeys", 20, "make journeys SEED={seed}"),
    Part("table-migrations", 12, "make table-migrations SEED={seed}"),
    Part("loads", 3, "make loads"),
    Part("queries", 20, "make queries SEED={seed}"),
    Part("streams", 35, "make streams"),
    Part("django", 3, "make django"),
    Part("celery", 20, "make celery"),
    Part("celery-suite", 25, "make celery-suite"),
    Part("task-results", 20, "make task-results SEED={seed}"),
    Part("eventsourcing", 3, "make eventsourcing"),
    Part("servers", 12, "make servers"),
    Part("browser", 8, "make browser"),
    Part("monitoring", 12, "make monitoring"),
    Part("demo", 1, "make demo"),
    Part("demo-orders", 2, "make demo-orders"),
    Part("demo-jobs", 2, "make demo-jobs"),
    Part("demo-archive", 3, "make demo-archive"),
    Part("demo-cdc", 3, "make demo-cdc QUICK=1"),
    Part("demo-activity", 3, "make demo-activity QUICK=1"),
    Part("demo-logs", 5, "make demo-logs QUICK=1"),
    Part("demo-warehouse", 3, "make demo-warehouse QUICK=1"),
    Part("benchmarks", 15, "make bench-peers QUICK=1"),
    Part("bench-interfaces", 10, "make bench-interfaces PEERS=none SECURITY=secured ROUNDS=1"),
    Part("bench-keys", 5, "make bench-keys SYSTEMS=ottla ROUNDS=1 SCALE=0.02"),
    Part("compat", 45, f"make compat WITHOUT={_LIBRDKAFKA}"),
    Part("librdkafka", 26, "make compat ONLY=librdkafka"),
    Part("librdkafka-consumer", 13, "make compat ONLY=librdkafka-consumer"),
    Part("librdkafka-share", 20, "make compat ONLY=librdkafka-share"),
    Part("compat-large", 15, "make compat ONLY=flink,spark,storm,samza,otelcol"),
    Part("visitors", 62, "make visitors"),
    Part("soak", 135, "make soak", is_timed=True),
)

Tiers = Mapping[str, Sequence[Part]]

TIERS: Final[Tiers] = {"release": RELEASE, "nightly": NIGHTLY}


def expected_minutes(parts: Sequence[Part]) -> int:
    """Return how long these parts take, if the simulations run beside the others."""
    simulations = sum(part.minutes for part in parts if part.is_simulation)
    return max(simulations, sum(part.minutes for part in parts) - simulations)
