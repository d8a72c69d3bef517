"""Creates a worker's queue, and notices when the cluster has lost it."""

from __future__ import annotations

from ottla.client.admin.admin import Admin
from ottla.client.admin.queue_creation import ensure_queue, own_configs, topic_exists
from ottla.client.settings import ConnectionSettings, connection_options
from ottla.model.administration import ConfigResource
from ottla.model.errors import (
    GroupIdNotFoundError,
    OttlaError,
)


class QueueCheck:
    """Runs before a worker joins its group, also again: the cluster may have lost the queue.

    Joining would then create a plain share group, which skips earlier jobs and drops failed ones.
    Only the first check creates the topic, so a deleted queue returns only when a job is sent.
    """

    def __init__(self, group: str, settings: ConnectionSettings, *, creates: bool) -> None:
        self._group = group
        self._settings = settings
        self._creates = creates
        self._has_run = self._had_settings = False

    async def __call__(self) -> None:
        """Create the queue if that is allowed; raise if the group has lost its settings."""
        group, settings = self._group, self._settings
        async with Admin(settings.bootstrap_servers, **connection_options(settings)) as admin:
            if self._creates:
                if self._has_run and not await topic_exists(admin, group):
                    raise GroupIdNotFoundError(
                        f"queue {group} was deleted; send a job to it, create it again, or stop "
                        "the worker"
                    )
                await ensure_queue(admin, group)
                self._has_run = True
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
