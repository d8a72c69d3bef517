"""The settings for demoting degraded brokers: their rows for the table, and their values."""

from collections.abc import Mapping
from typing import Final

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Flag

DEMOTION_ENABLE: Final = "auto.broker.demotion.enable"

DEMOTION_ROWS: Final = (
    BrokerSetting(
        key=DEMOTION_ENABLE,
        section=Section.REPLICATION,
        kind=Flag(),
        default="true",
        documentation="Whether brokers measure each other, and the controller demotes one whose "
        "disk, link or processor is much worse than the others'.",
        dynamic=True,
    ),
)


def demotes_automatically(values: Mapping[str, str]) -> bool:
    """Read the setting from the canonical values in force."""
    return values.get(DEMOTION_ENABLE, DEMOTION_ROWS[0].default) == "true"
