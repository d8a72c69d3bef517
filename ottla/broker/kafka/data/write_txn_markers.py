"""``WriteTxnMarkers``: ends a transaction that no longer has a coordinator.

Ottla's brokers use their own call for markers (``transaction_markers.proto``). This
request serves ``kafka-transactions.sh abort``, which identifies a producer by the values from
``DescribeProducers``.
"""

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.request_errors import check_partition_count
from ottla.cluster.api.transactions import TransactionMarker, TransactionMarkersService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from ottla.model.errors import OttlaError
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity


class WriteTxnMarkersHandler:
    api = Api(ApiKey.WRITE_TXN_MARKERS, 1, 2)

    def __init__(self, markers: TransactionMarkersService) -> None:
        self._markers = markers

    async def __call__(
        self, context: RequestContext, request: WriteTxnMarkersRequest
    ) -> WriteTxnMarkersResponse:
        """Respond with each partition's result, once the in-sync replicas have the markers."""
        del context
        markers = list(map(_marker, request.markers))
        try:
            check_partition_count(sum(len(marker.partitions) for marker in markers))
            results = await self._markers.write_markers(markers)
        except OttlaError as error:
            results = [[error] * len(marker.partitions) for marker in markers]
        response = WriteTxnMarkersResponse()
        for requested, outcomes in zip(request.markers, results, strict=True):
            codes = iter([0 if outcome is None else outcome.code for outcome in outcomes])
            entry = WritableTxnMarkerResult(producer_id=requested.producer_id)
            entry.topics = [
                WritableTxnMarkerTopicResult(
                    name=topic.name,
                    partitions=[
                        WritableTxnMarkerPartitionResult(
                            partition_index=number, error_code=next(codes)
                        )
                        for number in topic.partition_indexes
                    ],
                )
                for topic in requested.topics
            ]
            response.markers.append(entry)
        return response


def _marker(requested: WritableTxnMarker) -> TransactionMarker:
    return TransactionMarker(
        producer=ProducerIdentity(
            ProducerId(requested.producer_id), ProducerEpoch(requested.producer_epoch)
        ),
        coordinator_epoch=requested.coordinator_epoch,
        commit=requested.transaction_result,
        partitions=[
            TopicPartition(topic.name, number)
            for topic in requested.topics
            for number in topic.partition_indexes
        ],
    )
