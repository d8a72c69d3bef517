"""Finds an example of a topic's keys, which shows how its writers spell them."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager, suppress

from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import Logs
from ottla.client.admin.pieces import read_pieces
from ottla.client.schemas.errors import NoSchemaRegistryError, SchemaRegistryAccessError
from ottla.client.schemas.registry import SchemaRegistry
from ottla.model.errors import OttlaError
from ottla.record.records import Record, iterate_records
from ottla.schemas.codec.framing import Part, frame_of


async def has_schema(
    registry: SchemaRegistry, topic: str, part: Part, admin: AbstractAsyncContextManager[Admin]
) -> bool:
    """Return whether a topic has a subject for its keys or values, or raise the registry's error.

    The registry needs a login as soon as any listener does, so a user whom it rejects may still
    write. Only then is ``admin`` entered, and the rejection counts if a record names a schema.
    """
    try:
        return await registry.has_subject(f"{topic}-{part}")
    except NoSchemaRegistryError:
        return False
    except SchemaRegistryAccessError:
        record = None
        async with admin as connected:
            with suppress(OttlaError):
                record = await recent_record(connected, topic)
        if record and frame_of(getattr(record, part), record.headers, part):
            raise
        return False


async def recent_record(admin: Admin, topic: str) -> Record | None:
    """Return a record from the end of the topic's longest available partition, if it has one."""
    logs = await Logs.of(admin, [topic])
    bounds = await logs.bounds(logs.partitions(topic))
    longest = dict(sorted(bounds.items(), key=lambda each: len(each[1]))[-1:])
    pieces = await read_pieces(admin, await logs.last_records(longest, 1, with_aborted=True))
    batches = (b for piece in pieces.values() for b in piece.batches if not b.header.is_control)
    return next((record for batch in batches for record in iterate_records(batch)), None)
