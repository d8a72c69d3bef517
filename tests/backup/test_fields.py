"""The batches of a fetch response are found without decoding it."""

import pytest

from ottla.grpc_common.fields import take_field
from ottla.v1.log_pb2 import PartitionFetched


@pytest.mark.parametrize("batches", [b"", b"\x3a" * 300])
def test_field_is_separated_from_those_before_and_after_it(batches):
    others = {"topic": "web", "partition": -1, "high_watermark": 2**62, "next_offset": 58}
    message = PartitionFetched(batches=batches, **others).SerializeToString()

    rest, content = take_field(memoryview(message), PartitionFetched.BATCHES_FIELD_NUMBER)

    assert (PartitionFetched.FromString(rest), content) == (PartitionFetched(**others), batches)
