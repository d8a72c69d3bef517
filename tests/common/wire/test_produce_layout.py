"""The parts of a Produce request and response agree with the codec, in every version."""

from uuid import UUID

import pytest

from ottla.common.wire.codec import write_message
from ottla.common.wire.messages.produce import (
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
    TopicProduceResponse,
)
from ottla.common.wire.produce_layout import produce_layout

pytestmark = pytest.mark.parametrize("version", range(3, 14))

PERCENT_SIGNS = UUID(bytes=b"%b" * 8)


def topic(*records, name="100%b"):
    data = [PartitionProduceData(index=7 + n, records=each) for n, each in enumerate(records)]
    return TopicProduceData(name=name, topic_id=PERCENT_SIGNS, partition_data=data)


def request_of(*topics, **fields):
    return ProduceRequest(acks=-1, timeout_ms=500, topic_data=list(topics), **fields)


def split(version, request, suffix=b""):
    return produce_layout(version).split(memoryview(write_message(request, version) + suffix))


@pytest.mark.parametrize("transactional_id", [None, "", "shop"])
@pytest.mark.parametrize("size", [1, 126, 127, 20_000])
def test_request_for_one_partition_splits_into_its_prefix_and_its_records(
    version, transactional_id, size
):
    request = request_of(topic(b"r" * size), transactional_id=transactional_id)

    assert split(version, request) == (produce_layout(version).prefix_of(request), b"r" * size)


def test_request_for_no_partition_or_for_several_has_no_prefix(version):
    for topics in ((), (topic(),), (topic(b"a", b"b"),), (topic(b"a"), topic(b"b"))):
        assert produce_layout(version).prefix_of(request_of(*topics)) is None
        assert split(version, request_of(*topics)) is None


def test_request_without_records_or_with_trailing_bytes_is_not_split(version):
    assert split(version, request_of(topic(None))) is None
    assert split(version, request_of(topic(b""))) is None
    assert split(version, request_of(topic(b"a")), suffix=b"\0") is None


def test_truncated_request_is_not_split(version):
    body = memoryview(write_message(request_of(topic(bytes(200))), version))

    assert not any(produce_layout(version).split(body[:end]) for end in range(len(body)))


def test_response_from_the_template_has_the_bytes_that_the_codec_writes(version):
    layout = produce_layout(version)
    request = request_of(
        topic(b"a", b"b"), topic(name="empty"), topic(*[b"c"] * 36, name="n" * 200)
    )
    appended = PartitionProduceResponse(
        index=7, base_offset=37, log_append_time_ms=5, log_start_offset=2
    )
    failed = PartitionProduceResponse(
        error_code=6, error_message="%b", current_leader=LeaderIdAndEpoch(leader_id=1)
    )
    endpoints = [NodeEndpoint(node_id=1, host="there")]
    entries = ([appended, failed], [], [appended] * 36)
    expected = ProduceResponse(
        responses=[
            TopicProduceResponse(name=each.name, topic_id=each.topic_id, partition_responses=parts)
            for each, parts in zip(request.topic_data, entries, strict=True)
        ],
        node_endpoints=endpoints,
    )

    success = layout.appended_entry(7, 37, 5, 2)
    topics = layout.response_template(request) % (success, layout.entry(failed), *[success] * 36)

    assert topics + bytes(4) + layout.response_tail(endpoints) == write_message(expected, version)
    assert layout.response_tail([]) == layout.no_tags
