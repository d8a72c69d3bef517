"""Connections of the console: one for each user who looks at it, closed when that one has gone."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from ottla.client.producer.producer import Producer
from ottla.client.settings import ConnectionOptions
from ottla.console.lag_trends import LagTrends
from ottla.console.log_reader import LogReader
from ottla.console.rates import Rates
from ottla.console.topic_list import TopicList
from ottla.model.errors import OttlaError
from ottla.model.limits import REQUEST_BYTES_MAX

IDLE_S: Final = 60.0
"""A page that is looked at asks every few seconds."""

USERS_MAX: Final = 32
"""At the same time; each has a connection to every broker."""

CONNECT_TIMEOUT_MS: Final = 5_000
REQUEST_TIMEOUT_MS: Final = 10_000


class NotStartedError(OttlaError):
    """The broker of this console does not serve clients yet."""


class CannotConnectError(OttlaError):
    """The broker of this console would reject the console's client."""


class TooManyUsersError(OttlaError):
    """Others look at the console, as many as it can serve."""


class Credentials(NamedTuple):
    """What a browser sent; both are empty on an open cluster."""

    username: str = ""
    password: str = ""


class Reach(NamedTuple):
    """How a client connects to the broker that serves the console."""

    bootstrap: str
    options: ConnectionOptions


@dataclass(slots=True)
class _Connected:
    admin: LogReader
    topics: TopicList
    rates: Rates
    trends: LagTrends = field(default_factory=LagTrends)
    close: asyncio.TimerHandle | None = None


class Clients:
    """Hands out clients that act as the user who looks."""

    def __init__(self, reach: Callable[[], Reach | None], *, connect_worker: str = "") -> None:
        """``reach`` returns ``None`` until the broker serves clients."""
        self.connect_worker = connect_worker
        self._reach = reach
        self._connected: dict[Credentials, _Connected] = {}
        self._connecting: dict[Credentials, asyncio.Future[_Connected]] = {}
        """Each by itself: one whose broker does not answer must not keep others waiting."""
        self._closing: set[asyncio.Task[None]] = set()

    async def admin(self, user: Credentials) -> LogReader:
        """Return a connected client; raises as :meth:`Admin.start`, and what is above."""
        found = self._connected.get(user)
        if found is None:
            connecting = self._connecting.get(user)
            if connecting is None:
                connecting = self._connecting[user] = asyncio.ensure_future(self._connect(user))
                connecting.add_done_callback(lambda done: self._tried(user, done))
            # One page that is given up must not end the attempt that another one waits for.
            found = await asyncio.shield(connecting)
        if found.close is not None:
            found.close.cancel()
        found.close = asyncio.get_running_loop().call_later(IDLE_S, self._forget, user)
        return found.admin

    def rates(self, user: Credentials) -> Rates:
        """Return what a user has seen of topics' growth."""
        found = self._connected.get(user)
        return Rates() if found is None else found.rates

    def topics(self, user: Credentials) -> TopicList:
        """Return what a user has seen of topics."""
        found = self._connected.get(user)
        return TopicList(Rates()) if found is None else found.topics

    def trends(self, user: Credentials) -> LagTrends:
        """Return what a user has seen of groups' lags."""
        found = self._connected.get(user)
        return LagTrends() if found is None else found.trends

    def producer(self, user: Credentials) -> Producer:
        """Return one to be started; it takes any record that a topic can hold."""
        return Producer(self._bootstrap(), buffer_memory=REQUEST_BYTES_MAX, **self._options(user))

    async def _connect(self, user: Credentials) -> _Connected:
        if len(self._connected) + len(self._connecting) > USERS_MAX:
            raise TooManyUsersError(f"{USERS_MAX} users look at this console; try another broker's")
        admin = LogReader(self._bootstrap(), **self._options(user))
        await admin.start()
        rates = Rates()
        return _Connected(admin, TopicList(rates), rates)

    def _tried(self, user: Credentials, done: asyncio.Future[_Connected]) -> None:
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
            raise NotStartedError("this broker starts; the console comes once it serves clients")
        return reach

    def _options(self, user: Credentials) -> ConnectionOptions:
        options = ConnectionOptions(
            {
                **self._reached().options,
                "client_id": "ottla-console",
                "profile": "",  # that of the user that started the broker is not for those who look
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
