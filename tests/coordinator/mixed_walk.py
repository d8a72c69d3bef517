"""Consumers of both protocols that behave like Kafka's, one step at a time."""

from collections.abc import Generator, Iterable
from typing import Any
from uuid import UUID

from ottla.cluster.serving.subscribe import classic_assignment
from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.common.wire.codec import write_message
from ottla.common.wire.messages.consumer_protocol_subscription import (
    ConsumerProtocolSubscription,
    TopicPartition,
)
from ottla.coordinator.requests import (
    ConsumerHeartbeat,
    ConsumerHeartbeatResult,
    GroupRequest,
    Heartbeat,
    Joined,
    JoinGroup,
    LeaveGroup,
    LeavingMember,
    ListGroups,
    MemberProtocol,
    Synced,
    SyncGroup,
)
from ottla.model.errors import MemberIdRequiredError, OttlaError, RebalanceInProgressError
from ottla.model.ids import TopicId
from tests.coordinator.shell import Shell, commit_of

PARTITIONS = 6
T = TopicId(UUID(int=int.from_bytes(b"t")))
SESSION_MS = 20_000
LOST = OttlaError("the response was lost")

Steps = Generator[GroupRequest[Any] | None, object]
"""Yields its requests, and is sent their answers. ``None``: it does something else for a while."""


def shell_for_both(**settings: Any) -> Shell:
    defaults = {"initial_rebalance_delay_ms": 0, "consumer_assignment_interval_ms": 0}
    shell = Shell(GroupSettings(**defaults | settings, consumer_session_timeout_ms=SESSION_MS))
    shell.make_topics(t=PARTITIONS)
    shell.perform(shell.shard.image_changed(shell.image, shell.now_ms))
    return shell


def type_of(shell: Shell) -> str:
    (group,) = shell.shard.list_groups(ListGroups())
    return group.group_type.value


def subscription(owned: Iterable[int] = (), user_data: bytes | None = None) -> bytes:
    message = ConsumerProtocolSubscription(
        topics=["t"],
        user_data=user_data,
        owned_partitions=[TopicPartition(topic="t", partitions=sorted(owned))],
    )
    return (1).to_bytes(2) + write_message(message, 1)


class Consumer:
    """Reads the partitions in ``owned``. It is never removed unless it stops."""

    def __init__(self, shell: Shell, instance_id: str | None = None) -> None:
        self.shell = shell
        self.instance_id = instance_id
        self.member_id = ""
        self.epoch = 0
        self.owned: set[int] = set()
        self.can_commit = True
        self._steps = self._live()
        self._token: Any = None

    def _live(self) -> Steps:
        raise NotImplementedError

    def step(self, *, loses_answer: bool = False) -> None:
        """Take the answer to the last request if it is there, and send the next."""
        answer = None
        if self._token is not None:
            if self.shell.waits(self._token):
                return
            answer = LOST if loses_answer else self.shell.answers[self._token]
        request = self._steps.send(answer)
        self._token = None if request is None else self.shell.submit(request)

    def commit(self) -> None:
        offsets = [("t", number, 1) for number in self.owned]
        fields = {"member_id": self.member_id, "generation_or_member_epoch": self.epoch}
        assert not any(self.shell.answered(commit_of("g", *offsets, **fields)))

    def die(self) -> None:
        if self._token is not None and self.shell.waits(self._token):
            self.shell.cancel(self._token)

    def leave(self) -> None:
        self.die()
        leaving = LeavingMember(member_id=self.member_id, group_instance_id=self.instance_id)
        self.shell.submit(LeaveGroup(group_id="g", members=[leaving]))


def _is_transient(answer: object) -> bool:
    """Whether it is an error after which a member keeps its partitions; no others are expected."""
    if type(answer) is OttlaError or isinstance(answer, RebalanceInProgressError):
        return True
    assert not isinstance(answer, OttlaError), answer
    return False


class NewConsumer(Consumer):
    _is_up_to_date = False

    def _live(self) -> Steps:
        self.member_id = self.shell.new_member_id("new")
        while True:
            answer = yield ConsumerHeartbeat(
                group_id="g",
                member_id=self.member_id,
                member_epoch=self.epoch,
                group_instance_id=self.instance_id,
                rebalance_timeout_ms=600_000,
                subscribed_topic_names=["t"],
                owned={T: sorted(self.owned)} if self.owned else {},
                client_id="new",
                client_host="/h",
            )
            self._is_up_to_date = not _is_transient(answer)
            if self._is_up_to_date:
                assert isinstance(answer, ConsumerHeartbeatResult)
                assert answer.assignment is not None
                self.epoch, assigned = answer.member_epoch, set(answer.assignment.get(T, ()))
                self.owned |= assigned
                yield None  # It finishes its work before it revokes.
                self.owned = assigned

    def step(self, *, loses_answer: bool = False) -> None:
        # As in Kafka, a member may be fenced if it loses its first answer, or two in a row.
        super().step(loses_answer=loses_answer and self._is_up_to_date)


class EagerConsumer(Consumer):
    is_cooperative = False

    def _live(self) -> Steps:
        while True:
            if not self.is_cooperative:
                self.owned = set()
            if not (yield from self._rebalance()):
                continue
            heartbeat = Heartbeat(**self._identity(), generation_id=self.epoch)
            while not isinstance(answer := (yield heartbeat), RebalanceInProgressError):
                _is_transient(answer)

    def _identity(self) -> dict[str, Any]:
        return {"group_id": "g", "member_id": self.member_id, "group_instance_id": self.instance_id}

    def _rebalance(self) -> Generator[GroupRequest[Any] | None, object, bool]:
        self.can_commit = False  # A classic group rejects commits between JoinGroup and SyncGroup.
        joined = yield JoinGroup(
            **self._identity(),
            client_id="old",
            client_host="/h",
            protocol_type="consumer",
            protocols=[MemberProtocol(name="sticky", metadata=subscription(self.owned, b"last"))],
            session_timeout_ms=SESSION_MS,
            rebalance_timeout_ms=600_000,
            requires_known_member_id=self.instance_id is None,
            supports_skipping_assignment=True,
        )
        if isinstance(joined, MemberIdRequiredError):
            self.member_id = joined.member_id
            return False
        if self._is_forgotten(joined) or _is_transient(joined):
            return False
        assert isinstance(joined, Joined)
        self.member_id, self.epoch = joined.member_id, joined.generation_id
        assignments = classic_assignment.assign(joined.members, self.shell.image.topics).by_member
        synced = yield SyncGroup(
            **self._identity(), generation_id=self.epoch, assignments=assignments
        )
        if self._is_forgotten(synced) or _is_transient(synced):
            return False
        assert isinstance(synced, Synced)
        assigned = set(classic_assignment.partitions_in(synced.assignment, "t"))
        self.owned |= assigned
        self.can_commit = True
        if self.owned == assigned:
            return True
        yield None  # It finishes its work before it revokes.
        yield None
        self.owned = assigned
        return False

    def _is_forgotten(self, answer: object) -> bool:
        """A new coordinator knows neither a classic group's unfinished generation nor new ids."""
        code = getattr(answer, "code", 0)
        if code in {25, 82}:
            assert not self.owned, answer
            self.member_id = ""
        return code in {22, 25, 82}


class CooperativeConsumer(EagerConsumer):
    is_cooperative = True


def settle(shell: Shell, *consumers: Consumer, rounds: int = 25) -> None:
    """Let the consumers run, and check that they then share the partitions evenly."""
    for _ in range(rounds):
        for consumer in consumers:
            consumer.step()
        shell.wait(500)
    owned = sorted(number for consumer in consumers for number in consumer.owned)
    assert owned == list(range(PARTITIONS))
    assert all(len(consumer.owned) >= PARTITIONS // len(consumers) for consumer in consumers)
