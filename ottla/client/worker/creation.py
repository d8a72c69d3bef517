"""Creates a worker's queue, or explains what a worker without that permission may miss."""

from __future__ import annotations

import logging

from ottla.client.admin.admin import Admin
from ottla.client.admin.queue_creation import own_configs
from ottla.client.settings import ConnectionSettings, connection_options
from ottla.model.administration import ConfigResource
from ottla.model.errors import (
    ClusterAuthorizationError,
    GroupAuthorizationError,
    GroupIdNotFoundError,
    OttlaError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)

_log = logging.getLogger(__name__)


async def ensure_queue(name: str, settings: ConnectionSettings) -> None:
    """Create the missing parts of a queue. Without permission, an existing topic is enough."""
    async with Admin(settings.bootstrap_servers, **connection_options(settings)) as admin:
        await _ensure_queue(admin, name)


async def _ensure_queue(admin: Admin, name: str) -> None:
    try:
        await admin.create_queue(name)
    except (
        ClusterAuthorizationError,
        GroupAuthorizationError,
        TopicAuthorizationError,
    ) as error:
        try:
            await admin.describe_topics([name])
        except UnknownTopicOrPartitionError:
            raise type(error)(
                f"queue {name} does not exist, and this client may not create it ({error}); "
                "ask an administrator to create the queue"
            ) from error
        _log.warning(
            "the settings of queue %s cannot be checked or completed (%s). If it was not "
            "created as a queue, earlier jobs are skipped and failed jobs are dropped. Ask an "
            "administrator to create the queue, and grant DESCRIBE_CONFIGS on its group or "
            "set allow_auto_create_topics=False",
            name,
            error,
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
                await _ensure_queue(admin, group)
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
