"""The Records tab of a topic: browse, search, follow and produce.

The parameter ``after`` is where following continues. If more records have arrived than a request
lists, a row marks the gap, and links to the pages that have them.
"""

from typing import Final

from starlette.responses import Response

from ottla.common.record.filters import readings
from ottla.model.errors import InvalidRequestError
from ottla.tools.console.columns import ListedColumns
from ottla.tools.console.commands import selection_commands
from ottla.tools.console.encoding import encoded_for
from ottla.tools.console.key_search import KeySearch, search_index
from ottla.tools.console.markup import Matches, matches_of
from ottla.tools.console.page import Page, address, number_in
from ottla.tools.console.search import Search, text_of
from ottla.tools.console.selection import Selection, selection_of
from ottla.tools.console.topics import summary_of

RECORDS_SHOWN: Final = 50

RECORDS_FOLLOWED: Final = 200
"""Per request of a list that follows the topic."""


async def records_page(page: Page) -> Response:
    """Show the newest records, or those from an offset or a time on."""
    selection, decoding = await selection_of(page), await page.decoding()
    topic, asked = selection.topic.name, selection.asked
    columns = ListedColumns(asked["columns"])
    search = Search(page, selection, await page.admin(), decoding)
    is_following = bool(search.after) and not page.asked("at")
    indexed = await search_index(page, selection.partitions, RECORDS_SHOWN)
    if indexed:
        rows = indexed.found.rows
    elif page.asked("count"):
        rows = []
    else:
        rows = await search.next_rows(RECORDS_FOLLOWED if is_following else RECORDS_SHOWN)
    if selection.wanted and not indexed and not is_following:
        await search.count()
    command, export = selection_commands(
        await page.clients.program(page.user),
        topic,
        asked,
        selection.wanted,
        newest=RECORDS_SHOWN,
        registry_url=await page.clients.other_registry_url(),
    )
    return await page.render(
        "records.html",
        topic=topic,
        topic_id=selection.topic.topic_id.hex,
        summary=await summary_of(page, selection.topic),
        count=len(selection.topic.partitions),
        rows=rows,
        decoded=await decoding.decode_list([row.record for row in rows], columns.add),
        columns=columns,
        registry_failure=decoding.failure,
        needs_login=await page.needs_registry_login(decoding.failure),
        unavailable=selection.logs.errors,
        selection=selection,
        asked=asked,
        search=search,
        matches=matches_in(page),
        indexed=indexed,
        indexed_count=page.asked_number("matched", 0, most=1 << 62) + len(rows),
        is_search=bool(selection.wanted),
        is_first=not page.asked("at"),
        is_following=is_following,
        deleted=_deleted(selection, search) if is_following else 0,
        further=_further(page, selection, search, indexed),
        newer=_link(selection, after=_tail(selection, search)),
        gap=_link(selection, after=page.asked("after"), at=search.at, searched=0),
        command=command,
        export="" if indexed and not indexed.has_history else export,
        download={**selection.pinned, "scan": 1 if asked["key"] and not indexed else ""},
    )


def _further(page: Page, selection: Selection, search: Search, indexed: KeySearch | None) -> str:
    """Return the address that continues the list; empty if it has reached the end."""
    if indexed:
        listed = page.asked_number("matched", 0, most=1 << 62) + len(indexed.found.rows)
        at = text_of(indexed.found.goes_on)
        return _link(selection, at=at, matched=listed) if at else ""
    if not search.unlisted and not selection.logs.errors:
        return ""
    return _link(selection, after=page.asked("after"), **search.progress)


def _link(selection: Selection, **places: object) -> str:
    topic = selection.topic
    query = {**selection.pinned, **places, "topic_id": topic.topic_id.hex}
    return address("topics", topic.name, "records", **query)


def _tail(selection: Selection, search: Search) -> str:
    """Return where following continues. It never moves back, or records would repeat."""
    ends = {each: offsets.stop for each, offsets in selection.ranges.items()}
    return text_of(
        {each: max(ends.get(each, 0), search.after.get(each, 0)) for each in selection.partitions}
    )


def _deleted(selection: Selection, search: Search) -> int:
    """Return how many offsets were deleted since the last request of a list that follows."""
    return sum(
        max(0, offsets.start - search.after.get(each, 0))
        for each, offsets in selection.ranges.items()
    )


def matches_in(page: Page) -> Matches:
    """Return the pattern that highlights what the request searches for."""
    values = [readings(page.asked(name))[-1].partition("=")[2] for name in ("header", "field")]
    return matches_of(
        page.asked("find"), ignore_case=not page.asked("case"), exact=[page.asked_key(), *values]
    )


async def send_record(page: Page) -> Response:
    """Produce a record."""
    form, topic = await page.form(), (await page.shown_topic()).name
    value = None if form.get("deletes") else form.get("value", "").replace("\r\n", "\n").encode()
    key = form["key"].encode() if form.get("key") else None
    if not form.get("unchanged"):
        key = await encoded_for(page, topic, "key", key)
        value = await encoded_for(page, topic, "value", value)
    headers = _headers(form.get("headers", ""))
    given = form.get("partition", "").strip()
    partition = number_in("partition", given) if given else None
    async with page.clients.producer(page.user) as producer:
        written = await producer.send_and_wait(
            topic, value, key=key, headers=headers, partition=partition
        )
    return page.go_to_produced(topic, written.partition, written.offset)


def _headers(text: str) -> list[tuple[str, bytes]]:
    """Parse one header per line, ``name=value``."""
    headers = []
    for line in filter(None, map(str.strip, text.splitlines())):
        name, equals, value = line.partition("=")
        if not equals:
            raise InvalidRequestError(f"header {line!r} is not name=value")
        headers.append((name.strip(), value.strip().encode()))
    return headers
