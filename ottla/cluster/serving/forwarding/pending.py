"""What the forwarder queues: *chunks* of records, and the request that waits for their commit."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from msgspec import Struct, field

from ottla.cluster.api.services import PartitionAppended
from ottla.common.record.builder import EncodedRecord
from ottla.model.errors import OttlaError, RequestTimedOutError

BATCH_RECORDS_MAX: Final = 2_000
"""Records in a shared batch, which is built in one piece, in about a millisecond."""


class Chunk(Struct):
    """Records of one request that go into the same batch."""

    partition: int
    batch: bytes = b""
    """Their own batch. Without one, ``records`` share a batch with those of other requests."""
    records: list[EncodedRecord] = field(default_factory=list)
    indexes: list[int] = field(default_factory=list)
    """Where each record is in the request."""
    size_bytes: int = 0
    """An upper bound of their size in a batch."""
    batch_bytes_max: int = 0
    """The size to which a batch that they share may grow."""
    piece: int = 0
    """How many chunks of its request precede it in its partition."""
    erasure_count: int = 0
    """How many erasures were applied to a dead letter or a due record."""
    appended: PartitionAppended | None = None


class PendingChunks[T]:
    """One request. It fails with its first chunk that fails; its unsent chunks are then withdrawn.

    Cancelling its future withdraws them too.
    """

    def __init__(
        self,
        chunks: Sequence[Chunk],
        *,
        timeout_ms: int,
        result: Callable[[], T],
        released: Callable[[Chunk], None],
    ) -> None:
        """``result`` is called when all chunks are committed, and ``released`` once for each."""
        self.future: Final[asyncio.Future[T]] = asyncio.get_running_loop().create_future()
        self.size_bytes: Final = sum(chunk.size_bytes for chunk in chunks)
        self.on_failure: Callable[[PendingChunks[T]], None] | None = None
        """Called before any further batch is sent, unlike the callbacks of the future."""
        self.on_released: Callable[[], None] | None = None
        """Called when the last chunk has left its queue."""
        self._timeout_ms = timeout_ms
        self._result = result
        self._released = released
        self._outstanding = len(chunks)

    def release(self, chunk: Chunk) -> None:
        """Note that a chunk has left its queue: it is committed, or this request has ended."""
        self._released(chunk)
        chunk.batch, chunk.records = b"", []
        self._outstanding -= 1
        if self._outstanding:
            return
        if not self.future.done():
            self.future.set_result(self._result())
        if self.on_released is not None:
            self.on_released()
        self.on_failure = self.on_released = None  # They refer to this object.

    def fail(self, error: OttlaError) -> None:
        """Fail the request, unless it has ended."""
        if self.future.done():
            return
        self.future.set_exception(error)
        self.future.exception()  # Its caller may be gone, which is not worth a warning.
        if self.on_failure is not None:
            self.on_failure(self)

    def expire(self, destination: str, cause: OttlaError | None) -> None:
        """Fail the request with a timeout."""
        why = "" if cause is None else f" ({cause})"
        self.fail(
            RequestTimedOutError(
                f"the records for {destination} were not committed within {self._timeout_ms} ms"
                f"{why}; they may still be committed"
            )
        )
