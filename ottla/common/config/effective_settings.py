"""The values that are in force for a topic, and the limits that they put on its records."""

from collections.abc import Mapping
from math import inf
from typing import Final, NamedTuple

from ottla.common.config.key_index_rules import missing_defaults
from ottla.common.config.topic_setting import split_list
from ottla.common.config.topic_settings import KEY_TTL, effective_value

DISCARD_ARCHIVE: Final = "remote.log.delete.on.disable"


class Settings(NamedTuple):
    """The canonical settings of a topic on one broker."""

    own: Mapping[str, str]
    defaults: Mapping[str, str]
    """By the names of the broker's settings."""

    def value(self, key: str) -> str:
        """Return the value in force."""
        own = {**missing_defaults(self.own), **self.own}
        return effective_value(key, topic_configs=own, broker_configs=self.defaults)

    def has_policy(self, way: str) -> bool:
        """Return whether ``delete`` or ``compact`` is in the cleanup policy."""
        return way in split_list(self.value("cleanup.policy"))

    def limit(self, key: str) -> float:
        """Return the age or size above which records are deleted; infinity if there is none."""
        limit = int(self.value(key))
        return limit if limit >= 0 and (key == KEY_TTL.key or self.has_policy("delete")) else inf

    @property
    def discards_archive(self) -> bool:
        """Whether archived records are deleted."""
        return (
            self.value(DISCARD_ARCHIVE) == "true"
            and self.own.get("remote.storage.enable") == "false"
        )
