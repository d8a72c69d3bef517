"""Offsets and record counts of partitions, for everything that tells users how many records.

Each partition succeeds or fails separately. One without a leader fails at once and is missing from
the result; :attr:`Logs.errors` has the reason. While leadership moves, requests are retried for a
short time.

Leaders do the counting (``ottla.storage.log.counting``).
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple, Self
from uuid import UUID

from ottla.client.addresses import Address
from ottla.client.admin.session import session_of
from ottla.client.admin.topics import TopicAdmin
from ottla.client.admin.values import TopicDescription
from ottla.client.backoff import Retries
from ottla.client.errors import PartialFailureError
from ottla.client.offset_lookup import (
    EARLIEST,
    LATEST,
    FirstFrom,
    Question,
    question_message,
)
from ottla.client.routing import ask_leaders, no_leader
from ottla.model.errors import (
    InvalidTopicError,
    LeaderNotAvailableError,
    OttlaError,
    RequestTimedOutError,
    Result,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.limits import TOPICS_PER_REQUEST_MAX
from ottla.model.wording import counted
from ottla.v1 import log_pb2

RETRY_S: Final = 1.0
"""Enough for an election; a report should not wait longer for one row."""

CHANGE_RETRY_S: Final = 15.0
"""Before a change, which needs every partition: enough to replace a broker that has died."""

RESPONSE_TIMEOUT_MS: Final = 4_000
_RETRY_DELAY_MS: Final = 200

_Request = log_pb2.ListOffsetsRequest.Partition
_Response = log_pb2.ListOffsetsResponse.Partition


class Count(NamedTuple):
    """The records in a range of offsets."""

    records: int
    is_exact: bool = True
    """``False``: an upper bound, because the leader is older or has not finished counting."""
    first_timestamp_ms: int | None = None
    """The timestamp of the first record, exact to a second; ``None``: no record, or unknown."""
    first_offset: int | None = None
    """The offset of the first record; ``None`` if there is none."""

    def text(self) -> str:
        """Return the count for a message: ``1 record``, ``up to 1,200 records``."""
        return ("" if self.is_exact else "up to ") + counted(self.records, "record")


def total_of(counts: Iterable[Count]) -> Count:
    """Return the sum of counts."""
    listed = list(counts)
    return Count(sum(each.records for each in listed), all(each.is_exact for each in listed))


class Logs:
    """The partitions of some topics, with their leaders."""

    def __init__(
        self,
        admin: TopicAdmin,
        topics: Iterable[TopicDescription] = (),
        *,
        retry_s: float = RETRY_S,
    ) -> None:
        self.errors: dict[TopicPartition, OttlaError] = {}
        """Why partitions are unavailable. They are not requested again."""
        self._admin = admin
        self._retry_ms = retry_s * 1000
        self.topic_ids: dict[str, UUID] = {}
        self._leaders: dict[str, Sequence[int]] = {}
        self._learn(topics)

    @classmethod
    async def of(
        cls, admin: TopicAdmin, topics: Iterable[str], *, retry_s: float = RETRY_S
    ) -> Self:
        """Look up topics; those that do not exist or that the user may not see are left out."""
        return cls(admin, await describe_existing(admin, sorted(set(topics))), retry_s=retry_s)

    def __contains__(self, partition: TopicPartition) -> bool:
        return partition.partition < len(self._leaders.get(partition.topic, ()))

    def partitions(self, topic: str) -> list[TopicPartition]:
        """Return the partitions of a topic; none if it is unknown."""
        return [TopicPartition(topic, each) for each in range(len(self._leaders.get(topic, ())))]

    def check(self) -> None:
        """Raise the error of the first partition that was unavailable, if any."""
        if self.errors:
            raise self.errors[min(self.errors)]

    async def bounds(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, range]:
        """Return the offsets from the log start to the high watermark."""
        starts = await self._find(dict.fromkeys(partitions, EARLIEST))
        ends = await self._find(dict.fromkeys(starts, LATEST))
        return {each: range(starts[each], max(starts[each], end)) for each, end in ends.items()}

    async def stable_ends(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        """Return where each partition's oldest open transaction begins, or else its end."""
        requests = {each: question_message(each, LATEST) for each in partitions}
        found = await self._ask(requests, read_committed=True)
        return {each: response.offset for each, response in found.items()}

    async def epochs_at(self, offsets: Mapping[TopicPartition, int]) -> dict[TopicPartition, int]:
        """Return the leader epoch of the first record from each offset on, or else the current."""
        requests = {each: question_message(each, FirstFrom(at)) for each, at in offsets.items()}
        return {each: found.leader_epoch for each, found in (await self._ask(requests)).items()}

    async def offsets_at(
        self, bounds: Mapping[TopicPartition, range], timestamp_ms: int
    ) -> dict[TopicPartition, int]:
        """Return the offset of the first record at or after a time; the end if there is none."""
        found = await self._find(dict.fromkeys(bounds, timestamp_ms))
        return {each: bounds[each].stop if at < 0 else at for each, at in found.items()}

    async def count(
        self, ranges: Mapping[TopicPartition, range], *, with_aborted: bool = False
    ) -> dict[TopicPartition, Count]:
        """Count records. Transaction markers and offsets removed by compaction never count."""
        now_ms = session_of(self._admin).connections.now_ms
        deadline_ms = now_ms() + self._retry_ms
        counts = {each: Count(0) for each, offsets in ranges.items() if not offsets}
        requests = {
            each: _count_request(each, offsets, with_aborted=with_aborted)
            for each, offsets in ranges.items()
            if offsets
        }
        while requests:
            responses = await self._ask(requests)
            counts |= {each: _count(found, ranges[each]) for each, found in responses.items()}
            if now_ms() >= deadline_ms:
                break
            # A leader continues a long count where the last request stopped.
            requests = {each: requests[each] for each, r in responses.items() if r.is_upper_bound}
        return counts

    async def count_by_topic(
        self, ranges: Mapping[TopicPartition, range]
    ) -> dict[str, Count | None]:
        """Count the records of each topic; ``None`` if one of its partitions has no count."""
        counts = await self.count(ranges)
        partitions = {name: self.partitions(name) for name in self.topic_ids}
        return {
            name: total_of(counts[each] for each in its) if counts.keys() >= set(its) else None
            for name, its in partitions.items()
        }

    async def last_records(
        self, bounds: Mapping[TopicPartition, range], count: int, *, with_aborted: bool = False
    ) -> dict[TopicPartition, int]:
        """Return the offsets from which each partition has its last ``count`` records.

        One request suffices if every offset has a record. Otherwise the range doubles until it
        has enough records, and is then bisected.
        """
        searches = {each: _Search(offsets, count) for each, offsets in bounds.items()}
        while trying := {
            each: range(search.next_offset(), bounds[each].stop)
            for each, search in searches.items()
            if search.result is None and each not in self.errors
        }:
            for each, found in (await self.count(trying, with_aborted=with_aborted)).items():
                searches[each].note(trying[each].start, found.records)
        return {each: one.result for each, one in searches.items() if one.result is not None}

    def _learn(self, topics: Iterable[TopicDescription]) -> None:
        for each in topics:
            self._leaders[each.name] = [part.leader for part in each.partitions]
            self.topic_ids.setdefault(each.name, each.topic_id)

    async def _find(
        self, questions: Mapping[TopicPartition, Question]
    ) -> dict[TopicPartition, int]:
        requests = {each: question_message(each, asked) for each, asked in questions.items()}
        return {each: found.offset for each, found in (await self._ask(requests)).items()}

    async def _ask(
        self, requests: Mapping[TopicPartition, _Request], *, read_committed: bool = False
    ) -> dict[TopicPartition, _Response]:
        connections = session_of(self._admin).connections
        retries = Retries.polling(connections, self._retry_ms, interval_ms=_RETRY_DELAY_MS)
        responses: dict[TopicPartition, _Response] = {}
        left = [each for each in requests if each not in self.errors]
        while left:
            leaders = await self._locate(left)
            found, errors = await ask_leaders(
                leaders, partial(self._ask_leader, requests, read_committed=read_committed)
            )
            responses |= found
            left = [each for each, error in errors.items() if error.retriable]
            if not left or not await retries.wait():
                self.errors |= errors
                break
            self.errors |= {each: error for each, error in errors.items() if not error.retriable}
            self._learn(await describe_existing(self._admin, sorted({each.topic for each in left})))
        return {each: responses[each] for each in requests if each in responses}

    async def _locate(
        self, partitions: Iterable[TopicPartition]
    ) -> dict[TopicPartition, Result[Address]]:
        """Return the leaders' addresses. A partition without a leader goes to :attr:`errors`."""
        leaders: dict[TopicPartition, int] = {}
        for each in partitions:
            if each not in self:
                self.errors[each] = UnknownTopicOrPartitionError(f"{each} does not exist")
            elif (leader := self._leaders[each.topic][each.partition]) == NO_BROKER:
                self.errors[each] = no_leader(each)
            else:
                leaders[each] = leader
        metadata = session_of(self._admin).metadata
        if not set(leaders.values()) <= metadata.snapshot.brokers.keys():
            await metadata.renew()
        addresses = metadata.snapshot.brokers
        return {
            each: addresses.get(leader) or LeaderNotAvailableError(f"broker {leader} is down")
            for each, leader in leaders.items()
        }

    async def _ask_leader(
        self,
        requests: Mapping[TopicPartition, _Request],
        address: Address,
        partitions: Sequence[TopicPartition],
        *,
        read_committed: bool,
    ) -> Sequence[_Response]:
        session = session_of(self._admin)
        request = log_pb2.ListOffsetsRequest(
            partitions=[requests[each] for each in partitions], read_committed=read_committed
        )
        try:
            response = await session.call_at(
                address, lambda to: to.log.ListOffsets, request, timeout_ms=RESPONSE_TIMEOUT_MS
            )
        except OttlaError as error:
            if not isinstance(error, RequestTimedOutError):
                await session.metadata.renew()  # the broker may have a new address
            raise
        return response.partitions


async def records_of_topics(
    admin: TopicAdmin, topics: Sequence[TopicDescription]
) -> dict[str, Count | None]:
    """Return how many records each topic has; ``None`` if a partition is unavailable."""
    logs = Logs(admin, topics)
    ranges = await logs.bounds(each for topic in topics for each in logs.partitions(topic.name))
    return await logs.count_by_topic(ranges)


class _Search:
    """Finds an offset that is followed by exactly ``count`` records, or the log start."""

    def __init__(self, offsets: range, count: int) -> None:
        self.result: int | None = offsets.stop if not offsets or not count else None
        self._offsets = offsets
        self._count = count
        self._too_early: int | None = None
        self._too_late = offsets.stop

    def next_offset(self) -> int:
        if self._too_early is not None:
            return (self._too_early + self._too_late) // 2
        length = max(self._count, 2 * (self._offsets.stop - self._too_late))
        return max(self._offsets.start, self._offsets.stop - length)

    def note(self, offset: int, records: int) -> None:
        if records == self._count or (records < self._count and offset == self._offsets.start):
            self.result = offset
            return
        if records < self._count:
            self._too_late = offset
        else:
            self._too_early = offset
        if self._too_early is not None and self._too_late - self._too_early <= 1:
            self.result = self._too_early  # the counts changed during the search


def _count_request(partition: TopicPartition, offsets: range, *, with_aborted: bool) -> _Request:
    request = question_message(partition, FirstFrom(offsets.start))
    request.count_until, request.count_aborted = offsets.stop, with_aborted
    return request


def _count(response: _Response, offsets: range) -> Count:
    if not response.records:
        return Count(0)
    timestamp_ms = response.timestamp_ms if response.timestamp_ms >= 0 else None
    first_offset = max(response.offset, offsets.start)
    return Count(response.records, not response.is_upper_bound, timestamp_ms, first_offset)


async def describe_existing(admin: TopicAdmin, names: Sequence[str]) -> list[TopicDescription]:
    """Describe those of the topics that exist and that the user may describe."""
    found: list[TopicDescription] = []
    for start in range(0, len(names), TOPICS_PER_REQUEST_MAX):
        try:
            found += await admin.describe_topics(names[start : start + TOPICS_PER_REQUEST_MAX])
        except PartialFailureError as error:
            found += error.results
        except UnknownTopicOrPartitionError, TopicAuthorizationError, InvalidTopicError:
            continue
    return found
