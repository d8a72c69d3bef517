"""What do many connections and many partitions cost a broker, idle and under one client?"""

import socket
import struct
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.load.tool import BULK, BenchmarkError, Load
from benchmarks.processes import cpu_s, resident_mb
from benchmarks.report import Figure, percentile
from benchmarks.sizes import Sizes
from benchmarks.systems.bare_brokers import BareBrokers
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.system import HOST, PATIENCE_S
from ottla.common.runtime.posix import raise_open_files_limit
from ottla.common.wire.api_keys import ApiKey

FEW: Final = 50
IN_TURN: Final = 1_000
"""Records that the load tool sends to a partition before it goes to the next."""

_API_VERSIONS: Final = struct.pack(">ihhih", 10, ApiKey.API_VERSIONS, 0, 1, -1)
_cost: Final = partial(Figure, lower_is_better=True)


def measure(directory: Path, sizes: Sizes) -> list[Figure]:
    """Each has a new broker: memory that one has freed would hide what the other takes."""
    with Ottla(directory, 1) as broker:
        of_connection = _connections(broker, sizes.connections)
    with Ottla(directory, 1) as broker:
        of_partitions = _partitions(broker, sizes)
    with Ottla(directory, 3) as brokers:
        of_replicas = _replicas(brokers, sizes)
    return [of_connection, *of_partitions, _limit(directory, sizes), *of_replicas]


def _connections(broker: Ottla, count: int) -> Figure:
    raise_open_files_limit()
    with ExitStack() as connections:

        def connect() -> None:
            connection = socket.create_connection((HOST, broker.ports[0]), PATIENCE_S)
            connections.enter_context(connection).sendall(_API_VERSIONS)
            if not connection.recv(65_536):
                raise BenchmarkError("the broker takes no more connections; raise `ulimit -n`")

        connect()
        before_mb = resident_mb(*broker.pids)
        for _ in range(count):
            connect()
        each_kb = (resident_mb(*broker.pids) - before_mb) * 1e3 / count
    name = f"memory of an idle connection of Kafka's protocol, of {count:,}"
    return _cost(name=name, unit="KB", rounds=[each_kb], goal=30)


def _partitions(broker: Ottla, sizes: Sizes) -> list[Figure]:
    with ExitStack() as topics:
        few = topics.enter_context(broker.topic(FEW))
        few.produce(records=1)  # the tool first writes a record to every partition
        before_mb = resident_mb(*broker.pids)
        many = topics.enter_context(broker.topic(sizes.partitions))
        many.produce(records=1)
        time.sleep(sizes.seconds)
        before_s = cpu_s(broker.pids)
        time.sleep(2 * sizes.seconds)
        idle = 100 * (cpu_s(broker.pids) - before_s) / (2 * sizes.seconds)
        each_kb = (resident_mb(*broker.pids) - before_mb) * 1e3 / sizes.partitions
        rates, shares = _rates(few, many, sizes)
        # With few partitions the producer comes by again soon, and fills larger batches.
        _, alike = _rates(few.using({"batch.num.messages": str(IN_TURN)}), many, sizes)
        of_consumer = _consumer(few, many, sizes)
        broker.kill(0)  # quicker than deleting them
    name = f"memory of an idle partition with a record, of {sizes.partitions:,}"
    return [
        _cost(name=name, unit="KB", rounds=[each_kb], goal=15),
        _cost(name="... idle CPU of their broker", unit="% of a core", rounds=[idle], goal=1),
        Figure(
            name=f"one producer, {FEW} partitions in turn, 1,000 records of 100 bytes to each",
            unit="records/s",
            rounds=rates,
        ),
        Figure(
            name=f"... {sizes.partitions:,} partitions",
            unit="% of that",
            rounds=shares,
            goal=80,
        ),
        Figure(name="... if batches are as large", unit="% of that", rounds=alike, goal=80),
        *of_consumer,
    ]


def _consumer(few: Load, many: Load, sizes: Sizes) -> list[Figure]:
    """Each of its requests names all partitions, whether they have something new or not."""

    def rate(load: Load) -> float:
        return load.using(BULK).consume(records=IN_TURN * sizes.partitions).records_per_s

    def median_ms(load: Load) -> float:
        return percentile(load.latencies_ms("end-to-end", seconds=sizes.seconds, rate=200), 50)

    rounds = range(sizes.rounds)
    return [
        Figure(
            name=f"one consumer, {sizes.partitions:,} partitions",
            unit=f"% of its speed with {FEW}",
            rounds=[100 * rate(many) / rate(few) for _ in rounds],
            goal=80,
        ),
        _cost(
            name="... end to end at 200 records/s, median",
            unit="ms",
            rounds=[median_ms(many) for _ in rounds],
        ),
    ]


def _replicas(brokers: Ottla, sizes: Sizes) -> list[Figure]:
    """Each of three brokers leads a third of the partitions, and follows the others."""
    with ExitStack() as topics:
        topics.enter_context(brokers.topic(FEW)).produce(records=1)
        before_mb = sum(map(resident_mb, brokers.pids))
        topics.enter_context(brokers.topic(sizes.partitions)).produce(records=1)
        time.sleep(2 * sizes.seconds)
        before_s = [cpu_s([pid]) for pid in brokers.pids]
        time.sleep(4 * sizes.seconds)
        idle = [
            100 * (cpu_s([pid]) - earlier_s) / (4 * sizes.seconds)
            for pid, earlier_s in zip(brokers.pids, before_s, strict=True)
        ]
        each_kb = (sum(map(resident_mb, brokers.pids)) - before_mb) * 1e3 / (3 * sizes.partitions)
        for number in range(3):
            brokers.kill(number)
    name = f"three brokers, {sizes.partitions:,} partitions on each: memory of an idle replica"
    return [
        _cost(name=name, unit="KB", rounds=[each_kb], goal=15),
        _cost(name="... idle CPU of a broker", unit="% of a core", rounds=idle, goal=1),
    ]


def _limit(directory: Path, sizes: Sizes) -> Figure:
    """The client, too, does more for many partitions, and each batch has a sync of its own."""
    with (
        BareBrokers(directory, 1) as one,
        BareBrokers(directory, 1) as other,
        one.topic(FEW) as few,
        other.topic(sizes.partitions) as many,
    ):
        _, shares = _rates(few, many, sizes)
    name = f"one producer, {sizes.partitions:,} partitions, at the machine's limit"
    return Figure(name=name, unit="% of its own with few", rounds=shares)


def _rates(few: Load, many: Load, sizes: Sizes) -> tuple[list[float], list[float]]:
    """Return records/s with few partitions, and the percentage of that with many; in turns."""
    pairs = [(_rate(few, sizes), _rate(many, sizes)) for _ in range(sizes.rounds)]
    return [pair[0] for pair in pairs], [100 * pair[1] / pair[0] for pair in pairs]


def _rate(load: Load, sizes: Sizes) -> float:
    """As many records as it takes to come by each of the many partitions."""
    return load.using(BULK).produce(records=IN_TURN * sizes.partitions).records_per_s
