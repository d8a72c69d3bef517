"""Reads topics, including their archives, to find what an erasure would remove, and who read it."""

import asyncio
import sys
from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice
from typing import Final

from ottla.cli.erase.field_search import FieldSearch
from ottla.cli.erase.key_search import KeySearch
from ottla.cli.status_line import Progress
from ottla.client.admin.admin import Admin
from ottla.client.admin.groups import GroupListing
from ottla.client.admin.lags import GROUPS_AT_ONCE
from ottla.client.admin.logs import CHANGE_RETRY_S, Logs
from ottla.client.admin.pieces import read_pieces
from ottla.client.admin.session import session_of
from ottla.client.admin.share_groups import start_offsets
from ottla.client.admin.values import TopicDescription
from ottla.common.erasing.decoding import ContentDecoder, StoredSchemas
from ottla.common.erasing.filter import Eraser
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.common.runtime.bounded_map import for_each
from ottla.model.erasure_requests import ErasureRequest
from ottla.model.erasures import Erasure, PartitionReach, TopicReach
from ottla.model.errors import (
    CorruptMessageError,
    GroupIdNotFoundError,
    InvalidRecordError,
    RequestTimedOutError,
)
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.topic_names import no_partition_error

PARTITIONS_AT_ONCE: Final = 16

STALL_S: Final = 60.0
"""How long reads may return nothing, as they do while a broker fetches from the archive."""

_PAUSE_S: Final = 0.05


@dataclass(slots=True)
class Matches:
    """What has been found."""

    records: Counter[str] = field(default_factory=Counter)
    """By topic."""
    first_offsets: dict[TopicPartition, int] = field(default_factory=dict)


async def find_matches(
    admin: Admin,
    request: ErasureRequest,
    topics: Sequence[TopicDescription],
    searches: Mapping[str, KeySearch | FieldSearch | None],
    progress: Progress,
) -> Matches:
    """Count the records in the request's ranges; in a topic with a search, only its matches."""
    matches = Matches()
    for topic in topics:
        ranges = await _ranges(admin, request, topic)
        erasers = _erasers(request, topic, ranges)
        if isinstance(search := searches[topic.name], KeySearch):
            search.begin(topic.name)
        async for partition, batch in _batches(admin, ranges):
            progress.advance(batch.header.record_count, len(batch.view))
            records = _candidates(batch, erasers.get(partition), search)
            if search is not None and records:
                records = await search.select(records)
            if records:
                matches.records[topic.name] += len(records)
                matches.first_offsets.setdefault(partition, records[0].offset)
    return matches


async def find_readers(admin: Admin, first_offsets: Mapping[TopicPartition, int]) -> list[str]:
    """Return the groups that have passed one of these offsets, as far as the user may see them."""

    async def has_read(group: GroupListing) -> bool:
        try:
            positions = await _positions(admin, group)
        except GroupIdNotFoundError:
            return False
        return any(positions.get(each, 0) > offset for each, offset in first_offsets.items())

    groups = await admin.list_groups() if first_offsets else []
    found = await for_each(groups, has_read, at_once=GROUPS_AT_ONCE)
    return [group.group_id for group, is_reader in zip(groups, found, strict=True) if is_reader]


async def _positions(admin: Admin, group: GroupListing) -> Mapping[TopicPartition, int]:
    if group.type == "share":
        return await start_offsets(session_of(admin), group.group_id)
    committed = await admin.group_offsets(group.group_id)
    return {each: at.offset for each, at in committed.items() if at is not None}


async def _ranges(
    admin: Admin, request: ErasureRequest, topic: TopicDescription
) -> dict[TopicPartition, range]:
    logs = Logs(admin, [topic], retry_s=CHANGE_RETRY_S)
    given = {TopicPartition(topic.name, each.partition): each for each in request.offsets or ()}
    for each in given:
        if each not in logs:
            raise no_partition_error(topic.name, each.partition, len(topic.partitions))
    ranges = await logs.bounds(given or logs.partitions(topic.name))
    if request.from_ms is not None:
        starts = await logs.offsets_at(ranges, request.from_ms)
        ranges = {each: range(start, ranges[each].stop) for each, start in starts.items()}
    logs.check()
    for each, wanted in given.items():
        stop = min(ranges[each].stop, wanted.end_offset or ranges[each].stop)
        ranges[each] = range(max(ranges[each].start, wanted.start_offset), stop)
    return ranges


def _erasers(
    request: ErasureRequest, topic: TopicDescription, ranges: Mapping[TopicPartition, range]
) -> dict[TopicPartition, Eraser]:
    """Return the brokers' own filter for the ranges; none if the request has only keys."""
    if request.offsets is None and request.from_ms is None and request.until_ms is None:
        return {}
    partitions = tuple(
        PartitionReach(
            partition=each.partition,
            leader_epoch=sys.maxsize,
            start_offset=offsets.start,
            end_offset=offsets.stop,
        )
        for each, offsets in ranges.items()
    )
    reach = TopicReach(topic_id=TopicId(topic.topic_id), name=topic.name, partitions=partitions)
    erasure = Erasure(
        erasure_id="", topics=(reach,), from_ms=request.from_ms, until_ms=request.until_ms
    )
    return {
        each: Eraser([erasure], reach.topic_id, each.partition, ContentDecoder(StoredSchemas()))
        for each in ranges
    }


def _candidates(
    batch: RecordBatch, eraser: Eraser | None, search: KeySearch | FieldSearch | None
) -> list[Record]:
    """Like an erasure, this takes as many records of a malformed batch as are readable."""
    records: list[Record] = []
    with suppress(CorruptMessageError, InvalidRecordError):
        if search is None or search.may_match(batch):
            records.extend(iterate_records(batch) if eraser is None else eraser.matching(batch))
    return records


async def _batches(
    admin: Admin, ranges: Mapping[TopicPartition, range]
) -> AsyncIterator[tuple[TopicPartition, RecordBatch]]:
    """Yield the batches of records, including those of open and aborted transactions."""
    loop = asyncio.get_running_loop()
    positions = {each: offsets.start for each, offsets in ranges.items() if offsets}
    advanced_s = loop.time()
    while begins := dict(islice(positions.items(), PARTITIONS_AT_ONCE)):
        pieces = await read_pieces(admin, begins)
        for partition, piece in pieces.items():
            for batch in piece.batches:
                if batch.header.record_count and not batch.header.is_control:
                    yield partition, batch
            positions[partition] = max(piece.next_offset, begins[partition])
            if positions[partition] >= ranges[partition].stop:
                del positions[partition]
        if any(piece.next_offset > begins[each] for each, piece in pieces.items()):
            advanced_s = loop.time()
        elif loop.time() - advanced_s < STALL_S:
            await asyncio.sleep(_PAUSE_S)
        else:
            partition, offset = min(begins.items())
            raise RequestTimedOutError(
                f"{partition} returned no records from offset {offset} for {STALL_S:.0f} s; check "
                "that its leader and the archive are available"
            )
