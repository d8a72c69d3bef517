"""Supervises several processes that start and stop together.

Each child prints one line of JSON to standard output when it is ready, logs to standard error, and
stops gracefully when its standard input closes. The supervisor holds the other end of that input,
so the children stop even if it is killed with ``kill -9``.

* **Start.** All at once. The cluster is ready when every child is; if a child exits before that,
  the command fails with its last error.
* **A child dies.** The supervisor reports it and starts the child again: at once the first time,
  later after a pause that doubles up to :data:`PAUSE_MAX_S`. One that ran for :data:`STEADY_S`
  is restarted at once again.
* **Stop.** All inputs are closed at once: no child transfers leadership to one that stops as well,
  or waits for a majority that no longer exists. A child that has not stopped in
  :data:`STOP_GRACE_S` is killed.
* **Stop now.** All are killed, and recover when they are started again.

The brokers of one server are only *part* of a cluster (:meth:`Supervisor.run_as_part`). Each is
restarted even if it was never ready, and they stop by SIGTERM, so that they transfer leadership to
other servers. The first stops last, because it may be the controller that the others need for that.
If all of them keep failing, the supervisor fails too, so that its service manager shows that.

Children are in a process group each, so that Ctrl-C reaches them through the supervisor alone.
"""

import asyncio
import contextlib
import json
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from ottla.cli.failure import CommandError
from ottla.cli.server.forked_child import ForkedChild
from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.child_process import describe_exit
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.waiting import wait_for_event

PAUSE_MIN_S: Final = 0.1
PAUSE_MAX_S: Final = 10.0
STEADY_S: Final = 10.0

FAILURES_MAX: Final = 3
"""A child keeps failing if this many of its runs in a row were shorter than :data:`STEADY_S`."""

STOP_GRACE_S: Final = 30.0
"""The time that a child gets to stop. It is longer than a broker takes to end what is under way and
to write everything down."""

LINE_BYTES_MAX: Final = 64 << 10
"""A longer line is shown in pieces."""

_COMPLAINT: Final = b"ottla: "
_WORDS: Final[Mapping[bool, str]] = {True: "restarting it", False: "it stays down"}

Document = Mapping[str, object]
Show = Callable[[str, bytes], None]
"""Shows a line, without its end, that a child of that name wrote."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Child:
    """A program to run."""

    name: str
    command: Sequence[str]
    forked: ForkedChild | None = None
    """The child's first process, if that is already running."""


@dataclass(slots=True)
class _Run:
    """One process of a child, from its start to its end."""

    process: Process | ForkedChild
    ready: asyncio.Future[Document]
    complaint: str = ""
    """The last line with an error."""
    tasks: list[asyncio.Task[None]] = field(default_factory=list)
    """Two read its output. The last one ends when the process has, and all of that is read."""


class Supervisor:
    """Runs children on the event loop; see the module."""

    def __init__(
        self,
        children: Sequence[Child],
        *,
        show: Show,
        say: Callable[[str], None],
        restart: bool = True,
        pause_s: float = PAUSE_MIN_S,
        steady_s: float = STEADY_S,
        stop_grace_s: float = STOP_GRACE_S,
    ) -> None:
        """Prepare. ``say`` reports to the user what happens to children, a sentence a time."""
        self._children = {child.name: child for child in children}
        self._show = show
        self._say = say
        self._restart = restart
        self._pause_s = pause_s
        self._steady_s = steady_s
        self._stop_grace_s = stop_grace_s
        self._runs: dict[str, _Run] = {}
        """The current run of each child that is running."""
        self._latest: dict[str, _Run] = {}
        """The latest run of each child, even if it has ended."""
        self._stopping = asyncio.Event()
        self._failed = False
        self._failures = dict.fromkeys(self._children, 0)
        """The number of each child's consecutive runs that were not steady."""
        self._gives_up = False

    @property
    def pids(self) -> dict[str, int]:
        """Process ids of the children that run, by name."""
        return {name: run.process.pid for name, run in self._runs.items()}

    async def run(self, ready: Callable[[Mapping[str, Document]], None]) -> int:
        """Start all, call ``ready`` with what they printed, and keep them until stopped.

        Returns the exit status: 0 if it was stopped and all children stopped, 1 otherwise.

        Raises :exc:`CommandError` if a child ended before all were ready.
        """
        try:
            documents = await self._start()
            if documents is not None:
                ready(documents)
                async with self._keeping():
                    await self._stop()
        finally:
            await self._stop()
        return int(self._failed)

    async def run_as_part(self) -> int:
        """Start all, and keep each until stopped; see the module. Returns as :meth:`run`."""
        first, *others = self._children
        self._gives_up = True
        try:
            for name, child in self._children.items():
                await self._spawn(name, child.forked)
            async with self._keeping():
                await self._stop_each(others, _terminate)
                await self._stop_each([first], _terminate)
        finally:
            await self._stop()  # After an error or a cancellation, some are still running.
        return int(self._failed)

    def stop(self) -> None:
        """Have all children stop in good order."""
        self._stopping.set()

    def kill(self) -> None:
        """Have all children stop at once."""
        self._stopping.set()
        for run in self._runs.values():
            _kill(run.process)

    # --- The start ---

    async def _start(self) -> dict[str, Document] | None:
        """Start all; ``None`` if stopped before all were ready."""
        runs = {name: await self._spawn(name, one.forked) for name, one in self._children.items()}
        stopping = asyncio.create_task(self._stopping.wait())
        all_ready = asyncio.create_task(_all_ready(runs))
        try:
            await asyncio.wait({stopping, all_ready}, return_when=asyncio.FIRST_COMPLETED)
            return None if stopping.done() else all_ready.result()
        finally:
            stopping.cancel()
            all_ready.cancel()

    async def _spawn(self, name: str, forked: ForkedChild | None = None) -> _Run:
        loop = asyncio.get_running_loop()
        if forked is not None:
            await forked.connect()
        process = forked or await asyncio.create_subprocess_exec(
            *self._children[name].command,
            stdin=PIPE,
            stdout=PIPE,
            stderr=PIPE,
            process_group=0,
        )
        # It is not used where the child is started again.
        run = self._runs[name] = _Run(process, may_go_unretrieved(loop.create_future()))
        self._latest[name] = run
        if self._stopping.is_set():
            _kill(process)  # too late for a start, and it has hardly begun
        run.tasks = [
            asyncio.create_task(self._read_output(run)),
            asyncio.create_task(self._read_diagnostics(name, run)),
        ]
        run.tasks.append(asyncio.create_task(self._wait_end(name, run, run.tasks[:2])))
        return run

    async def _read_output(self, run: _Run) -> None:
        assert run.process.stdout is not None
        async for line in _lines(run.process.stdout):
            if run.ready.done():
                continue
            with contextlib.suppress(ValueError):
                document = json.loads(line)
                if isinstance(document, dict):
                    run.ready.set_result(document)

    async def _read_diagnostics(self, name: str, run: _Run) -> None:
        assert run.process.stderr is not None
        async for line in _lines(run.process.stderr):
            if line.startswith(_COMPLAINT):
                run.complaint = line.removeprefix(_COMPLAINT).decode(errors="replace")
                if not run.ready.done():
                    continue  # reported once, at the end
            self._show(name, line)

    async def _wait_end(self, name: str, run: _Run, reading: Sequence[asyncio.Task[None]]) -> None:
        await asyncio.wait(reading)  # first, because its last line may say why it ended
        status = await run.process.wait()
        del self._runs[name]
        if not run.ready.done():
            reason = run.complaint or f"it {describe_exit(status)} before it was ready"
            run.ready.set_exception(CommandError(f"{name} did not start: {reason}"))
        if self._stopping.is_set():
            self._failed = self._failed or status != 0

    # --- Running ---

    @contextlib.asynccontextmanager
    async def _keeping(self) -> AsyncIterator[None]:
        """Restart children until it is time to stop; the block then stops them.

        It must do so inside the task group, whose keepers each wait for their process to end.
        """
        async with asyncio.TaskGroup() as keepers:
            # Also those that have died already, which need their keeper most.
            for name, run in self._latest.items():
                keepers.create_task(self._keep_one(name, run))
            await self._stopping.wait()
            yield

    async def _keep_one(self, name: str, run: _Run) -> None:
        loop = asyncio.get_running_loop()
        backoff = Backoff(self._pause_s * 1000, PAUSE_MAX_S * 1000)
        pause_ms, started_s = 0.0, loop.time()
        while True:
            await run.tasks[-1]
            if self._stopping.is_set():
                return
            status = run.process.returncode
            assert status is not None
            why = f" ({run.complaint})" if run.complaint else ""
            self._say(f"{name} {describe_exit(status)}{why}; {_WORDS[self._restart]}")
            if not self._restart:
                self._failed = True
                if not self._runs:
                    self._stopping.set()
                return
            is_steady = loop.time() - started_s >= self._steady_s
            self._failures[name] = 0 if is_steady else self._failures[name] + 1
            if self._gives_up and self._are_all_failing():
                self._say("every broker keeps failing, so the server stops; see the errors above")
                self._failed = True
                self._stopping.set()
                return
            if is_steady:
                pause_ms = 0.0
                backoff.succeeded()
            await wait_for_event(self._stopping, pause_ms)
            if self._stopping.is_set():
                return
            # For the next time: the first restart after a steady run has no pause.
            pause_ms = backoff.next_delay_ms()
            started_s = loop.time()
            run = await self._spawn(name)  # the same child's next process

    def _are_all_failing(self) -> bool:
        """Return whether all children keep failing. One that runs now may have recovered."""
        return not self._runs and min(self._failures.values()) >= FAILURES_MAX

    # --- The end ---

    async def _stop(self) -> None:
        self._stopping.set()
        await self._stop_each(list(self._runs), _close_input)

    async def _stop_each(
        self, names: Sequence[str], ask: Callable[[Process | ForkedChild], None]
    ) -> None:
        runs = {name: self._runs[name] for name in names if name in self._runs}
        for run in runs.values():
            ask(run.process)
        if not runs:
            return
        endings = [run.tasks[-1] for run in runs.values()]
        _, late = await asyncio.wait(endings, timeout=self._stop_grace_s)
        for name, run in runs.items():
            if run.tasks[-1] in late:
                self._say(
                    f"{name} did not stop within {self._stop_grace_s:g} s and is being killed"
                )
                _kill(run.process)
        await asyncio.wait(endings)


async def _all_ready(runs: Mapping[str, _Run]) -> dict[str, Document]:
    """Wait until all are ready; raises the error of the first that will never be."""
    readies = [run.ready for run in runs.values()]
    await asyncio.wait(readies, return_when=asyncio.FIRST_EXCEPTION)
    # Of several, the one that has failed: the others may be pending still.
    for ready in readies:
        if ready.done():
            ready.result()
    return {name: run.ready.result() for name, run in runs.items()}


async def _lines(reader: asyncio.StreamReader) -> AsyncIterator[bytes]:
    """Read lines, without their ends, until the writers are gone."""
    rest = b""
    while chunk := await reader.read(LINE_BYTES_MAX):
        *whole, rest = (rest + chunk).split(b"\n")
        for line in whole:
            yield line
        if len(rest) >= LINE_BYTES_MAX:
            yield rest
            rest = b""
    if rest:
        yield rest


def _close_input(process: Process | ForkedChild) -> None:
    assert process.stdin is not None
    process.stdin.close()


def _terminate(process: Process | ForkedChild) -> None:
    with contextlib.suppress(ProcessLookupError):
        process.terminate()


def _kill(process: Process | ForkedChild) -> None:
    with contextlib.suppress(ProcessLookupError):
        process.kill()
