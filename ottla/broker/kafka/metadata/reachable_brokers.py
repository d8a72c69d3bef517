"""The brokers that one client can reach.

A client sees the brokers that are serving and have a listener with the name that it uses. The
others do not exist for it: their partitions have no leader, and their replicas are offline.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ottla.broker.kafka.data.current_leaders import AddressOf
from ottla.broker.kafka.handling import Connection
from ottla.common.config.addresses import Address
from ottla.model.errors import LeaderNotAvailableError, ListenerNotFoundError
from ottla.model.ids import NO_BROKER, BrokerId
from ottla.model.image import BrokerImage, ClusterImage


class ReachableBroker(NamedTuple):
    """A broker and where the client reaches it."""

    broker: BrokerImage
    address: Address


class ReachableBrokers:
    """Those of one image, for one connection."""

    def __init__(self, image: ClusterImage, connection: Connection, address_of: AddressOf) -> None:
        self.listener = connection.listener
        self._image = image
        self._serving: dict[BrokerId, ReachableBroker] = {}
        for broker_id, broker in sorted(image.brokers.items()):
            address = None if broker.fenced else address_of(broker, connection)
            if address is not None:
                self._serving[broker_id] = ReachableBroker(broker, address)

    def __contains__(self, broker_id: BrokerId) -> bool:
        return broker_id in self._serving

    def __iter__(self) -> Iterator[ReachableBroker]:
        """Yield them by id."""
        return iter(self._serving.values())

    @property
    def controller_id(self) -> BrokerId:
        """The broker for changes: the controller, or any other, which forwards them to it."""
        if self._image.controller_id in self._serving:
            return self._image.controller_id
        return next(iter(self._serving), NO_BROKER)

    def offline(self, replicas: Iterable[BrokerId]) -> list[int]:
        """Return those of ``replicas`` that are not there."""
        return [replica for replica in replicas if replica not in self._serving]

    def why_leaderless(self, leader: BrokerId) -> int:
        """Return why a leader cannot be named: the code for a partition that has none to see."""
        broker = self._image.brokers.get(leader)
        if broker is None or broker.fenced:
            return LeaderNotAvailableError.code
        return ListenerNotFoundError.code
