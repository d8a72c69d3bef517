"""The state that 0.6.0 added: expiring keys, later indexes, protection, copies and missed records.

Size limits are part of :mod:`write_state`. Demotions and groups of two protocols are left out,
because they change the in-sync sets, or need running members.
"""

import asyncio

from ottla.client import (
    Admin,
    ConfigChange,
    ConfigResource,
    Keys,
    NewTopic,
    Producer,
    TopicPartition,
)
from ottla.client.admin.lags import lag_of_group

EXPIRING = {"key.index": "true", "key.ttl.ms": "86400000"}
TOPICS = {
    "expiring": EXPIRING,
    "indexed-later": {},
    "protected": {"deletion.protection": "true"},
    "copy": {"mirror.source": "original"},
    "overtaken": {},
}
RESUMES = "resume.at.log.start"
OPTIONS = {"value_type": str, "request_timeout_ms": 120_000}


async def write(servers, kafka, brokers, round_):
    overtaken = TopicPartition("overtaken", 0)
    async with Admin(servers) as admin, Producer(servers) as producer:
        if not round_:
            await admin.create_topics([NewTopic(t, 1, brokers, each) for t, each in TOPICS.items()])
        for topic in ("indexed-later", "protected", *["overtaken"] * 5):
            last = await producer.send_and_wait(topic, "value", key=f"round-{round_}")
        await admin.alter_configs(
            {
                ConfigResource.topic("indexed-later"): [ConfigChange("key.index", "true")],
                ConfigResource.group("overtaken"): [ConfigChange(RESUMES, "false")],
            }
        )
        await admin.alter_group_offsets("overtaken", {overtaken: last.offset - 3})
        await admin.delete_records({overtaken: last.offset})
    async with Keys("expiring", servers, **OPTIONS) as keys:
        await keys.put(f"round-{round_}", "value")


async def read(servers):
    listed = {}
    for topic in ("expiring", "indexed-later"):
        async with Keys(topic, servers, key_type=str, **OPTIONS) as keys:
            listed[topic] = sorted([key async for key in keys.iter_keys()])
    async with Admin(servers) as admin:
        missed = sum((await lag_of_group(admin, "overtaken")).missed.values())
        (settings,) = (await admin.describe_configs([ConfigResource.group("overtaken")])).values()
    assert missed
    assert all(listed.values())
    resumes = [entry.value for entry in settings if entry.key == RESUMES]
    return {"listed keys": listed, "missed records": [missed, resumes]}


async def load(servers, name, stop, replicas):
    """Add expiring keys; at the end, the list has each of them once."""
    topic, written = f"{name}-expiring", []
    async with Admin(servers) as admin:
        await admin.create_topics([NewTopic(topic, 2, replicas, EXPIRING)])
    async with Keys(topic, servers, key_type=str, **OPTIONS) as keys:
        while not stop.is_set():
            written.append(str(len(written)))
            await keys.put(written[-1], "value")
            await asyncio.sleep(0.1)
        found = [key async for key in keys.iter_keys()]
    return {} if sorted(found) == sorted(written) else {"listed keys": found}
