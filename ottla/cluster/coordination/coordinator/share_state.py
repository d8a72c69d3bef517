"""Takes a leader's reads and writes of share state to the group's coordinator, here or elsewhere.

Both are idempotent, so any transient failure is retried, each time at the current coordinator. That
hides a coordinator's failover from the members, which keep their locks.
"""

import asyncio
import itertools
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Protocol

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.services import GroupsService
from ottla.common.runtime.backoff import Backoff
from ottla.coordinator.requests import GroupRequest
from ottla.coordinator.share.requests import ReadShareState, WriteShareState
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import BrokerId
from ottla.model.share_state import ShareState, ShareStateRead, ShareStateWrite

SHARE_STATE_RETRY_MS: Final = 12_000
"""How long a call is retried: longer than a coordinator's failover, shorter than a client's request
timeout together with the last attempt."""

SHARE_STATE_ATTEMPT_TIMEOUT_MS: Final = 7_000
"""The default of ``offsets.commit.timeout.ms``, plus the way there and back."""

SHARE_STATE_BACKOFF_MIN_MS: Final = 10
SHARE_STATE_BACKOFF_MAX_MS: Final = 200


class RemoteCoordinators(Protocol):
    """See :class:`~ottla.cluster.rpc.share_state.RemoteShareState`."""

    async def read(
        self, coordinator: BrokerId, request: ReadShareState, timeout_ms: int
    ) -> list[Result[ShareState]]:
        """Read state at ``coordinator``."""

    async def write(
        self, coordinator: BrokerId, request: WriteShareState, timeout_ms: int
    ) -> list[Result[None]]:
        """Write state at ``coordinator``."""


class BrokerShareStateStore:
    """See :class:`~ottla.cluster.api.share_state.ShareStateStore`."""

    def __init__(
        self,
        groups: GroupsService,
        remote: RemoteCoordinators,
        *,
        broker_id: BrokerId,
        incarnation_id: bytes,
    ) -> None:
        """``groups`` is this broker's service, without access control."""
        self._groups = groups
        self._remote = remote
        self._broker_id = broker_id
        self._incarnation_id = incarnation_id
        self._read_numbers = itertools.count(1)

    async def read(
        self, group_id: str, partitions: Sequence[ShareStateRead]
    ) -> list[Result[ShareState]]:
        request = ReadShareState(
            group_id=group_id,
            partitions=partitions,
            reader_id=self._incarnation_id,
            read_number=next(self._read_numbers),
        )
        try:
            return await self._submit(request, lambda at, ms: self._remote.read(at, request, ms))
        except OttlaError as error:
            return [error] * len(partitions)

    async def write(
        self, group_id: str, partitions: Sequence[ShareStateWrite]
    ) -> list[Result[None]]:
        request = WriteShareState(group_id=group_id, partitions=partitions)
        try:
            return await self._submit(request, lambda at, ms: self._remote.write(at, request, ms))
        except OttlaError as error:
            return [error] * len(partitions)

    async def _submit[T](
        self, request: GroupRequest[T], call: Callable[[BrokerId, int], Awaitable[T]]
    ) -> T:
        deadline = Deadline(SHARE_STATE_RETRY_MS)
        backoff = Backoff(SHARE_STATE_BACKOFF_MIN_MS, SHARE_STATE_BACKOFF_MAX_MS)
        while True:
            try:
                coordinator = await self._groups.coordinator_of(request.group_id)
                if coordinator == self._broker_id:
                    return await self._groups.submit(request)
                return await call(coordinator, SHARE_STATE_ATTEMPT_TIMEOUT_MS)
            except OttlaError as error:
                delay_ms = backoff.next_delay_ms()
                if not error.retriable or deadline.left_ms <= delay_ms:
                    raise
            await asyncio.sleep(delay_ms / 1000)
