"""The requests of transactional producers mean what the service says, in every version."""

from typing import Any, cast

import pytest

from ottla.broker.kafka.apis import transaction_apis
from ottla.broker.kafka.handling import Connection, RequestContext
from ottla.cluster.api.transactions import TransactionDescription, TransactionListing
from ottla.common.config.addresses import Address
from ottla.common.wire.codec import read_message, read_request, write_message
from ottla.common.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from ottla.common.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
)
from ottla.common.wire.messages.describe_transactions import DescribeTransactionsRequest
from ottla.common.wire.messages.end_txn import EndTxnRequest
from ottla.common.wire.messages.list_transactions import ListTransactionsRequest
from ottla.common.wire.schema import Message
from ottla.model.errors import (
    ConcurrentTransactionsError,
    CoordinatorLoadInProgressError,
    OperationNotAttemptedError,
    ProducerFencedError,
    TransactionalIdNotFoundError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity, TransactionState
from tests.broker.kafka.transactions.scripted import ScriptedTransactions

PRODUCER = ProducerIdentity(ProducerId(7), ProducerEpoch(3))
FENCED, OLD_FENCED = 90, 47


@pytest.fixture
def transactions() -> ScriptedTransactions:
    return ScriptedTransactions()


async def ask(transactions: ScriptedTransactions, version: int, request: Message) -> Any:
    """Send a request through the codec of its version, and the response back through it."""
    key = request.API_KEY
    frame = write_message(request, version)
    arrived = read_request(key, version, memoryview(frame), 0)
    (api,) = [one for one in transaction_apis(transactions) if one.api_key == key]
    assert api.min_version <= version <= api.max_version
    context = RequestContext(
        api_version=version,
        client_id="client",
        connection=Connection(
            listener="PLAINTEXT",
            client=Address("127.0.0.1", 50_000),
            local=Address("127.0.0.1", 9092),
            principal="User:ANONYMOUS",
            number=1,
        ),
    )
    response = await cast("Any", api.handler(context, arrived))
    return read_message(type(response), version, write_message(response, version))


def addition() -> AddPartitionsToTxnRequest:
    return AddPartitionsToTxnRequest(
        v3_and_below_transactional_id="payments",
        v3_and_below_producer_id=7,
        v3_and_below_producer_epoch=3,
        v3_and_below_topics=[
            AddPartitionsToTxnTopic(name="web", partitions=[0, 1]),
            AddPartitionsToTxnTopic(name="pay", partitions=[5]),
        ],
    )


def codes(response: Any) -> dict[str, list[tuple[int, int]]]:
    return {
        topic.name: [
            (one.partition_index, one.partition_error_code) for one in topic.results_by_partition
        ]
        for topic in response.results_by_topic_v3_and_below
    }


@pytest.mark.parametrize("version", range(4))
async def test_partitions_are_added(transactions: ScriptedTransactions, version: int) -> None:
    response = await ask(transactions, version, addition())

    partitions = [TopicPartition("web", 0), TopicPartition("web", 1), TopicPartition("pay", 5)]
    assert transactions.requested == [("add", "payments", PRODUCER, partitions, False)]
    assert codes(response) == {"web": [(0, 0), (1, 0)], "pay": [(5, 0)]}


async def test_each_partition_has_its_own_result(transactions: ScriptedTransactions) -> None:
    transactions.outcomes = [
        OperationNotAttemptedError("another is missing"),
        UnknownTopicOrPartitionError("this one"),
        OperationNotAttemptedError("another is missing"),
    ]

    response = await ask(transactions, 3, addition())

    assert codes(response) == {"web": [(0, 55), (1, 3)], "pay": [(5, 55)]}


@pytest.mark.parametrize(("version", "code"), [(1, OLD_FENCED), (2, FENCED)])
async def test_client_is_fenced_in_words_that_it_knows(
    transactions: ScriptedTransactions, version: int, code: int
) -> None:
    fenced = ProducerFencedError("another took over")
    transactions.outcomes = transactions.group = transactions.producer = fenced

    added = await ask(transactions, version, addition())
    group = AddOffsetsToTxnRequest(transactional_id="payments", group_id="readers")
    end = EndTxnRequest(transactional_id="payments")

    assert codes(added) == {"web": [(0, code), (1, code)], "pay": [(5, code)]}
    assert (await ask(transactions, version, group)).error_code == code
    assert (await ask(transactions, version, end)).error_code == code


@pytest.mark.parametrize("version", range(5))
async def test_group_is_added(transactions: ScriptedTransactions, version: int) -> None:
    request = AddOffsetsToTxnRequest(
        transactional_id="payments", producer_id=7, producer_epoch=3, group_id="readers"
    )

    assert (await ask(transactions, version, request)).error_code == 0
    assert transactions.requested == [("group", "payments", PRODUCER, "readers")]


@pytest.mark.parametrize("version", range(6))
async def test_end_raises_the_epoch_for_producers_that_receive_it(
    transactions: ScriptedTransactions, version: int
) -> None:
    transactions.producer = ProducerIdentity(ProducerId(7), ProducerEpoch(4))
    request = EndTxnRequest(
        transactional_id="payments", producer_id=7, producer_epoch=3, committed=True
    )

    response = await ask(transactions, version, request)

    is_second = version == 5
    assert transactions.requested == [("end", "payments", PRODUCER, True, is_second)]
    assert response.error_code == 0
    if is_second:
        assert (response.producer_id, response.producer_epoch) == (7, 4)


async def test_end_that_must_be_repeated_says_so(transactions: ScriptedTransactions) -> None:
    transactions.producer = ConcurrentTransactionsError("not yet")

    response = await ask(transactions, 5, EndTxnRequest(transactional_id="payments"))

    assert (response.error_code, response.producer_id, response.producer_epoch) == (51, -1, -1)


async def test_ids_are_listed(transactions: ScriptedTransactions) -> None:
    transactions.listed = [
        TransactionListing("payments", ProducerId(7), TransactionState.PREPARE_COMMIT)
    ]
    request = ListTransactionsRequest(
        state_filters=["PrepareCommit", "Unheard"],
        producer_id_filters=[7],
        duration_filter=60_000,
        transactional_id_pattern="pay.*",
    )

    response = await ask(transactions, 2, request)

    (found,) = response.transaction_states
    assert (found.transactional_id, found.producer_id) == ("payments", 7)
    assert found.transaction_state == "PrepareCommit"
    assert response.unknown_state_filters == ["Unheard"]
    assert transactions.requested == [("list", ["PrepareCommit", "Unheard"], [7], 60_000, "pay.*")]
    assert transactions.reported_gaps


async def test_ids_that_are_being_read_are_not_listed(transactions: ScriptedTransactions) -> None:
    transactions.listed = CoordinatorLoadInProgressError("being read")

    assert (await ask(transactions, 0, ListTransactionsRequest())).error_code == 14


async def test_ids_are_described_one_by_one(transactions: ScriptedTransactions) -> None:
    transactions.described["payments"] = TransactionDescription(
        transactional_id="payments",
        producer=PRODUCER,
        state=TransactionState.ONGOING,
        timeout_ms=60_000,
        started_at_ms=1_000,
        partitions=[TopicPartition("web", 1), TopicPartition("pay", 5), TopicPartition("web", 0)],
    )

    response = await ask(
        transactions, 0, DescribeTransactionsRequest(transactional_ids=["payments", "orders"])
    )

    known, unknown = response.transaction_states
    assert (known.transaction_state, known.transaction_timeout_ms) == ("Ongoing", 60_000)
    assert known.transaction_start_time_ms == 1_000
    assert (known.producer_id, known.producer_epoch) == PRODUCER
    assert [(one.topic, one.partitions) for one in known.topics] == [("pay", [5]), ("web", [0, 1])]
    assert unknown.error_code == TransactionalIdNotFoundError.code
