"""Keeps a command that asks a question from changing a topic that was created while it waited."""

from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from typing import Final
from uuid import UUID

from ottla.cli.admin_call import with_admin
from ottla.cli.connection import Connection
from ottla.client.admin.admin import Admin
from ottla.client.admin.emptying import check_same_topic
from ottla.model.errors import (
    InvalidTopicError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)


class PreviewedTopics:
    """Create it before the preview, and make the change with :meth:`change`."""

    def __init__(self, connection: Connection, names: Iterable[str]) -> None:
        self._connection = connection
        self.ids: Final[dict[str, UUID]] = {}
        """Of the topics that exist, and that the user may describe."""

        async def look_up(admin: Admin) -> None:
            for name in set(names):
                with suppress(
                    UnknownTopicOrPartitionError, TopicAuthorizationError, InvalidTopicError
                ):
                    self.ids[name] = (await admin.describe_topics([name]))[0].topic_id

        with_admin(connection, look_up)

    def change[T](self, call: Callable[[Admin], Awaitable[T]]) -> T:
        """Run ``call``, unless another topic now has one of the names."""

        async def checked(admin: Admin) -> T:
            for name, topic_id in self.ids.items():
                with suppress(UnknownTopicOrPartitionError):  # which is for the call to handle
                    await check_same_topic(admin, name, topic_id)
            return await call(admin)

        return with_admin(self._connection, checked)
