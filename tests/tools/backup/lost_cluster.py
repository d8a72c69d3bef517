"""A broker with tiny chunks in a simulated store, and restores from nothing but that store."""

import asyncio
from typing import NamedTuple

from ottla.client import Admin
from ottla.cluster.replicas.archive.archiver import ArchiveSizes
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.model.errors import OffsetNotAvailableError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.storage.chunks.description import decode_description
from ottla.tools.backup.archive_selection import ArchiveSelection
from ottla.tools.backup.archive_source import ArchiveSource
from ottla.tools.backup.restore_cluster import restore_cluster
from ottla.tools.backup.store import BackupStore
from simulation.machines.disk import SimulatedDisk
from simulation.machines.store import SimulatedStore
from simulation.machines.uploads import SimulatedUploads
from simulation.workloads.backups import AtOnce
from tests.broker.http.api.registry.served import BrokerWithoutProcesses, avro
from tests.tools.backup.world import (
    DATA,
    ONE_BROKER,
    SETTINGS,
    Cluster,
    World,
    eventually,
    unreported,
)

PAGE_ENTRIES = 3
ARCHIVED = {"remote_storage_enable": "true", "local_retention_ms": "1"}
SECRET = "correct-horse"
REFERRING = {
    "schema": '{"type":"array","items":"Item"}',
    "references": [{"name": "Item", "subject": "item", "version": 1}],
}


class Lost(NamedTuple):
    objects: dict
    records: dict
    """What a read_committed consumer got, by partition of ``web``."""
    earlier: dict
    """The objects before the last uploads and deletions."""
    schemas: list
    producer_id: int


async def start_archiving(world, store, disk=None, **settings):
    disk = disk or SimulatedDisk(seed=0)

    class Archiving(BrokerWithoutProcesses):
        def _surroundings(self):
            return replace(
                super()._surroundings(),
                object_store=lambda _: store.client(),
                uploads=lambda _: SimulatedUploads(disk, store.client()),
                archive_sizes=ArchiveSizes(chunk_bytes=1, page_entries=PAGE_ENTRIES),
            )

    own = {"archive.location": store.location, "log.retention.check.interval.ms": "100"}
    config = broker_config({**SETTINGS, "log.dir": str(DATA), **own, **settings})
    broker = Archiving(config, file_system=disk)
    address = str((await broker.start()).grpc)
    world.stack.push_async_callback(broker.stop)
    return Cluster(broker, await world.stack.enter_async_context(Admin(address)), world.stack)


def described(store):
    """Return the topics of the newest description that has both copies."""
    names = [name for name in store.objects if "-copy/" in name and name.endswith(".topics")]
    topics = decode_description(store.objects[max(names)]).topics if names else ()
    return {each.name: each for each in topics}


async def until(condition):
    await eventually(lambda: asyncio.sleep(0, condition()))


async def until_described(cluster, store, topic, partition=0):
    end_offset = (await cluster.bounds(topic, partition)).stop

    def is_described():
        archive = (found := described(store).get(topic)) and found.archives[partition]
        return archive and archive.end_offset == end_offset

    await until(is_described)


async def settled(store):
    """Return the objects at a moment when no description is half replaced."""

    def is_settled():
        names = [name.rpartition("/")[2] for name in store.objects if "/description" in name]
        return len(names) == 4 and len(set(names)) == 2

    while not is_settled():
        await until(is_settled)
    return dict(store.objects)


async def committed_records(cluster, partition=0, topic="web"):
    while True:
        try:
            return await cluster.records(topic, partition, committed=True)
        except OffsetNotAvailableError:  # while a chunk is downloaded
            await asyncio.sleep(0.01)


async def lose_a_cluster():
    world, store = World(), SimulatedStore()
    async with world.stack:
        source = await start_archiving(world, store, **{"log.retention.hours": "1000"})
        await source.registry.register("item", avro("a", name="Item"))
        await source.registry.register("web-value", REFERRING)
        await source.create("local")
        await source.create("web", **ARCHIVED)
        await source.write("web", b"of the deleted topic")
        await until_described(source, store, "web")
        await source.admin.delete_topics(["web"])
        await until(lambda: "web" not in described(store))
        await source.create("web", 3, **ARCHIVED, confluent_password=SECRET)
        await source.write("web", b"deleted")
        await source.write("web", b"deleted too", b"kept", key=b"k", headers=[("h", b"v")])
        await until_described(source, store, "web")
        earlier = await settled(store)
        producer = await source.producer(transactional_id="shop")
        for end in (producer.abort_transaction, producer.commit_transaction):
            await source.write("web", b"plain", b"more")
            await producer.begin_transaction()
            await producer.send_and_wait("web", end.__name__.encode(), partition=0)
            await end()
        await source.write("web", b"other", partition=1)
        await until(lambda: described(store)["web"].archives[0].end_offset == 11)
        await until_described(source, store, "web", 1)
        await source.admin.delete_records({TopicPartition("web", 0): 2})
        await until(lambda: described(store)["web"].archives[0].manifest.start_offset == 1)
        records = {number: await committed_records(source, number) for number in range(3)}
        producer_id = max(each.header.producer_id for each in await source.batches("web"))
        schemas = await source.registry.ok("GET", "/schemas")
        return Lost(await settled(store), records, earlier, schemas, producer_id)


def store_with(objects):
    store = SimulatedStore()
    store.objects.update(objects)
    return store


def select(store, **options):
    backups, (prefix,) = BackupStore(store, threads=AtOnce), store.children()
    source = ArchiveSource(backups, prefix[:-1], page_entries=PAGE_ENTRIES)
    return ArchiveSelection(source, **options)


def restore(selection, **options):
    disk = SimulatedDisk(seed=0)
    restore_cluster(
        selection, ONE_BROKER, {0: DATA}, file_system=disk, now_ms=0, advance=unreported, **options
    )
    disk.crash()
    return disk


def records_in(content):
    batches = (each for each in split_batches(content) if not each.header.is_control)
    return [record for batch in batches for record in iterate_records(batch)]


def records_on(disk, partition):
    directory = DATA / f"web-{partition}"
    names = sorted(name for name in disk.list(directory) if name.endswith(".log"))
    return records_in(b"".join(disk.read(directory / name) for name in names))
