"""Keys are resources with the entity tags and preconditions of RFC 9110."""

import asyncio
import itertools
from urllib.parse import quote

import pytest
import pytest_asyncio

from ottla.broker.http.port.errors import body_of, headers_of, status_of
from ottla.client import NewTopic
from ottla.model.errors import OutcomeUnknownError
from tests.broker.http.api.served import served, values
from tests.broker.http.port.clients import connected, until
from tests.cluster.world import SlowDisk

pytestmark = pytest.mark.asyncio(loop_scope="module")

KEYS = "/v1/topics/orders/keys"
INDEXED = {"key.index": "true"}
_NUMBERS = itertools.count()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api():
    async with served() as running:
        await running.admin.create_topics([NewTopic("orders", 2, configs=INDEXED)])
        yield running


@pytest.fixture
def key():
    return f"{KEYS}/key-{next(_NUMBERS)}"


async def put(api, key, value=b"1"):
    reply = await api.request("PUT", key, value)
    assert reply.status == 200, reply
    return reply.headers["etag"]


@pytest.mark.parametrize(
    ("match", "none_match", "read", "written", "if_absent"),
    [
        ("{now}", "", 200, 200, 412),
        ("{old}", "", 412, 412, 412),
        ('{old} , "a,b",,{now}', "", 200, 200, 412),
        ('{old}, "x"', "", 412, 412, 412),
        ("W/{now}", "", 412, 412, 412),
        ("*", "", 200, 200, 412),
        ('"*"', "", 412, 412, 412),
        ("", "*", 304, 412, 201),
        ("", "{now}", 304, 412, 200),
        ("", "{old}, W/{now}", 304, 412, 200),
        ("", "{old}", 200, 200, 200),
        ("{now}", "{now}", 304, 412, 412),
        ("{old}", "*", 412, 412, 412),
        ("7", "", 400, 400, 400),
        ("", "*, {now}", 400, 400, 400),
        ("{now} {old}", "", 400, 400, 400),
    ],
)
async def test_preconditions_decide_the_status(
    api, key, *, match, none_match, read, written, if_absent
):
    tags = {"old": await put(api, key), "now": await put(api, key)}
    given = {"if_match": match, "if_none_match": none_match}
    headers = {name: text.format(**tags) for name, text in given.items() if text}

    assert (await api.request("GET", key, **headers)).status == read
    assert (await api.request("PUT", key, b"2", **headers)).status == written
    assert await api.ok("GET", key) == (2 if written == 200 else 1)
    await api.ok("DELETE", key)
    assert (await api.request("PUT", key, b"3", **headers)).status == if_absent


@pytest.mark.parametrize(
    ("method", "path", "header"),
    [
        ("POST", "/v1/topics/orders/records?key={name}", "if_match"),
        ("POST", "/v1/topics/orders/records?key={name}", "if_none_match"),
        ("POST", "/v1/topics/orders/batch", "if_match"),
        ("PUT", "{key}", "if_unmodified_since"),
        ("DELETE", "{key}", "if_unmodified_since"),
        ("GET", "{key}/history", "if_match"),
    ],
)
async def test_precondition_that_would_be_ignored_is_rejected(api, key, method, path, header):
    await put(api, key)
    name = key.rpartition("/")[2]
    body = {"records": [{"key": name, "value": 2}]}
    reply = await api.request(method, path.format(key=key, name=name), body, **{header: "*"})

    assert (reply.status, b"is not supported for this request" in reply.body) == (400, True)
    assert await api.ok("GET", key) == 1


async def test_head_and_not_modified_have_the_tag_and_forbid_caching(api, key):
    tag = await put(api, key, b"four")
    async with connected(api.port) as client:
        unchanged = await client.request("GET", key, if_none_match=tag)
        head = await client.request("HEAD", key)

    assert (head.status, head.headers["content-length"]) == (200, "4")
    for reply in (head, unchanged):
        assert (reply.headers["etag"], reply.headers["cache-control"]) == (tag, "no-store")


async def test_tag_of_a_deleted_topic_does_not_match_the_same_offset(api):
    topic, key = NewTopic("twice", 1, configs=INDEXED), "/v1/topics/twice/keys/a"
    await api.admin.create_topics([topic])
    tag = await put(api, key)
    await api.admin.delete_topics([topic.name])
    await api.admin.create_topics([topic])
    await put(api, key)

    assert (await api.request("DELETE", key, if_match=tag)).status == 412
    assert (await api.request("GET", f"{key}?wait_ms=60000", if_none_match=tag)).status == 200


@pytest.mark.parametrize("match", ["{}", '{}, "x"', "*"])
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
async def test_numbered_repeat_gets_its_first_response(api, key, method, match):
    match, target = match.format(await put(api, key)), f"{key}?publisher={key}&sequence=1"

    first = await api.ok(method, target, b"2", if_match=match)

    assert await api.ok(method, target, b"2", if_match=match) == first
    assert len(values(await api.ok("GET", f"{key}/history"))) == 2


async def test_repeat_with_an_idempotency_key_gets_its_first_response(api, key):
    headers = {"if_match": await put(api, key), "idempotency_key": key}

    first = await api.ok("PUT", key, b"2", **headers)

    assert await api.ok("PUT", key, b"2", **headers) == first


@pytest.mark.parametrize(("match", "winners"), [("{}", 1), ('{}, "x"', 1), ("*", 5)])
async def test_concurrent_writers_pass_only_while_the_condition_holds(api, key, match, winners):
    match = match.format(await put(api, key))
    targets = [f"{key}?publisher={key}-{number}&sequence=1" for number in range(5)]

    replies = await asyncio.gather(*(api.request("PUT", x, 2, if_match=match) for x in targets))

    assert sorted(each.status for each in replies) == [200] * winners + [412] * (5 - winners)


async def test_unknown_outcome_has_its_own_code_and_invites_no_retry():
    error = OutcomeUnknownError("late")

    assert (status_of(error), headers_of(error)) == (504, ())
    assert b'"OUTCOME_UNKNOWN","message":"late","retriable":false' in body_of(error)


@pytest.mark.extended
@pytest.mark.parametrize(("method", "body"), [("PUT", b"2"), ("DELETE", None)])
async def test_write_that_is_interrupted_before_its_commit_has_an_unknown_outcome(
    key, method, body
):
    disk = SlowDisk(seed=0)
    async with served(disk=disk) as api, connected(api.port) as client:
        await api.admin.create_topics([NewTopic("orders", 1, configs=INDEXED)])
        await put(api, key)
        disk.hold()
        client.send(method, key, body)
        await until(lambda: len(api.broker._parts.waiters.commits))

        api.broker._calls.interrupt_routed("no other broker responds")
        reply = await client.reply()
        disk.let_go()

    assert (reply.status, reply.json["error"]["code"]) == (504, "OUTCOME_UNKNOWN")


async def test_any_bytes_are_a_key_of_their_own(api):
    texts = ["a", "a/history", "history", "a%2Fhistory", "100%", "..", "a+b", "a b", "?#&", "größe"]
    keys = [quote(each, safe="") for each in (*texts, b"\0\xff")]
    for number, each in enumerate(keys):
        await put(api, f"{KEYS}/{each}", number)
    await put(api, f"{KEYS}/=?key_base64=true", "empty")

    found = await api.ok("GET", f"{KEYS}?key={'&key='.join(keys)}&key=")

    assert values(found) == [*range(len(keys)), "empty"]
    assert [each.get("key") for each in found["records"]] == [*texts, None, ""]
    assert values(await api.ok("GET", f"{KEYS}/history/history")) == [2]
    assert await api.ok("GET", f"{KEYS}/AP8?key_base64=true") == len(texts)


async def test_empty_value_is_not_a_deletion(api, key):
    await put(api, key, b"")
    empty = await api.request("GET", key)
    await api.ok("DELETE", key)
    absent = await api.request("GET", key)
    first, second = (await api.ok("GET", f"{key}/history"))["records"]

    assert (empty.status, empty.headers["content-length"]) == (200, "0")
    assert (absent.status, absent.json["error"]["code"]) == (404, "KEY_NOT_FOUND")
    assert (first["value_text"], second["value"]) == ("", None)


@pytest.mark.parametrize(
    ("value", "sent_as", "served_as"),
    [
        (b"<script>go()</script>", "text/html", "text/plain; charset=utf-8"),
        (b'{"a": "1+%20"}\n', "application/x-www-form-urlencoded", "application/json"),
        (b"<svg>\xff", "image/svg+xml", "application/octet-stream"),
    ],
)
async def test_value_is_served_unchanged_but_never_as_a_page(api, key, value, sent_as, served_as):
    await api.ok("PUT", f"{key}?header=content-type:{sent_as}", value, content_type=sent_as)

    reply = await api.request("GET", key, accept=sent_as)

    assert (reply.body, reply.headers["content-type"]) == (value, served_as)
    assert reply.headers["x-content-type-options"] == "nosniff"


async def test_several_keys_keep_their_order_and_have_tags(api):
    tag = await put(api, f"{KEYS}/b")

    records = (await api.ok("GET", f"{KEYS}?key=b&key=never&key=b"))["records"]

    assert [each and each["etag"] for each in records] == [tag, None, tag]


async def test_response_for_large_records_is_whole_or_rejected(api):
    query = "&".join(f"key=large-{number}" for number in range(5))
    for number in range(5):
        await put(api, f"{KEYS}/large-{number}", b"\0" * 600_000)

    assert all((await api.ok("GET", f"{KEYS}?{query}"))["records"])
    assert (await api.request("GET", f"{KEYS}?{query}&{query}&{query}")).status == 413
    await until(lambda: not api.memory.responses.used_bytes)


@pytest.mark.parametrize(
    ("order", "bound", "expected"), [("false", "after", [0, 1, 2]), ("true", "before", [2, 1, 0])]
)
async def test_history_is_paged_in_either_direction(api, key, order, bound, expected):
    for number in range(3):
        await put(api, key, number)
    path = f"{key}/history?max_records=2&newest_first={order}"

    first = await api.ok("GET", path)
    rest = await api.ok("GET", f"{path}&{bound}={first['records'][-1]['offset']}")

    assert values(first) + values(rest) == expected
    assert (first["has_more"], rest["has_more"]) == (True, False)


async def test_wait_ends_at_a_creation_a_change_and_a_deletion(api, key):
    known, replies = {}, []
    async with connected(api.port) as client:
        for method, value, unchanged in (("PUT", 1, 404), ("PUT", 2, 304), ("DELETE", None, 304)):
            client.send("GET", f"{key}?wait_ms=60000", **known)
            assert (await api.request("GET", f"{key}?wait_ms=20", **known)).status == unchanged
            await api.ok(method, key, value)
            replies.append(await client.reply())
            known = {"if_none_match": replies[-1].headers.get("etag")}

    assert (replies[0].json, replies[1].json, replies[2].status) == (1, 2, 404)


@pytest.mark.parametrize(
    ("suffix", "body", "headers", "said"),
    [
        ("", None, {}, "has no body"),
        ("", b"{", {"content_type": "application/json"}, "not valid JSON"),
        ("", b"1", {"content_range": "bytes 1-1/2"}, "in parts"),
        ("", b"1", {"if_match": ""}, "If-Match is not valid"),
        ("", b"1", {"origin": "https://other.example"}, "not allowed"),
        ("?if_offset=1", b"1", {}, "unknown field"),
        ("!?key_base64=true", b"1", {}, "not valid base64"),
        ("/b", b"1", {}, "%2F"),
    ],
)
async def test_invalid_put_writes_nothing(api, key, *, suffix, body, headers, said):
    assert said in (await api.request("PUT", key + suffix, body, **headers)).problem
    assert (await api.request("GET", key)).status == 404


async def test_topic_without_an_index_is_not_reported_as_an_absent_key(api):
    reply = await api.request("GET", f"{await api.topic()}/keys/a")

    assert reply.status == 409
    assert "key.index" in reply.problem


async def test_wait_with_the_tag_of_a_deletion_lasts_until_a_later_record(api, key):
    await api.ok("DELETE", key)
    (deletion,) = (await api.request("GET", f"{key}/history")).json["records"]
    async with connected(api.port) as client:
        client.send("GET", f"{key}?wait_ms=60000", if_none_match=deletion["etag"])
        assert (await api.request("GET", f"{key}?wait_ms=20")).status == 404
        await put(api, key, b"7")
        assert (await client.reply()).json == 7


async def test_keys_are_listed_in_pages_as_text_or_base64(api):
    await api.admin.create_topics([NewTopic("listed", 2, configs=INDEXED)])
    path = "/v1/topics/listed/keys"
    for key in ("a", "%FF"):
        await put(api, f"{path}/{key}")

    first = (await api.request("GET", f"{path}?max_keys=1")).json
    rest = (await api.request("GET", f"{path}?cursor={first['cursor']}")).json

    assert sorted(first["keys"] + rest["keys"], key=str) == [{"key": "a"}, {"key_base64": "/w=="}]
    assert rest["cursor"] is None


@pytest.mark.parametrize("query", ["cursor=x", "max_keys=0", "key=a&cursor=x", "key=a&max_keys=1"])
async def test_invalid_listing_is_rejected(api, query):
    assert (await api.request("GET", f"{KEYS}?{query}")).status == 400
