"""A list that is encoded once gives the same bytes as a plain one."""

from ottla.common.wire.codec import write_message
from ottla.common.wire.messages.metadata import (
    MetadataResponse,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from ottla.common.wire.writer import ConstantList


def response(name, partitions):
    return MetadataResponse(topics=[MetadataResponseTopic(name=name, partitions=partitions)])


def test_constant_list_is_written_like_a_list_in_every_version_and_at_any_position():
    plain = [MetadataResponsePartition(partition_index=n, isr_nodes=[n, 7]) for n in range(200)]
    constant = ConstantList(plain)

    for name in ("first", "a longer name"):
        for version in range(14):
            expected = write_message(response(name, plain), version)
            assert write_message(response(name, constant), version) == expected
    assert len(constant.encoded) == 14
