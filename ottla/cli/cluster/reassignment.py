"""Reassignment plans: their effect on brokers, and their execution in steps.

A move copies all records of a partition to each new replica, so only a few moves run at a time: the
limit applies to each broker that sends (as the leader) or receives. Reordering the same replicas
copies nothing and happens at once.

    waiting ──begin──► under way ──replicas as planned──► done
       │ gone                │ gone, or changed by others
       └────────► dropped ◄──┘

The controller completes the started moves, so the command may exit at any time. Moves that have
not started do not happen; the next command finds the started ones and waits for them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from ottla.client.admin.values import ClusterDescription, PartitionDescription, TopicDescription
from ottla.model.administration import PlannedMove
from ottla.model.ids import TopicPartition
from ottla.model.wording import plural

PartitionsSnapshot = Mapping[TopicPartition, PartitionDescription]
"""The partitions of some topics, or of all."""


@dataclass(frozen=True, slots=True)
class BrokerLoad:
    """What a broker has before a plan runs, and after."""

    broker_id: int
    replicas_before: int
    replicas: int
    leaders_before: int
    leaders: int


def snapshot_of(topics: Iterable[TopicDescription]) -> dict[TopicPartition, PartitionDescription]:
    """Return the partitions of topics by their names."""
    return {
        TopicPartition(topic.name, partition.partition): partition
        for topic in topics
        for partition in topic.partitions
    }


def brings(move: PlannedMove) -> tuple[int, ...]:
    """Return the brokers that get a replica."""
    return tuple(b for b in move.replicas if b not in move.replicas_before)


def takes(move: PlannedMove) -> tuple[int, ...]:
    """Return the brokers that lose theirs."""
    return tuple(b for b in move.replicas_before if b not in move.replicas)


def down_brokers(cluster: ClusterDescription, moves: Iterable[PlannedMove]) -> str:
    """Return ``broker 3 is down`` if a move needs a fenced broker; otherwise an empty string."""
    receiving = {broker_id for move in moves for broker_id in brings(move)}
    down = sorted(b.broker_id for b in cluster.brokers if b.is_fenced and b.broker_id in receiving)
    if not down:
        return ""
    count = len(down)
    return (
        f"{plural(count, 'broker')} {', '.join(map(str, down))} {plural(count, 'is', 'are')} down"
    )


def only_of(moves: Iterable[PlannedMove], brokers: Iterable[int]) -> list[PlannedMove]:
    """Return the moves that bring a replica to one of ``brokers``, or take one from it."""
    wanted = set(brokers)
    return [move for move in moves if wanted.intersection((*brings(move), *takes(move)))]


def under_way(snapshot: PartitionsSnapshot) -> list[PlannedMove]:
    """Return the moves that the cluster is carrying out, by topic and number."""
    return [
        PlannedMove(
            topic_partition=name,
            replicas_before=tuple(r for r in part.replicas if r not in part.adding_replicas),
            replicas=_target(part),
        )
        for name, part in sorted(snapshot.items())
        if part.adding_replicas or part.removing_replicas
    ]


def loads(
    brokers: Iterable[int], snapshot: PartitionsSnapshot, moves: Iterable[PlannedMove]
) -> list[BrokerLoad]:
    """Return what each of ``brokers`` has before ``moves`` and after them, by id.

    Afterwards the first replica leads each partition that was moved; others are led as they are.
    """
    targets = {move.topic_partition: move.replicas for move in moves}
    before: Counter[int] = Counter()
    after: Counter[int] = Counter()
    led_before: Counter[int] = Counter()
    led: Counter[int] = Counter()
    for name, part in snapshot.items():
        target = targets.get(name)
        before.update(part.replicas)
        after.update(_target(part) if target is None else target)
        led_before[part.leader] += 1
        led[part.leader if target is None else target[0]] += 1
    return [
        BrokerLoad(each, before[each], after[each], led_before[each], led[each])
        for each in sorted(set(brokers))
    ]


class Moving:
    """Decides about moves: takes the state of the cluster, returns what to begin."""

    def __init__(
        self, moves: Iterable[PlannedMove], *, begun: Iterable[PlannedMove] = (), at_once: int
    ) -> None:
        """Make ``moves``, at most ``at_once`` that concern any one broker.

        Those that were ``begun`` before are waited for, too.
        """
        self.done: list[PlannedMove] = []
        self.dropped: list[PlannedMove] = []
        """Those that were cancelled elsewhere, or whose topic is gone."""
        self._at_once = at_once
        self._waiting = list(moves)
        self._begun = {move.topic_partition: move for move in begun}
        self._seen = set(self._begun)
        """Those begun that the snapshot has shown to be under way."""

    @property
    def begun(self) -> Sequence[PlannedMove]:
        """Those under way."""
        return list(self._begun.values())

    @property
    def waiting(self) -> Sequence[PlannedMove]:
        """Those that did not begin."""
        return self._waiting

    @property
    def is_finished(self) -> bool:
        """Whether nothing is left to do or to wait for."""
        return not self._begun and not self._waiting

    def step(self, snapshot: PartitionsSnapshot) -> list[PlannedMove]:
        """Take note of how it stands; return what to begin now.

        The snapshot may be older than what was begun last.
        """
        for name, move in list(self._begun.items()):
            self._look_at(name, move, snapshot.get(name))
        busy: Counter[int] = Counter()
        for move in self._begun.values():
            busy.update(_concerned(move, snapshot))
        beginning: list[PlannedMove] = []
        left: list[PlannedMove] = []
        for move in self._waiting:
            if move.topic_partition not in snapshot:
                self.dropped.append(move)
                continue
            concerned = _concerned(move, snapshot)
            if all(busy[broker] < self._at_once for broker in concerned):
                busy.update(concerned)
                beginning.append(move)
            else:
                left.append(move)
        self._waiting = left
        for move in beginning:
            self._begun[move.topic_partition] = move
        return beginning

    def refused(self, topic_partition: TopicPartition) -> None:
        """Take note that a move could not begin."""
        self.dropped.append(self._begun.pop(topic_partition))

    def _look_at(
        self, name: TopicPartition, move: PlannedMove, part: PartitionDescription | None
    ) -> None:
        if part is None:
            self.dropped.append(self._begun.pop(name))
        elif part.adding_replicas or part.removing_replicas:
            self._seen.add(name)
        elif part.replicas == move.replicas:
            self.done.append(self._begun.pop(name))
        elif name in self._seen:
            self.dropped.append(self._begun.pop(name))


def _target(part: PartitionDescription) -> tuple[int, ...]:
    return tuple(r for r in part.replicas if r not in part.removing_replicas)


def _concerned(move: PlannedMove, snapshot: PartitionsSnapshot) -> set[int]:
    """Return the brokers that a move keeps busy: those that receive, and the one that sends."""
    received = set(brings(move))
    part = snapshot.get(move.topic_partition)
    if received and part is not None:
        received.add(part.leader)
    return received
