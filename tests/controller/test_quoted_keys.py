"""A topic counts as having plain keys only if no earlier release can have written to it."""

import pytest

from ottla.common.config.quoted_keys import has_plain_keys
from ottla.controller.requests import ConfigChanges, EstablishCluster
from ottla.model.administration import ConfigChange
from tests.controller.metadata import Metadata


def is_plain(metadata, name):
    return has_plain_keys(metadata.topic(name).configs, metadata.machine.image.metadata_level)


@pytest.fixture
def upgraded():
    metadata = Metadata(of_first_version=True)
    metadata.start(1)
    metadata.create("old")
    metadata.submit(EstablishCluster(cluster_id="ignored"))
    return metadata


def test_only_topics_from_after_the_migration_have_plain_keys(upgraded):
    upgraded.create("new")

    assert [is_plain(upgraded, name) for name in ("old", "new")] == [False, True]


def test_mark_is_removed_by_name_but_not_by_replacing_all_settings(upgraded):

    upgraded.alter_all(ConfigChanges(name="old", changes=(), replaces=True))
    assert not is_plain(upgraded, "old")
    upgraded.alter("old", ConfigChange("quoted.keys", "false"))
    assert is_plain(upgraded, "old")


@pytest.mark.parametrize("origin", [{"restore.incomplete": "true"}, {"mirror.source": "old:9092"}])
def test_imported_topic_is_marked_unless_its_creator_vouches_for_it(origin):
    metadata = Metadata(brokers=1)
    metadata.create("unknown", configs=origin)
    metadata.create("known", configs={**origin, "quoted.keys": "false"})

    assert [is_plain(metadata, name) for name in ("unknown", "known")] == [False, True]
