"""``ottla.v1.TransactionMarkers``: serves the coordinators and leaders on other brokers.

A coordinator that gets no response in time resends its markers. The first request may still be in
flight, and would end the producer's next transaction if it arrived after that began. So requests
are numbered, and one that arrives after a later one is rejected. For the other fences, see
:mod:`ottla.cluster.coordination.transactions.transaction_markers`.
"""

import grpc

from ottla.cluster.api.transactions import TransactionMarkersService, TransactionsService
from ottla.cluster.rpc.serving import for_brokers
from ottla.cluster.rpc.transaction_messages import marker, outcomes_message, partition, producer
from ottla.common.grpc.errors import to_message
from ottla.common.runtime.cache import Cache, entry_bytes
from ottla.model.errors import OttlaError, TransactionCoordinatorFencedError
from ottla.model.limits import SMALL_CACHE_BYTES_MAX
from ottla.v1 import transaction_markers_pb2 as pb
from ottla.v1 import transaction_markers_pb2_grpc as pb_grpc


class TransactionMarkersServicer(pb_grpc.TransactionMarkersServicer):
    """Serves both halves to other brokers."""

    def __init__(
        self, markers: TransactionMarkersService, transactions: TransactionsService
    ) -> None:
        self._markers = markers
        self._transactions = transactions
        self._latest: Cache[bytes, int] = Cache(SMALL_CACHE_BYTES_MAX, weigh=entry_bytes)
        """The highest number of a request, by the incarnation of the broker that sent it."""

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_TransactionMarkersServicer_to_server(self, server)

    @for_brokers
    async def WriteMarkers(self, request: pb.WriteMarkersRequest) -> pb.WriteMarkersResponse:
        self._check_number(request)
        results = await self._markers.write_markers(list(map(marker, request.markers)))
        return pb.WriteMarkersResponse(markers=map(outcomes_message, results))

    @for_brokers
    async def AddPartitions(self, request: pb.AddPartitionsRequest) -> pb.AddPartitionsResponse:
        try:
            outcomes = await self._transactions.add_partitions(
                request.transactional_id,
                producer(request.producer_id, request.producer_epoch),
                list(map(partition, request.partitions)),
                verify_only=request.verify_only,
            )
        except OttlaError as error:
            # Not as a status, which would be one of the connection's as well.
            return pb.AddPartitionsResponse(error=to_message(error))
        return pb.AddPartitionsResponse(partitions=outcomes_message(outcomes))

    def _check_number(self, request: pb.WriteMarkersRequest) -> None:
        latest = self._latest.get(request.incarnation_id) or 0
        self._latest.put(request.incarnation_id, max(latest, request.number))
        if request.number <= latest:
            raise TransactionCoordinatorFencedError(
                f"marker request {request.number} of broker {request.broker_id} arrived after "
                f"request {latest}, so it is obsolete"
            )
