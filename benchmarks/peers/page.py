"""The report of a run: how it was measured, the tables and the plots.

The report has parts, each of which names its own command and commit.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from benchmarks.hosts import degraded, distance
from benchmarks.hosts import tables as host_tables
from benchmarks.keys import rows as key_rows
from benchmarks.peers import brokers, ordinary_rows, queue_rows
from benchmarks.peers.bench import DISTURBED_SHARE
from benchmarks.peers.curve import BUFFERED_RECORDS
from benchmarks.peers.results import Round
from benchmarks.peers.table import SECTIONS, Sections, table
from benchmarks.sharing import neighbours, overload, tables
from benchmarks.systems.kafka_protocol import RULES


@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """A section of the report."""

    heading: str
    command: str
    method: str
    sections: Sections = field(default_factory=dict)
    own_table: Callable[[Sequence[Round]], str] | None = None
    """Renders the rounds of ``own_works``, in place of sections."""
    own_works: Collection[str] = ()

    def select(self, rounds: Sequence[Round]) -> list[Round]:
        """Return the rounds of its works."""
        works = {row.work for rows in self.sections.values() for row in rows}
        return [each for each in rounds if each.work in works or each.work in self.own_works]


ORDINARY: Final = Part(
    heading="Ordinary traffic",
    command="make bench-peers ONLY=ordinary",
    sections=ordinary_rows.ORDINARY,
    method="""\
Three brokers, three replicas, `acks=all`, idempotent producers. Ottla syncs before it acknowledges;
Apache Kafka, by default, does not. The systems take turns after a warm-up, and share the cores with
the clients. A figure is the median of its rounds, with the lowest and the highest. Unless a row
says otherwise, clients are franz-go with its defaults but no compression, values have 500 bytes and
random keys, and the topic has 12 partitions. Latency at a fixed rate counts from when a record was
due. Transactional clients may refresh metadata every 10 ms, so that a retry does not wait for
seconds. The brokers' CPU time is of all three, without the JVM's compilers. The name in parentheses
selects one work with `ONLY=`.
""",
)
SECURED: Final = Part(
    heading="Ordinary traffic on a secured cluster",
    command="make bench-peers ONLY=secured",
    sections=ordinary_rows.SECURED,
    method=f"""\
Five workloads of [ordinary traffic](#ordinary-traffic), with both systems secured alike. Clients
connect with TLS and log in with SCRAM-SHA-256 as an ordinary user, whom {RULES:,} access rules
restrict. Replication and the controllers use mutual TLS. Handshakes and logins precede the
measurement. Ottla syncs before it acknowledges; Apache Kafka, by default, does not.
""",
)
CURVE: Final = Part(
    heading="Latency against load",
    command="make bench-peers ONLY=curve",
    sections=ordinary_rows.CURVE,
    method=f"""\
50 franz-go clients with a linger of 5 ms offer 500-byte records at rising rates to 48 partitions
with three replicas, and then at the first rate again. Latency counts from when a record was due
until it is acknowledged. A client buffers at most {BUFFERED_RECORDS:,} records, and then falls
behind its schedule. Past the limit, latency therefore grows with the length of the step. Clients
and brokers share the cores, so the limit is that of both together.
""",
)
WIDE: Final = Part(
    heading="A consumer of thousands of partitions",
    command="make bench-peers ONLY=wide",
    sections=ordinary_rows.WIDE,
    method="""\
One broker. One franz-go producer with a linger of 5 ms sends 500-byte records with random keys, and
one consumer reads all partitions. Latency counts from when a record was due.
""",
)
BROKERS: Final = Part(
    heading="More brokers, and more load",
    command="make bench-peers ONLY=brokers,sizing",
    sections=brokers.SECTIONS,
    method=f"""\
Brokers are in three racks, which stand for servers. For each broker, the topic has
{brokers.PARTITIONS_PER_BROKER} partitions, and {brokers.CLIENTS_PER_BROKER} franz-go clients
wait for each of their records. On three brokers, {brokers.PACED_CLIENTS} clients then send single
records at rising rates. One consumer reads all records. All processes share the cores.
""",
)
NEIGHBOURS: Final = Part(
    heading="Neighbours",
    command="make bench-peers ONLY=neighbours",
    own_table=tables.neighbours_table,
    own_works=tables.NEIGHBOUR_WORKS,
    method=f"""\
One broker has its own core, and no quotas. A *probe* writes and reads {neighbours.RATE} records/s
without linger, beside one other application, its *neighbour*. Each pair of figures is the probe's
**median write / end-to-end p99**. The probe is franz-go, or `ottla.client` in that column. Added
CPU is the neighbour's share of Ottla's core. Kafka has its default.
""",
)
OVERLOAD: Final = Part(
    heading="Overload",
    command="make bench-peers ONLY=overload",
    own_table=tables.overload_table,
    own_works=tables.OVERLOAD_WORKS,
    method=f"""\
Three brokers share one core, and {overload.RATE} records/s are written to a topic that every
consumer reads. In `rollout`, 200 librdkafka consumers of 132 partitions each start at once; in
`fivefold`, 1,000. `mixed` has 150 with both group protocols and narrow, wide and pattern
subscriptions, 50 consumers of `ottla.client`, and 50 workers. Losses are those of the worst round.
""",
)
DEGRADED: Final = Part(
    heading="One degraded machine",
    command="make bench-peers ONLY=degraded",
    own_table=host_tables.degraded_table,
    own_works=host_tables.DEGRADED_WORKS,
    method=f"""\
Each broker has its own host, with round trips and syncs of 1 ms. Each probe has default settings,
and makes {degraded.RATE} requests/s with 2 kB to its own {degraded.PARTITIONS} partitions. Latency
counts from when a request was due; one that fails counts until the end of the run. The onset is the
first {degraded.ONSET_S:g} s of a fault, and the degraded p90 is of the rest. The return lasts
from the end of the fault until the broker is in sync and, in Ottla, leads again, but at most
{degraded.RETURN_MAX_S:g} s. Every fault has new topics and, in Ottla, a new cluster.
""",
)
DISTANCE: Final = Part(
    heading="Ordinary links and disks",
    command="make bench-peers ONLY=distance",
    sections=host_tables.DISTANCE,
    method=f"""\
Each broker has its own host. Writes are franz-go's, without linger, from next to the brokers; one
client writes alone, and 30 share the {distance.RATE} writes/s. Bulk writes have 10 kB and default
settings, with which librdkafka is not idempotent. The router between the hosts shares the cores.
""",
)
QUEUES: Final = Part(
    heading="Queues",
    command="make bench-peers ONLY=queues",
    sections=queue_rows.SECTIONS,
    method="""\
Three brokers and three replicas. Ottla syncs jobs and acknowledgements; Apache Kafka and NATS, by
default, do not. A queue is a topic with one partition, or one stream with a pull consumer. Workers
do nothing, are separate Python clients in at most two processes, and share the cores with the
brokers. Jobs have 100 bytes. The rate is that of draining a backlog, written in batches of up to
100. Latency is measured at 500 jobs/s, from when a job was due to be sent; scheduled records are
sent one second ahead. A figure is the median of its rounds, with the lowest and the highest.
""",
)
KEYS: Final = Part(
    heading="Keys",
    command="make bench-keys",
    own_table=key_rows.table,
    own_works=key_rows.WORKS,
    method="""\
Medians; three synced nodes, one partition. Clients: `ottla.client`, aetcd, nats-py. Reads are
linearizable, except in NATS. Ottla's plain write is a producer's, without an index. Writes have 100
bytes; reads fetch 16 from batches of 100. Both large stores read the same million keys.
""",
)
BULK: Final = Part(
    heading="Beside Apache Kafka and NATS JetStream",
    command="make bench-peers",
    sections=SECTIONS,
    method="""\
A figure is the median of its rounds, with the lowest and the highest. The systems take turns, after
a warm-up, and share the cores with one load tool: librdkafka with `acks=all`, or nats.c with a
stream for each partition. Ottla syncs before it acknowledges; the others, by default, do not.
Latency at a fixed rate counts from when a record was due. End to end, clients gather records as
they do by default: librdkafka for 5 ms. CPU for a megabyte is without the JVM's compilers.
The machine's limit is a program that takes turns with them and does only what no broker can leave
out: it receives a batch, passes it on by plain TCP, writes and syncs it, and reads with `sendfile`.
""",
)
PARTS: Final = (
    ORDINARY,
    SECURED,
    CURVE,
    WIDE,
    BROKERS,
    NEIGHBOURS,
    OVERLOAD,
    DEGRADED,
    DISTANCE,
    QUEUES,
    KEYS,
    BULK,
)
"""The parts of the report, in their order."""

_MARKS: Final = f"""\
† Rounds are left out in which other processes took over {DISTURBED_SHARE * 100:.0f} % of the cores,
or a JVM was not warm. ‡ That was so in every round: do not rely on the figure.
"""


def report(part: Part, rounds: Sequence[Round], plots: Mapping[str, str]) -> str:
    """Return Markdown; ``plots`` has the title of each by its file."""
    machines = " and on ".join(sorted({each.machine for each in rounds}))
    origins = " and ".join(sorted({_commit_and_date(each) for each in rounds}))
    method = f"Measured by `{part.command}` on {machines},\n{origins}.\n{part.method}"
    render = part.own_table or partial(table, sections=part.sections)
    texts = [method, render(rounds)]
    if any(each.doubts for each in rounds):
        texts.append(_MARKS)
    return "\n".join([*texts, *(f"![{title}]({file})\n" for file, title in plots.items())])


def _commit_and_date(found: Round) -> str:
    commit = f"at commit `{found.commit}`" if found.commit else "at an unknown commit"
    return f"{commit} on {found.date}" if found.date else commit
