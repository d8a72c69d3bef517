"""The neighbours, and the shapes of overload."""

from collections.abc import Mapping
from enum import Enum, auto
from functools import partial
from typing import Final

import msgspec

from benchmarks.load.tenants import groups, operators, python_clients, storms, transfers, web
from benchmarks.load.tenants.process import Work
from benchmarks.load.tenants.target import ARCHIVED, HISTORY
from benchmarks.sharing.choices import PROBES

ARCHIVING: Final = {
    "remote.storage.enable": "true",
    "segment.bytes": str(8 << 20),
    "local.retention.bytes": "1",
}
_TEAMS: Final = 200


class Cluster(Enum):
    """What a neighbour runs on. The value names the work of the probe alone on it."""

    PLAIN = "alone"
    ARCHIVE = "alone with an archive"
    PAIR = "alone with a second broker"
    SECURED = "alone with TLS"


class Proof(Enum):
    """How a neighbour shows that it worked."""

    FLOW = auto()
    """Its count rises during the window."""
    READERS = auto()
    """The same, and each of its clients receives the probe's records."""
    STEPS = auto()
    """Its steps may outlast the window, so it finishes the current one."""
    RECORDS = auto()
    """It is idle, and receives the records that are sent after the window."""
    JOBS = auto()
    """It is idle, and runs the jobs that are sent after the window."""


class Neighbour(msgspec.Struct, frozen=True):
    """A tenant, and what it needs."""

    title: str
    work: Work
    proof: Proof = Proof.FLOW
    unit: str = "records"
    count: int = 1
    teams: int = 0
    reads: str = ""
    """A topic that has to be filled."""
    writes: Mapping[str, str] | None = None
    """The settings of a topic that is created for each turn."""
    cluster: Cluster = Cluster.PLAIN
    needs_ottla: bool = False


_ours = partial(Neighbour, needs_ottla=True)
_page = partial(_ours, proof=Proof.STEPS, unit="pages", teams=_TEAMS)
_command = partial(_ours, proof=Proof.STEPS, unit="runs")
_archive = partial(_ours, cluster=Cluster.ARCHIVE)
_replica = partial(_ours, proof=Proof.STEPS, reads=HISTORY, cluster=Cluster.PAIR)
_storm = partial(_ours, unit="logins", count=32, cluster=Cluster.SECURED)

NEIGHBOURS: Final = {
    "idle": Neighbour(
        "200 groups on 36 quiet partitions each",
        groups.idle,
        Proof.RECORDS,
        count=200,
        teams=_TEAMS,
    ),
    "warehouse": Neighbour(
        "2 groups on 612 partitions",
        groups.warehouse,
        Proof.READERS,
        count=2,
        teams=groups.WIDE_TOPICS,
    ),
    "fanout": Neighbour("30 groups on the probe's topic", groups.fanout, Proof.READERS, count=30),
    "grpc": _ours(
        "30 groups of `ottla.client`", python_clients.python_fanout, Proof.READERS, count=30
    ),
    "streams": _ours("500 live HTTP event streams", web.live_events, Proof.READERS, count=500),
    "replay": Neighbour("reading one-record batches", transfers.replay, reads=HISTORY),
    "events": _ours("reading history over HTTP", web.replay_events, reads=HISTORY),
    "bulk": Neighbour("an import", transfers.import_records, writes={}),
    "snapshot": Neighbour(
        "an import into a compacted topic",
        transfers.import_records,
        writes={"cleanup.policy": "compact"},
    ),
    "exporter": Neighbour(
        "listing 2,400 end offsets", operators.exporter, Proof.STEPS, "lists", teams=_TEAMS
    ),
    "deploy": Neighbour(
        "creating and deleting topics",
        operators.deploy,
        Proof.STEPS,
        "topics",
        count=10,
        teams=_TEAMS,
    ),
    "metrics": _page("scraping `/metrics`", web.metrics),
    "overview": _page("the console's overview", web.overview),
    "topics": _page("the console's topics", web.topics),
    "search": _ours("a search in the console", web.search, Proof.STEPS, reads=HISTORY),
    "doctor": _command("`ottla doctor`", operators.doctor, teams=_TEAMS),
    "sql": _command("`ottla sql`", operators.sql, reads=HISTORY),
    "backup": _command("full backups", operators.backup, reads=HISTORY),
    "workers": _ours(
        "200 idle workers on 20 queues", python_clients.idle_workers, Proof.JOBS, count=200
    ),
    "archive-read": _archive("reading archived records", transfers.read_archive, reads=ARCHIVED),
    "archive-write": _archive(
        "an import that is archived", transfers.write_archive, Proof.STEPS, "MB", writes=ARCHIVING
    ),
    "replica-out": _replica("replicas catch up from this broker", transfers.replicate_out),
    "replica-in": _replica("replicas catch up on this broker", transfers.replicate_in),
    "storm-kafka": _storm("short Kafka connections", storms.over_kafka, needs_ottla=False),
    "storm-grpc": _storm("short gRPC connections", storms.over_grpc),
    "storm-http": _storm("short HTTP connections", storms.over_http),
}


class Shape(msgspec.Struct, frozen=True):
    """The clients that start at once."""

    consumers: tuple[tuple[Work, int], ...]
    """Each process, with its number of consumers."""
    workers: int = 0
    needs_ottla: bool = False
    window_s: float = 60.0


SHAPES: Final = {
    "rollout": Shape(((groups.services, 200),)),
    "fivefold": Shape(((groups.services, 200),) * 5, window_s=150.0),
    "mixed": Shape(
        ((groups.assorted_services, 150), (python_clients.python_services, 50)),
        workers=50,
        needs_ottla=True,
    ),
}


def neighbour_work(name: str, probe: str) -> str:
    """Return the name under which a probe's rounds beside a neighbour, or alone, are kept."""
    return (f"beside {name}" if name in NEIGHBOURS else name) + PROBES[probe]


def overload_work(shape: str) -> str:
    """Return the name under which a shape's rounds are kept."""
    return f"overload {shape}"
