"""The Records tab of a topic: browse, search, follow and produce.

The parameter ``at`` is where a search continues, and ``after`` is where following continues. Both
list offsets by partition, ``0:17,2:5``, so the broker keeps no state for a reader.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from starlette.responses import Response

from ottla.client.admin.logs import Logs
from ottla.console.browsing import (
    Found,
    Question,
    read_backwards,
    read_forwards,
)
from ottla.console.columns import ListedColumns
from ottla.console.commands import consume_selection
from ottla.console.key_partition import partition_of
from ottla.console.key_search import search_index
from ottla.console.markup import Matches, matches_of
from ottla.console.page import Page, number_in, places_in, places_text
from ottla.console.queries import export_command
from ottla.console.selection import ASKED, Places, chosen_partitions, filter_of, offsets_from
from ottla.console.topics import summary_of
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicPartition

RECORDS_SHOWN: Final = 50

UNORDERED_OFFSETS: Final = 2_000
"""Searched beyond the first record after the end time, because timestamps may be out of order."""


async def records_page(page: Page) -> Response:
    """Show the newest records, or those from an offset or a time on."""
    topic, reader = page.path("topic"), await page.admin()
    asked = {name: page.asked(name) for name in ASKED}
    (described,) = await reader.describe_topics([topic])
    count, logs = len(described.partitions), Logs(reader, [described])
    chosen = chosen_partitions(topic, count, asked["partition"])
    bounds = await logs.bounds(chosen)
    wanted, columns = filter_of(asked), ListedColumns(asked["columns"])
    if wanted.until_ms is not None:
        later = await logs.offsets_at(bounds, min(wanted.until_ms + 1, (1 << 63) - 1))
        bounds = {
            each: range(bounds[each].start, min(bounds[each].stop, at + UNORDERED_OFFSETS))
            for each, at in later.items()
        }
    decoding = await page.decoding()
    question = Question(wanted, bool(asked["committed"]), RECORDS_SHOWN, decoding)
    after = places_in(page.asked("after"), topic)
    indexed = await search_index(page, chosen, RECORDS_SHOWN)
    found = indexed.found if indexed else await _find(page, logs, bounds, question, after)
    tail = after | {each: offsets.stop for each, offsets in bounds.items()}
    program = await page.clients.program(page.user)
    registry_url = await page.clients.other_registry_url()
    return await page.render(
        "records.html",
        topic=topic,
        summary=await summary_of(page, described),
        count=count,
        rows=found.rows,
        decoded=await decoding.decode_list([row.record for row in found.rows], columns.add),
        columns=columns,
        registry_failure=decoding.failure,
        needs_login=await page.needs_registry_login(decoding.failure),
        undecoded=page.asked_number("undecoded", 0, most=1 << 62) + found.undecoded,
        unavailable=logs.errors,
        searched=page.asked_number("searched", 0, most=1 << 62) + found.searched,
        left=found.left,
        asked=asked,
        matches=matches_in(page),
        indexed=indexed,
        is_search=bool(wanted),
        at=places_text(found.goes_on),
        tail=places_text({each.partition: end for each, end in tail.items()}),
        missed=found.left if after else 0,
        command=consume_selection(
            program, topic, asked, newest=RECORDS_SHOWN, partitions=count, registry_url=registry_url
        ),
        export=export_command(program, topic, asked, registry_url),
        sent=page.asked("sent"),
    )


def matches_in(page: Page) -> Matches:
    """Return the pattern that highlights what the request searches for."""
    values = [page.asked(name).partition("=")[2] for name in ("header", "field")]
    return matches_of(
        page.asked("find"), ignore_case=not page.asked("case"), exact=[page.asked("key"), *values]
    )


async def _find(
    page: Page,
    logs: Logs,
    bounds: Mapping[TopicPartition, range],
    question: Question,
    after: Places,
) -> Found:
    reader, at = await page.admin(), places_in(page.asked("at"), page.path("topic"))
    begins = {each: max(offsets.start, after.get(each, 0)) for each, offsets in bounds.items()}
    ends = {each: offsets.stop for each, offsets in bounds.items()}
    rest = {each: offset for each, offset in at.items() if each in bounds}
    if after or not page.asked("from"):
        return await read_backwards(reader, logs, begins, rest if at else ends, question)
    since = rest if at else await offsets_from(logs, page.asked("from"), bounds)
    since = {each: min(offset, ends[each]) for each, offset in since.items()}
    return await read_forwards(reader, since, ends, question)


async def send_record(page: Page) -> Response:
    """Produce a record."""
    form, topic = await page.form(), page.path("topic")
    value = None if form.get("deletes") else form.get("value", "").replace("\r\n", "\n").encode()
    key = form["key"].encode() if form.get("key") else None
    headers = _headers(form.get("headers", ""))
    if given := form.get("partition", "").strip():
        partition: int | None = number_in("partition", given)
    else:
        partition = await partition_of(await page.admin(), topic, key)
    async with page.clients.producer(page.user) as producer:
        written = await producer.send_and_wait(
            topic, value, key=key, headers=headers, partition=partition
        )
    return page.go_to("topics", topic, "records", sent=f"{written.partition}:{written.offset}")


def _headers(text: str) -> list[tuple[str, bytes]]:
    """Parse one header per line, ``name=value``."""
    headers = []
    for line in filter(None, map(str.strip, text.splitlines())):
        name, equals, value = line.partition("=")
        if not equals:
            raise InvalidRequestError(f"header {line!r} is not name=value")
        headers.append((name.strip(), value.strip().encode()))
    return headers
