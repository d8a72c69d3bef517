"""No request to the controller deletes a protected topic, or makes it keep less."""

import random

import pytest

from ottla.common.config.resolved_settings import resolve_topic_settings
from ottla.controller.requests import (
    AlterBrokerConfigs,
    AlterTopicConfigs,
    ConfigChanges,
    DeleteTopics,
)
from ottla.controller.topics import TopicDefaults
from ottla.model.administration import ConfigChange, ConfigOperation
from ottla.model.errors import PolicyViolationError, TopicDeletionDisabledError
from tests.controller.metadata import Metadata

KEY = "deletion.protection"
LIFT = f"`ottla topic alter web --config {KEY}=false`"


def protected(**configs):
    metadata = Metadata(brokers=1)
    dotted = {key.replace("_", "."): value for key, value in configs.items()}
    assert metadata.create("web", configs={KEY: "true", **dotted}).error is None
    return metadata


def changes_of(name, configs, *, replaces=False):
    changes = tuple(
        ConfigChange(key, operation=ConfigOperation.DELETE)
        if value is None
        else ConfigChange(key, value)
        for key, value in configs.items()
    )
    return (ConfigChanges(name=name, changes=changes, replaces=replaces),)


def alter(metadata, configs, *, replaces=False):
    request = AlterTopicConfigs(topics=changes_of("web", configs, replaces=replaces))
    return metadata.submit(request)[0].error


def alter_defaults(metadata, broker, configs):
    return metadata.submit(AlterBrokerConfigs(brokers=changes_of(broker, configs)))[0].error


def test_protected_topic_is_not_deleted_by_name_or_id():
    metadata = protected()
    topic_id = metadata.machine.state.image.topics["web"].topic_id

    for request in (DeleteTopics(names=("web",)), DeleteTopics(topic_ids=(topic_id,))):
        (result,) = metadata.submit(request)
        assert isinstance(result.error, PolicyViolationError)
        assert LIFT in str(result.error)


@pytest.mark.parametrize("value", ["false", None])
def test_topic_is_deleted_once_its_protection_is_lifted(value):
    metadata = protected()

    assert alter(metadata, {KEY: value, "retention.ms": "1"}) is None
    assert metadata.delete("web")[0].error is None


def test_incomplete_restore_of_a_protected_topic_can_be_deleted():
    assert protected(restore_incomplete="true").delete("web")[0].error is None


@pytest.mark.parametrize(
    ("own", "change"),
    [
        ({}, {"retention.ms": "1000"}),
        ({}, {"retention.bytes": "0"}),
        ({"retention_ms": "-1"}, {"retention.ms": None}),
        ({}, {"cleanup.policy": "compact"}),
        ({"cleanup_policy": "compact"}, {"cleanup.policy": "compact,delete"}),
        (
            {"cleanup_policy": "compact", "min_compaction_lag_ms": "9"},
            {"min.compaction.lag.ms": "8"},
        ),
        ({"key_index": "true"}, {"key.ttl.ms": "1000"}),
        ({"remote_log_delete_on_disable": "true"}, {"remote.storage.enable": "false"}),
        ({}, {"restore.incomplete": "true"}),
    ],
)
def test_setting_that_removes_records_is_rejected(own, change):
    assert LIFT in str(alter(protected(**own), change))


@pytest.mark.parametrize(
    ("own", "change"),
    [
        ({"retention_ms": "5"}, {"retention.ms": "6"}),
        ({"retention_ms": "5"}, {"retention.ms": "-1"}),
        ({"retention_ms": "5"}, {"segment.ms": "60000"}),
        ({"cleanup_policy": "compact"}, {"retention.ms": "1"}),
        ({"cleanup_policy": "compact,delete"}, {"cleanup.policy": "compact"}),
        ({}, {"remote.log.delete.on.disable": "true"}),
    ],
)
def test_setting_that_removes_no_records_is_accepted(own, change):
    assert alter(protected(**own), change) is None


def test_replacing_all_settings_must_name_the_protection():
    metadata = protected()

    assert f"must include {KEY}=true" in str(
        alter(metadata, {"segment.ms": "60000"}, replaces=True)
    )
    assert alter(metadata, {"segment.ms": "60000", KEY: "true"}, replaces=True) is None


@pytest.mark.parametrize("broker", ["", "1"])
def test_lower_default_is_rejected_only_while_a_protected_topic_inherits_it(broker):
    metadata, lower = protected(), {"log.retention.ms": "1000"}

    assert LIFT in str(alter_defaults(metadata, broker, lower))
    assert alter(metadata, {"retention.ms": "-1"}) is None
    assert alter_defaults(metadata, broker, lower) is None


@pytest.mark.parametrize("seed", range(20))
def test_no_sequence_of_changes_shortens_the_retention_of_a_protected_topic(seed):
    source, metadata = random.Random(seed), protected(retention_ms="3")
    metadata.start(2)

    def kept_ms(broker):
        image = metadata.machine.state.image
        settings = resolve_topic_settings(
            image.topics["web"].configs, image.settings_of_broker(broker, {})
        )
        expires = "delete" in settings.cleanup_policy and settings.retention_ms >= 0
        return settings.retention_ms if expires else float("inf")

    for _ in range(30):
        before = kept_ms(1), kept_ms(2)
        key, values = source.choice(
            [("retention.ms", "-1 1 2 3 4 5")] * 5 + [("cleanup.policy", "compact delete")]
        )
        value = source.choice([None, *values.split()])
        if source.random() < 0.5:
            alter(metadata, {key: value, KEY: "true"}, replaces=source.random() < 0.2)
        else:
            alter_defaults(metadata, source.choice(["", "1", "2"]), {f"log.{key}": value})
        assert kept_ms(1) >= before[0]
        assert kept_ms(2) >= before[1]


def test_controller_with_delete_topic_enable_false_deletes_nothing():
    defaults = TopicDefaults(broker_configs={"delete.topic.enable": "false"})
    metadata = Metadata(brokers=1, defaults=defaults)
    metadata.create("web")

    with pytest.raises(TopicDeletionDisabledError):
        metadata.delete("web")
