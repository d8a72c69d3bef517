"""The delivery service in virtual time and without threads, so that a test sees each wake-up."""

import asyncio
import inspect
from contextlib import suppress
from functools import wraps

from ottla.cluster.api.services import PartitionFetched
from ottla.cluster.api.share import AcquireLimits
from ottla.cluster.replicas.reads.reading import ConsumerReader
from ottla.cluster.replicas.rounds.log_syncs import LogSyncs
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.common.record.batch import RecordBatch, split_batches
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.common.runtime.worker import NOTHING
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from simulation.loop import let_pass, now_ms, run_in_virtual_time
from tests.cluster.coordination.delivery.sharing import GROUP, JOBS, Coordinator, Forwarder, Sharing
from tests.cluster.world import ME, OTHER, START_MS, UPTIME_MS
from tests.support.batches import batch
from tests.support.virtual_time import Threads

SECOND = TopicPartition("jobs", 1)
WAITS = "waits"
"""The outcome of a fetch that has not returned."""


def in_timed_world(test):
    """Run a test with a :class:`Timed` as its first argument."""

    async def scenario(**named):
        world = Timed()
        await world.start()
        await test(world, **named)
        await world.stop()

    @wraps(test)
    def run(**named):
        run_in_virtual_time(scenario(**named))

    run.__signature__ = inspect.Signature(list(inspect.signature(test).parameters.values())[1:])
    return run


async def rest():
    """Let everything run that waits for no timer."""
    rested = asyncio.Event()
    asyncio.get_running_loop().call_later(0, rested.set)
    await rested.wait()


async def ms_until(awaitable):
    started_ms = now_ms()
    await asyncio.wait_for(awaitable, 60)
    return now_ms() - started_ms


async def fetching(member, records=100, *, wait_ms=60_000, reservation=None, **limits):
    """Start a fetch, and return its task when it has returned or waits."""
    limits = {"max_bytes": 1 << 20, "max_records": records, "max_wait_ms": wait_ms, **limits}
    acquiring = member.session.acquire(AcquireLimits(**limits), reservation=reservation)
    task = asyncio.create_task(acquiring)
    await rest()
    return task


async def outcome(fetch):
    """Return the first offset, end offset and delivery count of each range, and error types."""
    await rest()
    if not fetch.done():
        return WAITS
    return [
        (each.first_offset, each.end_offset, each.delivery_count)
        for result in fetch.result()
        for each in result.acquired
    ] + [type(result.error) for result in fetch.result() if result.error]


async def taken(member, records=100, **limits):
    """Return the outcome of a fetch that does not wait."""
    return await outcome(await fetching(member, records, wait_ms=0, **limits))


class LoopClock:
    def now_ms(self):
        return UPTIME_MS + now_ms()

    def wall_ms(self):
        return START_MS + now_ms()

    confirmed_ms = expiry_ms = wall_ms


class LoopWorker:
    """A ``Worker`` whose rounds run on the event loop. They must wait without a timeout."""

    def __init__(self):
        self._inbox = asyncio.Queue()
        self.put, self.waiting = self._inbox.put_nowait, self._inbox.qsize

    def take(self):
        return self._inbox.get_nowait() if self.waiting() else NOTHING

    def start(self, rounds):
        return asyncio.create_task(self._run(rounds))

    def close(self):
        pass

    async def _run(self, rounds):
        with suppress(StopIteration):
            next(rounds)
            while True:
                rounds.send(await self._inbox.get())


class Reader(ConsumerReader):
    """Records its reads, which can be slow, fail, or wait for the archive."""

    def __init__(self, *arguments, **named):
        super().__init__(*arguments, **named)
        self.places, self.sizes, self.times_ms = [], [], []
        self.failure, self.is_downloading = None, False
        self._held, self._released = None, asyncio.Event()

    def hold(self, offset, partition=JOBS):
        """Let reads from this offset wait for :meth:`release`."""
        self._held = partition, offset

    def release(self):
        self._released.set()

    async def read(self, requested, offset, max_bytes, **limits):
        self.places.append((requested.topic_partition, offset))
        self.sizes.append(max_bytes)
        self.times_ms.append(now_ms())
        if self.places[-1] == self._held:
            await self._released.wait()
        if self.failure is not None:
            raise self.failure
        if self.is_downloading:
            empty = super().read(requested, offset, 0, minimum_one=False)
            return replace(empty, is_downloading=True)
        read = super().read(requested, offset, max_bytes, **limits)
        return read if isinstance(read, PartitionFetched) else await read


class SlowCoordinator(Coordinator):
    """Records the time of each call, which takes ``delay_ms``."""

    def __init__(self):
        super().__init__()
        self.calls, self.delay_ms = [], 0
        self.before_write = lambda: None
        self.reads, self.read_failures = [], []

    async def read(self, group_id, partitions):
        self.reads += partitions
        await self._call("read")
        if self.read_failures:
            return [self.read_failures.pop(0)] * len(partitions)
        return await super().read(group_id, partitions)

    async def write(self, group_id, partitions):
        await self._call("write")
        self.before_write()
        return await super().write(group_id, partitions)

    async def _call(self, kind):
        self.calls.append((kind, now_ms()))
        await let_pass(self.delay_ms)

    def reset(self, offset):
        self.only.reset(next(self.epochs), offset, 0)


class SlowForwarder(Forwarder):
    """Records the time and the record count of each append, which takes ``delay_ms``."""

    def __init__(self, world):
        super().__init__(world)
        self.times_ms, self.counts, self.delay_ms = [], [], 0
        self.failures = []
        """For each of the next appends, its error or ``None``."""

    async def append(self, topic_partition, batch, **options):
        self.times_ms.append(now_ms())
        self.counts.append(RecordBatch.at(batch).header.record_count)
        await let_pass(self.delay_ms)
        if self.failures and (failure := self.failures.pop(0)):
            raise failure
        return await super().append(topic_partition, batch, **options)


class Timed(Sharing):
    """Its ``decoders`` are the threads that trim and decode large batches."""

    journal_file_bytes = ()

    def make_clock(self):
        return LoopClock()

    def make_thread(self):
        return Threads()

    def make_rounds(self):
        syncs = LogSyncs(instruments=self.counted, worker=LoopWorker(), threads=1)
        return Rounds(instruments=self.counted, syncs=syncs, worker=LoopWorker())

    def make_context(self):
        asyncio.get_running_loop().default_executor = Threads()
        self.reader = Reader(self.replicas, readers=self.readers)
        self.forwarder, self.decoders, self.lease_checks_ms = SlowForwarder(self), Threads(), set()
        return replace(
            super().make_context(),
            holds_lease=self._holds_lease,
            reader=self.reader,
            threads=self.decoders,
            store=SlowCoordinator(),
            forwarder=self.forwarder,
        )

    def _holds_lease(self):
        self.lease_checks_ms.add(now_ms())
        return self.has_lease

    async def join(self, *partitions, **names):
        member = self.member(*partitions, **names)
        await rest()
        return member

    async def holder(self, *batches, records=1_000):
        """Send batches, and return a new member that has acquired their first records."""
        for each in batches:
            await self.send(each)
        member = await self.join()
        await taken(member, records)
        return member

    async def fetches(self, count, *partitions, **limits):
        """Return the fetches of new members."""
        return [await fetching(await self.join(*partitions), **limits) for _ in range(count)]

    async def append_unchecked(self, *batches):
        """Append what no producer may send, or not without a transaction coordinator."""
        for each in batches:
            sent = split_batches(each) if isinstance(each, bytes) else [each]
            self.partition("jobs").append(sent, acks=-1)
        await rest()

    async def bounce_leader(self):
        """Become the leader again, without the state and the cached batches."""
        await self.move_leader(OTHER)
        await self.move_leader(ME)

    def shared(self, group_id=GROUP):
        return self.delivery.load(group_id, JOBS)


def in_transaction(*values, **options):
    return batch(
        *values, producer_id=7, producer_epoch=0, sequence=0, transactional=True, **options
    )


def abort_marker():
    record = MarkerRecord(aborted=True, coordinator_epoch=0)
    return marker_batch(record, producer_id=7, producer_epoch=0, timestamp_ms=START_MS)
