"""The table that a compacted log represents: the last committed value of each key.

Replicas compact at different times, so their bytes differ. Their tables must not.
"""

from collections.abc import Iterable

from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.common.record.transaction_markers import read_marker


class Table:
    """The result of reading a log from its start, judged by its markers alone."""

    def __init__(self, batches: Iterable[RecordBatch] = ()) -> None:
        """Begin with what ``batches`` say."""
        self._latest: dict[bytes | None, Record] = {}
        self._open: dict[int, list[Record]] = {}
        self.record_count = 0
        """Of all records with a key, including superseded and aborted ones."""
        for batch in batches:
            self.apply(batch)

    @property
    def values(self) -> dict[bytes | None, Record]:
        """The last committed record of each key that is not deleted."""
        return {key: record for key, record in self._latest.items() if record.value is not None}

    @property
    def tombstones(self) -> list[Record]:
        """The last committed record of each key that is deleted."""
        return [record for record in self._latest.values() if record.value is None]

    @property
    def has_open_transactions(self) -> bool:
        """Whether some records have no marker yet."""
        return bool(self._open)

    @property
    def is_compact(self) -> bool:
        """Whether no superseded or aborted record was read."""
        return self.record_count == len(self._latest)

    def apply(self, batch: RecordBatch) -> None:
        """Read the next batch."""
        header = batch.header
        if header.is_control:
            records = self._open.pop(header.producer_id, [])
            if records and not read_marker(batch).aborted:
                self._commit(records)
            return
        self.record_count += header.record_count
        if header.is_transactional:
            self._open.setdefault(header.producer_id, []).extend(iterate_records(batch))
        else:
            self._commit(iterate_records(batch))

    def _commit(self, records: Iterable[Record]) -> None:
        for record in records:
            known = self._latest.get(record.key)
            if known is None or known.offset < record.offset:
                self._latest[record.key] = record

    def difference(self, expected: Table) -> str | None:
        """Describe one way in which this table differs from ``expected``; ``None`` if none."""
        found, wanted = self.values, expected.values
        for key in (*found, *wanted):
            if found.get(key) != wanted.get(key):
                return f"key {key!r} has {found.get(key)} and not {wanted.get(key)}"
        if self._open.keys() != expected._open.keys():
            return (
                f"producers {sorted(self._open)} have open transactions, and not "
                f"{sorted(expected._open)}"
            )
        return None
