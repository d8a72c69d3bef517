"""A cluster on hosts of its own, and the probes that observe it."""

import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from typing import Final

import confluent_kafka

from benchmarks import processes
from benchmarks.hosts.faults import HEALTHY
from benchmarks.hosts.network import ETHERNET_MTU, Hosts, connected
from benchmarks.load.tenants import probes
from benchmarks.load.tenants.process import Tenant, Work, running
from benchmarks.load.tenants.target import Target
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import ordinary
from benchmarks.peers.bench import Bench, doubts_about
from benchmarks.report import percentile
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.system import PATIENCE_S, with_variants
from ottla.cluster.quorum.degradation.demoter import DEMOTED

_UNFINISHED_WAIT_S: Final = 30.0
_WARM_UP: Final = {"clients": 16, "seconds": 4}
_END_OF_PARTITION: Final = confluent_kafka.KafkaError._PARTITION_EOF  # noqa: SLF001 -- public


class Site:
    """Running brokers and their hosts."""

    def __init__(self, hosts: Hosts, system: KafkaProtocolSystem) -> None:
        self.hosts = hosts
        self.system = system

    def variants(self) -> list[Site]:
        """Return this site, followed by those with other topic settings."""
        return [self, *(Site(self.hosts, each) for each in self.system.variants())]

    def demotions(self) -> int:
        """Return how often a broker was demoted since the start."""
        return self.system.count_in_logs(DEMOTED.name)

    def target(self, topic: str, count: int = 1) -> Target:
        """Return what a tenant of a topic needs."""
        load, grpc = self.system.load_for(topic, 1), self.system.addresses(self.system.peer_ports)
        login = dict(load.settings)
        return Target(kafka=load.addresses, grpc=grpc, login=login, topic=topic, count=count)

    def tenant(self, work: Work, topic: str, count: int) -> AbstractContextManager[Tenant]:
        """Run a tenant on the clients' host."""
        return running(self.system.python, work, self.target(topic, count), self.system.home)

    def requests_in_log(self, topic: str, partitions: int) -> Counter[float]:
        """Return how often each request of a probe is in its topic."""
        settings = {"group.id": "check", "enable.auto.commit": False, "enable.partition.eof": True}
        consumer = confluent_kafka.Consumer(self.target(topic).librdkafka() | settings)
        found: Counter[float] = Counter()
        unread, deadline_s = set(range(partitions)), time.monotonic() + PATIENCE_S
        try:
            start = confluent_kafka.OFFSET_BEGINNING
            consumer.assign([confluent_kafka.TopicPartition(topic, each, start) for each in unread])
            while unread:
                if time.monotonic() > deadline_s:
                    raise BenchmarkError(f"partitions {unread} of {topic} could not be read")
                for message in consumer.consume(1_000, 0.05):
                    if not (error := message.error()):
                        found.update(probes.requests_in(message.value()))
                    elif error.code() == _END_OF_PARTITION:
                        unread.discard(message.partition())
        finally:
            consumer.close()
        return found


def healthy(
    bench: Bench, kind: type[KafkaProtocolSystem], label: str, *, mtu: int = ETHERNET_MTU
) -> AbstractContextManager[Site]:
    """Give the chosen number of brokers on healthy hosts.

    Ottla's are new, because a broker that was demoted before returns later. A JVM takes minutes to
    warm up, so Apache Kafka's brokers stay for the next caller.
    """
    start = partial(_started, bench, kind, label, mtu)
    if issubclass(kind, Ottla):
        return start()
    site = bench.keep(mtu, kind, start)
    site.hosts.set_all(**HEALTHY)
    return nullcontext(site)


@contextmanager
def _started(bench: Bench, kind: type[KafkaProtocolSystem], label: str, mtu: int) -> Iterator[Site]:
    choices = bench.choices
    with connected(bench.directory, choices.brokers, mtu=mtu) as hosts:
        hosts.set_all(**HEALTHY)
        security = "SASL_SSL" if choices.has_tls else None
        system = kind(bench.directory, choices.brokers, security=security)
        system.settings |= {"default.replication.factor": 3, "min.insync.replicas": 2}
        hosts.place(system)
        if choices.logs:
            name = f"{label}-{kind.name}-{time.strftime('%H%M%S')}"
            system.log_directory = choices.logs / name.replace(" ", "-")
            system.log_directory.mkdir(parents=True, exist_ok=True)
        with system:
            if security:
                system.allow_everything()
            if bench.warm_up_max_s and not isinstance(system, Ottla):
                hosts.set_all()  # a JVM compiles by the count of calls, which delays would lower
                _warm_up(bench, system)
            yield Site(hosts, system)


def _warm_up(bench: Bench, system: KafkaProtocolSystem) -> None:
    run = ordinary.franz_go(bench, _WARM_UP)
    for each in with_variants([system]):
        with each.topic(ordinary.PARTITIONS) as load:
            bench.warm_up(each, partial(ordinary.rate_of, run, each, load))


def kinds_of(bench: Bench) -> list[type[KafkaProtocolSystem]]:
    """Return the chosen systems that can run on hosts."""
    return [kind for kind in bench.kinds if issubclass(kind, KafkaProtocolSystem)]


def wait_until_working(probe: Tenant) -> None:
    """Wait until a probe has finished a request."""
    probe.wait_until(lambda: bool(Requests(probe).finished()), "finish a request")


def wait_for_requests(tenants: Sequence[Tenant], *, due_before_s: float) -> None:
    """Wait until earlier requests have finished, but not long, because a failed one never does."""
    deadline_s = time.monotonic() + _UNFINISHED_WAIT_S
    for probe in tenants:
        while time.monotonic() < deadline_s and Requests(probe).unfinished(0, due_before_s):
            time.sleep(0.2)


class StrangersMeter:
    """Counts the processor time of a JVM's compilers, and of all but brokers, probes and router."""

    def __init__(self, site: Site) -> None:
        self._system = site.system
        self._compiling_s = processes.compiling_s(site.system.pids)
        self._began_s, self._strangers_s = time.monotonic(), processes.strangers_s()

    def doubts(self) -> list[str]:
        """Return why what was measured since the creation cannot be trusted."""
        return doubts_about(
            time.monotonic() - self._began_s,
            others_s=processes.strangers_s() - self._strangers_s,
            compiling_s=processes.compiling_s(self._system.pids) - self._compiling_s,
        )


class Requests:
    """What a probe has printed so far. Those that are due before its first success do not count."""

    def __init__(self, probe: Tenant) -> None:
        probe.check_alive()
        self._name = probe.name
        self._done_s: dict[float, float | None] = {}
        for due_s, *done_s in (map(float, line.split()) for line in probe.output()):
            # A record that is delivered again has finished at its first delivery.
            self._done_s[due_s] = self._done_s.get(due_s) or next(iter(done_s), None)
        self._first_s = min(filter(None, self._done_s.values()), default=0.0)
        self._now_s = time.monotonic()

    def finished(self) -> list[float]:
        """Return the due times of those that have finished."""
        return [due_s for due_s, done_s in self._done_s.items() if done_s]

    def unfinished(self, from_s: float, to_s: float) -> int:
        """Return how many that were due in a period have failed, or still wait."""
        return sum(not self._done_s[due_s] for due_s in self._due(from_s, to_s))

    def latency_ms(self, percent: float, from_s: float, to_s: float) -> float:
        """Return a percentile of those due in a period."""
        waits_ms = sorted(self.latencies_ms(from_s, to_s).values())
        if not waits_ms:
            raise BenchmarkError(f"{self._name} made no request in {to_s - from_s:.1f} s")
        return percentile(waits_ms, percent)

    def latencies_ms(self, from_s: float, to_s: float) -> dict[float, float]:
        """Return those of a period by their due times. Unfinished ones count until now."""
        dues_s = sorted(self._due(from_s, to_s))
        return {due_s: ((self._done_s[due_s] or self._now_s) - due_s) * 1e3 for due_s in dues_s}

    def _due(self, from_s: float, to_s: float) -> list[float]:
        return [due_s for due_s in self._done_s if max(from_s, self._first_s) <= due_s < to_s]
