"""Which broker a partition is read from: its leader, or a follower in the reader's rack (KIP-392).

A leader that knows the consumer's rack returns a preferred read replica along with its records.
That preference applies

    * while the broker that sent it leads: a new leader is asked first, and makes its own choice;
    * while the metadata shows the follower as alive and in sync;
    * for ``metadata_max_age_ms``; then the leader is asked again, in case there is a nearer one;
    * until a read from the follower fails.

A leader cannot know whether a consumer can reach a follower. After a follower fails, the consumer
avoids it for a while and reads from the leader, even if the leader keeps naming it.

No clock and no network: times are milliseconds of the caller's clock.
"""

from dataclasses import dataclass
from typing import Final

from ottla.client.cluster_metadata import ClusterMetadata, PartitionLeader
from ottla.model.ids import TopicPartition

DISTRUST_MS: Final = 10_000
"""How long a follower that failed a reader is not asked by it again: long enough that trying costs
nothing to speak of, short against how long a broker is away."""


@dataclass(frozen=True, slots=True)
class _Name:
    """A follower that a leader named."""

    broker_id: int
    leader: PartitionLeader
    until_ms: float


class ReadReplicas:
    """The replica that the leader named, for each partition that is read."""

    def __init__(self, *, lease_ms: float) -> None:
        """Keep a name for so long."""
        self._lease_ms = lease_ms
        self._names: dict[TopicPartition, _Name] = {}
        self._distrusted: dict[TopicPartition, tuple[int, float]] = {}
        # Who failed, and until when that counts.

    def named(
        self,
        partition: TopicPartition,
        broker_id: int | None,
        leader: PartitionLeader,
        now_ms: float,
    ) -> None:
        """Take the replica that ``leader`` names; ``None``: only itself."""
        distrusted, until_ms = self._distrusted.get(partition, (None, 0.0))
        if broker_id is None or (broker_id == distrusted and now_ms < until_ms):
            self._names.pop(partition, None)
            return
        self._names[partition] = _Name(broker_id, leader, now_ms + self._lease_ms)

    def follower(
        self, partition: TopicPartition, snapshot: ClusterMetadata, now_ms: float
    ) -> int | None:
        """Return the follower to read a partition from; ``None``: read from its leader."""
        name = self._names.get(partition)
        if (
            name is None
            or now_ms >= name.until_ms
            or name.leader != snapshot.leader_of(partition)
            or name.broker_id == name.leader.broker_id
            or name.broker_id not in snapshot.brokers
            or name.broker_id not in snapshot.in_sync_replicas(partition)
        ):
            return None
        return name.broker_id

    def left_ms(self, partition: TopicPartition, now_ms: float) -> float:
        """How long the name of a partition counts yet; 0 without one."""
        name = self._names.get(partition)
        return 0.0 if name is None else max(0.0, name.until_ms - now_ms)

    def dropped(self, partition: TopicPartition) -> None:
        """The follower does not belong to the leader that is known: ask the leader."""
        self._names.pop(partition, None)

    def failed(self, partition: TopicPartition, broker_id: int, now_ms: float) -> None:
        """The follower could not be read from: ask the leader, and do not come back soon."""
        self._names.pop(partition, None)
        self._distrusted[partition] = (broker_id, now_ms + DISTRUST_MS)

    def forget(self, partition: TopicPartition) -> None:
        """The partition is read no more."""
        self._names.pop(partition, None)
        self._distrusted.pop(partition, None)
