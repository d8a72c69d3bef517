"""A producer that is stuck with the offsets of its transaction is hung up on, and no other."""

from ottla.broker.kafka.apis import transaction_apis
from ottla.broker.kafka.network.connection import KAFKA_ANNOUNCED_OFFSETS_TIME_MAX_MS
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from tests.broker.kafka.network.servers import Client, MakeServer, Server, hung_up_after
from tests.broker.kafka.transactions.scripted import ScriptedTransactions


async def having_announced(
    make: MakeServer, transactions: ScriptedTransactions
) -> tuple[Server, Client]:
    server = await make(others=transaction_apis(transactions))
    client = await server.connect()
    client.send(AddOffsetsToTxnRequest(transactional_id="payments", group_id="readers"), 0)
    await client.receive(ApiKey.ADD_OFFSETS_TO_TXN, 0)
    return server, client


async def test_producer_whose_offsets_do_not_arrive_is_hung_up_on(make: MakeServer) -> None:
    server, client = await having_announced(make, ScriptedTransactions())

    assert await hung_up_after(server, client, KAFKA_ANNOUNCED_OFFSETS_TIME_MAX_MS)


async def test_producer_whose_offsets_have_arrived_may_take_its_time(make: MakeServer) -> None:
    transactions = ScriptedTransactions()
    server, client = await having_announced(make, transactions)
    transactions.offsets_are_missing = False
    for _ in range(3):
        await server.kafka_server.check_timeouts(KAFKA_ANNOUNCED_OFFSETS_TIME_MAX_MS)

    client.beat(1)

    assert await client.beaten() == 1
