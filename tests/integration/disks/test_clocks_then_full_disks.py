"""Three brokers have a wrong clock in turn, fill up with jobs, crash, and are emptied by workers.

Apart from the intervals of the checks, all settings are defaults, and no operator acts.
"""

import asyncio
import itertools
from collections import defaultdict
from contextlib import suppress

import pytest

from ottla.client import Admin, Job, Producer, TopicPartition, Worker
from ottla.client.errors import RecordsFailedError
from tests.checks.chaos.applications import is_drained
from tests.checks.chaos.power import powered_cluster
from tests.support.kept_records import FREQUENT_CHECKS, KeptRecords
from tests.support.log_checks import wait_for_checks
from tests.support.loop_disk import FILE_SYSTEMS, MIB
from tests.support.polling import until
from tests.support.wall_clocks import YEAR_S

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(400)]

QUEUE = "jobs"
FREE_BYTES = 100 * MIB
JOB_BYTES = 20_000
RECOVERY_TIMEOUT_S = 120


class Jobs:
    """Numbered jobs, and what became of each."""

    def __init__(self, bootstrap):
        self._bootstrap = bootstrap
        self._numbers = itertools.count()
        self.accepted, self.in_doubt = set(), set()
        self.places = defaultdict(set)
        """The partitions and offsets from which each job was run."""
        self.damaged = []

    async def send(self, count):
        """Return the errors of the jobs that were not accepted."""
        async with Producer(
            self._bootstrap, request_timeout_ms=4_000, delivery_timeout_ms=5_000
        ) as producer:
            numbers = itertools.islice(self._numbers, count)
            sent = {number: await producer.send(QUEUE, self._value(number)) for number in numbers}
            with suppress(RecordsFailedError):
                await producer.flush()
        for number, delivery in sent.items():
            (self.in_doubt if delivery.exception() else self.accepted).add(number)
        return [str(each.exception()) for each in sent.values() if each.exception()]

    async def send_until_full(self):
        """Send jobs until the disks reject them."""
        while not any("is full" in error for error in await self.send(200)):
            assert len(self.accepted) * JOB_BYTES < FREE_BYTES

    def worker(self):
        """Return a running worker, as a task."""
        worker = Worker(QUEUE, self._run, bootstrap_servers=self._bootstrap, slots=50)
        return asyncio.create_task(worker.run(handle_signals=False))

    async def _run(self, value: bytes, job: Job):
        number = int(value[:10])
        self.places[number].add((job.record.partition, job.record.offset))
        if value != self._value(number):
            self.damaged.append(number)

    def _value(self, number):
        return b"%010d" % number * (JOB_BYTES // 10)


@pytest.fixture(params=FILE_SYSTEMS)
def cluster(request, tmp_path, clocks):
    with powered_cluster(
        tmp_path, request.param, free_bytes=FREE_BYTES, settings=FREQUENT_CHECKS, launcher=clocks
    ) as cluster:
        yield cluster


async def work_off(cluster, jobs):
    """Run workers until every job is finished, the disks are empty, and new jobs run."""
    workers = [jobs.worker(), jobs.worker()]

    async def wait_for(condition, what):
        def holds():
            for worker in workers:
                if worker.done():
                    worker.result()
            return condition()

        await until(holds, what, timeout_s=RECOVERY_TIMEOUT_S, interval_s=0.2)

    def has_run_all():
        return jobs.accepted <= jobs.places.keys()

    def free_bytes():
        return [disk.free_bytes for disk in cluster.disks]

    try:
        await wait_for(has_run_all, lambda: f"{len(jobs.places)} of {len(jobs.accepted)} jobs ran")
        await wait_for(lambda: min(free_bytes()) > FREE_BYTES * 3 // 4, free_bytes)
        async with asyncio.timeout(RECOVERY_TIMEOUT_S):
            while await jobs.send(50):
                pass
        await wait_for(has_run_all, "the new jobs have not run")
        async with Admin(cluster.bootstrap) as admin:
            await wait_for(lambda: is_drained(admin, QUEUE), "jobs are unfinished")
    finally:
        for worker in workers:
            worker.cancel()
        await asyncio.gather(*workers, return_exceptions=True)


async def test_wrong_clocks_full_disks_and_a_power_cut_lose_nothing_and_need_no_operator(
    cluster, clocks
):
    records, jobs = KeptRecords(cluster.processes), Jobs(cluster.bootstrap)
    committed = TopicPartition("orders", 0)
    await records.create()
    async with Admin(cluster.bootstrap) as admin:
        await admin.create_queue(QUEUE, partitions=3)
        await admin.alter_group_offsets("billing", {committed: 7})
    assert await jobs.send(50) == []

    for broker_id in cluster.broker_ids:
        await clocks.jump(cluster.processes, broker_id, ahead_s=YEAR_S)
        await wait_for_checks(cluster.processes)
        await records.write()
        await clocks.jump(cluster.processes, broker_id, ahead_s=0)
    await records.check_every_replica()

    await jobs.send_until_full()
    assert len(jobs.accepted) * JOB_BYTES > FREE_BYTES // 4
    await cluster.power_cycle(*cluster.broker_ids)
    await work_off(cluster, jobs)

    assert jobs.accepted <= jobs.places.keys() <= jobs.accepted | jobs.in_doubt
    assert [number for number, places in jobs.places.items() if len(places) > 1] == []
    assert jobs.damaged == []
    async with Admin(cluster.bootstrap) as admin:
        assert (await admin.describe_queue(QUEUE)).dead == 0
        assert (await admin.group_offsets("billing"))[committed].offset == 7
    await records.write()
    await records.check_every_replica()
    assert cluster.false_alarms() == []
