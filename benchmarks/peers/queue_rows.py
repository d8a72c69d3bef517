"""The rows of the tables that :mod:`benchmarks.peers.queues` fills."""

from typing import Final

from benchmarks.peers.table import Row, Sections

WORKERS: Final = (1, 16, 64)


def _rows(title: str, work: str, **goal: float) -> dict[str, list[Row]]:
    names = {count: f"{count} worker{'s' * (count > 1)}" for count in WORKERS}
    return {
        f"{title}, jobs/s": [
            Row(name, f"{work} {count}", "records/s", **goal) for count, name in names.items()
        ],
        f"{title}, brokers' CPU per job, µs": [
            Row(name, f"{work} {count}", "brokers us") for count, name in names.items()
        ],
        f"{title}, ms from send to start": [
            row
            for count, name in names.items()
            for row in (
                Row(f"{name}, median", f"{work} {count}", "p50"),
                Row("... p99", f"{work} {count}", "p99"),
            )
        ],
    }


SECTIONS: Final[Sections] = {
    **_rows("confluent-kafka or nats-py", "jobs", ratio=1),
    **_rows("`ottla.client.Worker`", "worker", goal=5_000),
    **_rows("Secured, confluent-kafka", "secured jobs", ratio=1),
    **_rows("Secured, `ottla.client.Worker`", "secured worker"),
    "Scheduled records, ms from due to start": (
        Row("earliest", "scheduled", "min"),
        Row("median", "scheduled", "p50"),
        Row("p99", "scheduled", "p99", goal=100),
    ),
}
