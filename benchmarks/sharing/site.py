"""A running cluster with the topics that tenants expect."""

import asyncio
import itertools
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import Final

import confluent_kafka

from benchmarks.load.tenants.process import Tenant, Work, running
from benchmarks.load.tenants.target import ARCHIVED, HISTORY, PARTITIONS, PROBE, Target, page_views
from benchmarks.load.tool import BULK, BenchmarkError
from benchmarks.peers import ordinary
from benchmarks.peers.bench import Bench, say
from benchmarks.sharing import cores
from benchmarks.sharing.catalogue import ARCHIVING
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.system import PATIENCE_S, addresses_of
from ottla.client import Admin, OttlaError, blocking
from ottla.client.admin.session import session_of
from ottla.common.record.builder import BatchBuilder
from ottla.model.replacing import replace
from ottla.v1 import log_pb2

_RECORDS_PER_PARTITION: Final = 16_000
_BATCHES_PER_REQUEST: Final = 2_000
_ARCHIVED_BYTES: Final = 1_000
_WARM_UP: Final = {"clients": 4, "consumers": 2, "linger-ms": 0, "seconds": 4}


class Site:
    """Three brokers replicate every topic. Of fewer brokers, the first has all partitions."""

    def __init__(self, bench: Bench, system: KafkaProtocolSystem, teams: int) -> None:
        self.system = system
        self.is_ottla = isinstance(system, Ottla)
        self.probes = [each for each in bench.choices.probes if self.is_ottla or each == "kafka"]
        self.load = system.load_for(PROBE, PARTITIONS)
        self.target = Target(
            kafka=self.load.addresses,
            grpc=addresses_of(system.peer_ports),
            http=addresses_of(system.http_ports[:1]) if isinstance(system, Ottla) else "",
            login=dict(self.load.settings),
            teams=bench.choices.sized(teams),
            records=bench.choices.sized(_RECORDS_PER_PARTITION) * PARTITIONS,
        )
        self._bench = bench
        self._names = (f"tenant{number}x" for number in itertools.count())

    def target_for(self, count: int) -> Target:
        """Return the target of a new tenant, whose topics all start with its ``topic``."""
        return replace(self.target, count=self._bench.choices.sized(count), topic=next(self._names))

    def tenant(self, work: Work, target: Target) -> AbstractContextManager[Tenant]:
        """Run a tenant with the client library of the measured version."""
        return running([*cores.for_tenants(), *self.system.python], work, target, self.system.home)

    def observer(self, work: Work, rate: int = 0) -> AbstractContextManager[Tenant]:
        """Run a tenant with the priority of a probe."""
        python = [*cores.for_probes(), *self.system.python]
        return running(python, work, replace(self.target, count=rate), self.system.home)

    def create(self, topics: Sequence[str], partitions: int, configs: Mapping[str, str]) -> None:
        """Create topics."""
        only_on = 0 if self.system.size < 3 else None
        self.system.create_topics(topics, partitions, configs, only_on=only_on)

    def create_queues(self, target: Target) -> None:
        """Create the queues of a tenant's workers."""
        with _as_benchmark_error(), blocking.Admin(**target.ottla()) as admin:
            for queue in target.queues():
                admin.create_queue(queue)

    def send(self, partitions: Iterable[tuple[str, int]]) -> None:
        """Write a batch of one record to each, and wait for the acknowledgements."""
        errors = []
        settings = {
            "batch.num.messages": 1,
            "queue.buffering.max.messages": 0,
            "delivery.report.only.error": True,
            "on_delivery": lambda error, _: errors.append(error),
        }
        producer = confluent_kafka.Producer(self.target.librdkafka() | settings)
        for (topic, partition), value in zip(partitions, itertools.cycle(page_views(1_000))):
            producer.produce(topic, value, partition=partition)
        with _as_benchmark_error():
            producer.list_topics(timeout=PATIENCE_S)  # or it may wait a second to look them up
        if (left := producer.flush(PATIENCE_S)) or errors:
            raise BenchmarkError(f"{left + len(errors)} records were not written: {errors[:1]}")

    def prepare(self, filled: Collection[str]) -> None:
        """Create the topics. A record in every partition shows that all logs are open."""
        topics = [PROBE, *self.target.team_topics(self.target.teams)]
        self.create(topics, PARTITIONS, {})
        self.send(itertools.product(topics, range(PARTITIONS)))
        if HISTORY in filled:
            self._fill_history()
        if ARCHIVED in filled:
            self._fill_archive()
        if not self.is_ottla:
            run = ordinary.franz_go(self._bench, _WARM_UP)
            self._bench.warm_up(
                self.system, partial(ordinary.rate_of, run, self.system, self.load), 1.5
            )

    def _fill_history(self) -> None:
        self.create([HISTORY], PARTITIONS, {})
        self.send((HISTORY, each) for each in range(PARTITIONS))
        left = self.target.records // PARTITIONS - 1
        if self.is_ottla:
            asyncio.run(self._append_batches(left))
        else:
            self.send((HISTORY, each % PARTITIONS) for each in range(left * PARTITIONS))

    async def _append_batches(self, count: int) -> None:
        """Unlike Kafka's protocol, gRPC takes many batches per partition, which is far quicker."""
        batches = []
        for value in page_views(count):
            builder = BatchBuilder()
            builder.append(key=None, value=value, timestamp_ms=int(time.time() * 1e3))
            batches.append(bytes(builder.build()))
        firsts = range(0, count, _BATCHES_PER_REQUEST)
        async with Admin(**self.target.ottla()) as admin:
            for partition, first in itertools.product(range(PARTITIONS), firsts):
                joined = b"".join(batches[first : first + _BATCHES_PER_REQUEST])
                part = {"topic": HISTORY, "partition": partition, "batches": joined}
                request = log_pb2.ProduceRequest(acks=-1, partitions=[part])
                response = await session_of(admin).call_one(0, lambda to: to.log.Produce, request)
                if response.partitions[0].error.code:
                    raise BenchmarkError(f"{HISTORY} could not be filled: {response}")

    def _fill_archive(self) -> None:
        """One more segment follows the records that are read, so that none of them stays local."""
        self.create([ARCHIVED], 1, ARCHIVING)
        load = self.system.load_for(ARCHIVED, 1, _ARCHIVED_BYTES)
        padding = int(ARCHIVING["segment.bytes"]) // _ARCHIVED_BYTES
        load.using(BULK).produce(records=self.target.records + padding)

        def is_archived() -> bool:
            segments = self.system.home.glob(f"data/*/{ARCHIVED}-0/*.log")
            return min((int(each.stem) for each in segments), default=0) >= self.target.records

        self.system.wait_until(is_archived, f"{ARCHIVED} is only in the archive")


@contextmanager
def started(
    bench: Bench, system: KafkaProtocolSystem, *, teams: int, filled: Collection[str] = ()
) -> Iterator[Site]:
    """Start the brokers, and create ``teams`` quiet topics and the ``filled`` ones."""
    began_s, label = time.monotonic(), f"{bench.scenario}-{system.name}-{time.strftime('%H%M%S')}"
    if bench.choices.logs:
        system.log_directory = bench.choices.logs / label.replace(" ", "-")
        system.log_directory.mkdir(parents=True, exist_ok=True)
    with system:
        site = Site(bench, system, teams)
        with _as_benchmark_error():
            site.prepare(filled)
        say(f"  {system.name} set up in {time.monotonic() - began_s:.0f} s: pids {system.pids}")
        yield site


def kinds_for(bench: Bench, *, needs_ottla: bool) -> list[type[KafkaProtocolSystem]]:
    """Return the chosen systems that a tenant and a chosen probe can use."""
    needed = Ottla if needs_ottla or "kafka" not in bench.choices.probes else KafkaProtocolSystem
    return [kind for kind in bench.kinds if issubclass(kind, needed)]


@contextmanager
def _as_benchmark_error() -> Iterator[None]:
    try:
        yield
    except (OttlaError, confluent_kafka.KafkaException) as error:
        raise BenchmarkError(f"the cluster could not be prepared: {error}") from error
