"""No request gives a topic with a key index a setting that the index cannot support."""

import pytest

from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.common.config.key_index_rules import ExistingTopic, check_key_index
from ottla.controller.requests import ConfigChanges
from ottla.controller.topic_rules import ElectionRules, TopicRules
from ottla.model.administration import ConfigChange, ConfigOperation
from ottla.model.errors import InvalidConfigError
from ottla.model.topic_names import INTERNAL_TOPICS
from tests.controller.metadata import Metadata

INDEXED = {"key.index": "true"}
EXPIRING = {**INDEXED, "key.ttl.ms": "5"}
UNSUPPORTED = (
    "errors.deadletterqueue.group.enable",
    "remote.storage.enable",
    "unclean.leader.election.enable",
    "write.caching",
)
HOSTILE_DEFAULTS = {
    "archive.location": "/archive",
    "log.cleanup.policy": "compact,delete",
    "log.remote.storage.enable": "true",
    "log.retention.bytes": "1",
    "log.retention.ms": "1",
    "log.write.caching": "true",
    "unclean.leader.election.enable": "true",
}


@pytest.fixture
def metadata():
    made = Metadata(brokers=1)
    made.create("events", configs=INDEXED)
    made.create("table", configs={**INDEXED, "cleanup.policy": "compact"})
    return made


def replaced(metadata, name, configs):
    changes = tuple(ConfigChange(*each) for each in configs.items())
    return metadata.alter_all(ConfigChanges(name=name, changes=changes, replaces=True))[0]


def removal(key):
    return ConfigChange(key, operation=ConfigOperation.DELETE)


@pytest.mark.parametrize("key", UNSUPPORTED)
def test_unsupported_setting_is_rejected_by_each_request(metadata, key):
    for result in (
        metadata.create("new", configs={"key.index": " TRUE", key: "True"}),
        metadata.alter("events", ConfigChange(key, "true"), validate_only=True),
        replaced(metadata, "events", {**INDEXED, key: "true"}),
    ):
        assert f"cannot have both key.index=true and {key}=true: " in str(result.error)


@pytest.mark.parametrize("change", ["none", "removal", "replacement"])
def test_defaults_of_brokers_never_apply(metadata, change):
    if change == "removal":
        metadata.alter("events", ConfigChange("retention.ms", "5"))
        own = metadata.topic("events").configs.keys() - INDEXED.keys()
        assert not metadata.alter("events", *map(removal, own)).error
    elif change == "replacement":
        assert not replaced(metadata, "events", INDEXED).error
    topic = metadata.topic("events")
    settings, by_default = (
        PartitionSettings.of(
            topic.configs,
            broker_configs=defaults,
            producer_id_expiration_ms=1,
        )
        for defaults in (HOSTILE_DEFAULTS, {})
    )

    assert settings == by_default
    assert settings.log.retention_ms == -1
    assert ElectionRules(metadata.machine.image, HOSTILE_DEFAULTS).of(topic) == TopicRules()


def test_index_can_be_enabled_later_only_with_one_partition(metadata):
    for name in ("one", "two"):
        metadata.create(name)
    metadata.grow("two", 2)

    assert "ottla topic copy two" in str(replaced(metadata, "two", INDEXED).error)
    assert not replaced(metadata, "one", INDEXED).error
    assert metadata.topic("one").configs == metadata.topic("events").configs


def test_index_cannot_be_disabled(metadata):
    assert "cannot be disabled" in str(replaced(metadata, "events", {}).error)
    for change in (removal("key.index"), ConfigChange("key.index", "false")):
        assert "cannot be disabled" in str(metadata.alter("events", change).error)


def test_compaction_can_be_added_but_not_removed(metadata):
    assert not metadata.alter("events", ConfigChange("cleanup.policy", "compact")).error
    assert "cannot be removed" in str(metadata.alter("table", removal("cleanup.policy")).error)


def test_archived_records_prevent_a_later_index():
    topic = ExistingTopic({}, 1, has_archived_records=True)

    with pytest.raises(InvalidConfigError, match="with archived records"):
        check_key_index("old", INDEXED, before=topic)


def test_ttl_makes_leaders_stamp_the_records(metadata):
    assert not metadata.alter("table", ConfigChange("key.ttl.ms", "5")).error
    assert metadata.topic("table").configs["message.timestamp.type"] == "LogAppendTime"


@pytest.mark.parametrize(
    ("configs", "reason"),
    [
        ({"key.index": "false"}, "needs a key index"),
        ({"key.ttl.ms": "0"}, "cannot be 0"),
        ({"message.timestamp.type": "CreateTime"}, "timestamps of producers"),
    ],
)
def test_ttl_that_could_not_be_kept_is_rejected(metadata, configs, reason):
    assert reason in str(metadata.create("new", configs={**EXPIRING, **configs}).error)


def test_table_can_be_given_a_retention(metadata):
    expiring = {**INDEXED, "cleanup.policy": "compact,delete", "retention.ms": "5"}

    assert not replaced(metadata, "table", expiring).error
    assert metadata.topic("table").configs.items() >= expiring.items()


def test_partitions_cannot_be_added(metadata):
    assert "cannot get more partitions" in str(metadata.grow("events", 2).error)


def test_internal_topics_cannot_be_indexed(metadata):
    for name in INTERNAL_TOPICS:
        assert "internal topic" in str(metadata.create(name, configs=INDEXED).error)
