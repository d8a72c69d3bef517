"""Reads closed segments in the background, to detect corruption early.

A flipped bit or a bad sector goes unnoticed until it is read, and by then the other replicas may
be gone. So each closed segment is read once per ``log.verification.interval.ms``, at most at
``log.verification.max.bytes.per.second``, on the threads for slow reads. Damage is handled as if a
reader had found it (:meth:`~ottla.cluster.replicas.partitions.partition.Partition.damage_found`):
if other replicas are in sync, this one is rebuilt from them.
"""

import asyncio
from concurrent.futures import Executor
from functools import partial
from typing import Final

from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import paced
from ottla.model.errors import OffsetOutOfRangeError, StorageError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.limits import MIB
from ottla.storage.segment.damage import DamagedLogError

NOT_VERIFIED: Final = Event("replica.not_verified", Severity.WARNING)
VERIFIED: Final = Event("broker.logs_verified")

START_DELAY_MS: Final = 60_000
"""The delay after startup, when a broker has other things to read."""

STEP_BYTES: Final = 1 * MIB
"""Bytes checked at a time: a millisecond of a thread that holds the interpreter."""


class Verifier:
    """Verifies the logs of one broker, on its event loop."""

    def __init__(
        self,
        hosted: ReplicaManager,
        *,
        readers: Executor,
        clock: Clock,
        interval_ms: int,
        bytes_per_second: int,
    ) -> None:
        """Verify the logs of ``hosted``."""
        self._hosted = hosted
        self._readers = readers
        self._clock = clock
        self._interval_ms = interval_ms
        self._bytes_per_second = bytes_per_second

    async def run(self) -> None:
        """Verify all logs at an interval, until cancelled."""
        await asyncio.sleep(START_DELAY_MS / 1000)
        while True:
            began_ms = self._clock.now_ms()
            damaged = 0
            names = sorted(self._hosted.partitions)
            async for name in paced(names):
                damaged += not await self._is_sound(name)
            took_ms = self._clock.now_ms() - began_ms
            emit(VERIFIED, partitions=len(names), damaged=damaged, took_ms=took_ms)
            await asyncio.sleep(max(1_000, self._interval_ms - took_ms) / 1000)

    async def _is_sound(self, name: TopicPartition) -> bool:
        """Verify the closed segments of one log; return whether no damage was found."""
        offset: Offset | None = None
        while (partition := self._hosted.partitions.get(name)) is not None:
            log = partition.log
            offset = max(log.log_start_offset, offset or Offset(0))
            if offset >= log.closed_end_offset:
                break
            try:
                offset = await asyncio.get_running_loop().run_in_executor(
                    self._readers, partial(log.verify, offset, max_bytes=STEP_BYTES)
                )
            except DamagedLogError as error:
                partition.damage_found(error)
                return False
            except OffsetOutOfRangeError:
                continue  # deleted meanwhile
            except StorageError as error:
                if self._hosted.partitions.get(name) is partition:
                    emit(NOT_VERIFIED, partition=name, reason=str(error))
                break
            await asyncio.sleep(STEP_BYTES / self._bytes_per_second)
        return True
