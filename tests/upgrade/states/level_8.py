"""The state that 0.8.0 added."""

from __future__ import annotations

from ottla.client import Admin, Consumer, NewTopic, Producer


async def write(servers, kafka, brokers, round_):
    if not round_:
        async with Admin(servers) as admin:
            await admin.create_topics([NewTopic("quoted", 1, brokers, {"quoted.keys": "true"})])
            await admin.create_topics([NewTopic("unstarted", 1, brokers)])
        async with Producer(servers) as producer:
            await producer.send_and_wait("unstarted", "value")
    # The group remembers the topic of a member that leaves without a commit.
    options = {"group_id": "unstarted", "enable_auto_commit": False}
    async with Consumer("unstarted", bootstrap_servers=servers, **options) as consumer:
        await anext(consumer)


async def read(servers):
    async with Admin(servers) as admin:
        topics = list((await admin.describe_group("unstarted")).topics)
    assert topics
    return {"last topics": topics}


async def load(servers, name, stop, replicas):
    return {}
