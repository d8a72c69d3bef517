"""The entrances: every way to write or read records, with its right, quota and limits.

A write function returns the reason for a rejection, or nothing. Each uses a new connection where
the protocol throttles connections.
"""

import asyncio
import itertools
from contextlib import aclosing, asynccontextmanager
from functools import partial
from urllib.parse import quote

import grpc
from google.protobuf.message_factory import GetMessageClass

from compat.rights.messages import filled
from ottla.client import Admin, Producer
from ottla.common.grpc.fields import field_start
from ottla.common.record.compression import Codec
from ottla.common.wire.frames import write_request_frame
from ottla.common.wire.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from ottla.model import dead_letters
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.v1.types_pb2 import Error
from tests.broker.http.port.clients import connected
from tests.integration.access.grpc_rows import METHODS, call, is_accepted
from tests.integration.access.kafka_rows import VALUES, error_codes, request_class
from tests.integration.access.rights import Entrance, Oversized, Row
from tests.integration.access.secured_broker import (
    GROUP,
    PASSWORD,
    SECRET,
    TOPIC,
    USER,
    exchange,
    rule,
)
from tests.support.batches import batch as raw_batch

LETTERS = f"dlq.{TOPIC}"
LATEST = -1
_NUMBERS = itertools.count()

row = partial(Row, is_costly=True)


def batch(value, headers=(), codec=Codec.NONE, *, base_offset=0):
    built = raw_batch(value, headers=headers, codec=codec)
    return base_offset.to_bytes(8) + built[8:] if base_offset else built


def wide_text():
    """Nearly the largest request. With a single emoji, Python stores four bytes per character."""
    return "\N{GRINNING FACE}".encode() + b"t" * 31 * MIB


def letter_for(topic):
    return [(dead_letters.TOPIC, topic.encode()), (dead_letters.DELIVERY_COUNT, b"1")]


async def end_offset(broker, topic):
    partition = TopicPartition(topic, 0)
    return (await broker.admin.list_offsets({partition: LATEST}))[partition].offset


async def topic_id(broker, topic):
    return (await broker.admin.describe_topics([topic]))[0].topic_id


async def share_group(broker, topic):
    group = f"{GROUP}-reader-{next(_NUMBERS)}"
    await broker.create_share_group(group, topic)
    return group


# --- Kafka ---


@asynccontextmanager
async def kafka_connection(broker):
    client = await broker.connect()
    try:
        await broker.log_in(client)
        yield client
    finally:
        client.writer.transport.abort()


async def kafka(broker, key, version, /, **values):
    async with kafka_connection(broker) as client:
        try:
            request = filled(request_class(key), version, VALUES | values)
            return await exchange(client, request, version)
        except asyncio.IncompleteReadError, ConnectionError:
            return "disconnected"


async def kafka_produce(broker, topic, value, headers=(), codec=Codec.NONE):
    records = batch(value, headers, codec)
    response = await kafka(
        broker, "PRODUCE", 12, name=topic, records=records, transactional_id=None
    )
    if isinstance(response, str):
        return response
    return response.responses[0].partition_responses[0].error_message or ""


async def schedule(broker, topic, value, headers=()):
    headers = [*headers, ("schedule.topic", topic.encode()), ("schedule.delay.ms", b"0")]
    async with broker.also(rule("write topic", SCHEDULED_RECORDS)):
        await kafka(broker, "METADATA", 9, name=SCHEDULED_RECORDS, allow_auto_topic_creation=True)
        return await kafka_produce(broker, SCHEDULED_RECORDS, value, headers, Codec.ZSTD)


async def kafka_fetch(broker, topic):
    """A throttled fetch returns no records, so it is repeated as a client would."""
    while (response := await kafka(broker, "FETCH", 12, topic=topic)).throttle_time_ms:
        if records := response.responses and response.responses[0].partitions[0].records:
            return repr(bytes(records))
        await asyncio.sleep(response.throttle_time_ms / 1000)
    return repr(bytes(response.responses[0].partitions[0].records or b""))


async def share_fetch(broker, topic):
    fields = {
        "group_id": await share_group(broker, topic),
        "topic_id": await topic_id(broker, topic),
    }
    limits = {"max_records": 1, "max_bytes": MIB, "max_wait_ms": 10_000, "min_bytes": 1}
    while True:
        response = await kafka(
            broker, "SHARE_FETCH", 2, member_id="m", acknowledgement_batches=[], **fields, **limits
        )
        parts = [part for each in response.responses for part in each.partitions]
        if any(error_codes(response)) or any(part.records for part in parts):
            return repr([bytes(part.records or b"") for part in parts])
        await asyncio.sleep(response.throttle_time_ms / 1000)


def kafka_items(key, version, /, **values):
    """Kafka's protocol has no response for a request that cannot be parsed."""

    def frame():
        message = filled(request_class(key), version, VALUES | values)
        (topic,) = getattr(message, "topic_data", None) or message.topics
        partitions = getattr(topic, "partition_data", None) or topic.partitions
        partitions *= 60_000
        return b"".join(write_request_frame(message.API_KEY, version, 0, "test", message))

    async def send(broker):
        async with kafka_connection(broker) as client:
            try:
                client.writer.write(broker.built(send, frame))
                return repr(await client.receive_frame())
            except asyncio.IncompleteReadError, ConnectionError:
                return "disconnected"

    return Oversized("partitions", send, "disconnected")


# --- gRPC ---


def encoded(name, /, **fields):
    return GetMessageClass(METHODS[name].input_type)(**fields).SerializeToString()


def reasons(message):
    for field, value in message.ListFields():
        for each in (value if field.is_repeated else [value]) if field.message_type else ():
            yield from [each.message] if isinstance(each, Error) else reasons(each)


async def responses(broker, name, request):
    """Send a serialized request, and yield the responses, or the reason for the failure."""
    method = METHODS[name]
    opened = broker.channel.stream_stream(
        f"/{method.containing_service.full_name}/{method.name}",
        response_deserializer=GetMessageClass(method.output_type).FromString,
    )(metadata=[("authorization", broker.authorization)], timeout=60)
    try:
        await opened.write(request)
        if not method.client_streaming:
            await opened.done_writing()
        while (response := await opened.read()) is not grpc.aio.EOF:
            yield response
    except grpc.aio.AioRpcError, asyncio.InvalidStateError:
        yield f"{(await opened.code()).name}: {await opened.details()}"
    finally:
        opened.cancel()


async def rejection(broker, name, request):
    async with aclosing(responses(broker, name, request)) as all_responses:
        response = await anext(all_responses)
        if name == "Keys.KeyStream" and not isinstance(response, str):  # it confirms the stream
            response = await anext(all_responses)
    return response if isinstance(response, str) else "".join(reasons(response))


async def records_of(broker, name, /, **fields):
    async with aclosing(responses(broker, name, encoded(name, **fields))) as all_responses:
        async for response in all_responses:
            if isinstance(response, str) or any(reasons(response)) or SECRET in str(response):
                return str(response)
    return ""


def record(value, headers):
    return {"value": value, "headers": [{"key": key, "value": each} for key, each in headers]}


async def publish(name, broker, topic, value, headers=()):
    request = encoded(name, topic=topic, records=[record(value, headers)])
    return await rejection(broker, name, request)


async def produce(name, broker, topic, value, headers=()):
    partition = {"topic": topic, "batches": batch(value, headers)}
    return await rejection(broker, name, encoded(name, acks=-1, partitions=[partition]))


async def produce_records(name, broker, topic, value, headers=()):
    partition = {"topic": topic, "records": [record(value, headers)]}
    return await rejection(broker, name, encoded(name, acks=-1, partitions=[partition]))


async def restore(broker, topic, value, headers=()):
    name, known = "Backups.RestoreBatches", (await topic_id(broker, topic)).bytes
    offset = broker.restored.get(known, 0)
    batches = batch(value, headers, base_offset=offset)
    reason = await rejection(
        broker, name, encoded(name, topic=topic, topic_id=known, batches=batches)
    )
    broker.restored[known] = offset + (not reason)
    return reason


async def fetch(name, broker, topic, **fields):
    return await records_of(broker, name, partitions=[{"topic": topic}], **fields)


async def subscribe(broker, topic):
    return await records_of(broker, "PubSub.Subscribe", topic=topic)


async def consume(broker, topic):
    group = await share_group(broker, topic)
    fields = {"member_id": "m", "add": [{"topic": topic}], "max_records_held": 1}
    return await records_of(broker, "ShareGroups.Consume", group_id=group, **fields)


async def list_scheduled(broker, topic):
    """A super user schedules a record for the topic, or for another if that cannot be a target."""
    target = TOPIC if topic == SCHEDULED_RECORDS else topic
    async with Producer(broker.address) as producer:
        value = SECRET.encode().ljust(4_000)
        await producer.send_and_wait(target, value, delay=3_600, schedule_id="listed")
    request = encoded("ShareGroups.ListScheduled", topic=topic, limit=10)
    async with aclosing(responses(broker, "ShareGroups.ListScheduled", request)) as found:
        return str(await anext(found))


def nested(name, path, content):
    """Return a serialized request that has ``content`` in the message at a path of fields."""
    message, numbers = METHODS[name].input_type, []
    for field in filter(None, path.split(".")):
        numbers.append(message.fields_by_name[field].number)
        message = message.fields_by_name[field].message_type
    for number in reversed(numbers):
        content = field_start(number, len(content)) + content
    return content


def grpc_limit(name, limit, reason, build, **fields):
    async def send(broker):
        return await rejection(
            broker, name, broker.built(send, lambda: encoded(name, **fields) + build())
        )

    return Oversized(limit, send, reason)


def grpc_items(name, path, **fields):
    """Three million empty items in the list at ``path``."""
    outer, _, last = path.rpartition(".")

    def build():
        return nested(name, outer, nested(name, path, b"")[-2:] * 3_000_000)

    return grpc_limit(name, path, rf"INVALID_ARGUMENT.* more than \d+ {last}", build, **fields)


def grpc_text(name, path):
    reason = "INVALID_ARGUMENT|NOT_FOUND|PERMISSION_DENIED"
    return grpc_limit(name, f"text in {path}", reason, lambda: nested(name, path, wide_text()))


def grpc_repeated(name, path):
    reason = "INVALID_ARGUMENT.* fields that are unknown or repeated"
    return grpc_limit(name, f"repeated {path}", reason, lambda: nested(name, path, b"") * MIB)


def grpc_batches(name, path):
    reason = "INVALID_ARGUMENT.* more than 100000 batches"
    return grpc_limit(name, "batches", reason, lambda: nested(name, path, batch(b"") * 200_000))


# --- HTTP ---


async def http(broker, method, path, body=None, **headers):
    async with connected(broker.http_port) as client:
        client.send(method, path, body, authorization=broker.authorization, **headers)
        reply = await client.reply()
    return reply.status, reply.body.decode()


async def http_rejection(broker, *request, **headers):
    status, text = await http(broker, *request, **headers)
    return "" if status == 200 else f"{status}: {text}"


async def post_record(broker, topic, value, headers=()):
    query = "&".join(f"header={quote(key.encode() + b':' + each)}" for key, each in headers)
    path = f"/v1/topics/{topic}/records?{query}"
    return await http_rejection(broker, "POST", path, value, content_type="text/plain")


async def post_batch(broker, topic, value, headers=()):
    named = [{"name": key, "value": each.decode()} for key, each in headers]
    body = {"records": [{"value_text": value.decode(), "headers": named}]}
    return await http_rejection(broker, "POST", f"/v1/topics/{topic}/batch", body)


async def poll(broker, topic):
    return (await http(broker, "GET", f"/v1/topics/{topic}/records?max_records=1"))[1]


async def events(broker, topic):
    async with connected(broker.http_port) as client:
        client.send("GET", f"/v1/topics/{topic}/events", authorization=broker.authorization)
        if (await client.head()).status != 200:
            return ""
        assert (await client.event())["event"] == "subscribed"
        return str(await client.event())


def http_body(limit, path, reason, build, content_type="application/json"):
    async def send(broker):
        body = broker.built(send, build)
        return await http_rejection(broker, "POST", path, body, content_type=content_type)

    return Oversized(limit, send, reason)


def http_query(path):
    async def send(broker):
        return await http_rejection(broker, "GET", f"{path}?position={'0' * MIB}")

    return Oversized("query", send, "414")


# --- The console, and operators ---


async def page_rejection(broker, path, fields):
    status, text = await broker.visit("POST", path, fields)
    return "" if status < 400 else f"{status}: {text}"


async def console_send(broker, topic, value, headers=()):
    lines = "\n".join(f"{key}={each.decode()}" for key, each in headers)
    fields = {"value": value.decode(), "headers": lines}
    return await page_rejection(broker, f"/topics/{topic}/records", fields)


async def console_copy(broker, topic, value, headers=()):
    source = f"source-{next(_NUMBERS)}"
    await broker.create_topic(source)
    await broker.store(source, value, headers)
    async with broker.also(rule("read topic", source)):
        return await page_rejection(broker, f"/topics/{source}/records/0/0/again", {"to": topic})


async def console_read(route, broker, topic):
    path = route.format(topic=topic, partition=0, offset=0, suffix="csv")
    return (await broker.visit("GET", path, {"from": "start"} if "{offset}" not in route else {}))[
        1
    ]


def console_form(path):
    async def send(broker):
        body = broker.built(send, lambda: b"value=" + b"x" * 2 * MIB)
        return await http_rejection(broker, "POST", path, body)

    return Oversized("form", send, "413")


async def resend(broker, topic, value, headers=()):
    """A super user stores a letter for a queue that reads the topic, and the user resends it."""
    queue = f"jobs-{next(_NUMBERS)}"
    await broker.admin.create_queue(queue)
    await broker.create_share_group(queue, topic)
    await broker.store(f"dlq.{queue}", value, [*headers, *letter_for(topic)])
    rights = [rule("all group", queue), rule("all topic", queue)]
    rights += [rule("all topic", f"dlq.{queue}"), rule("all transactional_id", f"dlq.{queue}")]
    async with broker.also(*rights), Admin(broker.address, username=USER, password=PASSWORD) as ann:
        try:
            return "".join((await ann.resend_dead_letters(queue)).skipped.values())
        except OttlaError as error:
            return str(error)


async def redirects_by_grpc(broker, changes):
    resource = {"resource": {"type": "GROUP", "name": TOPIC}}
    resource["changes"] = [{"key": key, "value": value} for key, value in changes.items()]
    return is_accepted(
        await call(broker, "Configs.AlterConfigs", resources=[resource], validate_only=True)
    )


async def redirects_by_kafka(broker, changes):
    configs = [AlterableConfig(name=key, value=value) for key, value in changes.items()]
    resource = AlterConfigsResource(resource_type=32, resource_name=TOPIC, configs=configs)
    request = IncrementalAlterConfigsRequest(resources=[resource], validate_only=True)
    return not any(error_codes(await exchange(broker.kafka, request, 1)))


# --- The rows ---


def record_of(size_bytes, write, reason="larger than the topic's max.message.bytes", configs=None):
    async def send(broker):
        topic = await broker.topic_like(TOPIC, configs) if configs else TOPIC
        return await write(broker, topic, broker.built(send, lambda: b"x" * size_bytes))

    return Oversized(f"record of {size_bytes} bytes", send, reason)


def too_large(write, configs=None):
    """A record just above the limit, and one that takes the path of large requests."""
    return [record_of(size_bytes, write, configs=configs) for size_bytes in (MIB, 10 * MIB)]


def writer(request, write, *oversized, variant="", requires="write topic", **entrance):
    """Return the rows for writing a record, and for writing a dead letter that names a topic."""
    configs = entrance.get("topic_configs", {})

    async def writes(broker):
        return not await write(broker, await broker.topic_like(TOPIC, configs), b"1")

    async def writes_letter(broker):
        async with broker.also(rule("all topic", LETTERS)):
            topic = await broker.topic_like(LETTERS, configs)
            return not await write(broker, topic, b"1", letter_for(TOPIC))

    return [
        row(request, requires, writes, f"writes {variant}",
            entrance=Entrance(oversized, write=write, **entrance)),
        row(request, "write topic", writes_letter, f"writes a dead letter {variant}"),
    ]  # fmt: skip


def reader(request, read, *oversized, requires="read topic", topic_configs=None):
    async def reads(broker):
        topic = await broker.topic_like(TOPIC, topic_configs) if topic_configs else TOPIC
        return SECRET in await read(broker, topic)

    entrance = Entrance(oversized, read=read, topic_configs=topic_configs or {})
    return row(request, requires, reads, "reads", entrance=entrance)


def publisher(name):
    write = partial(publish, name)
    lists = (grpc_items(name, path, topic=TOPIC) for path in ("records", "records.headers"))
    return writer(name, write, *too_large(write), *lists, grpc_text(name, "records.headers.key"))


def producer(name):
    write, write_records = partial(produce, name), partial(produce_records, name)
    lists = ("partitions", "partitions.records", "partitions.records.headers")
    return [
        *writer(name, write, *too_large(write), grpc_batches(name, "partitions.batches")),
        *writer(name, write_records, *too_large(write_records),
                *(grpc_items(name, path) for path in lists), variant="as a message"),
    ]  # fmt: skip


def redirection(request, redirects):
    """Return the row for having the failed records of a queue copied to another topic."""

    async def is_served(broker):
        rights = rule("alter_configs group", TOPIC), rule("all topic", "dlq.mine")
        async with broker.also(*rights):
            return await redirects(broker, {dead_letters.TOPIC_SETTING: "dlq.mine"})

    return row(request, "read topic", is_served, "redirects dead letters")


RECORDS, BATCH = f"/v1/topics/{TOPIC}/records", f"/v1/topics/{TOPIC}/batch"
PAGE, IN_GROUP = "/topics/{topic}/records/{partition}/{offset}", "read topic and read group"
PAGES = ("/topics/{topic}/records", "/topics/{topic}/records.{suffix}")
PAGES += (PAGE, f"{PAGE}/value", f"{PAGE}/again")

RECORD_ROWS = [
    *writer("PRODUCE", kafka_produce, *too_large(kafka_produce),
            kafka_items("PRODUCE", 12, records=None, transactional_id=None)),
    # The target is known only after decoding, so the rate of its prefix does not apply.
    *writer("PRODUCE", schedule, record_of(8 * MIB, schedule, "cannot be scheduled"),
            variant="on a schedule", quota_owners=("user",)),
    reader("FETCH", kafka_fetch, kafka_items("FETCH", 12)),
    reader("SHARE_FETCH", share_fetch, kafka_items("SHARE_FETCH", 2, acknowledgement_batches=[]),
           requires=IN_GROUP),

    *publisher("PubSub.Publish"),
    *publisher("PubSub.PublishStream"),
    *producer("Log.Produce"),
    *producer("Log.ProduceStream"),
    *writer("Backups.RestoreBatches", restore, grpc_repeated("Backups.RestoreBatches", "topic"),
            grpc_batches("Backups.RestoreBatches", "batches"),
            grpc_text("Backups.RestoreBatches", "topic"),
            requires="write topic and alter_configs topic",
            topic_configs={"restore.incomplete": "true"}, is_serial=True),
    reader("Log.Fetch", partial(fetch, "Log.Fetch"), grpc_items("Log.Fetch", "partitions")),
    reader("Log.FetchStream", partial(fetch, "Log.FetchStream", credit_bytes=MIB),
           grpc_items("Log.FetchStream", "partitions")),
    reader("PubSub.Subscribe", subscribe, grpc_items("PubSub.Subscribe", "ack", topic=TOPIC)),
    reader("ShareGroups.Consume", consume,
           grpc_items("ShareGroups.Consume", "acknowledgements.ranges"), requires=IN_GROUP),
    reader("ShareGroups.ListScheduled", list_scheduled,
           grpc_items("ShareGroups.ListScheduled", "schedule_ids")),

    *writer("POST /v1/topics/{topic}/records", post_record, *too_large(post_record),
            http_body("lines", RECORDS, "400.* more than 10000 lines", lambda: b"1\n" * 5 * MIB,
                      "application/x-ndjson"),
            http_body("text", RECORDS, "413.* max.message.bytes",
                      lambda: b'"%s"' % wide_text())),
    *writer("POST /v1/topics/{topic}/batch", post_batch, *too_large(post_batch),
            http_body("records", BATCH, "400.* more than 50000 records",
                      lambda: b'{"records": [%s{}]}' % (b"{}," * 3 * MIB)),
            http_body("text", BATCH, "413.* max.message.bytes|429.* no memory to decode",
                      lambda: b'{"records": [{"key": "\\ud83d\\ude00%s"}]}' % (b"t" * 31 * MIB))),
    reader("GET /v1/topics/{topic}/records", poll, http_query(RECORDS),
           http_body("acknowledgements", "/v1/acknowledgements", "413",
                     lambda: b'{"ack": [%s""]}' % (b'"",' * 2 * MIB))),
    reader("GET /v1/topics/{topic}/events", events, http_query(f"/v1/topics/{TOPIC}/events")),

    *writer("POST /topics/{topic}/records", console_send, console_form(f"/topics/{TOPIC}/records")),
    *writer(f"POST {PAGE}/again", console_copy, console_form(f"/topics/{TOPIC}/records/0/0/again")),
    *(reader(f"GET {route}", partial(console_read, route),
             http_query(route.format(topic=TOPIC, partition=0, offset=0, suffix="csv")))
      for route in PAGES),

    # The console's form calls the same method. A resent record loses the headers of a letter.
    writer("POST /dead-letters", resend, console_form("/dead-letters"), is_serial=True)[0],
    redirection("INCREMENTAL_ALTER_CONFIGS", redirects_by_kafka),
    redirection("Configs.AlterConfigs", redirects_by_grpc),
]  # fmt: skip
