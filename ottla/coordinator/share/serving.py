"""Serves the requests of share groups in one shard, and keeps their state in step with the topics.

A heartbeat that joins, or a change of offsets, creates a share group. A group id has one type for
as long as the group exists: unlike classic and consumer groups, a share group is never converted,
because its progress would be lost.

All share groups of a shard take their state epochs from one stored counter. So an epoch is never
reused, even after a group is deleted and created again.

A new partition of a topic that a group reads starts at offset 0, for the reason given in
:mod:`ottla.coordinator.new_partitions`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from ottla.common.wire.group_records import write_record_key, write_record_value
from ottla.common.wire.share_records import ShareStateEpochKey, ShareStateEpochValue
from ottla.coordinator.effects import Effects, GroupRecord
from ottla.coordinator.group_table import GroupTable
from ottla.coordinator.requests import ConsumerHeartbeatResult, ConsumerJoin, GroupRequest
from ottla.coordinator.share.group import ShareGroup
from ottla.coordinator.share.loading import ShareLoading
from ottla.coordinator.share.partition_state import PartitionState
from ottla.coordinator.share.ranges import has_errors
from ottla.coordinator.share.requests import (
    AlterShareOffsets,
    DeleteShareOffsets,
    DescribeShareGroup,
    DescribeShareOffsets,
    ReadShareState,
    ShareHeartbeat,
    ShareOffset,
    ShareRequest,
    WriteShareState,
)
from ottla.model.erasures import Erasure
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    FencedStateEpochError,
    GroupIdNotFoundError,
    InvalidRequestError,
    NonEmptyGroupError,
    OttlaError,
    Result,
    UnknownTopicIdError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import Offset, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import (
    CONSUMER_SUBSCRIPTION_BYTES_MAX,
    GROUP_STRING_BYTES_MAX,
    PARTITIONS_PER_REQUEST_MAX,
    TOPIC_NAME_CHARACTERS_MAX,
)
from ottla.model.share_state import SharePartitionId, ShareState, ShareStateRead, ShareStateWrite
from ottla.model.wording import counted

_ID_CHARACTERS_MAX: Final = GROUP_STRING_BYTES_MAX // 4


class ShareServing:
    """Serves the share groups of one shard, and keeps their state in step with the topics."""

    def __init__(self, groups: GroupTable) -> None:
        """Serve the share groups among ``groups``."""
        self._groups = groups
        self._image = ClusterImage(cluster_id="")
        self._state_epoch = 0

    @property
    def has_had_state(self) -> bool:
        """Whether the shard has ever stored the state of a partition."""
        return self._state_epoch > 0

    def serve(self, request: ShareRequest, now_ms: int, effects: Effects) -> object:
        """Return the response to a request, or raise the error that is its response."""
        answer: object
        match request:
            case WriteShareState():
                group = self._known(request)
                erasures = self._erasures_for(request)
                answer = [_write(group, each, erasures, effects) for each in request.partitions]
            case ReadShareState():
                group = self._known(request)
                answer = [self._read(group, request, each, effects) for each in request.partitions]
            case ShareHeartbeat():
                answer = self._heartbeat(request, now_ms, effects)
            case DescribeShareGroup():
                answer = self._known(request).describe()
            case DescribeShareOffsets():
                answer = self._describe_offsets(request)
            case AlterShareOffsets():
                answer = self._alter_offsets(request, effects)
            case DeleteShareOffsets():
                _check_count(len(request.topics), "topics")
                group = _checked_empty(self._known(request))
                answer = [self._delete_offsets(group, topic, effects) for topic in request.topics]
        return answer

    # --- The log and the image ---

    def loaded(self, loading: ShareLoading, now_ms: int, effects: Effects) -> None:
        """Take over the groups that were in the log."""
        self._state_epoch = loading.state_epoch
        new_group = partial(self._groups.make_share, image=self._image)
        for group in loading.groups(new_group, now_ms, effects):
            self._groups.keep(group)
            self._forget_deleted_topics(group, effects)
            self._apply_erasures(group, effects)
            self._groups.check_timeouts(group.group_id, now_ms)

    def records(self) -> Iterator[GroupRecord]:
        """Yield the records that the log must have besides those of the groups."""
        if self._state_epoch:
            yield self._epoch_record()

    def image_changed(
        self,
        image: ClusterImage,
        concerned: Iterable[str],
        new: Mapping[str, range],
        now_ms: int,
        effects: Effects,
    ) -> None:
        """Follow the cluster in the ``concerned`` groups; ``new`` has new partitions by topic."""
        before, self._image = self._image, image
        if len(image.erasures) != len(before.erasures):
            for each in filter(None, map(self._groups.share, self._groups.group_ids())):
                self._apply_erasures(each, effects)
        for group in map(self._groups.share, concerned):
            if group is None:
                continue
            group.image_changed(image)
            if before.topic_names is not image.topic_names:
                self._forget_deleted_topics(group, effects)
            for name, numbers in new.items():
                self._start_new_partitions(group, name, numbers, effects)
            self._groups.check_timeouts(group.group_id, now_ms)

    def _apply_erasures(self, group: ShareGroup, effects: Effects) -> None:
        for state in group.partitions.values():
            if (record := state.apply_erasures(self._image.erasures)) is not None:
                effects.records.append(record)

    def _erasures_for(self, request: WriteShareState) -> Sequence[Erasure]:
        """A leader's causes must wait for the erasures that it knows, which would drop them."""
        erasures = self._image.erasures
        for each in request.partitions:
            if each.erasures_applied > len(erasures) and has_errors(each.ranges):
                raise CoordinatorLoadInProgressError(
                    "the group's coordinator has not received the latest erasure yet; retry"
                )
        return erasures

    def _forget_deleted_topics(self, group: ShareGroup, effects: Effects) -> None:
        # A coordinator's image has every topic that its predecessors knew while they were in
        # office, so an unknown topic was deleted.
        names = self._image.topic_names
        group.discard((each for each in group.partitions if each.topic_id not in names), effects)

    def _start_new_partitions(
        self, group: ShareGroup, name: str, numbers: range, effects: Effects
    ) -> None:
        topic_id = self._image.topics[name].topic_id
        if group.is_subscribed_to(name) or any(
            partition.topic_id == topic_id and state.has_started
            for partition, state in group.partitions.items()
        ):
            for number in numbers:
                known = group.partitions.get(SharePartitionId(topic_id, number))
                if known is None or not known.has_started:
                    self._reset(group, TopicPartition(name, number), Offset(0), effects)

    def _next_state_epoch(self, effects: Effects) -> int:
        self._state_epoch += 1
        effects.records.append(self._epoch_record())
        return self._state_epoch

    def _epoch_record(self) -> GroupRecord:
        value = ShareStateEpochValue(state_epoch=self._state_epoch)
        return GroupRecord(write_record_key(ShareStateEpochKey()), write_record_value(value))

    # --- Groups ---

    def _known(self, request: GroupRequest[Any]) -> ShareGroup:
        group = self._of_this_type(request)
        if group is None:
            raise GroupIdNotFoundError(
                f"there is no share group {request.group_id!r}; it is created when its first "
                "member joins"
            )
        return group

    def _of_this_type(self, request: GroupRequest[Any]) -> ShareGroup | None:
        group = self._groups.get(request.group_id)
        if group is None or isinstance(group, ShareGroup):
            return group
        raise GroupIdNotFoundError(
            f"group {request.group_id!r} is a consumer group, not a share group; use another "
            "group id, or delete that group first"
        )

    def _known_or_new(self, request: GroupRequest[Any]) -> ShareGroup:
        """Return the group. A new one is forgotten after the request unless that stores it."""
        group = self._of_this_type(request)
        if group is None:
            self._groups.check_room(request.group_id, 0)
            group = self._groups.make_share(request.group_id, self._image)
            self._groups.keep(group)
        return group

    def _heartbeat(
        self, request: ShareHeartbeat, now_ms: int, effects: Effects
    ) -> ConsumerHeartbeatResult:
        _check_heartbeat(request)
        check_room = partial(self._groups.check_room, request.group_id)
        return self._known_or_new(request).heartbeat(
            request, now_ms, effects, check_room=check_room
        )

    # --- State ---

    def _read(
        self, group: ShareGroup, request: ReadShareState, read: ShareStateRead, effects: Effects
    ) -> Result[ShareState]:
        reader = request.reader_id, request.read_number
        try:
            name = self._image.topic_names.get(read.partition.topic_id)
            if name is None:
                raise UnknownTopicIdError(
                    f"the group's coordinator has no topic with the id {read.partition.topic_id}; "
                    "refresh the metadata and retry"
                )
            state = self._state_of(group, TopicPartition(name, read.partition.partition))
            if state.is_new_read(read.leader_epoch, *reader):
                state_epoch = self._next_state_epoch(effects)
                effects.records.append(state.fence(state_epoch, read, *reader))
                group.put(read.partition, state)
        except OttlaError as error:
            return error
        return replace(state.state(), members=group.subscribers(name))

    def _id_of(self, topic_partition: TopicPartition) -> SharePartitionId:
        topic, number = topic_partition
        if self._image.partition(topic_partition) is None:
            raise UnknownTopicOrPartitionError(
                f"there is no partition {number} of topic {topic[:TOPIC_NAME_CHARACTERS_MAX]!r}"
            )
        return SharePartitionId(self._image.topics[topic].topic_id, number)

    def _state_of(self, group: ShareGroup, topic_partition: TopicPartition) -> PartitionState:
        """Return the state, or a new one that the group does not have yet."""
        partition = self._id_of(topic_partition)
        state = group.partitions.get(partition)
        if state is None:
            self._groups.check_room(group.group_id, group.bytes_per_partition)
            state = PartitionState(group.group_id, partition)
            state.apply_erasures(self._image.erasures)
        return state

    def _describe_offsets(self, request: DescribeShareOffsets) -> list[ShareOffset]:
        group = self._groups.share(request.group_id)
        states = {} if group is None else group.partitions
        partitions = request.partitions
        if partitions is None:
            partitions = sorted(
                TopicPartition(self._image.topic_names[topic_id], number)
                for (topic_id, number), state in states.items()
                if state.has_started
            )
        else:
            _check_count(len(partitions), "partitions")
        # Each partition is computed once, however often the request repeats it.
        offsets: dict[TopicPartition, ShareOffset] = {}
        for each in dict.fromkeys(partitions):
            try:
                state = states.get(self._id_of(each))
            except UnknownTopicOrPartitionError as error:
                offsets[each] = ShareOffset(topic_partition=each, error=error)
            else:
                offsets[each] = (
                    ShareOffset(topic_partition=each) if state is None else state.progress(each)
                )
        return [offsets[each] for each in partitions]

    def _alter_offsets(
        self, request: AlterShareOffsets, effects: Effects
    ) -> list[OttlaError | None]:
        _check_count(len(request.offsets), "partitions")
        group = _checked_empty(self._known_or_new(request))
        resets = Effects()
        outcomes = [self._reset(group, each, offset, resets) for each, offset in request.offsets]
        if group.is_unknown and (resets.records or not request.offsets):
            group.raise_epoch(effects)
        effects.records += resets.records
        return outcomes

    def _reset(
        self, group: ShareGroup, topic_partition: TopicPartition, offset: Offset, effects: Effects
    ) -> OttlaError | None:
        if offset < 0:
            return InvalidRequestError(f"the start offset {offset} is negative; specify 0 or more")
        try:
            state = self._state_of(group, topic_partition)
        except OttlaError as error:
            return error
        state_epoch = self._next_state_epoch(effects)
        partition = self._image.topics[topic_partition.topic].partitions[topic_partition.partition]
        effects.records.append(state.reset(state_epoch, offset, partition.leader_epoch))
        group.put(self._id_of(topic_partition), state)
        return None

    def _delete_offsets(self, group: ShareGroup, name: str, effects: Effects) -> OttlaError | None:
        topic = self._image.topics.get(name)
        partitions = [
            partition
            for number in range(0 if topic is None else len(topic.partitions))
            if (partition := self._id_of(TopicPartition(name, number))) in group.partitions
        ]
        if not partitions:
            return UnknownTopicOrPartitionError(
                f"share group {group.group_id[:100]!r} has no offsets for topic "
                f"{name[:TOPIC_NAME_CHARACTERS_MAX]!r}"
            )
        group.discard(partitions, effects)
        return None


def _write(
    group: ShareGroup, write: ShareStateWrite, erasures: Sequence[Erasure], effects: Effects
) -> Result[None]:
    state = group.partitions.get(write.partition)
    if state is None:
        return FencedStateEpochError(
            f"the state of share group {group.group_id[:100]!r} in partition "
            f"{write.partition.partition} of topic {write.partition.topic_id} was deleted; read it "
            "again"
        )
    try:
        record = state.write(write, erasures)
    except OttlaError as error:
        return error
    if record is not None:
        effects.records.append(record)
    return None


def _checked_empty(group: ShareGroup) -> ShareGroup:
    if not group.is_empty:
        raise NonEmptyGroupError(
            f"share group {group.group_id!r} has {counted(group.member_count, 'active member')}; "
            "stop all members before changing its offsets"
        )
    return group


def _check_count(count: int, what: str) -> None:
    if count > PARTITIONS_PER_REQUEST_MAX:
        raise InvalidRequestError(
            f"the request has {count} {what}; specify at most {PARTITIONS_PER_REQUEST_MAX}"
        )


def _check_heartbeat(request: ShareHeartbeat) -> None:
    if not request.member_id:
        raise InvalidRequestError("the heartbeat has no member id; generate one and keep using it")
    if request.rack_id == "":
        raise InvalidRequestError("the rack id of the heartbeat is empty; omit it instead")
    if request.member_epoch < ConsumerJoin.LEAVE:
        raise InvalidRequestError(f"{request.member_epoch} is not a valid member epoch")
    names = request.subscribed_topic_names or ()
    if request.member_epoch == ConsumerJoin.JOIN and not names:
        raise InvalidRequestError("a joining member must specify the topics that it subscribes to")
    texts = (request.member_id, request.rack_id or "", request.client_id, *names)
    if (longest := max(map(len, texts))) > _ID_CHARACTERS_MAX:
        raise InvalidRequestError(
            f"an id or name of {longest} characters is too long; use at most {_ID_CHARACTERS_MAX}"
        )
    _check_count(len(names), "topics")
    if sum(map(len, names)) > CONSUMER_SUBSCRIPTION_BYTES_MAX // 4:
        raise InvalidRequestError(
            f"a subscription to {len(names)} topics is too large; subscribe to fewer topics"
        )
