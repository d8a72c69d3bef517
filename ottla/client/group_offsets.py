"""Commits, fetches and deletes the offsets of one group."""

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice
from types import MappingProxyType
from typing import Final, NamedTuple

from ottla.client.backoff import Backoff
from ottla.client.coordinators import GroupCoordinator
from ottla.client.rpc import error_from_message
from ottla.model.errors import InvalidRequestError, OttlaError, UnstableOffsetCommitError
from ottla.model.ids import NO_OFFSET, TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.missed_records import Loss
from ottla.v1 import groups_pb2

_log = logging.getLogger(__name__)


UNSTABLE_BACKOFF_MS: Final = 100
"""The delay before refetching an offset that an open transaction is changing; most end soon."""


_NO_OFFSETS: Final = (
    "offsets are {}; pass a dictionary from TopicPartition(topic, partition) to the offset of the "
    "next record to read"
)


class OffsetAndMetadata(NamedTuple):
    """A group's committed position in one partition."""

    offset: int
    """The offset of the next record to read."""

    leader_epoch: int | None = None
    """The leader epoch of the last record read, if known."""

    metadata: str = ""
    """Any text that the application stores with the offset."""


class OffsetState(NamedTuple):
    """What the coordinator knows of a group in one partition."""

    committed: int | None = None
    loss: Loss = Loss()
    pending_producer_id: int | None = None
    """Of an open transaction that has an offset for the partition."""
    pending_since_ms: int = 0


class Committer(NamedTuple):
    """Who commits: a member with its epoch, or none in particular."""

    member_id: str = ""
    member_epoch: int = -1


class ConsumerGroupMetadata(NamedTuple):
    """A group, and the member of it that has processed some records."""

    group_id: str
    member_id: str = ""
    member_epoch: int = -1


EpochBefore = Callable[[int], int | None]
"""Returns the leader epoch of the record that a consumer has read before an offset, if any."""


class MetadataWithEpochs(ConsumerGroupMetadata):
    """Group metadata that also carries leader epochs and topic ids, yet stays a tuple of three."""

    epochs: Mapping[TopicPartition, EpochBefore] = MappingProxyType({})
    topic_ids: Mapping[TopicPartition, bytes] = MappingProxyType({})


async def commit_offsets(
    coordinator: GroupCoordinator,
    offsets: Mapping[TopicPartition, OffsetAndMetadata],
    committer: Committer,
    *,
    transaction: groups_pb2.CommitOffsetsRequest.Transaction | None = None,
    topic_ids: Mapping[TopicPartition, bytes] = MappingProxyType({}),
    forces: bool = False,
    is_reset: bool = False,
    is_mirrored: bool = False,
) -> None:
    """Commit; raises the first error. What was committed before it stays.

    Within a ``transaction``, they count once that is committed. With its id in ``topic_ids``, an
    offset is rejected if its topic has been recreated. With ``forces``, the group's members are
    removed if they read these topics. With ``is_mirrored``, :exc:`NonEmptyGroupError` means that
    the group has moved to this copy.
    """
    for piece in _pieces(offsets.items()):
        request = groups_pb2.CommitOffsetsRequest(
            group_id=coordinator.group_id,
            member_id=committer.member_id,
            member_epoch=committer.member_epoch,
            transaction=transaction,
            force=forces,
            reset=is_reset,
            mirrored=is_mirrored,
        )
        for partition, committed in piece:
            request.partitions.add(
                topic=partition.topic,
                partition=partition.partition,
                offset=committed.offset,
                leader_epoch=committed.leader_epoch,
                metadata=committed.metadata,
                topic_id=topic_ids.get(partition),
            )
        response = await coordinator.call(
            lambda connection: connection.groups.CommitOffsets, request
        )
        for answer in response.partitions:
            if answer.HasField("error"):
                raise error_from_message(answer.error)


async def committed_offsets(
    coordinator: GroupCoordinator, partitions: Iterable[TopicPartition] | None
) -> dict[TopicPartition, OffsetAndMetadata | None]:
    """Return what the group has committed for the partitions, or for all (``None``).

    ``None`` for a partition that it has committed nothing for. Raises the first error.
    """
    committed: dict[TopicPartition, OffsetAndMetadata | None] = {}
    pieces: Iterable[list[TopicPartition]] = ([],) if partitions is None else _pieces(partitions)
    for piece in pieces:
        committed |= await _fetch_offsets(coordinator, piece, require_stable=False)
    return committed


async def offset_states(coordinator: GroupCoordinator) -> dict[TopicPartition, OffsetState]:
    """Return all that the coordinator knows of a group's committed and pending offsets."""
    request = groups_pb2.FetchOffsetsRequest(group_id=coordinator.group_id, include_pending=True)
    return {
        partition: OffsetState(
            None if each.offset == NO_OFFSET else each.offset,
            Loss(each.missed_records, range(each.offset, each.offset + each.accounted_offsets)),
            each.pending.producer_id if each.HasField("pending") else None,
            each.pending.commit_timestamp_ms,
        )
        for partition, each in (await _answers(coordinator, request)).items()
        if each.offset != NO_OFFSET or each.HasField("pending")
    }


async def offsets_and_moves(
    coordinator: GroupCoordinator,
) -> dict[TopicPartition, tuple[int, int | None]]:
    """Return all committed offsets. The group's own in a copy come with the mirror's last one."""
    request = groups_pb2.FetchOffsetsRequest(group_id=coordinator.group_id)
    return {
        partition: (each.offset, each.moved_at if each.HasField("moved_at") else None)
        for partition, each in (await _answers(coordinator, request)).items()
        if each.offset != NO_OFFSET
    }


async def stable_offsets(
    coordinator: GroupCoordinator,
    partitions: Iterable[TopicPartition] | None,
    *,
    reset_policy: str | None = None,
) -> dict[TopicPartition, OffsetAndMetadata | None]:
    """Return what :func:`committed_offsets` does, after transactions that are about to change it.

    A consumer that resumes there passes its ``reset_policy``, and checks for a truncation itself.
    It gets ``None`` for a deleted offset after which it is to start at the end of the log.
    Raises :exc:`UnstableOffsetCommitError` if one is still open after ``request_timeout_ms``.
    """
    committed: dict[TopicPartition, OffsetAndMetadata | None] = {}
    pieces: Iterable[list[TopicPartition]] = ([],) if partitions is None else _pieces(partitions)
    settings = coordinator.settings
    deadline_ms = coordinator.now_ms() + settings.request_timeout_ms
    for piece in pieces:
        backoff = Backoff(min(UNSTABLE_BACKOFF_MS, settings.retry_backoff_ms), UNSTABLE_BACKOFF_MS)
        while True:
            try:
                committed |= await _fetch_offsets(
                    coordinator, piece, require_stable=True, reset_policy=reset_policy
                )
                break
            except UnstableOffsetCommitError:
                if coordinator.now_ms() >= deadline_ms:
                    raise
            await asyncio.sleep(backoff.next_delay_ms() / 1000)
    return committed


async def _fetch_offsets(
    coordinator: GroupCoordinator,
    partitions: Sequence[TopicPartition],
    *,
    require_stable: bool,
    reset_policy: str | None = None,
) -> dict[TopicPartition, OffsetAndMetadata | None]:
    request = groups_pb2.FetchOffsetsRequest(
        group_id=coordinator.group_id,
        require_stable=require_stable,
        verifies_epochs=reset_policy is not None,
        resumes=reset_policy is not None,
    )
    for partition in partitions:
        request.partitions.add(topic=partition.topic, partition=partition.partition)
    committed: dict[TopicPartition, OffsetAndMetadata | None] = {}
    for partition, answer in (await _answers(coordinator, request)).items():
        skips = answer.out_of_range and reset_policy == "latest"
        if skips:
            _log.warning(
                "offset %d of %s was deleted; skipping to the end", answer.offset, partition
            )
        committed[partition] = (
            None
            if answer.offset == NO_OFFSET or skips
            else OffsetAndMetadata(
                answer.offset,
                answer.leader_epoch if answer.HasField("leader_epoch") else None,
                answer.metadata,
            )
        )
    return committed


async def _answers(
    coordinator: GroupCoordinator, request: groups_pb2.FetchOffsetsRequest
) -> dict[TopicPartition, groups_pb2.FetchOffsetsResponse.Partition]:
    response = await coordinator.call(lambda connection: connection.groups.FetchOffsets, request)
    for answer in response.partitions:
        if answer.HasField("error"):
            raise error_from_message(answer.error)
    return {TopicPartition(each.topic, each.partition): each for each in response.partitions}


async def delete_offsets(
    coordinator: GroupCoordinator, partitions: Iterable[TopicPartition]
) -> dict[TopicPartition, OttlaError | None]:
    """Delete what the group has committed; return what came of it for each partition."""
    outcomes: dict[TopicPartition, OttlaError | None] = {}
    for piece in _pieces(partitions):
        request = groups_pb2.DeleteOffsetsRequest(group_id=coordinator.group_id)
        for partition in piece:
            request.partitions.add(topic=partition.topic, partition=partition.partition)
        response = await coordinator.call(
            lambda connection: connection.groups.DeleteOffsets, request
        )
        for answer in response.partitions:
            outcomes[TopicPartition(answer.topic, answer.partition)] = (
                error_from_message(answer.error) if answer.HasField("error") else None
            )
    return outcomes


def offsets_to_commit(
    offsets: Mapping[TopicPartition, int | OffsetAndMetadata],
    epochs: Mapping[TopicPartition, EpochBefore] = MappingProxyType({}),
) -> dict[TopicPartition, OffsetAndMetadata]:
    """Return what an application gave in one form; a plain offset gets its epoch, if known.

    Raises :exc:`InvalidRequestError` for an offset below 0, :exc:`TypeError` for what is none.
    """
    if not isinstance(offsets, Mapping):
        raise TypeError(_NO_OFFSETS.format(type(offsets).__name__))
    given: dict[TopicPartition, OffsetAndMetadata] = {}
    for partition, value in offsets.items():
        committed = OffsetAndMetadata(value) if isinstance(value, int) else value
        if not isinstance(partition, tuple) or not isinstance(committed, OffsetAndMetadata):
            raise TypeError(_NO_OFFSETS.format(f"{{{partition!r}: {value!r}}}"))
        if committed.offset < 0:
            raise InvalidRequestError(
                f"offset {committed.offset} of {TopicPartition(*partition)} cannot be committed; "
                "offsets begin at 0"
            )
        if isinstance(value, int) and partition in epochs:
            committed = OffsetAndMetadata(value, epochs[partition](value))
        given[TopicPartition(*partition)] = committed
    return given


def _pieces[Item](items: Iterable[Item]) -> Iterable[list[Item]]:
    rest = iter(items)
    while piece := list(islice(rest, PARTITIONS_PER_REQUEST_MAX)):
        yield piece
