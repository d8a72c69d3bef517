"""Checks that read_committed consumers see either all of a transaction's records or none.

Each value identifies one record of one transaction. So every record that is read can be checked
against what its producer had requested by then:

========================  =======================================================================
``ReadsAreCommitted``     no consumer reads an aborted record, or a record whose producer has not
                          yet requested the commit
``TransactionsAreWhole``  at the end, all records of a transaction are present, or none
``FencedWritesNothing``   a producer that has a successor writes and commits nothing
``OnlySuccessorsFence``   in protocol version 2, a producer without a successor continues after a
                          transaction timeout
``ProcessedOnce``         the committed output shows each input record processed exactly once
========================  =======================================================================
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum

from ottla.model.ids import Offset, TopicPartition
from ottla.model.transactions import ProducerIdentity
from simulation.world import Violation

Place = tuple[TopicPartition, Offset]


class Fate(Enum):
    """What the producer of a transaction knows of it."""

    OPEN = "open"
    IN_DOUBT = "to be committed"
    """It asked for that, and has no answer."""
    COMMITTED = "committed"
    ABORTED = "aborted"
    """It never asks to commit it."""


@dataclass(slots=True, eq=False)
class Transaction:
    """One transaction."""

    values: Mapping[TopicPartition, Sequence[bytes]]
    processes: Sequence[Place] = ()
    """The records of the input that it is about."""
    fate: Fate = Fate.OPEN
    offsets: dict[bytes, Offset] = field(default_factory=dict)
    """Where its records are, as far as they were acknowledged."""


class Transactions:
    """All transactions of a world."""

    def __init__(self) -> None:
        """Know of none."""
        self._all: list[Transaction] = []
        self._by_value: dict[bytes, Transaction] = {}
        self.initialisations: Counter[str] = Counter()
        """Per transactional id, how often a coordinator began or ceased to initialise it."""
        self._producers: dict[str, tuple[ProducerIdentity, int]] = {}

    # --- Producers ---

    def initialised(self, transactional_id: str, identity: ProducerIdentity, client: int) -> None:
        """Note that a client was given an identity, so that all earlier ones are fenced."""
        known = self._producers.get(transactional_id)
        if known is not None and known[0].producer_id == identity.producer_id:
            latest, other = known
            if latest.epoch == identity.epoch and other != client:
                raise Violation(
                    "FencedWritesNothing",
                    f"clients {other} and {client} were both given {identity}",
                )
            if latest.epoch > identity.epoch:
                return  # the answer to the successor came first
        self._producers[transactional_id] = identity, client

    def is_fenced(self, transactional_id: str, identity: ProducerIdentity, client: int) -> bool:
        """Whether a successor has been given its identity."""
        latest, successor = self._producers[transactional_id]
        return successor != client and latest > identity

    # --- Transactions ---

    def begin(self, transaction: Transaction) -> None:
        """Know of a transaction before anything of it is sent."""
        self._all.append(transaction)
        for values in transaction.values.values():
            for value in values:
                self._by_value[value] = transaction

    def __iter__(self) -> Iterator[Transaction]:
        """Yield all of them."""
        return iter(self._all)

    def read(self, topic_partition: TopicPartition, offset: Offset, value: bytes) -> None:
        """Check a record that a consumer has read."""
        transaction = self._by_value.get(value)
        if transaction is not None and transaction.fate in (Fate.OPEN, Fate.ABORTED):
            raise Violation(
                "ReadsAreCommitted",
                f"{value!r} was read at {offset} of {topic_partition}, and its transaction is "
                f"{transaction.fate.value}",
            )

    # --- The end ---

    def check(self, visible: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Check what is there at the end, in the partitions that transactions write to."""
        values = {value for of_partition in visible.values() for value in of_partition.values()}
        processed: Counter[Place] = Counter()
        for transaction in self._all:
            wanted = [value for each in transaction.values.values() for value in each]
            found = [value for value in wanted if value in values]
            if found and len(found) < len(wanted):
                raise Violation(
                    "TransactionsAreWhole",
                    f"of {wanted} only {found} are there, in a transaction that is "
                    f"{transaction.fate.value}",
                )
            if found:
                processed.update(transaction.processes)
        self._check_processed(processed, visible)

    def _check_processed(
        self,
        processed: Counter[Place],
        visible: Mapping[TopicPartition, Mapping[Offset, bytes]],
    ) -> None:
        twice = [place for place, count in processed.items() if count > 1]
        if twice:
            raise Violation("ProcessedOnce", f"{twice} were processed more than once")
        inputs = {place[0] for place in processed}
        for topic_partition in sorted(inputs):
            for offset, value in visible[topic_partition].items():
                if (topic_partition, offset) not in processed:
                    raise Violation(
                        "ProcessedOnce",
                        f"{value!r} at {offset} of {topic_partition} was never processed",
                    )
