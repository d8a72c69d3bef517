"""Finds an example of a topic's keys, which shows how its writers spell them."""

from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import Logs
from ottla.client.admin.pieces import read_pieces
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record


async def recent_record(admin: Admin, topic: str) -> Record | None:
    """Return a record from the end of the topic's longest available partition, if it has one."""
    logs = await Logs.of(admin, [topic])
    bounds = await logs.bounds(logs.partitions(topic))
    longest = dict(sorted(bounds.items(), key=lambda each: len(each[1]))[-1:])
    pieces = await read_pieces(admin, await logs.last_records(longest, 1, with_aborted=True))
    batches = (b for piece in pieces.values() for b in piece.batches if not b.header.is_control)
    return next((record for batch in batches for record in iterate_records(batch)), None)
