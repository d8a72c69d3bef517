"""The setting for a group whose committed offset was deleted, for all groups and for one."""

from collections.abc import Mapping
from typing import Final

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Flag
from ottla.common.config.deletion import Deletes

RESUME_AT_LOG_START: Final = "resume.at.log.start"
"""The key for one group."""

RESUME_ROW: Final = BrokerSetting(
    key=f"group.{RESUME_AT_LOG_START}",
    section=Section.GROUPS,
    kind=Flag(),
    default="true",
    deletes=Deletes(least_with="true"),
    documentation="Whether a group whose committed offset was deleted resumes at the first "
    "remaining record. With false, the consumer's `auto.offset.reset` decides, as in Kafka.",
    dynamic=True,
)


def resumes_at_log_start(
    group_configs: Mapping[str, str], broker_configs: Mapping[str, str]
) -> bool:
    """Read the setting of one group from the canonical values in force."""
    default = broker_configs.get(RESUME_ROW.key, RESUME_ROW.default)
    return group_configs.get(RESUME_AT_LOG_START, default) == "true"
