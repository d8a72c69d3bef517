"""Records are written, polled, streamed and acknowledged over HTTP, at a whole broker."""

import asyncio

import pytest

from ottla.client import Consumer
from tests.broker.http.api.served import MEMBER, values
from tests.broker.http.port.clients import connected

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.mark.extended
async def test_first_write_creates_the_topic_and_is_stored_byte_for_byte(api):
    body, query = b'{"id":  18446744073709551617}\n', "key=%FF&header=a:1&header=a&timestamp_ms=7"

    written = await api.ok(
        "POST", f"/v1/topics/web/records?{query}", body, content_type="application/json"
    )

    assert written == {"records": [{"partition": 0, "offset": 0}], "partition_count": 1}
    address = str(api.broker.grpc_address)
    async with Consumer("web", bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
        record = await consumer.getone()
    assert (record.key, record.value, record.timestamp) == (b"\xff", body, 7)
    assert list(record.headers) == [("a", b"1"), ("a", None)]


@pytest.mark.parametrize(
    ("kind", "body", "status"),
    [
        ("application/json", b"{", 400),
        ("application/x-ndjson", b"1\n2\n{", 400),
        ("application/x-ndjson", b"", 400),
        ("", b"", 400),
        ("application/x-www-form-urlencoded", b"a=1", 415),
        ("application/octet-stream", bytes(1_100_000), 413),
    ],
    ids=lambda value: str(value)[:40],
)
async def test_rejected_request_writes_nothing(api, kind, body, status):
    topic = await api.topic()
    assert (await api.request("POST", f"{topic}/records", body, content_type=kind)).status == status
    assert values(await api.ok("GET", f"{topic}/records?wait_ms=0")) == []


async def test_numbered_request_is_stored_once(api):
    path = f"{await api.topic(partitions=3)}/records?publisher=till&sequence=1&partition=2"
    first, second = await api.ok("POST", path, 1), await api.ok("POST", path, 1)
    assert first["records"] == second["records"] == [{"partition": 2, "offset": 0}]
    assert (await api.request("POST", path, 22)).status == 409


async def test_request_with_an_idempotency_key_is_stored_once(api):
    path = f"{await api.topic(partitions=3)}/records"
    first, repeat, other = [await api.ok("POST", path, 1, idempotency_key=key) for key in "aab"]

    assert first["records"] == repeat["records"] != other["records"]
    assert (await api.request("POST", path, 22, idempotency_key="a")).status == 422
    assert (await api.request("POST", path, 1, idempotency_key='""')).status == 400


async def test_poll_continues_from_its_position_and_waits_for_the_next_record(api):
    topic = await api.topic(1, 2)
    first = await api.ok("GET", f"{topic}/records?max_records=1")
    second = await api.ok("GET", f"{topic}/records?position={first['position']}")
    async with connected(api.port) as client:
        client.send("GET", f"{topic}/records?position={second['position']}")
        await api.ok("POST", f"{topic}/records", 3)
        third = (await client.reply()).json
        assert (await client.request("GET", f"{topic}/records?wait_ms=0")).status == 200
    assert [values(each) for each in (first, second, third)] == [[1], [2], [3]]


@pytest.mark.parametrize(
    ("start", "expected"),
    [("start=latest&wait_ms=0", []), ("offsets=0:1", [2]), ("timestamp_ms=0", [1, 2])],
)
async def test_poll_starts_where_it_is_told(api, start, expected):
    assert values(await api.ok("GET", f"{await api.topic(1, 2)}/records?{start}")) == expected


@pytest.mark.extended
async def test_reading_a_missing_topic_does_not_create_it(api):
    for route in ("records", "events"):
        assert (await api.request("GET", f"/v1/topics/missing/{route}")).status == 404
    assert "missing" not in await api.admin.list_topics()


async def test_stream_resumes_after_the_last_event_whatever_its_url_says(api):
    topic = await api.topic(0)
    async with api.stream(f"{topic}/events?start=latest") as (_, subscribed):
        pass
    await api.ok("POST", f"{topic}/records", b"1\n2\n", content_type="application/x-ndjson")
    last_id, received = subscribed["id"], []
    for _ in range(2):
        async with api.stream(f"{topic}/events?start=latest", last_event_id=last_id) as (client, _):
            event = await client.event()
        last_id = event["id"]
        received.append(event["data"]["value"])
    assert received == [1, 2]


async def test_stream_of_a_deleted_topic_ends_with_a_failure_event(api):
    topic = await api.topic()
    async with api.stream(f"{topic}/events") as (client, _):
        await api.admin.delete_topics([topic.rpartition("/")[2]])
        event = await client.event()
        assert await client.block() is None
    assert (event["event"], event["data"]["error"]["code"]) == (
        "failure",
        "UNKNOWN_TOPIC_OR_PARTITION",
    )


async def test_group_continues_after_what_was_acknowledged(api):
    path = f"{await api.topic(1, 2)}/records?group=billing"
    first = await api.ok("GET", path, **MEMBER)
    acknowledged = await api.ok(
        "POST", "/v1/acknowledgements", {"ack": [first["records"][0]["ack_id"]]}
    )
    await api.ok("DELETE", f"/v1/subscriptions/{first['position']}")

    assert acknowledged == {"expired_ack_ids": []}
    assert values(await api.ok("GET", path, **MEMBER)) == [2]
    late = await api.ok("POST", "/v1/acknowledgements", {"ack": [first["ack_id"]]})
    assert late == {"expired_ack_ids": [first["ack_id"]]}


async def test_stream_that_disconnects_leaves_its_group(api):
    topic = await api.topic(1)
    for _ in range(2):
        async with (
            asyncio.timeout(20),
            api.stream(f"{topic}/events?group=audit", **MEMBER) as (client, _),
        ):
            assert (await client.event())["data"]["value"] == 1


@pytest.mark.parametrize(
    "query", ["records?group=images", "events?group=images", "records?queue=true"]
)
async def test_get_that_an_image_could_cause_joins_no_group(api, query):
    before = await api.admin.list_groups()
    assert (await api.request("GET", f"{await api.topic(1)}/{query}")).status == 403
    assert await api.admin.list_groups() == before


@pytest.mark.slow
async def test_queue_delivers_a_record_again_after_a_retry(api):
    await api.admin.create_queue("jobs")
    await api.ok("POST", "/v1/topics/jobs/records", "job")
    async with api.stream("/v1/topics/jobs/events?queue=true", **MEMBER) as (client, _):
        first = (await client.event())["data"]
        await api.ok(
            "POST", "/v1/acknowledgements", {"retry": [first["ack_id"]], "retry_after_ms": 0}
        )
        second = (await client.event())["data"]
    assert [(each["value"], each["delivery_count"]) for each in (first, second)] == [
        ("job", 1),
        ("job", 2),
    ]


async def test_requests_are_counted_in_the_metrics(api):
    await api.topic(1)
    assert b'method="http.PublishBatch"' in (await api.request("GET", "/metrics")).body


async def test_streams_of_the_same_records_keep_their_own_formats(api):
    topic = await api.topic(0)
    path = f"{topic}/events?start=latest"
    async with (
        api.stream(path) as (one, _),
        api.stream(f"{path}&format=base64") as (binary, _),
        api.stream(path) as (two, _),
    ):
        await api.ok("POST", f"{topic}/records", b"1\n", content_type="application/x-ndjson")
        first, encoded, second = [await each.event() for each in (one, binary, two)]

    assert first == second
    assert (first["data"]["value"], encoded["data"]["value_base64"]) == (1, "MQ==")
