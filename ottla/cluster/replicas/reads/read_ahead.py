"""Reads ahead for a lagging consumer while it processes its previous response.

A consumer has one fetch in flight. Without reading ahead, the consumer waits while the broker reads
and verifies batches, and then the broker waits for the consumer. The page cache is read on the
event loop, one partition per bulk turn, because threads cost as much as they gain.

A consumer that had to wait for the disk stays on the threads until it has caught up. Its next
records are usually cached, because the kernel reads ahead too; but reading them also allocates
pages for later ones, which would delay every producer by milliseconds.
"""

import asyncio
from collections import deque
from collections.abc import Container
from concurrent.futures import Executor
from contextlib import suppress
from typing import Final

from msgspec import Struct

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.scheduler import Work, running_scheduler
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset
from ottla.model.limits import MIB, READ_AHEAD_BYTES_MIN
from ottla.storage.segment.reader import LogRead

READ_AHEAD_BYTES_MAX: Final = 32 * MIB
"""Bytes that a broker holds read ahead, for all consumers together."""

READ_AHEAD_KEPT_MS: Final = 1_000
"""How long records that were read ahead are kept. A consumer that takes longer to fetch again is
not waiting for the broker.
"""

type _Place = tuple[Partition, int]


class _Wanted(Struct):
    max_bytes: int
    end: Offset
    invalidations: int
    expiry: asyncio.TimerHandle
    read: LogRead | None = None
    on_thread: asyncio.Future[None] | None = None


class ReadAhead:
    """For all consumers of a broker. Used on the event loop."""

    def __init__(
        self, *, bytes_max: int = READ_AHEAD_BYTES_MAX, kept_ms: int = READ_AHEAD_KEPT_MS
    ) -> None:
        self._kept_ms = kept_ms
        self._wanted: dict[_Place, _Wanted] = {}
        self.places: Container[_Place] = self._wanted
        """The partitions and offsets that are being read ahead, or have been."""
        self._unread: deque[_Place] = deque()
        self.room_bytes = bytes_max

    def go_on(
        self,
        partition: Partition,
        last: LogRead,
        *,
        max_bytes: int,
        end: Offset,
        threads: Executor | None = None,
    ) -> None:
        """Soon read what follows ``last``, if that was large and as much again is there.

        With ``threads``, on one of them, and from the disk if need be.
        """
        place = (partition, last.next_offset)
        if (
            not READ_AHEAD_BYTES_MIN <= len(last.records) <= max_bytes <= self.room_bytes
            or end - last.next_offset < last.next_offset - last.base_offset
            or place in self._wanted
            or len(self._unread) >= READ_AHEAD_BYTES_MAX // READ_AHEAD_BYTES_MIN
        ):
            return
        loop = asyncio.get_running_loop()
        expiry = loop.call_later(self._kept_ms / 1000, self._forget, place)
        self._wanted[place] = wanted = _Wanted(max_bytes, end, partition.log.invalidations, expiry)
        self.room_bytes -= max_bytes
        if threads is not None:
            reading = loop.run_in_executor(threads, _read, place, wanted)
            wanted.on_thread = may_go_unretrieved(reading)
            return
        if not self._unread:
            loop.call_soon(self._plan_read)  # The response is sent in between.
        self._unread.append(place)

    def on_thread(self, partition: Partition, offset: Offset) -> asyncio.Future[None] | None:
        """Return what to wait for before :meth:`take`, if a thread reads from ``offset``."""
        wanted = self._wanted.get((partition, offset))
        return None if wanted is None else wanted.on_thread

    def take(
        self, partition: Partition, offset: Offset, *, max_bytes: int, end: Offset
    ) -> LogRead | None:
        """Return what was read from ``offset`` if it fits; ``None``: the caller reads the log."""
        if (partition, offset) not in self._wanted or max_bytes < READ_AHEAD_BYTES_MIN:
            return None  # A response that is full leaves it for the next one.
        wanted = self._forget((partition, offset))
        read, log = wanted.read, partition.log
        if (
            read is None
            or log.invalidations != wanted.invalidations
            or offset < log.log_start_offset
        ):
            return None
        return read if 0 < len(read.records) <= max_bytes and read.next_offset <= end else None

    def _plan_read(self) -> None:
        running_scheduler().lanes[Work.BULK].queue(self._read_one)

    def _read_one(self) -> None:
        place = self._unread.popleft()
        if self._unread:
            self._plan_read()
        wanted = self._wanted.get(place)
        if wanted is not None:
            _read(place, wanted, cached_only=True)

    def _forget(self, place: _Place) -> _Wanted:
        wanted = self._wanted.pop(place)
        wanted.expiry.cancel()
        if wanted.on_thread is not None:
            wanted.on_thread.cancel()
        self.room_bytes += wanted.max_bytes
        return wanted


def _read(place: _Place, wanted: _Wanted, *, cached_only: bool = False) -> None:
    partition, offset = place
    if partition.is_leader or (partition.is_follower and not partition.is_truncating):
        with suppress(OttlaError):  # The consumer's own read finds out, and reports it.
            wanted.read = partition.log.read(
                Offset(offset),
                max_bytes=wanted.max_bytes,
                end_offset=wanted.end,
                minimum_one=False,
                cached_only=cached_only,
                brief=True,
            )
