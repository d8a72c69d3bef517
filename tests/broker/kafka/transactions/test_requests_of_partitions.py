"""Markers of tools and offsets of transactions mean the same in every version."""

from collections.abc import Sequence
from typing import Any

import pytest

from ottla.broker.kafka.data.write_txn_markers import WriteTxnMarkersHandler
from ottla.broker.kafka.groups.txn_offset_commit import TxnOffsetCommitHandler
from ottla.broker.kafka.handling import Connection, RequestContext
from ottla.cluster.api.transactions import Outcome, TransactionMarker
from ottla.common.config.addresses import Address
from ottla.common.wire.codec import read_message, read_request, write_message
from ottla.common.wire.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from ottla.common.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)
from ottla.common.wire.schema import Message
from ottla.coordinator.requests import CommitOffsets, CommittingTransaction
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    GroupIdNotFoundError,
    NotCoordinatorError,
    OttlaError,
    StaleMemberEpochError,
    TransactionAbortableError,
    TransactionCoordinatorFencedError,
)
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity
from tests.broker.kafka.groups.server import UNKNOWN_ID, WEB_ID, OneTopic, ScriptedGroups

PRODUCER = ProducerIdentity(ProducerId(7), ProducerEpoch(3))
LOADING, NOT_AVAILABLE, NOT_COORDINATOR, ILLEGAL_GENERATION = 14, 15, 16, 22
INVALID_STATE, FENCED, UNKNOWN_TOPIC_ID, ABORTABLE = 48, 52, 100, 120


async def ask(handler: Any, version: int, request: Message) -> Any:
    """Send a request through the codec of its version, and the response back through it."""
    key = request.API_KEY
    frame = write_message(request, version)
    arrived = read_request(key, version, memoryview(frame), 0)
    connection = Connection(
        listener="PLAINTEXT",
        client=Address("127.0.0.1", 50_000),
        local=Address("127.0.0.1", 9092),
        principal="User:ANONYMOUS",
        number=1,
    )
    context = RequestContext(api_version=version, client_id="client", connection=connection)
    response = await handler(context, arrived)
    return read_message(type(response), version, write_message(response, version))


# --- TxnOffsetCommit ------------------------------------------------------------------------


def commit(version: int, *, topic_id: Any = WEB_ID) -> TxnOffsetCommitRequest:
    partition = TxnOffsetCommitRequestPartition(partition_index=0, committed_offset=5)
    topic = TxnOffsetCommitRequestTopic(partitions=[partition])
    if version >= 6:
        topic.topic_id = topic_id
    else:
        topic.name = "web"
    return TxnOffsetCommitRequest(
        transactional_id="payments",
        group_id="group",
        producer_id=7,
        producer_epoch=3,
        topics=[topic],
    )


async def committed(version: int, outcome: Outcome, **fields: Any) -> tuple[int, ScriptedGroups]:
    groups = ScriptedGroups()
    groups.answers[CommitOffsets] = [outcome]
    handler = TxnOffsetCommitHandler(groups, OneTopic())
    response = await ask(handler, version, commit(version, **fields))
    return response.topics[0].partitions[0].error_code, groups


@pytest.mark.parametrize("version", range(7))
async def test_offsets_are_committed_in_the_producers_transaction(version: int) -> None:
    code, groups = await committed(version, None)

    (requested,) = groups.requested
    assert isinstance(requested, CommitOffsets)
    assert requested.transaction == CommittingTransaction("payments", PRODUCER, version >= 5)
    assert requested.is_of_no_member
    assert [one.topic_partition for one in requested.offsets] == [TopicPartition("web", 0)]
    assert code == 0


@pytest.mark.parametrize(
    ("version", "error", "code"),
    [
        (1, CoordinatorLoadInProgressError, NOT_AVAILABLE),
        (2, CoordinatorLoadInProgressError, LOADING),
        (3, StaleMemberEpochError, ILLEGAL_GENERATION),
        (3, GroupIdNotFoundError, ILLEGAL_GENERATION),
        (3, TransactionAbortableError, INVALID_STATE),
        (4, TransactionAbortableError, ABORTABLE),
        (5, NotCoordinatorError, NOT_COORDINATOR),
    ],
)
async def test_producers_get_errors_that_their_version_knows(
    version: int, error: type[OttlaError], code: int
) -> None:
    assert (await committed(version, error("why")))[0] == code


async def test_topic_that_nothing_has_the_id_of_fails_by_itself() -> None:
    groups = ScriptedGroups()
    groups.answers[CommitOffsets] = []

    handler = TxnOffsetCommitHandler(groups, OneTopic())
    response = await ask(handler, 6, commit(6, topic_id=UNKNOWN_ID))

    assert response.topics[0].partitions[0].error_code == UNKNOWN_TOPIC_ID


# --- WriteTxnMarkers ------------------------------------------------------------------------


class Leader:
    """Writes markers, but for the second partition."""

    def __init__(self) -> None:
        self.written: list[TransactionMarker] = []

    async def write_markers(self, markers: Sequence[TransactionMarker]) -> list[list[Outcome]]:
        self.written += markers
        return [[None, TransactionCoordinatorFencedError("a later one")] for _ in markers]


@pytest.mark.parametrize("version", [1, 2])
async def test_tool_ends_a_transaction_without_a_coordinator(version: int) -> None:
    leader = Leader()
    topic = WritableTxnMarkerTopic(name="web", partition_indexes=[0, 1])
    marker = WritableTxnMarker(producer_id=7, producer_epoch=3, coordinator_epoch=4, topics=[topic])

    response = await ask(
        WriteTxnMarkersHandler(leader), version, WriteTxnMarkersRequest(markers=[marker])
    )

    web = [TopicPartition("web", 0), TopicPartition("web", 1)]
    assert leader.written == [TransactionMarker(PRODUCER, 4, commit=False, partitions=web)]
    (answer,) = response.markers
    assert [one.error_code for one in answer.topics[0].partitions] == [0, FENCED]
