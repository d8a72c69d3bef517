"""A topic is a copy from its creation until a request that names the setting promotes it."""

import pytest

from ottla.common.config.mirroring import MIRROR_KEYS
from ottla.model.errors import InvalidConfigError, InvalidPartitionsError
from tests.controller.metadata import Metadata
from tests.controller.test_protection import alter

SOURCE, SOURCE_ID, PARTITIONS, REVISION = MIRROR_KEYS
MARKS = {SOURCE: "kafka://old:9092/web", SOURCE_ID: "7", PARTITIONS: "1", REVISION: "1"}


@pytest.fixture
def metadata():
    metadata = Metadata(brokers=1)
    assert metadata.create("web", partitions=1, configs=MARKS).error is None
    return metadata


@pytest.mark.parametrize("value", [None, ""])
def test_promotion_removes_all_marks_and_cannot_be_undone(metadata, value):
    assert alter(metadata, {SOURCE: value}) is None

    assert metadata.topic("web").configs.keys().isdisjoint(MARKS)
    assert isinstance(alter(metadata, MARKS), InvalidConfigError)


@pytest.mark.parametrize("omitted", MIRROR_KEYS)
def test_request_that_replaces_all_settings_must_keep_each_mark(metadata, omitted):
    others = {key: value for key, value in MARKS.items() if key != omitted}

    assert isinstance(alter(metadata, others, replaces=True), InvalidConfigError)
    assert alter(metadata, {**MARKS, "retention.ms": "5"}, replaces=True) is None


def test_late_change_of_the_source_id_is_rejected_but_a_repeated_one_is_not(metadata):
    first, second = {SOURCE_ID: "8", REVISION: "2"}, {SOURCE_ID: "9", REVISION: "3"}

    assert [alter(metadata, each) for each in (first, second, second)] == [None] * 3
    for late in (first, {**second, SOURCE_ID: "rival"}, {**second, REVISION: "2"}):
        assert isinstance(alter(metadata, late), InvalidConfigError)


def test_copy_gets_only_the_partitions_that_its_source_has(metadata):
    assert alter(metadata, {PARTITIONS: "2"}) is None

    assert isinstance(metadata.grow("web", 3).error, InvalidPartitionsError)
    assert metadata.grow("web", 2).error is None
