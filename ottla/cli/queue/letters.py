"""Implements the ``ottla queue`` commands for dead letters."""

import json
import time
from collections.abc import Sequence
from dataclasses import asdict
from typing import Final

from ottla.cli.admin_call import with_admin
from ottla.cli.confirmation import confirm, confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import CELL_CHARACTERS_MAX, cell_of, print_json, print_table, printable, say
from ottla.cli.previewed_topics import PreviewedTopics
from ottla.cli.records.decoding import Decoding
from ottla.cli.records.json_output import encode_fields
from ottla.client.admin.admin import Admin
from ottla.client.admin.dead_letters import DeadLetter, Resolution, pending_letters
from ottla.client.admin.job_calls import task_call_of
from ottla.client.admin.job_lists import JobDescription
from ottla.client.admin.offset_sets import OffsetSet
from ottla.client.admin.queue_readers import resend_warnings
from ottla.client.admin.queue_state import letters_of, topics_read
from ottla.client.schemas.decoder import NOT_DECODED, Decoded, DecodedRecord
from ottla.common.schemas.codec.framing import has_frames
from ottla.model.wording import counted, duration

REASONS_SHOWN: Final = 10


def list_(
    connection: Connection,
    name: str,
    ids: Sequence[str] | None,
    *,
    limit: int,
    as_json: bool,
    is_raw: bool,
    registry_url: str | None,
) -> None:
    """List dead letters."""

    async def call(admin: Admin) -> tuple[list[tuple[DeadLetter, DecodedRecord]], OffsetSet]:
        found = await admin.dead_letters(name, ids, limit=limit)
        decoded = [NOT_DECODED] * len(found)
        if not is_raw and has_frames(found):
            decoding = Decoding(connection, registry_url)
            decoded = await decoding.decode_list(found, lambda each: f"dead letter {each.id}")
        return list(zip(found, decoded, strict=True)), await _pending(admin, name, ids)

    letters, pending = with_admin(connection, call)
    if as_json:
        print_json([as_document(*each) for each in letters])
    elif letters:
        columns = ("id", "age", "attempts", "cause", "from", "key", "value")
        print_table(columns, [_row(*each) for each in letters])
    else:
        say(f"queue {name} has no {'such ' if ids else ''}dead letters")
    if letters and pending.count > len(letters):
        say(
            f"listed {len(letters):,} of {counted(pending.count, 'dead letter')}; raise --max or "
            "specify a range of ids for more"
        )


def resend(
    connection: Connection, name: str, ids: Sequence[str] | None, *, yes: bool, as_json: bool
) -> None:
    """Ask if other groups would get them too, and resend dead letters."""

    async def warnings(admin: Admin) -> list[str]:
        return await resend_warnings(admin, name, await topics_read(admin, letters))

    letters = with_admin(connection, lambda admin: letters_of(admin, name))
    previewed = PreviewedTopics(connection, [letters.name])
    if pending := with_admin(connection, lambda admin: _pending(admin, name, ids)):
        question = f"Resend {counted(pending.count, 'dead letter')} of queue {name}?"
        confirm_stakes(with_admin(connection, warnings), question, yes=yes)
    selected = pending.texts() if pending or ids is None else ids
    done = previewed.change(lambda admin: admin.resend_dead_letters(name, selected))
    _report(name, "resent", done, as_json=as_json)


def discard(
    connection: Connection, name: str, ids: Sequence[str] | None, *, yes: bool, as_json: bool
) -> None:
    """Ask, and discard the dead letters that were counted in the question."""
    letters = with_admin(connection, lambda admin: letters_of(admin, name))
    previewed = PreviewedTopics(connection, [letters.name])
    pending = with_admin(connection, lambda admin: _pending(admin, name, ids))
    if pending:
        confirm(f"Discard {counted(pending.count, 'dead letter')} of queue {name}?", yes=yes)
    selected = pending.texts() if pending or ids is None else ids
    done = previewed.change(lambda admin: admin.discard_dead_letters(name, selected))
    _report(name, "discarded", done, as_json=as_json)


async def _pending(admin: Admin, name: str, ids: Sequence[str] | None) -> OffsetSet:
    pending = await pending_letters(admin, await letters_of(admin, name))
    return pending if ids is None else pending & OffsetSet.parse(ids)


def _report(name: str, verb: str, done: Resolution, *, as_json: bool) -> None:
    if as_json:
        print_json({"queue": name, verb: done.count, "skipped": done.skipped})
    else:
        print(f"{verb} {counted(done.count, 'dead letter')} of queue {name}")
    if done.skipped:
        reasons = list(done.skipped.items())[:REASONS_SHOWN]
        lines = [f"dead letter {each}: {printable(reason)}" for each, reason in reasons]
        total = counted(len(done.skipped), "dead letter")
        raise CommandError("\n".join([*lines, f"kept {total} that could not be resent"]))


def _row(letter: DeadLetter, decoded: DecodedRecord) -> tuple[object, ...]:
    source = f"{letter.topic}-{letter.partition} at {letter.offset}" if letter.topic else "-"
    key, value = (
        "-" if part is None else part[: 4 * CELL_CHARACTERS_MAX + 1].decode(errors="replace")
        for part in (_json_of(decoded.key) or letter.key, _json_of(decoded.value) or letter.value)
    )
    value = str(task_call_of(letter.value) or value)
    return (
        letter.id,
        duration(1000 * int(time.time() - letter.timestamp_ms / 1000)),
        "-" if letter.attempts is None else letter.attempts,
        *(cell_of(text) for text in (letter.cause.partition("\n")[0], source, key, value)),
    )


def _json_of(part: Decoded | None) -> bytes | None:
    return None if part is None else part.json


def as_document(job: DeadLetter | JobDescription, decoded: DecodedRecord) -> dict[str, object]:
    """Return the JSON document of a dead letter or a job."""
    document = {key: value for key, value in asdict(job).items() if key not in ("key", "value")}
    document |= encode_fields(job.key, job.value, job.headers)
    for name, part in (("key", decoded.key), ("value", decoded.value)):
        if part is not None and part.json is not None:
            schema_id = part.schema_id if isinstance(part.schema_id, int) else str(part.schema_id)
            document |= {f"{name}_schema_id": schema_id, f"{name}_decoded": json.loads(part.json)}
    return document
