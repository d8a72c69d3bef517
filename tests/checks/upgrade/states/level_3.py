"""The state that 0.3.0 added: queues with dead letters, scheduled records, schemas.

Every round fills the queue ``jobs-ROUND``. Its job ``done`` is finished, ``bad`` is a dead letter,
``again`` waits a day for its retry, and ``new`` was never delivered.
"""

import asyncio
from dataclasses import dataclass
from itertools import count

from reading import read_records

from ottla.client import (
    Admin,
    CompatibilityLevel,
    Job,
    NewTopic,
    Producer,
    SchemaRegistry,
    Worker,
)

DAY_S = 86_400
SCHEDULED = "__scheduled_records"


@dataclass
class Book:
    title: str
    copies: int = 1


async def write(servers, kafka, brokers, round_):
    replicas = max(1, brokers - 1) if round_ else brokers  # see level_2
    async with Admin(servers) as admin:
        await admin.create_topics([NewTopic(f"books-{round_}", 1, replicas)])
        await asyncio.gather(
            fill_queue(servers, admin, f"jobs-{round_}", replicas),
            schedule(servers, f"books-{round_}"),
            register(servers, f"books-{round_}"),
        )


async def fill_queue(servers, admin, name, replicas):
    async def run(text: str, job: Job):
        if text == "bad":
            job.reject("not a job")
        if text == "again":
            job.retry(after=DAY_S)

    limit = {"share.delivery.count.limit": "7"}
    await admin.create_queue(name, partitions=1, replication_factor=replicas, configs=limit)
    async with Producer(servers) as producer, asyncio.timeout(120):
        for text in ("again", "done", "bad"):
            await producer.send_and_wait(name, text)
        async with Worker(name, run, bootstrap_servers=servers):
            while counts(await admin.describe_queue(name)) != [1, 1, 1]:  # noqa: ASYNC110
                await asyncio.sleep(0.05)
        await producer.send_and_wait(name, "new")


def counts(queue):
    return [queue.unfinished, queue.retrying, queue.dead]


async def schedule(servers, topic):
    async with Producer(servers) as producer:
        for name, value in [("kept", b"replaced"), ("kept", b"later"), ("cancelled", b"never")]:
            await producer.send_and_wait(topic, value, delay=DAY_S, schedule_id=name)
        await producer.cancel_scheduled(topic, "cancelled")


async def register(servers, topic):
    for format_ in ("avro", "json"):
        async with Producer(servers, **{f"{PARTS[format_]}_schema": format_}) as producer:
            await producer.send_and_wait(topic, **{PARTS[format_]: Book("Amerika", 3)})
    registry = SchemaRegistry.of_cluster(servers)
    await registry.set_compatibility(CompatibilityLevel.FULL, f"{topic}-value")
    await registry.set_mode("READONLY", f"{topic}-value")
    await registry.delete_subject(f"{topic}-key")


PARTS = {"avro": "value", "json": "key"}


async def read(servers):
    async with Admin(servers) as admin:
        queues = {name: await read_queue(admin, name) for name in await admin.list_queues()}
        scheduled = await admin.describe_topics([SCHEDULED])
    (requests,) = (await read_records(servers, scheduled)).values()
    registry, schemas = SchemaRegistry.of_cluster(servers), {}
    live = await registry.subjects()
    for subject in await registry.subjects(deleted=True):
        found = await registry.version(subject, 1, deleted=True)
        settings = [await registry.compatibility(subject), await registry.mode(subject)]
        schemas[subject] = [found.id, found.schema.text, subject in live, *map(str, settings)]
    return {"queues": queues, "scheduled": requests, "schemas": schemas}


async def read_queue(admin, name):
    queue, letters = await admin.describe_queue(name), await admin.dead_letters(name)
    return {
        "unfinished": queue.unfinished,
        "attempts": queue.configs["share.delivery.count.limit"],
        "dead": [[each.offset, each.value.decode(), each.cause] for each in letters],
    }


async def load(servers, name, stop, replicas):
    """Send jobs, every other one with a delay; a worker must run each at least once."""
    queue, run = f"{name}-jobs", set()

    async def work(number: str):
        run.add(int(number))

    async with Admin(servers) as admin:
        await admin.create_queue(queue, partitions=2, replication_factor=replicas)
    async with Producer(servers) as producer, Worker(queue, work, bootstrap_servers=servers):
        for number in count():
            await producer.send_and_wait(queue, str(number), delay=0.5 if number % 2 else None)
            if stop.is_set():
                break
            await asyncio.sleep(0.1)
        for _ in range(1200):
            if not (missing := set(range(number + 1)) - run):
                return {}
            await asyncio.sleep(0.1)
    return {"jobs that did not run": sorted(missing)}
