"""A group, a queue and keys that are used while the cluster is being hurt.

Each application remembers what it was told, and starts a new client after an error. A commit hides
the loss of the one before it, so besides a real member, many groups commit only once.
"""

import asyncio
import itertools
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, Self

from ottla.client import (
    ABSENT,
    Admin,
    ConflictError,
    Consumer,
    Keys,
    NewTopic,
    OttlaError,
    Producer,
    TopicPartition,
    Worker,
)
from tests.checks.chaos.cluster import ASK_AGAIN_S, HEALED_TIMEOUT_S
from tests.checks.soak.ledger import Ledger
from tests.checks.soak.visits import receive, send
from tests.support.polling import until

EVENTS, JOBS, KEYS = "events", "jobs", "keys"
TOPICS: Final = (EVENTS, JOBS, KEYS)
PARTITIONS: Final = 2
PAUSE_S: Final = 0.05


class Applications:
    """See the module; an asynchronous context manager."""

    def __init__(self, bootstrap: str) -> None:
        self.work: Counter[str] = Counter()
        """What was confirmed so far, by application."""
        self._bootstrap = bootstrap
        self._events, self._jobs = Ledger(EVENTS), Ledger(JOBS)
        self._runs: asyncio.Queue[bytes] = asyncio.Queue()
        self._numbers = itertools.count(1)
        self._member_offsets: dict[TopicPartition, int] = {}
        self._group_offsets: dict[str, int] = {}
        self._key_offsets: dict[str, int] = {}
        self._is_writing = True
        self._writers: list[asyncio.Task[None]] = []
        self._readers: list[asyncio.Task[None]] = []

    async def __aenter__(self) -> Self:
        async with Admin(self._bootstrap) as admin:
            indexed = NewTopic(KEYS, PARTITIONS, configs={"key.index": "true"})
            await admin.create_topics([NewTopic(EVENTS, PARTITIONS), indexed])
            await admin.create_queue(JOBS, partitions=PARTITIONS)
        self._writers = [*map(self._start, (self._produce, self._commit_once, self._put_keys))]
        self._readers = [*map(self._start, (self._consume, self._run_jobs, self._count_jobs))]
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in (tasks := [*self._writers, *self._readers]):
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def wait_working(self) -> None:
        """Wait until each application has more work confirmed."""
        before = self.work.copy()
        names = ("records", "commits", "single commits", "jobs", "keys")
        await self._until(lambda: all(self.work[name] > before[name] for name in names))

    async def finish(self) -> None:
        """Stop writing, and wait until every record is read and every job is finished."""
        self._is_writing = False
        await self._until(lambda: all(task.done() for task in self._writers))
        await self._until(lambda: not self._events.missing and not self._jobs.missing)
        async with Admin(self._bootstrap) as admin:
            await until(lambda: is_drained(admin, JOBS), interval_s=ASK_AGAIN_S)
        await self.__aexit__()

    async def check_stored(self) -> None:
        """After :meth:`finish`, check that the cluster has everything that it confirmed."""
        async with Admin(self._bootstrap) as admin, Keys(KEYS, self._bootstrap) as keys:
            self._check_member_offsets(await admin.group_offsets(EVENTS, self._member_offsets))
            for group, offset in self._group_offsets.items():
                found = await admin.group_offsets(group)
                assert [each.offset for each in found.values()] == [offset], group
            records = await keys.get_many(list(self._key_offsets))
            assert [each and (each.value.decode(), each.offset) for each in records] == [
                *self._key_offsets.items()
            ]
            await until(lambda: is_drained(admin, JOBS), "finished jobs are back", interval_s=0.1)

    async def _until(self, condition: Callable[[], bool]) -> None:
        def holds() -> bool:
            for task in (*self._writers, *self._readers):
                if task.done():
                    task.result()
            return condition()

        def state() -> str:
            return f"{self.work}; missing: {self._events.missing[:5]}, {self._jobs.missing[:5]}"

        await until(holds, state, timeout_s=HEALED_TIMEOUT_S, interval_s=ASK_AGAIN_S)

    def _start(self, application: Callable[[], Awaitable[None]]) -> asyncio.Task[None]:
        async def restarting() -> None:
            while not asyncio.current_task().cancelling():
                with suppress(OttlaError):
                    return await application()
                await asyncio.sleep(ASK_AGAIN_S)
            return None

        return asyncio.create_task(restarting())

    async def _produce(self) -> None:
        async with Producer(self._bootstrap) as producer:
            while self._is_writing:
                for ledger in (self._events, self._jobs):
                    await send(producer, ledger, 3)
                self.work["records"] += 6
                await asyncio.sleep(PAUSE_S)

    async def _consume(self) -> None:
        async with Consumer(
            EVENTS,
            bootstrap_servers=self._bootstrap,
            group_id=EVENTS,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
        ) as consumer:
            while True:
                await receive(consumer, self._events)
                self._check_member_offsets(await consumer.committed(self._member_offsets))
                positions = {each: await consumer.position(each) for each in consumer.assignment()}
                await consumer.commit(positions)
                self._member_offsets |= positions
                self.work["commits"] += bool(positions)
                await asyncio.sleep(PAUSE_S)

    def _check_member_offsets(self, committed) -> None:
        for partition, offset in self._member_offsets.items():
            found = committed[partition]
            assert found is not None, f"the commit of {partition} at {offset} is lost"
            assert found.offset >= offset, f"{partition} went back from {offset} to {found.offset}"

    async def _commit_once(self) -> None:
        async with Admin(self._bootstrap) as admin:
            while self._is_writing:
                group = f"once-{(offset := next(self._numbers))}"
                await admin.alter_group_offsets(group, {TopicPartition(EVENTS, 0): offset})
                self._group_offsets[group] = offset
                self.work["single commits"] += 1
                await asyncio.sleep(2 * PAUSE_S)

    async def _put_keys(self) -> None:
        async with Keys(KEYS, self._bootstrap) as keys:
            while self._is_writing:
                key = str(next(self._numbers))
                self._key_offsets[key] = (await keys.put(key, key, if_offset=ABSENT)).offset
                with suppress(ConflictError):
                    await keys.put(key, "twice", if_offset=ABSENT)
                    raise AssertionError(f"key {key} was created twice")
                self.work["keys"] += 1
                await asyncio.sleep(PAUSE_S)

    async def _run_jobs(self) -> None:
        async def run(value: bytes) -> None:
            self._runs.put_nowait(value)  # an error raised here would only fail the job

        worker = Worker(JOBS, run, bootstrap_servers=self._bootstrap, slots=8)
        await worker.run(handle_signals=False)

    async def _count_jobs(self) -> None:
        while True:
            is_new = self._jobs.receive_job(await self._runs.get())
            self.work["jobs" if is_new else "repeated jobs"] += 1


async def is_drained(admin: Admin, queue: str) -> bool:
    """Whether every partition of a queue is available and has no unfinished job."""
    with suppress(OttlaError):
        described = await admin.describe_queue(queue)
        return not (described.unfinished or described.unavailable)
    return False
