"""Decodes the records of one request with the viewer's schema registry."""

import time
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from typing import Final

from ottla.client.schemas.decoder import NOT_DECODED, Decoded, DecodedRecord, RecordDecoder
from ottla.common.record.filters import Content
from ottla.model.errors import OttlaError
from ottla.model.replacing import replace
from ottla.tools.console.pace import Pacer
from ottla.tools.console.text import DECODED_BYTES_SEARCHED

LIST_S: Final = 5.0
"""The time for decoding the rows of a list. Later rows show their bytes until they are opened."""


class Decoding:
    """Also notes what could not be decoded, because a search may then miss records."""

    def __init__(self, decoder: RecordDecoder) -> None:
        self._decoder = decoder
        self.failure: OttlaError | None = None
        """Why the registry could not be used."""

    async def decode_each(self, records: Sequence[Content]) -> AsyncGenerator[DecodedRecord]:
        """Decode keys and values, as far as they name schemas."""
        async with aclosing(self._decoder.decode_each(records)) as results:
            async for decoded in results:
                if self.has_failed(decoded):
                    self.failure = self.failure or self._decoder.failure
                yield decoded

    async def decode(self, record: Content) -> DecodedRecord:
        """Decode one record."""
        (decoded,) = [each async for each in self.decode_each([record])]
        return decoded

    async def decode_list(
        self,
        records: Sequence[Content],
        inspect: Callable[[Content, DecodedRecord], None] | None = None,
    ) -> list[DecodedRecord]:
        """Decode the rows of a list, and keep only as much JSON as a row needs.

        ``inspect`` is called with each record and all its JSON.
        """
        deadline_s = time.monotonic() + LIST_S
        rows, pacer = list[DecodedRecord](), Pacer()
        async with aclosing(self.decode_each(records)) as results:
            async for decoded in results:
                if inspect is not None:
                    began_s = time.thread_time()
                    inspect(records[len(rows)], decoded)
                    await pacer.worked(time.thread_time() - began_s)
                rows.append(DecodedRecord(_for_row(decoded.key), _for_row(decoded.value)))
                if time.monotonic() > deadline_s:
                    break
        return rows + [NOT_DECODED] * (len(records) - len(rows))

    def has_failed(self, decoded: DecodedRecord) -> bool:
        """Return whether a part stays undecoded, other than data that may only look framed."""
        return bool(self._decoder.problem_of(decoded))


def _for_row(part: Decoded | None) -> Decoded | None:
    return replace(part, json=part.json[:DECODED_BYTES_SEARCHED]) if part and part.json else part
