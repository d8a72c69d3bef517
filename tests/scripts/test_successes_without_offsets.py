"""How `make deploy` judges a success that librdkafka reports without an offset."""

import pytest

from tests.checks.deploy.applications import with_offsets

READ = ["0 7 kafka-1", "0 8 kafka-2", "1 7 kafka-3"]


def test_success_gets_the_offset_of_the_record_with_its_partition_and_value():
    assert with_offsets({"0 None kafka-2"}, READ) == {"0 8 kafka-2"}


@pytest.mark.parametrize(
    "success",
    ["0 None kafka-4", "0 None kafka-3", "0 9 kafka-2"],
    ids=["lost", "other-partition", "other-offset"],
)
def test_success_that_matches_no_record_stays_missing(success):
    assert with_offsets({success}, READ) - set(READ) == {success}
