"""The entrances of ``ottla.v1.Keys``. A condition needs the right to read, as it reveals state."""

from contextlib import aclosing
from functools import partial

from tests.integration.access.record_rows import (
    encoded,
    grpc_items,
    grpc_repeated,
    reader,
    record,
    records_of,
    rejection,
    responses,
    row,
    too_large,
    writer,
)
from tests.integration.access.secured_broker import INDEXED, KEY, TOPIC

STREAM, LIST = "Keys.KeyStream", "Keys.ListKeys"
READS = {
    "read": {"keys": [KEY]},
    "wait": {"after": [{"key": KEY, "absent": True}]},
    "history": {"key": KEY},
}


def request(name, kind, **fields):
    return {"calls": [{kind: fields}]} if name == STREAM else fields


async def read(name, kind, broker, topic):
    return await records_of(broker, name, **request(name, kind, topic=topic, **READS[kind]))


async def append(name, broker, topic, value, headers=(), **fields):
    records = [{"key": b"written", **record(value, headers)}]
    fields = request(name, "append", topic=topic, records=records, **fields)
    return await rejection(broker, name, encoded(name, **fields))


def appender(name, path):
    async def checks_condition(broker):
        topic = await broker.topic_like(TOPIC, INDEXED)
        return not await write(broker, topic, b"1", conditions=[{"key": KEY, "absent": True}])

    write = partial(append, name)
    lists = (grpc_items(name, path + each) for each in ("records", "conditions"))
    return [
        *writer(name, write, *too_large(write, INDEXED), *lists, topic_configs=INDEXED),
        row(name, "write topic and read topic", checks_condition, "with a condition"),
    ]


def key_reader(name, kind, oversized):
    return reader(name, partial(read, name, kind), oversized, topic_configs=INDEXED)


async def lists(broker):
    topic = await broker.topic_like(TOPIC, INDEXED)
    return f'keys: "{KEY.decode()}"' in await listing(broker, topic)


async def listing(broker, topic):
    async with aclosing(responses(broker, LIST, encoded(LIST, topic=topic))) as all_responses:
        return str(await anext(all_responses))


KEY_ROWS = [
    row(LIST, "read topic", lists),
    *appender("Keys.AppendIf", ""),
    *appender(STREAM, "calls.append."),
    key_reader("Keys.ReadKeys", "read", grpc_items("Keys.ReadKeys", "keys")),
    key_reader("Keys.WaitForKeys", "wait", grpc_items("Keys.WaitForKeys", "after")),
    key_reader("Keys.ReadHistory", "history", grpc_repeated("Keys.ReadHistory", "topic")),
    key_reader(STREAM, "read", grpc_items(STREAM, "calls")),
]
