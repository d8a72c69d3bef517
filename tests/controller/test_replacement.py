"""A new topic replaces only the paused topic that it names, and only where deletion is allowed."""

import pytest

from ottla.controller.topics import TopicDefaults
from ottla.model.administration import ConfigChange, ConfigOperation
from ottla.model.errors import (
    InvalidConfigError,
    PolicyViolationError,
    TopicAlreadyExistsError,
    TopicDeletionDisabledError,
)
from tests.controller.metadata import Metadata

KEY = "restore.replaces"


def paused(metadata, **configs):
    topic_id = str(metadata.create("web", **configs).topic_id)
    assert metadata.alter("web", ConfigChange(KEY, topic_id)).error is None
    return topic_id


def replace(metadata, topic_id, incomplete="true"):
    configs = {KEY: topic_id, "restore.incomplete": incomplete}
    return metadata.create("web", partitions=3, configs=configs)


def test_paused_topic_is_replaced_once_in_one_entry():
    metadata = Metadata(brokers=1)
    old_id, entries = paused(metadata), len(metadata.log)

    new_id = replace(metadata, old_id).topic_id

    assert len(metadata.log) == entries + 1
    assert isinstance(replace(metadata, old_id).error, TopicAlreadyExistsError)
    assert dict(metadata.machine.state.image.topic_names) == {new_id: "web"}


def test_topic_that_accepts_records_is_not_replaced():
    metadata = Metadata(brokers=1)
    topic_id = str(metadata.create("web").topic_id)

    assert isinstance(replace(metadata, topic_id).error, TopicAlreadyExistsError)


def test_only_an_incomplete_topic_replaces_another():
    metadata = Metadata(brokers=1)

    assert isinstance(replace(metadata, paused(metadata), "false").error, TopicAlreadyExistsError)


@pytest.mark.parametrize(
    ("of_broker", "of_topic", "error"),
    [
        ({"delete.topic.enable": "false"}, {}, TopicDeletionDisabledError),
        ({}, {"deletion.protection": "true"}, PolicyViolationError),
    ],
)
def test_topic_that_cannot_be_deleted_is_not_replaced(of_broker, of_topic, error):
    metadata = Metadata(brokers=1, defaults=TopicDefaults(broker_configs=of_broker))

    assert isinstance(replace(metadata, paused(metadata, configs=of_topic)).error, error)


def test_late_request_does_not_pause_the_restored_topic():
    metadata = Metadata(brokers=1)
    replace(metadata, old_id := paused(metadata))
    metadata.alter("web", ConfigChange(KEY, operation=ConfigOperation.DELETE))

    assert isinstance(metadata.alter("web", ConfigChange(KEY, old_id)).error, InvalidConfigError)
