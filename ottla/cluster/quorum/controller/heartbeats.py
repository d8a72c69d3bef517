"""This broker's session with the controller: its heartbeats.

There is one session at a time, with the broker that this one knows as the quorum leader; if that is
itself, nothing goes over the network. A heartbeat is sent when the session opens, again after the
first response (which proves that responses arrive, and starts the session), and then
``HEARTBEATS_PER_TIMEOUT`` times per session timeout. Each gets a response. Both also carry the
brokers' views (:mod:`ottla.cluster.quorum.agreement`).

* If the session breaks, a new one is opened at once. The controller waits about 150 ms for it
  before it moves this broker's leaderships.
* If another broker leads the quorum, the session moves there. While there is no leader, the old
  session stays, because its peer may still be the controller.
* If a response says that the broker is fenced, that is passed to
  :mod:`ottla.cluster.quorum.controller.registration`.
* If the controller does not know this process as a registered broker, it is no longer part of the
  cluster, and :meth:`BrokerSession.run` fails with the reason.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final, Protocol

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.agreement.exchange import ViewExchange
from ottla.cluster.quorum.controller.broker_sessions import (
    BrokerSessionsShell,
    Heartbeat,
    SessionAnswer,
)
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.quorum.controller.lease import Lease
from ottla.common.config.addresses import Address
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.intervals import until_next_beat_s
from ottla.common.runtime.logging import Event, emit
from ottla.controller.agreement import BrokerView
from ottla.model.delays import Delays
from ottla.model.errors import RequestTimedOutError, RetriableError
from ottla.model.ids import BrokerEpoch, BrokerId

SESSION_OPENED = Event("broker.session_opened")
SESSION_ENDED = Event("broker.session_ended")

HEARTBEATS_PER_TIMEOUT: Final = 6
"""Several may be late before the controller gives up."""

REOPEN_PAUSE_MS: Final = 20
"""After an attempt that failed. Much shorter than the grace for a broken session."""

EARLY_INTERVAL_MS: Final = 25
EARLY_HEARTBEATS_MAX: Final = 40
"""Brokers that start together wait for each other's views, so their first heartbeats come fast."""


class Session(Protocol):
    """One session with a controller, here or elsewhere."""

    async def beat(self, heartbeat: Heartbeat) -> SessionAnswer:
        """Send a heartbeat and wait for its answer.

        Raises a :exc:`RetriableError` if the session is broken or the other broker is not the
        controller, and any other :exc:`OttlaError` if the controller does not know this broker.
        """

    async def wait_ended(self) -> None:
        """Wait until it has ended by itself; the next heartbeat says why."""

    def close(self) -> None:
        """End it."""


class RemoteSessions(Protocol):
    """Opens sessions with other brokers."""

    async def open_session(self, address: Address) -> Session:
        """Open one; :exc:`BrokerNotAvailableError` if the broker is not reached."""


class BrokerSession:
    """Keeps a session with the controller, wherever it is. Used on one event loop."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        broker_epoch: BrokerEpoch,
        location: ControllerClient,
        local: BrokerSessionsShell,
        remote: RemoteSessions,
        metadata: MetadataCache,
        session_timeout_ms: int,
        lease: Lease,
        views: ViewExchange,
        delays: Callable[[], Delays | None] = lambda: None,
        answered: Callable[[SessionAnswer], None],
    ) -> None:
        """Wire it, for the broker's registration ``broker_epoch``.

        ``answered`` is called with every answer; it must not wait. ``lease`` is renewed by answers.
        """
        self._broker_id = broker_id
        self._broker_epoch = broker_epoch
        self._location = location
        self._local = local
        self._remote = remote
        self._metadata = metadata
        self._session_timeout_ms = session_timeout_ms
        self._lease = lease
        self._views = views
        self._delays = delays
        self._early_heartbeats = 0
        self._answered = answered
        self._with: BrokerId | None = None

    async def run(self) -> None:
        """Keep the session until cancelled.

        Raises:
            StaleBrokerEpochError: another process registered as this broker since.
            BrokerIdNotRegisteredError: this broker was removed from the cluster.
            OttlaError: the controller refuses the session for another reason that stays.
        """
        pause_ms = 0
        while True:
            if pause_ms:
                await self._location.wait_moved(timeout_ms=pause_ms)
            controller = self._location.controller_id
            if controller is None:
                await self._location.wait_moved(timeout_ms=self._heartbeat_interval_ms)
                pause_ms = 0
                continue
            pause_ms = 0 if await self._keep_while_controller(controller) else REOPEN_PAUSE_MS

    @property
    def _heartbeat_interval_ms(self) -> int:
        return max(1, self._session_timeout_ms // HEARTBEATS_PER_TIMEOUT)

    async def _keep_while_controller(self, controller: BrokerId) -> bool:
        """Keep a session until it breaks or another broker leads; return whether it had begun."""
        keeping = may_go_unretrieved(asyncio.ensure_future(self._keep(controller)))
        moved = asyncio.ensure_future(self._wait_other(controller))
        try:
            await asyncio.wait({keeping, moved}, return_when=asyncio.FIRST_COMPLETED)
            # Nothing to wait for if the controller is another one.
            return keeping.result() if keeping.done() else True
        finally:
            moved.cancel()
            keeping.cancel()

    async def _wait_other(self, controller: BrokerId) -> None:
        while self._location.controller_id in {None, controller}:
            await self._location.wait_moved(timeout_ms=self._session_timeout_ms)

    async def _keep(self, controller: BrokerId) -> bool:
        """Keep a session until it breaks; return whether the controller had answered in it."""
        session: Session | None = None
        try:
            session = await self._open(controller)
            # Answered; the one after it says at once that the answer arrived.
            await self._beat(session, controller)
            while True:
                await self._beat(session, controller)
                if await self._ended_within_interval(session):
                    await self._beat(session, controller)  # it says why
                    return True
        except RetriableError as error:
            began = self._with is not None
            if began:
                emit(SESSION_ENDED, controller=controller, reason=str(error))
            return began
        finally:
            if self._with is not None:
                self._lease.session_ended()
            self._with = None
            self._views.session_ended()
            if session is not None:
                session.close()

    async def _open(self, controller: BrokerId) -> Session:
        if controller == self._broker_id:
            return self._local.open(self._heartbeat(None))
        address = self._location.address_of(controller)
        if address is None:
            raise RequestTimedOutError(f"the address of broker {controller} is not known yet")
        async with self._in_time(controller):
            return await self._remote.open_session(address)

    async def _beat(self, session: Session, controller: BrokerId) -> None:
        sent_ms = self._lease.now_ms()
        async with self._in_time(controller):
            answer = await session.beat(self._heartbeat(self._views.view(self._delays())))
        self._lease.renew(sent_ms, answer)
        self._views.answered(answer, sent_ms=sent_ms)
        if self._with is None:
            self._with = controller
            emit(SESSION_OPENED, controller=controller)
        self._answered(answer)

    @asynccontextmanager
    async def _in_time(self, controller: BrokerId) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(self._session_timeout_ms / 1000):
                yield
        except TimeoutError:
            raise RequestTimedOutError(
                f"broker {controller} did not respond within {self._session_timeout_ms} ms"
            ) from None

    async def _ended_within_interval(self, session: Session) -> bool:
        """Wait until the next heartbeat is due; return whether the session ended before."""
        interval_ms = self._heartbeat_interval_ms
        if not self._views.confirmed.is_set() and self._early_heartbeats < EARLY_HEARTBEATS_MAX:
            self._early_heartbeats += 1
            interval_ms = min(interval_ms, EARLY_INTERVAL_MS)
        try:
            async with asyncio.timeout(until_next_beat_s(interval_ms)):
                await session.wait_ended()
        except TimeoutError:
            return False
        return True

    def _heartbeat(self, view: BrokerView | None) -> Heartbeat:
        offset = self._metadata.image.metadata_offset
        return Heartbeat(self._broker_id, self._broker_epoch, offset, view)
