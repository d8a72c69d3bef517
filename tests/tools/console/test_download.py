"""A download has every record that its search selects, or it is an error."""

import asyncio
import csv
import html
import io
import json
import random
import re
from decimal import Decimal
from types import SimpleNamespace

import pytest

from ottla.client import NewTopic, Producer, TopicPartition
from ottla.client.admin.admin import Admin
from ottla.client.schemas.decoder import DecodedRecord
from ottla.client.schemas.record_files import COLUMNS_MAX, JsonLinesFile
from ottla.model.errors import OffsetOutOfRangeError
from ottla.tools.console.application import console
from ottla.tools.console.clients import Reach
from ottla.tools.console.download import DOWNLOADS_MAX, _gather
from tests.tools.console.browser import visit

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

NOON_MS = 1_767_268_800_000


async def topic_with(site, *records, partitions=1):
    topic = await site.topic(partitions, **{"retention.ms": "-1"})
    async with Producer(site.address) as producer:
        for record in records:
            await producer.send(topic, **record if isinstance(record, dict) else {"value": record})
    return topic


async def csv_rows(site, topic, **query):
    reply = await site.get(f"/topics/{topic}/records.csv", **query)
    assert reply.status == 200, reply.text
    assert int(reply.headers["content-length"]) == len(reply.text.encode())
    return list(csv.DictReader(io.StringIO(reply.text.removeprefix("\ufeff"), newline="")))


async def json_rows(site, topic, **query):
    reply = await site.get(f"/topics/{topic}/records.jsonl", **query)
    assert reply.status == 200, reply.text
    return [json.loads(line, parse_float=Decimal) for line in reply.text.split("\n")[:-1]]


def fields(row):
    return {name: cell for name, cell in row.items() if not name.startswith("_")}


async def test_download_has_all_matches_beyond_the_first_page(site):
    values = [b'{"n": %d, "odd": %d}' % (number, number % 2) for number in range(12_000)]
    topic = await topic_with(site, *values, partitions=3)

    rows = await json_rows(site, topic, field="odd=1")

    assert sorted(row["n"] for row in rows) == list(range(1, 12_000, 2))
    places = [(row["_partition"], row["_offset"]) for row in rows]
    assert places == sorted(places)


async def test_page_links_to_the_download_of_its_search(site):
    topic = await topic_with(site, b"a&b")

    page = await site.get(f"/topics/{topic}/records", find="a&b")

    assert f'href="/topics/{topic}/records.csv?find=a%26b"' in page.text


async def test_generated_objects_are_read_back_from_both_formats(site):
    draw = random.Random(1)
    scalars = ['a,"b"\r\nc', "é\u2028😀", "", None, True, 2**70, -7, 0.25, [1, {"x": "y"}], {}]
    values = [
        {name: draw.choice(scalars) for name in draw.sample(['a"', "b,", "c\n", "d"], size)}
        for size in sorted(draw.choices(range(5), k=200))
    ]
    topic = await topic_with(site, *(json.dumps(each, indent=1).encode() for each in values))

    assert list(map(fields, await json_rows(site, topic))) == values
    for value, row in zip(values, await csv_rows(site, topic), strict=True):
        assert None not in {*row, *row.values()}, "the row is as wide as the header"
        for name, cell in fields(row).items():
            expected = value.get(name)
            if expected is None or isinstance(expected, str):
                assert cell == (expected or "")
            else:
                assert json.loads(cell) == expected


@pytest.mark.parametrize(
    "text", ["=1+1", "+1+1", "-1+1", "@SUM(A1)", "\t=1", "\r=1", " =1", "\uff1d1"]
)
async def test_text_is_no_formula_in_a_cell_a_key_or_the_header(site, text):
    topic = await topic_with(site, {"value": json.dumps({text: text, "n": -1}), "key": text})

    (row,) = await csv_rows(site, topic)

    assert (row[f"'{text}"], row["_key"], row["n"]) == (f"'{text}", f"'{text}", "-1")


@pytest.mark.parametrize(
    ("value", "cells"),
    [
        (b"plain text", {"value": "plain text"}),
        (b'{"cut": ', {"value": '{"cut": '}),
        (b"[1,\n 2]", {"value": [1, 2]}),
        (b'{"n": 0.1000000000000000000001}', {"n": Decimal("0.1000000000000000000001")}),
        (b'{"_offset": 9}', {"value": {"_offset": 9}}),
        (b'{"a": "\xff"}', {"_value_base64": "eyJhIjogIv8ifQ=="}),
        (None, {"_deleted": True}),
    ],
)
async def test_any_value_gets_a_row(site, value, cells):
    topic = await topic_with(site, {"value": value, "timestamp_ms": NOON_MS})

    assert await json_rows(site, topic) == [
        cells
        | {"_partition": 0, "_offset": 0, "_timestamp": "2026-01-01T12:00:00.000Z", "_key": None}
    ]


async def test_binary_keys_and_headers_are_base64(site):
    topic = await topic_with(site, {"value": b"x", "key": b"\xff", "headers": {"h": b"\xff"}})

    (row,) = await json_rows(site, topic)

    assert (row["_key_base64"], row["_headers"]) == ("/w==", [{"key": "h", "value_base64": "/w=="}])


async def test_aborted_records_are_marked_or_left_out(site):
    topic = await site.transactions(False, True)  # noqa: FBT003

    marks = [row["_transaction"] for row in await csv_rows(site, topic, uncommitted="1")]
    committed = [row["_offset"] for row in await json_rows(site, topic)]

    assert (marks, committed) == (["aborted", "aborted", "", ""], [3, 4])


async def test_times_select_records_whose_timestamps_are_far_out_of_order(site):
    day_ms = 86_400_000
    times = [NOON_MS - day_ms, NOON_MS - 3 * day_ms, *[NOON_MS] * 3_000, NOON_MS - day_ms]
    topic = await topic_with(site, *({"value": b"x", "timestamp_ms": each} for each in times))

    asked = {"from": "2025-12-31T00:00:00Z", "until": "2026-01-01T00:00:00Z"}

    assert [row["_offset"] for row in await json_rows(site, topic, **asked)] == [0, 3_002]


async def test_too_many_columns_are_an_error_that_names_json_lines(site):
    topic = await topic_with(site, *(b'{"%d": 1}' % each for each in range(COLUMNS_MAX + 1)))

    assert "use JSON lines instead" in await site.text(f"/topics/{topic}/records.csv")


async def test_too_large_a_download_is_an_error_each_time_and_no_part_of_a_file(site):
    topic = await topic_with(site, *[b"x" * 100] * 100)
    small = console(lambda: Reach(site.address, {}), download_bytes_max=5_000)

    for _ in range(DOWNLOADS_MAX + 1):
        reply = await visit(small, "GET", f"/topics/{topic}/records.csv")

        assert (reply.status, "content-disposition" in reply.headers) == (400, False)
        assert "the limit of a download" in reply.text


async def test_download_beyond_the_limit_is_rejected_until_a_slow_one_has_finished(site):
    path = f"/topics/{await topic_with(site, b'x')}/records.csv"
    started, may_finish = asyncio.Semaphore(0), asyncio.Event()

    async def to_slow_browser(scope, receive, send):
        async def send_late(message):
            started.release()
            await may_finish.wait()
            await send(message)

        await site.console(scope, receive, send_late)

    slow = asyncio.gather(*(visit(to_slow_browser, "GET", path) for _ in range(DOWNLOADS_MAX)))
    for _ in range(DOWNLOADS_MAX):
        await started.acquire()

    assert "already serving 2 downloads" in await site.text(path)
    may_finish.set()
    assert {reply.status for reply in [*await slow, await site.get(path)]} == {200}


class InterruptedPage:
    """A request for a whole topic, which ``change`` alters after the records were read."""

    clients = SimpleNamespace(download_bytes_max=1_000)
    failure = None

    def __init__(self, reader, topic, change):
        self._reader, self._topic, self._change = reader, topic, change

    def path(self, _name):
        return self._topic

    def asked(self, _name):
        return ""

    def asked_key(self):
        return ""

    def asked_number(self, _name, default, **_bounds):
        return default

    async def admin(self):
        return self._reader

    async def decoding(self):
        return self

    async def decode_each(self, records):
        await self._change()
        for _ in records:
            yield DecodedRecord(None, None)


async def test_records_that_are_deleted_during_a_download_are_an_error(site):
    topic = await topic_with(site, b"a", b"b")

    async def delete():
        await site.admin.delete_records({TopicPartition(topic, 0): 1})

    async with Admin(site.address) as reader:
        with pytest.raises(OffsetOutOfRangeError, match="before offset 1 were deleted"):
            await _gather(InterruptedPage(reader, topic, delete), JsonLinesFile(io.BytesIO()))


async def test_topic_that_is_recreated_during_a_download_is_an_error(site):
    topic = await topic_with(site, b"a")

    async def recreate():
        await site.admin.delete_topics([topic])
        await site.admin.create_topics([NewTopic(topic, 1)])

    async with Admin(site.address) as reader:
        with pytest.raises(OffsetOutOfRangeError, match="was recreated"):
            await _gather(InterruptedPage(reader, topic, recreate), JsonLinesFile(io.BytesIO()))


async def test_list_and_downloads_have_the_chosen_columns(site):
    value = b'{"pad": "%s", "n": 1.10, "a": {"b.c": ["<i>"]}, "x,<y>": null}' % (b"." * 40_000)
    topic, columns = await topic_with(site, value), 'a.b.c.0, absent, n, "x,<y>"'

    page = await site.get(f"/topics/{topic}/records", columns=columns)
    (row,) = await csv_rows(site, topic, columns=columns)
    (line,) = await json_rows(site, topic, columns=columns)

    cells = re.findall(r"<td data-field.*?</td>", page.text)
    assert [html.unescape(re.sub("<.*?>", "", x)) for x in cells] == ['"<i>"', "", "1.10", "null"]
    assert "records.csv?columns=a.b.c.0" in page.text
    assert "<y>" not in page.text
    assert fields(row) == {"a.b.c.0": "<i>", "absent": "", "n": "1.10", "x,<y>": ""}
    assert fields(line) == {"a.b.c.0": "<i>", "n": Decimal("1.10"), "x,<y>": None}


async def test_links_add_and_remove_the_column_of_a_field(site):
    topic = await topic_with(site, b'{"a": 1, "b": 2, "c": 3}')

    page = await site.get(f"/topics/{topic}/records", columns="a,b")

    links = re.findall(r'columns=(\S+)"[^>]* title="(\w+) this column">(\w)', page.text)
    assert links == [("b", "Remove", "a"), ("a", "Remove", "b"), ("a%2Cb%2Cc", "Add", "c")]


async def test_value_without_fields_stays_visible_among_columns(site):
    topic = await topic_with(site, b"a line", {"key": b"k", "value": None})

    page = await site.get(f"/topics/{topic}/records", columns="a")
    line, tombstone = await json_rows(site, topic, columns="a")

    assert "a line" in page.text
    assert (line["value"], tombstone["_deleted"]) == ("a line", True)


async def test_column_through_a_list_has_the_field_of_each_item(site):
    topic = await topic_with(site, b'{"items": [{"sku": "a-1"}, {}, 7, {"sku": 2}]}')

    (row,) = await json_rows(site, topic, columns="items.sku, items.none")

    assert fields(row) == {"items.sku": ["a-1", 2]}
    assert "a-1" in await site.text(f"/topics/{topic}/records", columns="items.sku")


@pytest.mark.parametrize("columns", ['"a', "a." * 20])
async def test_invalid_columns_are_rejected(site, columns):
    topic = await topic_with(site, b'{"items": [{"sku": 1}]}')

    assert (await site.get(f"/topics/{topic}/records", columns=columns)).status == 400
