"""A topic with a key index accepts only the keys that a read would find, also as scheduled ones."""

from uuid import UUID

import pytest

from ottla.common.record.key_hash import partition_for_key
from ottla.common.record.key_placement import key_rejection
from ottla.common.record.scheduled_records import Payload
from ottla.coordinator.scheduling.records import Target
from ottla.model.keys import KEY_BYTES_MAX

RIGHT = partition_for_key(b"a", 2)


def scheduled_rejection(key, partition, count):
    target = Target(
        "t", UUID(int=1), [True] * count, 10_000, is_compacted=False, has_key_index=True
    )
    return target.rejection(b"t/1", Payload(bytes(16), partition, key, b"value", ()))


@pytest.mark.parametrize("rejection", [key_rejection, scheduled_rejection])
def test_a_key_must_be_present_short_and_in_its_partition(rejection):
    assert rejection(b"a", RIGHT, 2) is None
    assert rejection(b"", None, 2) is None
    assert rejection(bytes(KEY_BYTES_MAX), 0, 1) is None
    assert "has no key" in str(rejection(None, 0, 1))
    assert "shorter key" in str(rejection(bytes(KEY_BYTES_MAX + 1), 0, 1))
    assert f"belongs in partition {RIGHT}" in str(rejection(b"a", 1 - RIGHT, 2))
