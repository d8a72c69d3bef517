"""The workloads, the interfaces that each of them is measured through, the peers and the goals.

A *row* is one workload through one interface, and is named like ``waiting.publish``. Every row is
compared with the same interface of an earlier Ottla, the *base*, and with the peers that it lists.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple

from benchmarks.interfaces import commands, features, records
from benchmarks.interfaces.site import Site

RELEASE: Final = "c9e2d78f"
"""Ottla 0.8.0, which the goals refer to."""
OTTLA, BASE, KAFKA, ETCD = SYSTEMS = ("ottla", "base", "kafka", "etcd")
NO_WORSE: Final = 0.95
"""The goal against the base, unless a row has a higher one."""


class Entrant(NamedTuple):
    """A system, and the interface or client that it is used through."""

    system: str
    via: str


FRANZ: Final = Entrant(KAFKA, "kafka")
AIOKAFKA: Final = Entrant(KAFKA, "aiokafka")
CONFLUENT: Final = Entrant(KAFKA, "confluent")
AETCD: Final = Entrant(ETCD, "aetcd")
QUIX: Final = Entrant(KAFKA, "quix")
SHARE_CONSUMER: Final = Entrant(OTTLA, "confluent")
BYTES: Final = Entrant(OTTLA, "bytes")
SCRIPT: Final = Entrant(OTTLA, "script")
DUCKDB: Final = Entrant(OTTLA, "duckdb")

TITLES: Final = {
    "kafka": "Kafka's protocol",
    "publish": "`Publish`",
    "stream": "`PublishStream`",
    "subscribe": "`Subscribe`",
    "group": "`Subscribe` in a group",
    "http": "HTTP",
    "client": "`ottla.client`",
    "blocking": "`ottla.client.blocking`",
    "command": "the command line",
    "json": "JSON",
    "avro": "Avro",
    "streams": "`ottla.streams`",
    "newest": "newest first",
    "oldest": "oldest first",
}
PEER_TITLES: Final = {
    FRANZ: "franz-go on Kafka",
    AIOKAFKA: "aiokafka on Kafka",
    CONFLUENT: "confluent-kafka on Kafka",
    AETCD: "etcd",
    QUIX: "Quix Streams on Kafka",
    SHARE_CONSUMER: "floor, confluent-kafka's `ShareConsumer`",
    BYTES: "floor, bytes",
    SCRIPT: "floor, a script with confluent-kafka",
    DUCKDB: "floor, DuckDB on a local file",
}


@dataclass(frozen=True, slots=True)
class Row:
    """An interface. Ratios are those of speeds, so a higher one is always better."""

    via: str
    peers: Sequence[Entrant] = ()
    over_base: float = NO_WORSE
    over_peers: float | Mapping[Entrant, float] | None = None
    """The goal against all peers, or against each."""
    ms_max: float | None = None

    @property
    def has_goal(self) -> bool:
        """Whether it must do more than keep its speed."""
        return self.over_base > NO_WORSE or bool(self.over_peers or self.ms_max)

    @property
    def peer_goals(self) -> Mapping[Entrant, float]:
        """The ratio that it must reach against each peer that has a goal."""
        if isinstance(self.over_peers, Mapping):
            return self.over_peers
        return dict.fromkeys(self.peers, self.over_peers) if self.over_peers else {}

    @property
    def entrants(self) -> list[Entrant]:
        """Ottla, the base and the peers."""
        return [Entrant(OTTLA, self.via), Entrant(BASE, self.via), *self.peers]


@dataclass(frozen=True, slots=True)
class Workload:
    """What is measured, and the name of its figure."""

    title: str
    unit: str
    measure: Callable[[Site, str], AbstractContextManager[records.Round]]
    rows: Sequence[Row] = field(kw_only=True)


def _rows(vias: str, *peers: Entrant, **goals: float) -> list[Row]:
    return [Row(via, peers, **goals) for via in vias.split()]


_RATE, _TIME = "records/s", "ms"
_PYTHON: Final = (AIOKAFKA, CONFLUENT)

WORKLOADS: Final[Mapping[str, Workload]] = {
    "waiting": Workload(
        "64 clients that each wait for one record",
        _RATE,
        partial(records.writing, seconds=1.2, clients=64),
        rows=[
            Row("kafka", [FRANZ], over_peers=1.2),
            Row("publish", [FRANZ], over_base=1.2),
            *_rows("stream http", FRANZ),
        ],
    ),
    "lone": Workload(
        "one client writes one record, median",
        _TIME,
        partial(records.writing, seconds=0.4),
        rows=[*_rows("kafka publish stream http", FRANZ), *_rows("client blocking", AIOKAFKA)],
    ),
    "tasks": Workload(
        "64 tasks that each wait for one record",
        _RATE,
        partial(records.writing, seconds=1.0, tasks=64),
        rows=_rows("client", *_PYTHON, over_peers=1.0),
    ),
    "processes": Workload(
        "64 processes that each wait for one record",
        _RATE,
        partial(records.writing, seconds=1.5, clients=64),
        rows=_rows("client", *_PYTHON, over_peers=1.0),
    ),
    "bulk": Workload(
        "4 clients that each wait for 1,000 records",
        _RATE,
        partial(records.writing, seconds=0.8, clients=4, batch=1_000),
        rows=[
            *_rows("kafka stream", FRANZ),
            Row("publish", [FRANZ], over_base=1.8),
            Row("http", [FRANZ], over_base=2),
            Row("client", _PYTHON, over_peers=2),
            Row("blocking", _PYTHON),
        ],
    ),
    "peek": Workload(
        "connect and read 100 records",
        _TIME,
        partial(records.reading, records=100),
        rows=[*_rows("kafka subscribe http", FRANZ), Row("client", [AIOKAFKA])],
    ),
    "backlog": Workload(
        "connect and read 100,000 records",
        _RATE,
        partial(records.reading, records=100_000),
        rows=[
            Row("kafka", [FRANZ]),
            *_rows("subscribe group", FRANZ, over_base=3),
            Row("http", [FRANZ], over_base=2),
            Row("client", _PYTHON, over_peers={AIOKAFKA: 2, CONFLUENT: 1}),
            Row("blocking", _PYTHON),
        ],
    ),
    "appends": Workload(
        "64 clients make conditional appends",
        _RATE,
        partial(features.keys, work="append", seconds=1.5, processes=2, tasks=32),
        rows=[Row("client", [AETCD], over_peers=1.0)],
    ),
    "lookup": Workload(
        "one client reads by key, median",
        _TIME,
        partial(features.keys, work="read", seconds=0.4),
        rows=[Row("client", [AETCD])],
    ),
    "search": Workload(
        "the console searches 50,000 small records",
        _TIME,
        partial(features.search, records=50_000),
        rows=_rows("newest oldest", ms_max=2_000),
    ),
    "produce-one": Workload(
        "`ottla produce` sends one record",
        _TIME,
        partial(commands.produce, records=1),
        rows=_rows("command", SCRIPT),
    ),
    "produce": Workload(
        "`ottla produce` sends 100,000 records",
        _RATE,
        partial(commands.produce, records=100_000),
        rows=_rows("command", SCRIPT, over_base=2),
    ),
    "consume-few": Workload(
        "`ottla consume` prints 100 records",
        _TIME,
        partial(commands.consume, records=100),
        rows=_rows("command", SCRIPT),
    ),
    "consume": Workload(
        "`ottla consume` prints 100,000 records",
        _RATE,
        partial(commands.consume, records=100_000),
        rows=_rows("command", SCRIPT, over_base=2),
    ),
    "sql-few": Workload(
        "`ottla sql` adds up 100 records",
        _TIME,
        partial(commands.sql, records=100),
        rows=_rows("command", DUCKDB),
    ),
    "sql": Workload(
        "`ottla sql` adds up 200,000 records",
        _RATE,
        partial(commands.sql, records=200_000),
        rows=_rows("command", DUCKDB),
    ),
    "typed-few": Workload(
        "send and read 100 dataclasses",
        _TIME,
        partial(features.typed_values, records=100),
        rows=_rows("avro", BYTES),
    ),
    "typed": Workload(
        "send and read 20,000 dataclasses",
        _RATE,
        partial(features.typed_values, records=20_000),
        rows=_rows("json avro", BYTES),
    ),
    "job": Workload(
        "one worker, from sending a job to its start, median",
        _TIME,
        partial(features.jobs, workers=1, seconds=0.2),
        rows=_rows("client", SHARE_CONSUMER),
    ),
    "jobs": Workload(
        "16 workers drain a queue",
        _RATE,
        partial(features.jobs, workers=16, seconds=0.3),
        rows=_rows("client", SHARE_CONSUMER),
    ),
    "stream-few": Workload(
        "a stream application starts and copies 100 records",
        _TIME,
        partial(features.stream, records=100),
        rows=_rows("streams", QUIX),
    ),
    "stream": Workload(
        "a stream application counts and copies 20,000 records",
        _RATE,
        partial(features.stream, records=20_000),
        rows=_rows("streams", QUIX),
    ),
}
