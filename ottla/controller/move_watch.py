"""Follows the reassignments in progress, and finds those that make no progress.

A move makes progress if its new replicas get closer to the end of the leader's log. Copied bytes
would not do as a measure: under a throttle below the write rate they grow for ever.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from ottla.controller.disk_usage import Disks, ReplicaSize
from ottla.controller.elections import available_brokers
from ottla.model.administration import PlannedMove
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.moves import MoveProgress, added_replicas
from ottla.model.wording import counted, duration, named, plural

STALLED_AFTER_MS: Final = 30_000
"""Several times longer than an election, or than a pause for a burst of writes."""

MEASURE_INTERVAL_MS: Final = 2_000
"""Most moves of small partitions finish before their first measurement."""

_NOTHING: Final = ReplicaSize(0, 0)


def moves_in_progress(image: ClusterImage) -> dict[TopicPartition, PlannedMove]:
    """Return the reassignments in progress, sorted by topic and partition."""
    moves = [
        PlannedMove(
            topic_partition=TopicPartition(topic.name, number),
            replicas_before=tuple(r for r in part.replicas if r not in part.adding_replicas),
            replicas=part.target_replicas,
        )
        for topic in image.topics.values()
        for number, part in enumerate(topic.partitions)
        if part.is_reassigning
    ]
    return {move.topic_partition: move for move in sorted(moves, key=lambda m: m.topic_partition)}


def down_brokers(image: ClusterImage, brokers: Iterable[int]) -> str:
    """Return ``broker 3 is down`` if some of ``brokers`` are fenced; otherwise an empty string."""
    known = (image.brokers.get(BrokerId(each)) for each in sorted(set(brokers)))
    down = [broker.broker_id for broker in known if broker is not None and broker.fenced]
    return _in_state(down, "down")


def _in_state(brokers: Sequence[int], state: str) -> str:
    if not (count := len(brokers)):
        return ""
    return f"{plural(count, 'broker')} {named(brokers)} {plural(count, 'is', 'are')} {state}"


def why_not_copying(image: ClusterImage, move: PlannedMove) -> str:
    """Return which missing or demoted broker holds a move up; an empty string if none does."""
    added, partition = added_replicas(move), image.partition(move.topic_partition)
    if added and partition is not None and partition.leader == NO_BROKER:
        return f"{move.topic_partition} has no leader"
    demoted = sorted(available_brokers(image).demoted.intersection(added))
    return down_brokers(image, added) or _in_state(demoted, "demoted")


class _Watched(Struct):
    move: PlannedMove
    measured_at_ms: int
    advanced_at_ms: int
    least_lag: int | None = None
    copied_bytes: int = 0
    total_bytes: int = 0
    stall: str = ""


class MoveWatch:
    """The progress of the reassignments, since this object first saw them."""

    def __init__(self) -> None:
        self._watched: dict[TopicPartition, _Watched] = {}

    def observe(self, moves: Mapping[TopicPartition, PlannedMove], now_ms: int) -> None:
        """Follow exactly these moves from now on."""
        before, self._watched = self._watched, {}
        for name, move in moves.items():
            known = before.get(name)
            is_known = known is not None and known.move == move
            self._watched[name] = before[name] if is_known else _Watched(move, now_ms, now_ms)

    def is_measurement_due(self, now_ms: int) -> bool:
        """Return whether a move has not been measured for the interval."""
        return any(now_ms - w.measured_at_ms >= MEASURE_INTERVAL_MS for w in self._watched.values())

    def measured(self, image: ClusterImage, disks: Disks, now_ms: int) -> list[MoveProgress]:
        """Take a measurement of all moves; return those that have just been found stalled."""
        stalled = []
        for watched in self._watched.values():
            was_stalled = bool(watched.stall)
            _update(watched, image, disks, now_ms)
            if watched.stall and not was_stalled:
                stalled.append(self.describe(image, watched.move))
        return stalled

    def describe(self, image: ClusterImage, move: PlannedMove) -> MoveProgress:
        """Return the progress of a move, which need not have been observed yet."""
        watched = self._watched.get(move.topic_partition)
        if watched is None or watched.move != move:
            watched = _Watched(move, 0, 0)
        return MoveProgress(
            topic_partition=move.topic_partition,
            replicas_before=move.replicas_before,
            replicas=move.replicas,
            copied_bytes=watched.copied_bytes,
            total_bytes=watched.total_bytes,
            problem=why_not_copying(image, move) or watched.stall,
        )


def replica_size(disks: Disks, broker_id: int, name: TopicPartition) -> ReplicaSize:
    """Return the size of a replica; zero if it was not measured."""
    disk = disks.get(BrokerId(broker_id))
    return _NOTHING if disk is None else disk.replicas.get(name, _NOTHING)


def _update(watched: _Watched, image: ClusterImage, disks: Disks, now_ms: int) -> None:
    name, added = watched.move.topic_partition, added_replicas(watched.move)
    partition = image.partition(name)
    assert partition is not None, name
    watched.measured_at_ms = now_ms
    lag = 0
    if all(broker in disks for broker in (partition.leader, *added)):
        source = replica_size(disks, partition.leader, name)
        copies = [replica_size(disks, broker, name) for broker in added]
        watched.total_bytes = source.size_bytes * len(added)
        watched.copied_bytes = sum(min(copy.size_bytes, source.size_bytes) for copy in copies)
        lag = sum(max(0, source.end_offset - copy.end_offset) for copy in copies)
        if watched.least_lag is None or lag < watched.least_lag:
            watched.least_lag, watched.advanced_at_ms = lag, now_ms
    stalled_ms = now_ms - watched.advanced_at_ms
    if stalled_ms < STALLED_AFTER_MS:
        watched.stall = ""
        return
    cause = (
        f"its new replicas are {counted(lag, 'record')} behind; a replication throttle may be "
        "below the write rate"
        if lag
        else "not all of its new replica set is in sync"
    )
    if not lag and partition.indexing_replicas:
        cause = f"broker {partition.indexing_replicas[0]} is still building its key index"
    if lag and (full := [each for each in added if disks[BrokerId(each)].is_exhausted]):
        cause = f"broker {full[0]} has too little free space; free some, or cancel the move"
    watched.stall = f"{name} has made no progress for {duration(stalled_ms)}: {cause}"
