"""Wires the archive. A broker without a store has the same parts, which report that it has none."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from functools import partial
from typing import Final, NamedTuple

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.replicas.archive.archiver import Archiver
from ottla.cluster.replicas.archive.cache import CACHE_THREADS, ChunkCache
from ottla.cluster.replicas.archive.claims import Claims
from ottla.cluster.replicas.archive.collector import ROUNDS_PER_DELAY, Collector
from ottla.cluster.replicas.archive.describer import Describer
from ottla.cluster.replicas.archive.erasing import ArchiveErasing
from ottla.cluster.replicas.archive.holdings import ArchiveHoldings
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.reader import ArchiveReader
from ottla.cluster.replicas.archive.repairer import Repairer
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.maintenance import Maintenance
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.config.brokers.archive_settings import (
    ARCHIVE_CACHE_BYTES,
    ARCHIVE_DELETE_DELAY,
    ARCHIVE_LOCATION,
)
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.metrics.instruments import Instruments
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.memory import memory_budget
from ottla.common.runtime.objects import StoreError
from ottla.model.administration import ArchiveStatus
from ottla.model.errors import InvalidConfigError

STORE_FAILED: Final = Event("archive.store_failed", Severity.ERROR)


class ArchiveParts(NamedTuple):
    """One broker's parts of the archive."""

    objects: ArchiveObjects
    archiver: Archiver
    collector: Collector
    describer: Describer
    repairer: Repairer
    erasing: ArchiveErasing
    holdings: ArchiveHoldings
    reader: ArchiveReader
    clock: Clock

    async def run(self) -> None:
        """Upload and delete until cancelled. The broker serves even if its store fails."""
        await self.objects.wait_until_used()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._check_store())
            tasks.create_task(self.archiver.run(self.erasing.run_due))
            tasks.create_task(self.erasing.run_sweeps())
            tasks.create_task(self.collector.run())
            tasks.create_task(self.repairer.run())
            tasks.create_task(self.describer.run())

    async def run_downloads(self) -> None:
        """Serve readers until cancelled, which must happen after all users of the store stop."""
        await self.objects.wait_until_used()
        try:
            await self.reader.run()
        finally:
            self.objects.close()

    def status(self, partition: Partition) -> ArchiveStatus | None:
        """Describe the archive of a partition, if it has or awaits one, and this broker leads."""
        archive = partition.archive
        is_archived = archive is not None and not archive.is_empty
        if not partition.is_leader or not (is_archived or partition.settings.archive.is_copying):
            return None
        size_bytes, since_ms, error = self.archiver.backlog(partition)
        only_archived = range(partition.start_offset, partition.local_start_offset)
        unreadable = self.reader.failures.within(partition, only_archived)
        return ArchiveStatus(
            archived_bytes=0 if archive is None else archive.size_bytes,
            end_offset=partition.start_offset if archive is None else archive.end_offset,
            local_start_offset=max(partition.start_offset, partition.local_start_offset),
            waiting_bytes=size_bytes,
            waiting_ms=0 if since_ms is None else max(0, self.clock.wall_ms() - since_ms),
            upload_error=error,
            deletion_error=self.collector.problem,
            unreadable_objects=len(unreadable),
            read_error=unreadable[0].message if unreadable else "",
        )

    async def _check_store(self) -> None:
        try:
            await self.objects.check()
        except StoreError as error:
            emit(STORE_FAILED, reason=str(error))


def _value(config: BrokerConfig, key: str) -> str:
    return config.values.get(key, SETTINGS[key].default)


def archive_objects(config: BrokerConfig, control: ControlParts) -> ArchiveObjects:
    """Open the store; :exc:`InvalidConfigError` if its keys or its library are missing."""
    location = _value(config, ARCHIVE_LOCATION)
    try:
        store = control.surroundings.object_store(location) if location else None
    except StoreError as error:
        raise InvalidConfigError(f"{ARCHIVE_LOCATION} cannot be used: {error}") from error
    return ArchiveObjects(store, control.metadata, control.surroundings.clock)


def archive_reader(
    config: BrokerConfig, control: ControlParts, directory: DataDirectory, instruments: Instruments
) -> ArchiveReader:
    """Make the reader, which the partitions need; raises as :func:`archive_objects`."""
    surroundings = control.surroundings
    cache = ChunkCache(
        archive_objects(config, control),
        directory=directory,
        file_system=surroundings.file_system,
        threads=partial(surroundings.threads, "ottla-archive-cache", CACHE_THREADS),
        clock=surroundings.clock,
        instruments=instruments,
        bytes_max=int(_value(config, ARCHIVE_CACHE_BYTES)),
        in_memory_bytes_max=min(
            surroundings.archive_sizes.in_memory_bytes, memory_budget().archived_bytes
        ),
    )
    return ArchiveReader(cache, surroundings.clock)


def wire_archive(
    config: BrokerConfig,
    control: ControlParts,
    replicas: ReplicaManager,
    maintenance: Maintenance,
    readers: Executor,
    *,
    reader: ArchiveReader,
) -> ArchiveParts:
    """Make the parts; the caller runs them."""
    surroundings, objects = control.surroundings, reader.objects
    clock, delay_ms = surroundings.clock, int(_value(config, ARCHIVE_DELETE_DELAY))

    def unique() -> str:
        return f"{surroundings.random.getrandbits(64):016x}"

    claims = _claims(config, control, objects, unique)
    collector = Collector(
        replicas,
        objects,
        claims,
        control.catch_up,
        clock=clock,
        delay_ms=partial(control.settings.number, ARCHIVE_DELETE_DELAY),
    )
    archiver = Archiver(
        replicas,
        objects,
        claims=claims,
        collector=collector,
        runner=surroundings.uploads(_value(config, ARCHIVE_LOCATION)),
        controller=control.controller,
        metadata=control.metadata,
        maintenance=maintenance,
        readers=readers,
        clock=clock,
        unique=unique,
        retention_check_ms=config.storage.retention_check_interval_ms,
        sizes=surroundings.archive_sizes,
    )
    describer = Describer(
        objects,
        claims,
        control.catch_up,
        broker_id=control.broker_id,
        incarnation_id=control.incarnation_id,
        configured=control.settings.for_controller,
        unique=unique,
        clock=clock,
        check_interval_ms=delay_ms // ROUNDS_PER_DELAY,
    )
    repairer = Repairer(
        replicas,
        objects,
        archiver,
        reader.failures,
        readers=readers,
        clock=clock,
        delay_ms=delay_ms,
    )
    erasing = ArchiveErasing(
        replicas, objects, archiver, collector, metadata=control.metadata, clock=clock
    )
    holdings = ArchiveHoldings(replicas, reader.cache, erasing, control.metadata)
    return ArchiveParts(
        objects, archiver, collector, describer, repairer, erasing, holdings, reader, clock
    )


def _claims(
    config: BrokerConfig, control: ControlParts, objects: ArchiveObjects, unique: Callable[[], str]
) -> Claims:
    return Claims(
        objects,
        control.controller,
        control.catch_up,
        broker_id=control.broker_id,
        incarnation_id=control.incarnation_id,
        unique=unique,
        clock=control.surroundings.clock,
        session_timeout_ms=config.replication.session_timeout_ms,
    )
