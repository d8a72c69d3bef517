"""Lets ``revoke`` reach the tasks that wait for their ETA in the brokers.

Workers remember a revocation only for hours, and only while one of them runs. So a task is
scheduled under its id, and a worker that sees the revocation has it delivered at once. Celery then
discards it in the usual way, with its event and its result.

A scheduled record replaces a pending one with the same id. A task therefore keeps its id only if
that is known to be free.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from msgspec.structs import replace

from ottla.celery._internal.options import warn_once
from ottla.celery._internal.requests import Outgoing, ToQueue
from ottla.client.admin import job_requests
from ottla.client.admin.session import SessionOwner, session_of
from ottla.model.errors import OttlaError
from ottla.model.jobs import JOBS_PER_REQUEST_MAX
from ottla.v1 import share_groups_pb2 as pb

_LOOKUP_TIMEOUT_S: Final = 2
"""After this, the task is scheduled without an id."""

_PENDING_MAX: Final = 1_000
"""Revoke commands that wait for the brokers."""


class Revocations:
    """See above. It belongs to the running event loop."""

    def __init__(self, admin: SessionOwner) -> None:
        self.topics: set[str] = set()
        """Those that this process consumes."""
        self.tasks: set[asyncio.Task[None]] = set()
        self._admin = admin
        self._sending: set[tuple[str, str]] = set()

    @asynccontextmanager
    async def without_used_ids(
        self, records: list[tuple[str, Outgoing]]
    ) -> AsyncIterator[list[tuple[str, Outgoing]]]:
        """Yield topics and messages whose task ids are reserved while they are sent."""
        reserved: set[tuple[str, str]] = set()

        async def check(topic: str, message: Outgoing) -> tuple[str, Outgoing]:
            if not isinstance(message, ToQueue) or message.task_id is None:
                return topic, message
            if (key := (topic, message.task_id)) not in self._sending:
                self._sending.add(key)
                reserved.add(key)
                if await self._is_free(*key):
                    return topic, message
            return topic, replace(message, task_id=None)

        try:
            yield await asyncio.gather(*(check(*each) for each in records))
        finally:
            self._sending -= reserved

    def deliver_now(self, task_ids: list[str]) -> None:
        """End the wait of those tasks that are scheduled, in the background."""
        if task_ids and self.topics and len(self.tasks) < _PENDING_MAX:
            task = asyncio.create_task(self._deliver([each.encode() for each in task_ids]))
            self.tasks.add(task)
            task.add_done_callback(self.tasks.discard)

    async def _is_free(self, topic: str, task_id: str) -> bool:
        request = pb.ListScheduledRequest(topic=topic, limit=1, schedule_ids=[task_id.encode()])
        try:
            async with asyncio.timeout(_LOOKUP_TIMEOUT_S):
                found = await job_requests.ask_scheduler(
                    session_of(self._admin), lambda to: to.share_groups.ListScheduled, request
                )
        except OttlaError, TimeoutError:  # such as a sender that may not read the topic
            return False
        return not found.records

    async def _deliver(self, ids: list[bytes]) -> None:
        for topic in sorted(self.topics):
            try:
                for start in range(0, len(ids), JOBS_PER_REQUEST_MAX):
                    request = pb.ChangeScheduledRequest(
                        topic=topic,
                        action=pb.JOB_ACTION_RUN_NOW,
                        schedule_ids=ids[start : start + JOBS_PER_REQUEST_MAX],
                    )
                    await job_requests.change_scheduled(session_of(self._admin), request)
            except OttlaError as error:
                warn_once(
                    f"revoked tasks of queue {topic} stay scheduled, and run if the workers have "
                    f"forgotten the revocation by then ({error}); cancel them in the console"
                )
