"""Brokers in this process, their backups, and what their logs contain."""

import asyncio
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, suppress
from functools import partial
from pathlib import Path

from ottla.client import Admin, NewTopic, Producer
from ottla.client.admin.logs import Logs
from ottla.client.admin.session import session_of
from ottla.client.errors import RecordsFailedError
from ottla.client.rpc import error_from_message
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.common.runtime.directory_store import DirectoryStore
from ottla.model.ids import TopicPartition
from ottla.tools.backup.capture import create_backup
from ottla.tools.backup.chunks import PUT_THREADS
from ottla.tools.backup.metadata import Layout
from ottla.tools.backup.restore_cluster import restore_cluster
from ottla.tools.backup.restore_topic import restore_topic
from ottla.tools.backup.selection import Selection
from ottla.tools.backup.store import BackupStore
from ottla.v1 import log_pb2
from simulation.machines.disk import SimulatedDisk
from simulation.workloads.backups import AtOnce
from tests.broker.http.api.registry.served import BrokerWithoutProcesses, Registry
from tests.support.polling import until

BACKUPS = Path("/backups")
DATA = Path("/data/broker-0")
ONE_BROKER = Layout(frozenset({0}), frozenset({0}))
SETTINGS = {
    "grpc.listen": "127.0.0.1:0",
    "http.listen": "127.0.0.1:0",
    "listeners": "PLAINTEXT://127.0.0.1:0",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
}


def now_ms():
    return time.time_ns() // 1_000_000


def unreported(_records, _size_bytes):
    pass


eventually = partial(until, timeout_s=40, interval_s=0.02)


class PausingDisk(SimulatedDisk):
    """After :meth:`pause`, creating a chunk waits until :meth:`resume`."""

    def __post_init__(self):
        super().__post_init__()
        self._reached, self._resumed = threading.Event(), threading.Event()
        self._resumed.set()

    def pause(self):
        self._reached.clear()
        self._resumed.clear()

    async def reached(self):
        assert await asyncio.to_thread(self._reached.wait, 30)

    def resume(self):
        self._resumed.set()

    def open(self, path, *, create=False):
        if create and ".log" in path.name:
            self._reached.set()
            assert self._resumed.wait(50)
        return super().open(path, create=create)


def threads(count, name):
    """Put files on the writing thread, so that a paused disk stops the copying at once."""
    return (AtOnce if name == PUT_THREADS else ThreadPoolExecutor)(count, name)


def store_on(disk):
    return BackupStore(DirectoryStore(BACKUPS, disk), threads=threads)


class Cluster:
    """One running broker."""

    def __init__(self, broker, admin, stack):
        self.address, self.admin, self._stack = str(broker.grpc_address), admin, stack
        self.registry = Registry(broker, admin)

    async def create(self, name, partitions=1, **configs):
        dotted = {key.replace("_", "."): value for key, value in configs.items()}
        await self.admin.create_topics([NewTopic(name, partitions, configs=dotted)])

    async def producer(self, **options):
        """Return a producer whose transaction may be left open."""
        producer = Producer(self.address, **options)
        await producer.start()
        self._stack.push_async_callback(_abandon, producer)
        return producer

    async def write(self, topic, *values, partition=0, **fields):
        """Write one batch."""
        async with Producer(self.address, linger_ms=1_000) as producer:
            for value in values:
                await producer.send(topic, value, partition=partition, **fields)
            await producer.flush()

    async def bounds(self, topic, partition=0):
        wanted = TopicPartition(topic, partition)
        return (await (await Logs.of(self.admin, [topic], retry_s=10)).bounds([wanted]))[wanted]

    async def fetch(self, topic, partition, offset, *, committed=False):
        requested = log_pb2.FetchPartition(topic=topic, partition=partition, offset=offset)
        request = log_pb2.FetchRequest(partitions=[requested], read_committed=committed)
        response = await session_of(self.admin).call_any(lambda each: each.log.Fetch, request)
        (found,) = response.partitions
        if found.error.code:
            raise error_from_message(found.error)
        return found

    async def batches(self, topic, partition=0, *, committed=False):
        """Return all batches with records, including markers."""
        offsets, batches = await self.bounds(topic, partition), []
        offset = offsets.start
        while offset < offsets.stop:
            found = await self.fetch(topic, partition, offset, committed=committed)
            batches += [each for each in split_batches(found.batches) if each.header.record_count]
            if found.next_offset == offset:
                break  # at an open transaction
            offset = found.next_offset
        return batches

    async def records(self, topic, partition=0, *, committed=False):
        start = (await self.bounds(topic, partition)).start
        return [
            record
            for batch in await self.batches(topic, partition, committed=committed)
            if not batch.header.is_control
            for record in iterate_records(batch)
            if record.offset >= start
        ]

    async def values(self, topic, partition=0):
        """Return what a read_committed consumer gets."""
        return [each.value for each in await self.records(topic, partition, committed=True)]

    async def contents(self, topic, partition=0):
        """Return everything that consumers can observe."""
        return (
            await self.bounds(topic, partition),
            await self.records(topic, partition),
            await self.records(topic, partition, committed=True),
        )


class World:
    """A source cluster, one backup directory, and the clusters restored from it."""

    def __init__(self):
        self.stack = AsyncExitStack()
        self.disk = PausingDisk(seed=0)
        self.store = store_on(self.disk)
        self.copied_bytes = 0

    async def start(self, disk=None, directory=DATA, **settings):
        dotted = {key.replace("_", "."): value for key, value in settings.items()}
        config = broker_config({**SETTINGS, "log.dir": str(directory), **dotted})
        broker = BrokerWithoutProcesses(config, file_system=disk or SimulatedDisk(seed=0))
        address = str((await broker.start()).grpc)
        self.stack.push_async_callback(broker.stop)
        return Cluster(broker, await self.stack.enter_async_context(Admin(address)), self.stack)

    async def back_up(self, cluster, **options):
        self.copied_bytes = 0

        def advance(_records, size_bytes):
            self.copied_bytes += size_bytes

        return await create_backup(cluster.admin, self.store, advance=advance, **options)

    def select(self, *, skip_damaged=False, **selected):
        selection = Selection(self.store, **selected)
        if skip_damaged:
            selection.skip_damaged(unreported)
        return selection

    def write_directory(self, disk, **selected):
        return restore_cluster(
            self.select(**selected),
            ONE_BROKER,
            {0: DATA},
            file_system=disk,
            now_ms=now_ms(),
            advance=unreported,
        )

    async def restored(self, settings=None, **selected):
        disk = SimulatedDisk(seed=0)
        self.write_directory(disk, **selected)
        disk.crash()  # everything must be durable
        return await self.start(disk, **(settings or {}))

    async def restore_topic(self, cluster, topic, name, advance=unreported, **selected):
        selection = self.select(topic=topic, **selected)
        await restore_topic(cluster.admin, selection, name, advance=advance)

    def chunk_paths(self, number, topic):
        chunks = self.store.manifest(number).topic(topic).chunks()
        return [BACKUPS / "data" / chunk.file.name for chunk in chunks]

    def stored_bytes(self):
        """Return the contents of all data files."""
        data = BACKUPS / "data"
        return b"".join(
            self.disk.read(data / number / name)
            for number in self.disk.list(data)
            for name in self.disk.list(data / number)
        )


async def _abandon(producer):
    with suppress(RecordsFailedError):
        await producer.stop()
