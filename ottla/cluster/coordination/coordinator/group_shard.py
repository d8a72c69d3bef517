"""A shard of the group coordinator: serves requests to groups, and waits for members to change."""

import asyncio
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final, cast

from ottla.cluster.api.transactions import TransactionMarker
from ottla.cluster.coordination.coordinator.machine import GroupMachine
from ottla.cluster.coordination.coordinator.open_transactions import OpenTransactions
from ottla.cluster.coordination.coordinator.pending import request_bytes
from ottla.cluster.coordination.coordinator.shard import HostedShard
from ottla.coordinator.effects import Effects, Token
from ottla.coordinator.requests import (
    CommitOffsets,
    ConnectionClosed,
    ConnectionOpened,
    ConsumerHeartbeat,
    ConsumerJoin,
    DescribeClassicGroup,
    DescribeConsumerGroup,
    FetchOffsets,
    GroupListing,
    GroupRequest,
    GroupSummary,
    Heartbeat,
    LeaveGroup,
    ListGroups,
)
from ottla.coordinator.share.requests import (
    DescribeShareGroup,
    DescribeShareOffsets,
    ShareHeartbeat,
    WriteShareState,
)
from ottla.model.ids import TopicPartition
from ottla.model.missed_records import Loss

_OF_CONNECTIONS: Final = (ConnectionOpened, ConnectionClosed)
"""The events of connections. They only set and cancel deadlines, and are served whenever the state
machine is there."""

_NEEDS_NO_RECORDS: Final = (
    *_OF_CONNECTIONS,
    FetchOffsets,
    DescribeClassicGroup,
    DescribeConsumerGroup,
    Heartbeat,
    DescribeShareGroup,
    DescribeShareOffsets,
)
"""Answered whether or not the log takes records."""

_NEEDS_NO_LEASE: Final = (CommitOffsets, WriteShareState, LeaveGroup, *_OF_CONNECTIONS)
_HEARTBEATS: Final = (ConsumerHeartbeat, ShareHeartbeat)

_NO_GROUP: Final = ""
"""No member can join the group with this id."""


def needs_lease(request: GroupRequest[Any]) -> bool:
    """Return false for commits and leaves: they succeed only once their records are committed."""
    if isinstance(request, _HEARTBEATS):
        return request.member_epoch >= ConsumerJoin.JOIN
    return not isinstance(request, _NEEDS_NO_LEASE)


class HostedGroups(HostedShard[GroupMachine]):
    """The groups of one partition of ``__consumer_offsets``, while this broker leads it."""

    @property
    def committed_count(self) -> int:
        """How many offsets are committed; 0 until the log has been read."""
        return 0 if self._machine is None else self._machine.committed_count

    @property
    def may_have_job_errors(self) -> bool:
        """False only if the log has been read, and has never had the state of a share group."""
        return self._machine is None or self._machine.has_had_share_state

    def summaries(self) -> list[GroupSummary]:
        """Return what metrics show of each group."""
        return [] if self._machine is None else self._machine.summaries()

    def committed_offsets(self, group_id: str) -> Iterator[tuple[TopicPartition, int]]:
        """Yield all that a group has committed; ask nothing in between."""
        return iter(()) if self._machine is None else self._machine.committed_offsets(group_id)

    def committed_offset(self, group_id: str, topic_partition: TopicPartition) -> int | None:
        """Return what a group has committed for the present topic of that name."""
        machine = self._machine
        return None if machine is None else machine.committed_offset(group_id, topic_partition)

    def losses(self, group_id: str) -> dict[TopicPartition, Loss]:
        """Return what is remembered of the records that a group has missed."""
        return {} if self._machine is None else self._machine.losses(group_id, self._now_ms())

    async def submit[T](self, request: GroupRequest[T]) -> T:
        """Have the machine answer; see :class:`ottla.cluster.api.services.GroupsService`."""
        machine = self._usable(
            needs_records=not isinstance(request, _NEEDS_NO_RECORDS),
            needs_lease=needs_lease(request),
        )
        answer = await self._answer_to(
            machine,
            partial(self._submit, machine, request),
            size_bytes=request_bytes(request),
            # Acknowledgements are frequent, and change nothing that waiting members would get.
            about=_NO_GROUP if isinstance(request, WriteShareState) else request.group_id,
        )
        # The machine answers with what the request's type says.
        return cast("T", answer)

    def _submit(self, machine: GroupMachine, request: GroupRequest[Any], token: Token) -> Effects:
        if isinstance(request, _HEARTBEATS):
            self._waiting.end_updates(request.group_id, request.member_id)
        return machine.request(token, request, self._now_ms())

    def _replay_open(self, machine: GroupMachine, transactions: OpenTransactions) -> None:
        for producer, latest in transactions.values():
            for key, value in latest.items():
                if key is not None:
                    machine.replay_pending(producer, key, value)

    def end_transaction(self, marker: TransactionMarker) -> None:
        """Append a marker, and let the offsets of its transaction count or forget them.

        Raises:
            NotCoordinatorError, CoordinatorLoadInProgressError, CoordinatorNotAvailableError: not
                here, or not yet.
        """
        # The log says itself whether it was in time.
        machine = self._usable(needs_records=True, needs_lease=False)
        self.log.append_marker(marker)
        self._perform(
            machine.end_transaction(
                marker.producer.producer_id, commit=marker.commit, now_ms=self._now_ms()
            )
        )

    async def wait_for_updates(self, group_id: str, member_id: str, *, timeout_ms: int) -> bool:
        """Wait until a member's next heartbeat would return something new; return whether it would.

        See :class:`ottla.cluster.api.services.GroupsService`.
        """
        machine = self._usable(needs_records=False)
        if machine.has_updates(group_id, member_id):
            return True
        with (
            self._context.waiting.admitted(0),
            self._waiting.updates_of(group_id, member_id) as changed,
        ):
            try:
                async with asyncio.timeout(timeout_ms / 1000):
                    return await changed
            except TimeoutError:
                return False

    def list_groups(self, which: ListGroups) -> Sequence[GroupListing]:
        """List the groups; raises as :meth:`submit`."""
        return self._usable(needs_records=False).list_groups(which)

    def _changed(self, machine: GroupMachine, about: str | None) -> None:
        if self._waiting.awaits_updates:
            self._waiting.notify(machine.has_updates, group_id=about)
