"""``Admin`` lists jobs in each state, and cancels, advances and purges them beside a worker."""

import asyncio
import os
import socket
import time
from contextlib import asynccontextmanager
from uuid import uuid4

import pytest

from ottla.client import Admin, Producer, Worker
from ottla.model.errors import GroupIdNotFoundError, InvalidRequestError

pytestmark = [pytest.mark.integration, pytest.mark.slow]

HOUR_S = 3_600


class Queue:
    """Its worker holds a job ``hold``, retries ``fail`` in an hour, and rejects ``reject``."""

    def __init__(self, address, admin, producer):
        self.address, self.admin, self.producer = address, admin, producer
        self.name = f"jobs-{uuid4().hex[:8]}"
        self.ran = []
        self.released = asyncio.Event()

    async def send(self, *values, **options):
        sent = [await self.producer.send(self.name, value, **options) for value in values]
        await asyncio.gather(*sent)

    @asynccontextmanager
    async def worker(self, slots=4):
        async def run(value, job):
            self.ran.append(value)
            if value == b"hold":
                await self.released.wait()
            elif value == b"fail" and job.attempt == 1:
                job.retry(after=HOUR_S)
            elif value.startswith(b"reject"):
                job.reject(f"no address in {value.decode()}")

        options = {"bootstrap_servers": self.address, "client_id": "mailer", "slots": slots}
        async with Worker(self.name, run, **options):
            try:
                yield
            finally:
                self.released.set()

    async def jobs(self, state, **options):
        """Follow the cursors."""
        found, cursor = [], None
        while True:
            page = await self.admin.list_jobs(self.name, state, cursor=cursor, **options)
            assert len(page.jobs) <= options.get("limit", 100)
            found += page.jobs
            if (cursor := page.next_cursor) is None:
                return found

    async def values(self, state, **options):
        return [job.value for job in await self.jobs(state, **options)]

    async def wait_for(self, state, count=1):
        async with asyncio.timeout(30):
            while len(found := await self.jobs(state)) != count:  # noqa: ASYNC110
                await asyncio.sleep(0.02)
        return found

    async def finish(self):
        """Wait until a job that is sent now has run; return the values that ran before it."""
        await self.send(b"last", partition=0)
        async with asyncio.timeout(30):
            while b"last" not in self.ran or await self.unfinished():  # noqa: ASYNC110
                await asyncio.sleep(0.02)
        return sorted(value for value in self.ran if value != b"last")

    async def unfinished(self):
        queue = await self.admin.describe_queue(self.name)
        return queue.unfinished


@pytest.fixture
async def queue(ottla_shared_broker):
    address = ottla_shared_broker.grpc
    async with Admin(address) as admin, Producer(address) as producer:
        queue = Queue(address, admin, producer)
        await admin.create_queue(queue.name, partitions=2)
        yield queue


async def test_a_running_job_has_its_worker_and_the_time_of_delivery(queue):
    await queue.send(b"hold", timestamp_ms=int(time.time() - HOUR_S) * 1000)
    async with queue.worker():
        (job,) = await queue.wait_for("running")

        assert job.worker == f"mailer at {socket.gethostname()}:{os.getpid()} (127.0.0.1)"
        assert (job.attempts, job.since_ms) == (1, pytest.approx(time.time() * 1000, abs=60_000))
        assert (await queue.admin.describe_job(queue.name, job.id)).worker == job.worker
        assert await queue.admin.cancel_jobs(queue.name, [job.id]) == 0


async def test_a_retrying_job_has_its_error_and_next_attempt_and_can_run_now(queue):
    await queue.send(b"fail")
    async with queue.worker():
        (job,) = await queue.wait_for("retrying")
        assert job.due_ms == pytest.approx((time.time() + HOUR_S) * 1000, abs=60_000)
        assert job.error

        assert await queue.admin.run_jobs_now(queue.name, [job.id]) == 1
        assert await queue.finish() == [b"fail", b"fail"]
    assert await queue.admin.describe_job(queue.name, job.id) is None
    history = await queue.admin.job_history(queue.name)
    assert [sum(each.finished for each in history), sum(each.failed for each in history)] == [2, 1]


async def test_a_job_that_is_cancelled_before_any_worker_joined_never_runs(queue):
    await queue.send(b"a", b"b", b"c", partition=1)
    _, second, _ = await queue.jobs("waiting")

    assert await queue.admin.cancel_jobs(queue.name, [second.id, f"{queue.name}:1:3"]) == 1
    assert await queue.values("waiting") == [b"a", b"c"]
    await queue.send(b"d", partition=1)
    async with queue.worker():
        assert await queue.finish() == [b"a", b"c", b"d"]


async def test_purge_beside_a_worker_counts_waiting_retrying_and_scheduled_jobs(queue):
    async with queue.worker(slots=1):
        await queue.send(b"fail")
        await queue.wait_for("retrying")
        await queue.send(b"hold")
        await queue.wait_for("running")
        await queue.send(*[b"waiting"] * 5)
        await queue.send(b"later", b"later", delay=HOUR_S)
        await queue.wait_for("waiting", 5)  # The worker returns what it has prefetched.

        assert await queue.admin.purge_queue(queue.name) == 8
        assert await queue.admin.purge_queue(queue.name) == 0
        queue.released.set()
        assert await queue.finish() == [b"fail", b"hold"]


async def test_purge_does_not_count_transaction_markers(queue):
    async with Producer(queue.address, transactional_id=queue.name) as producer:
        for _ in range(2):
            async with producer.transaction():
                await producer.send(queue.name, b"a", partition=0)
    await queue.wait_for("waiting", 2)

    assert await queue.admin.purge_queue(queue.name) == 2


async def test_scheduled_jobs_are_paged_by_due_time_without_replaced_ones(queue):
    for number in (3, 9, 1, 4, 0, 2):
        await queue.send(b"%d" % number, delay=HOUR_S + 60 * number, schedule_id=f"a:/ {number}")
    await queue.send(b"5", delay=HOUR_S + 300, schedule_id="a:/ 9", headers={"via": "shop"})
    jobs = await queue.jobs("scheduled", limit=2)

    assert [job.value for job in jobs] == [b"%d" % number for number in range(6)]
    assert jobs[5].headers == (("via", b"shop"),)
    assert await queue.admin.describe_job(queue.name, jobs[5].id) == jobs[5]
    assert await queue.jobs("scheduled", search="a:/ 9") == [jobs[5]]
    assert (await queue.admin.describe_queue(queue.name)).scheduled == 6


async def test_scheduled_jobs_are_cancelled_or_delivered_at_once(queue):
    await queue.send(b"a", b"b", b"c", delay=HOUR_S)
    first, second, _ = await queue.jobs("scheduled")

    assert await queue.admin.cancel_jobs(queue.name, [first.id, "scheduled:missing"]) == 1
    assert await queue.admin.run_jobs_now(queue.name, [first.id, second.id]) == 1
    assert [job.value for job in await queue.wait_for("waiting")] == [b"b"]
    assert [job.value for job in await queue.wait_for("scheduled")] == [b"c"]


@pytest.mark.parametrize("state", ["waiting", "scheduled", "dead"])
async def test_pages_of_a_search_have_each_match_once(queue, state):
    values = [b"reject %s %d" % (b"Ada" if n % 3 else b"Bob", n) for n in range(20)]
    for partition in (0, 1):
        delay = {"delay": HOUR_S} if state == "scheduled" else {}
        await queue.send(*values[partition::2], partition=partition, **delay)
    if state == "dead":
        async with queue.worker():
            await queue.wait_for("dead", 20)

    found = await queue.values(state, search="bOB", limit=3)

    assert sorted(found) == sorted(values[::3])


@pytest.mark.parametrize("delay", [{}, {"delay": HOUR_S}], ids=["waiting", "scheduled"])
async def test_large_jobs_make_short_pages_and_none_is_left_out(queue, delay):
    await queue.send(*[bytes([n]) * 900_000 for n in range(12)], partition=0, **delay)
    state = "scheduled" if delay else "waiting"

    assert len((await queue.admin.list_jobs(queue.name, state)).jobs) < 12
    assert [value[0] for value in await queue.values(state)] == list(range(12))


async def test_a_new_queue_has_no_scheduled_jobs_of_a_deleted_one(queue):
    await queue.send(b"a", delay=HOUR_S)
    await queue.admin.delete_queue(queue.name)
    await queue.admin.create_queue(queue.name)

    assert await queue.admin.count_scheduled(queue.name) == 0


@pytest.mark.parametrize(
    ("job_id", "reason"),
    [("17", "dead job"), ("mail", "not the id"), ("other:0:1", "does not read")],
)
async def test_a_wrong_id_is_rejected_before_anything_is_cancelled(queue, job_id, reason):
    await queue.send(b"a", partition=0)

    with pytest.raises(InvalidRequestError, match=reason):
        await queue.admin.cancel_jobs(queue.name, [f"{queue.name}:0:0", job_id])
    assert await queue.values("waiting") == [b"a"]


async def test_purging_a_missing_queue_fails(queue):
    with pytest.raises(GroupIdNotFoundError, match="no queue"):
        await queue.admin.purge_queue("missing")
