"""The applications that run throughout. Each keeps its client until that raises an error.

Their topics are limited by size, not by age, so a slow machine expires no unread record.
"""

import asyncio
import itertools
import time
from collections.abc import Awaitable, Callable, Iterator
from typing import Final

from ottla.client import ABSENT, ConflictError, Job, Keys, Producer, Worker
from ottla.model.limits import MIB
from ottla.model.topic_names import SCHEDULED_RECORDS
from tests.checks.soak.deployment import TRANSIENT, Site
from tests.checks.soak.ledger import ABORTED, Ledger, SoakError
from tests.checks.soak.mirroring import MIRRORED_TOPIC, MirroredLedger
from tests.checks.soak.visits import member, receive, send

USER: Final = "shop"
KEYS_TOPIC: Final = "shop-keys"
LIVE_KEYS: Final = 50
RECORDS_PER_S: Final = 25
BURST_RECORDS_MAX: Final = 500
PAUSE_S: Final = 0.5
STAY_S: Final = 10
"""A reader that comes and goes catches up, and also reads what is written in this time."""

DRAIN_TIMEOUT_S: Final = 180

_BY_SIZE: Final = {"retention.bytes": str(MIB // 2)}
_ARCHIVED: Final = {
    "remote.storage.enable": "true",
    "segment.ms": "10000",
    "local.retention.ms": "1000",
    "retention.bytes": str(MIB),
}


class Residents:
    """Writers and readers of a group, a queue, transactions, the archive, keys and a copy."""

    def __init__(self, site: Site, source: str) -> None:
        """``source`` is the address of the cluster that is mirrored."""
        self._site = site
        self._source = source
        self._login = site.login(USER)
        self._events = Ledger("shop-events")
        self._payments = Ledger("shop-payments")
        self._jobs = Ledger("shop-jobs")
        self._archived = Ledger("shop-archived")
        self._mirrored = MirroredLedger(MIRRORED_TOPIC)
        self._ledgers = {
            "group records": self._events,
            "committed records": self._payments,
            "jobs": self._jobs,
            "archived records": self._archived,
            "mirrored records": self._mirrored,
        }
        self._done: asyncio.Queue[bytes] = asyncio.Queue()
        self._next_key = 0
        self._is_writing = True

    @property
    def work(self) -> dict[str, int]:
        return {feature: ledger.received for feature, ledger in self._ledgers.items()}

    async def create(self) -> None:
        await self._site.add_user(USER)
        await self._site.allow(USER, SCHEDULED_RECORDS)
        for ledger in (self._events, self._payments, self._jobs):
            await self._site.add_topic(ledger.topic, _BY_SIZE)
        await self._site.admin.create_queue(
            self._jobs.topic, configs={"share.delivery.count.limit": "100"}
        )
        await self._site.add_topic(self._archived.topic, _ARCHIVED)
        await self._site.add_topic(KEYS_TOPIC, {"key.index": "true", "cleanup.policy": "compact"})

    async def run(self, ending: asyncio.Event) -> None:
        """Write until ``ending``, then read what is left; raises if a record is lost."""
        readers = [
            (self._read, self._events),
            (self._read, self._payments),
            (self._read, self._mirrored),
            (self._read_at_times, self._events),
            (self._read_at_times, self._archived),
            (self._work,),
            (self._count_jobs,),
        ]
        async with asyncio.TaskGroup() as tasks:
            reading = [tasks.create_task(self._restarting(*each)) for each in readers]
            writers = (self._produce, self._transact, self._write_keys)
            writing = [tasks.create_task(self._restarting(each)) for each in writers]
            writing.append(tasks.create_task(self._produce_at_source()))
            await ending.wait()
            self._is_writing = False
            if (await asyncio.wait(writing, timeout=DRAIN_TIMEOUT_S))[1]:
                raise SoakError(f"a writer did not finish within {DRAIN_TIMEOUT_S} s")
            for _ in range(DRAIN_TIMEOUT_S):
                if any(ledger.missing for ledger in self._ledgers.values()):
                    await asyncio.sleep(1)
            for task in reading:
                task.cancel()
        for ledger in self._ledgers.values():
            ledger.close()

    async def check_keys(self, topic: str) -> None:
        """After :meth:`run`, check that a topic has the live keys, and not those before them."""
        first_live = self._next_key - LIVE_KEYS
        async with Keys(topic, **self._login) as keys:
            for number in range(max(0, first_live - LIVE_KEYS), self._next_key):
                if (await _offset_of(keys, number) != ABSENT) != (number >= first_live):
                    raise SoakError(f"{topic}: key {number} is lost, or back after its deletion")

    async def _restarting(self, client: Callable[..., Awaitable[None]], *arguments: Ledger) -> None:
        """The run's check of progress bounds these retries."""
        while True:
            try:
                return await client(*arguments)
            except TRANSIENT as error:
                if asyncio.current_task().cancelling():
                    raise asyncio.CancelledError from error
                self._site.count_error(client, error)
            await asyncio.sleep(1)

    def _counts(self) -> Iterator[int]:
        """Yield how many records are due, so that logs do not vary with the machine's load."""
        now_s = time.monotonic()
        while self._is_writing:
            before_s, now_s = now_s, time.monotonic()
            yield min(1 + int((now_s - before_s) * RECORDS_PER_S), BURST_RECORDS_MAX)

    async def _produce(self) -> None:
        async with Producer(**self._login) as producer:
            for count in self._counts():
                for ledger in (self._events, self._archived, self._jobs):
                    await send(producer, ledger, count)
                await send(producer, self._jobs, 1, delay=2)
                self._site.work["scheduled jobs"] += 1
                await asyncio.sleep(PAUSE_S)

    async def _produce_at_source(self) -> None:
        """Not restarted, because a record that failed would shift the offsets."""
        async with Producer(self._source) as producer:
            for count in self._counts():
                await send(producer, self._mirrored, count)
                await asyncio.sleep(PAUSE_S)

    async def _transact(self) -> None:
        topic = self._payments.topic
        async with Producer(transactional_id=topic, **self._login) as producer:
            for count in self._counts():
                await producer.begin_transaction()
                await producer.send_and_wait(topic, ABORTED)
                await producer.abort_transaction()
                self._site.work["aborted transactions"] += 1
                with self._payments.sending(count) as values:
                    async with producer.transaction():
                        for value in values:
                            await producer.send(topic, value, key=value[:8])
                await asyncio.sleep(2 * PAUSE_S)

    async def _write_keys(self) -> None:
        """Create a key and delete the oldest. An earlier client may have done either already."""
        async with Keys(KEYS_TOPIC, **self._login) as keys:
            for turn in itertools.count():
                number, oldest = self._next_key, self._next_key - LIVE_KEYS
                if await _offset_of(keys, number) == ABSENT:
                    await keys.put(str(number), str(number), if_offset=ABSENT)
                try:
                    await keys.put(str(number), b"rejected", if_offset=ABSENT)
                except ConflictError:
                    self._site.work["keys"] += 1
                else:
                    raise SoakError(f"{KEYS_TOPIC}: key {number} was created twice")
                if (offset := await _offset_of(keys, oldest)) != ABSENT:
                    await keys.delete(str(oldest), if_offset=offset)
                elif turn and oldest >= 0:
                    raise SoakError(f"{KEYS_TOPIC}: key {oldest} is lost")
                self._next_key += 1
                if not self._is_writing:
                    return
                await asyncio.sleep(PAUSE_S)

    async def _read(self, ledger: Ledger) -> None:
        async with member(ledger.topic, self._login) as consumer:
            while True:
                await receive(consumer, ledger)

    async def _read_at_times(self, ledger: Ledger) -> None:
        """Rebalance a group; or, as its only member, read what has left the brokers' disks."""
        while True:
            await asyncio.sleep(45)
            due = ledger.received + len(ledger.missing) + STAY_S * RECORDS_PER_S
            async with member(ledger.topic, self._login) as consumer:
                while ledger.received < due:
                    await receive(consumer, ledger)
                consumer.rewind()

    async def _work(self) -> None:
        async def work(value: bytes, job: Job) -> None:
            if job.attempt == 1 and value.endswith(b"0"):
                self._site.work["retried jobs"] += 1
                job.retry(after=1)
            self._done.put_nowait(value)  # an error raised here would only fail the job

        await Worker(self._jobs.topic, work, slots=8, **self._login).run(handle_signals=False)

    async def _count_jobs(self) -> None:
        while True:
            if not self._jobs.receive_job(await self._done.get()):
                self._site.work["jobs that ran twice"] += 1


async def _offset_of(keys: Keys, number: int) -> int:
    """Return the offset of a key, whose value must be the key itself."""
    record = await keys.get(str(number))
    if record is not None and record.value != str(number).encode():
        raise SoakError(f"key {number} has the value {record.value!r}")
    return ABSENT if record is None else record.offset
