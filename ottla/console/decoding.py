"""Decodes the records of one request with the viewer's schema registry, in short turns."""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Final

from ottla.client.schemas.decoder import NOT_DECODED, DecodedRecord, RecordDecoder
from ottla.console.pace import Pacer
from ottla.model.errors import OttlaError
from ottla.record.filters import Content, RecordFilter

LIST_S: Final = 5.0
"""The time for decoding the rows of a list. Later rows show their bytes until they are opened."""


class Decoding:
    """Also notes what could not be decoded, because a search may then miss records."""

    def __init__(self, decoder: RecordDecoder) -> None:
        self._decoder = decoder
        self._pacer = Pacer()
        self.failure: OttlaError | None = None
        """Why the registry could not be used."""

    async def match(self, record: Content, wanted: RecordFilter) -> tuple[bool, bool]:
        """Return whether a filter selects a record, and whether decoding it has failed."""
        decoded = await self.decode(record)
        began_s = time.thread_time()
        is_selected = decoded.matches(record, wanted)
        await self._pacer.worked(time.thread_time() - began_s)
        return is_selected, self._has_failed(decoded)

    async def decode(self, record: Content) -> DecodedRecord:
        """Decode a key and a value, as far as they name schemas."""
        began_s = time.thread_time()
        decoded = await self._decoder.decode(record)
        if decoded is not NOT_DECODED and self._has_failed(decoded):
            self.failure = self.failure or self._decoder.failure
        await self._pacer.worked(time.thread_time() - began_s)
        return decoded

    async def decode_list(self, records: Iterable[Content]) -> list[DecodedRecord]:
        """Decode the rows of a list."""
        deadline_s = time.monotonic() + LIST_S
        return [
            await self.decode(record) if time.monotonic() < deadline_s else NOT_DECODED
            for record in records
        ]

    def _has_failed(self, decoded: DecodedRecord) -> bool:
        """Return whether a part stays undecoded, other than data that may only look framed."""
        return any(
            part.schema_type is not None or part.is_forbidden or self._decoder.failure is not None
            for part in (decoded.key, decoded.value)
            if part is not None and part.json is None
        )
