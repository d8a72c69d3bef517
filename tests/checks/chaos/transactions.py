"""Transactions on a compacted topic, written and read while the cluster is being hurt.

Each transaction sets or deletes keys in the state partitions, and writes a receipt to each of the
other partitions. Receipts have partitions of their own because they keep their commit markers from
being removed. A producer draws its keys from a window that moves on, so the final state shows the
results of every round, not only of the last seconds. Each transaction also sets a key that a later
one deletes permanently, so no later write hides that a replica has missed the tombstone.

The clients block, so each runs in a thread. A producer that fails is replaced by one with the same
transactional id, as when an application restarts.
"""

import asyncio
import random
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import closing, suppress
from typing import Final, Self

from ottla.client import Admin, ConfigChange, ConfigResource, NewTopic
from tests.checks.chaos.cluster import ASK_AGAIN_S, HEALED_TIMEOUT_S, FaultyCluster, wait_healed
from tests.checks.chaos.replicas import read_replica
from tests.checks.chaos.transaction_clients import (
    CLIENT_ERRORS,
    PARTITIONS,
    TOPIC,
    KafkaProducer,
    KafkaReader,
    OttlaProducer,
    OttlaReader,
    error_name,
    may_retry,
    must_abort,
)
from tests.checks.chaos.transaction_history import (
    CLOSING,
    Outcome,
    Replica,
    Seen,
    Transaction,
    TransactionHistory,
    Verdict,
    Write,
    check,
)

BROKER_SETTINGS: Final = {
    "log.cleaner.backoff.ms": "1000",
    "transaction.state.log.num.partitions": "6",
}
TOPIC_SETTINGS: Final = {
    "cleanup.policy": "compact",
    "min.insync.replicas": "2",
    "segment.ms": "2000",  # segment.bytes cannot be below 1 MiB
    "max.compaction.lag.ms": "4000",
    "min.cleanable.dirty.ratio": "0.01",
    "delete.retention.ms": "1000",
    "file.delete.delay.ms": "1000",
}

STATE_PARTITIONS: Final = 2
KEY_WINDOW: Final = 3
"""Keys in use per producer and partition."""
TRANSACTIONS_PER_KEY: Final = 4
"""The window moves by one key after this many transactions."""
ABORT_SHARE: Final = 0.3
TOMBSTONE_SHARE: Final = 0.3
OPEN_MAX_S: Final = 0.4
"""A transaction stays open for up to this long after its records are written."""

RUN_MIN_S: Final = 30.0
"""So that compaction has time to remove markers even in a run of one round."""

_Producer = OttlaProducer | KafkaProducer


def draw_writes(producer: str, number: int, draw: random.Random) -> list[Write]:
    """Return the records of a producer's transaction."""
    value = f"{producer}/{number}"
    writes = []
    for partition in range(STATE_PARTITIONS):
        index = number // TRANSACTIONS_PER_KEY + draw.randrange(KEY_WINDOW)
        deletes = draw.random() < TOMBSTONE_SHARE
        writes.append(
            Write(partition, f"{producer}:{partition}:{index}", None if deletes else value)
        )
    partition = number % STATE_PARTITIONS
    writes.append(Write(partition, f"{producer}:once:{number}", value))
    writes.append(Write(partition, f"{producer}:once:{number - 2 * STATE_PARTITIONS}", None))
    return writes + _receipts(value, range(STATE_PARTITIONS, PARTITIONS))


def _receipts(name: str, partitions: range) -> list[Write]:
    return [Write(partition, f"receipt:{partition}:{name}", name) for partition in partitions]


class Writer:
    """The transactions of one transactional id, over as many producers as it takes."""

    def __init__(self, name: str, connect: Callable[[str], _Producer]) -> None:
        self.name = name
        self.transactions: list[Transaction] = []
        self.commits = 0
        self.errors: Counter[str] = Counter()
        """The errors for which a producer was replaced."""
        self._connect = connect
        self._producer: _Producer | None = None

    def transact(self, writes: list[Write], *, commit: bool, open_s: float = 0.0) -> None:
        """Run one transaction and record its outcome, unless no producer can be started."""
        try:
            if self._producer is None:
                self._producer = self._connect(self.name)
                self._producer.start()
            self._transact(self._producer, writes, commit=commit, open_s=open_s)
        except CLIENT_ERRORS as error:
            self.errors[error_name(error)] += 1
            self.close()
            time.sleep(ASK_AGAIN_S)

    def close(self) -> None:
        """Stop the current producer."""
        producer, self._producer = self._producer, None
        if producer is not None:
            with suppress(*CLIENT_ERRORS):
                producer.close()

    def _transact(
        self, producer: _Producer, writes: list[Write], *, commit: bool, open_s: float
    ) -> None:
        transaction = Transaction(self.name, len(self.transactions), writes, Outcome.ABORTED)
        self.transactions.append(transaction)
        try:
            producer.write(transaction.name, writes)
        except CLIENT_ERRORS:
            commit = False
        time.sleep(open_s)
        if commit:
            self.transactions[-1] = transaction._replace(outcome=Outcome.IN_DOUBT)
            try:
                _retrying(producer.commit)
            except CLIENT_ERRORS as error:
                if not must_abort(error):
                    raise
                self.transactions[-1] = transaction
            else:
                self.transactions[-1] = transaction._replace(outcome=Outcome.COMMITTED)
                self.commits += 1
                return
        _retrying(producer.abort)


def _retrying(end: Callable[[], None]) -> None:
    """Request the end of a transaction at most twice; after that a commit is in doubt."""
    try:
        end()
    except CLIENT_ERRORS as error:
        if not may_retry(error):
            raise
        end()


class TransactionWorkload:
    """Two producers and one reader of each client; an asynchronous context manager."""

    def __init__(self, cluster: FaultyCluster, *, seed: int) -> None:
        self._cluster = cluster
        self._seed = seed
        self._created_s = time.monotonic()
        self._writers = [
            *(Writer(f"ottla-{n}", self._ottla_producer) for n in range(2)),
            *(Writer(f"librdkafka-{n}", self._kafka_producer) for n in range(2)),
        ]
        self._records: dict[str, list[Seen]] = {"ottla reader": [], "librdkafka reader": []}
        self._stop_writing = threading.Event()
        self._stop_reading = threading.Event()
        self._threads = ThreadPoolExecutor(len(self._writers) + len(self._records))
        self._writing: list[Future[None]] = []
        self._reading: list[Future[None]] = []

    @property
    def producer_errors(self) -> Counter[str]:
        """The errors for which producers were replaced."""
        return sum((writer.errors for writer in self._writers), Counter())

    async def __aenter__(self) -> Self:
        cluster, submit = self._cluster, self._threads.submit
        async with Admin(bootstrap_servers=cluster.bootstrap) as admin:
            await admin.create_topics(
                [NewTopic(TOPIC, PARTITIONS, len(cluster.broker_ids), TOPIC_SETTINGS)]
            )
        self._writing = [submit(self._write, writer) for writer in self._writers]
        self._reading = [
            submit(self._read, "ottla reader", OttlaReader, cluster.bootstrap),
            submit(self._read, "librdkafka reader", KafkaReader, cluster.kafka_bootstrap),
        ]
        return self

    async def __aexit__(self, *_: object) -> None:
        self._stop_writing.set()
        self._stop_reading.set()
        await asyncio.to_thread(self._threads.shutdown)

    async def wait_committing(self) -> None:
        """Wait until each producer commits again.

        Raises :exc:`TimeoutError` if one does not, and whatever has ended a client's thread.
        """
        goals = {writer: writer.commits + 1 for writer in self._writers}
        deadline_s = time.monotonic() + HEALED_TIMEOUT_S
        while late := [writer for writer, goal in goals.items() if writer.commits < goal]:
            for thread in (*self._writing, *self._reading):
                if thread.done():
                    thread.result()
            if time.monotonic() > deadline_s:
                errors = {writer.name: dict(writer.errors) for writer in late}
                raise TimeoutError(
                    f"no commit for {HEALED_TIMEOUT_S:.0f} s in a healed cluster; errors: {errors}"
                )
            await asyncio.sleep(ASK_AGAIN_S)

    async def finish(self) -> Verdict:
        """Stop writing, let the readers reach the end, read every replica, and check it all."""
        await asyncio.sleep(max(0.0, self._created_s + RUN_MIN_S - time.monotonic()))
        await self.wait_committing()
        self._stop_writing.set()
        await asyncio.gather(*map(asyncio.wrap_future, self._writing))
        last = Writer(CLOSING, self._ottla_producer)
        await asyncio.to_thread(_write_closing, last)
        await asyncio.to_thread(wait, self._reading, HEALED_TIMEOUT_S)
        self._stop_reading.set()
        await asyncio.gather(*map(asyncio.wrap_future, self._reading))
        transactions = [each for writer in (*self._writers, last) for each in writer.transactions]
        return check(TransactionHistory(transactions, self._records, await self._read_replicas()))

    async def _read_replicas(self) -> dict[str, Replica]:
        cluster = self._cluster
        await wait_healed(cluster.bootstrap, TOPIC)
        async with Admin(bootstrap_servers=cluster.bootstrap) as admin:
            # Otherwise a slow read could get a value and then miss its tombstone.
            keep = ConfigChange("delete.retention.ms", "86400000")
            await admin.alter_configs({ConfigResource.topic(TOPIC): [keep]})
            addresses = zip(cluster.broker_ids, cluster.bootstrap.split(","), strict=True)
            return {
                f"broker {broker_id}": await read_replica(admin, broker_id, address)
                for broker_id, address in addresses
            }

    def _ottla_producer(self, name: str) -> _Producer:
        return OttlaProducer(self._cluster.bootstrap, name)

    def _kafka_producer(self, name: str) -> _Producer:
        return KafkaProducer(self._cluster.kafka_bootstrap, name)

    def _write(self, writer: Writer) -> None:
        draw = random.Random(f"{self._seed} {writer.name}")
        with closing(writer):
            while not self._stop_writing.is_set():
                number = len(writer.transactions)
                writer.transact(
                    draw_writes(writer.name, number, draw),
                    commit=number > 0 and draw.random() >= ABORT_SHARE,  # at least one abort
                    open_s=draw.uniform(0, OPEN_MAX_S),
                )

    def _read(self, name: str, kind: type[OttlaReader | KafkaReader], bootstrap: str) -> None:
        """Read until the closing transaction has arrived in every partition."""
        unfinished = set(range(PARTITIONS))
        with closing(kind(bootstrap)) as reader:
            while unfinished and not self._stop_reading.is_set():
                for record in reader.poll():
                    self._records[name].append(record)
                    if record.transaction.startswith(CLOSING):
                        unfinished.discard(record.write.partition)


def _write_closing(writer: Writer) -> None:
    with closing(writer):
        writer.transact(_receipts(CLOSING, range(PARTITIONS)), commit=True)
    if not writer.commits:
        raise TimeoutError(f"the closing transaction failed: {dict(writer.errors)}")
