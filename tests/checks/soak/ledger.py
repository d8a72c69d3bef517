"""Accounts for every record of a workload, in memory that does not grow with the run.

Records are numbered, and a value follows from its number. The ledger keeps only the numbers that
were sent and have not been received, so any other number that arrives is a duplicate.
"""

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

OUTSTANDING_MAX: Final = 20_000
"""Over ten minutes of the fastest workload."""

ABORTED: Final = b"aborted"
"""The value of records in aborted transactions. No ledger accepts it."""


class SoakError(Exception):
    """The cluster broke a guarantee, or stopped making progress."""


class Ledger:
    """The records of one topic."""

    def __init__(self, topic: str) -> None:
        self.topic = topic
        self.received = 0
        self._sent = 0
        self._outstanding: dict[int, bool] = {}
        """Whether each was acknowledged. The others may or may not have been written."""
        self._positions: dict[int, int] = {}

    @property
    def missing(self) -> list[int]:
        """The records that were acknowledged and have not been received."""
        return [number for number, is_acknowledged in self._outstanding.items() if is_acknowledged]

    @contextmanager
    def sending(self, count: int) -> Iterator[list[bytes]]:
        """Yield new values. They count as acknowledged unless the block raises."""
        if len(self._outstanding) + count > OUTSTANDING_MAX:
            raise SoakError(f"{self.topic}: {len(self._outstanding)} records have not arrived")
        numbers = range(self._sent, self._sent + count)
        self._sent += count
        self._outstanding.update(dict.fromkeys(numbers, False))
        yield [self._value(number) for number in numbers]
        self._outstanding.update({each: True for each in numbers if each in self._outstanding})

    def receive(self, value: bytes, partition: int, offset: int) -> None:
        """Count a record of a log. A group may read an offset again."""
        is_new = self.receive_job(value)
        position = self._positions.get(partition, 0)
        if is_new != (offset >= position):
            fault = "was skipped earlier" if is_new else "is a duplicate"
            raise SoakError(f"{self.topic}-{partition}: the record at offset {offset} {fault}")
        self._positions[partition] = max(position, offset + 1)

    def receive_job(self, value: bytes) -> bool:
        """Count a record that is delivered at least once, in any order; return if it is new."""
        digits = value.partition(b":")[0]
        if not digits.isdigit() or int(digits) >= self._sent or value != self._value(int(digits)):
            raise SoakError(f"{self.topic}: {value[:40]!r} is aborted, damaged or was never sent")
        is_new = self._outstanding.pop(int(digits), None) is not None
        self.received += is_new
        return is_new

    def close(self) -> None:
        """Raise if an acknowledged record has not been received."""
        if missing := self.missing:
            raise SoakError(f"{self.topic}: {len(missing)} records are lost, first {missing[:5]}")

    def _value(self, number: int) -> bytes:
        filling = hashlib.shake_128(f"{self.topic} {number}".encode()).hexdigest(120)
        return f"{number}:{filling}".encode()
