"""Keeps ``retention.bytes`` from deleting the records that an import is about to send.

A topic that the import has created loses the limit. For any other, the import fails.
"""

from collections.abc import Callable, Collection, Mapping
from typing import Final

from ottla.client.admin.topics import TopicAdmin
from ottla.common.config.effective_settings import Settings
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import InvalidConfigError, TopicAuthorizationError
from ottla.model.wording import as_size

_LIMIT: Final = "retention.bytes"

RETENTION_SETTINGS: Final = ("cleanup.policy", _LIMIT)
"""Those that decide whether imported records are kept."""


class Import:
    """The records that are sent to one topic."""

    def __init__(
        self,
        topic: str,
        settings: Mapping[str, str],
        *,
        is_new: bool,
        specified: Collection[str] = (),
    ) -> None:
        """Without ``settings``, assume the defaults. Those that the user has ``specified`` stay."""
        self._topic, self._settings = topic, dict(settings)
        self._is_new, self._specified = is_new, specified

    def exceeds_limit(self, partition_bytes: int) -> bool:
        """Return whether the topic would delete some of this many bytes per partition."""
        return self._limit_bytes < partition_bytes

    async def keep(
        self, admin: TopicAdmin, partition_bytes: int, tell: Callable[[str], None]
    ) -> None:
        """Remove a limit that is too low from a new topic, or raise :exc:`InvalidConfigError`."""
        if not self.exceeds_limit(partition_bytes):
            return
        if not self._is_new or _LIMIT in self._specified:
            raise self._rejection(partition_bytes)
        resource = ConfigResource.topic(self._topic)
        try:
            await admin.alter_configs({resource: [ConfigChange(_LIMIT, "-1")]})
        except TopicAuthorizationError as error:
            raise self._rejection(partition_bytes) from error
        self._settings[_LIMIT] = "-1"
        tell(f"Set {_LIMIT}=-1 on the new topic {self._topic}, so that it keeps these records.")

    @property
    def _limit_bytes(self) -> float:
        return Settings(self._settings, defaults={}).limit(_LIMIT)

    def _rejection(self, partition_bytes: int) -> InvalidConfigError:
        return InvalidConfigError(
            f"the records have {as_size(partition_bytes)} per partition, but topic {self._topic} "
            f"keeps {as_size(self._limit_bytes)} ({_LIMIT}), so the brokers would delete some "
            "within minutes. Leave them out, or run "
            f"'ottla topic alter {self._topic} --config {_LIMIT}=-1'"
        )
