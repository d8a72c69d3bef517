"""Creates a worker's queue, and notices when the cluster has lost it."""

from __future__ import annotations

from ottla.client.admin.admin import Admin
from ottla.client.admin.queue_creation import ensure_queue, own_configs
from ottla.client.settings import ConnectionSettings, connection_options
from ottla.model.administration import ConfigResource
from ottla.model.errors import (
    GroupIdNotFoundError,
    OttlaError,
)


class QueueCheck:
    """Runs before a worker joins its group, also again: the cluster may have lost the queue.

    Joining would then create a plain share group, which skips earlier jobs and drops failed ones.
    """

    def __init__(self, group: str, settings: ConnectionSettings, *, creates: bool) -> None:
        self._group = group
        self._settings = settings
        self._creates = creates
        self._had_settings = False

    async def __call__(self) -> None:
        """Create the queue if that is allowed; raise if the group has lost its settings."""
        group, settings = self._group, self._settings
        async with Admin(settings.bootstrap_servers, **connection_options(settings)) as admin:
            if self._creates:
                await ensure_queue(admin, group)
            try:
                has_settings = bool(await own_configs(admin, ConfigResource.group(group)))
            except OttlaError as error:
                if error.retriable:
                    raise
                return  # this worker may not see them
        if self._had_settings and not has_settings:
            raise GroupIdNotFoundError(
                f"share group {group} has lost its settings, so joining it would skip jobs; create "
                "the queue again, or restart the worker"
            )
        self._had_settings = has_settings
