"""Prints keys and their records in the formats of ``ottla consume``."""

import json
from collections.abc import Sequence

from ottla.cli.connection import Connection
from ottla.cli.output import write_output
from ottla.cli.records.decoding import Decoding
from ottla.cli.records.format import Decodings, Template
from ottla.cli.records.json_output import encode_fields, json_writer
from ottla.client import KeyRecord
from ottla.client.consumer.record import ConsumerRecord
from ottla.common.record.batch import TimestampType
from ottla.common.record.records import Record
from ottla.model.keys import shown_key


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


class KeyPrinter:
    """Prints each key on a line."""

    def __init__(
        self,
        connection: Connection,
        *,
        schema_registry: str | None,
        is_hex: bool,
        raw: bool,
        as_json: bool,
    ) -> None:
        self._is_hex = is_hex
        self._as_json = as_json
        self._decoding = None if raw or is_hex else Decoding(connection, schema_registry)

    async def print(self, keys: Sequence[bytes]) -> None:
        """Write the keys to standard output."""
        decoded: list[bytes | None] = [None] * len(keys)
        if self._decoding is not None:
            records = [Record(0, 0, key, None, ()) for key in keys]
            found = await self._decoding.decode_list(records, lambda it: shown_key(it.key or b""))
            decoded = [each.key.json if each.key else None for each in found]
        write_output(b"".join(map(self._line, keys, decoded, strict=False)))

    def _line(self, key: bytes, decoded: bytes | None) -> bytes:
        if not self._as_json:
            return (key.hex().encode() if self._is_hex else decoded or key) + b"\n"
        fields = {k: v for k, v in encode_fields(key, None, ()).items() if k.startswith("key")}
        line = json.dumps(fields, ensure_ascii=False).encode()
        return b'%b, "key_decoded": %b}\n' % (line[:-1], decoded) if decoded else line + b"\n"
