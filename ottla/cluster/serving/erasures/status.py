"""Turns an erasure with what brokers and copies report into the status that one caller may see."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple, Self

from ottla.cluster.api.erasure_index import ErasureIndex
from ottla.common.runtime.scheduler import paced
from ottla.model.acls import Resource, ResourceType
from ottla.model.erasure_requests import ErasedTopic, ErasureStatus, Holder, HolderKind, OffsetRange
from ottla.model.erasures import Erasure, Holding, TopicReach
from ottla.model.external_copies import ExternalCopy
from ottla.model.ids import NO_BROKER, BrokerId

HOLDERS_PER_BROKER_MAX: Final = 10
LISTED_COPIES_MAX: Final = 100
"""Enough to show what an erasure waits for, in a response of bounded size."""

MayDescribe = Callable[[Resource], bool]


class Family(NamedTuple):
    """An erasure and its repeats, which have one status."""

    erasure: Erasure
    members: list[tuple[int, Erasure]]
    """All of them, with their numbers."""

    @classmethod
    def of(cls, erasure: Erasure, index: ErasureIndex) -> Self:
        """Return the family of an erasure."""
        members = (erasure, *index.repeats_of(erasure.erasure_id))
        return cls(erasure, [(index.number_of(each.erasure_id), each) for each in members])


async def statuses_of(
    families: Sequence[Family],
    responses: Mapping[BrokerId, Sequence[Holding] | None],
    copies: Iterable[ExternalCopy],
    may_describe: MayDescribe,
) -> tuple[ErasureStatus, ...]:
    """Return the statuses; a broker without a response may hold the records of all erasures."""
    held: defaultdict[tuple[BrokerId, str], list[Holding]] = defaultdict(list)
    for broker_id, response in responses.items():
        async for holding in paced(response or ()):
            held[broker_id, holding.erasure_id].append(holding)
    ordered = sorted(copies, key=lambda each: (each.kind.value, each.name))
    statuses = []
    async for family in paced(families):
        holders = []
        for broker_id, response in responses.items():
            if response is None:
                holders.append(Holder(kind=HolderKind.UNAVAILABLE_BROKER, broker_id=broker_id))
            found = [it for _, each in family.members for it in held[broker_id, each.erasure_id]]
            listed = sorted(found, key=_rank)[:HOLDERS_PER_BROKER_MAX]
            holders += (_holder(broker_id, each, may_describe) for each in listed)
        behind, confirmed = await _copies_of(family, ordered)
        statuses.append(_status(family.erasure, holders + behind, confirmed, may_describe))
    return tuple(statuses)


async def _copies_of(
    family: Family, copies: Sequence[ExternalCopy]
) -> tuple[list[Holder], list[Holder]]:
    """Return the copies that have yet to apply one of the erasures, and those that have done so."""
    behind: list[Holder] = []
    confirmed: list[Holder] = []
    async for copy in paced(copies):
        if numbers := [number for number, each in family.members if copy.needs(each)]:
            holder = Holder(kind=HolderKind[copy.kind.name], broker_id=NO_BROKER, name=copy.name)
            (confirmed if copy.erasures_applied > max(numbers) else behind).append(holder)
    return behind[:LISTED_COPIES_MAX], confirmed[:LISTED_COPIES_MAX]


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


def _status(
    erasure: Erasure, holders: list[Holder], confirmed: list[Holder], may_describe: MayDescribe
) -> ErasureStatus:
    shows_readers = erasure.knows_readers and all(
        may_describe(Resource(ResourceType.GROUP, group)) for group in erasure.readers
    )
    return ErasureStatus(
        erasure_id=erasure.erasure_id,
        requested_at_ms=erasure.requested_at_ms,
        user=erasure.user,
        topics=tuple(_erased_topic(erasure, each) for each in erasure.named_topics),
        key_count=erasure.key_count,
        from_ms=erasure.from_ms,
        until_ms=erasure.until_ms,
        records=erasure.records,
        readers=erasure.readers if shows_readers else None,
        holders=tuple(holders),
        is_done=not holders,
        confirmed_by=tuple(confirmed),
    )


def _erased_topic(erasure: Erasure, topic: TopicReach) -> ErasedTopic:
    offsets = tuple(
        OffsetRange(
            partition=each.partition, start_offset=each.start_offset, end_offset=each.end_offset
        )
        for each in topic.partitions
    )
    selection = erasure.selection_of(topic)
    return ErasedTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        offsets=offsets,
        path=selection.field,
        count=selection.count,
    )
