"""Pages of a queue's jobs in one state.

Leaders name the offsets of unfinished jobs, and the records are read like any others. A search
filters here, and examines a bounded number of jobs per page.
"""

import re
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Literal, get_args
from urllib.parse import quote, unquote_to_bytes

from ottla.client.admin.dead_letters import DeadLetter, letters_at
from ottla.client.admin.groups import GroupMemberDescription
from ottla.client.admin.job_calls import TaskCall, task_call_of
from ottla.client.admin.job_requests import ask_leader, ask_scheduler
from ottla.client.admin.letter_topic import read_records, read_state
from ottla.client.admin.offset_sets import OffsetSet
from ottla.client.admin.queue_state import letters_of, members_and_partitions
from ottla.client.admin.session import session_of
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.common.record.filters import RecordFilter
from ottla.common.record.records import Record
from ottla.common.record.text_search import finder_of
from ottla.common.runtime.scheduler import give_way, paced
from ottla.common.schemas.codec.framing import frame_of, has_frames
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicPartition
from ottla.model.jobs import JOBS_PER_REQUEST_MAX
from ottla.model.limits import MIB
from ottla.v1 import share_groups_pb2 as pb

if TYPE_CHECKING:
    from ottla.client.schemas.decoder import RecordDecoder

JobState = Literal["waiting", "running", "retrying", "scheduled", "dead"]

SCHEDULED_PREFIX: Final = "scheduled:"
"""Begins the id of a scheduled job; its percent-encoded schedule id follows."""

SEARCHED_MAX: Final = 2_000
"""The jobs that a search examines for one page."""

PAGE_BYTES_MAX: Final = 8 * MIB
"""A page ends when the jobs that it has examined have this much in their values."""

_SKIPPED_MAX: Final = 100
"""Offsets between two listed jobs that are read and dropped, to save a request."""


_RANGES_MAX: Final = 250
"""Per request; each may have the text of an error."""

_FIRST_CURSOR: Final = bytes(16).hex()
"""A position before all scheduled jobs."""

_POSITION: Final = re.compile(r"([^:]+):([0-9]{1,9}):([0-9]{1,18})")
_LETTER_ID: Final = re.compile(r"([0-9]{1,9}:)?[0-9]{1,18}")


@dataclass(frozen=True, slots=True, kw_only=True)
class JobDescription:
    """A job in a list. Its texts come from users, so a display must escape them."""

    id: str
    """``TOPIC:PARTITION:OFFSET``, ``scheduled:ID``, or for a dead job the id of its letter."""
    state: JobState
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...] = ()
    call: TaskCall | None = None
    """The name and arguments of a task of Celery or Django."""
    attempts: int = 0
    """Deliveries so far, including a running one."""
    worker: str = ""
    """The client id, host and process id of the worker that holds a running job."""
    since_ms: int | None = None
    """When a running job was delivered, a dead one failed, or any other was sent."""
    due_ms: int | None = None
    """When a retrying or scheduled job is delivered."""
    error: str = ""
    """Why the last attempt failed. After a change of leader, only a dead job has all of it."""

    @property
    def identity(self) -> object:
        """Differs after a scheduled job was replaced by another with the same id."""
        is_replaceable = self.state == "scheduled"
        return (self.due_ms, self.key, self.value, self.headers) if is_replaceable else None


@dataclass(frozen=True, slots=True, kw_only=True)
class JobPage:
    """Some jobs. A page may be short, or empty, without being the last."""

    jobs: Sequence[JobDescription]
    next_cursor: str | None
    """Selects the next page; ``None`` on the last one."""


@dataclass(frozen=True, slots=True)
class JobSearch:
    """Finds text in what a list shows of a job, as a search of records does."""

    text: str
    decoder: RecordDecoder | None = None
    """Without one, keys and values that name a schema are not searched."""

    async def matches(self, job: JobDescription) -> bool:
        """Return whether a job has the text, in any case."""
        if not self.text:
            return True
        has_text = finder_of(self.text, ignore_case=True)
        texts = [job.id, job.worker, job.error]
        if job.call is not None:
            texts += job.call.name, job.call.arguments, job.call.task_id
        if any(has_text(each.encode(errors="replace")) for each in texts):
            return True
        value, headers = (job.value, job.headers) if job.call is None else (None, ())
        record = Record(0, 0, job.key, value, headers)
        wanted = RecordFilter(text=self.text, ignore_case=True)
        if not has_frames([record]):
            return wanted.matches(record)
        if self.decoder is None:
            key = None if frame_of(record.key, headers, "key") else record.key
            value = None if frame_of(value, headers) else value
            return wanted.matches(Record(0, 0, key, value, headers))
        (decoded,) = [each async for each in self.decoder.decode_each([record])]
        return decoded.matches(record, wanted)


async def list_jobs(
    admin: ShareGroupAdmin,
    name: str,
    state: JobState,
    *,
    cursor: str,
    limit: int,
    search: JobSearch,
) -> JobPage:
    """See :meth:`ottla.client.Admin.list_jobs`."""
    if state not in get_args(JobState):
        raise InvalidRequestError(f"state is {state!r}; use {', '.join(get_args(JobState))}")
    if not 1 <= limit <= JOBS_PER_REQUEST_MAX:
        raise InvalidRequestError(f"limit is {limit}; it takes 1 to {JOBS_PER_REQUEST_MAX}")
    if state == "scheduled":
        return await _scheduled_page(admin, name, cursor, limit, search)
    found = _dead(admin, name, cursor) if state == "dead" else _live(admin, name, state, cursor)
    jobs: list[JobDescription] = []
    examined = size_bytes = 0
    async with aclosing(found):
        async for job in found:
            if len(jobs) == limit or examined == SEARCHED_MAX or size_bytes >= PAGE_BYTES_MAX:
                return JobPage(jobs=jobs, next_cursor=cursor)
            cursor, examined = job.id, examined + 1
            size_bytes += len(job.value or b"")
            if await search.matches(job):
                jobs.append(job)
            await give_way()
    return JobPage(jobs=jobs, next_cursor=None)


async def describe_job(admin: ShareGroupAdmin, name: str, job_id: str) -> JobDescription | None:
    """See :meth:`ottla.client.Admin.describe_job`."""
    if _LETTER_ID.fullmatch(job_id):
        topic = await letters_of(admin, name)
        pending = (await read_state(admin, topic)).pending & OffsetSet.parse([job_id])
        letters = [_dead_job(each) async for each in letters_at(admin, topic, pending)]
        return next(iter(letters), None)
    members, partitions = await members_and_partitions(admin, name)
    if (schedule_id := schedule_id_of(job_id)) is not None:
        request = pb.ListScheduledRequest(topic=name, limit=1, schedule_ids=[schedule_id])
        return next(iter((await scheduled_jobs(admin, request)).jobs), None)
    partition, offset = position_of(job_id)
    states: tuple[JobState, ...] = ("waiting", "running", "retrying", "waiting", "running")
    for state in states if partition in partitions else ():  # It may change its state meanwhile.
        for found in await _ranges(admin, name, partition, state, offset, limit=1):
            if found.first_offset == offset:
                records = [
                    each async for each in read_records(admin, partition, offset, offset + 1)
                ]
                workers = _workers(members)
                return _live_job(partition, records[0], state, found, workers) if records else None
    return None


def position_of(job_id: str) -> tuple[TopicPartition, int]:
    """Return the partition and the offset in the id of an unfinished job."""
    if _LETTER_ID.fullmatch(job_id):
        raise InvalidRequestError(f"{job_id} is the id of a dead job; resend or discard it")
    if (found := _POSITION.fullmatch(job_id)) is None:
        raise InvalidRequestError(
            f"{job_id[:300]!r} is not the id of a job; specify one such as mail:0:17, or "
            "scheduled:ID with the id of a scheduled record or task"
        )
    return TopicPartition(found[1], int(found[2])), int(found[3])


def schedule_id_of(job_id: str) -> bytes | None:
    """Return the schedule id in a job's id. The id of a job in a topic has one more colon."""
    if job_id.startswith(SCHEDULED_PREFIX) and job_id.count(":") == 1:
        return unquote_to_bytes(job_id.removeprefix(SCHEDULED_PREFIX).encode(errors="replace"))
    return None


async def _scheduled_page(
    admin: ShareGroupAdmin, name: str, cursor: str, limit: int, search: JobSearch
) -> JobPage:
    _, partitions = await members_and_partitions(admin, name)
    if all(each.topic != name for each in partitions):
        return JobPage(jobs=[], next_cursor=None)
    try:
        request = pb.ListScheduledRequest(topic=name, cursor=bytes.fromhex(cursor), limit=limit)
    except ValueError:
        raise InvalidRequestError(f"{cursor[:300]!r} is not a cursor of scheduled jobs") from None
    if not search.text:
        return await scheduled_jobs(admin, request)
    schedule_id = schedule_id_of(search.text) or search.text.encode(errors="replace")
    first: Sequence[JobDescription] = ()
    if not cursor:  # The job with exactly this id comes first, however late it is due.
        exact = pb.ListScheduledRequest(topic=name, limit=1, schedule_ids=[schedule_id])
        first = (await scheduled_jobs(admin, exact)).jobs
    if len(first) == limit:
        return JobPage(jobs=first, next_cursor=_FIRST_CURSOR)

    async def wanted(page: JobPage) -> dict[int, JobDescription]:
        return {
            index: job
            for index, job in enumerate(page.jobs)
            if schedule_id_of(job.id) != schedule_id and await search.matches(job)
        }

    request.limit, room = JOBS_PER_REQUEST_MAX, limit - len(first)
    page = await scheduled_jobs(admin, request)
    matching = await wanted(page)
    if len(matching) > room:  # Only the broker can make the cursor of a shorter page.
        request.limit = list(matching)[room]
        page = await scheduled_jobs(admin, request)
        matching = await wanted(page)
    return JobPage(jobs=[*first, *matching.values()], next_cursor=page.next_cursor)


async def scheduled_jobs(admin: ShareGroupAdmin, request: pb.ListScheduledRequest) -> JobPage:
    """Return the response to one request."""
    found = await ask_scheduler(
        session_of(admin), lambda to: to.share_groups.ListScheduled, request
    )
    jobs = [_scheduled_job(record) async for record in paced(found.records)]
    return JobPage(jobs=jobs, next_cursor=found.next_cursor.hex() or None)


def _scheduled_job(record: pb.ListScheduledResponse.Scheduled) -> JobDescription:
    return JobDescription(
        id=SCHEDULED_PREFIX + quote(record.schedule_id, safe=""),
        state="scheduled",
        key=record.key if record.HasField("key") else None,
        value=record.value if record.HasField("value") else None,
        headers=tuple(
            (each.key, each.value if each.HasField("value") else None) for each in record.headers
        ),
        call=task_call_of(record.value),
        due_ms=record.due_ms,
    )


async def _dead(admin: ShareGroupAdmin, name: str, cursor: str) -> AsyncGenerator[JobDescription]:
    topic = await letters_of(admin, name)
    pending = (await read_state(admin, topic)).pending
    for last in OffsetSet.parse([cursor] if cursor else []):
        pending = OffsetSet(
            span._replace(first_offset=max(span.first_offset, last.end_offset))
            if span.partition == last.partition
            else span
            for span in pending
            if (span.partition, span.end_offset) > (last.partition, last.end_offset)
        )
    async with aclosing(letters_at(admin, topic, pending)) as letters:
        async for letter in letters:
            yield _dead_job(letter)


def _dead_job(letter: DeadLetter) -> JobDescription:
    return JobDescription(
        id=letter.id,
        state="dead",
        key=letter.key,
        value=letter.value,
        headers=letter.headers,
        call=task_call_of(letter.value),
        attempts=letter.attempts or 0,
        since_ms=letter.timestamp_ms,
        error=letter.error,
    )


async def _live(
    admin: ShareGroupAdmin, name: str, state: JobState, cursor: str
) -> AsyncGenerator[JobDescription]:
    members, partitions = await members_and_partitions(admin, name)
    workers = _workers(members)
    start, last_offset = position_of(cursor) if cursor else (TopicPartition("", 0), -1)
    for partition in (each for each in partitions if each >= start):
        first = last_offset + 1 if partition == start else 0
        async for ranges in ranges_of(admin, name, partition, state, first):
            async with aclosing(records_in(admin, partition, ranges)) as records:
                async for record, its in records:
                    yield _live_job(partition, record, state, its, workers)


async def ranges_of(
    admin: ShareGroupAdmin, name: str, partition: TopicPartition, state: JobState, first: int = 0
) -> AsyncGenerator[Sequence[pb.ListJobsResponse.Range]]:
    """Yield pages with the offsets of a partition's jobs in one state."""
    while ranges := await _ranges(admin, name, partition, state, first, limit=_RANGES_MAX):
        yield ranges
        if len(ranges) < _RANGES_MAX:
            return
        first = ranges[-1].end_offset


async def _ranges(
    admin: ShareGroupAdmin,
    name: str,
    partition: TopicPartition,
    state: JobState,
    first_offset: int,
    *,
    limit: int,
) -> Sequence[pb.ListJobsResponse.Range]:
    request = pb.ListJobsRequest(
        group_id=name,
        state=state.upper(),
        first_offset=first_offset,
        limit=limit,
        **partition._asdict(),
    )
    session = session_of(admin)
    return (
        await ask_leader(session, partition, lambda to: to.share_groups.ListJobs, request)
    ).ranges


def _workers(members: Sequence[GroupMemberDescription]) -> dict[str, str]:
    """The member id of Ottla's workers ends with ``@HOST:PID``."""
    workers = {}
    for each in members:
        address, process = each.address, each.member_id.partition("@")[2]
        place = f"{process} ({address})" if process else f"{address} ({each.member_id[:8]})"
        workers[each.member_id] = f"{each.client_id} at {place}"
    return workers


def _live_job(
    partition: TopicPartition,
    record: Record,
    state: JobState,
    its: pb.ListJobsResponse.Range,
    workers: dict[str, str],
) -> JobDescription:
    return JobDescription(
        id=f"{partition.topic}:{partition.partition}:{record.offset}",
        state=state,
        key=record.key,
        value=record.value,
        headers=tuple(record.headers),
        call=task_call_of(record.value),
        attempts=its.attempts,
        worker=workers.get(its.member_id, its.member_id),
        since_ms=its.since_ms or record.timestamp_ms,
        due_ms=its.due_ms or None,
        error=its.last_error,
    )


async def records_in(
    admin: ShareGroupAdmin, partition: TopicPartition, ranges: Sequence[pb.ListJobsResponse.Range]
) -> AsyncGenerator[tuple[Record, pb.ListJobsResponse.Range]]:
    """Yield each record with its range. Ranges that are close together are read at once."""
    runs: list[list[pb.ListJobsResponse.Range]] = []
    for each in ranges:
        if not runs or each.first_offset - runs[-1][-1].end_offset > _SKIPPED_MAX:
            runs.append([])
        runs[-1].append(each)
    for run in runs:
        index, offsets = 0, (run[0].first_offset, run[-1].end_offset)
        async with aclosing(read_records(admin, partition, *offsets)) as records:
            async for record in records:
                while record.offset >= run[index].end_offset:
                    index += 1
                if record.offset >= run[index].first_offset:
                    yield record, run[index]
