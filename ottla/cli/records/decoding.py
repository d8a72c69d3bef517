"""Decodes the records that a command prints, and reports once why some are printed as bytes.

The cluster's own registry is optional, so its failure is only a warning: a script that reads binary
records keeps working where the registry's port is closed. A registry that the user named must work.
"""

import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from ottla.cli.connection import Connection
from ottla.cli.output import printable, say
from ottla.cli.schema_registry import REQUEST_TIMEOUT_MS, open_registry
from ottla.client.consumer.record import ConsumerRecord
from ottla.client.schemas.decoder import Decoded, DecodedRecord, RecordDecoder
from ottla.client.schemas.errors import NoSchemaRegistryError
from ottla.client.schemas.record_files import check_decoded, undecided
from ottla.common.record.filters import Content, RecordFilter

OPTIONAL_TIMEOUT_MS: Final = 4_000
"""How long records wait for a registry that the user did not ask for."""


class Decoding:
    """See above."""

    def __init__(self, connection: Connection, url: str | None) -> None:
        self._is_required = url is not None
        timeout_ms = REQUEST_TIMEOUT_MS if self._is_required else OPTIONAL_TIMEOUT_MS
        self.decoder = RecordDecoder(open_registry(connection, url, request_timeout_ms=timeout_ms))
        self._reported: set[str] = set()

    async def decode(self, records: Sequence[ConsumerRecord]) -> dict[int, DecodedRecord]:
        """Return the decoded form of one partition's records, by offset."""
        decoded = await self.decode_list(
            records, lambda record: f"{record.topic_partition} at offset {record.offset}"
        )
        return {record.offset: parts for record, parts in zip(records, decoded, strict=True)}

    async def decode_list[T: Content](
        self, records: Sequence[T], name_of: Callable[[T], str]
    ) -> list[DecodedRecord]:
        """Return the decoded form of each record; ``name_of`` identifies one in a warning."""
        decoded = [each async for each in self.decoder.decode_each(records)]
        for record, parts in zip(records, decoded, strict=True):
            for name, part in (("key", parts.key), ("value", parts.value)):
                if part is not None and part.json is None:
                    self._report(f"The {name} of {name_of(record)}", part)
        return decoded

    def check_complete(
        self,
        records: Sequence[ConsumerRecord],
        decodings: Mapping[int, DecodedRecord],
        wanted: RecordFilter,
    ) -> None:
        """Raise if a file of the matching records could lack one of them, or its fields."""
        for record in records if decodings else ():
            decoded = decodings[record.offset]
            if not self.decoder.problem_of(decoded):
                continue
            if decoded.matches(record, wanted):
                check_decoded(decoded, self.decoder.failure)
            elif decoded.could_match(record, wanted):
                raise self.decoder.failure or undecided(record.topic_partition, record.offset)

    def _report(self, place: str, part: Decoded) -> None:
        is_known = part.schema_type is not None
        failure = None if is_known else self.decoder.failure
        if failure is not None and self._is_required:
            raise failure
        if is_known:
            kind = "mismatch"
        elif part.is_forbidden or (failure and not isinstance(failure, NoSchemaRegistryError)):
            kind = "failure"
        elif self._is_required or sys.stderr.isatty():
            kind = "unknown"
        else:
            return  # the bytes may only look as if they had a schema
        if kind not in self._reported:
            self._reported.add(kind)
            say(f"{place} is not decoded, and others may not be: {printable(part.problem)}")
