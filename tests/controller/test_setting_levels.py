"""A new topic setting declares its metadata level, which the controller then enforces."""

import json

import pytest

from ottla.common.config.topic_settings import MAX_TOPIC_BYTES, OPT_IN_SETTINGS, TOPIC_SETTINGS
from ottla.model.errors import InvalidConfigError
from ottla.model.metadata_levels import LATEST_LEVEL, VERSIONS
from ottla.model.replacing import replace
from tests.support.outcomes import error_of
from tests.support.repository import ROOT

SURFACE = ROOT / f"tests/checks/upgrade/surfaces/{VERSIONS[LATEST_LEVEL - 1]}.json"
RELEASED_OPT_IN_SETTINGS = {
    *("errors.deadletterqueue.group.enable", "schema.id.required", "deletion.protection"),
    *("restore.incomplete", "restore.replaces", "key.index", "key.ttl.ms", "quoted.keys"),
    *("mirror.source", "mirror.source.id", "mirror.source.partitions", "mirror.revision"),
}
NEW = replace(TOPIC_SETTINGS[MAX_TOPIC_BYTES], metadata_level=LATEST_LEVEL)
each_name = pytest.mark.parametrize("key", [NEW.key, NEW.synonym])


def test_every_new_setting_declares_a_metadata_level():
    listed = json.loads(SURFACE.read_text())["setting defaults"]
    released = {name.removeprefix("topic ") for name in listed} | RELEASED_OPT_IN_SETTINGS
    rows = (*TOPIC_SETTINGS.values(), *OPT_IN_SETTINGS.values())

    without_a_level = {row.key for row in rows if row.metadata_level < LATEST_LEVEL}

    assert without_a_level - released == set()


@each_name
def test_setting_is_rejected_just_below_its_level(key):
    with pytest.raises(InvalidConfigError, match=f"{key} needs Ottla {VERSIONS[LATEST_LEVEL]}"):
        NEW.check_level({key: "1"}, LATEST_LEVEL - 1)


@each_name
def test_setting_is_accepted_at_its_level(key):
    assert error_of(NEW.check_level, {key: "1"}, LATEST_LEVEL) is None


@each_name
def test_setting_can_be_removed_below_its_level(key):
    assert error_of(NEW.check_level, {key: None}, LATEST_LEVEL - 1) is None
