"""Removes the replaced and deleted rows of a compacted topic from the state of a join.

A join keeps each version of a row under the row's key and the version's timestamp. A deleted
row gets no further record that could trigger its removal. So a :class:`Sweep` walks through the
store, a slice at a time, and removes what has been out of date for long enough.
"""

import time
from typing import Any, Final

import msgspec
from quixstreams.dataframe import StreamingDataFrame
from quixstreams.state.rocksdb.timestamped import TimestampedPartitionTransaction
from quixstreams.state.rocksdb.windowed.serialization import parse_window_key
from quixstreams.state.serialization import encode_integer_pair

from ottla.streams.progress import Watermark
from ottla.streams.stages import Stage
from ottla.streams.topics import cleaning_interval_s

_SLICE_S: Final = 0.1
"""How long a sweep may take of a turn. Turns come about once per second."""


class Sweep(msgspec.Struct):
    """How far the walk through one partition of a store has come."""

    next_key: bytes = b""
    starts_s: float = 0.0
    """When the next walk begins."""

    def advance(self, transaction: Any, passed_ms: int, kept_ms: int, tombstone: object) -> None:
        """Go on for a moment, given that no more events are expected before ``passed_ms``."""
        cutoff_ms = passed_ms - kept_ms
        if cutoff_ms <= 0 or time.monotonic() < self.starts_s:
            return
        deleted = transaction._serialize_value(tombstone)
        deadline_s = time.monotonic() + _SLICE_S
        previous = cleaned = None
        for key, value in transaction._partition.iter_items(lower_bound=self.next_key):
            row, timestamp_ms, _ = parse_window_key(key)
            if row != previous and time.monotonic() > deadline_s:
                self.next_key = key
                return
            is_outdated = timestamp_ms <= cutoff_ms and (
                row == previous or value == deleted or timestamp_ms < _latest_ms(transaction, row)
            )
            if is_outdated and row != cleaned:
                _remove_versions(transaction, row, cutoff_ms, deleted)
                cleaned = row
            previous = row
        self.next_key, self.starts_s = b"", time.monotonic() + cleaning_interval_s(kept_ms)


def _latest_ms(transaction: Any, row: bytes) -> int:
    """Return the timestamp of a row's latest version in ``join_table``, even if it was erased."""
    if isinstance(transaction, TimestampedPartitionTransaction):
        return 0
    return int(transaction.get_latest_timestamp(row))


def _remove_versions(transaction: Any, row: bytes, cutoff_ms: int, deleted: bytes) -> None:
    """Remove the versions that were replaced by then, and a deleted or erased row as a whole."""
    versions = [
        (parsed[1:], value)
        for key, value in transaction._get_items(0, 2**63, row)
        if (parsed := parse_window_key(key))[0] == row
    ]
    old = [place for place, _ in versions if place[0] <= cutoff_ms]
    is_gone = False
    if old and len(old) == len(versions):
        is_erased = old[-1][0] < _latest_ms(transaction, row) <= cutoff_ms
        is_gone = is_erased or versions[-1][1] == deleted
    for place in old if is_gone else old[:-1]:
        transaction.delete(encode_integer_pair(*place), row)
    if is_gone:  # the store also notes a timestamp under each row's key
        is_timestamped = isinstance(transaction, TimestampedPartitionTransaction)
        notes = (
            transaction._min_eligible_timestamps
            if is_timestamped
            else transaction._latest_timestamps
        )
        transaction.delete(notes.key, row, notes.cf_name)
        notes.values.pop(row, None)


class SweepStage(Stage[Sweep]):
    """Sweeps the store of one of Quix Streams' joins. No records pass through it."""

    def __init__(self, frame: StreamingDataFrame, store_name: str, kept_ms: int) -> None:
        super().__init__(frame, store_name)
        self._kept_ms = kept_ms

    def receive(self, value: Any, key: Any, timestamp_ms: int, headers: Any) -> None:  # noqa: ARG002
        """Reject a record."""
        raise AssertionError("the stage is not part of a stream")

    def is_waiting(self) -> bool:
        """Return ``False``: it has no results."""
        return False

    def _new_memory(self) -> Sweep:
        return Sweep()

    def _pass_on_due(self, memory: Sweep, deadline_s: float) -> Watermark:  # noqa: ARG002
        partners_ms = self.announced_by(self.row_stages).timestamp_ms
        passed_ms = min(self.watermark.timestamp_ms, partners_ms)
        memory.advance(self._transaction(), passed_ms, self._kept_ms, None)
        return self.watermark
