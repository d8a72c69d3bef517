"""What a broker has learned of a topic's keys is stored once, and only for that topic."""

from uuid import uuid4

import pytest

from ottla.common.config.automatic_settings import chosen_settings
from ottla.controller.requests import ConfigChanges
from ottla.model.administration import ConfigChange
from tests.controller.metadata import Metadata


@pytest.fixture
def metadata():
    metadata = Metadata(brokers=1)
    metadata.create("users")
    return metadata


def learn(metadata, key_hash, topic_id=None):
    changes = (ConfigChange("key.hash", key_hash),)
    topic_id = topic_id or metadata.topic("users").topic_id
    metadata.alter_all(ConfigChanges(name="users", changes=changes, learned_from=topic_id))
    return metadata.topic("users").configs.get("key.hash")


def test_first_of_two_brokers_decides(metadata):
    assert [learn(metadata, "crc32"), learn(metadata, "murmur2")] == ["crc32", "crc32"]


def test_recreated_topic_does_not_get_what_was_learned_of_its_predecessor(metadata):
    assert learn(metadata, "crc32", topic_id=uuid4()) is None


def test_learned_setting_survives_a_tool_that_replaces_all_settings(metadata):
    learn(metadata, "crc32")
    metadata.alter_all(ConfigChanges(name="users", changes=(), replaces=True))

    assert metadata.topic("users").configs["key.hash"] == "crc32"


def test_learned_settings_do_not_make_a_topic_look_deliberately_created():
    assert chosen_settings({"key.hash": "crc32", "key.schema.id": "7"}) == []
