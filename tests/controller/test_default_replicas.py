"""New topics get three replicas from three voters on, whatever the controller's own file lists."""

import pytest

from ottla.controller import records
from ottla.controller.decisions import decided
from ottla.controller.topics import TopicDefaults
from tests.controller.metadata import Metadata


def replicas_of_new_topic(voters, defaults=None):
    metadata = Metadata(brokers=3, defaults=defaults)
    changed = records.voters_changed(range(1, voters + 1), {})
    metadata.carry_out(decided(metadata.machine.state, None, (changed,)))
    metadata.create("web", replication_factor=None)
    return len(metadata.topic("web").partitions[0].replicas)


@pytest.mark.parametrize(("voters", "expected"), [(1, 1), (2, 1), (3, 3)])
def test_default_replication_factor_follows_the_voters_of_the_metadata(voters, expected):
    assert replicas_of_new_topic(voters) == expected


def test_default_replication_factor_that_the_controller_sets_is_kept():
    defaults = TopicDefaults(broker_configs={"default.replication.factor": "1"})

    assert replicas_of_new_topic(3, defaults) == 1
