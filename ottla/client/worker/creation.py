"""Creates a worker's queue, or explains what a worker without that permission may miss."""

from __future__ import annotations

import logging

from ottla.client.admin.admin import Admin
from ottla.client.settings import ConnectionSettings, connection_options
from ottla.model.errors import (
    ClusterAuthorizationError,
    GroupAuthorizationError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)

_log = logging.getLogger(__name__)


async def ensure_queue(name: str, settings: ConnectionSettings) -> None:
    """Create the missing parts of a queue. Without permission, an existing topic is enough."""
    async with Admin(settings.bootstrap_servers, **connection_options(settings)) as admin:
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
