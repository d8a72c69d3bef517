"""The entrances of the HTTP routes for keys. A precondition needs the right to read."""

from urllib.parse import quote

from tests.integration.access.record_rows import (
    http,
    http_query,
    http_rejection,
    reader,
    row,
    too_large,
    writer,
)
from tests.integration.access.rights import Entrance
from tests.integration.access.secured_broker import INDEXED, KEY, TOPIC

KEYS = "/v1/topics/{topic}/keys"
ONE = KEYS + "/{key}"
LONG_QUERY = http_query(ONE.format(topic=TOPIC, key="a"))


async def put(broker, topic, value, headers=()):
    query = "&".join(f"header={quote(name.encode() + b':' + each)}" for name, each in headers)
    return await http_rejection(broker, "PUT", ONE.format(topic=topic, key=f"a?{query}"), value)


def key_reader(path, query=""):
    async def read(broker, topic):
        return (await http(broker, "GET", (path + query).format(topic=topic, key=KEY.decode())))[1]

    return reader(f"GET {path}", read, LONG_QUERY, topic_configs=INDEXED)


def status_row(method, requires, served, **headers):
    async def is_served(broker):
        path = ONE.format(topic=await broker.topic_like(TOPIC, INDEXED), key="absent")
        status, text = await http(broker, method, path, b"", **headers)
        assert status in (served, 403), text
        return status == served

    entrance = None if headers else Entrance((LONG_QUERY,))
    return row(f"{method} {ONE}", requires, is_served, "".join(headers), entrance=entrance)


async def lists(broker):
    path = KEYS.format(topic=await broker.topic_like(TOPIC, INDEXED))
    return f'"key":"{KEY.decode()}"' in (await http(broker, "GET", path))[1]


HTTP_KEY_ROWS = [
    *writer(f"PUT {ONE}", put, *too_large(put, INDEXED), topic_configs=INDEXED),
    key_reader(ONE),
    key_reader(f"{ONE}/history"),
    key_reader(KEYS, "?key={key}"),
    row(f"GET {KEYS}", "read topic", lists, "lists"),
    status_row("HEAD", "read topic", 404),
    status_row("DELETE", "write topic", 200),
    status_row("DELETE", "write topic and read topic", 412, if_match="*"),
]
