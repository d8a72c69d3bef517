"""The parts of the full run. Each must pass alone in a clean clone, because the host runs it so."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

FIRST_SEED: Final = 30_779_272
"""Drawn anew for each release. It stays until then, so that a fix is tested by the seed that found
the fault, and the host repeats what has passed locally. Nightly runs use other seeds."""

SEED_COUNT: Final = 50
"""Seeds per simulation profile. A seed takes 3 to 13 s of CPU time."""

JOB_OVERHEAD_MINUTES: Final = 10
"""What a hosted job needs besides its part: to clone, to stop the part, and to upload the logs."""

_INSTALLING_MINUTES: Final = 20


@dataclass(frozen=True)
class Part:
    """One check."""

    name: str
    minutes: int
    """The expected duration on two busy cores, after everything has been installed."""
    command: str
    """``{seed}`` stands for the first seed, and ``{seeds}`` for a range of them."""
    reads: str = ""
    """Patterns of its own tests, and of the pages that they read; see :mod:`.source`."""
    is_timed: bool = False
    """Whether it ends by the clock, so that a slow machine does not make it longer."""
    ignores: str = ""
    """Patterns of the product's files that it never runs."""

    @property
    def limit_minutes(self) -> int:
        """The time after which it is stopped, and has failed."""
        return self.minutes * (1 if self.is_timed else 2) + _INSTALLING_MINUTES


PROFILES: Final = (
    *("usual", "transactions", "groups", "compaction", "wrong-files", "voters", "queues"),
    *("restarts", "schemas", "moves", "backups", "archive", "disasters", "overload", "crowds"),
    *("keys", "clocks", "full-disks", "degraded", "mirrors"),
)
_INTEGRATIONS: Final = (
    "ottla/celery/* ottla/django/* ottla/eventsourcing/* ottla/streams/* ottla/tables/*"
)
_SIMULATION: Final = "ottla/simulation/*"
_PACKAGE: Final = f"README.md docs/getting-started.md tests/tracing/receiver.py {_SIMULATION}"
_DEPLOY: Final = (
    "tests/deploy/* docs/servers.md docs/kubernetes.md docs/networking.md docs/backup.md "
    "docs/connect.md"
)
_COMPAT: Final = "compat/suites/* compat/expectations.toml"
_SLOW: Final = f"tests/* docs/* README.md examples/* .ci/* scripts/full/* {_COMPAT} {_SIMULATION}"
_LIBRDKAFKA: Final = "librdkafka,librdkafka-consumer,librdkafka-share"


def _suites(name: str, minutes: int, selection: str) -> Part:
    return Part(name, minutes, f"make compat {selection}", _COMPAT, ignores=_INTEGRATIONS)


PARTS: Final = (
    Part("gate", 8, ".ci/run", "*"),
    Part("workflows", 1, "make workflows", ".github/*"),
    Part("site", 2, "make site", "*.md docs/*"),
    Part("slow", 40, "make slow", _SLOW),
    Part("faults", 40, "make faults", "tests/*.py"),
    Part("upgrade", 40, "make upgrade", "tests/upgrade/*"),
    Part("package", 20, "make package", _PACKAGE),
    Part("package-3.14", 8, "make package ON=3.14", _PACKAGE),
    Part("package-3.14.4", 8, "make package ON=3.14.4", _PACKAGE),
    Part("package-3.15", 8, "make package ON=3.15", _PACKAGE),
    Part("containers", 10, "make containers", "tests/containers/*"),
    Part("deploy", 30, "make deploy", _DEPLOY),
    Part("migration", 15, "make migration", "tests/migration/* docs/migration.md"),
    Part("buckets", 5, "make buckets", "tests/buckets/*"),
    Part("chaos", 8, "make chaos ROUNDS=8", "tests/chaos/__main__.py"),
    Part("linearizability", 8, "make linearizability SEED={seed}", "tests/chaos/keys*"),
    Part("fuzz", 1, "make fuzz", "tests/wire/fuzz.py"),
    Part("values", 15, "make values SEED={seed}", "tests/values/*"),
    Part("journeys", 20, "make journeys SEED={seed}", "tests/journeys/*"),
    Part("queries", 20, "make queries SEED={seed}", "tests/queries/*"),
    Part("streams", 10, "make streams", "tests/streams/* docs/streams.md"),
    Part("django", 3, "make django", "tests/queues/test_django.py docs/django.md"),
    Part("celery", 20, "make celery", "tests/comparison/* docs/celery.md"),
    Part("celery-suite", 25, "make celery-suite", "tests/comparison/celery_suite*"),
    Part("task-results", 20, "make task-results SEED={seed}", "tests/task_results/*"),
    Part("eventsourcing", 3, "make eventsourcing", "tests/eventsourcing/*"),
    Part("servers", 12, "make servers", "tests/servers/*"),
    Part("browser", 8, "make browser", "tests/browser/*"),
    Part("monitoring", 12, "make monitoring", "tests/monitoring/*"),
    Part("demo", 1, "make demo"),
    Part("demo-orders", 2, "make demo-orders"),
    Part("demo-jobs", 2, "make demo-jobs"),
    Part("demo-archive", 3, "make demo-archive"),
    Part("demo-cdc", 3, "make demo-cdc QUICK=1"),
    Part("demo-activity", 3, "make demo-activity QUICK=1"),
    Part("demo-logs", 5, "make demo-logs QUICK=1"),
    Part("demo-warehouse", 3, "make demo-warehouse QUICK=1"),
    Part("benchmarks", 15, "make bench-peers QUICK=1", "benchmarks/peers/*"),
    Part("bench-keys", 5, "make bench-keys SYSTEMS=ottla ROUNDS=1 SCALE=0.02", "benchmarks/keys/*"),
    *(
        Part(
            f"simulate-{name}",
            5,
            f"make simulate PROFILE={name} SEEDS={{seeds}}",
            _SIMULATION,
            ignores=_INTEGRATIONS,
        )
        for name in PROFILES
    ),
    _suites("compat", 45, f"WITHOUT={_LIBRDKAFKA}"),
    _suites("librdkafka", 26, "ONLY=librdkafka"),
    _suites("librdkafka-consumer", 13, "ONLY=librdkafka-consumer"),
    _suites("librdkafka-share", 20, "ONLY=librdkafka-share"),
    _suites("compat-large", 15, "ONLY=flink,spark,storm,samza,otelcol"),
    Part("soak", 135, "make soak", "tests/soak/*", is_timed=True, ignores=_INTEGRATIONS),
)
