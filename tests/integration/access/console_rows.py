"""The rights that each route of the console requires: those of the requests that do the same.

Kafka has no rights for connectors. Viewing them requires describe on the cluster, and changing
them alter.
"""

from contextlib import suppress

from ottla.client import Producer
from ottla.model.errors import OttlaError
from tests.integration.access.kafka_rows import CREATE
from tests.integration.access.rights import NO_RIGHT, Row
from tests.integration.access.secured_broker import (
    CONNECTOR,
    DOOMED_TOPIC,
    GROUP,
    MISSING_TOPIC,
    SECRET,
    SHARE_GROUP,
    TOPIC,
    TRANSACTIONAL_ID,
    USER,
    SecuredBroker,
)
from tests.tools.console.browser import hidden_fields, visit

LEAVER = "leaver"
SKIPPED = {"group": GROUP, "topic": TOPIC, "partition": "0", "offset": "0"}
PLACES = {"topic": TOPIC, "group": GROUP, "partition": 0, "offset": 0, "broker": 0,
          "connector": CONNECTOR, "queue": SHARE_GROUP, "name": "console.css",
          "subject": f"{TOPIC}-none-value", "schema": 999, "suffix": "csv"}  # fmt: skip


def row(
    route: str, requires: str, variant: str = "", /, *, shows: str = "", at: str = "", **fields: str
) -> Row:
    """With ``shows``, the page counts as served if it has that text, or redirects after a change.

    ``at`` is a path.
    """
    method, pattern = route.split()
    path = at or pattern.replace(":path", "").format(**PLACES)

    async def is_served(broker: SecuredBroker) -> bool:
        if "skip-record" in path:
            await broker.admin.alter_group_offsets(GROUP, {(TOPIC, 0): 0})
        if "remove-user" in path:
            await broker.admin.set_password(LEAVER, "x")
        if pattern.endswith("/empty"):
            await broker.create_doomed_topic()
            await broker.store(DOOMED_TOPIC, b"x")
        elif DOOMED_TOPIC in path:
            await broker.create_doomed_topic()
        reply = await visit(
            broker.console, method, path, fields, authorization=broker.authorization
        )
        if reply.status == 409:  # a question
            confirmed = fields | hidden_fields(reply.text)
            reply = await visit(
                broker.console, method, path, confirmed, authorization=broker.authorization
            )
        assert reply.status < 500, reply.text
        if shows:
            return (reply.status == 200 and shows in reply.text) or (method, reply.status) == (
                "POST",
                303,
            )
        return reply.status < 400 or f"User:{USER} may not" not in reply.text

    return Row(route, requires, is_served, variant)


def in_open_transaction(plain: Row) -> Row:
    async def is_served(broker: SecuredBroker) -> bool:
        await broker.create_doomed_topic()
        async with Producer(broker.address, transactional_id=TRANSACTIONAL_ID) as producer:
            await producer.begin_transaction()
            await producer.send_and_wait(DOOMED_TOPIC, b"x")
            served = await plain.is_served(broker)
            with suppress(OttlaError):  # The console has aborted it already.
                await producer.abort_transaction()
        return served

    return plain._replace(is_served=is_served)


RECORD = "/topics/{topic}/records/{partition}/{offset}"

CONSOLE_ROWS = [
    row("GET /", NO_RIGHT, shows="<html"),
    row("GET /login", NO_RIGHT),
    row("POST /logout", NO_RIGHT),
    row("GET /static/{name}", NO_RIGHT),

    row("GET /topics", "describe topic", shows=f"/topics/{TOPIC}"),
    row("GET /new-topic", CREATE, name=MISSING_TOPIC),
    row("POST /new-topic", CREATE, name=TOPIC),
    row("GET /topics/{topic}", "describe topic"),
    row("GET /topics/{topic}/partitions", "describe topic"),
    row("GET /topics/{topic}/groups", "describe topic"),
    row("POST /topics/{topic}", "describe topic and alter_configs topic",
        key="retention.bytes", reset="1"),
    row("GET /topics/{topic}/enlarge", "alter topic", partitions="2"),
    row("POST /topics/{topic}/enlarge", "alter topic", partitions="1"),
    row("GET /topics/{topic}/empty", "describe topic"),
    row("POST /topics/{topic}/empty", "delete topic",
        at=f"/topics/{DOOMED_TOPIC}/empty", confirm=DOOMED_TOPIC),
    row("GET /topics/{topic}/delete", "describe topic"),
    row("POST /topics/{topic}/delete", "delete topic",
        at=f"/topics/{DOOMED_TOPIC}/delete", confirm=DOOMED_TOPIC),

    row("GET /topics/{topic}/records", "read topic", shows=SECRET, **{"from": "start"}),
    row("GET /topics/{topic}/records.{suffix}", "read topic", shows=SECRET),
    row("POST /topics/{topic}/records", "write topic", value="x"),
    row(f"GET {RECORD}", "read topic", shows=SECRET),
    row(f"GET {RECORD}/value", "read topic", shows=SECRET),
    row(f"GET {RECORD}/again", "read topic"),
    row(f"POST {RECORD}/again", "read topic and write topic", to=TOPIC),

    row("GET /groups", "describe group or describe cluster", shows=f"/groups/{GROUP}"),
    row("GET /groups/{group:path}", "describe group"),
    row("GET /reset-group", "describe group and describe topic",
        group=GROUP, topic=TOPIC, to="start"),
    row("POST /reset-group", "read group and read topic",
        group=GROUP, topic=TOPIC, to="start"),
    row("GET /skip-record", "describe group and read topic", shows=SECRET, **SKIPPED),
    row("POST /skip-record", "read group and read topic", shows=SECRET, **SKIPPED),
    row("GET /queues", "describe group or describe cluster", shows=f"/queues/{SHARE_GROUP}"),
    row("GET /queues/{queue:path}", "describe group"),
    row("GET /jobs", "describe group and read topic", shows=SECRET, queue=SHARE_GROUP,
        state="waiting"),
    row("GET /job", "describe group and read topic", shows=SECRET, queue=SHARE_GROUP,
        id=f"{TOPIC}:0:0"),
    row("POST /jobs", "read group and read topic", shows="Ended the wait", queue=SHARE_GROUP,
        action="run-now", ids=f"{TOPIC}:0:0"),
    # This group has no dead letters; advice/test_queues.py has the rights on their topics.
    row("POST /dead-letters", "describe group and describe_configs group",
        queue=SHARE_GROUP, ids="0", action="discard", confirmed="1"),
    row("GET /subjects", NO_RIGHT, shows="Schemas"),  # it lists what the user may read
    row("GET /subjects/{subject:path}", "describe topic or alter cluster"),
    row("GET /schemas/{schema}", "describe topic or describe cluster")._replace(on_any_name=True),
    row("GET /transactions", "describe transactional_id", shows=TRANSACTIONAL_ID, all="1"),
    in_open_transaction(row("POST /transactions", "alter cluster and describe transactional_id",
        id=TRANSACTIONAL_ID)),

    row("GET /connectors", "describe cluster", shows=CONNECTOR),
    row("GET /connectors/{connector:path}", "describe cluster"),
    row("POST /connectors", "alter cluster", name=CONNECTOR, action="resume"),
    row("GET /access", "describe cluster"),
    row("POST /access/users", "alter cluster", name=LEAVER, password="x", replaces="1"),
    row("GET /access/rights", "describe cluster", user=LEAVER, consume="x"),
    row("POST /access/rights", "alter cluster", user=LEAVER, consume="x"),
    row("GET /access/remove-user", "describe cluster", name=LEAVER),
    row("POST /access/remove-user", "alter cluster", name=LEAVER),
    row("POST /access/rules", "alter cluster",
        user="bob", operation="read", type="topic", name=TOPIC),
    row("GET /quotas", "describe_configs cluster"),
    row("POST /quotas", "alter_configs cluster", user="bob", key="producer_byte_rate", remove="1"),
    row("GET /brokers", "describe cluster"),
    row("GET /brokers/{broker}", "describe_configs cluster"),
    row("POST /brokers/{broker}", "alter_configs cluster", key="log.retention.ms", reset="1"),
]  # fmt: skip
