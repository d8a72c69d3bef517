"""Wires the archive. A broker without a store has the same parts, which report that it has none."""

from __future__ import annotations

import asyncio
from concurrent.futures import Executor
from typing import Final, NamedTuple

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.archive.archiver import Archiver
from ottla.cluster.archive.claims import Claims
from ottla.cluster.archive.collector import Collector
from ottla.cluster.archive.objects import ArchiveObjects
from ottla.cluster.partitions.maintenance import Maintenance
from ottla.cluster.partitions.replica_manager import ReplicaManager
from ottla.config.archive_settings import ARCHIVE_DELETE_DELAY, ARCHIVE_LOCATION
from ottla.config.broker_config import BrokerConfig
from ottla.config.settings import SETTINGS
from ottla.model.errors import InvalidConfigError
from ottla.runtime.logging import Event, Severity, emit
from ottla.runtime.objects import StoreError

STORE_FAILED: Final = Event("archive.store_failed", Severity.ERROR)


class ArchiveParts(NamedTuple):
    """One broker's parts of the archive."""

    objects: ArchiveObjects
    archiver: Archiver
    collector: Collector

    async def run(self) -> None:
        """Upload and delete, until cancelled. The broker serves even if its store fails."""
        await self.objects.wait_until_used()
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._check_store())
                tasks.create_task(self.archiver.run())
                tasks.create_task(self.collector.run())
        finally:
            self.objects.close()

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
    return ArchiveObjects(store, control.metadata)


def wire_archive(
    config: BrokerConfig,
    control: ControlParts,
    replicas: ReplicaManager,
    maintenance: Maintenance,
    readers: Executor,
) -> ArchiveParts:
    """Make the parts; the caller runs them."""
    surroundings, objects = control.surroundings, archive_objects(config, control)

    def unique() -> str:
        return f"{surroundings.random.getrandbits(64):016x}"

    claims = Claims(
        objects,
        control.controller,
        control.catch_up,
        broker_id=control.broker_id,
        incarnation_id=control.incarnation_id,
        unique=unique,
        clock=surroundings.clock,
        session_timeout_ms=config.replication.session_timeout_ms,
    )
    collector = Collector(
        replicas,
        objects,
        claims,
        control.catch_up,
        clock=surroundings.clock,
        delay_ms=int(_value(config, ARCHIVE_DELETE_DELAY)),
    )
    archiver = surroundings.archiver(
        replicas,
        objects,
        claims=claims,
        collector=collector,
        runner=surroundings.uploads(_value(config, ARCHIVE_LOCATION)),
        controller=control.controller,
        metadata=control.metadata,
        maintenance=maintenance,
        readers=readers,
        clock=surroundings.clock,
        unique=unique,
        retention_check_ms=config.storage.retention_check_interval_ms,
        sizes=surroundings.archive_sizes,
    )
    return ArchiveParts(objects, archiver, collector)
