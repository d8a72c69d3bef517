"""Prints the records of keys in the formats of ``ottla consume``."""

from __future__ import annotations

from collections.abc import Sequence

from ottla.cli.connection import Connection
from ottla.cli.output import write_output
from ottla.cli.records.decoding import Decoding
from ottla.cli.records.format import Decodings, Template, json_writer
from ottla.client import KeyRecord
from ottla.client.consumer.record import ConsumerRecord
from ottla.record.batch import TimestampType


class Printer:
    """Without a template it prints JSON, which also has the topic's incarnation."""

    def __init__(
        self,
        connection: Connection,
        template: Template | None,
        *,
        registry_url: str | None,
        is_raw: bool,
        ends_line: bool,
    ) -> None:
        self._template = template
        self._ends_line = ends_line
        decodes = not is_raw and (template is None or template.needs_decoding)
        self._decoding = Decoding(connection, registry_url) if decodes else None

    async def print(self, records: Sequence[KeyRecord]) -> None:
        """Write the records to standard output."""
        for each in records:
            record = ConsumerRecord(
                topic=each.topic,
                partition=each.partition,
                offset=each.offset,
                timestamp_ms=each.timestamp_ms,
                timestamp_type=TimestampType.CREATE_TIME,  # no format prints it
                key=each.key,
                value=each.value,
                headers=each.headers,
            )
            decoded: Decodings = await self._decoding.decode([record]) if self._decoding else {}
            if self._template is None:
                fields = json_writer([record], decoded).removesuffix(b"}\n")
                line = b'%b, "incarnation": "%b"}\n' % (fields, each.incarnation.encode())
            else:
                line = self._template([record], decoded)
            write_output(line if self._ends_line else line.removesuffix(b"\n"))
