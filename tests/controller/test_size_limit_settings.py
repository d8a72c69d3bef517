"""A size limit is accepted only where every broker enforces it, and never for internal topics."""

import pytest

from ottla.controller.requests import AlterBrokerConfigs, ConfigChanges
from ottla.model.administration import ConfigChange
from ottla.model.topic_names import INTERNAL_TOPICS
from tests.controller.metadata import Metadata

LIMITED = {"max.topic.bytes": "1000"}


def set_default(metadata):
    changes = ConfigChanges(name="", changes=(ConfigChange("log.max.topic.bytes", "1000"),))
    return metadata.submit(AlterBrokerConfigs(brokers=(changes,)))[0]


@pytest.mark.parametrize("name", sorted(INTERNAL_TOPICS))
def test_internal_topic_cannot_have_a_limit(name):
    assert "internal topic" in str(Metadata(brokers=1).create(name, configs=LIMITED).error)
