"""Downloads all records that a search selects, as CSV or JSON lines.

The file is complete before its first byte is sent. So a failure is an error page, and a transfer
that breaks off lacks bytes that the response has announced. Larger results are for
``ottla consume --output``, which writes the same file.
"""

import asyncio
import io
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import aclosing
from typing import Final

from starlette.responses import Response, StreamingResponse
from starlette.types import Receive, Scope, Send

from ottla.client.admin.logs import Logs
from ottla.client.schemas.record_files import (
    FILES,
    JsonLinesFile,
    cells_of,
    check_decoded,
    undecided,
)
from ottla.common.record.columns import columns_in
from ottla.model.errors import (
    InvalidRequestError,
    OffsetOutOfRangeError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB, MIB
from ottla.model.wording import as_size
from ottla.tools.console.browsing import LOOK_S, Found, Question, read_forwards
from ottla.tools.console.clients import Clients
from ottla.tools.console.decoding import Decoding
from ottla.tools.console.key_search import search_index
from ottla.tools.console.pace import Pacer
from ottla.tools.console.page import Page
from ottla.tools.console.selection import selection_of

DOWNLOADS_MAX: Final = 2
"""At a time, per broker, because each is in its memory."""

DOWNLOAD_S_MAX: Final = 300

_RECORDS_PER_READ: Final = 5_000
_BYTES_PER_READ: Final = 4 * MIB
_BYTES_PER_WRITE: Final = 128 * KIB
_REMEDY: Final = "narrow the search, or use the command for an export that its page shows"


async def download_records(page: Page) -> Response:
    """Send the selected records, by partition and offset."""
    suffix, clients = page.path("suffix"), page.clients
    if suffix not in FILES:
        raise InvalidRequestError(f"records cannot be downloaded as {suffix!r}; use csv or jsonl")
    if clients.downloads >= DOWNLOADS_MAX:
        raise ThrottlingQuotaExceededError(
            f"this broker is already serving {DOWNLOADS_MAX} downloads; retry when one has finished"
        )
    file = FILES[suffix](io.BytesIO(), columns_in(page.asked("columns")))
    clients.downloads += 1
    try:
        await _gather(page, file)
        size_bytes = sum(await Pacer().collect(map(len, _pieces(file))))
    except BaseException:
        clients.downloads -= 1
        raise
    return _Download(clients, file, f"{page.path('topic')}.{suffix}", size_bytes)


async def _gather(page: Page, file: JsonLinesFile) -> None:
    selection = await selection_of(page)
    selection.logs.check()
    decoding = await page.decoding()
    indexed = await search_index(page, selection.partitions, 1)
    if indexed and not indexed.has_history:  # The list has only the key's current record.
        await _add(page, file, indexed.found, decoding)
        return
    question = Question(selection.wanted, selection.committed, _RECORDS_PER_READ, decoding)
    deadline_s = time.monotonic() + DOWNLOAD_S_MAX
    for partition, offsets in sorted(selection.ranges.items()):
        offset = offsets.start
        while offset < offsets.stop:
            if time.monotonic() > deadline_s:
                raise RequestTimedOutError(f"the search took over {DOWNLOAD_S_MAX} s; {_REMEDY}")
            found = await read_forwards(
                await page.admin(),
                {partition: range(offset, offsets.stop)},
                question,
                deadline_s=time.monotonic() + LOOK_S,
                bytes_max=_BYTES_PER_READ,
            )
            await _add(page, file, found, decoding)
            await _check_retained(selection.logs, partition, offset)
            offset = found.goes_on[partition]
    topic = selection.topic
    if (await (await page.admin()).describe_topics([topic.name]))[0].topic_id != topic.topic_id:
        raise OffsetOutOfRangeError(f"topic {topic.name} was recreated during the download; retry")


async def _add(page: Page, file: JsonLinesFile, found: Found, decoding: Decoding) -> None:
    pacer, bytes_max = Pacer(), page.clients.download_bytes_max
    if found.undecoded:
        raise decoding.failure or undecided(*found.undecoded[0])
    async with aclosing(decoding.decode_each([row.record for row in found.rows])) as results:
        for row in found.rows:
            began_s = time.thread_time()
            decoded = await anext(results)
            check_decoded(decoded, decoding.failure)
            place = row.partition, row.record.offset
            file.add(cells_of(place, row.record, decoded, file.chosen, row.fate))
            if file.size_bytes > bytes_max:
                raise InvalidRequestError(
                    f"the records take more than {as_size(bytes_max)}, the limit of a download; "
                    + _REMEDY
                )
            await pacer.worked(time.thread_time() - began_s)


async def _check_retained(logs: Logs, partition: TopicPartition, offset: int) -> None:
    """A read skips deleted records."""
    bounds = await logs.bounds([partition])
    logs.check()
    if bounds[partition].start > offset:
        raise OffsetOutOfRangeError(
            f"the records of {partition} before offset {bounds[partition].start} were deleted "
            "during the download; retry, or begin later"
        )


def _pieces(file: JsonLinesFile) -> Iterator[bytes]:
    piece = bytearray()
    for line in file.lines():
        piece += line
        if len(piece) >= _BYTES_PER_WRITE:
            yield bytes(piece)
            piece.clear()
    yield bytes(piece)


class _Download(StreamingResponse):
    """Counts as a download until it is sent."""

    def __init__(self, clients: Clients, file: JsonLinesFile, name: str, size_bytes: int) -> None:
        async def pieces() -> AsyncIterator[bytes]:
            for piece in _pieces(file):
                yield piece
                await asyncio.sleep(0)  # A fast client never makes a write wait.

        headers = {
            "Content-Disposition": f'attachment; filename="{name}"',
            "Content-Length": str(size_bytes),
        }
        super().__init__(pieces(), headers=headers, media_type=file.media_type)
        self._clients = clients

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await super().__call__(scope, receive, send)
        finally:
            self._clients.downloads -= 1
