"""A sample of records shows a topic's hash, and the form of its keys."""

import pytest

from ottla.common.record.key_evidence import form_of, hash_of
from ottla.common.record.key_hash import crc32_partition, partition_for_key

KEYS = [b"key %d" % number for number in range(40)]


def placed(place, keys=KEYS, count=6):
    return [(key, place(key, count)) for key in keys]


@pytest.mark.parametrize("is_compacted", [False, True])
@pytest.mark.parametrize(
    ("sample", "expected"),
    [
        ([], None),
        ([(b"", 3)], None),
        (placed(partition_for_key), "murmur2"),
        (placed(crc32_partition), "crc32"),
        (placed(crc32_partition, KEYS[:1]), "crc32"),
        (placed(crc32_partition) + placed(partition_for_key, [b"stray"]), "crc32"),
    ],
)
def test_hash_is_recognized_by_where_keys_are(sample, expected, is_compacted):
    assert hash_of(sample, 6, is_compacted=is_compacted) == expected


def test_murmur2_is_preferred_if_both_hashes_fit():
    both = [key for key in KEYS if partition_for_key(key, 6) == crc32_partition(key, 6)]

    assert hash_of(placed(crc32_partition, both), 6, is_compacted=True) == "murmur2"


def test_hash_is_recognized_after_partitions_were_added():
    assert hash_of(placed(crc32_partition, count=5), 12, is_compacted=False) == "crc32"


@pytest.mark.parametrize(("is_compacted", "expected"), [(False, "murmur2"), (True, "other")])
def test_only_a_compacted_topic_has_no_hash_if_neither_fits(is_compacted, expected):
    assert hash_of([(key, 0) for key in KEYS], 6, is_compacted=is_compacted) == expected


@pytest.mark.parametrize(("forms", "expected"), [([], None), ([0], 0), ([0, 7, 7], 7)])
def test_form_is_that_of_most_keys(forms, expected):
    assert form_of(forms) == expected
