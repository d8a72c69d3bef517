"""A restored topic keeps the record of its sources."""

from ottla.controller.requests import ConfigChanges
from tests.controller.metadata import Metadata


def test_replacing_all_settings_keeps_the_sources():
    metadata = Metadata(brokers=1)
    metadata.create("restored", configs={"restore.source": "unknown", "retention.ms": "5"})

    metadata.alter_all(ConfigChanges(name="restored", changes=(), replaces=True))

    assert metadata.topic("restored").configs == {"restore.source": "unknown"}
