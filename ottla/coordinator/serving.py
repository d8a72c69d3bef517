"""Routes a request to its group, and handles groups that are missing or of another type.

=====================  ======================  ==========================  =========================
Request                no such group           a consumer group            a classic group
=====================  ======================  ==========================  =========================
``JoinGroup``          is made, for a member   becomes classic if empty,   joins
                       without an id           else joins (or 23)
``SyncGroup``,         25                      done for a classic member   done
``Heartbeat``
``LeaveGroup``         25 for each member      done                        done
``ConsumerHeartbeat``  is made, to join        done                        is converted, to join
                       (epoch 0), else 69                                  (or 69), else 25
``CommitOffsets``      is made, without a      done                        done
                       generation, else 69;
                       22 for old clients
``FetchOffsets``       nothing committed       done                        done
``DeleteOffsets``      69                      done                        68 if it has members that
                                                                           are no consumers
``DeleteGroup``        69                      68 if it has members        68 if it has members
``Describe...``        69                      as a consumer group; with   as a classic group,
                                               classic members, as both    else 69
=====================  ======================  ==========================  =========================

The numbers are Kafka's error codes: 22 ``ILLEGAL_GENERATION``, 23 ``INCONSISTENT_GROUP_PROTOCOL``,
25 ``UNKNOWN_MEMBER_ID``, 68 ``NON_EMPTY_GROUP``, 69 ``GROUP_ID_NOT_FOUND``.
:mod:`ottla.coordinator.mixed` decides whether members of both protocols can share a group.

A share group can be deleted like any other. It rejects ``JoinGroup`` with 23; it has no members and
no committed offsets for the other requests here, or rejects them with 69.
"""

from collections.abc import Sequence
from typing import Any

from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.coordinator.classic import requests as classic_requests
from ottla.coordinator.classic.group import ClassicGroup
from ottla.coordinator.classic.joining import ClassicJoining, check_protocol_count
from ottla.coordinator.classic.member import PER_MEMBER_BYTES, protocol_bytes
from ottla.coordinator.classic.subscription import CONSUMER_PROTOCOL_TYPE
from ottla.coordinator.consumer.group import ConsumerGroup
from ottla.coordinator.consumer.member import MemberProfile
from ottla.coordinator.consumer.requests import check_heartbeat
from ottla.coordinator.effects import Effects, Token
from ottla.coordinator.group_table import CommittingGroup, Group, GroupTable, share_group_conflict
from ottla.coordinator.group_topics import GroupTopics
from ottla.coordinator.mirrored_commits import mirror_rejections
from ottla.coordinator.mixed import conversion
from ottla.coordinator.mixed import requests as mixed_requests
from ottla.coordinator.new_partitions import NewPartitions
from ottla.coordinator.offsets import CommittedOffsets
from ottla.coordinator.request_rules import check_join
from ottla.coordinator.requests import (
    ClassicGroupDescription,
    CommitOffsets,
    ConnectionClosed,
    ConnectionOpened,
    ConsumerHeartbeat,
    ConsumerJoin,
    DeleteGroup,
    DeleteOffsets,
    DescribeClassicGroup,
    DescribeConsumerGroup,
    FetchOffsets,
    GroupListing,
    GroupRequest,
    GroupSummary,
    GroupType,
    Heartbeat,
    JoinGroup,
    LeaveGroup,
    SyncGroup,
)
from ottla.coordinator.share.group import ShareGroup
from ottla.coordinator.share.requests import SHARE_PROTOCOL_TYPE
from ottla.coordinator.subscription_members import CLASSIC_PROTOCOLS
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    GroupIdNotFoundError,
    GroupSubscribedToTopicError,
    IllegalGenerationError,
    InconsistentGroupProtocolError,
    NonEmptyGroupError,
    OttlaError,
    UnknownMemberIdError,
)
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace


class GroupServing:
    """Serves requests to the groups of a shard."""

    def __init__(
        self,
        settings: GroupSettings,
        groups: GroupTable,
        offsets: CommittedOffsets,
        new_partitions: NewPartitions,
        topics: GroupTopics,
    ) -> None:
        """Serve these groups; :attr:`image` is to be kept current."""
        self.image = ClusterImage(cluster_id="")
        self._settings = settings
        self._groups = groups
        self._offsets = offsets
        self._new_partitions = new_partitions
        self._topics = topics

    def serve(
        self, token: Token, request: GroupRequest[Any], now_ms: int, effects: Effects
    ) -> None:
        """Serve a request; raise the error to answer it with."""
        match request:
            case CommitOffsets():
                self._commit(token, request, now_ms, effects)
            case FetchOffsets():
                self._fetch(token, request, effects)
            case DeleteOffsets():
                self._delete_offsets(token, request, effects)
            case DeleteGroup():
                self._delete_group(token, request, effects)
            case DescribeClassicGroup():
                effects.answer(token, self._describe_classic(request))
            case DescribeConsumerGroup():
                group = self._known_consumer(request)
                effects.answer(token, replace(group.describe(), topics=self._topics.of(group)))
            case _:
                self._serve_member(token, request, now_ms, effects)

    def _serve_member(
        self, token: Token, request: GroupRequest[Any], now_ms: int, effects: Effects
    ) -> None:
        match request:
            case JoinGroup():
                self._join(token, request, now_ms, effects)
            case SyncGroup():
                self._sync(token, request, now_ms, effects)
            case Heartbeat():
                self._heartbeat(token, request, now_ms, effects)
            case LeaveGroup():
                self._leave(token, request, now_ms, effects)
            case ConsumerHeartbeat():
                self._consumer_heartbeat(token, request, now_ms, effects)
            case ConnectionOpened() | ConnectionClosed():
                self._track_connection(token, request, now_ms, effects)
            case _:
                raise AssertionError(request)

    # --- Members ---

    def _join(self, token: Token, request: JoinGroup, now_ms: int, effects: Effects) -> None:
        check_join(request, self._settings)
        present = self._groups.get(request.group_id)
        if isinstance(present, ShareGroup):
            raise InconsistentGroupProtocolError(share_group_conflict(request.group_id))
        self._groups.check_room(request.group_id, _bytes_more(request, present))
        if isinstance(present, ConsumerGroup) and not present.is_empty:
            self._join_consumer_group(token, request, present, now_ms, effects)
            return
        if not isinstance(present, ClassicGroup):
            if request.member_id:
                raise _unknown(request, request.member_id)
            if present is not None:
                self._groups.bury(present, effects)
            present = self._groups.make_classic(request.group_id, now_ms)
        ClassicJoining(present, token, request, now_ms, effects).join()

    def _join_consumer_group(
        self, token: Token, request: JoinGroup, group: ConsumerGroup, now_ms: int, effects: Effects
    ) -> None:
        check_protocol_count(request.group_id, request.protocol_type, request.protocols)
        try:
            conversion.check_classic_join(group, request.protocol_type)
            effects.answer(token, mixed_requests.join(group, request, now_ms, effects))
        except InconsistentGroupProtocolError as reason:
            is_shared = any(one.name in CLASSIC_PROTOCOLS for one in request.protocols)
            is_consumer = request.protocol_type == CONSUMER_PROTOCOL_TYPE
            if is_shared and is_consumer and group.request_classic():
                raise CoordinatorLoadInProgressError(
                    f"Group {request.group_id!r} is switching to the classic protocol; retry."
                ) from None
            raise InconsistentGroupProtocolError(
                _cannot_mix(request.group_id, GroupType.CONSUMER, reason)
            ) from None

    def _sync(self, token: Token, request: SyncGroup, now_ms: int, effects: Effects) -> None:
        group = self._group_of_member(request)
        if isinstance(group, ConsumerGroup):
            effects.answer(token, mixed_requests.sync(group, request, now_ms))
            conversion.downgrade_if_due(self._groups, group, now_ms, effects)
            return
        assigned = sum(len(member.assignment) for member in group.members)
        assignments = sum(map(len, request.assignments.values()))
        self._groups.check_room(request.group_id, assignments - assigned)
        classic_requests.sync(group, token, request, now_ms, effects)

    def _heartbeat(self, token: Token, request: Heartbeat, now_ms: int, effects: Effects) -> None:
        group = self._group_of_member(request)
        if isinstance(group, ConsumerGroup):
            mixed_requests.heartbeat(group, request, now_ms)
            effects.answer(token, None, after_commit=False)
        else:
            classic_requests.heartbeat(group, token, request, now_ms, effects)

    def _leave(self, token: Token, request: LeaveGroup, now_ms: int, effects: Effects) -> None:
        group = self._groups.get(request.group_id)
        if group is None or isinstance(group, ShareGroup):
            names = (each.member_id or each.group_instance_id or "" for each in request.members)
            unknown = [_unknown(request, name) for name in names]
            effects.answer(token, unknown, after_commit=False)
        elif isinstance(group, ConsumerGroup):
            effects.answer(token, group.leave(request.members, now_ms, effects))
        else:
            classic_requests.leave(group, token, request, now_ms, effects)

    def _consumer_heartbeat(
        self, token: Token, request: ConsumerHeartbeat, now_ms: int, effects: Effects
    ) -> None:
        check_heartbeat(request, self._settings)
        if request.subscribed_topic_names is not None:
            updated = MemberProfile().updated(request)
            known = self._groups.consumer(request.group_id)
            before = 0 if known is None else known.bytes_of(request.member_id)
            self._groups.check_room(request.group_id, updated.bytes_held - before)
        present = self._groups.committing(request.group_id)
        if isinstance(present, ConsumerGroup):
            effects.answer(token, present.heartbeat(request, now_ms, effects))
            return
        if request.member_epoch == ConsumerJoin.JOIN:
            self._begin_consumer_group(token, request, present, now_ms, effects)
        elif present is None or present.is_empty:
            raise GroupIdNotFoundError(f"There is no consumer group {request.group_id!r}.")
        else:
            # It may have been converted since the member was removed. Clients rejoin only for this.
            raise UnknownMemberIdError(
                f"Group {request.group_id!r} has no member {request.member_id!r}: rejoin the group."
            )

    def _track_connection(
        self,
        token: Token,
        request: ConnectionOpened | ConnectionClosed,
        now_ms: int,
        effects: Effects,
    ) -> None:
        group = self._groups.consumer(request.group_id)
        if group is None:
            raise UnknownMemberIdError(
                f"there is no consumer group {request.group_id!r}; join it first"
            )
        group.track_connection(request, now_ms)
        effects.answer(token, None, after_commit=False)

    def _begin_consumer_group(
        self,
        token: Token,
        request: ConsumerHeartbeat,
        classic: ClassicGroup | None,
        now_ms: int,
        effects: Effects,
    ) -> None:
        self._groups.check_room(request.group_id, 0)
        group = self._groups.make_consumer(request.group_id, self.image)
        if_accepted = Effects()
        if classic is not None and not classic.is_empty:
            try:
                conversion.upgrade(classic, group, now_ms, if_accepted)
            except InconsistentGroupProtocolError as reason:
                raise GroupIdNotFoundError(
                    _cannot_mix(request.group_id, GroupType.CLASSIC, reason)
                ) from None
        effects.answer(token, group.heartbeat(request, now_ms, if_accepted))
        effects.records += if_accepted.records
        if classic is not None:
            conversion.answer_waiting(classic, group, now_ms, effects)
            classic.bury(effects)
        self._groups.keep(group)

    # --- Offsets ---

    def _commit(self, token: Token, request: CommitOffsets, now_ms: int, effects: Effects) -> None:
        group = self._groups.committing(request.group_id)
        refused: Sequence[OttlaError | None] = ()
        if group is None:
            if request.generation_or_member_epoch >= 0:
                raise _no_group_to_commit_for(request)
            self._groups.check_room(request.group_id, 0)
            group = self._groups.make_classic(request.group_id, now_ms)
        if request.is_mirrored:
            refused = mirror_rejections(request, group.is_subscribed_to, self._offsets, self.image)
        elif request.is_forced:
            topics = {each.topic_partition.topic for each in request.offsets}
            if any(map(group.is_subscribed_to, topics)):
                group.remove_all(now_ms, effects)
        elif isinstance(group, ConsumerGroup):
            refused = group.check_commit(request)
        else:
            classic_requests.check_commit(group, request, now_ms)
        timestamp_ms = self._groups.time.timestamp_ms(now_ms)
        outcomes = self._offsets.commit(request, refused, self.image, timestamp_ms, effects)
        effects.answer(token, outcomes)

    def _fetch(self, token: Token, request: FetchOffsets, effects: Effects) -> None:
        group = self._groups.consumer(request.group_id)
        if group is not None:
            group.check_fetch(request.member_id, request.member_epoch)
        found = self._offsets.fetch(
            request.group_id, request.partitions, self.image, require_stable=request.require_stable
        )
        present = self._groups.get(request.group_id)
        offsets = self._new_partitions.complete(present, found, self.image)
        if request.include_pending:
            is_complete = request.partitions is None
            offsets = self._offsets.with_pending(request.group_id, offsets, is_complete=is_complete)
        effects.answer(token, offsets)

    def _delete_offsets(self, token: Token, request: DeleteOffsets, effects: Effects) -> None:
        group = self._known_committing(request)
        if isinstance(group, ClassicGroup) and not group.is_empty and not group.is_of_consumers:
            raise _not_empty(group)
        outcomes: list[OttlaError | None] = []
        for topic_partition in request.partitions:
            if group.is_subscribed_to(topic_partition.topic):
                outcomes.append(
                    GroupSubscribedToTopicError(
                        f"Members of group {group.group_id!r} are subscribed to "
                        f"{topic_partition.topic!r}, so its offsets cannot be deleted. Stop them "
                        "first."
                    )
                )
            else:
                self._offsets.delete(group.group_id, [topic_partition], effects)
                outcomes.append(None)
        self._topics.forget(group.group_id, {each.topic for each in request.partitions}, effects)
        effects.answer(token, outcomes)

    # --- Groups ---

    def _delete_group(self, token: Token, request: DeleteGroup, effects: Effects) -> None:
        group = self._groups.known(request)
        if not group.is_empty:
            raise _not_empty(group)
        self._offsets.delete_group(group.group_id, effects)
        self._groups.bury(group, effects)
        self._groups.forget(group.group_id)
        effects.answer(token, None)

    def _group_of_member(self, request: SyncGroup | Heartbeat) -> CommittingGroup:
        group = self._groups.get(request.group_id)
        if group is None or isinstance(group, ShareGroup):
            raise _unknown(request, request.member_id)
        return group

    def _known_committing(self, request: GroupRequest[Any]) -> CommittingGroup:
        group = self._groups.known(request)
        if isinstance(group, ShareGroup):
            raise GroupIdNotFoundError(share_group_conflict(request.group_id))
        return group

    def _describe_classic(self, request: DescribeClassicGroup) -> ClassicGroupDescription:
        group = self._known_committing(request)
        if isinstance(group, ClassicGroup):
            return replace(classic_requests.describe(group), topics=self._topics.of(group))
        if not group.has_classic_members:
            raise GroupIdNotFoundError(
                f"Group {request.group_id!r} is a consumer group, not a classic one."
            )
        return mixed_requests.describe(group)

    def _known_consumer(self, request: DescribeConsumerGroup) -> ConsumerGroup:
        group = self._known_committing(request)
        if not isinstance(group, ConsumerGroup):
            raise GroupIdNotFoundError(
                f"Group {request.group_id!r} is a classic group, not a consumer group."
            )
        return group


def _bytes_more(request: JoinGroup, group: Group | None) -> int:
    """Return what a member that joins takes more than it does already, roughly."""
    size = PER_MEMBER_BYTES + protocol_bytes(request.protocols)
    if isinstance(group, ConsumerGroup):
        return size - group.bytes_of(request.member_id)
    if not isinstance(group, ClassicGroup):
        return size
    member = group.members.get(request.member_id)
    if member is None and request.group_instance_id is not None:
        member = group.members.of_instance(request.group_instance_id)
    return size if member is None else size - member.bytes_held


def listing(group: Group) -> GroupListing:
    """Return a group as a list has it."""
    if isinstance(group, ClassicGroup):
        return classic_requests.listing(group)
    is_share = isinstance(group, ShareGroup)
    return GroupListing(
        group_id=group.group_id,
        group_type=GroupType.SHARE if is_share else GroupType.CONSUMER,
        protocol_type=SHARE_PROTOCOL_TYPE if is_share else CONSUMER_PROTOCOL_TYPE,
        state=group.state,
    )


def summary(group: Group, topics: GroupTopics) -> GroupSummary:
    """Return a group as metrics have it."""
    if isinstance(group, ConsumerGroup):
        return group.summary()._replace(topics=topics.of(group))
    if isinstance(group, ShareGroup):
        # Without topics, for which a consumer's lag would be reported.
        return GroupSummary(group.group_id, group.state, group.member_count, ())
    return GroupSummary(group.group_id, group.state.value, len(group.members), topics.of(group))


def _unknown(request: GroupRequest[Any], member_id: str) -> UnknownMemberIdError:
    return UnknownMemberIdError(
        f"There is no classic group {request.group_id!r}, so member {member_id!r} is unknown: "
        "rejoin the group."
    )


def _cannot_mix(group_id: str, present: GroupType, reason: OttlaError) -> str:
    return (
        f"Group {group_id!r} has members with group.protocol={present.value}, and cannot have "
        f"members of both protocols: {reason}. Use the same protocol, or stop them first."
    )


def _not_empty(group: Group) -> NonEmptyGroupError:
    return NonEmptyGroupError(f"Group {group.group_id!r} has members. Stop them first.")


def _no_group_to_commit_for(request: CommitOffsets) -> OttlaError:
    text = f"There is no group {request.group_id!r}: join it first."
    # Clients before KIP-848 only know that they may be in a generation that has ended.
    if request.understands_stale_epochs:
        return GroupIdNotFoundError(text)
    return IllegalGenerationError(text)
