"""Sends leaders' ISR changes to the controller, and returns its rejections.

Proposals accumulate while a request is in flight, and the next request has all of them
(AlterPartition, KIP-497). A proposal has one of these outcomes:

=========================  =========================================================================
committed                  nothing to do: the leader sees it in the metadata log
the partition has changed  nothing to do: the proposal had an older partition epoch or leader epoch,
                           and the leader will see the change in the metadata log
rejected                   the leader gets the rejection, backs off, and decides again
unknown                    the same proposal is retried
=========================  =========================================================================

When a rejection is final
-------------------------
The leader counts proposed members as in sync until it gets a result, so reporting a rejection while
a duplicate of the proposal may still be applied would lose records. A proposal is applied only at
the partition epoch that it names, so the first applied duplicate voids all others. But a *rejected*
one, for example because a member was fenced just then, changes no epoch: an earlier duplicate that
timed out could still arrive after the member is back.

So a rejection is final only if no duplicate is *in doubt*. If one is, the proposal is retried a few
times, because a fenced member usually returns soon. Then it is *withdrawn*: the leader's committed
set, without the members that were to leave, is proposed at the same epoch. The controller gives the
partition a new epoch even if the set is unchanged, which voids all duplicates, and the leader gets
that epoch from the metadata log as usual.
"""

import asyncio
from collections.abc import Callable, Mapping
from itertools import islice
from typing import Final

from msgspec import Struct

from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.controller.requests import (
    AlterPartition,
    AlterPartitions,
    ProposedMember,
)
from ottla.model.errors import (
    FencedLeaderEpochError,
    InvalidUpdateVersionError,
    NotControllerError,
    OttlaError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
    UnknownTopicIdError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import BrokerEpoch, BrokerId
from ottla.model.limits import ISR_RETRY_BACKOFF_MS
from ottla.replication.leader import IsrRejected, ProposeIsr

ISR_CHANGES_PER_REQUEST_MAX: Final = 1_000
"""ISR changes proposed to the controller at once. Each takes about 60 bytes and 20 microseconds."""


REQUEST_TIMEOUT_MS: Final = 2_000
"""The timeout of one request. A majority of voters elects a new controller well within it."""

RETRY_BACKOFF_MS: Final = 50
"""The delay after a request with an unknown outcome. New proposals join the next request."""

REJECTIONS_BEFORE_WITHDRAWAL: Final = 5
"""Rejections, ``ISR_RETRY_BACKOFF_MS`` apart, before a proposal with a duplicate in doubt is
withdrawn.
"""

_RETRIED: Final = (NotControllerError, ThrottlingQuotaExceededError)
"""Errors after which the controller has not considered the proposal."""

_METADATA_IS_COMING: Final = (
    InvalidUpdateVersionError,
    FencedLeaderEpochError,
    UnknownTopicIdError,
    UnknownTopicOrPartitionError,
)
"""Errors which show that the leader's metadata of the partition is stale."""


class _Proposal(Struct):
    """A proposal without an outcome."""

    effect: ProposeIsr
    not_before_s: float = 0.0
    """The earliest retry, by the event loop's clock."""
    in_doubt: bool = False
    """Whether the outcome of an earlier attempt is unknown."""
    rejections: int = 0


class IsrChanges:
    """The proposals of this broker's leaders that have no outcome yet. Used on one event loop."""

    def __init__(
        self,
        controller: ControllerClient,
        *,
        broker_id: BrokerId,
        broker_epoch: Callable[[], BrokerEpoch],
        retry_backoff_ms: int = RETRY_BACKOFF_MS,
        rejected_backoff_ms: int = ISR_RETRY_BACKOFF_MS,
    ) -> None:
        """Send proposals to ``controller``, with this broker's current ``broker_epoch``."""
        self._controller = controller
        self._broker_id = broker_id
        self._broker_epoch = broker_epoch
        self._retry_backoff_ms = retry_backoff_ms
        self._rejected_backoff_ms = rejected_backoff_ms
        self._loop = asyncio.get_running_loop()
        self._proposals: dict[Partition, _Proposal] = {}
        self._woken = asyncio.Event()

    def __repr__(self) -> str:
        return f"<IsrChanges {len(self._proposals)} without an outcome>"

    def propose(self, partition: Partition, effect: ProposeIsr) -> None:
        """Propose another in-sync set, and retry until there is an outcome; does not wait."""
        # A leader has one proposal at a time: the former has been settled, or was of a former
        # epoch.
        self._proposals[partition] = _Proposal(effect)
        self._woken.set()

    async def run(self) -> None:
        """Send proposals, one request at a time, until cancelled."""
        while True:
            self._woken.clear()
            requested = self._due()
            if requested:
                await self._propose(requested)
            else:
                await self._wait()

    # --- Requests ---

    def _due(self) -> dict[Partition, _Proposal]:
        """Forget settled proposals, and return those to send now."""
        now_s = self._loop.time()
        for partition, proposal in list(self._proposals.items()):
            if not _is_open(partition, proposal.effect):
                del self._proposals[partition]
        due = (item for item in self._proposals.items() if item[1].not_before_s <= now_s)
        return dict(islice(due, ISR_CHANGES_PER_REQUEST_MAX))

    async def _wait(self) -> None:
        first_s = min((p.not_before_s for p in self._proposals.values()), default=None)
        try:
            async with asyncio.timeout_at(first_s):
                await self._woken.wait()
        except TimeoutError:
            pass

    async def _propose(self, requested: Mapping[Partition, _Proposal]) -> None:
        request = AlterPartitions(
            broker_id=self._broker_id,
            broker_epoch=self._broker_epoch(),
            partitions=tuple(_as_request(*item) for item in requested.items()),
        )
        try:
            results = await self._controller.submit(request, timeout_ms=REQUEST_TIMEOUT_MS)
        except OttlaError as error:
            for partition, proposal in requested.items():
                self._handle_response(partition, proposal, error)
            return
        for (partition, proposal), result in zip(requested.items(), results, strict=True):
            self._handle_response(partition, proposal, result.error)

    # --- Responses ---

    def _handle_response(
        self, partition: Partition, proposal: _Proposal, error: OttlaError | None
    ) -> None:
        if self._proposals.get(partition) is not proposal:
            return  # The leader proposes something else by now.
        if not _is_open(partition, proposal.effect):
            del self._proposals[partition]
        elif isinstance(error, RequestTimedOutError):
            proposal.in_doubt = True
            self._again(proposal, self._retry_backoff_ms)
        elif isinstance(error, _RETRIED):
            self._again(proposal, self._retry_backoff_ms)
        elif error is None or isinstance(error, _METADATA_IS_COMING):
            # The metadata has not arrived yet. If it never does, the next response says why.
            self._again(proposal, self._rejected_backoff_ms)
        elif proposal.in_doubt:
            proposal.rejections += 1
            self._again(proposal, self._rejected_backoff_ms)
        else:
            del self._proposals[partition]
            partition.step_leader(IsrRejected(proposal.effect.number))

    def _again(self, proposal: _Proposal, delay_ms: int) -> None:
        proposal.not_before_s = self._loop.time() + delay_ms / 1000


def _is_open(partition: Partition, effect: ProposeIsr) -> bool:
    """Whether the leader still waits for this proposal."""
    if not partition.is_leader:
        return False
    leader = partition.leader
    return (
        leader.leader_epoch == effect.leader_epoch
        and leader.partition_epoch == effect.partition_epoch
    )


def _as_request(partition: Partition, proposal: _Proposal) -> AlterPartition:
    """Return the request that makes or withdraws a proposal."""
    effect = proposal.effect
    members = effect.members
    if proposal.in_doubt and proposal.rejections >= REJECTIONS_BEFORE_WITHDRAWAL:
        committed = partition.leader.isr
        members = tuple(member for member in members if member.broker_id in committed)
    return AlterPartition(
        topic_id=partition.topic_id,
        partition=partition.topic_partition.partition,
        leader_epoch=effect.leader_epoch,
        partition_epoch=effect.partition_epoch,
        isr=tuple(ProposedMember(*member) for member in members),
        indexing_replicas=tuple(sorted(effect.indexing)),
    )
