"""The state that 0.5.0 added: key indexes, of a topic with history and of a compacted one.

The first round fills each index beyond what it keeps in memory. So a key's records are partly in
the index's file, and partly only in the log. Incarnations are left out: a restore changes them.
"""

import asyncio

from ottla.client import ABSENT, Admin, Keys, NewTopic

EVENTS, TABLE = "indexed-events", "indexed-table"
INDEXED = {"key.index": "true"}
FILLERS = [f"filler-{number}" for number in range(17_000)]
SAMPLE = ["changed", "deleted", "never written", *FILLERS[::1000]]
OPTIONS = {"value_type": str, "request_timeout_ms": 120_000}


async def write(servers, kafka, brokers, round_):
    if not round_:
        compacted = INDEXED | {"cleanup.policy": "compact"}
        async with Admin(servers) as admin:
            await admin.create_topics(
                [NewTopic(EVENTS, 1, brokers, INDEXED), NewTopic(TABLE, 1, brokers, compacted)]
            )
    for topic in (EVENTS, TABLE):
        async with Keys(topic, servers, **OPTIONS) as keys:
            doomed = await keys.put("deleted", "briefly", if_offset=ABSENT)
            early = await keys.put("changed", f"early-{round_}")
            if not round_:
                await fill(keys)
            await keys.put("changed", f"late-{round_}", if_offset=early.offset)
            await keys.delete("deleted", if_offset=doomed.offset)


async def fill(keys):
    for start in range(0, len(FILLERS), 200):
        await keys.append_many([(key, key) for key in FILLERS[start : start + 200]])


async def read(servers):
    last = {}
    for topic in (EVENTS, TABLE):
        async with Keys(topic, servers, **OPTIONS) as keys:
            found = zip(SAMPLE, await keys.get_many(SAMPLE), strict=True)
            last[topic] = {key: [each.offset, each.value] for key, each in found if each}
    async with Keys(EVENTS, servers, **OPTIONS) as keys:
        histories = {
            key: [[each.offset, each.value] for each in await keys.history(key)] for key in SAMPLE
        }
    return {"last by key": last, "key histories": histories}


async def load(servers, name, stop, replicas):
    """Count with conditional appends; none may conflict, and the history has each number once."""
    topic, written, offset = f"{name}-counter", [], ABSENT
    async with Admin(servers) as admin:
        await admin.create_topics([NewTopic(topic, 1, replicas, INDEXED)])
    async with Keys(topic, servers, **OPTIONS) as keys:
        while not stop.is_set():
            written.append(str(len(written)))
            offset = (await keys.put("counter", written[-1], if_offset=offset)).offset
            if (last := await keys.get("counter")).offset != offset:
                return {"stale read": [last.offset, offset]}
            await asyncio.sleep(0.1)
        found = [each.value for each in await keys.history("counter")]
    return {} if found == written else {"key history": found}
