"""Simulated members of the classic protocol, which share their groups with the others.

An *eager* member gives up all its partitions before it rejoins. A *cooperative* one keeps them,
revokes those that its next assignment lacks, and then rejoins (KIP-429). The invariants are those
of :mod:`simulation.workloads.clients.members`, and one more:

================  =================================================================================
``OwnerCommits``  a member with a live session can commit for the partitions that it was assigned
================  =================================================================================
"""

from typing import Any, Final

from ottla.cluster.api.services import Services
from ottla.cluster.serving.subscribe import classic_assignment
from ottla.common.wire.codec import write_message
from ottla.common.wire.messages.consumer_protocol_subscription import (
    ConsumerProtocolSubscription,
    TopicPartition,
)
from ottla.coordinator.classic.subscription import CONSUMER_PROTOCOL_TYPE
from ottla.coordinator.requests import (
    NO_GENERATION,
    GroupRequest,
    Heartbeat,
    Joined,
    JoinGroup,
    LeaveGroup,
    LeavingMember,
    MemberProtocol,
    Synced,
    SyncGroup,
)
from ottla.model.errors import (
    IllegalGenerationError,
    MemberIdRequiredError,
    RebalanceInProgressError,
    RetriableError,
    UnknownMemberIdError,
)
from simulation.workloads.clients.members import REBALANCE_TIMEOUT_MS, Member, Processor
from simulation.world import Violation

SESSION_MS: Final = 2_000
"""The same as that of the other members."""

_OWNED_SINCE_VERSION: Final = 1


class ClassicMember(Member):
    """A member that joins, syncs and sends heartbeats."""

    def __init__(self, *where: Any, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        """Be eager or cooperative."""
        super().__init__(*where, **arguments)
        self._id = ""
        self._is_cooperative = self.world.chance(1 / 2)
        self._must_join = True

    async def _submit(self, request: GroupRequest[Any]) -> object | None:
        """Return the answer, ``True`` for one without content, or ``None`` if there was none."""

        async def submit(services: Services) -> object:
            return await services.groups.submit(request) or True

        sent_ms = self.world.now_ms
        answer = await self._coordinator.ask(submit)
        if isinstance(answer, UnknownMemberIdError | IllegalGenerationError):
            self._lose_all()
            self._id = "" if isinstance(answer, UnknownMemberIdError) else self._id
        elif isinstance(answer, MemberIdRequiredError):
            self._id = answer.member_id
        elif isinstance(answer, RebalanceInProgressError):
            self._must_join = True
        elif answer is not None and not isinstance(answer, RetriableError):
            assert not isinstance(answer, Exception), answer
            self._heard_ms = sent_ms
        return answer

    async def _heartbeat(self) -> None:
        if not self._must_join:
            await self._submit(
                Heartbeat(
                    group_id=self.group.group_id, generation_id=self.epoch, member_id=self._id
                )
            )
            self.group.assigned(self, list(self.positions))
        while self._must_join and not self.ending:
            await self._rejoin()
            await self.wait(1, 50)
        if self._must_join:
            self.positions.clear()

    async def _rejoin(self) -> None:
        topics = sorted({each.topic for each in self.group.partitions})
        if any(topic not in self._image.topics for topic in topics):
            self.ask_metadata()
            return
        if not self._is_cooperative:
            self.positions.clear()
        joined = await self._submit(self._join_request(topics))
        # A real client closes its connection, and with it the requests that it has given up.
        if not isinstance(joined, Joined) or self.has_stray_calls:
            return
        self.epoch = joined.generation_id
        self.world.counts["joins with a leader" if joined.leader else "joins without a leader"] += 1
        assignments = classic_assignment.assign(joined.members, self._image.topics)
        synced = await self._submit(
            SyncGroup(
                group_id=self.group.group_id,
                generation_id=self.epoch,
                member_id=self._id,
                assignments=assignments.by_member,
            )
        )
        if isinstance(synced, Synced):
            before = set(self.positions)
            await self._take(
                {
                    self._image.topics[topic].topic_id: classic_assignment.partitions_in(
                        synced.assignment, topic
                    )
                    for topic in topics
                }
            )
            self._must_join = not before <= self.positions.keys()

    def _join_request(self, topics: list[str]) -> JoinGroup:
        owned = [TopicPartition(topic=topic, partitions=[n]) for topic, n in sorted(self.positions)]
        subscription = ConsumerProtocolSubscription(topics=topics, owned_partitions=owned)
        metadata = _OWNED_SINCE_VERSION.to_bytes(2) + write_message(
            subscription, _OWNED_SINCE_VERSION
        )
        return JoinGroup(
            group_id=self.group.group_id,
            member_id=self._id,
            client_id=self.name,
            client_host="",
            protocol_type=CONSUMER_PROTOCOL_TYPE,
            protocols=[MemberProtocol(name="cooperative-sticky", metadata=metadata)],
            session_timeout_ms=SESSION_MS,
            rebalance_timeout_ms=REBALANCE_TIMEOUT_MS,
            requires_known_member_id=True,
        )

    async def _leave(self) -> None:
        self.positions.clear()
        leaving = LeavingMember(member_id=self._id)
        await self._submit(LeaveGroup(group_id=self.group.group_id, members=[leaving]))

    def _commit_rejected(self, error: object) -> None:
        if self.is_in_session:
            raise Violation("OwnerCommits", f"{self.name} is in session, and got: {error}")
        super()._commit_rejected(error)

    def _lose_all(self) -> None:
        super()._lose_all()
        self._must_join = True

    def _as_reader(self) -> tuple[str | None, int]:
        return None, NO_GENERATION


class ClassicProcessor(ClassicMember, Processor):
    """A classic member that commits in transactions."""
