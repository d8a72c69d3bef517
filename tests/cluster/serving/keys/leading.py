"""Two brokers with the indexed topic ``orders``, and short ways to call either as its leader."""

import asyncio
import sqlite3
from itertools import count
from random import Random

from ottla.cluster.api.keys import HistoryRange, KeyPartition
from ottla.cluster.serving.keys.admission import KeyAdmission
from ottla.cluster.serving.keys.index import IndexContext
from ottla.cluster.serving.keys.indexes import KeyIndexes
from ottla.cluster.serving.keys.leader import LocalKeys
from ottla.cluster.serving.keys.sizes import KeyIndexSizes
from ottla.cluster.serving.services.produce import BrokerProduceService
from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.common.runtime.scheduler import Scheduler
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.publishers import publisher_id
from ottla.storage.keys.index_file import Connections, IndexFile
from ottla.storage.keys.listing import FIRST_DIGEST
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.world import until
from tests.support.batches import TIMESTAMP_MS, batch

LONG_MS = 120_000
LAG_OFFSETS = 50
MAX_BYTES = 1 << 20
_NAMES = count()


def request(*pairs, name=None, number=1, timestamp_ms=TIMESTAMP_MS, **options):
    """Return a publisher's batch; by default, each is from another publisher."""
    producer_id = publisher_id("", name or str(next(_NAMES)))
    builder = BatchBuilder(
        producer_id=producer_id, producer_epoch=0, base_sequence=number, **options
    )
    for key, value in pairs:
        builder.append(key=key, value=value, headers=(), timestamp_ms=timestamp_ms)
    return builder.build()


async def started(work):
    """Return a task that has done all that needs no thread and no timer."""
    task = asyncio.ensure_future(work)
    for _ in range(100):
        await asyncio.sleep(0)
    return task


class Node:
    """The keys of one broker. Its index advances only when a request waits for it."""

    def __init__(self, world, limits):
        self.world = world
        self.thread = world.make_thread()
        self.failures = []
        self.tasks = TaskSupervisor(lambda _, error: self.failures.append(error))
        connections = Connections(
            lambda _: sqlite3.connect(":memory:", isolation_level=None), open_max=8
        )
        self.indexes = KeyIndexes(
            IndexContext(
                sizes=KeyIndexSizes(interval_ms=LONG_MS, lag_offsets=LAG_OFFSETS),
                clock=world.clock,
                random=Random(0),
                thread=self.thread,
                readers=world.readers,
                file_of=lambda it: IndexFile(it.log.directory, "test", connections, world.disk),
                is_hosted=lambda it: world.replicas.partitions.get(it.topic_partition) is it,
                count_rebuild=lambda: None,
            )
        )
        world.replicas.index_needed = self.indexes.of
        world.fetcher.is_index_behind = self.indexes.is_behind
        world.produce = BrokerProduceService(
            world.replicas,
            commits=world.waiters.commits,
            clock=world.clock,
            accepts_publishers=True,
            admit_keys=KeyAdmission(self.indexes, world.metadata).admit,
        )
        self.keys = LocalKeys(
            world.replicas,
            self.indexes,
            produce=world.produce,
            confirmations=world.streams.confirmations,
            waiters=world.waiters,
            clock=world.clock,
            readers=world.readers,
            remove_later=world.maintenance.remove_later,
            tasks=self.tasks,
            limits=limits,
        )
        self.tasks.run("indexes", self.indexes.run())

    async def stop(self):
        self.tasks.cancel_all()
        await until(lambda: not self.tasks.names)
        self.thread.shutdown()
        assert not self.failures

    @property
    def partition(self):
        return self.world.partition("orders")

    def at(self, timeout_ms=LONG_MS):
        it = self.partition
        return KeyPartition(it.topic_partition, it.topic_id, it.leader.leader_epoch, timeout_ms)

    async def get(self, key, timeout_ms=LONG_MS):
        record = (await self.keys.get(self.at(timeout_ms), [key], max_bytes=MAX_BYTES))[key]
        return record and (record.offset, record.value)

    async def put(self, key, value, if_offset=None):
        conditions = {} if if_offset is None else {key: if_offset}
        return (await self.append(request((key, value)), conditions))[0]

    async def append(self, sent, conditions, timeout_ms=LONG_MS):
        return await self.keys.append(self.at(timeout_ms), sent, conditions)

    async def wait(self, after, wait_ms=LONG_MS):
        found = await self.keys.wait(self.at(), after, wait_ms=wait_ms, max_bytes=MAX_BYTES)
        return {key: record and record.value for key, record in found.items()}

    async def history(self, key, max_bytes=MAX_BYTES, **wanted):
        page = await self.keys.history(self.at(), HistoryRange(key, **wanted), max_bytes=max_bytes)
        return [record.offset for record in page[0]], page[1]

    async def page(self, start=FIRST_DIGEST, *, limit=100, max_bytes=MAX_BYTES, work_ms=LONG_MS):
        bounds = {"limit": limit, "max_bytes": max_bytes, "work_ms": work_ms}
        return await self.keys.list_keys(self.at(), start, **bounds)

    async def listed(self, start=FIRST_DIGEST, **bounds):
        """Return the keys of all pages, sorted."""
        keys = []
        while start is not None:
            some, start = await self.page(start, **bounds)
            keys += some
        return sorted(keys)

    def write(self, key, value, *, transaction=None):
        """Append without a condition, and without waiting for the commit."""
        options = {"producer_id": transaction, "producer_epoch": 0, "transactional": True}
        sent = batch(value, key=key, **(options if transaction else {}))
        self.partition.append([RecordBatch.at(sent)], acks=-1)

    def end(self, transaction, *, aborted=False):
        marker = marker_batch(
            MarkerRecord(aborted, 0),
            producer_id=transaction,
            producer_epoch=0,
            timestamp_ms=TIMESTAMP_MS,
        )
        self.partition.append([marker], acks=-1)


class KeyPair(Pair):
    """``first`` leads at the start."""

    async def open(self, limits=None, **configs):
        Scheduler(asyncio.get_running_loop(), lambda: 0.0)  # so that `started` needs no CPU time
        await self.start()
        self.first, self.second = Node(self.one, limits), Node(self.two, limits)
        await self.put_orders(key_index="true", **configs)
        assert await self.first.get(b"opens the index") is None
        return self.first

    async def stop(self):
        await self.first.stop()
        await self.second.stop()
        await super().stop()

    @property
    def pipe(self):
        """From the second broker to the first."""
        return self.two.pipes[-1]
