"""Lists and purges are complete when scheduled jobs exceed one slice of a scan, or one request."""

import os
import random
import time

import pytest

from ottla.client import Admin, Producer
from ottla.cluster.coordination.scheduling.jobs import PURGED_MAX

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]

COUNT = int(os.environ.get("SCHEDULED_JOBS", 2 * PURGED_MAX + 1))


async def test_pages_have_the_earliest_jobs_and_a_purge_counts_all(ottla_broker):
    order, first_ms = random.Random(1).sample(range(COUNT), COUNT), int(time.time() + 86_400) * 1000
    async with Admin(ottla_broker.grpc) as admin, Producer(ottla_broker.grpc) as producer:
        await admin.create_queue("jobs")
        for number in order:
            task = b'{"task": "remind", "args": [%d], "kwargs": {}}' % number
            await producer.send("jobs", task, not_before=first_ms + number)
        await producer.flush()

        first = await timed("first page", admin.list_jobs("jobs", "scheduled"))
        cursor = first.next_cursor
        second = await timed("next page", admin.list_jobs("jobs", "scheduled", cursor=cursor))
        found = await timed("search", admin.list_jobs("jobs", "scheduled", search="999"))

        assert [int(job.call.arguments) for job in (*first.jobs, *second.jobs)] == list(range(200))
        assert "999" in [job.call.arguments for job in found.jobs]
        assert await timed("purge", admin.purge_queue("jobs")) == COUNT
        assert await admin.count_scheduled("jobs") == 0


async def timed(name, call):
    began_s = time.monotonic()
    result = await call
    print(f"{name}: {time.monotonic() - began_s:.2f} s")  # noqa: T201
    return result
