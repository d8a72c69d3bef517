"""Packed messages and those with a message per partition carry the same."""

import subprocess
import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ottla.cluster.replicas.partitions.sent import Sent
from ottla.cluster.replicas.replication.follow_messages import (
    ACKNOWLEDGEMENT,
    acknowledgements_of,
    decode,
    encode,
)
from ottla.model.errors import CorruptMessageError, InvalidRequestError
from ottla.v1.replication_pb2 import (
    DivergingEpoch,
    FollowedPartition,
    FollowRequest,
    FollowResponse,
)

OFFSETS = st.integers(0, 2**63 - 1)
RECORDS = st.binary(max_size=130) | st.integers(16_320, 16_390).map(bytes)
SENT = st.builds(Sent, *[st.integers(0, 2**32 - 1)] * 2, *[OFFSETS] * 5, RECORDS)
DIVERGED = FollowedPartition(handle=7, diverging=DivergingEpoch(epoch=1, end_offset=2))
RESPONSES = st.builds(
    list.__add__, st.lists(st.just(DIVERGED), max_size=2), st.lists(SENT, max_size=4)
)


@pytest.mark.extended
@given(response=RESPONSES)
def test_what_is_encoded_is_decoded(response):
    assert decode(encode(response)) == response


def test_packed_response_is_ordinary_protobuf():
    message = FollowResponse.FromString(encode([DIVERGED, Sent(1, 2, records=b"ab")]))

    assert (list(message.partitions), message.packed[-2:]) == ([DIVERGED], b"ab")


def test_batches_are_not_copied_out_of_the_message():
    message = encode([Sent(1, 1, records=b"batches")])

    (sent,) = decode(message)

    assert sent.records.obj is message


def test_message_that_is_cut_anywhere_is_rejected():
    message = encode([Sent(1, 1, records=bytes(200))])

    for size in range(1, len(message)):
        with pytest.raises(CorruptMessageError):
            decode(message[:size])


def test_unread_rows_of_a_round_can_be_garbage_collected():
    program = """
import gc
from ottla.cluster.replicas.rounds.messages import ROUND_ROW, decode_round, encode_round

gc.collect()
cycle = [decode_round(encode_round(1, [ROUND_ROW.pack(1, 2, 3)], b""))]
cycle.append(cycle)  # as between an exception and its frames
del cycle
gc.collect()
"""

    result = subprocess.run([sys.executable, "-c", program], capture_output=True, check=False)

    assert (result.returncode, result.stderr) == (0, b"")


def test_packed_acknowledgements_are_read():
    request = FollowRequest(packed_acknowledgements=ACKNOWLEDGEMENT.pack(1, 2, 30, 4) * 2)

    assert list(acknowledgements_of(request)) == [(1, 2, 30, 4)] * 2


def test_half_an_acknowledgement_is_rejected():
    with pytest.raises(InvalidRequestError, match="24 bytes each"):
        acknowledgements_of(FollowRequest(packed_acknowledgements=bytes(30)))
