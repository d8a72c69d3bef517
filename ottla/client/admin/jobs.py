"""Lists and controls the single jobs of a queue."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from ottla.client.admin import job_lists, job_requests
from ottla.client.admin.cancelling import cancellation, change_partition
from ottla.client.admin.job_lists import (
    JobDescription,
    JobPage,
    JobSearch,
    JobState,
    position_of,
    schedule_id_of,
)
from ottla.client.admin.purging import purge
from ottla.client.admin.queue_state import members_and_partitions
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicPartition
from ottla.model.jobs import JOBS_PER_REQUEST_MAX
from ottla.v1 import share_groups_pb2 as pb


@dataclass(frozen=True, slots=True, kw_only=True)
class JobCounts:
    """The attempts that ended in one minute."""

    start_ms: int
    finished: int
    failed: int
    """Attempts that were released or rejected, or whose lock or worker was lost."""


class JobAdmin(ShareGroupAdmin):
    """The methods of :class:`ottla.client.Admin` for jobs.

    A change is replicated when its method returns. If a response is lost and the request repeated,
    the returned number leaves out the jobs that the first request changed.
    """

    async def list_jobs(
        self,
        name: str,
        state: JobState,
        *,
        cursor: str | None = None,
        limit: int = 100,
        search: str = "",
    ) -> JobPage:
        """Return a page of a queue's waiting, running, retrying, scheduled or dead jobs.

        Scheduled jobs are sorted by due time, and others by position. ``cursor`` is the
        :attr:`~JobPage.next_cursor` of the previous page. ``search`` selects jobs whose id, task,
        arguments, value, worker or error contains it, in any case; a page examines at most 2,000
        jobs. The whole id of a scheduled job, or of its task, lists that job first. Keys and
        values that have a schema are not searched.
        """
        return await job_lists.list_jobs(
            self, name, state, cursor=cursor or "", limit=limit, search=JobSearch(search)
        )

    async def describe_job(self, name: str, job_id: str) -> JobDescription | None:
        """Return the job with an id from a list; ``None`` if it is no longer in any list."""
        return await job_lists.describe_job(self, name, job_id)

    async def cancel_jobs(self, name: str, ids: Iterable[str]) -> int:
        """Cancel waiting, retrying and scheduled jobs, and return how many were cancelled.

        Jobs that are running or finished, and scheduled ones that are already due, are unchanged.
        """
        return await self._change_jobs(name, ids, pb.JOB_ACTION_CANCEL)

    async def run_jobs_now(self, name: str, ids: Iterable[str]) -> int:
        """End the wait of retrying and scheduled jobs, and return how many were waiting."""
        return await self._change_jobs(name, ids, pb.JOB_ACTION_RUN_NOW)

    async def purge_queue(self, name: str) -> int:
        """Cancel all waiting, retrying and scheduled jobs, and return their number.

        Workers may stay connected, and keep the jobs that they hold. Dead letters are kept, and
        so are jobs that an open transaction blocks.
        """
        return await purge(self, name)

    async def count_scheduled(self, topic: str) -> int:
        """Return the number of scheduled records that wait for delivery to a topic."""
        return await job_requests.count_scheduled(self._usable(), topic)

    async def job_history(self, name: str) -> list[JobCounts]:
        """Return the minutes of the last 24 hours in which attempts ended, oldest first.

        Each broker keeps its share of the counts in memory, until it is restarted.
        """
        _, partitions = await members_and_partitions(self, name)
        responses: list[pb.DescribeJobHistoryResponse] = []
        for topic in {each.topic for each in partitions}:
            request = pb.DescribeJobHistoryRequest(group_id=name, topic=topic)
            responses += await self._usable().call_every(
                lambda to: to.share_groups.DescribeJobHistory, request
            )
        totals: dict[int, tuple[int, int]] = {}
        for response in responses:
            for minute in response.minutes:
                finished, failed = totals.get(minute.start_ms, (0, 0))
                totals[minute.start_ms] = finished + minute.finished, failed + minute.failed
        return [
            JobCounts(start_ms=start_ms, finished=finished, failed=failed)
            for start_ms, (finished, failed) in sorted(totals.items())
        ]

    async def _change_jobs(self, name: str, ids: Iterable[str], action: pb.JobAction) -> int:
        selected = [ids] if isinstance(ids, str) else list(ids)
        _, partitions = await members_and_partitions(self, name)
        scheduled: list[bytes] = []
        offsets: dict[TopicPartition, list[int]] = defaultdict(list)
        for job_id in selected:
            if (schedule_id := schedule_id_of(job_id)) is not None:
                if any(each.topic == name for each in partitions):
                    scheduled.append(schedule_id)
                continue
            partition, offset = position_of(job_id)
            if partition not in partitions:
                raise InvalidRequestError(
                    f"queue {name} does not read {partition}; specify an id from its lists of jobs"
                )
            offsets[partition].append(offset)
        count, cancels = 0, action == pb.JOB_ACTION_CANCEL
        async with cancellation(self, name, f"the task was cancelled in queue {name}") as run:
            for some in _in_requests(scheduled):
                if not (cancels and await run.scheduled(some)):
                    request = pb.ChangeScheduledRequest(
                        topic=name, action=action, schedule_ids=some
                    )
                    count += await job_requests.change_scheduled(self._usable(), request)
            for partition, its in offsets.items():
                for piece in _in_requests(its):
                    if others := await run.some(partition, piece) if cancels else piece:
                        count += await change_partition(self, name, partition, action, others)
        return count + run.count


def _in_requests[T](items: Sequence[T]) -> Iterator[Sequence[T]]:
    for start in range(0, len(items), JOBS_PER_REQUEST_MAX):
        yield items[start : start + JOBS_PER_REQUEST_MAX]
