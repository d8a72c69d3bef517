"""The gRPC API of transactions means what the service says."""

from collections.abc import AsyncIterator

import grpc
import pytest

from ottla.cluster.api.gate import Gate
from ottla.cluster.api.transactions import TransactionDescription, TransactionListing
from ottla.coordinator.transactions.requests import AbortOpenTransaction
from ottla.model.errors import ProducerFencedError
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity, TransactionState
from ottla.v1 import transactions_pb2 as pb
from ottla.v1.transactions_pb2_grpc import TransactionsStub
from tests.broker.grpc.fakes import ListedLogs, new_server
from tests.broker.kafka.transactions.scripted import ScriptedTransactions

PRODUCER = ProducerIdentity(ProducerId(7), ProducerEpoch(3))


@pytest.fixture
def transactions() -> ScriptedTransactions:
    return ScriptedTransactions()


@pytest.fixture
async def stub(transactions: ScriptedTransactions) -> AsyncIterator[TransactionsStub]:
    gate = Gate()
    server = new_server(ListedLogs(), gate, transactions)
    port = await server.start("127.0.0.1", 0)
    gate.open()
    async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
        yield TransactionsStub(channel)
    await server.stop(grace_s=0)


async def test_producer_begins_and_ends_with_an_epoch_for_each_transaction(
    transactions: ScriptedTransactions, stub: TransactionsStub
) -> None:
    transactions.producer = PRODUCER
    current = pb.TransactionalProducer(producer_id=7, producer_epoch=2)

    begun = await stub.InitProducer(
        pb.InitTransactionalProducerRequest(transactional_id="pay", timeout_ms=9, current=current)
    )
    first = await stub.InitProducer(pb.InitTransactionalProducerRequest(transactional_id="pay"))
    ended = await stub.End(
        pb.EndTransactionRequest(transactional_id="pay", producer=begun, commit=True)
    )

    assert begun == first == ended == pb.TransactionalProducer(producer_id=7, producer_epoch=3)
    assert transactions.requested == [
        ("init", "pay", 9, (7, 2)),
        ("init", "pay", 0, None),
        ("end", "pay", PRODUCER, True, True),
    ]


async def test_fenced_producer_gets_an_error(
    transactions: ScriptedTransactions, stub: TransactionsStub
) -> None:
    transactions.producer = ProducerFencedError("another took over")

    with pytest.raises(grpc.aio.AioRpcError, match="another took over") as refused:
        await stub.End(pb.EndTransactionRequest(transactional_id="pay"))

    assert refused.value.code() is grpc.StatusCode.FAILED_PRECONDITION


async def test_ids_are_listed_described_and_aborted(
    transactions: ScriptedTransactions, stub: TransactionsStub
) -> None:
    transactions.listed = [TransactionListing("pay", ProducerId(7), TransactionState.ONGOING)]
    transactions.described["pay"] = TransactionDescription(
        transactional_id="pay",
        producer=PRODUCER,
        state=TransactionState.ONGOING,
        timeout_ms=60_000,
        started_at_ms=1_000,
        partitions=[TopicPartition("web", 1)],
    )

    listed = await stub.List(pb.ListTransactionsRequest(states=["Ongoing"]))
    described = await stub.Describe(pb.DescribeTransactionRequest(transactional_id="pay"))
    await stub.Abort(pb.AbortTransactionRequest(transactional_id="pay"))

    assert [(one.transactional_id, one.producer_id, one.state) for one in listed.transactions] == [
        ("pay", 7, "Ongoing")
    ]
    assert (described.state, described.timeout_ms, described.started_at_ms) == (
        "Ongoing",
        60_000,
        1_000,
    )
    assert [(one.topic, one.partition) for one in described.partitions] == [("web", 1)]
    assert transactions.requested == [
        ("list", ["Ongoing"], [], -1, ""),
        ("abort", AbortOpenTransaction(transactional_id="pay")),
    ]
