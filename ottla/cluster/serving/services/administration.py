"""Administration of the cluster: reassignments, elections, and adding or removing brokers.

Every change is one request to the controller; :mod:`ottla.controller.requests` documents the
requests and their results. This service only adds a deadline and returns the result.

The description of the metadata quorum is this broker's own view: its links and its term. Two
brokers may disagree, and that is often what an operator wants to know.
"""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Final, Protocol

from ottla.cluster.api.admin import DescribedQuorum
from ottla.cluster.api.admin_requests import operation_of
from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.request_errors import check_partition_count
from ottla.cluster.quorum.controller.broker_sessions import SessionAnswer
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.quorum.controller.replica_moves import MeasureDisks
from ottla.cluster.quorum.raft.links import QuorumLinks
from ottla.cluster.serving.services.audit import record_change
from ottla.controller.raft.consensus import Role, RoleChanged
from ottla.controller.rebalancing import plan_rebalancing
from ottla.controller.requests import (
    AddVoter,
    AlterClientQuotas,
    ElectLeaders,
    PartitionResult,
    QuotaChanges,
    Reassign,
    Reassignment,
    RemoveVoter,
    SetDemotion,
    TypedRequest,
)
from ottla.model.administration import PlannedMove, QuorumNode
from ottla.model.errors import (
    BrokerIdNotRegisteredError,
    RequestTimedOutError,
    Result,
    ThrottlingQuotaExceededError,
)
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS
from ottla.model.replacing import replace

VOTER_CHANGE_TIMEOUT_MS: Final = 15_000
"""Enough for an election, and for a new voter to receive a large snapshot."""

VOTER_CHANGE_RETRY_MS: Final = 200


class QuorumView(Protocol):
    """The metadata quorum, as this service describes it."""

    def describe(self) -> DescribedQuorum:
        """Describe it as it is now."""


class QuorumState:
    """The quorum as this node sees it: from its role, its links and the metadata."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        links: QuorumLinks,
        metadata: MetadataCache,
    ) -> None:
        self._broker_id = broker_id
        self._links = links
        self._metadata = metadata
        self._role = RoleChanged(Role.FOLLOWER, 0, None)
        self._answer: SessionAnswer | None = None

    def role_changed(self, change: RoleChanged) -> None:
        """Take the node's role in the quorum; see ``RaftObserver``."""
        self._role = change

    def answered(self, answer: SessionAnswer) -> None:
        """Take an answer of the controller to this broker's heartbeat."""
        self._answer = answer

    def describe(self) -> DescribedQuorum:
        """Describe the metadata quorum as it is now."""
        present, refused = self._links.present, self._links.refused
        leader = self._broker_id if self._role.role is Role.LEADER else self._role.leader
        return DescribedQuorum(
            leader_id=NO_BROKER if leader is None else BrokerId(leader),
            term=self._role.term,
            applied_index=self._metadata.image.metadata_offset,
            nodes=tuple(
                QuorumNode(
                    broker_id=voter,
                    is_voter=True,
                    is_connected=voter == self._broker_id or voter in present,
                    offered_directory_id=(
                        refused[voter].directory_id if voter in refused else None
                    ),
                )
                for voter in sorted(self._links.committed_voters)
            ),
            positions=() if self._answer is None else self._answer.all_positions(),
        )


class BrokerAdministrationService:
    """Changes who serves what. The controller decides which changes are allowed."""

    def __init__(
        self,
        controller: ControllerClient,
        quorum: QuorumView,
        *,
        metadata: MetadataCache,
        measure: MeasureDisks,
        workers: Executor,
    ) -> None:
        """Ask ``controller``; what takes long is done on the threads of ``workers``."""
        self._controller = controller
        self._quorum = quorum
        self._metadata = metadata
        self._measure = measure
        self._workers = workers

    async def submit[Answer](self, request: TypedRequest[Answer]) -> Answer:
        operation_of(request)  # rejects the requests that only brokers may send
        answer = await self._controller.submit(request, timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS)
        if isinstance(request, SetDemotion):
            verb = "demoted" if request.demotion else "reinstated"
            record_change(f"{verb} broker {request.broker_id}")
        return answer

    def describe_quorum(self) -> DescribedQuorum:
        return self._quorum.describe()

    async def reassign(
        self, partitions: Sequence[Reassignment], *, keeps_replication_factor: bool = False
    ) -> list[tuple[TopicPartition, Result[None]]]:
        check_partition_count(len(partitions))
        return _results(
            await self._controller.submit(
                Reassign(
                    partitions=tuple(partitions),
                    keeps_replication_factor=keeps_replication_factor,
                ),
                timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS,
            )
        )

    async def plan_rebalancing(self, draining: Collection[BrokerId]) -> list[PlannedMove]:
        image = _with_draining(self._metadata.image, draining)
        plan = partial(plan_rebalancing, image, await self._measure(image, None))
        return await asyncio.get_running_loop().run_in_executor(self._workers, plan)

    async def elect_leaders(
        self,
        partitions: Sequence[TopicPartition],
        *,
        unclean: bool,
        leader: BrokerId | None = None,
    ) -> list[tuple[TopicPartition, Result[None]]]:
        check_partition_count(len(partitions))
        return _results(
            await self._controller.submit(
                ElectLeaders(partitions=tuple(partitions) or None, unclean=unclean, leader=leader),
                timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS,
            )
        )

    async def add_voter(self, broker_id: BrokerId) -> Sequence[BrokerId]:
        return await self._change_voters(AddVoter(broker_id=broker_id))

    async def remove_voter(self, broker_id: BrokerId) -> Sequence[BrokerId]:
        return await self._change_voters(RemoveVoter(broker_id=broker_id))

    async def _change_voters(self, request: AddVoter | RemoveVoter) -> Sequence[BrokerId]:
        """Retry here while the quorum is not ready, so that the controller's queue is not held."""
        deadline = Deadline(VOTER_CHANGE_TIMEOUT_MS)
        while True:
            try:
                await self._controller.submit(request, timeout_ms=VOTER_CHANGE_TIMEOUT_MS)
            except ThrottlingQuotaExceededError as error:
                if deadline.left_ms <= VOTER_CHANGE_RETRY_MS:
                    raise RequestTimedOutError(str(error)) from error
                await asyncio.sleep(VOTER_CHANGE_RETRY_MS / 1000)
            else:
                return [BrokerId(node.broker_id) for node in self._quorum.describe().nodes]

    async def alter_client_quotas(
        self, entities: Sequence[QuotaChanges], *, validate_only: bool
    ) -> list[Result[None]]:
        results = await self._controller.submit(
            AlterClientQuotas(entities=tuple(entities), validate_only=validate_only),
            timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS,
        )
        for wanted, result in zip(entities, results, strict=True):
            if result.error is None and not validate_only:
                record_change(f"set quotas of {wanted.entity}: {_values(wanted.changes)}")
        return [result.error for result in results]


def _with_draining(image: ClusterImage, draining: Collection[BrokerId]) -> ClusterImage:
    brokers = dict(image.brokers)
    for broker_id in draining:
        if broker_id not in brokers:
            known = ", ".join(map(str, sorted(brokers)))
            raise BrokerIdNotRegisteredError(
                f"there is no broker {broker_id}; the brokers are {known}"
            )
        brokers[broker_id] = replace(brokers[broker_id], draining=True)
    return replace(image, brokers=brokers)


def _results(
    results: Sequence[PartitionResult],
) -> list[tuple[TopicPartition, Result[None]]]:
    return [(result.topic_partition, result.error) for result in results]


def _values(changes: Mapping[str, float | None]) -> str:
    return ", ".join(
        f"{key} {'removed' if value is None else f'{value:.15g}'}" for key, value in changes.items()
    )
