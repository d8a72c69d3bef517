"""The controller's sessions with brokers: it fences brokers that send no heartbeats.

:class:`~ottla.controller.sessions.BrokerSessions` decides when, and this module drives it. A
*controller term* begins when this broker becomes the controller and ends when it is deposed.
Session state lasts for one term: it is not in the metadata log, so a new controller first gives all
brokers time to open a session.

* There is one timer. It fires at the next deadline, and often enough in between to detect a pause
  of this process. If it fires much too late, the silence was our own, so all brokers get a new
  controller's grace period instead of being fenced at once.
* After such a pause, another controller may have elected other leaders. A response to a heartbeat
  lets a broker keep leading, so none is sent until a majority of the voters has confirmed that this
  is still the controller.
* Fencing takes priority over all other requests. Several brokers can be fenced concurrently, with
  one attempt per broker at a time.
* A session counts from its second heartbeat. The broker sends that as soon as it has the first
  response, which proves that it receives responses. Otherwise a broker that can send but not
  receive would keep opening sessions, and keep leadership that it cannot use.
* A fenced broker returns on its own initiative: it asks to be unfenced when a response in its
  session says that it is fenced (:mod:`ottla.cluster.quorum.controller.registration`), and so only
  if it has a session.
* A voter's response lists every broker. An observer's has a summary, which many responses share
  (:mod:`ottla.cluster.quorum.controller.summary`), so the work grows only in proportion to the
  brokers.
"""

import asyncio
import itertools
from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import Final, NamedTuple

from ottla.cluster.api.admin import MetadataPosition
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.agreement.views import RecentViews
from ottla.cluster.quorum.controller.driver import ControllerDriver
from ottla.cluster.quorum.controller.metadata_positions import MetadataPositions
from ottla.cluster.quorum.controller.summary import Summary, summarize
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.waiting import wait_for_event
from ottla.controller.agreement import BrokerView
from ottla.controller.requests import FenceBroker
from ottla.controller.sessions import BrokerSessions
from ottla.model.errors import (
    BrokerIdNotRegisteredError,
    InvalidRequestError,
    NotControllerError,
    OttlaError,
    StaleBrokerEpochError,
)
from ottla.model.ids import NO_BROKER, BrokerEpoch, BrokerId, ControllerEpoch, MetadataOffset
from ottla.model.image import BrokerImage, ClusterImage

SESSION_EXPIRED = Event("controller.session_expired", Severity.WARNING)
BROKER_LEFT = Event("controller.broker_left")
PAUSED = Event("controller.paused", Severity.WARNING)

TICKS_PER_TIMEOUT: Final = 12
"""The timer rings at least so often in the time of a session; a pause of half of it shows."""

SILENCES_PER_TIMEOUT: Final = 3
"""The session timeout divided by this number is two heartbeats. A broker that was silent for that
long may have received none of the metadata."""

SUMMARY_AGE_PER_BROKER_MS: Final = 1
"""A summary that takes longer to make is used for longer, but for at most one tick. A view's age
must stay below the time for which a majority of clocks has to last."""

FENCING_RETRY_MS: Final = 50
"""The pause before another attempt to fence a broker. It lasts a few round trips of the quorum."""

CONFIRMATION_RETRY_MS: Final = 50
"""A controller that was deposed learns it within this from the first voter that answers."""


class Heartbeat(NamedTuple):
    """A heartbeat of a broker."""

    broker_id: BrokerId
    broker_epoch: BrokerEpoch
    metadata_offset: MetadataOffset
    """How far it has applied the metadata log."""
    view: BrokerView | None = None
    accepts_summary: bool = True
    """Always true. It is still sent, because a controller of 0.7.0 sends no summary otherwise."""


class SessionAnswer(NamedTuple):
    """What the controller knows of the broker."""

    controller_epoch: ControllerEpoch
    metadata_offset: MetadataOffset
    fenced: bool
    """Whether the broker is fenced. It must then catch up to ``metadata_offset``, and ask to be
    unfenced by the controller."""
    positions: tuple[MetadataPosition, ...] = ()
    """How far all brokers are."""
    monotonic_ms: int = 0
    views: tuple[BrokerView, ...] = ()
    """The brokers' views. They and ``monotonic_ms`` are for
    :mod:`ottla.cluster.quorum.agreement.exchange`."""
    summary: Summary | None = None
    """A summary that is sent in place of ``positions`` and ``views``."""

    def all_positions(self) -> Sequence[MetadataPosition]:
        """Return the positions, in whichever form they were sent."""
        return self.positions if self.summary is None else self.summary.positions()

    def all_views(self) -> Sequence[BrokerView]:
        """Return the views, in whichever form they were sent."""
        return self.views if self.summary is None else self.summary.views()


class _ControllerTerm:
    """What is known while this broker is the controller, once."""

    def __init__(self, sessions: BrokerSessions, *, silent_after_ms: int) -> None:
        self.sessions = sessions
        self.positions = MetadataPositions(silent_after_ms=silent_after_ms)
        self.views = RecentViews(silent_after_ms=silent_after_ms)
        self.summary: Summary | None = None
        self.summary_expires_at_ms = 0
        self.ended = asyncio.Event()
        self.due_ms: int | None = None
        """The time at which the timer fires next."""
        self.confirmed = asyncio.Event()
        """An event that is set except after a pause, while another broker may be the controller."""
        self.confirmed.set()

    def end(self) -> None:
        """Let nobody wait for anything."""
        self.ended.set()
        self.confirmed.set()


class BrokerSessionsShell:
    """Fences silent brokers while this one is the controller."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        controller: ControllerDriver,
        metadata: MetadataCache,
        clock: Clock,
        linked: Callable[[], Collection[BrokerId]],
        voters: Callable[[], Collection[BrokerId]],
        new_sessions: Callable[[], BrokerSessions],
        session_timeout_ms: int,
        resigned_term: Callable[[], int | None] = lambda: None,
    ) -> None:
        """Wire it; ``linked`` are the brokers that the metadata quorum has a connection with now.

        ``metadata`` has what is applied, whether or not this broker has carried it out.
        ``resigned_term`` returns the last term whose leader resigned.
        ``new_sessions`` is called for every term.
        """
        self._broker_id = broker_id
        self._controller = controller
        self._metadata = metadata
        self._clock = clock
        self._linked = linked
        self._voters = voters
        self._new_sessions = new_sessions
        self._session_timeout_ms = session_timeout_ms
        self._image = metadata.image
        self._resigned_term = resigned_term
        self._deposed_controller = NO_BROKER
        self._controller_term: _ControllerTerm | None = None
        self._numbers = itertools.count(1)
        self._fencing: set[BrokerId] = set()
        self._woken = asyncio.Event()
        controller.subscribe(self._active_changed)
        metadata.subscribe(self._image_applied)

    # --- Sessions ---

    def open(self, heartbeat: Heartbeat) -> ControllerSession:
        """Open the session of a broker with its first heartbeat.

        Raises:
            NotControllerError: this broker is not the controller, or not yet.
            BrokerIdNotRegisteredError: the broker is not part of the cluster.
            StaleBrokerEpochError: the broker has registered again since.
        """
        if self._controller_term is None:
            raise self._not_controller()
        self._check(heartbeat)
        number, controller_term, broker_id = (
            next(self._numbers),
            self._controller_term,
            heartbeat.broker_id,
        )
        answers = 0

        async def beat(heartbeat: Heartbeat) -> SessionAnswer:
            nonlocal answers
            if self._late_ms(controller_term) > self._pause_ms:
                controller_term.confirmed.clear()
            await controller_term.confirmed.wait()
            if controller_term is not self._controller_term:
                raise self._not_controller()
            if heartbeat.broker_id != broker_id:
                raise InvalidRequestError(
                    f"the session of broker {broker_id} carries a heartbeat of broker "
                    f"{heartbeat.broker_id}; each broker needs its own session"
                )
            broker = self._check(heartbeat)
            now_ms = self._clock.now_ms()
            if answers == 1:
                controller_term.sessions.opened(broker_id, broker.broker_epoch, number, now_ms)
                self._woken.set()
            elif answers > 1:
                controller_term.sessions.heartbeat(broker_id, number, now_ms)
            answers += 1
            return self._respond(controller_term, heartbeat, fenced=broker.fenced, now_ms=now_ms)

        def close() -> None:
            # Of one that never counted it means nothing.
            controller_term.sessions.closed(broker_id, number, self._clock.now_ms())
            self._woken.set()

        return ControllerSession(beat=beat, close=close, ended=controller_term.ended)

    def _respond(
        self, controller_term: _ControllerTerm, heartbeat: Heartbeat, *, fenced: bool, now_ms: int
    ) -> SessionAnswer:
        """Keep the broker's position and view, and return those of all brokers."""
        image, wall_ms = self._metadata.image, self._clock.wall_ms()
        broker_id, latest = heartbeat.broker_id, image.metadata_offset
        controller_term.positions.report(
            broker_id, heartbeat.metadata_offset, latest=latest, wall_ms=wall_ms
        )
        if heartbeat.view is not None:
            controller_term.views.report(broker_id, heartbeat.view, now_ms=now_ms)
        answer = SessionAnswer(image.controller_epoch, latest, fenced, monotonic_ms=now_ms)
        if broker_id not in self._voters():
            return answer._replace(summary=self._summary(controller_term, now_ms))
        return answer._replace(
            positions=controller_term.positions.positions(image, wall_ms=wall_ms),
            views=controller_term.views.views(now_ms=now_ms),
        )

    def _summary(self, controller_term: _ControllerTerm, now_ms: int) -> Summary:
        if controller_term.summary is None or now_ms >= controller_term.summary_expires_at_ms:
            image = self._metadata.image
            controller_term.summary = summarize(
                controller_term.views.views(now_ms=now_ms),
                controller_term.positions.positions(image, wall_ms=self._clock.wall_ms()),
            )
            age_max_ms = min(SUMMARY_AGE_PER_BROKER_MS * len(image.brokers), self._tick_ms)
            controller_term.summary_expires_at_ms = now_ms + age_max_ms
        return controller_term.summary

    def _check(self, heartbeat: Heartbeat) -> BrokerImage:
        broker_id, epoch = heartbeat.broker_id, heartbeat.broker_epoch
        broker = self._metadata.image.brokers.get(broker_id)
        if broker is None:
            raise BrokerIdNotRegisteredError(
                f"broker {broker_id} was unregistered from this cluster by an operator; restart it "
                "to register it again"
            )
        if broker.broker_epoch < epoch:
            raise NotControllerError(
                f"broker {self._broker_id} has not yet applied the registration of broker "
                f"{broker_id} with epoch {epoch}"
            )
        if broker.broker_epoch > epoch:
            raise StaleBrokerEpochError(
                f"broker {broker_id} has registered again with epoch {broker.broker_epoch} from "
                f"{broker.host}:{broker.grpc_port}, but this process has epoch {epoch}; two "
                "processes must not use the same node.id"
            )
        return broker

    def _not_controller(self) -> NotControllerError:
        return NotControllerError(f"broker {self._broker_id} is not the controller")

    # --- Reigns ---

    async def run(self) -> None:
        """Have silent brokers fenced, until cancelled; all sessions end then."""
        try:
            async with asyncio.TaskGroup() as fencing:
                while True:
                    await self._tick(fencing)
        finally:
            self._end_term()

    async def _tick(self, fencing: asyncio.TaskGroup) -> None:
        controller_term = self._controller_term
        if controller_term is None:
            await self._woken.wait()
            self._woken.clear()
            return
        controller_term.due_ms = self._clock.now_ms() + self._wait_ms(controller_term)
        await self._wait_until(controller_term.due_ms)
        late_ms = self._late_ms(controller_term)
        if late_ms > self._pause_ms and not controller_term.ended.is_set():
            emit(PAUSED, late_ms=late_ms)
            await self._go_on(controller_term)
        if controller_term.ended.is_set():
            return
        for broker_id, broker_epoch in controller_term.sessions.expired(self._clock.now_ms()):
            if broker_id not in self._fencing:
                self._fencing.add(broker_id)
                fencing.create_task(self._fence(broker_id, broker_epoch))

    @property
    def _tick_ms(self) -> int:
        return max(1, self._session_timeout_ms // TICKS_PER_TIMEOUT)

    @property
    def _pause_ms(self) -> int:
        return self._session_timeout_ms // 2

    def _late_ms(self, controller_term: _ControllerTerm) -> int:
        due_ms = controller_term.due_ms
        return 0 if due_ms is None else self._clock.now_ms() - due_ms

    async def _go_on(self, controller_term: _ControllerTerm) -> None:
        """Return once a majority has confirmed that this is the controller, or the term is over."""
        controller_term.confirmed.clear()
        while not controller_term.ended.is_set():
            try:
                await self._controller.confirm(timeout_ms=self._session_timeout_ms)
            except OttlaError:
                await asyncio.sleep(CONFIRMATION_RETRY_MS / 1000)
            else:
                self._take_over(controller_term, linked=self._image.brokers.keys())
                controller_term.due_ms = None
                controller_term.confirmed.set()
                return

    def _wait_ms(self, controller_term: _ControllerTerm) -> int:
        """Return how long there is nothing to do."""
        deadline_ms = controller_term.sessions.deadline_ms()
        if deadline_ms is None:
            return self._tick_ms
        wait_ms = max(0, deadline_ms - self._clock.now_ms())
        # A broker that is being fenced has a deadline that has passed.
        least_ms = FENCING_RETRY_MS if self._fencing else 0
        return min(self._tick_ms, max(wait_ms, least_ms))

    async def _wait_until(self, due_ms: int) -> None:
        await wait_for_event(self._woken, max(0, due_ms - self._clock.now_ms()))
        self._woken.clear()

    def _active_changed(self, epoch: ControllerEpoch | None) -> None:
        if epoch is None:
            self._end_term()
        else:
            # A controller that did not resign was most likely deposed because it was silent. If
            # it runs, it learns of the new one at once and opens a session.
            self._begin_term(linked=frozenset(self._linked()) - {self._deposed_controller})

    def _begin_term(self, *, linked: Collection[BrokerId]) -> None:
        self._end_term()
        self._controller_term = _ControllerTerm(
            self._new_sessions(), silent_after_ms=self._session_timeout_ms // SILENCES_PER_TIMEOUT
        )
        self._image = self._metadata.image
        self._take_over(self._controller_term, linked=linked)
        self._woken.set()

    def _take_over(self, controller_term: _ControllerTerm, *, linked: Collection[BrokerId]) -> None:
        controller_term.sessions.took_over(
            [
                (broker.broker_id, broker.broker_epoch)
                for broker in self._image.brokers.values()
                if not broker.fenced
            ],
            frozenset(linked) | {self._broker_id},
            self._clock.now_ms(),
        )

    def _end_term(self) -> None:
        if self._controller_term is not None:
            self._controller_term.end()
            self._controller_term = None
        self._woken.set()

    def _image_applied(self, image: ClusterImage) -> None:
        """Notify the sessions who was fenced and unfenced since the last image."""
        before, self._image = self._image, image
        if image.controller_id != before.controller_id:
            has_resigned = before.controller_epoch == self._resigned_term()
            self._deposed_controller = NO_BROKER if has_resigned else before.controller_id
        if self._controller_term is None or image.brokers is before.brokers:
            return
        sessions = self._controller_term.sessions
        for broker in image.brokers.values():
            known = before.brokers.get(broker.broker_id)
            same_incarnation = known is not None and known.broker_epoch == broker.broker_epoch
            if known is not None and same_incarnation and known.fenced == broker.fenced:
                continue
            if broker.fenced:
                sessions.fenced(broker.broker_id)
            else:
                sessions.unfenced(broker.broker_id, broker.broker_epoch, self._clock.now_ms())
        for gone in before.brokers.keys() - image.brokers.keys():
            sessions.fenced(gone)
        self._woken.set()

    # --- Fencing ---

    async def _fence(self, broker_id: BrokerId, broker_epoch: BrokerEpoch) -> None:
        broker = self._image.brokers.get(broker_id)
        leaves = broker is not None and broker.shutting_down
        emit(
            BROKER_LEFT if leaves else SESSION_EXPIRED, broker=broker_id, broker_epoch=broker_epoch
        )
        try:
            await self._controller.serve(
                FenceBroker(broker_id=broker_id, broker_epoch=broker_epoch),
                timeout_ms=self._session_timeout_ms,
                urgent=True,
            )
        except OttlaError:
            # It registered again, or we are deposed, or it is tried again: the sessions still say
            # that it has expired, if that is so.
            await asyncio.sleep(FENCING_RETRY_MS / 1000)
        finally:
            self._fencing.discard(broker_id)
            self._woken.set()


class ControllerSession:
    """One session that a broker has with this controller."""

    def __init__(
        self,
        *,
        beat: Callable[[Heartbeat], Awaitable[SessionAnswer]],
        close: Callable[[], None],
        ended: asyncio.Event,
    ) -> None:
        self._beat = beat
        self._close: Callable[[], None] | None = close
        self._ended = ended

    async def beat(self, heartbeat: Heartbeat) -> SessionAnswer:
        """Take a heartbeat and answer it: at once, but for a controller that was paused.

        See :meth:`BrokerSessionsShell.open`.

        Raises what that raises, and :exc:`InvalidRequestError` if it is another broker's.
        """
        return await self._beat(heartbeat)

    async def wait_ended(self) -> None:
        """Wait until this broker is not the controller any more, or begins a new term."""
        await self._ended.wait()

    def close(self) -> None:
        """Note that the session has ended: the broker has some moments to open another one."""
        close, self._close = self._close, None
        if close is not None:
            close()
