"""Converts the records of classic groups and committed offsets to and from Kafka's format.

:mod:`ottla.common.wire.group_records` has the formats.
"""

import re
from functools import lru_cache
from struct import Struct
from typing import Final, NamedTuple
from uuid import UUID

import msgspec

from ottla.common.wire.group_records import (
    GroupMetadataKey,
    GroupMetadataValue,
    MemberMetadata,
    OffsetCommitKey,
    OffsetCommitValue,
    read_record_key,
    read_record_value,
    write_record_key,
    write_record_value,
)
from ottla.common.wire.schema import NO_UUID
from ottla.coordinator.effects import GroupRecord
from ottla.model.ids import LeaderEpoch, Offset, TopicId, TopicPartition
from ottla.model.mirroring import UNKNOWN_MOVE

_NO_LEADER_EPOCH: Final = LeaderEpoch(-1)
_VERSION_THAT_EXPIRES: Final = 1
"""The version of a commit's value that has an expiry time. It has no leader epoch or topic id, but
neither do the requests that ask for a time of their own."""

_OFFSET_PREFIX: Final = OffsetCommitKey.RECORD_TYPE.to_bytes(2, "big")
_PARTITION: Final = Struct(">i")
"""What the key of a commit ends with."""

_USUAL: Final = Struct(">hqi1sq3s16s")
"""The value of nearly every commit, version 4 without metadata and with a topic id. A new
coordinator reads hundreds of thousands before it can answer, and writes them again now and then."""
_NO_METADATA: Final = b"\x01"
"""The encoded length of empty metadata."""
_TOPIC_ID_FOLLOWS: Final = bytes((1, 0, 16))
"""One tagged field, the one with tag 0, in 16 bytes."""
_TOPIC_ID_AND_MORE_FOLLOW: Final = bytes((2, 0, 16))
_LOG_EPOCH_FOLLOWS: Final = bytes((100, 4))
_LOG_EPOCH: Final = Struct(">2si")
"""The second tagged field, if there is one."""
is_usual: Final = re.compile(
    b"%b.{12}+%b.{8}+(?:%b.{16}+|%b.{16}+%b.{4}+)"
    % (
        re.escape(OffsetCommitValue.VERSION_WRITTEN.to_bytes(2, "big")),
        re.escape(_NO_METADATA),
        re.escape(_TOPIC_ID_FOLLOWS),
        re.escape(_TOPIC_ID_AND_MORE_FOLLOW),
        re.escape(_LOG_EPOCH_FOLLOWS),
    ),
    re.DOTALL,
).fullmatch
"""Whether the value of a commit is sound at a glance, and without metadata."""


class StoredOffset(NamedTuple):
    """One committed offset."""

    offset: Offset
    leader_epoch: LeaderEpoch
    metadata: str
    commit_timestamp_ms: int
    topic_id: TopicId | None
    """The topic's id, or ``None`` if it was not known which topic of that name was meant."""
    expire_timestamp_ms: int | None = None
    """The time at which the offset expires, if its commit set one."""
    log_epoch: LeaderEpoch = _NO_LEADER_EPOCH
    """The partition's leader epoch at the time of a commit that has no ``leader_epoch``."""
    is_mirrored: bool = False
    """Whether a mirror committed it for the group."""
    moved_at: int = UNKNOWN_MOVE
    """The mirror's last offset when the group itself committed in a copy, or -1 if it had none."""


class StoredMember(msgspec.Struct, frozen=True, kw_only=True):
    """One member of a classic group."""

    member_id: str
    group_instance_id: str | None
    client_id: str
    client_host: str
    rebalance_timeout_ms: int
    """The rebalance timeout. Very old brokers stored a negative one to mean the session timeout."""
    session_timeout_ms: int
    subscription: bytes
    """The member's subscription, in the protocol that the group has chosen."""
    assignment: bytes


class StoredGroup(msgspec.Struct, frozen=True, kw_only=True):
    """One generation of a classic group."""

    protocol_type: str
    generation_id: int
    protocol_name: str | None
    leader_id: str | None
    state_since_ms: int
    """-1 in records of very old brokers."""
    members: tuple[StoredMember, ...]


def offset_record(
    group_id: str, topic_partition: TopicPartition, stored: StoredOffset
) -> GroupRecord:
    """Return the record of a commit."""
    key = offset_key(group_id, topic_partition)
    is_plain = not (stored.metadata or stored.is_mirrored) and stored.expire_timestamp_ms is None
    if stored.topic_id is not None and is_plain and stored.moved_at == UNKNOWN_MOVE:
        content = _USUAL.pack(
            OffsetCommitValue.VERSION_WRITTEN,
            stored.offset,
            stored.leader_epoch,
            _NO_METADATA,
            stored.commit_timestamp_ms,
            _TOPIC_ID_FOLLOWS if stored.log_epoch < 0 else _TOPIC_ID_AND_MORE_FOLLOW,
            stored.topic_id.bytes,
        )
        if stored.log_epoch >= 0:
            content += _LOG_EPOCH.pack(_LOG_EPOCH_FOLLOWS, stored.log_epoch)
        return GroupRecord(key, content)
    value = OffsetCommitValue(
        offset=stored.offset,
        leader_epoch=stored.leader_epoch,
        metadata=stored.metadata,
        commit_timestamp_ms=stored.commit_timestamp_ms,
        topic_id=NO_UUID if stored.topic_id is None else stored.topic_id,
        log_epoch=stored.log_epoch if stored.expire_timestamp_ms is None else _NO_LEADER_EPOCH,
        is_mirrored=stored.is_mirrored,
        moved_at=stored.moved_at if stored.expire_timestamp_ms is None else UNKNOWN_MOVE,
    )
    version = None
    if stored.expire_timestamp_ms is not None:
        value.expire_timestamp_ms = stored.expire_timestamp_ms
        version = _VERSION_THAT_EXPIRES
    return GroupRecord(key, write_record_value(value, version))


def offset_tombstone(group_id: str, topic_partition: TopicPartition) -> GroupRecord:
    """Return the record that takes a commit back."""
    return GroupRecord(offset_key(group_id, topic_partition), None)


def offset_key(group_id: str, topic_partition: TopicPartition) -> bytes:
    """Return the key of a commit."""
    topic, partition = topic_partition
    is_short = len(group_id) + len(topic) <= _REMEMBERED_CHARACTERS_MAX
    start = (_remembered_start if is_short else _start_of_offset_key)(group_id, topic)
    return start + _PARTITION.pack(partition)


def _start_of_offset_key(group_id: str, topic: str) -> bytes:
    """Return what comes before the partition, which is the same for many commits in a row."""
    key = write_record_key(OffsetCommitKey(group=group_id, topic=topic, partition=0))
    return key[: -_PARTITION.size]


_REMEMBERED_CHARACTERS_MAX: Final = 400
_remembered_start: Final = lru_cache(maxsize=1024)(_start_of_offset_key)


def split_offset_key(key: bytes) -> tuple[bytes, int] | None:
    """Return a commit's partition, and before it what the keys of its group and topic begin with.

    ``None`` if the record is about something else.
    """
    size = len(key) - _PARTITION.size
    if size <= 0 or not key.startswith(_OFFSET_PREFIX):
        return None
    return key[:size], _PARTITION.unpack_from(key, size)[0]


def read_offset_names(start_of_key: bytes) -> tuple[str, str]:
    """Return group and topic; raises as :func:`read_offset`."""
    about = read_record_key(start_of_key + bytes(_PARTITION.size))
    assert isinstance(about, OffsetCommitKey), about
    return about.group, about.topic


def read_offset(content: bytes) -> StoredOffset:
    """Read the value of a commit. Raises :exc:`~ottla.common.wire.malformed.MalformedError`."""
    if is_usual(content):
        _, offset, leader_epoch, _, committed_ms, _, topic_id = _USUAL.unpack_from(content)
        epoch, log_epoch = max(leader_epoch, _NO_LEADER_EPOCH), _NO_LEADER_EPOCH
        if len(content) > _USUAL.size:
            _, log_epoch = _LOG_EPOCH.unpack_from(content, _USUAL.size)
        return StoredOffset(offset, epoch, "", committed_ms, _topic_id(topic_id), None, log_epoch)
    value = read_record_value(OffsetCommitValue, content)
    return StoredOffset(
        offset=Offset(value.offset),
        leader_epoch=LeaderEpoch(max(value.leader_epoch, _NO_LEADER_EPOCH)),
        metadata=value.metadata,
        commit_timestamp_ms=value.commit_timestamp_ms,
        expire_timestamp_ms=value.expire_timestamp_ms if value.expire_timestamp_ms >= 0 else None,
        topic_id=None if value.topic_id == NO_UUID else TopicId(value.topic_id),
        log_epoch=LeaderEpoch(value.log_epoch),
        is_mirrored=value.is_mirrored,
        moved_at=value.moved_at,
    )


def group_record(group_id: str, stored: StoredGroup) -> GroupRecord:
    """Return the record of a generation."""
    value = GroupMetadataValue(
        protocol_type=stored.protocol_type,
        generation=stored.generation_id,
        protocol=stored.protocol_name,
        leader=stored.leader_id,
        current_state_timestamp_ms=stored.state_since_ms,
        members=[
            MemberMetadata(
                member_id=one.member_id,
                group_instance_id=one.group_instance_id,
                client_id=one.client_id,
                client_host=one.client_host,
                rebalance_timeout_ms=one.rebalance_timeout_ms,
                session_timeout_ms=one.session_timeout_ms,
                subscription=one.subscription,
                assignment=one.assignment,
            )
            for one in stored.members
        ],
    )
    return GroupRecord(_group_key(group_id), write_record_value(value))


def group_tombstone(group_id: str) -> GroupRecord:
    """Return the record that forgets a classic group."""
    return GroupRecord(_group_key(group_id), None)


def read_group(content: bytes) -> StoredGroup:
    """Read the value of a generation. Raises :exc:`~ottla.common.wire.malformed.MalformedError`."""
    value = read_record_value(GroupMetadataValue, content)
    return StoredGroup(
        protocol_type=value.protocol_type,
        generation_id=value.generation,
        protocol_name=value.protocol,
        leader_id=value.leader,
        state_since_ms=value.current_state_timestamp_ms,
        members=tuple(
            StoredMember(
                member_id=one.member_id,
                group_instance_id=one.group_instance_id,
                client_id=one.client_id,
                client_host=one.client_host,
                rebalance_timeout_ms=one.rebalance_timeout_ms,
                session_timeout_ms=one.session_timeout_ms,
                subscription=bytes(one.subscription),
                assignment=bytes(one.assignment),
            )
            for one in value.members
        ),
    )


def _group_key(group_id: str) -> bytes:
    return write_record_key(GroupMetadataKey(group=group_id))


@lru_cache(maxsize=1024)
def _topic_id(content: bytes) -> TopicId | None:
    found = UUID(bytes=content)
    return None if found == NO_UUID else TopicId(found)
