"""Transactions count as a whole or not at all, whatever dies: brokers, and programs that send.

Money is moved between accounts in several partitions, as :mod:`compat.exactly_once.transfers`
describes; whatever a reader of committed records has seen must be right. And the words of a text
are counted by programs that read, count and write in transactions; the result must be that of
counting them here.
"""

import random
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from compat.exactly_once.transfers import Transfers, acknowledged
from ottla.client import LATEST, ConsumerRecord, NewTopic, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.testing import forked_brokers
from ottla.testing.cluster_processes import ClusterProcesses
from simulation.checks.guarantees import LAST_READER
from tests.integration.transactions.transactional_program import GROUP, PARTITIONS
from tests.support.polling import wait_until
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(300)]

DEADLINE_S = 60.0
ROUNDS = 3
FAULTS_PER_ROUND = 4
FAULTS_OF_COUNTERS = 10
ACCOUNT_PARTITIONS = [TopicPartition("accounts", number) for number in range(PARTITIONS)]


class Programs:
    """Runs transactional programs; one that ends before its time is started again."""

    def __init__(self, work: str, library: str, bootstrap: str, directory: Path) -> None:
        self._command = [
            sys.executable,
            "-m",
            "tests.integration.transactions.transactional_program",
            work,
        ]
        self._command += [library, bootstrap]
        self._directory = directory
        self._running: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, name: str) -> None:
        """Start the program with this transactional id, again if it has ended."""
        with (
            (self._directory / f"{name}.out").open("ab") as out,
            (self._directory / f"{name}.err").open("ab") as err,
        ):
            self._running[name] = subprocess.Popen(
                [*self._command, name], stdin=subprocess.PIPE, stdout=out, stderr=err, cwd=ROOT
            )

    def kill(self, name: str) -> None:
        """``kill -9``, and start it again."""
        self._running[name].kill()
        self._reap(name)
        self.start(name)

    def look_after(self) -> None:
        """Start those again that have ended."""
        for name, program in list(self._running.items()):
            if program.poll() is not None:
                self._reap(name)
                self.start(name)

    def finish(self) -> None:
        """Have all end by themselves, in good order."""
        names = list(self._running)
        for name in names:
            while True:
                program = self._running[name]
                assert program.stdin is not None
                program.stdin.close()
                if not program.wait(DEADLINE_S):
                    break
                self.start(name)  # what it left open is ended by the next with its id
        self._running.clear()

    def stop(self) -> None:
        """End all, however they are."""
        for name in list(self._running):
            self._running[name].kill()
            self._reap(name)

    def said(self) -> list[str]:
        """Return all lines that the programs printed."""
        return [
            line
            for path in sorted(self._directory.glob("*.out"))
            for line in path.read_text().splitlines(keepends=True)
        ]

    def errors(self) -> str:
        return "\n".join(path.read_text()[-2_000:] for path in self._directory.glob("*.err"))

    def _reap(self, name: str) -> None:
        program = self._running.pop(name)
        program.wait(DEADLINE_S)
        assert program.stdin is not None
        program.stdin.close()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[ClusterProcesses]:
    settings = {
        "group.initial.rebalance.delay.ms": "0",
        "offsets.topic.num.partitions": "4",
        "transaction.state.log.num.partitions": "4",
    }
    with ClusterProcesses(
        data_directory=tmp_path / "brokers", settings=settings, launcher=forked_brokers.launch
    ) as running:
        yield running


def programs_of(work: str, library: str, cluster: ClusterProcesses, directory: Path) -> Programs:
    directory.mkdir()
    bootstrap = cluster.bootstrap if library == "ottla" else cluster.kafka_bootstrap
    return Programs(work, library, bootstrap, directory)


def hurt(cluster: ClusterProcesses, programs: Programs, names: list[str], chance: random.Random):
    """Kill a broker or a program, and start it again."""
    time.sleep(chance.uniform(0.5, 2.0))
    if chance.random() < 0.5:
        programs.kill(chance.choice(names))
    else:
        broker = chance.choice(cluster.brokers)
        broker.kill()
        time.sleep(chance.uniform(0.0, 1.0))
        broker.start()
    programs.look_after()


@contextmanager
def consumer_of(bootstrap: str, partitions: list[TopicPartition]) -> Iterator[Consumer]:
    """Run a reader of committed records, at the beginning of everything."""
    with Consumer(bootstrap_servers=bootstrap, isolation_level="read_committed") as consumer:
        consumer.assign(partitions)
        consumer.seek_to_beginning()
        yield consumer


def read_on(
    consumer: Consumer, is_enough: Callable[[], bool] = lambda: True
) -> Iterator[ConsumerRecord]:
    """Yield what is committed at this moment, and what follows until that is enough."""
    deadline_s = time.monotonic() + DEADLINE_S
    ends = consumer.end_offsets(consumer.assignment())
    while any(consumer.position(each) < end for each, end in ends.items()) or not is_enough():
        assert time.monotonic() < deadline_s, (ends, consumer.positions())
        for taken in consumer.getmany(timeout_ms=100).values():
            yield from taken


def read_transfers(
    transfers: Transfers, reader: str, consumer: Consumer, expected: Collection[str] = ()
) -> None:
    """Read what is committed, and until all transfers that were seen or expected are whole."""
    for record in read_on(
        consumer,
        lambda: not transfers.awaited(reader, transfers.seen(reader).union(expected)),
    ):
        transfers.read(reader, record.partition, record.offset, record.value)


@pytest.mark.parametrize(
    ("library", "rounds"),
    [
        ("ottla", ROUNDS),
        ("confluent", ROUNDS),
        pytest.param("confluent", 1, marks=pytest.mark.smoke),
    ],
)
def test_money_is_neither_made_nor_lost(
    cluster: ClusterProcesses, tmp_path: Path, library: str, rounds: int
) -> None:
    chance = random.Random(7)
    with Admin(cluster.bootstrap) as admin:
        admin.create_topics([NewTopic("accounts", partitions=PARTITIONS)])
    tellers = programs_of("bank", library, cluster, tmp_path / "tellers")
    names = [f"teller-{number}" for number in range(3)]
    transfers = Transfers(PARTITIONS)

    def has_committed():
        tellers.look_after()
        return acknowledged(tellers.said())

    try:
        with consumer_of(cluster.bootstrap, ACCOUNT_PARTITIONS) as consumer:
            for _ in range(rounds):
                for name in names:
                    tellers.start(name)
                # On a slow machine, all faults could otherwise be over before the first transfer.
                wait_until(has_committed, tellers.errors, timeout_s=DEADLINE_S, interval_s=0.1)
                for _ in range(FAULTS_PER_ROUND):
                    hurt(cluster, tellers, names, chance)
                    read_transfers(transfers, "reader", consumer)
                    assert transfers.mistakes_so_far("reader", tellers.said()) == ""
                tellers.finish()
            committed = acknowledged(tellers.said())
            read_transfers(transfers, "reader", consumer, committed)
    finally:
        tellers.stop()
    with consumer_of(cluster.bootstrap, ACCOUNT_PARTITIONS) as consumer:
        read_transfers(transfers, LAST_READER, consumer, transfers.seen("reader"))

    assert transfers.mistakes(tellers.said()) == ""


@pytest.mark.parametrize("library", ["ottla", "confluent"])
def test_words_are_counted_once(cluster: ClusterProcesses, tmp_path: Path, library: str) -> None:
    chance = random.Random(7)
    vocabulary = [f"word-{number}" for number in range(3_000)]
    lines = [" ".join(chance.choices(vocabulary, k=chance.randrange(20))) for _ in range(2_000)]
    with Admin(cluster.bootstrap) as admin:
        admin.create_topics([NewTopic("lines", partitions=4), NewTopic("words", partitions=4)])
    counters = programs_of("words", library, cluster, tmp_path / "counters")
    names = ["counter-0", "counter-1"]
    try:
        for name in names:
            counters.start(name)
        with Producer(cluster.bootstrap) as producer:
            for begin in range(FAULTS_OF_COUNTERS):
                for line in lines[begin::FAULTS_OF_COUNTERS]:
                    producer.send("lines", line.encode())
                hurt(cluster, counters, names, chance)
        wait_until_read(cluster.bootstrap, counters)
        counters.finish()
    finally:
        counters.stop()

    counted: Counter[str] = Counter()
    words = [TopicPartition("words", number) for number in range(4)]
    with consumer_of(cluster.bootstrap, words) as consumer:
        for record in read_on(consumer):
            counted[record.key.decode()] += int(record.value)
    assert counted == Counter(word for line in lines for word in line.split())


def wait_until_read(bootstrap: str, programs: Programs) -> None:
    """Wait until the group has committed the end of every partition."""
    partitions = [TopicPartition("lines", number) for number in range(4)]
    deadline_s = time.monotonic() + 2 * DEADLINE_S
    with Admin(bootstrap) as admin:
        ends = {
            each: found.offset
            for each, found in admin.list_offsets(dict.fromkeys(partitions, LATEST)).items()
        }
        while True:
            committed = admin.group_offsets(GROUP, partitions)
            if all(
                end == 0 or (committed[each] and committed[each].offset >= end)
                for each, end in ends.items()
            ):
                return
            assert time.monotonic() < deadline_s, (committed, programs.errors())
            programs.look_after()
            time.sleep(0.2)
