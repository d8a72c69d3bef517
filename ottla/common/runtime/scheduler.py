"""Shares the time of an event loop, so that no client delays the others or the broker's heartbeats.

An event loop runs whatever is ready, in order of arrival. The scheduler keeps each iteration short
instead. Work runs in *turns*, and a turn lasts until its code returns to the loop. Each kind of
:class:`Work` has a lane with an allowance of time per iteration. While its lane has time left, a
turn runs at once. Otherwise it waits, and the client that has used least goes first. A long turn
leaves its lane in debt for some iterations, which are skipped if the loop has nothing else to do.
So each lane gets all of an idle loop, and its share of a busy one.

Code that takes no turns never waits: sessions, Raft, rounds and their acknowledgements.

* Servers pass each request through :func:`scheduled`, :func:`start_scheduled` or :meth:`Lane.run`.
* Long computations use :func:`give_way`, :func:`paced` or :func:`in_slices`.
* A task that changes to another kind of work calls :func:`turn`.

A task or a connection waits for at most one turn at a time, so their limits bound the queues.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator, Iterable
from contextvars import Context, ContextVar
from enum import StrEnum
from types import coroutine
from typing import Any, Final, NamedTuple

from msgspec import Struct

from ottla.common.runtime.fair_queue import FairQueue

SLICE_S: Final = 0.0005
"""The time after which :func:`give_way` ends a turn. A write waits for two or three slices."""

SWITCH_INTERVAL_S: Final = SLICE_S
"""How long a broker's threads wait for the GIL before they demand it. With Python's 5 ms, the
journal's thread would wait for many slices, and the loop for any thread that computes."""

PAUSE_MAX_S: Final = 0.002
"""How long waiting turns leave the core and the GIL to the journal's thread: a fast disk's sync."""

PAUSED_SHARE_MAX: Final = 1 / 3
"""The largest share of the loop's time that is paused, however many writes there are and however
slow the disk is.
"""

IDLE_ITERATION_S: Final = 50e-6
"""An iteration that is shorter than this had nothing to do."""

FORGIVEN_DEBT_S: Final = 0.001
"""A lane without waiting turns does not keep the loop awake to repay less than this."""

RENEWAL_SHARE: Final = 0.75
"""A free lane with less than this share of its fixed time left gets all of it again in the next
iteration. Otherwise the turns of many light iterations would add up, and make later ones wait."""

CHARGE_MAX_S: Final = 0.05
"""No turn costs its lane and its client more, because the process may have been paused in it."""

COSTED_CLIENTS_MAX: Final = 2_000
"""Clients whose costs are kept apart until they are taken; the rest count as :data:`OTHERS`."""

CLIENT_ID_CHARACTERS_MAX: Final = 255
"""Clients are told apart by this much of their ids, which bounds the memory for their names."""

_LOOP_ATTRIBUTE: Final = "ottla_scheduler"


class WorkClass(StrEnum):
    """The classes of work, as metrics name them."""

    CONTROL = "control"
    LIVE = "live"
    BULK = "bulk"


class Work(StrEnum):
    """The kinds of work. Live work has three, so that a crowd of readers does not delay a write."""

    BROKER = "broker"
    """The broker's own long steps that replication depends on. No client can take such a turn."""
    CONTROL = "control"
    """A client's request that keeps a membership or a lock alive."""
    WRITE = "write"
    """Appends and commits."""
    READ = "read"
    """Reads at the end of a log."""
    REQUEST = "request"
    """Any other request that an application waits for."""
    BULK = "bulk"
    """Old records, single records, lists, and the rest of anything that outlasts a slice."""


class Allowance(Struct, frozen=True):
    """A lane's time in each iteration of the loop."""

    work_class: WorkClass
    fixed_s: float
    share: float
    """The lane also gets this share of the previous iteration's duration."""
    pauses: bool = False
    """Whether its waiting turns obey :meth:`Scheduler.pause`."""


ALLOWANCES: Final = {
    Work.BROKER: Allowance(WorkClass.CONTROL, 0.0003, 0.15),
    Work.CONTROL: Allowance(WorkClass.CONTROL, 0.0005, 0.1),
    Work.WRITE: Allowance(WorkClass.LIVE, 0.002, 0.2),
    Work.READ: Allowance(WorkClass.LIVE, 0.0003, 0.15, pauses=True),
    Work.REQUEST: Allowance(WorkClass.LIVE, 0.0002, 0.1, pauses=True),
    Work.BULK: Allowance(WorkClass.BULK, 0.0001, 0.1, pauses=True),
}
"""The shares add up to less than one, which bounds an iteration when all lanes are full. Writes get
most, because those of one iteration share a round."""


class Client(NamedTuple):
    """An application that turns are charged to, with all its connections."""

    principal: str
    client_id: str
    host: str


BROKER: Final = Client("", "(broker)", "")
OTHERS: Final = Client("", "(others)", "")

CLIENT: Final[ContextVar[Client]] = ContextVar("client", default=BROKER)
"""The client that the running code works for."""


def work_for(principal: str, client_id: str, host: str) -> None:
    """Charge the turns of the current context to this client."""
    CLIENT.set(Client(principal, client_id[:CLIENT_ID_CHARACTERS_MAX], host))


class Lane:
    """The turns of one kind of work. Its counters are totals since the start."""

    def __init__(self, scheduler: Scheduler, allowance: Allowance) -> None:
        self.allowance: Final = allowance
        self.turns = 0
        self.used_s = 0.0
        self.waited_s = 0.0
        """The sum of the turns' waits."""
        self.is_free = True
        """Whether a turn can begin at once: none is waiting, and time is left."""
        self._scheduler = scheduler
        self._left_s = allowance.fixed_s
        self._renew_below_s = 0.0 if allowance.pauses else allowance.fixed_s * RENEWAL_SHARE
        """The time left below which the lane's allowance is renewed. Only waiting turns can be
        paused, so a lane that pauses is left to run out.
        """
        self._will_renew = False
        self._queue: FairQueue[Client, tuple[Callable[[], None], Client, float]] = FairQueue()

    @property
    def waiting(self) -> int:
        """The number of turns that are waiting."""
        return self._queue.size

    @property
    def iterations_in_debt(self) -> float:
        """How many empty iterations would repay the lane's debt."""
        return max(0.0, -self._left_s / self.allowance.fixed_s)

    def run[T](self, step: Callable[[], T]) -> T:
        """Call ``step`` now, as a turn of :data:`CLIENT` or as part of the turn in progress."""
        scheduler = self._scheduler
        if is_new := scheduler.turn_began_s is None:
            scheduler.turn_began_s = scheduler.stopwatch()
        try:
            return step()
        finally:
            scheduler.turn_client = CLIENT.get()  # The step may have identified it.
            if is_new:
                self._end_turn()

    def queue(self, step: Callable[[], None]) -> None:
        """Call ``step`` in a later turn of :data:`CLIENT`, outside the current context."""
        client = CLIENT.get()
        self._queue.add(client, (step, client, self._scheduler.stopwatch()))
        self._close()

    def serve(self, iterations: float, elapsed_s: float) -> None:
        """Add the allowance of iterations that took ``elapsed_s``, and run waiting turns."""
        scheduler, queue, allowance = self._scheduler, self._queue, self.allowance
        # Unused time is not saved up, or a lane that was quiet could make one iteration long.
        if self._left_s > (0 if queue.size else -FORGIVEN_DEBT_S):
            self._left_s = 0
        self._left_s += allowance.fixed_s * iterations + allowance.share * elapsed_s
        for _ in range(queue.size):  # not the turns that these add
            if self._left_s <= 0:
                break
            step, scheduler.turn_client, queued_s = queue.take()
            scheduler.turn_began_s = scheduler.stopwatch()
            self.waited_s += scheduler.turn_began_s - queued_s
            try:
                step()
            finally:
                queue.charge(self._end_turn())
        self.is_free = self._left_s > 0 and not queue.size

    def _close(self) -> None:
        if self.is_free:
            self.is_free = False
            self._scheduler.serve_until_free(self)

    def _end_turn(self) -> float:
        """Count the turn in progress, and return its charge."""
        used_s = self._scheduler.end_turn()
        self.turns += 1
        self.used_s += used_s
        charge_s = min(used_s, CHARGE_MAX_S)
        self._left_s -= charge_s
        if self._left_s <= 0:
            self._close()
        elif self._left_s < self._renew_below_s and not self._will_renew:
            self._will_renew = True
            self._scheduler.call_soon(self._renew)
        return charge_s

    def _renew(self) -> None:
        self._will_renew = False
        if self.is_free:
            self._left_s = max(self._left_s, self.allowance.fixed_s)


class Scheduler:
    """The lanes of one event loop; see :func:`running_scheduler`."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, stopwatch: Callable[[], float] = time.perf_counter
    ) -> None:
        """Become the scheduler of ``loop``; ``stopwatch`` counts seconds."""
        self.stopwatch: Final = stopwatch
        self.lanes: Final = {work: Lane(self, each) for work, each in ALLOWANCES.items()}
        self.turn_began_s: float | None = None
        """The time at which the current turn began; ``None`` between turns."""
        self.turn_client = BROKER
        self._loop = loop
        self._context = Context()
        self._closed: list[Lane] = []
        """The lanes that are not free."""
        self._will_serve = False
        self._pause_end: asyncio.TimerHandle | None = None
        self._paused_at_s = 0.0
        self._may_pause_at_s = 0.0
        self._costs_s: dict[Client, float] = {}
        setattr(loop, _LOOP_ATTRIBUTE, self)

    def has_time_left(self) -> bool:
        """Whether the running code is in a turn that has not used up its slice."""
        return self.turn_began_s is not None and self.stopwatch() - self.turn_began_s < SLICE_S

    def charge(self, seconds: float) -> None:
        """Add to the turn in progress the time that it will cause in a library's callbacks."""
        assert self.turn_began_s is not None
        self.turn_began_s -= seconds

    def take_costs(self) -> dict[Client, float]:
        """Return the seconds that each client's turns have taken since the last call."""
        costs_s, self._costs_s = self._costs_s, {}
        return costs_s

    def end_turn(self) -> float:
        """Add the turn in progress to the costs of its client, and return its seconds."""
        assert self.turn_began_s is not None
        used_s, self.turn_began_s = self.stopwatch() - self.turn_began_s, None
        costs_s, client = self._costs_s, self.turn_client
        if len(costs_s) >= COSTED_CLIENTS_MAX and client not in costs_s:
            client = OTHERS
        costs_s[client] = costs_s.get(client, 0.0) + used_s
        return used_s

    def pause(self) -> None:
        """Hold back waiting reads, requests and bulk work briefly, or until :meth:`resume`.

        Beside a loop that never sleeps, a thread waits for a slice each time that it needs the GIL.
        """
        if self._pause_end is not None or not self._closed:
            return
        is_needed = any(lane.allowance.pauses and lane.waiting for lane in self._closed)
        if is_needed and self.stopwatch() >= self._may_pause_at_s:
            self._paused_at_s = self.stopwatch()
            self._pause_end = self._loop.call_later(PAUSE_MAX_S, self.resume, context=self._context)

    def resume(self) -> None:
        """End the pause, if there is one."""
        if self._pause_end is not None:
            self._pause_end.cancel()
            self._pause_end = None
            paused_s = min(self.stopwatch() - self._paused_at_s, CHARGE_MAX_S)
            # From its start until the next one may begin, this pause took the permitted share.
            self._may_pause_at_s = self._paused_at_s + paused_s / PAUSED_SHARE_MAX
            self._serve_soon(self._paused_at_s)

    def call_soon(self, callback: Callable[[], None]) -> None:
        """Call back in the next iteration of the loop, outside the context of any client."""
        self._loop.call_soon(callback, context=self._context)

    def serve_until_free(self, lane: Lane) -> None:
        """Serve ``lane`` in each iteration of the loop, from the next one on."""
        if lane not in self._closed:
            self._closed.append(lane)
        self._serve_soon(self.stopwatch())

    def _due_lanes(self) -> list[Lane]:
        if self._pause_end is None:
            return self._closed.copy()
        return [lane for lane in self._closed if not lane.allowance.pauses]

    def _serve_soon(self, since_s: float) -> None:
        if not self._will_serve and self._due_lanes():
            self._will_serve = True
            self._loop.call_soon(self._serve, since_s, context=self._context)

    def _serve(self, since_s: float) -> None:
        now_s, lanes = self.stopwatch(), self._due_lanes()
        elapsed_s, iterations = min(now_s - since_s, CHARGE_MAX_S), 1.0
        # An idle loop would only spin until the first lane has repaid its debt. All lanes get the
        # allowance of those iterations now, which keeps their proportions.
        if elapsed_s < IDLE_ITERATION_S:
            iterations += min((lane.iterations_in_debt for lane in lanes), default=0)
        try:
            for lane in lanes:
                lane.serve(iterations, elapsed_s)
        finally:
            self._closed = [lane for lane in self._closed if not lane.is_free]
            self._will_serve = False
            self._serve_soon(now_s)


class _Turn(asyncio.Future[None]):
    """Resumes the task that awaits it *inside* a turn, instead of in the loop's next iteration.

    An ordinary future only schedules its callbacks, so the task would run after the turn had
    ended, and its time would be charged to nobody. This one calls the task's callback itself. It
    assumes the following of asyncio's tasks, which ``tests/common/runtime/test_scheduler.py``
    exercises:

    1. A task that is given a future calls its ``add_done_callback`` once, with the task's context,
       before it returns to the loop. It does so for a subclass even if it is implemented in C.
    2. That callback runs the task's next step at once, and returns when the task waits again.
    3. No task is running when :meth:`Lane.serve` calls it, because asyncio cannot nest two steps.
       This holds because lanes are served by a plain callback of the loop.
    4. Cancelling a task cancels the future that it waits for, which wakes it in the ordinary way.
       The turn then stays in the queue, and does nothing.
    """

    def __init__(self, lane: Lane) -> None:
        super().__init__()
        lane.queue(self._resume)

    def add_done_callback(
        self, wake: Callable[[Any], object], /, *, context: Context | None = None
    ) -> None:
        assert context is not None, "only a task waits for a turn"
        self._waiter = wake, context
        super().add_done_callback(wake, context=context)  # for a cancellation

    def _resume(self) -> None:
        if not self.cancelled():
            wake, context = self._waiter
            self.remove_done_callback(wake)  # or the result would wake the task a second time
            self.set_result(None)
            context.run(wake, self)


def running_scheduler() -> Scheduler:
    """Return the scheduler of the running event loop."""
    loop = asyncio.get_running_loop()
    return getattr(loop, _LOOP_ATTRIBUTE, None) or Scheduler(loop)


async def turn(work: Work) -> None:
    """Return to the event loop, and continue in a turn that lasts until the task next waits."""
    await _Turn(running_scheduler().lanes[work])


async def give_way(work: Work = Work.BULK) -> None:
    """Continue at once within the slice of the current turn, and otherwise in a new turn."""
    if not running_scheduler().has_time_left():
        await turn(work)


async def paced[T](
    items: Iterable[T], work: Work = Work.BULK, *, slice_s: float = SLICE_S
) -> AsyncIterator[T]:
    """Yield the items, with a new turn after each slice. Outside a turn, the first needs none."""
    scheduler = running_scheduler()
    stopwatch = scheduler.stopwatch
    began_s = stopwatch()
    for item in items:
        if scheduler.turn_began_s is not None:
            began_s = scheduler.turn_began_s
        if stopwatch() - began_s >= slice_s:
            await turn(work)
        yield item


async def in_slices[T](steps: Generator[None, None, T]) -> T:
    """Return the result of a computation that yields wherever it may :func:`give_way`."""
    try:
        while True:
            next(steps)
            await give_way()
    except StopIteration as end:
        result: T = end.value
        return result


def start_scheduled[T](steps: Coroutine[Any, Any, T], work: Work) -> asyncio.Task[T]:
    """Start a task that is :func:`scheduled`."""

    async def run() -> T:
        return await scheduled(steps, work)

    task = asyncio.create_task(run())
    task.add_done_callback(lambda _: steps.close())  # It may be cancelled before it starts.
    return task


@coroutine
def scheduled[T](awaitable: Awaitable[T], work: Work) -> Generator[Any, Any, T]:
    """Await something, with a turn for its start and for each time that it is woken.

    A cancellation or a failed future does not wait. Tasks that it starts are not scheduled.

    This is ``await`` written out, so that it can act between the steps of the awaitable. It stands
    between that and the task, and assumes this of how the two communicate:

    1. A step ends by yielding a future, or ``None`` for the next iteration. The task waits for it.
    2. The task resumes it without a value, because the awaitable reads the future's result itself.
       So the next step can be postponed, by giving the task a :class:`_Turn` to wait for first.
    3. The task throws in its cancellation, or the exception of a failed future.
    """
    scheduler = running_scheduler()
    lane, steps = scheduler.lanes[work], awaitable.__await__()
    errors: list[BaseException] = []  # No frame of an error's traceback may keep that error.

    def step() -> object:
        return steps.throw(errors.pop()) if errors else next(steps)

    while True:
        # After a wait for a turn, this runs inside that turn, and so the step is taken.
        may_run = lane.is_free or errors or scheduler.turn_began_s is not None
        try:
            # A task accepts a future only from its iterator, which marks it as awaited.
            awaited = lane.run(step) if may_run else next(iter(_Turn(lane)))
        except StopIteration as end:
            result: T = end.value
            return result
        try:
            yield awaited
        except GeneratorExit:
            steps.close()
            raise
        except BaseException as thrown:  # noqa: BLE001 -- passed on, as ``await`` does
            errors.append(thrown)
        del awaited  # A failed future has the error, whose traceback has this frame: a cycle.
