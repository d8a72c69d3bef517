"""Turns an erasure and the brokers' holdings into the status that one caller may see."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from ottla.model.acls import Resource, ResourceType
from ottla.model.erasure_requests import ErasedTopic, ErasureStatus, Holder, HolderKind, OffsetRange
from ottla.model.erasures import Erasure, Holding, TopicReach
from ottla.model.ids import BrokerId
from ottla.runtime.scheduler import paced

HOLDERS_PER_BROKER_MAX: Final = 10
"""Enough to show what an erasure waits for, in a response of bounded size."""

MayDescribe = Callable[[Resource], bool]


async def statuses_of(
    erasures: Sequence[Erasure],
    responses: Mapping[BrokerId, Sequence[Holding] | None],
    may_describe: MayDescribe,
) -> tuple[ErasureStatus, ...]:
    """Return the statuses; a broker without a response may hold the records of all erasures."""
    holders: defaultdict[str, list[Holder]] = defaultdict(list)
    for broker_id, response in responses.items():
        held: defaultdict[str, list[Holding]] = defaultdict(list)
        async for holding in paced(response or ()):
            held[holding.erasure_id].append(holding)
        async for erasure in paced(erasures):
            found = holders[erasure.erasure_id]
            if response is None:
                found.append(Holder(kind=HolderKind.UNAVAILABLE_BROKER, broker_id=broker_id))
            for holding in sorted(held[erasure.erasure_id], key=_rank)[:HOLDERS_PER_BROKER_MAX]:
                found.append(_holder(broker_id, holding, may_describe))
    statuses = [
        _status(each, holders[each.erasure_id], may_describe) async for each in paced(erasures)
    ]
    return tuple(statuses)


def _rank(holding: Holding) -> tuple[bool, bool]:
    """The archive is slow anyway, and a place with a reason may need the operator."""
    return holding.place is HolderKind.ARCHIVE, not holding.reason


def _holder(broker_id: BrokerId, holding: Holding, may_describe: MayDescribe) -> Holder:
    if holding.topic and not may_describe(Resource(ResourceType.TOPIC, holding.topic)):
        return Holder(kind=holding.place, broker_id=broker_id)
    return Holder(
        kind=holding.place,
        broker_id=broker_id,
        topic=holding.topic,
        partition=holding.partition,
        reason=holding.reason,
    )


def _status(erasure: Erasure, holders: list[Holder], may_describe: MayDescribe) -> ErasureStatus:
    shows_readers = erasure.knows_readers and all(
        may_describe(Resource(ResourceType.GROUP, group)) for group in erasure.readers
    )
    return ErasureStatus(
        erasure_id=erasure.erasure_id,
        requested_at_ms=erasure.requested_at_ms,
        user=erasure.user,
        topics=tuple(map(_erased_topic, erasure.named_topics)),
        key_count=erasure.key_count,
        from_ms=erasure.from_ms,
        until_ms=erasure.until_ms,
        records=erasure.records,
        readers=erasure.readers if shows_readers else None,
        holders=tuple(holders),
        is_done=not holders,
    )


def _erased_topic(topic: TopicReach) -> ErasedTopic:
    offsets = tuple(
        OffsetRange(
            partition=each.partition, start_offset=each.start_offset, end_offset=each.end_offset
        )
        for each in topic.partitions
    )
    return ErasedTopic(name=topic.name, topic_id=topic.topic_id, offsets=offsets)
