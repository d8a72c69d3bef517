"""Calls to other brokers for transactions; see ``transaction_markers.proto``.

A coordinator has leaders write markers, and leaders ask coordinators whether partitions are part of
a transaction. Marker requests are numbered (:mod:`ottla.cluster.rpc.transaction_markers_servicer`),
so a coordinator must have at most one in flight to each leader.
"""

import itertools
from collections.abc import Callable, Collection, Sequence
from typing import Final

from ottla.cluster.api.transactions import (
    Outcome,
    TransactionMarker,
    TransactionMarkersService,
    TransactionsService,
)
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.transaction_messages import marker_message, outcomes, partition_message
from ottla.common.config.addresses import Address
from ottla.model.errors import (
    error_for,
)
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.limits import MARKER_COMMIT_TIMEOUT_MS
from ottla.model.transactions import ProducerIdentity
from ottla.v1 import transaction_markers_pb2 as pb
from ottla.v1 import transaction_markers_pb2_grpc as pb_grpc

TRANSACTION_VERIFY_TIMEOUT_MS: Final = 5_000
"""How long a leader waits for a coordinator to verify a transaction. The producer's connection
waits meanwhile.
"""

ROUND_TRIP_MS: Final = 2_000
"""The time for a call and its response, in addition to that for committing the markers."""

AddressOf = Callable[[BrokerId], Address]
"""Where a broker is; raises :exc:`BrokerNotAvailableError`."""


class RemoteMarkers:
    """The leaders of partitions, on other brokers."""

    def __init__(
        self,
        channels: BrokerChannels,
        address_of: AddressOf,
        *,
        broker_id: BrokerId,
        incarnation_id: bytes,
    ) -> None:
        """Ask as ``broker_id`` with ``incarnation_id``."""
        self._channels = channels
        self._address_of = address_of
        self._broker_id = broker_id
        self._incarnation_id = incarnation_id
        self._numbers = itertools.count(1)

    def at(self, broker_id: BrokerId) -> TransactionMarkersService:
        """Return the service of another broker."""
        return _MarkersOfBroker(self, broker_id)

    async def write_markers(
        self, broker_id: BrokerId, markers: Sequence[TransactionMarker]
    ) -> list[list[Outcome]]:
        """Have a broker write markers; raises :exc:`BrokerNotAvailableError`."""
        request = pb.WriteMarkersRequest(
            markers=map(marker_message, markers),
            incarnation_id=self._incarnation_id,
            number=next(self._numbers),
            broker_id=self._broker_id,
        )
        response = await self._channels.call(
            self._address_of(broker_id),
            lambda it: pb_grpc.TransactionMarkersStub(it).WriteMarkers,
            request,
            timeout_ms=MARKER_COMMIT_TIMEOUT_MS + ROUND_TRIP_MS,
        )
        return [outcomes(each) for each in response.markers]


class _MarkersOfBroker:
    def __init__(self, remote: RemoteMarkers, broker_id: BrokerId) -> None:
        self._remote = remote
        self._broker_id = broker_id

    async def write_markers(self, markers: Sequence[TransactionMarker]) -> list[list[Outcome]]:
        return await self._remote.write_markers(self._broker_id, markers)


class BrokerTransactionCoordinators:
    """Asks the coordinator of a transactional id, here or on another broker.

    See
    :class:`~ottla.cluster.coordination.transactions.transaction_verification.TransactionCoordinators`.
    """

    def __init__(
        self,
        here: Callable[[], TransactionsService],
        channels: BrokerChannels,
        address_of: AddressOf,
        *,
        broker_id: BrokerId,
    ) -> None:
        """Ask as ``broker_id``; ``here`` returns its own service."""
        self._here = here
        self._channels = channels
        self._address_of = address_of
        self._broker_id = broker_id

    async def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerIdentity,
        partitions: Collection[TopicPartition],
        *,
        verify_only: bool = False,
    ) -> list[Outcome]:
        """Raises what the coordinator raises, and :exc:`BrokerNotAvailableError`."""
        here = self._here()
        coordinator = await here.coordinator_of(transactional_id)
        if coordinator == self._broker_id:
            return await here.add_partitions(
                transactional_id, producer, partitions, verify_only=verify_only
            )
        request = pb.AddPartitionsRequest(
            transactional_id=transactional_id,
            producer_id=producer.producer_id,
            producer_epoch=producer.epoch,
            partitions=map(partition_message, partitions),
            verify_only=verify_only,
            broker_id=self._broker_id,
        )
        response = await self._channels.call(
            self._address_of(coordinator),
            lambda it: pb_grpc.TransactionMarkersStub(it).AddPartitions,
            request,
            timeout_ms=TRANSACTION_VERIFY_TIMEOUT_MS,
        )
        if response.HasField("error"):
            raise error_for(response.error.code, response.error.message)
        return outcomes(response.partitions)
