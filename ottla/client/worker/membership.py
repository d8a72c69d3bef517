"""Keeps a share consumer in its group.

Members of a share group own nothing, so losing the membership loses no lock: the consumer joins
again and keeps its id, after a check that its queue still exists. The membership makes the consumer
visible to operators, and prevents a reset of the group's offsets while it runs.
"""

import asyncio
import os
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final
from uuid import uuid4

from ottla.client.backoff import Backoff
from ottla.client.consumer.group_member import JOIN_EPOCH, LEAVE_EPOCH
from ottla.client.coordinators import GroupCoordinator
from ottla.client.worker.problems import Problems
from ottla.model.errors import OttlaError
from ottla.v1.share_groups_pb2 import ShareHeartbeatRequest

HEARTBEAT_TIMEOUT_MS: Final = 5_000
"""After this, another broker may be the coordinator."""

LEAVE_TIMEOUT_MS: Final = 2_000
"""Leaving is a courtesy: the coordinator removes a silent member after its session timeout."""

_HEARTBEAT_FAILED: Final = "a heartbeat failed and will be retried"


class Membership:
    """See above. Run :meth:`run` as a task after :meth:`join`."""

    def __init__(
        self,
        coordinator: GroupCoordinator,
        topic: str,
        problems: Problems,
        check_queue: Callable[[], Awaitable[None]],
    ) -> None:
        self._check_queue = check_queue
        self.member_id = f"{uuid4()}@{socket.gethostname()[:64]}:{os.getpid()}"
        """Lists of running jobs show the host and the process."""
        self._coordinator = coordinator
        self._topic = topic
        self._problems = problems
        self._epoch = JOIN_EPOCH
        self._interval_ms = 0
        self._may_be_member = False

    async def join(self) -> None:
        """Join, retrying transient errors for ``request_timeout_ms``."""
        self._may_be_member = True  # also if the call is cancelled before its response
        response = await self._coordinator.call(
            lambda connection: connection.share_groups.Heartbeat, self._request(JOIN_EPOCH)
        )
        self._epoch, self._interval_ms = response.member_epoch, response.heartbeat_interval_ms

    async def run(self) -> None:
        """Send heartbeats until cancelled."""
        settings = self._coordinator.settings
        backoff = Backoff(settings.retry_backoff_ms, settings.retry_backoff_max_ms)
        delay_ms: float = self._interval_ms
        while True:
            await asyncio.sleep(delay_ms / 1000)
            try:
                if self._epoch == JOIN_EPOCH:
                    await self._check_queue()
                response = await self._coordinator.call_once(
                    lambda connection: connection.share_groups.Heartbeat,
                    self._request(self._epoch),
                    timeout_ms=HEARTBEAT_TIMEOUT_MS,
                )
            except OttlaError as error:
                if not error.retriable:
                    self._epoch = JOIN_EPOCH
                self._problems.note(_HEARTBEAT_FAILED, error)
                delay_ms = backoff.next_delay_ms()
            else:
                self._problems.solved(_HEARTBEAT_FAILED)
                backoff.succeeded()
                self._epoch, delay_ms = response.member_epoch, response.heartbeat_interval_ms

    async def leave(self) -> None:
        """Leave the group, if the coordinator can be reached."""
        if self._may_be_member:
            with suppress(OttlaError, TimeoutError):
                async with asyncio.timeout(LEAVE_TIMEOUT_MS / 1000):
                    await self._coordinator.call(
                        lambda connection: connection.share_groups.Heartbeat,
                        self._request(LEAVE_EPOCH),
                    )

    def _request(self, epoch: int) -> ShareHeartbeatRequest:
        return ShareHeartbeatRequest(
            group_id=self._coordinator.group_id,
            member_id=self.member_id,
            member_epoch=epoch,
            topics=[self._topic] if epoch == JOIN_EPOCH else [],
            client_id=self._coordinator.settings.client_id,
        )
