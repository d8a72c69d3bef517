"""Whatever producers and coordinators do, a transaction has one outcome in all its partitions.

Producers of both versions begin, write, end, repeat what they asked, die, or go on although another
has taken over. Coordinators fail over, time passes, and markers arrive late or twice.
"""

import random
from collections import defaultdict
from dataclasses import dataclass, field

import pytest

from ottla.common.config.brokers.transaction_settings import TransactionSettings
from ottla.coordinator.transactions.requests import PreparedTransaction
from ottla.model.errors import (
    ConcurrentTransactionsError,
    InvalidProducerIdMappingError,
    ProducerFencedError,
)
from ottla.model.ids import ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity
from tests.coordinator.transactions.coordinator import MINUTE_MS, Coordinator
from tests.support.seeds import seeds

STEPS = 300
IDS = ("payments", "orders")
PARTITIONS = tuple(TopicPartition("web", number) for number in range(4))

Transaction = tuple[int, int]
"""The number of a process, and of its transaction."""


@dataclass
class Partition:
    """What a leader does with transactional batches and markers."""

    epochs: dict[ProducerId, int] = field(default_factory=dict)
    open: dict[ProducerId, Transaction] = field(default_factory=dict)
    outcomes: dict[Transaction, bool] = field(default_factory=dict)

    def write(self, producer: ProducerIdentity, transaction: Transaction) -> None:
        assert producer.epoch >= self.epochs.get(producer.producer_id, 0), "verified and fenced"
        self.epochs[producer.producer_id] = producer.epoch
        assert self.open.get(producer.producer_id, transaction) == transaction, "two at once"
        self.open[producer.producer_id] = transaction

    def mark(self, marker: PreparedTransaction) -> None:
        producer_id, epoch = marker.producer
        present = self.epochs.get(producer_id, -1)
        if epoch < present or (marker.epoch_is_raised and epoch == present):
            return
        self.epochs[producer_id] = epoch
        ended = self.open.pop(producer_id, None)
        if ended is not None:
            assert ended not in self.outcomes, "a second outcome"
            self.outcomes[ended] = marker.commit


@dataclass
class Process:
    """A producer; it may live longer than it should."""

    number: int
    transactional_id: str
    raise_epoch: bool
    identity: ProducerIdentity | None = None
    transaction: int = 0
    written: set[TopicPartition] = field(default_factory=set)
    ending: bool | None = None
    """The outcome it asked for, until it knows that it was taken."""
    is_fenced: bool = False


class Walk:
    """One history."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.coordinator = Coordinator(TransactionSettings(id_expiration_ms=10**12))
        self.partitions = {one: Partition() for one in PARTITIONS}
        self.processes: list[Process] = []
        self.promised: dict[Transaction, bool] = {}
        self.written: dict[Transaction, set[TopicPartition]] = defaultdict(set)
        self.unmarked: dict[tuple[str, ProducerIdentity], set[TopicPartition]] = {}
        self.old_markers: list[PreparedTransaction] = []

    def step(self) -> None:
        actions = (
            (self.begin_process, 1),
            (self.use_process, 12),
            (self.write_markers, 6),
            (self.repeat_marker, 2),
            (self.fail_over, 1),
            (lambda: self.coordinator.wait(self.random.choice((1, MINUTE_MS // 4))), 1),
        )
        choices, weights = zip(*actions, strict=True)
        self.random.choices(choices, weights)[0]()

    def fail_over(self) -> None:
        self.coordinator.fail_over()
        self.unmarked.clear()

    def begin_process(self) -> None:
        new = Process(
            len(self.processes), self.random.choice(IDS), raise_epoch=self.random.random() < 0.5
        )
        self.processes.append(new)

    def use_process(self) -> None:
        if not self.processes:
            return
        process = self.random.choice(self.processes[-3:])
        try:
            if process.identity is None:
                process.identity = self.coordinator.init(process.transactional_id)
                assert not process.is_fenced
            elif process.ending is not None or (process.written and self.random.random() < 0.3):
                self.end(process)
            else:
                self.write(process)
            assert not process.is_fenced, "who was fenced once stays so"
        except ConcurrentTransactionsError:
            pass
        except ProducerFencedError, InvalidProducerIdMappingError:
            process.is_fenced = True

    def write(self, process: Process) -> None:
        assert process.identity is not None
        partition = self.random.choice(PARTITIONS)
        self.coordinator.add(process.identity, partition, transactional_id=process.transactional_id)
        transaction = process.number, process.transaction
        self.partitions[partition].write(process.identity, transaction)
        process.written.add(partition)
        self.written[transaction].add(partition)

    def end(self, process: Process) -> None:
        assert process.identity is not None
        if process.ending is None:
            process.ending = self.random.random() < 0.7
        following = self.coordinator.end(
            process.identity,
            commit=process.ending,
            raise_epoch=process.raise_epoch,
            transactional_id=process.transactional_id,
        )
        if self.random.random() < 0.3:
            return  # the answer is lost, and the process asks again
        self.promised[process.number, process.transaction] = process.ending
        process.identity, process.ending = following, None
        process.transaction += 1
        process.written.clear()

    def write_markers(self) -> None:
        prepared = self.coordinator.prepared()
        for marker in prepared.transactions if prepared else ():
            missing = self.unmarked.setdefault(
                (marker.transactional_id, marker.producer), set(marker.partitions)
            )
            for partition in sorted(missing):
                if self.random.random() < 0.6:
                    self.partitions[partition].mark(marker)
                    missing.discard(partition)
            if not missing:
                self.coordinator.complete(marker)
                del self.unmarked[marker.transactional_id, marker.producer]
            if marker.epoch_is_raised:
                self.old_markers.append(marker)

    def repeat_marker(self) -> None:
        if self.old_markers:
            marker = self.random.choice(self.old_markers)
            for partition in marker.partitions:
                self.partitions[partition].mark(marker)

    def finish(self) -> None:
        """Let time end what is open, and all markers arrive."""
        self.coordinator.wait(2 * MINUTE_MS)
        while self.coordinator.prepared() is not None:
            self.write_markers()

    def check(self) -> None:
        assert not any(partition.open for partition in self.partitions.values())
        for transaction, written in self.written.items():
            outcomes = {self.partitions[one].outcomes[transaction] for one in written}
            assert len(outcomes) == 1, transaction
            assert outcomes == {self.promised.get(transaction, *outcomes)}, transaction


@pytest.mark.parametrize("seed", seeds(60, quick=30))
def test_every_transaction_has_one_outcome_and_the_fenced_stay_fenced(seed: int) -> None:
    walk = Walk(seed)
    for _ in range(STEPS):
        walk.step()
    walk.finish()

    walk.check()
    assert walk.promised, "nothing happened"
