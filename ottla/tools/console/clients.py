"""The console's connections and caches: one set per user, closed when the user has left."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from ottla.client import Keys
from ottla.client.admin.admin import Admin
from ottla.client.admin.session import session_of
from ottla.client.producer.producer import Producer
from ottla.client.schemas.decoder import RecordDecoder
from ottla.client.schemas.registry import SchemaRegistry
from ottla.client.settings import ConnectionOptions
from ottla.common.runtime.futures import shield
from ottla.common.runtime.memory import memory_budget
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB, REQUEST_BYTES_MAX
from ottla.model.load import CONSOLE_CLIENT_ID
from ottla.tools.console.checkup import Checkup
from ottla.tools.console.commands import program_for
from ottla.tools.console.forms import Forms
from ottla.tools.console.lag_trends import LagTrends
from ottla.tools.console.rates import Rates
from ottla.tools.console.topic_list import TopicList
from ottla.tools.console.worker import ConsoleWorker
from ottla.tools.health.group_watch import GroupWatch

IDLE_S: Final = 60.0
"""An open page refreshes more often than this."""

USERS_MAX: Final = 32
"""At the same time; each has a connection to every broker."""

CONNECT_TIMEOUT_MS: Final = 5_000
REQUEST_TIMEOUT_MS: Final = 10_000

DOWNLOAD_BYTES_MAX: Final = 256 * MIB
"""About a million rows, which is all that a spreadsheet opens."""

DOWNLOAD_MEMORY_SHARE: Final = 16
"""Nor may a download take more than this part of the broker's memory."""

REGISTRY_TIMEOUT_MS: Final = 4_000
"""Records are shown as bytes if the schema registry does not respond within this time."""


class NotStartedError(OttlaError):
    """The broker of this console does not serve clients yet."""


class CannotConnectError(OttlaError):
    """The broker of this console would reject the console's client."""


class TooManyUsersError(OttlaError):
    """The console already serves as many users as it can."""


class Credentials(NamedTuple):
    """What a browser sent; both are empty on an open cluster."""

    username: str = ""
    password: str = ""


class Reach(NamedTuple):
    """How a client connects to the broker that serves the console."""

    bootstrap: str
    options: ConnectionOptions
    registry: Callable[[Credentials], SchemaRegistry] | None = None
    """Returns a user's client; ``None`` if this broker does not serve the schema registry."""
    tls_arguments: Sequence[str] = ()
    """What a command needs to connect over TLS."""


class Viewer:
    """The connection of one user, and what has been read with that user's rights."""

    def __init__(
        self, admin: Admin, connect_worker: str, registry: SchemaRegistry, worker: ConsoleWorker
    ) -> None:
        self.admin = admin
        self.registry = registry
        self.decoder = RecordDecoder(registry, convert=worker.convert)
        self.rates = Rates()
        self.topics = TopicList(self.rates)
        self.trends = LagTrends()
        self.watch = GroupWatch()
        self.checkup = Checkup(admin, self.watch, connect_worker)
        self.close: asyncio.TimerHandle | None = None


class Clients:
    """Provides clients that act as the user of a request."""

    def __init__(
        self,
        reach: Callable[[], Reach | None],
        *,
        connect_worker: str = "",
        other_registry: SchemaRegistry | None = None,
        download_bytes_max: int = DOWNLOAD_BYTES_MAX,
    ) -> None:
        """``reach`` returns ``None`` until the broker serves clients."""
        self.connect_worker = connect_worker
        self.worker = ConsoleWorker()
        """Shared by all users. Its process runs only while it is needed."""
        self.forms = Forms()
        self.downloads = 0
        """How many are being gathered or sent."""
        self.download_bytes_max = min(
            download_bytes_max, memory_budget().limit_bytes // DOWNLOAD_MEMORY_SHARE
        )
        self._other_registry = other_registry
        self._reach = reach
        self._connected: dict[Credentials, Viewer] = {}
        self._connecting: dict[Credentials, asyncio.Future[Viewer]] = {}
        """One per user, so that a slow login does not delay other users."""
        self._closing: set[asyncio.Task[None]] = set()

    async def viewer(self, user: Credentials) -> Viewer:
        """Connect if necessary. Raises as :meth:`Admin.start`, and this module's errors."""
        found = self._connected.get(user)
        if found is None:
            connecting = self._connecting.get(user)
            if connecting is None:
                connecting = self._connecting[user] = asyncio.ensure_future(self._connect(user))
                connecting.add_done_callback(lambda done: self._tried(user, done))
            # A cancelled request must not cancel the attempt that another one waits for.
            found = await shield(connecting)
        if found.close is not None:
            found.close.cancel()
        found.close = asyncio.get_running_loop().call_later(IDLE_S, self._forget, user)
        return found

    def cluster_id(self, user: Credentials) -> str:
        """Return the id of the cluster; empty while the user is not connected."""
        found = self._connected.get(user)
        return "" if found is None else session_of(found.admin).metadata.snapshot.cluster_id

    def producer(self, user: Credentials) -> Producer:
        """Return an unstarted producer that accepts any record, and creates no topic."""
        return Producer(
            self._bootstrap(),
            buffer_memory=REQUEST_BYTES_MAX,
            allow_auto_create_topics=False,
            **self._options(user),
        )

    def keys(self, user: Credentials, topic: str) -> Keys:
        """Return an unstarted client of a topic's key index."""
        return Keys(topic, bootstrap_servers=self._bootstrap(), **self._options(user))

    async def program(self, user: Credentials) -> list[str]:
        """Return ``ottla`` with the options that let the user reach this cluster."""
        brokers = session_of((await self.viewer(user)).admin).metadata.snapshot.brokers
        addresses = [brokers[broker_id] for broker_id in sorted(brokers)]
        return program_for(addresses, user.username, self._reached().tls_arguments)

    async def other_registry_url(self) -> str:
        """Return the URL of the registry that is used instead of the cluster's, if there is one."""
        return "" if self._other_registry is None else (await self._other_registry.urls())[0]

    def _registry(self, user: Credentials) -> SchemaRegistry:
        if self._other_registry is not None:
            return self._other_registry
        if (own := self._reached().registry) is not None:
            return own(user)
        options = self._options(user)
        options["request_timeout_ms"] = REGISTRY_TIMEOUT_MS
        return SchemaRegistry.of_cluster(self._bootstrap(), **options)

    async def _connect(self, user: Credentials) -> Viewer:
        if len(self._connected) + len(self._connecting) > USERS_MAX:
            raise TooManyUsersError(
                f"{USERS_MAX} users are connected; use another broker's console"
            )
        registry = self._registry(user)
        admin = Admin(self._bootstrap(), **self._options(user))
        await admin.start()
        return Viewer(admin, self.connect_worker, registry, self.worker)

    def _tried(self, user: Credentials, done: asyncio.Future[Viewer]) -> None:
        del self._connecting[user]
        if not done.cancelled() and done.exception() is None:
            connected = self._connected[user] = done.result()
            loop = asyncio.get_running_loop()
            connected.close = loop.call_later(IDLE_S, self._forget, user)

    def _bootstrap(self) -> str:
        return self._reached().bootstrap

    def _reached(self) -> Reach:
        reach = self._reach()
        if reach is None:
            raise NotStartedError("this broker is starting; reload the page when it is ready")
        return reach

    def _options(self, user: Credentials) -> ConnectionOptions:
        options = ConnectionOptions(
            {
                **self._reached().options,
                "client_id": CONSOLE_CLIENT_ID,
                "profile": "",  # never the profile of the user who started the broker
                "connect_timeout_ms": CONNECT_TIMEOUT_MS,
                "request_timeout_ms": REQUEST_TIMEOUT_MS,
            }
        )
        if user.username:
            options["username"] = user.username
            options["password"] = user.password
        return options

    def _forget(self, user: Credentials) -> None:
        closing = asyncio.ensure_future(self._connected.pop(user).admin.stop())
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)
