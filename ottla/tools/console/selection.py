"""The records that the address of a topic's page selects: its partitions, offsets and filter.

The list, the download and the commands below the list all begin with the same selection.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct

from ottla.client.admin.logs import Logs
from ottla.client.admin.values import TopicDescription
from ottla.common.config.points_in_time import plausible_field_ms
from ottla.common.record.filters import RecordFilter
from ottla.model.errors import (
    InvalidRequestError,
    OffsetOutOfRangeError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.tools.console.browsing import PARTITIONS_READ_MAX
from ottla.tools.console.commands import FILTERS, is_offset
from ottla.tools.console.page import Page, now_ms, number_in, time_in, typed_by_user

ASKED: Final = ("from", "until", "partition", *FILTERS, "case", "uncommitted", "columns")
"""The parameters that select records and their fields."""

SEARCHED_CHARACTERS_MAX: Final = 1_000
"""Of a text or a field to find. Each becomes a much larger regular expression, which is cached."""


class Selection(Struct, frozen=True, kw_only=True):
    """See above."""

    topic: TopicDescription
    logs: Logs
    asked: Mapping[str, str]
    now_ms: int
    """What a time such as ``1h`` counts back from. It is the same on all pages of a search."""
    wanted: RecordFilter
    partitions: Sequence[TopicPartition]
    ranges: Mapping[TopicPartition, range]
    """The offsets that may have such records, in the partitions that are available."""
    hidden: int
    """Offsets beyond those ranges, from the first record of an open transaction on."""

    @property
    def committed(self) -> bool:
        """Whether records of open and aborted transactions are left out."""
        return not self.asked["uncommitted"]

    @property
    def pinned(self) -> dict[str, object]:
        """The parameters that select the same records later."""
        is_timed = self.wanted.since_ms is not None or self.wanted.until_ms is not None
        return {**self.asked, "now": self.now_ms if is_timed else ""}


async def selection_of(page: Page) -> Selection:
    """Look up what a request selects."""
    name, admin = page.path("topic"), await page.admin()
    asked = {each: page.asked(each) for each in ASKED} | {"key": page.asked_key()}
    began_ms = page.asked_number("now", now_ms(), most=1 << 62)
    wanted = filter_of(asked, began_ms)
    (topic,) = await admin.describe_topics([name])
    if page.asked("topic_id") not in {"", topic.topic_id.hex}:
        raise OffsetOutOfRangeError(
            f"topic {name} was deleted and recreated since this list was loaded; open it again"
        )
    logs = Logs(admin, [topic])
    partitions = _chosen_partitions(name, len(topic.partitions), asked["partition"])
    bounds = await logs.bounds(partitions)
    begins = await _begins(logs, bounds, asked["from"], wanted.since_ms)
    ends = {each: bounds[each].stop for each in begins}
    if not asked["uncommitted"]:
        ends = {each: min(at, ends[each]) for each, at in (await logs.stable_ends(ends)).items()}
    return Selection(
        topic=topic,
        logs=logs,
        asked=asked,
        now_ms=began_ms,
        wanted=wanted,
        partitions=partitions,
        ranges={each: range(begins[each], end) for each, end in ends.items()},
        hidden=sum(len(range(max(begins[p], end), bounds[p].stop)) for p, end in ends.items()),
    )


def filter_of(asked: Mapping[str, str], began_ms: int) -> RecordFilter:
    """Return the conditions among the parameters. Durations count back from ``began_ms``."""
    if (length := max(len(asked["find"]), len(asked["field"]))) > SEARCHED_CHARACTERS_MAX:
        raise InvalidRequestError(
            f"a search for {length} characters is too long; use at most {SEARCHED_CHARACTERS_MAX}"
        )
    begin = asked["from"]
    return RecordFilter(
        key=asked["key"],
        text=asked["find"],
        header=asked["header"],
        field=asked["field"],
        ignore_case=not asked["case"],
        since_ms=None if begin in {"", "start"} or is_offset(begin) else time_in(begin, began_ms),
        until_ms=time_in(asked["until"], began_ms) if asked["until"] else None,
    )


def _chosen_partitions(topic: str, count: int, given: str) -> Sequence[TopicPartition]:
    if given:
        number = number_in("partition", given)
        if number >= count:
            raise UnknownTopicOrPartitionError(
                f"topic {topic} has no partition {number}; use 0 to {count - 1}"
            )
        return [TopicPartition(topic, number)]
    if count > PARTITIONS_READ_MAX:
        raise InvalidRequestError(f"topic {topic} has {count} partitions; choose one")
    return [TopicPartition(topic, number) for number in range(count)]


async def _begins(
    logs: Logs, bounds: Mapping[TopicPartition, range], begin: str, since_ms: int | None
) -> Mapping[TopicPartition, int]:
    if since_ms is not None:
        return await logs.offsets_at(bounds, since_ms)
    offset = int(begin) if is_offset(begin) else 0
    if offset > max((offsets.stop for offsets in bounds.values()), default=0):
        with typed_by_user():  # it may be a date without hyphens, or seconds since 1970
            plausible_field_ms(offset)
    return {each: max(offsets.start, offset) for each, offsets in bounds.items()}
