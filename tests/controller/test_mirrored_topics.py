"""A topic is a copy from its creation until a request that names the setting promotes it."""

import pytest

from ottla.config.mirroring import MIRROR_KEYS
from ottla.controller.export import exported_snapshot
from ottla.model.errors import InvalidConfigError, InvalidPartitionsError, PolicyViolationError
from ottla.model.metadata_levels import MIRRORED_TOPICS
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

    assert metadata.topic("web").configs == {}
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


def test_copy_is_not_exported_to_a_command_that_would_make_it_writable(metadata):
    with pytest.raises(PolicyViolationError, match=SOURCE):
        exported_snapshot(metadata.machine.state, MIRRORED_TOPICS - 1)


def test_copy_needs_its_metadata_level():
    metadata = Metadata(brokers=1, of_first_version=True)

    assert "finish-upgrade" in str(metadata.create("web", configs=MARKS).error)
