"""Responses that are put together by hand are those of protobuf, in both directions."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ottla.cluster.replication.follow_response import decode, encode
from ottla.model.errors import CorruptMessageError
from ottla.v1.replication_pb2 import FollowedPartition, FollowResponse

FIELDS = st.builds(FollowedPartition, handle=st.integers(0, 300), rest_bytes=st.integers(0, 2**40))
RECORDS = st.binary(max_size=130) | st.integers(16_370, 16_390).map(bytes)
RESPONSES = st.lists(st.tuples(FIELDS, RECORDS), max_size=4)


def as_message(response):
    message = FollowResponse(partitions=[followed for followed, _ in response])
    for followed, (_, records) in zip(message.partitions, response, strict=True):
        followed.records = bytes(records)
    return message


@given(RESPONSES)
def test_protobuf_reads_what_is_encoded(response):
    assert FollowResponse.FromString(encode(response)) == as_message(response)


@given(RESPONSES)
def test_what_protobuf_writes_is_decoded(response):
    assert as_message(decode(as_message(response).SerializeToString())) == as_message(response)


@given(RESPONSES)
def test_what_is_encoded_is_decoded(response):
    assert decode(encode(response)) == response


def test_batches_are_not_copied_out_of_the_message():
    message = encode([(FollowedPartition(handle=1), b"batches")])

    ((_, records),) = decode(message)

    assert records.obj is message


def test_message_that_is_cut_anywhere_is_refused():
    message = encode([(FollowedPartition(handle=1), bytes(200))])

    for size in range(1, len(message)):
        with pytest.raises(CorruptMessageError):
            decode(message[:size])
