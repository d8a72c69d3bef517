"""``AddPartitionsToTxn``: partitions that a producer is about to write to in its transaction."""

from collections.abc import Collection
from itertools import groupby

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.broker.kafka.transactions.common import code_for, identity, partitions_of
from ottla.cluster.api.transactions import Outcome, TransactionsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopicResult,
)
from ottla.model.errors import OperationNotAttemptedError, OttlaError, TopicAuthorizationError
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import INTERNAL_TOPICS


class AddPartitionsToTxnHandler:
    """Later versions are for brokers among themselves, which have calls of their own.

    If one partition does not exist or is internal, none is added. Only ``AddOffsetsToTxn`` and the
    brokers themselves add partitions of ``__consumer_offsets``.
    """

    api = Api(ApiKey.ADD_PARTITIONS_TO_TXN, 0, 3)

    def __init__(self, transactions: TransactionsService) -> None:
        self._transactions = transactions

    async def __call__(
        self, context: RequestContext, request: AddPartitionsToTxnRequest
    ) -> AddPartitionsToTxnResponse:
        """Add all or none; an error of the producer is that of every partition."""
        topics = request.v3_and_below_topics
        named = [TopicPartition(one.name, number) for one in topics for number in one.partitions]
        try:
            partitions = partitions_of((one.name, one.partitions) for one in topics)
            outcomes = _internal_refusals(partitions) or await self._transactions.add_partitions(
                request.v3_and_below_transactional_id,
                identity(request.v3_and_below_producer_id, request.v3_and_below_producer_epoch),
                partitions,
            )
            codes = {
                partition: 0 if outcome is None else code_for(outcome, context.api_version)
                for partition, outcome in zip(partitions, outcomes, strict=True)
            }
        except OttlaError as error:
            codes = dict.fromkeys(named, code_for(error, context.api_version))
        return AddPartitionsToTxnResponse(
            results_by_topic_v3_and_below=[
                AddPartitionsToTxnTopicResult(
                    name=name,
                    results_by_partition=[
                        AddPartitionsToTxnPartitionResult(
                            partition_index=one.partition, partition_error_code=codes[one]
                        )
                        for one in partitions
                    ],
                )
                for name, partitions in groupby(named, lambda one: one.topic)
            ]
        )


def _internal_refusals(partitions: Collection[TopicPartition]) -> list[Outcome]:
    """Return each partition's error if one of them is internal; otherwise nothing."""
    if INTERNAL_TOPICS.isdisjoint(one.topic for one in partitions):
        return []
    internal = TopicAuthorizationError("clients cannot add an internal topic to a transaction")
    others = OperationNotAttemptedError("another partition in the request was rejected")
    return [internal if one.topic in INTERNAL_TOPICS else others for one in partitions]
