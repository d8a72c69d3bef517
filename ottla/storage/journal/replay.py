"""Selects the journal's batches that continue a log.

A part is replayed only if it begins at the log's end and follows a record of the same leader epoch.
Two logs that agree in offset and epoch are identical up to that point, so the journal never extends
a diverged log, even in a backup whose files were copied at different times. Replay is idempotent.

The journal does not record truncations. A checkpoint precedes each one instead, which is simpler,
and delays only a replica that has diverged.
"""

from collections.abc import Iterable

from ottla.common.record.batch import split_batches
from ottla.model.errors import CorruptMessageError
from ottla.storage.journal.entries import NO_EPOCH, Part


def continuation(parts: Iterable[Part], *, end_offset: int, last_epoch: int) -> bytes:
    """Return the batches that follow a log that ends so."""
    found: list[memoryview] = []
    for whole in parts:
        if not whole.base_offset <= end_offset < whole.end_offset:
            continue
        part = whole if whole.base_offset == end_offset else _from_offset(whole, end_offset)
        if part is None:
            continue
        if part.previous_epoch == last_epoch or NO_EPOCH in (part.previous_epoch, last_epoch):
            found.append(part.batches)
            end_offset, last_epoch = part.end_offset, part.last_epoch
    return b"".join(found)


def _from_offset(part: Part, offset: int) -> Part | None:
    """Return the rest of a part; ``None`` if no batch begins at ``offset``."""
    try:
        batches = split_batches(part.batches)
    except CorruptMessageError:
        return None
    position = 0
    for batch in batches:
        position += len(batch.view)
        if batch.header.next_offset == offset:
            epoch, rest = batch.header.partition_leader_epoch, part.batches[position:]
            return Part(part.key, epoch, part.last_epoch, offset, part.end_offset, rest)
    return None
