"""Records of transactions that are open in a coordinator's log.

For a coordinator, a record of a transaction counts from the marker that commits it. Compaction
keeps the record with the highest offset. The two differ where a record was *overtaken*, that is,
its key was written again while its transaction was open. So such a record is repeated before the
marker::

    10   8, in transaction A
    11   3, the committed value, as the log is rewritten
    12   8, in transaction A; without this, compaction would keep 3
    13   A is committed
"""

from collections.abc import Iterable
from typing import NamedTuple

from ottla.coordinator.effects import GroupRecord
from ottla.model.transactions import ProducerIdentity

type LatestValues = dict[bytes | None, bytes | None]
"""What the last record of each key says; ``None``: the key is gone. No coordinator writes a record
without a key, which says nothing."""


class OpenTransaction(NamedTuple):
    """What a producer has written in a transaction that has not ended."""

    producer: ProducerIdentity
    latest: LatestValues


OpenTransactions = dict[int, OpenTransaction]
"""By producer id."""


def values_of(producer: ProducerIdentity, transactions: OpenTransactions) -> LatestValues:
    """Return what ``producer`` has written in its transaction, which this opens if need be."""
    known = transactions.get(producer.producer_id)
    latest = {} if known is None else known.latest
    transactions[producer.producer_id] = OpenTransaction(producer, latest)
    return latest


class OvertakenRecords:
    """Follows what is appended to one log; see the module."""

    def __init__(self, transactions: OpenTransactions) -> None:
        """Begin with those that are open in the log; all their records count as overtaken."""
        self._transactions = transactions
        self._last_writers: dict[bytes, int] = {}
        """Of keys whose last record is part of an open transaction."""

    def appended(self, records: Iterable[GroupRecord]) -> None:
        """Take note of records at the end of the log."""
        for record in records:
            if record.producer is None:
                self._last_writers.pop(record.key, None)
            else:
                values_of(record.producer, self._transactions)[record.key] = record.value
                self._last_writers[record.key] = record.producer.producer_id

    def of(self, producer_id: int) -> list[GroupRecord]:
        """Return what must be repeated before the transaction of a producer is committed."""
        transaction = self._transactions.get(producer_id)
        if transaction is None:
            return []
        return [
            GroupRecord(key, value, transaction.producer)
            for key, value in transaction.latest.items()
            if key is not None and self._last_writers.get(key) != producer_id
        ]

    def ended(self, producer_id: int) -> None:
        """Take note of a marker."""
        transaction = self._transactions.pop(producer_id, None)
        for key in () if transaction is None else transaction.latest:
            if key is not None and self._last_writers.get(key) == producer_id:
                del self._last_writers[key]
