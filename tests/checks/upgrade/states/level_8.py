"""The state that 0.8.0 added."""

import asyncio
import sys

from ottla.client import Admin, Consumer, NewTopic, Producer


async def write(servers, kafka, brokers, round_):
    if not round_:
        async with Admin(servers) as admin:
            await admin.create_topics([NewTopic("quoted", 1, brokers, {"quoted.keys": "true"})])
            await admin.create_topics([NewTopic("unstarted", 1, brokers)])
        async with Producer(servers) as producer:
            await producer.send_and_wait("unstarted", "value")
        await _erase(servers, brokers)
    # The group remembers the topic of a member that leaves without a commit.
    options = {"group_id": "unstarted", "enable_auto_commit": False}
    consumer = Consumer("unstarted", bootstrap_servers=servers, **options)
    await consumer.start()
    await anext(consumer)
    await consumer.stop()


async def _erase(servers, brokers):
    async with Admin(servers) as admin, Producer(servers) as producer:
        if "erased" in await admin.list_topics():
            return
        await admin.create_topics([NewTopic("erased", 1, brokers)])
        for key in ("ada", "bob", "ada"):
            await producer.send_and_wait("erased", "value", key=key)
        await admin.erase(["erased"], keys=["ada"], erasure_id="ada")
        async with asyncio.timeout(60):
            while not (await admin.describe_erasures(["ada"]))[0].is_done:  # noqa: ASYNC110
                await asyncio.sleep(0.2)


async def read(servers):
    async with Admin(servers) as admin:
        topics = list((await admin.describe_group("unstarted")).topics)
        erasures = [each.erasure_id for each in await admin.describe_erasures(["ada"])]
    async with Consumer(
        "erased", bootstrap_servers=servers, auto_offset_reset="earliest"
    ) as reader:
        first_kept = (await anext(reader)).offset
    assert topics
    assert (erasures, first_kept) == (["ada"], 1)
    return {"last topics": topics, "erasures": erasures}


async def load(servers, name, stop, replicas):
    return {}


if __name__ == "__main__":  # Later versions erase nothing until their upgrade is finished.
    asyncio.run(_erase(sys.argv[1], int(sys.argv[2])))
    print("{}")
