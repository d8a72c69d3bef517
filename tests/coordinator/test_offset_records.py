"""A commit is read as it was written, by the short way for usual ones and by the long way."""

from itertools import product
from uuid import UUID

import pytest

from ottla.common.wire.group_records import GroupMetadataKey, write_record_key
from ottla.coordinator.records import (
    StoredOffset,
    offset_record,
    offset_tombstone,
    read_offset,
    read_offset_names,
    split_offset_key,
)
from ottla.model.ids import LeaderEpoch, Offset, TopicId, TopicPartition

EVERY_KIND = [
    StoredOffset(
        offset=Offset(2**40),
        leader_epoch=LeaderEpoch(epoch),
        metadata=metadata,
        commit_timestamp_ms=1_700_000_000_000,
        topic_id=topic_id,
    )
    for epoch, metadata, topic_id in product(
        (-1, 3), ("", "m", "m" * 17), (None, TopicId(UUID(int=7)))
    )
]


@pytest.mark.parametrize("stored", EVERY_KIND, ids=str)
def test_commit_is_read_as_it_was_written(stored: StoredOffset) -> None:
    topic_partition = TopicPartition("orders", 300)

    record = offset_record("group", topic_partition, stored)

    assert record.value is not None
    assert read_offset(record.value) == stored
    assert offset_tombstone("group", topic_partition).key == record.key
    found = split_offset_key(record.key)
    assert found is not None
    assert (*read_offset_names(found[0]), found[1]) == ("group", *topic_partition)


def test_other_keys_are_not_taken_for_commits() -> None:
    assert split_offset_key(write_record_key(GroupMetadataKey(group="group"))) is None
