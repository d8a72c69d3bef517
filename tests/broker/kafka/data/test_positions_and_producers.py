"""Epochs end where their records do, prefixes are deleted, producers get ids and are described."""

import asyncio

import pytest

from ottla.common.wire.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsPartitionResult,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from ottla.common.wire.messages.describe_producers import (
    DescribeProducersRequest,
    PartitionResponse,
    TopicRequest,
)
from ottla.common.wire.messages.init_producer_id import (
    InitProducerIdRequest,
    InitProducerIdResponse,
)
from ottla.common.wire.messages.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)
from tests.broker.kafka.data.server import DataServer, arrived, context, received
from tests.cluster.world import START_MS
from tests.support.batches import batch

NONE, OUT_OF_RANGE, UNKNOWN_TOPIC, NOT_LEADER, UNSUPPORTED, INVALID_REQUEST = 0, 1, 3, 6, 35, 42
LOAD_IN_PROGRESS, POLICY_VIOLATION, FENCED_EPOCH, UNKNOWN_EPOCH = 14, 44, 74, 75
INVALID_TOPIC = 17
UNDEFINED = (-1, -1)


async def end_of(
    kafka_server: DataServer, epoch: int, *, current: int = -1, name: str = "web"
) -> EpochEndOffset:
    request = OffsetForLeaderEpochRequest(
        topics=[
            OffsetForLeaderTopic(
                topic=name,
                partitions=[
                    OffsetForLeaderPartition(
                        partition=0, current_leader_epoch=current, leader_epoch=epoch
                    )
                ],
            )
        ]
    )
    response = await kafka_server.offset_for_leader_epoch(context(4), arrived(request, 4))
    return received(response, 4).topics[0].partitions[0]


async def found(kafka_server: DataServer, epoch: int) -> tuple[int, int]:
    end = await end_of(kafka_server, epoch)
    assert end.error_code == NONE
    return end.leader_epoch, end.end_offset


async def delete(
    kafka_server: DataServer, offset: int, name: str = "web"
) -> DeleteRecordsPartitionResult:
    request = DeleteRecordsRequest(
        topics=[
            DeleteRecordsTopic(
                name=name, partitions=[DeleteRecordsPartition(partition_index=0, offset=offset)]
            )
        ]
    )
    response = await kafka_server.delete_records(context(2), arrived(request, 2))
    return received(response, 2).topics[0].partitions[0]


async def described(kafka_server: DataServer, name: str = "web") -> PartitionResponse:
    response = await kafka_server.describe_producers(
        context(0),
        DescribeProducersRequest(topics=[TopicRequest(name=name, partition_indexes=[0])]),
    )
    return response.topics[0].partitions[0]


async def init(kafka_server: DataServer, **fields: object) -> InitProducerIdResponse:
    request = InitProducerIdRequest(**fields)  # type: ignore[arg-type]
    return received(await kafka_server.init_producer_id(context(5), arrived(request, 5)), 5)


@pytest.fixture
async def epochs(kafka_server: DataServer) -> DataServer:
    """Records 0 and 1 of epoch 0, none of epoch 2, 2 and 3 of epoch 5; led in epoch 7."""
    for epoch in (0, 2, 5, 7):
        if epoch:
            await kafka_server.lead_in_epoch(epoch)
        if epoch in (0, 5):
            await kafka_server.produced(batch(b"a", b"b"))
    return kafka_server


# --- Epochs -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("epoch", "expected"),
    [
        (-1, UNDEFINED),
        (0, (0, 2)),
        (1, (0, 2)),
        (2, (0, 2)),
        (4, (0, 2)),
        (5, (5, 4)),
        (6, (5, 4)),
        (7, (7, 4)),
        (8, UNDEFINED),
    ],
)
async def test_an_epoch_ends_where_the_next_one_wrote(
    epochs: DataServer, epoch: int, expected: tuple[int, int]
) -> None:
    assert await found(epochs, epoch) == expected


async def test_no_end_is_below_what_could_be_read(epochs: DataServer) -> None:
    """Whatever epoch a reader has, its position stays where it is."""
    latest = await epochs.listed(-1)
    before = await found(epochs, latest.leader_epoch)
    await epochs.lead_in_epoch(9)

    after = await found(epochs, latest.leader_epoch)

    assert before[1] == after[1] == latest.offset == 4


@pytest.mark.parametrize(("epoch", "expected"), [(0, (0, 0)), (1, (1, 0)), (2, UNDEFINED)])
async def test_an_empty_log_ends_at_its_end_for_all_epochs_there_were(
    kafka_server: DataServer, epoch: int, expected: tuple[int, int]
) -> None:
    await kafka_server.lead_in_epoch(1)

    assert await found(kafka_server, epoch) == expected


async def test_what_was_deleted_ends_where_the_log_begins(epochs: DataServer) -> None:
    await delete(epochs, 3)

    assert await found(epochs, 0) == (0, 3)


@pytest.mark.parametrize(
    ("current", "code"), [(-1, NONE), (6, FENCED_EPOCH), (7, NONE), (8, UNKNOWN_EPOCH)]
)
async def test_a_reader_with_other_metadata_gets_an_error(
    epochs: DataServer, current: int, code: int
) -> None:
    assert (await end_of(epochs, 0, current=current)).error_code == code


async def test_epochs_are_asked_of_the_leader(epochs: DataServer) -> None:
    await epochs.follow()

    end = await end_of(epochs, 0)

    assert (end.error_code, end.leader_epoch, end.end_offset) == (NOT_LEADER, -1, -1)
    assert (await end_of(epochs, 0, name="gone")).error_code == UNKNOWN_TOPIC


# --- Deleting ---------------------------------------------------------------------------------


async def test_minus_one_deletes_what_is_committed(kafka_server: DataServer) -> None:
    await kafka_server.produced(batch(b"a", b"b"))

    result = await delete(kafka_server, -1)

    assert (result.error_code, result.low_watermark) == (NONE, 2)
    assert (await kafka_server.fetched(1)).error_code == OUT_OF_RANGE


@pytest.mark.parametrize("offset", [-2, 3])
async def test_what_is_not_committed_cannot_be_deleted(
    kafka_server: DataServer, offset: int
) -> None:
    await kafka_server.produced(batch(b"a", b"b"))

    result = await delete(kafka_server, offset)

    assert (result.error_code, result.low_watermark) == (OUT_OF_RANGE, -1)


async def test_deleting_less_than_before_changes_nothing(kafka_server: DataServer) -> None:
    await kafka_server.produced(batch(b"a", b"b"))
    await delete(kafka_server, 2)

    assert (await delete(kafka_server, 1)).low_watermark == 2


async def test_what_the_broker_keeps_for_itself_stays(kafka_server: DataServer) -> None:
    await kafka_server.world.create_topic("__consumer_offsets")

    assert (await delete(kafka_server, -1, "__consumer_offsets")).error_code == INVALID_TOPIC


@pytest.mark.parametrize(
    ("policy", "code"), [("compact", POLICY_VIOLATION), ("compact,delete", NONE)]
)
async def test_what_is_only_compacted_stays(
    kafka_server: DataServer, policy: str, code: int
) -> None:
    await kafka_server.world.create_topic("table", cleanup_policy=policy)

    assert (await delete(kafka_server, -1, "table")).error_code == code


async def test_partitions_that_are_not_here_fail_by_themselves(kafka_server: DataServer) -> None:
    assert (await delete(kafka_server, -1, "gone")).error_code == UNKNOWN_TOPIC


# --- Producers --------------------------------------------------------------------------------


async def test_a_producer_goes_on_after_its_records_were_deleted(
    kafka_server: DataServer,
) -> None:
    await kafka_server.produced(batch(b"a", producer_id=7, producer_epoch=0, sequence=0))
    await delete(kafka_server, -1)

    again = await kafka_server.produced(batch(b"b", producer_id=7, producer_epoch=0, sequence=1))

    assert (again.error_code, again.base_offset) == (NONE, 1)


async def test_a_forgotten_producer_goes_on_where_it_is_when_it_retries(
    kafka_server: DataServer,
) -> None:
    await kafka_server.produced(batch(b"a", producer_id=7, producer_epoch=0, sequence=0))
    states = kafka_server.world.partition().log.producer_states
    assert states.expire(START_MS + 2 * 86_400_000) == 1

    late = batch(b"b", producer_id=7, producer_epoch=0, sequence=5)
    await kafka_server.produced(late)

    assert (await kafka_server.produced(late)).error_code == NONE


async def test_producers_are_described_with_their_last_batch(kafka_server: DataServer) -> None:
    await kafka_server.produced(batch(b"a", b"b", producer_id=7, producer_epoch=3, sequence=0))

    (producer,) = (await described(kafka_server)).active_producers

    assert (producer.producer_id, producer.producer_epoch, producer.last_sequence) == (7, 3, 1)
    assert (producer.last_timestamp, producer.current_txn_start_offset) == (START_MS, -1)


async def test_a_partition_without_idempotent_producers_has_none_to_describe(
    kafka_server: DataServer,
) -> None:
    await kafka_server.produced()

    assert (await described(kafka_server)).active_producers == []


async def test_producers_of_a_partition_that_is_not_here_are_an_error(
    kafka_server: DataServer,
) -> None:
    answer = await described(kafka_server, "gone")

    assert answer.error_code == UNKNOWN_TOPIC
    assert answer.error_message


async def test_every_producer_gets_an_id_of_its_own(kafka_server: DataServer) -> None:
    first, second = await asyncio.gather(init(kafka_server), init(kafka_server))

    assert (first.error_code, second.error_code) == (NONE, NONE)
    assert first.producer_id != second.producer_id
    assert (first.producer_epoch, second.producer_epoch) == (0, 0)


async def test_a_producer_that_has_an_id_gets_its_next_epoch(kafka_server: DataServer) -> None:
    fresh = await init(kafka_server)

    raised = await init(
        kafka_server, producer_id=fresh.producer_id, producer_epoch=fresh.producer_epoch
    )

    assert (raised.producer_id, raised.producer_epoch) == (fresh.producer_id, 1)


async def test_without_a_controller_producers_get_a_retriable_error(
    kafka_server: DataServer,
) -> None:
    kafka_server.controller.is_there = False

    assert (await init(kafka_server)).error_code == LOAD_IN_PROGRESS


@pytest.mark.parametrize("half", [{"producer_id": 5}, {"producer_epoch": 0}])
async def test_half_an_identity_is_refused(kafka_server: DataServer, half: dict[str, int]) -> None:
    answer = await init(kafka_server, **half)

    assert (answer.error_code, answer.producer_id, answer.producer_epoch) == (
        INVALID_REQUEST, -1, -1,
    )  # fmt: skip


async def test_transactional_id_gets_its_identity_from_its_coordinator(
    kafka_server: DataServer,
) -> None:
    answer = await init(kafka_server, transactional_id="t", transaction_timeout_ms=60_000)

    assert (answer.error_code, answer.producer_id, answer.producer_epoch) == (0, 7, 0)
    assert kafka_server.transactions.requested == [("init", "t", 60_000, None)]


async def test_empty_transactional_id_is_refused(kafka_server: DataServer) -> None:
    answer = await init(kafka_server, transactional_id="", transaction_timeout_ms=60_000)

    assert answer.error_code == INVALID_REQUEST
