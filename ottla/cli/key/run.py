"""Implements ``ottla key``. Each outcome that a script may handle has its own exit status."""

import asyncio
import os
import sys
from collections.abc import Coroutine, Sequence
from contextlib import suppress
from typing import Any, Final

import click

from ottla.cli.client_loop import in_words_of_the_command_line, run_client
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.key.fields import fields_of, key_like
from ottla.cli.key.printing import KeyPrinter, Printer
from ottla.cli.output import print_json, say
from ottla.cli.records.input_record import InputRecord
from ottla.cli.records.schema_choice import SchemaChoice
from ottla.cli.records.schema_encoding import find_schemas, load_encoding
from ottla.client import ANY, Admin, Keys
from ottla.client.admin.key_sample import recent_record
from ottla.common.record.builder import Headers
from ottla.common.record.records import Record
from ottla.common.schemas.codec.framing import frame_of
from ottla.model.errors import ConflictError, OttlaError, OutcomeUnknownError, TopicReplacedError
from ottla.model.keys import ABSENT, HISTORY_RECORDS_DEFAULT, LISTED_KEYS_MAX, shown_key
from ottla.model.wording import duration

IS_ABSENT: Final = 3
CONFLICT: Final = 4
OUTCOME_UNKNOWN: Final = 5
UNCHANGED: Final = 6

HINT_TIMEOUT_S: Final = 1.0
"""An unavailable partition delays the report of an absent key by at most this long."""


class KeyCommand:
    """One run of a subcommand, whose method returns the exit status."""

    def __init__(
        self,
        connection: Connection,
        topic: str,
        schemas: SchemaChoice,
        *,
        is_hex: bool,
        has_fields: bool,
    ) -> None:
        self._connection = connection
        self._topic = topic
        self._schemas = schemas
        self._is_hex = is_hex
        self._has_fields = has_fields
        self._keys = Keys(topic, bootstrap_servers=connection.servers, **connection.options())

    def run(self, work: Coroutine[Any, Any, int]) -> int:
        """Run one of the other methods."""

        async def main() -> int:
            try:
                return await work
            finally:
                await self._keys.stop()

        return run_client(main())

    async def get(self, texts: Sequence[str], printer: Printer) -> int:
        """Print the keys that exist, and name the others."""
        keys = [record.key or b"" for record in await self._records(texts)]
        records = await self._keys.get_many(keys)
        await printer.print([record for record in records if record is not None])
        absent = [key for key, record in zip(keys, records, strict=True) if record is None]
        for key in absent:
            say(f"ottla: topic {self._topic} has no key {shown_key(key)}")
        if len(absent) == len(keys):
            await self._explain_spelling(absent[0])
        return IS_ABSENT if absent else 0

    async def history(
        self,
        key: str,
        printer: Printer,
        *,
        after: int | None,
        before: int | None,
        newest_first: bool,
        limit: int | None,
    ) -> int:
        """Print a key's records, a page at a time."""
        (wanted,), count = await self._records([key]), 0
        while size := min(HISTORY_RECORDS_DEFAULT, (limit or sys.maxsize) - count):
            page = await self._keys.history(
                wanted.key, after=after, before=before, newest_first=newest_first, limit=size
            )
            await printer.print(page)
            count += len(page)
            if len(page) < size:
                break
            after, before = (after, page[-1].offset) if newest_first else (page[-1].offset, before)
        if count or after is not None or before is not None:
            return 0
        say(f"ottla: topic {self._topic} has no record with the key {key!r}")
        await self._explain_spelling(wanted.key)
        return IS_ABSENT

    async def list_keys(self, printer: KeyPrinter, *, cursor: str | None, limit: int | None) -> int:
        """Print the current keys, a page at a time."""
        left = limit or sys.maxsize
        while left:
            page = await self._keys.list_keys(cursor=cursor, limit=min(left, LISTED_KEYS_MAX))
            await printer.print(page.keys)
            left, cursor = left - len(page.keys), page.cursor
            if cursor is None:
                return 0
        say(f"note: more keys may follow; continue with --cursor {cursor}")
        return 0

    async def wait(
        self, key: str, printer: Printer, *, after: int | None, timeout_ms: int | None
    ) -> int:
        """Print a key when it has changed."""
        (wanted,) = await self._records([key])
        try:
            record = await self._keys.wait(
                wanted.key,
                after=ABSENT if after is None else after,
                timeout=None if timeout_ms is None else timeout_ms / 1000,
            )
        except TimeoutError:
            say(f"ottla: no change of key {key!r} was seen within {duration(timeout_ms or 0)}")
            await self._explain_spelling(wanted.key)
            return UNCHANGED
        if record is None:
            say(f"ottla: key {key!r} is absent")
            return IS_ABSENT
        await printer.print([record])
        return 0

    async def write(
        self,
        key: str,
        value: bytes | None,
        *,
        headers: Headers,
        if_offset: int | None,
        incarnation: str | None,
        as_json: bool,
    ) -> int:
        """Append a value or a tombstone."""
        (record,) = await self._records([key], value, headers)
        await self._keys.start()
        try:
            done = await self._keys.append(
                record.key,
                [record.value],
                headers=record.headers,
                if_offset=ANY if if_offset is None else if_offset,
                incarnation=incarnation,
            )
        except (ConflictError, TopicReplacedError, OutcomeUnknownError) as error:
            say(f"ottla: {in_words_of_the_command_line(str(error))}")
            return OUTCOME_UNKNOWN if isinstance(error, OutcomeUnknownError) else CONFLICT
        except asyncio.CancelledError:
            say("ottla: interrupted; the record may still be written")
            raise
        place = {"partition": done.partition, "offset": done.offset}
        try:
            print_json({**place, "incarnation": done.incarnation} if as_json else done.offset)
        except CommandError as error:  # Status 1 would claim that nothing was written.
            say(f"ottla: the record was written at offset {done.offset}, but {error}")
            return OUTCOME_UNKNOWN
        return 0

    async def _records(
        self, texts: Sequence[str], value: bytes | None = None, headers: Headers = ()
    ) -> list[InputRecord]:
        """Return a record for each key that the user typed, with the bytes that are stored."""
        if self._has_fields:
            example = await self._example()
            keys = [key_like(example.key if example else None, text) for text in texts]
        else:
            keys = [_from_hex(text) if self._is_hex else os.fsencode(text) for text in texts]
        records = [InputRecord(value, key, headers, None, None) for key in keys]
        schemas = self._schemas.without_implied(["value"] if value is None else [])
        self._schemas, found = await find_schemas(schemas, self._connection, self._topic)
        if not self._schemas.subjects:
            return records
        encode, _ = await load_encoding(self._schemas, found, has_columns=False)
        try:
            return list(map(encode, records))
        except ValueError as error:
            raise CommandError(f"the record {error}") from None

    async def _example(self) -> Record | None:
        async with Admin(self._connection.servers, **self._connection.options()) as admin:
            return await recent_record(admin, self._topic)

    async def _explain_spelling(self, key: bytes | None) -> None:
        """Add a note if a key cannot be found because the topic's keys have another form."""
        example = None
        with suppress(OttlaError, TimeoutError):
            async with asyncio.timeout(HINT_TIMEOUT_S):
                example = await self._example()
        if example is None or example.key is None or self._is_hex or self._schemas.key_subject:
            return
        if frame_of(example.key):
            say("note: the topic's keys are binary; specify --key-schema or --hex")
        elif example.key.startswith(b'"') and not (key or b"").startswith(b'"'):
            say(
                f"note: the topic has keys like {shown_key(example.key)}; include the double quotes"
            )
        elif (shape := _shape(example.key)) and shape != _shape(key):
            fields = ",".join(f"{name}=VALUE" for name, _ in shape)
            say(
                f"note: the topic has keys like {shown_key(example.key)}; specify exactly that "
                f"form, or --fields {fields!r}"
            )


def _shape(key: bytes | None) -> list[tuple[str, type]]:
    return [(name, type(value)) for name, value in fields_of(key).items()]


def _from_hex(text: str) -> bytes:
    try:
        return bytes.fromhex(text.removeprefix("0x"))
    except ValueError:
        raise click.BadParameter(f"{text!r} is not hexadecimal, such as 00ff") from None
