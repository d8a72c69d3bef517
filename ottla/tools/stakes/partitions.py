"""The stakes of adding partitions, after which most keys map to another one."""

from contextlib import suppress
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import Logs, total_of
from ottla.client.admin.pieces import read_pieces
from ottla.common.record.reader import iterate_records
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB

SEARCHED_BYTES_MAX: Final = 8 * MIB
"""In a larger topic, the first and the last records of each partition stand for all."""

LAST_OFFSETS: Final = 100


async def of_more_partitions(admin: Admin, name: str, total: int) -> list[str]:
    """Validate a new number of partitions, and return its stakes."""
    await admin.create_partitions({name: total}, validate_only=True)
    logs = await Logs.of(admin, [name])
    ranges = await logs.bounds(logs.partitions(name))
    count = total_of((await logs.count(ranges)).values())
    has_keys = None
    if ranges and not logs.errors:
        with suppress(OttlaError):  # Altering a topic needs no right to read it.
            has_keys = await _has_keys(admin, {at: its for at, its in ranges.items() if its})
    if has_keys is False:
        return []
    which = f"has keys in its {count.text()}" if has_keys else "may have records with keys"
    stake = (
        f"topic {name} {which}, and with {total:,} partitions most keys map to another one. "
        "Consumers may then get a key's new records before its old ones. To keep the order, run "
        f"'ottla topic copy {name} NEW_TOPIC --partitions {total}' instead"
    )
    return [stake]


async def _has_keys(admin: Admin, ranges: dict[TopicPartition, range]) -> bool:
    ends = {each: offsets[-LAST_OFFSETS:] for each, offsets in ranges.items()}
    return await _finds_key(admin, ends) or await _finds_key(admin, ranges)


async def _finds_key(admin: Admin, ranges: dict[TopicPartition, range]) -> bool:
    begins, size_bytes = {each: offsets.start for each, offsets in ranges.items()}, 0
    while begins and size_bytes < SEARCHED_BYTES_MAX:
        pieces = await read_pieces(admin, begins)
        batches = [b for each in pieces.values() for b in each.batches if not b.header.is_control]
        if any(record.key is not None for each in batches for record in iterate_records(each)):
            return True
        if all(piece.next_offset <= begins[each] for each, piece in pieces.items()):
            break
        size_bytes += sum(len(each.view) for each in batches)
        begins = {
            each: piece.next_offset
            for each, piece in pieces.items()
            if piece.next_offset < ranges[each].stop
        }
    return False
