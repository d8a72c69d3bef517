"""A new topic with three replicas keeps acknowledged records on two, unless told otherwise."""

import pytest

from ottla.controller.topics import TopicDefaults
from tests.controller.metadata import Metadata

KEY = "min.insync.replicas"


@pytest.mark.parametrize(("replicas", "expected"), [(1, None), (2, None), (3, "2"), (4, "2")])
def test_new_topic_needs_two_in_sync_if_it_can_spare_a_replica(replicas, expected):
    metadata = Metadata(brokers=4)

    metadata.create("web", replication_factor=replicas)

    assert metadata.topic("web").configs.get(KEY) == expected


def test_topic_keeps_its_own_value():
    metadata = Metadata(brokers=3)

    metadata.create("web", replication_factor=3, configs={KEY: "1"})

    assert metadata.topic("web").configs[KEY] == "1"


def test_topic_follows_a_value_that_the_brokers_set():
    metadata = Metadata(brokers=3, defaults=TopicDefaults(broker_configs={KEY: "1"}))

    metadata.create("web", replication_factor=3)

    assert KEY not in metadata.topic("web").configs
