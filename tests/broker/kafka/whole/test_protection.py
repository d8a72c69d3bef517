"""Kafka's clients get the codes that they expect when a deletion is forbidden."""

import pytest

from ottla.common.wire.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from ottla.common.wire.messages.delete_topics import DeleteTopicsRequest
from tests.broker.kafka.whole.broker import TIMEOUT_MS, WholeBroker, batch

pytestmark = pytest.mark.asyncio(loop_scope="module")

INVALID_REQUEST, POLICY_VIOLATION, TOPIC_DELETION_DISABLED = 42, 44, 73


async def deletion_code(broker, name, version):
    request = DeleteTopicsRequest(topic_names=[name], timeout_ms=TIMEOUT_MS)
    return (await broker.ask(version, request)).responses[0].error_code


async def test_protected_topic_is_neither_deleted_nor_emptied(broker):
    await broker.create("kept", deletion_protection="true")
    await broker.produce(batch(), name="kept")
    topic = DeleteRecordsTopic(name="kept", partitions=[DeleteRecordsPartition(offset=-1)])

    emptied = await broker.ask(2, DeleteRecordsRequest(topics=[topic], timeout_ms=TIMEOUT_MS))

    assert emptied.topics[0].partitions[0].error_code == POLICY_VIOLATION
    assert await deletion_code(broker, "kept", 5) == POLICY_VIOLATION
    assert (await broker.fetch(name="kept")).log_start_offset == 0


async def test_disabled_deletion_is_an_invalid_request_before_version_3():
    broker = await WholeBroker(delete__topic__enable="false").open()
    try:
        await broker.create("web")
        codes = [await deletion_code(broker, "web", version) for version in (2, 3)]
    finally:
        await broker.close()

    assert codes == [INVALID_REQUEST, TOPIC_DELETION_DISABLED]
