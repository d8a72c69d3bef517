"""``TxnOffsetCommit``: commits a group's offsets as part of a transaction.

From version 3 on, the request names the group member for which the producer commits. From version 5
on, it also adds the group to the transaction; with earlier versions, the producer first sends
``AddOffsetsToTxn``.
"""

from typing import Final

from ottla.broker.kafka.data.current_leaders import Cluster
from ottla.broker.kafka.groups.common import code_of, names_of, offsets_to_commit
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)
from ottla.coordinator import requests as groups
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    CoordinatorNotAvailableError,
    GroupAuthorizationError,
    GroupIdNotFoundError,
    IllegalGenerationError,
    InvalidTransactionStateError,
    OttlaError,
    StaleMemberEpochError,
    TransactionAbortableError,
    TransactionalIdAuthorizationError,
    UnknownTopicIdError,
)
from ottla.model.ids import (
    ProducerEpoch,
    ProducerId,
)
from ottla.model.transactions import ProducerIdentity

_LOADING_FROM: Final = 2
_ABORTABLE_FROM: Final = 4
_ADDS_GROUP_FROM: Final = 5
_TOPIC_IDS_FROM: Final = 6


class TxnOffsetCommitHandler:
    """From version 6 on topics are named by their ids."""

    api = Api(ApiKey.TXN_OFFSET_COMMIT, 0, 6)

    def __init__(self, service: GroupsService, cluster: Cluster) -> None:
        self._groups = service
        self._cluster = cluster

    async def __call__(
        self, context: RequestContext, request: TxnOffsetCommitRequest
    ) -> TxnOffsetCommitResponse:
        """Answer for each partition by itself, once what is committed is replicated."""
        version = context.api_version
        by_id = version >= _TOPIC_IDS_FROM
        names = names_of(request.topics, self._cluster, by_id=by_id)
        offsets = offsets_to_commit(request.topics, names, by_id=by_id)
        producer = ProducerIdentity(
            ProducerId(request.producer_id), ProducerEpoch(request.producer_epoch)
        )
        commit = groups.CommitOffsets(
            group_id=request.group_id,
            member_id=request.member_id,
            generation_or_member_epoch=request.generation_id_or_member_epoch,
            group_instance_id=request.group_instance_id,
            offsets=offsets,
            transaction=groups.CommittingTransaction(
                request.transactional_id, producer, adds_group=version >= _ADDS_GROUP_FROM
            ),
        )
        of_unknown_id = UnknownTopicIdError.code
        try:
            outcomes = await self._groups.submit(commit)
        except OttlaError as error:
            outcomes = [error] * len(offsets)
            if isinstance(error, GroupAuthorizationError | TransactionalIdAuthorizationError):
                of_unknown_id = error.code
        codes = iter([code_of(_as_known(outcome, version)) for outcome in outcomes])
        return TxnOffsetCommitResponse(
            topics=[
                TxnOffsetCommitResponseTopic(
                    topic_id=topic.topic_id,
                    name=topic.name,
                    partitions=[
                        TxnOffsetCommitResponsePartition(
                            partition_index=partition.partition_index,
                            error_code=of_unknown_id if name is None else next(codes),
                        )
                        for partition in topic.partitions
                    ],
                )
                for topic, name in zip(request.topics, names, strict=True)
            ]
        )


def _as_known(error: OttlaError | None, version: int) -> OttlaError | None:
    """Return the error, or what a producer knows instead of it.

    The API knows generations only, though the group may be one that has epochs.
    """
    if isinstance(error, StaleMemberEpochError | GroupIdNotFoundError):
        return IllegalGenerationError(str(error))
    if version < _LOADING_FROM and isinstance(error, CoordinatorLoadInProgressError):
        return CoordinatorNotAvailableError(str(error))
    if version < _ABORTABLE_FROM and isinstance(error, TransactionAbortableError):
        return InvalidTransactionStateError(str(error))
    return error
