"""Produce of Kafka appends what was sent, and answers each version as it expects."""

import asyncio
from typing import Any

import pytest

from ottla.broker.kafka.handling import Begun, DisconnectError
from ottla.common.record.batch import RecordBatch, TimestampType, split_batches, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import PRODUCE_TIMEOUT_MAX_MS
from ottla.model.replacing import replace
from tests.broker.kafka.data.server import DataServer, context, produce_response
from tests.cluster.world import ME, OTHER, START_MS, until
from tests.support.batches import batch

NONE, CORRUPT, UNKNOWN_TOPIC, NOT_LEADER, TIMED_OUT, TOO_LARGE = 0, 2, 3, 6, 7, 10
POLICY_VIOLATION = 44
INVALID_ACKS, INVALID_TIMESTAMP, INVALID_REQUEST, OUT_OF_ORDER = 21, 32, 42, 45
INVALID_EPOCH, INVALID_TXN_STATE, STORAGE, UNSUPPORTED_COMPRESSION, INVALID_RECORD = (
    47, 48, 56, 76, 87,
)  # fmt: skip
NOT_ENOUGH_REPLICAS, NOT_ENOUGH_AFTER, UNKNOWN_TOPIC_ID = 19, 20, 100
VERSIONS = range(3, 14)


def numbered(sequence: int, *values: bytes, producer_id: int = 7, epoch: int = 0) -> bytes:
    return batch(
        *(values or (b"v",)), producer_id=producer_id, producer_epoch=epoch, sequence=sequence
    )


def altered(content: bytes, **fields: int) -> bytes:
    """Change fields of the header and give it the right checksum again."""
    (whole,) = split_batches(content)
    return bytes(with_header(replace(whole.header, **fields), whole.records).view)


# --- What is answered -------------------------------------------------------------------------


@pytest.mark.parametrize("version", VERSIONS)
async def test_every_version_gets_the_offset_of_its_first_record(
    kafka_server: DataServer, version: int
) -> None:
    await kafka_server.produced(batch(b"a", b"b"), version=version)

    answer = await kafka_server.produced(version=version)

    assert (answer.index, answer.error_code, answer.base_offset) == (0, NONE, 2)
    assert answer.log_append_time_ms == -1
    assert answer.log_start_offset == (0 if version >= 5 else -1)
    assert (answer.error_message, answer.record_errors, answer.current_leader) == (None, [], None)


async def test_what_is_stored_is_what_was_sent(kafka_server: DataServer) -> None:
    sent = batch(b"a", b"b", codec=Codec.LZ4)

    await kafka_server.produced(sent)

    stored = (await kafka_server.fetched()).records
    assert stored is not None
    assert bytes(stored)[16:] == sent[16:]


async def test_a_topic_is_answered_as_it_was_named(kafka_server: DataServer) -> None:
    by_name = await kafka_server.begin(("web", 1, batch()), version=12)
    by_id = await kafka_server.begin(("web", 1, batch()), version=13)

    assert by_name is not None
    assert by_id is not None
    assert by_name.responses[0].name == "web"
    assert by_id.responses[0].topic_id == kafka_server.topic_id("web")


async def test_requests_are_appended_when_they_are_handled_and_answered_when_committed(
    kafka_server: DataServer,
) -> None:
    kafka_server.world.disk.hold()
    first, second = (kafka_server.begin(("web", 0, batch(value))) for value in (b"1", b"2"))
    assert kafka_server.world.log_end() == 2

    waiting = asyncio.ensure_future(asyncio.gather(first, second))
    await until(lambda: kafka_server.world.disk.waiting)
    assert not waiting.done()
    kafka_server.world.disk.let_go()

    offsets = [
        response.responses[0].partition_responses[0].base_offset
        for response in await waiting
        if response is not None
    ]
    assert offsets == [0, 1]


async def test_acks_1_of_a_single_replica_is_committed_when_it_is_answered(
    kafka_server: DataServer,
) -> None:
    world = kafka_server.world
    world.disk.hold()
    producing = asyncio.ensure_future(kafka_server.produced(acks=1))
    await until(lambda: world.disk.waiting)
    assert len(world.waiters.commits) == 1

    world.disk.let_go()

    assert (await producing).error_code == NONE
    assert world.partition().high_watermark == 1


@pytest.mark.parametrize("acks", [-2, 2, 32_767])
async def test_other_acks_are_refused_in_every_partition(
    kafka_server: DataServer, acks: int
) -> None:
    response = await kafka_server.begin(("web", 0, batch()), ("web", 1, batch()), acks=acks)

    assert response is not None
    codes = [topic.partition_responses[0].error_code for topic in response.responses]
    assert codes == [INVALID_ACKS, INVALID_ACKS]
    assert kafka_server.world.log_end() == 0


async def test_partitions_fail_by_themselves(kafka_server: DataServer) -> None:
    response = await kafka_server.begin(
        ("web", 0, b""), ("web", 1, batch()), ("web", 2, batch()), ("gone", 0, batch()), version=12
    )

    assert response is not None
    codes = [topic.partition_responses[0].error_code for topic in response.responses]
    assert codes == [INVALID_RECORD, NONE, UNKNOWN_TOPIC, UNKNOWN_TOPIC]


async def test_an_unknown_topic_id_is_said_to_be_one(kafka_server: DataServer) -> None:
    answer = await kafka_server.produced(name="gone", version=13)

    assert answer.error_code == UNKNOWN_TOPIC_ID
    assert (answer.base_offset, answer.log_start_offset) == (-1, -1)


async def test_a_partition_named_twice_is_refused(kafka_server: DataServer) -> None:
    response = await kafka_server.begin(("web", 0, batch()), ("web", 0, batch()))

    assert response is not None
    codes = [topic.partition_responses[0].error_code for topic in response.responses]
    assert codes == [INVALID_REQUEST, INVALID_REQUEST]


async def test_a_request_that_is_not_committed_in_time_is_timed_out(
    kafka_server: DataServer,
) -> None:
    kafka_server.world.disk.hold()
    waiting = asyncio.ensure_future(kafka_server.produced(timeout_ms=500))
    await until(lambda: kafka_server.world.disk.waiting)
    kafka_server.world.clock.passed_ms += 501
    kafka_server.world.waiters.commits.expire_due()

    assert (await waiting).error_code == TIMED_OUT


@pytest.mark.parametrize("timeout_ms", [-1, 0, PRODUCE_TIMEOUT_MAX_MS + 1])
async def test_no_timeout_is_refused(kafka_server: DataServer, timeout_ms: int) -> None:
    assert (await kafka_server.produced(timeout_ms=timeout_ms)).error_code == NONE


async def test_too_few_replicas_in_sync_are_an_error_before_anything_is_appended(
    kafka_server: DataServer,
) -> None:
    await kafka_server.world.change_partition(
        "web", 0, replicas=(ME, OTHER), in_sync_replicas=(ME,)
    )
    await kafka_server.world.alter_topic("web", min_insync_replicas="2")

    assert (await kafka_server.produced()).error_code == NOT_ENOUGH_REPLICAS
    assert kafka_server.world.log_end() == 0


# --- What is no batch -------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("records", "code"),
    [
        (None, INVALID_RECORD),
        (b"", INVALID_RECORD),
        (b"short", CORRUPT),
        (batch() + batch(), INVALID_RECORD),
        (batch()[:16] + b"\x01" + batch()[17:], INVALID_RECORD),
        (batch()[:-1], CORRUPT),
        (batch()[:-1] + b"\xff", CORRUPT),
        (altered(batch(), attributes=0x20), INVALID_RECORD),
        (altered(batch(), attributes=0x08), INVALID_TIMESTAMP),
        (altered(batch(), base_offset=1), INVALID_RECORD),
        (altered(batch(), record_count=0), INVALID_RECORD),
        (altered(batch(), last_offset_delta=3), INVALID_RECORD),
        (altered(numbered(0), base_sequence=-1), INVALID_RECORD),
    ],
    ids=[
        "null", "empty", "too short", "two batches", "magic 1", "cut", "wrong checksum",
        "control batch", "log append time", "base offset", "no records", "wrong count",
        "no sequence",
    ],
)  # fmt: skip
async def test_what_is_no_batch_is_refused_with_the_reason(
    kafka_server: DataServer, records: Any, code: int
) -> None:
    response = await kafka_server.begin(("web", 0, records))

    assert isinstance(response, ProduceResponse)
    answer = response.responses[0].partition_responses[0]
    assert answer.error_code == code
    assert answer.error_message
    assert kafka_server.world.log_end() == 0


async def test_a_timestamp_too_far_ahead_is_refused(kafka_server: DataServer) -> None:
    answer = await kafka_server.produced(batch(timestamp_ms=START_MS + 2 * 3_600_000))

    assert answer.error_code == INVALID_TIMESTAMP


@pytest.mark.parametrize("version", VERSIONS)
async def test_zstd_is_taken_from_version_7_on(kafka_server: DataServer, version: int) -> None:
    answer = await kafka_server.produced(batch(bytes(1_000), codec=Codec.ZSTD), version=version)

    assert answer.error_code == (UNSUPPORTED_COMPRESSION if version < 7 else NONE)


async def test_a_transaction_is_refused_whether_the_request_or_the_batch_says_so(
    kafka_server: DataServer,
) -> None:
    by_request = await kafka_server.produced(transactional_id="payments")
    by_batch = await kafka_server.produced(altered(numbered(0), attributes=0x10))

    assert (by_request.error_code, by_batch.error_code) == (INVALID_TXN_STATE, INVALID_TXN_STATE)
    assert kafka_server.world.log_end() == 0


async def test_the_largest_batch_is_the_topics_and_counts_compressed(
    kafka_server: DataServer,
) -> None:
    await kafka_server.world.create_topic("small", max_message_bytes="200")
    zeros = bytes(10_000)

    plain = await kafka_server.produced(batch(zeros), name="small")
    compressed = await kafka_server.produced(batch(zeros, codec=Codec.GZIP), name="small")

    assert (plain.error_code, compressed.error_code) == (TOO_LARGE, NONE)


# --- Idempotent producers ---------------------------------------------------------------------


async def test_any_of_the_last_five_batches_is_answered_as_the_first_time(
    kafka_server: DataServer,
) -> None:
    offsets = [(await kafka_server.produced(numbered(n))).base_offset for n in range(6)]

    again = [(await kafka_server.produced(numbered(n))).base_offset for n in range(1, 6)]

    assert again == offsets[1:]
    assert kafka_server.world.log_end() == 6


async def test_the_sixth_last_batch_is_out_of_order(kafka_server: DataServer) -> None:
    for sequence in range(6):
        await kafka_server.produced(numbered(sequence))

    assert (await kafka_server.produced(numbered(0))).error_code == OUT_OF_ORDER


async def test_sequences_go_on_at_zero_after_the_largest(kafka_server: DataServer) -> None:
    for _attempt in range(2):
        await kafka_server.produced(numbered(2**31 - 2, b"a", b"b"))

    answer = await kafka_server.produced(numbered(0))

    assert (answer.error_code, answer.base_offset) == (NONE, 2)


async def after_rejecting(kafka_server, sequence):
    """Append sequence 0 and reject another as a follower; then lead, and return the connection."""
    connection = context(VERSIONS[-1])
    await kafka_server.produced(numbered(0), on=connection)
    await kafka_server.follow()
    assert (await kafka_server.produced(numbered(sequence), on=connection)).error_code == NOT_LEADER
    await kafka_server.world.change_partition("web", 0, leader=ME, replicas=(ME,))
    return connection


async def test_batch_after_a_transient_rejection_gets_the_same_error(kafka_server):
    on = await after_rejecting(kafka_server, 1)

    sequences = (2, 3, 1, 2, 3, 9)
    codes = [(await kafka_server.produced(numbered(n), on=on)).error_code for n in sequences]

    assert codes == [NOT_LEADER, NOT_LEADER, NONE, NONE, NONE, OUT_OF_ORDER]


async def test_real_gap_is_reported_when_the_rejected_batch_is_retried(kafka_server):
    on = await after_rejecting(kafka_server, 5)

    codes = [(await kafka_server.produced(numbered(n), on=on)).error_code for n in (6, 5, 6)]

    assert codes == [NOT_LEADER, OUT_OF_ORDER, OUT_OF_ORDER]


async def test_full_topic_is_reported_only_when_the_rejected_batch_is_retried(kafka_server):
    on = await after_rejecting(kafka_server, 1)
    await kafka_server.world.alter_topic("web", max_topic_bytes="1")

    codes = [(await kafka_server.produced(numbered(n), on=on)).error_code for n in (2, 1, 2)]

    assert codes == [NOT_LEADER, POLICY_VIOLATION, POLICY_VIOLATION]


async def test_gap_in_a_later_epoch_is_not_masked(kafka_server):
    on = await after_rejecting(kafka_server, 1)

    assert (await kafka_server.produced(numbered(2, epoch=1), on=on)).error_code == OUT_OF_ORDER


async def test_an_unknown_producer_begins_anywhere_with_its_retry(kafka_server: DataServer) -> None:
    codes = [(await kafka_server.produced(numbered(1_234))).error_code for _attempt in range(2)]

    assert codes == [NOT_ENOUGH_REPLICAS, NONE]


async def test_batch_does_not_overtake_one_whose_topic_id_was_unknown(kafka_server):
    first = await kafka_server.produced(numbered(0), name="new")
    await kafka_server.world.create_topic("new")

    second = await kafka_server.produced(numbered(1), name="new")

    assert (first.error_code, second.error_code) == (UNKNOWN_TOPIC_ID, NOT_ENOUGH_REPLICAS)


async def test_a_producer_with_a_new_epoch_begins_at_zero(kafka_server: DataServer) -> None:
    await kafka_server.produced(numbered(0))

    not_at_zero = await kafka_server.produced(numbered(1, epoch=1))
    at_zero = await kafka_server.produced(numbered(0, epoch=1))
    earlier_epoch = await kafka_server.produced(numbered(1, epoch=0))

    codes = (not_at_zero.error_code, at_zero.error_code, earlier_epoch.error_code)
    assert codes == (OUT_OF_ORDER, NONE, INVALID_EPOCH)


async def test_a_batch_of_many_numbered_records_is_followed_by_the_next_number(
    kafka_server: DataServer,
) -> None:
    await kafka_server.produced(numbered(0, b"a", b"b", b"c"))

    assert (await kafka_server.produced(numbered(3, b"d", b"e"))).base_offset == 3


# --- Without an answer ------------------------------------------------------------------------


async def test_without_acknowledgement_there_is_no_answer(kafka_server: DataServer) -> None:
    assert await kafka_server.begin(("web", 0, batch()), acks=0) is None
    assert kafka_server.world.log_end() == 1


@pytest.mark.parametrize("version", [3, 12, 13])
async def test_what_fails_without_acknowledgement_ends_the_connection(
    kafka_server: DataServer, version: int
) -> None:
    with pytest.raises(DisconnectError, match="no response"):
        await kafka_server.begin(("gone", 0, batch()), acks=0, version=version)


# --- Time -------------------------------------------------------------------------------------


async def test_the_broker_says_when_it_stamped_records(kafka_server: DataServer) -> None:
    await kafka_server.world.create_topic("stamped", message_timestamp_type="LogAppendTime")

    by_client = await kafka_server.produced()
    by_broker = await kafka_server.produced(name="stamped")

    assert by_client.log_append_time_ms == -1
    assert by_broker.log_append_time_ms == START_MS
    records = (await kafka_server.fetched(name="stamped")).records
    assert records is not None
    header = RecordBatch.at(records).header
    assert header.timestamp_type is TimestampType.LOG_APPEND_TIME


# --- Present leaders --------------------------------------------------------------------------


@pytest.mark.parametrize("version", VERSIONS)
async def test_a_refusal_names_the_leader_from_version_10_on(
    kafka_server: DataServer, version: int
) -> None:
    await kafka_server.lose_leadership()

    response = await kafka_server.begin(("web", 0, batch()), version=version)

    assert isinstance(response, ProduceResponse)
    answer = response.responses[0].partition_responses[0]
    assert answer.error_code == NOT_LEADER
    if version < 10:
        assert (answer.current_leader, response.node_endpoints) == (None, [])
        return
    assert answer.current_leader is not None
    assert (answer.current_leader.leader_id, answer.current_leader.leader_epoch) == (OTHER, 1)
    (endpoint,) = response.node_endpoints
    assert (endpoint.node_id, endpoint.host, endpoint.port) == (OTHER, "localhost", 9092 + OTHER)


async def waiting_request(kafka_server):
    """Append a batch; return the list that gets its result as soon as the response is ready."""
    both = (ME, OTHER)
    await kafka_server.world.change_partition("web", 0, replicas=both, in_sync_replicas=both)
    data = [PartitionProduceData(index=0, records=batch())]
    topics = [TopicProduceData(name="web", partition_data=data)]
    request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=topics)
    begun, responses = kafka_server.produce_handler(context(12), request), []

    def respond():
        responses.extend(produce_response(begun.build()).responses[0].partition_responses)

    begun.when_ready(respond)
    return responses


async def test_response_is_built_inside_the_commit(kafka_server):
    responses = await waiting_request(kafka_server)
    assert not responses

    kafka_server.world.waiters.commits.advance(TopicPartition("web", 0), 1)

    assert [(each.error_code, each.base_offset) for each in responses] == [(0, 0)]


async def test_request_that_waits_at_a_deposed_leader_names_the_new_one(kafka_server):
    responses = await waiting_request(kafka_server)

    await kafka_server.follow()
    await until(lambda: responses)

    assert (responses[0].error_code, responses[0].current_leader.leader_id) == (NOT_LEADER, OTHER)


async def test_a_leader_that_the_client_cannot_reach_has_no_address(
    kafka_server: DataServer,
) -> None:
    await kafka_server.world.publish(brokers=kafka_server.world.image.brokers)
    await kafka_server.lose_leadership(to=3)

    response = await kafka_server.begin(("web", 0, batch()))

    assert response is not None
    assert response.node_endpoints == []


# --- Recompression ----------------------------------------------------------------------------


async def test_a_topic_that_recompresses_is_prepared_first(kafka_server: DataServer) -> None:
    await kafka_server.world.create_topic("packed", compression_type="gzip")
    request = ProduceRequest(
        acks=-1,
        topic_data=[
            TopicProduceData(
                name="packed", partition_data=[PartitionProduceData(records=batch(bytes(1_000)))]
            )
        ],
    )

    handled = kafka_server.produce_handler(context(12), request)
    assert not isinstance(handled, Begun)
    begun = await handled
    assert isinstance(begun, Begun)
    response = produce_response(await begun.response())

    assert isinstance(response, ProduceResponse)
    assert response.responses[0].partition_responses[0].error_code == NONE
    records = (await kafka_server.fetched(name="packed")).records
    assert records is not None
    assert RecordBatch.at(records).header.codec is Codec.GZIP


# --- Compacted topics ---------------------------------------------------------------------------


def keyed(*keys: bytes | None) -> bytes:
    builder = BatchBuilder(Codec.NONE)
    for key in keys:
        builder.append(key=key, value=b"value", timestamp_ms=START_MS)
    return builder.build()


async def produced_looked_at(
    kafka_server: DataServer, records: bytes, **settings: str
) -> PartitionProduceResponse:
    """Produce to a new topic whose settings make the broker read the records."""
    await kafka_server.world.create_topic("table", **settings)
    return await kafka_server.produced(records, name="table")


async def test_records_without_keys_are_pointed_out_in_a_compacted_topic(
    kafka_server: DataServer,
) -> None:
    answer = await produced_looked_at(
        kafka_server, keyed(b"a", b"b", None, b"c", None), cleanup_policy="compact"
    )

    assert answer.error_code == INVALID_RECORD
    assert [error.batch_index for error in answer.record_errors] == [2, 4]


async def test_records_that_are_too_old_are_pointed_out_with_the_reason(
    kafka_server: DataServer,
) -> None:
    builder = BatchBuilder()
    for at_ms in (START_MS, START_MS - 1001, START_MS):
        builder.append(key=None, value=b"v", timestamp_ms=at_ms)

    answer = await produced_looked_at(
        kafka_server, builder.build(), message_timestamp_before_max_ms="1000"
    )

    assert answer.error_code == INVALID_TIMESTAMP
    (error,) = answer.record_errors
    assert error.batch_index == 1
    assert str(START_MS - 1001) in (error.batch_index_error_message or "")


async def test_of_a_batch_with_a_record_without_a_key_nothing_is_appended(
    kafka_server: DataServer,
) -> None:
    await produced_looked_at(kafka_server, keyed(b"a", None), cleanup_policy="compact")

    assert kafka_server.world.partition("table").log.log_end_offset == 0


async def test_records_with_keys_are_appended_to_a_compacted_topic(
    kafka_server: DataServer,
) -> None:
    answer = await produced_looked_at(kafka_server, keyed(b"a", b"b"), cleanup_policy="compact")

    assert answer.error_code == NONE
    assert kafka_server.world.partition("table").log.log_end_offset == 2
