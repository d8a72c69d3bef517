"""Gives a result to the tasks that were acknowledged early, and whose worker has then ended.

The brokers have finished such a job, but the relay outlives its worker. So it keeps the record from
the acknowledgement to the end of the task, and reports what is left when it exits.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from ottla.celery._internal.operations import Operations
from ottla.client.admin.job_ends import EndReporter
from ottla.client.consumer.record import ConsumerRecord
from ottla.client.result_records import Ending

_LOST: Final = Ending("lost", "the worker ended while it ran the task, which has no acks_late")


class RunningTasks:
    """See above. The two messages about a task come from any thread, and so in any order."""

    def __init__(self) -> None:
        self._running: dict[int, tuple[Operations, str, ConsumerRecord] | None] = {}

    def start(self, run_id: int, job: tuple[Operations, str, ConsumerRecord] | None) -> None:
        """Note the acknowledgement, with the job's cluster, queue and record if those are known."""
        if run_id in self._running:
            del self._running[run_id]
        else:
            self._running[run_id] = job

    def finish(self, run_id: int) -> None:
        """Note the end of the task."""
        self.start(run_id, None)

    async def report(self) -> None:
        """End the results of the unfinished tasks."""
        jobs: dict[Operations, list[tuple[str, ConsumerRecord]]] = defaultdict(list)
        for operations, queue, record in filter(None, self._running.values()):
            jobs[operations].append((queue, record))
        for operations, its in jobs.items():
            async with EndReporter(operations.admin_session()) as reporter:
                for queue, record in its:
                    await reporter.add(queue, record.value, record.headers, _LOST)
