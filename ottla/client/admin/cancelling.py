"""Cancels jobs, and reports exactly those to their results (``job_ends``).

Brokers return only how many jobs a request has cancelled. So where workers can take a job first, a
request names consecutive jobs in one state: workers take those in order, which leaves the last
ones. A purge goes backwards, and so meets the workers once.

That is slower than the brokers' own purge, which serves all queues whose jobs have no results.
"""

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, aclosing, asynccontextmanager, suppress
from typing import Final

from ottla.client.admin import job_lists, job_requests
from ottla.client.admin.job_ends import EndReporter, despite_outage
from ottla.client.admin.job_lists import JobDescription, schedule_id_of
from ottla.client.admin.protection import check_deletable, check_not_protected
from ottla.client.admin.queue_creation import DEAD_LETTER_PREFIX, topic_exists
from ottla.client.admin.queue_state import members_and_partitions
from ottla.client.admin.session import session_of
from ottla.client.admin.share_groups import ShareGroupAdmin, alter_start_offsets
from ottla.client.result_records import Ending, ResultAddress
from ottla.common.erasing.origins import Origin
from ottla.common.record.records import Record
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import (
    GroupAuthorizationError,
    GroupIdNotFoundError,
    NonEmptyGroupError,
    OttlaError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.jobs import JOBS_PER_REQUEST_MAX
from ottla.v1 import share_groups_pb2 as pb

type _Range = pb.ListJobsResponse.Range

_REQUESTS_AT_ONCE: Final = 32

_SAMPLED_OFFSETS: Final = 8
"""At each end of a partition's jobs, to see whether they have results."""

_SOON_MS: Final = 60_000
"""A scheduled job that is due within this time may be delivered before it is cancelled."""


async def change_partition(
    admin: ShareGroupAdmin,
    name: str,
    partition: TopicPartition,
    action: pb.JobAction,
    offsets: Sequence[int],
    *,
    end_offset: int | None = None,
) -> int:
    """Send one request, and return the number of changed jobs."""
    session = session_of(admin)
    request = pb.ChangeJobsRequest(
        group_id=name, action=action, offsets=offsets, end_offset=end_offset, **partition._asdict()
    )

    async def change() -> int:
        done = await job_requests.ask_leader(
            session, partition, lambda to: to.share_groups.ChangeJobs, request
        )
        return done.count

    with suppress(GroupIdNotFoundError):
        return await change()
    with suppress(NonEmptyGroupError):  # No worker has joined yet; this creates the group.
        await alter_start_offsets(session, name, {})
    return await change()


class Cancellation:
    """One operation on a queue. Its methods change only jobs that they can report."""

    def __init__(self, admin: ShareGroupAdmin, name: str, reporter: EndReporter, why: str) -> None:
        self.count = 0
        """Cancelled jobs."""
        self._admin = admin
        self._name = name
        self._reporter = reporter
        self._ending = Ending("cancelled", why)

    async def some(self, partition: TopicPartition, offsets: Sequence[int]) -> list[int]:
        """Cancel those of the jobs that have results, and return the other offsets."""
        tasks: list[int] = []
        with _UnlessUnreadable():
            ranges = [_range(each, each + 1) for each in sorted(set(offsets))]
            tasks = await self._with_results(partition, ranges)
            await self._cancel(partition, [_range(each, each + 1) for each in tasks])
            return sorted(set(offsets) - set(tasks))
        return list(offsets)

    async def all(self, partition: TopicPartition, end_offset: int | None = None) -> bool:
        """Cancel the waiting and retrying jobs before an offset; return whether that is done."""
        with _UnlessUnreadable():
            ranges = await self._unfinished(partition, end_offset)
            if not ranges or not await self._with_results(partition, _samples(ranges)):
                return False
            for pieces in _backwards(ranges):
                await self._cancel(partition, pieces)
                if self._reporter.has_failed:
                    return False
            return True
        return False

    async def scheduled(self, ids: Sequence[bytes] = (), before_offset: int = 0) -> bool:
        """Cancel these scheduled jobs, or all; return whether that is done."""
        request = pb.ListScheduledRequest(
            topic=self._name,
            limit=JOBS_PER_REQUEST_MAX,
            schedule_ids=ids,
            before_offset=before_offset,
        )
        with _UnlessUnreadable():
            page = await job_lists.scheduled_jobs(self._admin, request)
            if not any(ResultAddress.of(job.headers) for job in page.jobs):
                return False
            while not self._reporter.has_failed:
                await self._cancel_scheduled(page.jobs)
                if page.next_cursor is None:
                    return True
                request.cursor = bytes.fromhex(page.next_cursor)
                page = await job_lists.scheduled_jobs(self._admin, request)
        return False

    async def _unfinished(self, partition: TopicPartition, end_offset: int | None) -> list[_Range]:
        found: list[_Range] = []
        for state in ("retrying", "waiting"):  # in the order in which a job passes them
            found += [
                each
                async for page in job_lists.ranges_of(self._admin, self._name, partition, state)
                for each in page
                if end_offset is None or each.first_offset < end_offset
            ]
        for each in found if end_offset is not None else ():
            each.end_offset = min(each.end_offset, end_offset or 0)
        return sorted(found, key=lambda each: each.first_offset)

    async def _with_results(self, partition: TopicPartition, ranges: Sequence[_Range]) -> list[int]:
        records = job_lists.records_in(self._admin, partition, ranges)
        return [each.offset async for each, _ in records if ResultAddress.of(each.headers)]

    async def _cancel(self, partition: TopicPartition, pieces: Sequence[_Range]) -> None:
        cancelled: list[_Range] = []
        reported: set[int] = set()

        async def cancel(piece: _Range) -> None:
            offsets = range(piece.first_offset, piece.end_offset)
            if count := await change_partition(
                self._admin, self._name, partition, pb.JOB_ACTION_CANCEL, offsets
            ):
                cancelled.append(_range(piece.end_offset - count, piece.end_offset))

        async def report() -> None:
            async with aclosing(job_lists.records_in(self._admin, partition, cancelled)) as records:
                async for each, _ in records:
                    if each.offset not in reported:
                        reported.add(each.offset)
                        self.count += 1
                        await self._report(_place_of(partition, each), each)

        try:
            await for_each(pieces, cancel, at_once=_REQUESTS_AT_ONCE)
        finally:
            cancelled.sort(key=lambda each: each.first_offset)
            await despite_outage(report)
            await self._reporter.flush()

    async def _cancel_scheduled(self, jobs: Sequence[JobDescription]) -> None:
        session = session_of(self._admin)
        soon_ms = await session.metadata.brokers_time_ms() + _SOON_MS
        later = [job for job in jobs if (job.due_ms or 0) > soon_ms]
        groups = [later, *([job] for job in jobs if (job.due_ms or 0) <= soon_ms)]
        cancelled: list[JobDescription] = []

        async def cancel(group: Sequence[JobDescription]) -> None:
            ids = [schedule_id_of(job.id) or b"" for job in group]
            request = pb.ChangeScheduledRequest(
                topic=self._name, action=pb.JOB_ACTION_CANCEL, schedule_ids=ids
            )
            count = await job_requests.change_scheduled(session, request)
            self.count += count
            cancelled.extend(group if count or group is later else ())

        try:
            await for_each(filter(None, groups), cancel, at_once=_REQUESTS_AT_ONCE)
        finally:
            for job in cancelled:
                await self._report(Origin(topic=self._name, key=job.key), job)
            await self._reporter.flush()

    async def _report(self, place: Origin, job: Record | JobDescription) -> None:
        await self._reporter.add(self._name, place, job.value, job.headers, self._ending)


@asynccontextmanager
async def cancellation(admin: ShareGroupAdmin, name: str, why: str) -> AsyncIterator[Cancellation]:
    """Yield an operation on a queue; ``why`` is what its jobs' results will say."""
    async with EndReporter(session_of(admin)) as reporter:
        yield Cancellation(admin, name, reporter, why)


async def cancel_before_deletion(
    admin: ShareGroupAdmin, topic: str, ends: Mapping[TopicPartition, int] | None = None
) -> None:
    """Cancel the tasks that would be deleted with a queue's topic, or before ``ends``."""
    absent = GroupIdNotFoundError, UnknownTopicOrPartitionError
    with suppress(*absent, GroupAuthorizationError, TopicAuthorizationError):
        if not await topic_exists(admin, DEAD_LETTER_PREFIX + topic):
            return
        if ends is None:
            await check_deletable(admin, topic)
        else:
            await check_not_protected(admin, topic, "emptied")
        _, partitions = await members_and_partitions(admin, topic)
        async with cancellation(admin, topic, f"the task was deleted from queue {topic}") as run:
            if ends is None:
                await run.scheduled()
            for each in partitions:
                if each.topic == topic and (ends is None or each in ends):
                    await run.all(each, None if ends is None else ends[each])


class _UnlessUnreadable(AbstractContextManager[None]):
    """The caller's plain request follows, and raises the error if that concerns it too."""

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> bool:
        return isinstance(error, OttlaError) and not error.retriable


def _range(first_offset: int, end_offset: int) -> _Range:
    return pb.ListJobsResponse.Range(first_offset=first_offset, end_offset=end_offset)


def _samples(ranges: Sequence[_Range]) -> list[_Range]:
    first, last = ranges[0], ranges[-1]
    head_end = min(first.end_offset, first.first_offset + _SAMPLED_OFFSETS)
    tail_start = max(last.first_offset, last.end_offset - _SAMPLED_OFFSETS, head_end)
    found = _range(first.first_offset, head_end), _range(tail_start, last.end_offset)
    return [each for each in found if each.first_offset < each.end_offset]


def _backwards(ranges: Sequence[_Range]) -> Iterator[list[_Range]]:
    """Yield groups of pieces. An interruption leaves the jobs of one group without results."""
    group: list[_Range] = []
    count = 0
    for each in reversed(ranges):
        for end in range(each.end_offset, each.first_offset, -JOBS_PER_REQUEST_MAX):
            group.append(_range(max(each.first_offset, end - JOBS_PER_REQUEST_MAX), end))
            count += end - group[-1].first_offset
            if count >= JOBS_PER_REQUEST_MAX:
                yield group
                group, count = [], 0
    yield group


def _place_of(partition: TopicPartition, record: Record) -> Origin:
    return Origin(
        topic=partition.topic,
        partition=partition.partition,
        offset=record.offset,
        timestamp_ms=record.timestamp_ms,
        key=record.key,
    )
