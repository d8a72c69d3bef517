"""A tenant's counters. They are in shared memory, so reading them never waits for a busy tenant."""

import ctypes
import mmap
import time
from pathlib import Path


class Tally(ctypes.Structure):
    """Written by one thread of the tenant, and read by the benchmark."""

    _fields_ = (
        ("is_ready", ctypes.c_bool),
        ("done", ctypes.c_double),  # units of work
        ("done_at_s", ctypes.c_double),  # time.monotonic() of the last unit
        ("served", ctypes.c_int64),  # consumers that have received a record
        ("lost", ctypes.c_int64),  # consumers that have lost their partitions
        ("repeated", ctypes.c_int64),  # jobs that were delivered again
        ("errors", ctypes.c_int64),  # reported to consumers, which continued
    )

    @classmethod
    def open(cls, directory: Path) -> Tally:
        """Return the counters in a directory; new ones are zero."""
        with (directory / "tally").open("a+b") as file:
            file.truncate(ctypes.sizeof(cls))
            return cls.from_buffer(mmap.mmap(file.fileno(), 0))

    def begin(self) -> None:
        """Announce that the measurement may start."""
        if not self.is_ready:
            self.done_at_s = time.monotonic()
            self.is_ready = True

    def add(self, units: float) -> None:
        """Count finished work."""
        if units:
            self.done_at_s = time.monotonic()
            self.done += units

    def advance(self, units: float = 1) -> None:
        """Count the work of a tenant that is ready as soon as it has done some."""
        self.add(units)
        if units:
            self.begin()
