"""The records that the address of a topic's page selects: its partitions, filter and start."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from ottla.client.admin.logs import Logs
from ottla.config.points_in_time import plausible_field_ms
from ottla.console.browsing import PARTITIONS_READ_MAX
from ottla.console.commands import FILTERS, is_offset
from ottla.console.page import number_in, time_in, typed_by_user
from ottla.model.errors import InvalidRequestError, UnknownTopicOrPartitionError
from ottla.model.ids import TopicPartition
from ottla.record.filters import RecordFilter

ASKED: Final = ("from", "until", "partition", *FILTERS, "case", "committed", "columns")
"""The parameters that select records and their fields."""

SEARCHED_CHARACTERS_MAX: Final = 1_000
"""Of a text or a field to find. Each becomes a much larger regular expression, which is cached."""

Places = Mapping[TopicPartition, int]


def filter_of(asked: Mapping[str, str]) -> RecordFilter:
    """Return the conditions among the parameters."""
    if (length := max(len(asked["find"]), len(asked["field"]))) > SEARCHED_CHARACTERS_MAX:
        raise InvalidRequestError(
            f"a search for {length} characters is too long; use at most {SEARCHED_CHARACTERS_MAX}"
        )
    return RecordFilter(
        key=asked["key"],
        text=asked["find"],
        header=asked["header"],
        field=asked["field"],
        ignore_case=not asked["case"],
        until_ms=time_in(asked["until"]) if asked["until"] else None,
    )


def chosen_partitions(topic: str, count: int, given: str) -> Sequence[TopicPartition]:
    """Return the partition that is ``given``, or else all."""
    if given:
        number = number_in("partition", given)
        if number >= count:
            raise UnknownTopicOrPartitionError(
                f"{topic} has no partition {number}; use 0 to {count - 1}"
            )
        return [TopicPartition(topic, number)]
    if count > PARTITIONS_READ_MAX:
        raise InvalidRequestError(f"{topic} has {count} partitions; choose one")
    return [TopicPartition(topic, number) for number in range(count)]


def since_ms(begin: str) -> int | None:
    """Return the time that ``begin`` means, unless it is empty, ``start`` or an offset."""
    return None if begin in {"", "start"} or is_offset(begin) else time_in(begin)


async def offsets_from(logs: Logs, begin: str, bounds: Mapping[TopicPartition, range]) -> Places:
    """Return the offsets that ``begin`` means: ``start``, an offset, or a time."""
    if (time_ms := since_ms(begin)) is not None:
        return await logs.offsets_at(bounds, time_ms)
    offset = int(begin) if is_offset(begin) else 0
    if offset > max((offsets.stop for offsets in bounds.values()), default=0):
        with typed_by_user():  # it may be a date without hyphens, or seconds since 1970
            plausible_field_ms(offset)
    return {each: max(offsets.start, offset) for each, offsets in bounds.items()}
