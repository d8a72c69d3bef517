"""The batches of a fetch response or a restore request are found without decoding it."""

import pytest

from ottla.broker.grpc.backups import RestoreRequest
from ottla.common.grpc.fields import take_field
from ottla.common.wire.malformed import MalformedError
from ottla.v1.backups_pb2 import RestoreBatchesRequest
from ottla.v1.log_pb2 import PartitionFetched


@pytest.mark.parametrize("batches", [b"", b"\x3a" * 300])
def test_field_is_separated_from_those_before_and_after_it(batches):
    others = {"topic": "web", "partition": -1, "high_watermark": 2**62, "next_offset": 58}
    message = PartitionFetched(batches=batches, **others).SerializeToString()

    rest, content = take_field(memoryview(message), PartitionFetched.BATCHES_FIELD_NUMBER)

    assert (PartitionFetched.FromString(rest), content) == (PartitionFetched(**others), batches)


@pytest.mark.parametrize(
    "message",
    [b"\x22", b"\x22\x05abcd", b"\x0a\x05abcd", b"\x18\x80", b"\x0f"],
    ids=["no length", "short field", "short other field", "short number", "unknown type"],
)
def test_malformed_message_is_rejected(message):
    with pytest.raises(MalformedError, match="not valid protobuf"):
        take_field(memoryview(message), 4)


@pytest.mark.parametrize("contents", [[], [b"a" * 300], [b"first", b"last"]])
def test_restore_request_is_parsed_as_by_protobuf(contents):
    parts = [{"topic": "web"}, *({"batches": each} for each in contents), {"partition": 7}]
    message = b"".join(RestoreBatchesRequest(**part).SerializeToString() for part in parts)

    parsed = RestoreRequest.parse(message)

    assert parsed == RestoreRequest(
        "web", b"", 7, RestoreBatchesRequest.FromString(message).batches
    )
