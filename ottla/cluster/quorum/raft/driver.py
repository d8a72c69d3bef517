"""Runs the consensus engine on its own thread, and connects it to the event loop.

The engine blocks: it syncs its journal before it sends, and a snapshot of many megabytes is slow.
So it has its own thread, on which the engine and everything that it calls run.

    event loop                         Raft thread
    ----------                         -----------
    propose(), barrier(),         ──►  inbox, a queue of functions
    receive(), connected() ...
                                       drain it, tick the engine, collect the results
    the observer gets the image,  ◄──  one call_soon_threadsafe for all results
    futures complete

Rules
-----
* The image of an entry reaches the observer before the future of its proposal is done, so a task
  that awaits a proposal finds its consequences in the metadata cache.
* The observer's first image has nearly everything that was known to be committed when the engine
  was closed. It may lag slightly, because the journal saves the commit index with its next change.
* The engine ticks after it has drained the inbox and, unless idle, every ``TICK_INTERVAL_MS``. Any
  input wakes it at once; inputs that arrive meanwhile share the tick, and so one disk sync.
* Queued messages are bounded per peer: :meth:`RaftDriver.receive` rejects more, and the link ends.
* While the disk is full, the engine waits, and writes and sends nothing.
* Any other failure of the engine ends the thread and is raised by :meth:`RaftDriver.run`. That is a
  supervised task, so the broker stops.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from typing import Final, Protocol

from msgspec import Struct, field

from ottla.common.runtime.disk_waits import DiskWait
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.worker import NOTHING, Nothing, Rounds, Worker, WorkerThread
from ottla.controller.raft.consensus import Consensus, Outcome, RoleChanged
from ottla.controller.raft.messages import Message, size_bytes
from ottla.controller.raft.transport import Receiver
from ottla.controller.raft.voters import VoterChange
from ottla.model.errors import RequestTimedOutError, ThrottlingQuotaExceededError
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage
from ottla.model.limits import (
    METADATA_PROPOSALS_MAX,
    RAFT_WAITING_BYTES_MAX,
    RAFT_WAITING_MESSAGES_MAX,
)

TICK_INTERVAL_MS: Final = 40
"""The engine's own bound, less than half a heartbeat; a proposal or a message does not wait for it.
A tick costs some 200 us, so an idle engine sleeps until its next timer has run out."""


ROOM_INTERVAL_MS: Final = 500
"""How often a journal that has no room on the disk is written to again."""

WAITS_FOR_ROOM: Final = Event("quorum.journal_disk_full", Severity.ERROR)


class Proposed(Struct, frozen=True):
    """How a proposal ended, and the state machine's answer if it was applied."""

    outcome: Outcome
    answer: bytes = b""


class QuorumNode(Consensus, Receiver, Protocol):
    """The engine: one node of the quorum, with links to others."""


Request = Callable[[QuorumNode], None] | None
"""What to do with the engine; ``None``: close it."""


class RaftObserver(Protocol):
    """Who wants to know what the engine did. Called on the event loop."""

    def image_applied(self, image: ClusterImage) -> None:
        """The state machine has a new image; intermediate ones may have been left out."""

    def role_changed(self, change: RoleChanged) -> None:
        """The node's role, term or leader changed; every change is reported, in order."""


class _Notes(Struct):
    """What one round of the Raft thread passes to the event loop."""

    roles: list[RoleChanged] = field(default_factory=list)
    image: ClusterImage | None = None
    answers: list[tuple[asyncio.Future[Proposed], Proposed]] = field(default_factory=list)

    @property
    def is_empty(self) -> bool:
        return not (self.roles or self.image or self.answers)


class _Arrivals(Struct):
    """What came from one peer: counted up here by the event loop, there by the Raft thread.

    Each number is written by one thread only, so that none needs a lock.
    """

    messages: int = 0
    size_bytes: int = 0
    messages_taken: int = 0
    bytes_taken: int = 0

    @property
    def is_full(self) -> bool:
        return (
            self.messages - self.messages_taken >= RAFT_WAITING_MESSAGES_MAX
            or self.size_bytes - self.bytes_taken >= RAFT_WAITING_BYTES_MAX
        )

    def arrived(self, message: Message) -> None:
        self.messages += 1
        self.size_bytes += size_bytes(message)

    def taken(self, message: Message) -> None:
        self.messages_taken += 1
        self.bytes_taken += size_bytes(message)


class RaftDriver:
    """One node of the quorum, as seen from the event loop. Used by one event loop."""

    def __init__(
        self,
        *,
        start_engine: Callable[[], QuorumNode],
        read_image: Callable[[], ClusterImage],
        worker: Worker[Request] | None = None,
    ) -> None:
        """Wire a node; ``start_engine`` and ``read_image`` are called on the Raft thread.

        That is ``worker``, or a thread of its own if none is given.
        """
        self._start_engine = start_engine
        self._read_image = read_image
        self._loop = asyncio.get_running_loop()
        self._worker = worker or WorkerThread[Request]("ottla-raft")
        self._waiting: dict[asyncio.Future[Proposed], None] = {}
        self._arrivals: dict[BrokerId, _Arrivals] = {}
        self._may_not_wait = threading.Event()
        self._may_not_wait.set()
        self._notes_to_deliver: deque[_Notes] = deque()
        self._arrived = asyncio.Event()
        self._ended = False
        # Written by the Raft thread, read by the event loop:
        self._progress = 0
        self._is_in_round = False
        # On the Raft thread only:
        self._notes = _Notes()
        self._waits_for_room = False
        self._image: ClusterImage | None = None
        self._role: RoleChanged | None = None

    # --- The event loop's side ---

    async def start(self) -> QuorumNode:
        """Open the engine, which recovers its journal; return it for :meth:`run`.

        Raises what opening it raises.
        """
        return await self._worker.call(self._start_engine)

    async def run(self, engine: QuorumNode, observer: RaftObserver) -> None:
        """Run the node until :meth:`stop`; raises what made the engine fail, if it fails.

        Everything the engine has to say is delivered here, in this task, so that what goes wrong
        with it is raised here too, and not lost in a callback.
        """
        driving = self._worker.start(self._drive(engine))
        driving.add_done_callback(lambda _: self._arrived.set())
        try:
            while self._notes_to_deliver or not driving.done():
                await self._arrived.wait()
                self._arrived.clear()
                while self._notes_to_deliver:
                    _deliver(self._notes_to_deliver.popleft(), observer)
            driving.result()
        finally:
            self._ended = True
            self.stop()  # if this task was cancelled, the thread does not know it
            self._worker.close()
            for future in self._waiting:
                _finish(future, Proposed(Outcome.UNKNOWN))

    def stop(self) -> None:
        """Close the engine, which answers what is outstanding; :meth:`run` then returns."""
        self._may_not_wait.set()
        self._worker.put(None)

    def waits(self) -> list[DiskWait]:
        """Return what the running node is waiting for; each round counts as progress."""
        has_work = self._is_in_round or self._worker.waiting()
        if self._ended or not self._progress or not has_work:
            return []
        return [DiskWait("a write to the metadata log", self._progress)]

    async def propose(self, entry: bytes, *, timeout_ms: int) -> Proposed:
        """Propose ``entry`` and wait for the outcome.

        Raises:
            RequestTimedOutError: the outcome is not known in time; it may still be applied.
            ThrottlingQuotaExceededError: too many proposals are waiting; nothing was proposed.
        """
        return await self._submit(
            lambda engine, answered: engine.propose(entry, answered), timeout_ms=timeout_ms
        )

    async def change_voters(
        self, change: VoterChange, entry: bytes, *, timeout_ms: int
    ) -> Proposed:
        """Propose ``entry`` together with a set of voters; as :meth:`propose`."""
        return await self._submit(
            lambda engine, answered: engine.change_voters(change, entry, answered),
            timeout_ms=timeout_ms,
        )

    async def barrier(self, *, timeout_ms: int) -> Proposed:
        """Wait until everything committed before this call is applied here; as :meth:`propose`."""
        return await self._submit(
            lambda engine, answered: engine.barrier(answered), timeout_ms=timeout_ms
        )

    def resign(self) -> None:
        """Stop leading soon, if this node leads."""
        self._put(lambda engine: engine.resign())

    # --- The event loop's side: links ---

    def connected(self, peer: BrokerId, link: int) -> None:
        """Pass a new link to the engine; see :class:`Receiver`. Numbers of one peer rise."""
        self._put(lambda engine: engine.connected(peer, link))

    def disconnected(self, peer: BrokerId, link: int) -> None:
        """Pass the end of a link to the engine."""
        self._put(lambda engine: engine.disconnected(peer, link))

    def receive(self, peer: BrokerId, link: int, message: Message) -> bool:
        """Hand a message over; false if too many of this peer wait, and then the link must end."""
        arrivals = self._arrivals.setdefault(peer, _Arrivals())
        if arrivals.is_full:
            return False
        arrivals.arrived(message)

        def take(engine: QuorumNode) -> None:
            arrivals.taken(message)
            engine.receive(peer, link, message)

        self._put(take)
        return True

    def _put(self, item: Callable[[QuorumNode], None]) -> None:
        if not self._ended:
            self._worker.put(item)

    async def _submit(
        self,
        submit: Callable[[QuorumNode, Callable[[Outcome, bytes], None]], None],
        *,
        timeout_ms: int,
    ) -> Proposed:
        if self._ended:
            return Proposed(Outcome.REFUSED)
        if len(self._waiting) >= METADATA_PROPOSALS_MAX:
            raise ThrottlingQuotaExceededError(
                f"{METADATA_PROPOSALS_MAX} metadata changes are already waiting; retry"
            )
        future: asyncio.Future[Proposed] = self._loop.create_future()
        self._waiting[future] = None

        def answered(outcome: Outcome, answer: bytes) -> None:
            self._notes.answers.append((future, Proposed(outcome, answer)))

        self._worker.put(lambda engine: submit(engine, answered))
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                return await future
        except TimeoutError:
            raise RequestTimedOutError(
                f"the metadata quorum did not respond within {timeout_ms} ms; the change may still "
                "take effect"
            ) from None
        finally:
            self._waiting.pop(future, None)

    def _arrive(self, notes: _Notes) -> None:
        self._notes_to_deliver.append(notes)
        self._arrived.set()

    # --- The Raft thread's side ---

    def wait_for_room(self, error: OSError) -> None:
        """Wait a little for the disk, while the node runs; raise ``error`` at its start and stop.

        Meanwhile the node is silent, and others lead if it led.
        """
        if self._may_not_wait.is_set():
            raise error
        if not self._waits_for_room:
            emit(WAITS_FOR_ROOM, reason=str(error))
        self._waits_for_room = True
        self._progress += 1  # the disk is full, but it responds
        self._may_not_wait.wait(ROOM_INTERVAL_MS / 1000)

    def _drive(self, engine: QuorumNode) -> Rounds[Request]:
        self._may_not_wait.clear()
        try:
            running = True
            while running:
                self._waits_for_room = False
                # First of all, before an image is published or a message is taken: this applies
                # what the journal knows to be committed.
                engine.tick()
                self._observe(engine)
                wait_ms = max(TICK_INTERVAL_MS, engine.idle_ms() + 1)
                self._progress += 1
                self._is_in_round = False
                request = yield wait_ms / 1000
                self._is_in_round = True
                running = self._serve(engine, request)
        finally:
            engine.close()
            self._observe(engine)

    def _serve(self, engine: QuorumNode, request: Request | Nothing) -> bool:
        """Do what is asked for, and what waits behind it; false when one says stop."""
        # Bounded, so that a flood of proposals cannot keep the engine from ticking.
        left = METADATA_PROPOSALS_MAX
        while not isinstance(request, Nothing):
            if request is None:
                return False
            request(engine)
            left -= 1
            request = self._worker.take() if left else NOTHING
        return True

    def _observe(self, engine: QuorumNode) -> None:
        """Note a change of role or image, and send all notes to the event loop at once."""
        role = RoleChanged(engine.role, engine.term, engine.leader)
        if role != self._role:
            self._role = role
            self._notes.roles.append(role)
        image = self._read_image()
        if image is not self._image:
            self._image = image
            self._notes.image = image
        if self._notes.is_empty:
            return
        notes, self._notes = self._notes, _Notes()
        self._loop.call_soon_threadsafe(self._arrive, notes)


def _deliver(notes: _Notes, observer: RaftObserver) -> None:
    """Deliver what happened in one round: roles, then the image, then answers."""
    for change in notes.roles:
        observer.role_changed(change)
    if notes.image is not None:
        observer.image_applied(notes.image)
    for future, proposed in notes.answers:
        _finish(future, proposed)


def _finish[T](future: asyncio.Future[T], result: T) -> None:
    """Give a future its result, unless its waiter has gone."""
    if not future.done():
        future.set_result(result)
