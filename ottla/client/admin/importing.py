"""Keeps retention from deleting the records that an import is about to send.

A topic that the import has created loses the limit. For any other, the import fails.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from math import inf
from typing import Final

from ottla.client.admin.stakes.topic_records import SOON_MS
from ottla.client.admin.stakes.topic_risks import Settings
from ottla.client.admin.topics import TopicAdmin
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import InvalidConfigError, TopicAuthorizationError
from ottla.model.wording import as_size, duration

RETENTION_SETTINGS: Final = (
    "cleanup.policy",
    "message.timestamp.type",
    "retention.ms",
    "retention.bytes",
)
"""Those that decide whether imported records are kept."""


def expiry_time_ms(retention_ms: int, now_ms: int) -> int:
    """Return the timestamp below which records are deleted within minutes."""
    return now_ms - retention_ms + min(SOON_MS, retention_ms // 2)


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
        self._is_known = bool(settings)

    def exceeded_limits(
        self, *, now_ms: int, oldest_ms: int | None = None, partition_bytes: int = 0
    ) -> dict[str, str]:
        """Return the settings that would delete such records, each with the reason."""
        limit = Settings(self._settings, defaults={}).limit
        age_ms, size_bytes = limit("retention.ms"), limit("retention.bytes")
        keeps = f"topic {self._topic} {'keeps' if self._is_known else 'by default keeps'}"
        limits = {}
        is_stamped = self._settings.get("message.timestamp.type") == "LogAppendTime"
        expires = age_ms < inf and not is_stamped
        if expires and oldest_ms is not None and oldest_ms < expiry_time_ms(int(age_ms), now_ms):
            limits["retention.ms"] = (
                f"a record is {duration(now_ms - oldest_ms)} old, but {keeps} records for "
                f"{duration(age_ms)}"
            )
        if size_bytes < partition_bytes:
            limits["retention.bytes"] = (
                f"the records have {as_size(partition_bytes)} per partition, but {keeps} "
                f"{as_size(size_bytes)}"
            )
        return limits

    async def lift(
        self, admin: TopicAdmin, limits: Mapping[str, str], tell: Callable[[str], None]
    ) -> None:
        """Remove those limits from a new topic, or raise :exc:`InvalidConfigError`."""
        for key, reason in limits.items():
            if not self._is_new or key in self._specified:
                raise self._rejection(key, reason)
            resource = ConfigResource.topic(self._topic)
            try:
                await admin.alter_configs({resource: [ConfigChange(key, "-1")]})
            except TopicAuthorizationError as error:
                raise self._rejection(key, reason) from error
            self._settings[key] = "-1"
            tell(f"Set {key}=-1 on the new topic {self._topic}, so that it keeps these records.")

    def _rejection(self, key: str, reason: str) -> InvalidConfigError:
        unknown = "" if self._is_known else ", and allow this user describe_configs on the topic"
        return InvalidConfigError(
            f"{reason} ({key}), so the brokers would delete such records within minutes. Leave "
            f"them out, or run 'ottla topic alter {self._topic} --config {key}=-1'{unknown}"
        )
