"""One record: view it, download it, send it again, or delete its key."""

from typing import Final

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.client.admin.emptying import cleanup_policy
from ottla.client.admin.logs import Logs
from ottla.client.schemas.decoder import Decoded
from ottla.common.record.records import Record
from ottla.common.schemas.codec.framing import Part, frame_of
from ottla.model.errors import InvalidRequestError, OffsetOutOfRangeError
from ottla.model.ids import TopicPartition
from ottla.tools.console.browsing import Question, Row, read_forwards
from ottla.tools.console.commands import consume_record
from ottla.tools.console.encoding import encoded_for
from ottla.tools.console.page import Page, number_in
from ottla.tools.console.records import matches_in
from ottla.tools.console.text import Shown, form_of, shown_as

CHARACTERS_SHOWN: Final = 20_000
"""A browser takes long to lay out more; the rest is a click away."""

CHARACTERS_MAX: Final = 8_000_000
"""Of "Show all": this fits a response of the worker process. The download has the rest."""

FORMS: Final = ("JSON", "text", "bytes")
DECODED: Final = "decoded"
SCHEMA: Final = "schema"
"""Further forms of a value that has a schema."""

ENDINGS: Final = {"JSON": "json", "text": "txt", "bytes": "bin"}


async def record_page(page: Page) -> Response:
    """Show one record."""
    row, step = await _record_or_neighbour(page)
    value = row.record.value
    decoded = await (await page.decoding()).decode(row.record)
    value_json = decoded.value.json if decoded.value else None
    own = "null" if value is None else form_of(value)
    forms = [each for each in FORMS if each != "JSON" or own == "JSON"] if value else []
    if value_json is not None:
        own, forms = DECODED, [DECODED, "bytes"]
    if decoded.value and decoded.value.schema_type:
        forms.append(SCHEMA)
    asked = page.asked("as")
    form = asked if value is not None and asked in (*FORMS, *forms) else own
    return await page.render(
        "record.html",
        topic=page.path("topic"),
        row=row,
        record=row.record,
        decoded=decoded,
        matches=matches_in(page),
        failed_step=step,
        can_delete_key=row.record.key is not None
        and value is not None
        and await _is_compacted(page),
        size_bytes=0 if value is None else len(value),
        forms=forms,
        form=form,
        shown=None if value is None else await _shown(page, form, value, decoded.value),
        command=consume_record(
            await page.clients.program(page.user),
            page.path("topic"),
            row.partition,
            row.record.offset,
            await page.clients.other_registry_url(),
            is_committed=not row.fate,
        ),
    )


async def _shown(page: Page, form: str, value: bytes, decoded: Decoded | None) -> Shown:
    most = CHARACTERS_MAX if page.asked("whole") else CHARACTERS_SHOWN
    if decoded is not None and form == SCHEMA:
        schema = await (await page.viewer()).registry.schema(decoded.schema_id)
        return await page.clients.worker.shown_schema(schema)
    if decoded is not None and decoded.json is not None and form == DECODED:
        return await page.clients.worker.shown("JSON", decoded.json, most)
    if min(len(value), most) > CHARACTERS_SHOWN:  # too much work for the event loop
        return await page.clients.worker.shown(form, value, most)
    return shown_as(form, value, characters_max=most)


async def record_value(page: Page) -> Response:
    """Send the value as a file, byte by byte as it was written."""
    row = await _record(page)
    value = row.record.value or b""
    name = f"{page.path('topic')}-{row.partition}-{row.record.offset}.{ENDINGS[form_of(value)]}"
    return Response(
        value,
        media_type="application/octet-stream",
        headers={"Content-Disposition": f'attachment; filename="{name}"'},
    )


async def ask_to_send_again(page: Page) -> Response:
    """Preview a copy of the record or, with ``tombstone``, the deletion of its key."""
    topic_id, row = (await page.shown_topic()).topic_id.hex, await _record(page)
    target = page.asked("to") or page.path("topic")
    return await page.render(
        "send_again.html",
        topic_id=topic_id,
        topic=page.path("topic"),
        row=row,
        record=row.record,
        decoded=await (await page.decoding()).decode(row.record),
        target=target,
        partition=await _destination(page, row, target, page.asked("partition")),
        is_tombstone=bool(page.asked("tombstone")),
    )


async def send_again(page: Page) -> Response:
    """Produce a copy of the record or, with ``tombstone``, a tombstone for its key."""
    await page.shown_topic()
    row, form = await _record(page), await page.form()
    target, is_tombstone = form.get("to", ""), bool(form.get("tombstone"))
    if is_tombstone and row.record.key is None:
        raise InvalidRequestError("this record has no key, so a tombstone would delete nothing")
    partition = await _destination(page, row, target, form.get("partition", ""))
    _, _, key, value, headers = row.record
    if is_tombstone:
        value, headers = None, ()
    if target != row.topic_partition.topic:  # In its own topic, other bytes would be another key.
        key = await _for_topic(page, target, "key", row.record)
    if value is not None:
        value = await _for_topic(page, target, "value", row.record)
    async with page.clients.producer(page.user) as producer:
        written = await producer.send_and_wait(
            target, value, key=key, headers=headers, partition=partition
        )
    return page.go_to_produced(target, written.partition, written.offset)


async def _for_topic(page: Page, topic: str, part: Part, record: Record) -> bytes | None:
    """Return a part of a record, encoded by the topic's schema unless it names one itself."""
    data = record.key if part == "key" else record.value
    if frame_of(data, record.headers, part):
        return data
    return await encoded_for(page, topic, part, data)


async def _is_compacted(page: Page) -> bool:
    """Return whether the topic is compacted, or may be: the user cannot see its settings."""
    policy = await cleanup_policy(await page.admin(), page.path("topic"))
    return "compact" in policy or not policy


async def _destination(page: Page, row: Row, target: str, given: str) -> int | None:
    """Return the partition given, or the record's own; in another topic, its hash chooses."""
    admin = await page.admin()
    (topic,) = await admin.describe_topics([target])
    if given.strip():
        number, count = number_in("partition", given), len(topic.partitions)
        if number >= count:
            raise InvalidRequestError(
                f"topic {target} has no partition {number}; use 0 to {count - 1}"
            )
        return number
    return row.partition if target == row.topic_partition.topic else None


async def _record(page: Page) -> Row:
    return await _record_at(await page.admin(), *_place(page))


async def _record_or_neighbour(page: Page) -> tuple[Row, str]:
    """Return the record that ``step`` leads to; if there is none, this record and the step."""
    admin, (partition, offset), step = await page.admin(), _place(page), page.asked("step")
    if step:
        found = await _neighbour(admin, partition, offset, is_next=step == "next")
        offset, step = (offset, step) if found is None else (found, "")
    return await _record_at(admin, partition, offset), step


def _place(page: Page) -> tuple[TopicPartition, int]:
    partition, offset = (number_in(name, page.path(name)) for name in ("partition", "offset"))
    return TopicPartition(page.path("topic"), partition), offset


async def _record_at(admin: Admin, partition: TopicPartition, offset: int) -> Row:
    ranges = {partition: range(offset, offset + 1)}
    found = await read_forwards(admin, ranges, Question(records_max=1), deadline_s=0)  # one batch
    if not found.rows:
        raise OffsetOutOfRangeError(
            f"there is no record at offset {offset} of {partition}: it was deleted, "
            "is a transaction marker, or has not been written yet"
        )
    return found.rows[0]


async def _neighbour(
    admin: Admin, partition: TopicPartition, offset: int, *, is_next: bool
) -> int | None:
    """Return the offset of the next or the previous record, skipping offsets that have none."""
    logs = await Logs.of(admin, [partition.topic])
    bounds = (await logs.bounds([partition])).get(partition, range(0))
    after = range(max(bounds.start, offset + 1), bounds.stop)
    ranges = {partition: after if is_next else range(bounds.start, min(bounds.stop, offset))}
    if not is_next:
        starts = await logs.last_records(ranges, 1, with_aborted=True)
        ranges = {each: range(start, ranges[each].stop) for each, start in starts.items()}
    counts = await logs.count(ranges, with_aborted=True)
    logs.check()
    return counts[partition].first_offset
