"""The admin client: manages topics, queues, settings, brokers and partition reassignments.

    async with Admin("127.0.0.1:7092") as admin:
        await admin.create_topics([NewTopic("web", partitions=6)])
        for topic in await admin.describe_topics():
            print(topic.name, len(topic.partitions))

Every method raises a specific error class, such as :exc:`TopicAlreadyExistsError` or
:exc:`InvalidConfigError`. A request with several items completes as many as it can, and then raises
:exc:`~ottla.client.errors.PartialFailureError` with all errors and results. A request with one item
raises that item's error.

Transient failures, such as an unavailable broker or a controller change, are retried for
``request_timeout_ms``. A request whose response was lost may have succeeded, so its retry can
report, for example, that the topic already exists.
"""

from collections.abc import Iterable
from types import TracebackType
from typing import Self, Unpack

from ottla.client.admin.access import AccessAdmin
from ottla.client.admin.erasures import ErasureAdmin
from ottla.client.admin.jobs import JobAdmin
from ottla.client.admin.moves import MovesAdmin
from ottla.client.admin.queues import QueueAdmin
from ottla.client.admin.session import AdminSession
from ottla.client.admin.transactions import (
    TransactionAdmin,
)
from ottla.client.admin.voters import VoterAdmin
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    ConnectionOptions,
    ConnectionSettings,
    read_settings,
)


class Admin(
    VoterAdmin, MovesAdmin, QueueAdmin, JobAdmin, TransactionAdmin, AccessAdmin, ErasureAdmin
):
    """Administers a cluster; :mod:`ottla.client.admin.admin` describes the errors.

    Args:
        bootstrap_servers: ``host:port`` of one broker or several, by their gRPC ports.
        **options: the settings of :class:`~ottla.client.settings.ConnectionSettings`.

    Raises:
        InvalidConfigError: a setting is invalid.
        TypeError: there is no such setting.
    """

    def __init__(
        self,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[ConnectionOptions],
    ) -> None:
        self._settings = read_settings(ConnectionSettings, bootstrap_servers, options)
        super().__init__()

    async def start(self) -> None:
        """Connect. Does nothing if already connected.

        Raises:
            NoBrokersAvailableError: no broker responded within ``connect_timeout_ms``.
            AccessDeniedError: a broker rejected this client's credentials.
        """
        if self._session is None:
            self._session = await AdminSession.start(self._settings)

    async def stop(self) -> None:
        """Disconnect. Does nothing if already stopped."""
        session, self._session = self._session, None
        if session is not None:
            await session.stop()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self.stop()
