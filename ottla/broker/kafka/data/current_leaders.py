"""The current leaders, which a response includes with its errors (KIP-951).

A client that calls the wrong broker learns the right one, with its address for the client's
listener, from the error itself, and needs no metadata request.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple, Protocol

from ottla.broker.kafka.handling import Connection
from ottla.common.config.addresses import Address
from ottla.model.errors import FencedLeaderEpochError, NotLeaderOrFollowerError
from ottla.model.ids import NO_BROKER, BrokerId, LeaderEpoch, TopicPartition
from ottla.model.image import BrokerImage, ClusterImage

AddressOf = Callable[[BrokerImage, Connection], Address | None]
"""Returns a broker's address for a connection's listener, or ``None`` if it lacks that listener."""

CODES: Final = (NotLeaderOrFollowerError.code, FencedLeaderEpochError.code)
"""The errors that come with a leader."""


class Cluster(Protocol):
    """The part of the cluster service that these handlers use."""

    @property
    def image(self) -> ClusterImage:
        """This broker's current metadata."""


class Leader(NamedTuple):
    """The leader of a partition."""

    broker_id: BrokerId
    epoch: LeaderEpoch


class Endpoint(NamedTuple):
    """A broker's address and rack."""

    broker_id: BrokerId
    address: Address
    rack: str | None


class CurrentLeaders:
    """Looks up leaders and their addresses in the current metadata."""

    def __init__(self, cluster: Cluster, address_of: AddressOf) -> None:
        self._cluster = cluster
        self._address_of = address_of

    def is_visible(self, topic: str) -> bool:
        """Whether the topic exists, and the caller may describe it."""
        return topic in self._cluster.image.topics

    def of(self, topic_partition: TopicPartition) -> Leader | None:
        """Return the leader of a partition; ``None`` if it has none."""
        partition = self._cluster.image.partition(topic_partition)
        if partition is None or partition.leader == NO_BROKER:
            return None
        return Leader(partition.leader, partition.leader_epoch)

    def endpoints(
        self, broker_ids: Iterable[BrokerId], connection: Connection
    ) -> Iterator[Endpoint]:
        """Yield the addresses of these brokers, without those that the client cannot reach."""
        brokers = self._cluster.image.brokers
        for broker_id in broker_ids:
            broker = brokers.get(broker_id)
            address = None if broker is None else self._address_of(broker, connection)
            if broker is not None and address is not None:
                yield Endpoint(broker_id, address, broker.rack or None)
