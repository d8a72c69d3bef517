"""Administration of consumer groups."""

import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from ottla.client.admin.doubt import Doubt
from ottla.client.admin.lists import OnIncomplete, from_all_coordinators
from ottla.client.admin.session import results_of, session_of
from ottla.client.admin.stream_state import InternalTopics, check_rewind, role_of
from ottla.client.admin.topics import TopicAdmin
from ottla.client.group_offsets import (
    Committer,
    OffsetAndMetadata,
    commit_offsets,
    committed_offsets,
    delete_offsets,
    offsets_to_commit,
)
from ottla.client.rpc import error_from_message
from ottla.common.grpc.mapping import value_of
from ottla.model.errors import GroupIdNotFoundError, NonEmptyGroupError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS
from ottla.model.wording import counted, named, plural
from ottla.v1 import groups_pb2


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupListing:
    """A group in a list."""

    group_id: str
    type: str
    """``classic`` or ``consumer``."""
    state: str
    protocol_type: str
    """``consumer`` for groups that read topics; other systems use groups for other purposes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupMemberDescription:
    """One member of a group."""

    member_id: str
    instance_id: str
    client_id: str
    client_host: str
    rack: str
    member_epoch: int
    topics: Sequence[str]
    pattern: str
    assignment: frozenset[TopicPartition]
    target: frozenset[TopicPartition]
    """The member's target assignment; empty in classic groups."""
    is_classic: bool = False
    """In a group of type ``consumer``: this member uses the classic protocol."""

    @property
    def address(self) -> str:
        """``client_host`` without the slash that Kafka's protocol puts before it."""
        return self.client_host.removeprefix("/")


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupDescription:
    """One group with its members."""

    group_id: str
    type: str
    state: str
    protocol_type: str
    assignor: str
    epoch: int
    coordinator_id: int
    members: Sequence[GroupMemberDescription]
    topics: Sequence[str] = ()
    """The topics that it has committed for, or that its present or last members subscribe to."""
    has_hidden_topics: bool = False
    """Whether it reads further topics, which the user may not describe."""


class GroupAdmin(TopicAdmin):
    """The methods of :class:`ottla.client.Admin` for consumer groups."""

    async def list_groups(
        self,
        *,
        states: Iterable[str] = (),
        types: Iterable[str] = (),
        on_incomplete: OnIncomplete = None,
    ) -> list[GroupListing]:
        """Return the cluster's groups, sorted, and optionally filtered by state and type.

        States are Kafka's (``Stable``, ``Empty``...), types are ``classic``, ``consumer`` and
        ``share``.

        While some groups have no coordinator, this waits for ``request_timeout_ms``, and then
        raises CoordinatorNotAvailableError. With ``on_incomplete``, it passes that error to the
        function after two seconds, and returns the other groups.
        """
        request = groups_pb2.ListGroupsRequest(states=states, types=types)
        answers = await from_all_coordinators(
            self._usable(),
            lambda connection: connection.groups.ListGroups,
            request,
            topic=CONSUMER_OFFSETS,
            on_incomplete=on_incomplete,
        )
        # Two brokers may both name a group whose coordinator is just changing.
        found = {
            group.group_id: value_of(GroupListing, group)
            for answer in answers
            for group in answer.groups
        }
        return [found[group_id] for group_id in sorted(found)]

    async def describe_group(self, group_id: str) -> GroupDescription:
        """Return a group with its members; raises GroupIdNotFoundError."""
        coordinator = self._usable().group_coordinator(group_id)
        answer = await coordinator.call(
            lambda connection: connection.groups.DescribeGroup,
            groups_pb2.DescribeGroupRequest(group_id=group_id, include_share_groups=True),
        )
        return value_of(
            GroupDescription,
            answer,
            members=list(map(_member, answer.members)),
            topics=list(answer.topics),
        )

    async def delete_group(self, group_id: str) -> None:
        """Delete a group and its offsets.

        Errors: GroupIdNotFoundError, NonEmptyGroupError; PolicyViolationError for a stream
        application with state.
        """
        await check_deletion(self, group_id)
        doubt = Doubt()
        with doubt.deleting(GroupIdNotFoundError):
            coordinator = self._usable().group_coordinator(group_id)
            await coordinator.call(
                lambda connection: connection.groups.DeleteGroup,
                groups_pb2.DeleteGroupRequest(group_id=group_id),
                failed=doubt.failed,
            )

    async def group_offsets(
        self, group_id: str, partitions: Iterable[TopicPartition] | None = None
    ) -> dict[TopicPartition, OffsetAndMetadata | None]:
        """Return a group's committed offsets for the given partitions, by default for all."""
        return await committed_offsets(self._usable().group_coordinator(group_id), partitions)

    async def alter_group_offsets(
        self, group_id: str, offsets: Mapping[TopicPartition, int | OffsetAndMetadata]
    ) -> None:
        """Set the committed offsets of an empty group, so that it resumes there.

        Raises UnknownMemberIdError while the group has members, and PolicyViolationError for moving
        back the offsets of a stream application with state.
        """
        given = offsets_to_commit(offsets)
        await check_moves(self, group_id, {each: at.offset for each, at in given.items()})
        await commit_reset(self, group_id, given)

    async def delete_group_offsets(
        self, group_id: str, partitions: Iterable[TopicPartition]
    ) -> None:
        """Delete committed offsets of a group.

        Errors: GroupIdNotFoundError, GroupSubscribedToTopicError; PolicyViolationError for a
        stopped stream application with state.
        """
        partitions = list(partitions)
        await check_deletion(self, group_id, {each.topic for each in partitions})
        outcomes = await delete_offsets(self._usable().group_coordinator(group_id), partitions)
        answers: dict[str, OttlaError | None] = {
            str(each): error for each, error in outcomes.items()
        }
        results_of(list(answers), answers)

    async def remove_group_members(self, group_id: str, instance_ids: Iterable[str]) -> None:
        """Remove static members by ``group_instance_id``, so that the group rebalances at once.

        Raises UnknownMemberIdError if the group has no such member; with several ids,
        PartialFailureError.
        """
        names = (
            [instance_ids] if isinstance(instance_ids, str) else list(dict.fromkeys(instance_ids))
        )
        coordinator = self._usable().group_coordinator(group_id)
        response = await coordinator.call(
            lambda connection: connection.groups.RemoveMembers,
            groups_pb2.RemoveMembersRequest(group_id=group_id, instance_ids=names),
        )
        errors: dict[str, OttlaError | None] = {
            each.instance_id: error_from_message(each.error) if each.HasField("error") else None
            for each in response.members
        }
        results_of(names, errors)


def check_no_members(
    kind: str, name: str, members: Sequence[GroupMemberDescription], action: str
) -> None:
    """Raise :exc:`NonEmptyGroupError` if a ``group`` or a ``queue`` has members."""
    if not members:
        return
    listed = named([f"{each.instance_id or each.client_id} at {each.address}" for each in members])
    text = (
        f"{kind} {name} has {counted(len(members), 'active member')} ({listed}); stop "
        f"{plural(len(members), 'it', 'them')} before {action}"
    )
    if static := [each.instance_id for each in members if each.instance_id]:
        text += (
            ". A static member stays in the group until its session expires; once it has stopped, "
            f"remove it with: ottla group remove-members {shlex.quote(name)} {shlex.join(static)}"
        )
    raise NonEmptyGroupError(text)


async def internal_topics(admin: GroupAdmin, group: str) -> InternalTopics:
    """Find the internal topics that the user may describe."""
    names = [name for name in await admin.list_topics() if role_of(name, group)]
    if names:
        # The topics of the application "bills-v2" also have the prefix of "bills".
        groups = await admin.list_groups(on_incomplete=lambda _: None)
        longer = [each.group_id for each in groups if each.group_id.startswith(f"{group}-")]
        names = [name for name in names if not any(role_of(name, other) for other in longer)]
        # Kafka Streams commits no offsets in its changelogs, so such a topic is a plain input.
        read = {each.topic for each in await admin.group_offsets(group)}
        names = [name for name in names if not (name.endswith("-changelog") and name in read)]
    return InternalTopics(
        group,
        [name for name in names if role_of(name, group) == "changelog"],
        [name for name in names if role_of(name, group) == "repartition"],
    )


async def check_moves(admin: GroupAdmin, group: str, offsets: Mapping[TopicPartition, int]) -> None:
    """Raise :exc:`PolicyViolationError` if these offsets would be behind the group's state."""
    committed = await admin.group_offsets(group)
    back = {p.topic for p, new in offsets.items() if (old := committed.get(p)) and new < old.offset}
    if back:
        check_rewind(await internal_topics(admin, group), back, "moving its offsets back")


async def check_deletion(
    admin: GroupAdmin, group: str, topics: Collection[str] | None = None
) -> None:
    """Like :func:`check_moves`, for deleting the offsets of some topics, or of all."""
    internal = await internal_topics(admin, group)
    if not internal.changelogs and not internal.repartitions:
        return
    read = {each.topic for each in await admin.group_offsets(group)}
    deleted = read if topics is None else read.intersection(topics)
    # While it has members, brokers delete only the offsets of topics that these no longer read.
    if deleted and not (await admin.describe_group(group)).members:
        ending = (
            ". To remove the application, delete its internal topics first"
            if topics is None
            else ". If it no longer reads these topics, delete their offsets while it runs"
        )
        check_rewind(internal, deleted, "deleting its offsets", ending)


async def commit_reset(
    admin: GroupAdmin, group_id: str, offsets: Mapping[TopicPartition, OffsetAndMetadata]
) -> None:
    """Set the offsets of an empty group, without regard to an application's state."""
    coordinator = session_of(admin).group_coordinator(group_id)
    await commit_offsets(coordinator, offsets, Committer(), is_reset=True)


def _member(member: groups_pb2.DescribeGroupResponse.Member) -> GroupMemberDescription:
    return value_of(
        GroupMemberDescription,
        member,
        topics=list(member.subscription.topics),
        pattern=member.subscription.pattern,
        assignment=_partitions(member.assignment),
        target=_partitions(member.target),
    )


def _partitions(assignment: groups_pb2.GroupAssignment) -> frozenset[TopicPartition]:
    return frozenset(
        TopicPartition(topic.topic, number)
        for topic in assignment.topics
        for number in topic.partitions
    )
