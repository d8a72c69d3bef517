"""A size limit is accepted only where every broker enforces it, and never for internal topics."""

import pytest

from ottla.controller.export import exported_snapshot
from ottla.controller.requests import AlterBrokerConfigs, ConfigChanges
from ottla.model.administration import ConfigChange
from ottla.model.errors import PolicyViolationError
from ottla.model.metadata_levels import SIZE_LIMITS
from ottla.model.topic_names import INTERNAL_TOPICS
from tests.controller.metadata import Metadata

LIMITED = {"max.topic.bytes": "1000"}


def set_default(metadata):
    changes = ConfigChanges(name="", changes=(ConfigChange("log.max.topic.bytes", "1000"),))
    return metadata.submit(AlterBrokerConfigs(brokers=(changes,)))[0]


def test_limit_needs_a_finished_upgrade():
    metadata = Metadata(brokers=1, of_first_version=True)
    metadata.create("old")

    for result in (
        metadata.create("new", configs=LIMITED),
        metadata.alter("old", ConfigChange("max.topic.bytes", "1000")),
        set_default(metadata),
    ):
        assert "max.topic.bytes needs Ottla 0.6.0" in str(result.error)


@pytest.mark.parametrize("name", sorted(INTERNAL_TOPICS))
def test_internal_topic_cannot_have_a_limit(name):
    assert "internal topic" in str(Metadata(brokers=1).create(name, configs=LIMITED).error)


@pytest.mark.parametrize("limit", [set_default, lambda it: it.create("web", configs=LIMITED)])
def test_older_backup_command_is_rejected_only_with_a_limit(limit):
    metadata = Metadata(brokers=1)
    assert exported_snapshot(metadata.machine.state, SIZE_LIMITS - 1)

    limit(metadata)

    with pytest.raises(PolicyViolationError, match=r"max\.topic\.bytes, .* upgrade the command"):
        exported_snapshot(metadata.machine.state, SIZE_LIMITS - 1)
