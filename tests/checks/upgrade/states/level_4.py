"""The state that 0.4.0 added: cancelled and kept jobs, and commits with a leader epoch.

Recorded deletions are part of :mod:`write_state`. ``test_archive.py`` covers the archive, which
needs a store beside the data.
"""

import asyncio

from ottla.client import Admin, Consumer, Producer

KEEPS_JOBS = "share.retention.keep.unfinished"


async def write(servers, kafka, brokers, round_):
    name = f"chores-{round_}"
    replicas = max(1, brokers - 1) if round_ else brokers  # see level_2
    async with Admin(servers) as admin, Producer(servers) as producer:
        await admin.create_queue(name, partitions=1, replication_factor=replicas)
        await producer.send_and_wait(name, "purged")
        await admin.purge_queue(name)
        for text in ("before", "cancelled", "after"):
            await producer.send_and_wait(name, text)
        await admin.cancel_jobs(name, [f"{name}:0:2"])
        assert await waiting(admin, name) == ["before", "after"]
    options = {"group_id": f"{name}-audit", "auto_offset_reset": "earliest"}
    async with Consumer(name, bootstrap_servers=servers, **options) as consumer:
        await consumer.getone()
        await consumer.commit()


async def waiting(admin, name):
    page = await admin.list_jobs(name, "waiting")
    jobs = list(page.jobs)
    while page.next_cursor is not None:
        page = await admin.list_jobs(name, "waiting", cursor=page.next_cursor)
        jobs += page.jobs
    return [job.value.decode() for job in jobs]


async def read(servers):
    chores, epochs = {}, {}
    async with Admin(servers) as admin:
        for name in await admin.list_queues():
            if name.startswith("chores-"):
                queue = await admin.describe_queue(name)
                chores[name] = [await waiting(admin, name), queue.configs[KEEPS_JOBS]]
                (committed,) = (await admin.group_offsets(f"{name}-audit")).values()
                epochs[name] = committed.leader_epoch
    return {"chores": chores, "commit epochs": epochs}


async def load(servers, name, stop, replicas):
    """Cancel every other job of a queue without workers; exactly the others must be waiting."""
    queue, kept = f"{name}-chores", []
    async with Admin(servers) as admin, Producer(servers) as producer:
        await admin.create_queue(queue, partitions=1, replication_factor=replicas)
        while not stop.is_set():
            kept.append(str(len(kept)))
            await producer.send_and_wait(queue, kept[-1])
            sent = await producer.send_and_wait(queue, "cancelled")
            await admin.cancel_jobs(queue, [f"{queue}:0:{sent.offset}"])
            await asyncio.sleep(0.5)
        found = await waiting(admin, queue)
    return {} if found == kept else {"waiting jobs": found}
