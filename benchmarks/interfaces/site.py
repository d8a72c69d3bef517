"""The clusters of a run, and the loads that all workloads share."""

import math
import operator
import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import cycle, islice
from pathlib import Path
from typing import Any, Final

import confluent_kafka

from benchmarks import processes
from benchmarks.interfaces.inputs import PARTITIONS, Record, Tally, load
from benchmarks.load import logins, programs
from benchmarks.load.programs import Figures
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import warmth
from benchmarks.peers.bench import WORK_WARM_UP_PART, say
from benchmarks.systems.apache_kafka import ApacheKafka
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.system import PATIENCE_S, System

LEAD_IN_S: Final = 0.3

_GO_LOGIN: Final = {"ssl.ca.location": "ca", "sasl.username": "user", "sasl.password": "password"}
_KAFKA_CLIENTS: Final = ("kafka", "aiokafka", "confluent")


@dataclass(frozen=True, slots=True, kw_only=True)
class Run:
    """What all measurements of a run have in common."""

    directory: Path
    input_file: Path
    scale: float
    """Multiplies the duration of rounds."""
    warm_up_s: float

    def records(self, count: int, value_bytes_max: float = math.inf) -> Iterator[Record]:
        """Return so many of the inputs, if necessary the same ones again."""
        fitting = (each for each in load(self.input_file) if len(each.value) <= value_bytes_max)
        return islice(cycle(fitting), count)


@dataclass(frozen=True, slots=True)
class Site:
    """Three running brokers."""

    run: Run
    system: System

    @property
    def login(self) -> logins.Login:
        """The settings of librdkafka that log in; empty unless the cluster is secured."""
        return self.system.load_for("", 1).settings

    def addresses(self, via: str) -> str:
        """Return the addresses of an interface."""
        system = self.system
        if via in _KAFKA_CLIENTS or not isinstance(system, Ottla):
            return system.load_for("", 1).addresses
        return system.addresses(system.http_ports if via == "http" else system.peer_ports)

    def librdkafka(self) -> dict[str, Any]:
        """Return the settings that connect confluent-kafka."""
        return {"bootstrap.servers": self.addresses("kafka"), **self.login}

    def brokers_s(self) -> float:
        """Return the brokers' CPU time."""
        return processes.cpu_s(self.system.pids)

    def with_compiling(self, one_round: Callable[[], Figures]) -> Figures:
        """Run a round, and add the share of the CPU time that JIT compilers took meanwhile."""

        def clocks_s() -> tuple[float, float]:
            loads_s = os.times().children_user + os.times().children_system
            return processes.compiling_s(self.system.pids), self.brokers_s() + loads_s

        before_s, figures = clocks_s(), one_round()
        compiling_s, all_s = map(operator.sub, clocks_s(), before_s, strict=False)
        return figures | {"compiling": compiling_s / all_s}

    def warm_up_for(self, one_round: Callable[[], Figures]) -> None:
        """Repeat a round until a JVM has compiled what this work needs, or time is over."""
        if not isinstance(self.system, ApacheKafka):
            return
        end_s, shares = time.monotonic() + WORK_WARM_UP_PART * self.run.warm_up_s, []
        with processes.compilers_first(self.system.pids):
            while time.monotonic() < end_s and not warmth.is_warm([], shares):
                shares.append(self.with_compiling(one_round)["compiling"])

    @contextmanager
    def topic(self, partitions: int = PARTITIONS) -> Iterator[str]:
        """Provide a new topic."""
        with self.system.topic(partitions) as created:
            yield created.topic

    def go_load(self, topic: str, action: str, via: str = "kafka", **flags: object) -> Figures:
        """Run the Go load on a topic of :data:`PARTITIONS` partitions."""
        flags |= {_GO_LOGIN[key]: value for key, value in self.login.items() if key in _GO_LOGIN}
        flags |= {"brokers": self.addresses("kafka"), "topic": topic, "partitions": PARTITIONS}
        flags |= {"action": action, "via": via, "addresses": self.addresses(via)}
        flags |= {"input": self.run.input_file, "lead-in": LEAD_IN_S}
        program = programs.build_applications(self.run.directory)
        return programs.run_windowed([str(program), *programs.flags(flags)], self.brokers_s)

    def python_load(self, module: str, topic: str, via: str, **flags: object) -> Figures:
        """Run a load with this version's ``ottla.client``, and merge the lines that it prints."""
        flags = {"brokers": self.addresses(via), "topic": topic, **flags}
        flags |= logins.as_flag(self.login)
        command = [*self.system.python, "-m", module, *programs.flags(flags)]
        lines = programs.run_windowed_rounds(command, self.brokers_s)
        return {name: value for line in lines for name, value in line.items()}

    @contextmanager
    def backlog(self, records: Iterable[Record], batch: int = 100) -> Iterator[str]:
        """Provide a topic with records that came through Kafka's protocol, in such batches."""
        settings = {"batch.num.messages": batch, "linger.ms": 1_000}
        with self.topic() as topic:
            producer = confluent_kafka.Producer(
                self.librdkafka() | settings | {"queue.buffering.max.messages": 0}
            )
            producer.list_topics(topic)
            for key, value, headers in records:
                producer.produce(topic, value, key, headers=list(headers))
            producer.flush(PATIENCE_S)
            del producer  # its threads would disturb the rounds
            yield topic

    def check_stored(self, topic: str, written: Tally) -> None:
        """Read a topic through Kafka's protocol, and raise unless it has just what was written."""
        check_equal(written, Tally.reported(self.go_load(topic, "read")))


class Sites:
    """Starts each cluster at its first use."""

    def __init__(
        self, run: Run, kinds: Mapping[str, type[System]], stack: ExitStack, *, is_secured: bool
    ) -> None:
        self._run = run
        self._kinds = kinds
        self._stack = stack
        self._is_secured = is_secured
        self._started: dict[str, Site] = {}

    def __getitem__(self, name: str) -> Site:
        if name not in self._started:
            self._started[name] = self._start(self._kinds[name])
        return self._started[name]

    def _start(self, kind: type[System]) -> Site:
        if self._is_secured and issubclass(kind, KafkaProtocolSystem):
            system = self._stack.enter_context(kind(self._run.directory, 3, security="SASL_SSL"))
            system.allow_groups()
        else:
            system = self._stack.enter_context(kind(self._run.directory, 3))
        site = Site(self._run, system)
        if isinstance(system, ApacheKafka):
            _warm_up(site)
        return site


def check_equal(written: object, read: object) -> None:
    """Raise :exc:`BenchmarkError` unless what was read is what was written."""
    if read != written:
        raise BenchmarkError(f"the input has {written}, but {read} was read back")


def _warm_up(site: Site) -> None:
    """Write and read in bulk, then write single records until the JVMs are warm or time is over."""
    pids, end_s = site.system.pids, time.monotonic() + site.run.warm_up_s
    rates, shares = [], []
    with site.topic() as topic, processes.compilers_first(pids):
        site.go_load(topic, "write", clients=4, batch=1_000, seconds=2)
        site.go_load(topic, "read")
        while time.monotonic() < end_s and not warmth.is_warm(rates, shares):
            figures = site.with_compiling(
                partial(site.go_load, topic, "write", clients=64, seconds=3)
            )
            rates.append(figures["records/s"])
            shares.append(figures["compiling"])
            say(f"  warming up Kafka: {rates[-1]:,.0f} records/s, {shares[-1]:.0%} compiling")
