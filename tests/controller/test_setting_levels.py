"""A topic setting declares its metadata level, which the controller and backups then enforce."""

import json
from pathlib import Path

import pytest

from ottla.config.topic_settings import OPT_IN_SETTINGS, TOPIC_SETTINGS
from ottla.controller.export import exported_snapshot
from ottla.controller.requests import AlterBrokerConfigs, ConfigChanges
from ottla.controller.topics import check_settings_level
from ottla.model.administration import ConfigChange
from ottla.model.errors import InvalidConfigError, PolicyViolationError
from ottla.model.metadata_levels import FIRST_LEVEL, METADATA_FEATURE, VERSIONS
from ottla.model.replacing import replace
from tests.controller.metadata import Metadata

FIRST_SURFACE = json.loads((Path(__file__).parents[1] / "upgrade/surfaces/0.1.0.json").read_text())
FIRST_SETTINGS = [
    name.removeprefix("topic ")
    for name in FIRST_SURFACE["setting defaults"]
    if name.startswith("topic ")
]
WITHOUT_A_LEVEL = {
    *FIRST_SETTINGS,
    # These belong to compaction, the archive, queues and restores, and released versions accept
    # them at any level.
    *("delete.retention.ms", "max.compaction.lag.ms", "min.cleanable.dirty.ratio"),
    *("min.compaction.lag.ms", "local.retention.bytes", "local.retention.ms"),
    *("remote.log.copy.disable", "remote.log.delete.on.disable", "remote.storage.enable"),
    *("errors.deadletterqueue.group.enable", "restore.incomplete"),
}
"""Add a setting here only if older brokers and backup commands may ignore it without harm."""

ROWS = {**TOPIC_SETTINGS, **OPT_IN_SETTINGS}
WITH_A_LEVEL = [row for row in ROWS.values() if row.metadata_level > FIRST_LEVEL]
each_row = pytest.mark.parametrize("row", WITH_A_LEVEL, ids=lambda row: row.key)
each_row_with_a_default = pytest.mark.parametrize(
    "row", [row for row in WITH_A_LEVEL if row.synonym], ids=lambda row: row.synonym
)


def state_with(*, topic_configs=None, defaults=None):
    """Bypass the rules between settings, some of which only a mirror or a restore can meet."""
    metadata = Metadata(brokers=1)
    metadata.create("web")
    state, topic = metadata.machine.state, metadata.topic("web")
    topics = {"web": replace(topic, configs=topic_configs or {})}
    image = replace(state.image, topics=topics, broker_configs={None: defaults or {}})
    return replace(state, image=image)


def state_at(level):
    state = Metadata(brokers=1).machine.state
    image = replace(state.image, metadata_level=level)
    return replace(state, image=image, feature_levels={METADATA_FEATURE: level})


def test_every_new_setting_declares_a_metadata_level():
    assert ROWS.keys() - {row.key for row in WITH_A_LEVEL} - WITHOUT_A_LEVEL == set()


@each_row
def test_setting_is_rejected_just_below_its_level(row):
    with pytest.raises(
        InvalidConfigError, match=f"{row.key} needs Ottla {VERSIONS[row.metadata_level]}"
    ):
        check_settings_level(state_at(row.metadata_level - 1), {row.key: row.default})


@each_row
def test_setting_is_accepted_at_its_level(row):
    check_settings_level(state_at(row.metadata_level), {row.key: row.default})


@each_row
def test_setting_can_be_removed_below_its_level(row):
    check_settings_level(state_at(FIRST_LEVEL), {row.key: None})


@each_row_with_a_default
def test_default_of_a_setting_is_rejected_before_the_upgrade_is_finished(row):
    changes = ConfigChanges(name="", changes=(ConfigChange(row.synonym, row.default),))

    (result,) = Metadata(brokers=1, of_first_version=True).submit(
        AlterBrokerConfigs(brokers=(changes,))
    )

    assert f"{row.synonym} needs Ottla" in str(result.error)


@each_row
def test_topic_with_the_setting_is_exported_from_its_level_on(row):
    state = state_with(topic_configs={row.key: row.default})

    assert exported_snapshot(state, row.metadata_level)
    with pytest.raises(PolicyViolationError, match=f"the topic setting {row.key},"):
        exported_snapshot(state, row.metadata_level - 1)


@each_row_with_a_default
def test_default_of_a_setting_is_not_exported_below_its_level(row):
    with pytest.raises(PolicyViolationError, match=f"the topic setting {row.key},"):
        exported_snapshot(state_with(defaults={row.synonym: row.default}), row.metadata_level - 1)
