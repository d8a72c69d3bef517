"""The broker's handle on a worker process, which keeps users' schemas away from its interpreter.

The process starts at the first request, serves one at a time, and is stopped when idle. It is
killed if a request misses its deadline or is cancelled. If it exits during a request, a new one
gets the request once more, because the cause may have been unrelated to the schema.

Only processor time and memory make a schema invalid. Elapsed time depends on the machine's load, so
a missed deadline is a transient error.
"""

import asyncio
import signal
import sys
from typing import ClassVar, Final

import msgspec

from ottla.common.runtime.child_process import ChildProcess
from ottla.common.schemas.errors import SchemaCheckerUnavailableError, SchemaLimitError
from ottla.common.schemas.worker import Response
from ottla.model.limits import MIB

WORKER_CPU_TIME_MAX_MS: Final = 10_000
"""Processor time for one request, such as parsing a schema or comparing it with one version."""

WORKER_TIMEOUT_MS: Final = 45_000
"""Elapsed time for one request: enough to use its processor time beside a busy broker."""

WORKER_WAIT_MS: Final = 20_000
"""How long a request waits for its turn."""

WORKER_REQUESTS_MAX: Final = 128
"""The requests that are running or waiting; more are rejected at once."""

WORKER_IDLE_MS: Final = 60_000
"""The process is stopped after this long without a request, to release its memory."""

WORKER_MEMORY_BYTES_MAX: Final = 512 * MIB
"""The address space of the process."""

_RESPONSE_BYTES_MAX: Final = 16 * MIB
_EXIT_WAIT_S: Final = 2
_ATTEMPTS: Final = 2


class WorkerProcess:
    """See the module. Used on the event loop."""

    module: ClassVar[str]
    """The process's main module, which calls :func:`ottla.common.schemas.worker.serve`."""

    def __init__(
        self,
        *,
        cpu_time_max_ms: int = WORKER_CPU_TIME_MAX_MS,
        timeout_ms: int = WORKER_TIMEOUT_MS,
        idle_ms: int = WORKER_IDLE_MS,
        requests_max: int = WORKER_REQUESTS_MAX,
        memory_bytes_max: int = WORKER_MEMORY_BYTES_MAX,
    ) -> None:
        self._cpu_time_max_ms = cpu_time_max_ms
        self._timeout_s = timeout_ms / 1000
        self._idle_s = idle_ms / 1000
        self._requests_max = requests_max
        self._memory_bytes_max = memory_bytes_max
        self._requests = 0
        self._turn = asyncio.Lock()
        self._process: ChildProcess | None = None
        self._idle_timer: asyncio.Task[None] | None = None
        self._is_stopped = False

    @property
    def pid(self) -> int | None:
        """The id of the process, if there is one."""
        return None if self._process is None else self._process.pid

    async def stop(self) -> None:
        """Stop the process; running and later requests fail."""
        self._is_stopped = True
        self._cancel_idle_timer()
        await self._kill()

    async def call[T](self, request: msgspec.Struct, result: type[T]) -> T:
        """Return the result of a request. Raises the errors of :mod:`.errors`."""
        if self._requests >= self._requests_max:
            raise SchemaCheckerUnavailableError(
                f"{self._requests} schemas are already waiting to be processed; retry later"
            )
        self._requests += 1
        self._cancel_idle_timer()
        try:
            await self._wait_for_turn()
            try:
                line = await self._exchange(msgspec.json.encode(request) + b"\n")
            finally:
                self._turn.release()
        finally:
            self._requests -= 1
            if not self._requests and self._process is not None:
                self._idle_timer = asyncio.create_task(self._stop_when_idle())
        response: Response[T] = msgspec.json.decode(line, type=Response[result])  # type: ignore[valid-type]
        return response.unwrap()

    async def _wait_for_turn(self) -> None:
        try:
            async with asyncio.timeout(WORKER_WAIT_MS / 1000):
                await self._turn.acquire()
        except TimeoutError:
            raise SchemaCheckerUnavailableError(
                f"other schemas were being processed for {WORKER_WAIT_MS // 1000} s; retry later"
            ) from None

    async def _exchange(self, request: bytes) -> bytes:
        for _ in range(_ATTEMPTS):
            process = await self._started()
            process.send(request)
            line = b""
            try:
                async with asyncio.timeout(self._timeout_s):
                    line = await process.read_line()
            except TimeoutError:
                raise SchemaCheckerUnavailableError(
                    f"the worker process for schemas did not respond within {self._timeout_s:g} s; "
                    "the machine may be overloaded, so retry later"
                ) from None
            except ValueError:
                raise SchemaLimitError(
                    f"the schema expands to more than {_RESPONSE_BYTES_MAX} bytes; simplify it"
                ) from None
            finally:
                if not line.endswith(b"\n"):  # A late response must not reach the next request.
                    await self._kill()
            if line.endswith(b"\n"):
                return line
            if process.returncode == -signal.SIGPROF:
                raise SchemaLimitError(
                    f"processing the schema took more than {self._cpu_time_max_ms / 1000:g} s of "
                    "processor time; simplify it, or split it into schemas that refer to each other"
                )
        self._refuse_if_stopped()
        if process.returncode in {None, -signal.SIGKILL, -signal.SIGTERM}:
            raise SchemaCheckerUnavailableError(
                "the worker process for schemas was killed; the machine may be short of memory, so "
                "retry later"
            )
        raise SchemaLimitError(
            f"the worker process for schemas exited twice on this schema, with status "
            f"{process.returncode}; it may need more than {self._memory_bytes_max // MIB} MiB of "
            "memory, so simplify it, or see the broker's log"
        )

    async def _started(self) -> ChildProcess:
        self._refuse_if_stopped()
        if self._process is None:
            arguments = [self.module, str(self._memory_bytes_max), str(self._cpu_time_max_ms)]
            try:
                self._process = await ChildProcess.start(
                    [sys.executable, "-P", "-m", *arguments], line_bytes_max=_RESPONSE_BYTES_MAX
                )
            except OSError as error:
                raise SchemaCheckerUnavailableError(
                    f"the worker process for schemas could not be started: {error}; retry later"
                ) from None
            if self._is_stopped:
                await self._kill()
                self._refuse_if_stopped()
        return self._process

    def _refuse_if_stopped(self) -> None:
        if self._is_stopped:
            raise SchemaCheckerUnavailableError("the broker is stopping; retry at another broker")

    async def _stop_when_idle(self) -> None:
        try:
            await asyncio.sleep(self._idle_s)
        finally:
            if self._idle_timer is asyncio.current_task():  # also if the event loop is ending
                await self._kill()

    def _cancel_idle_timer(self) -> None:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
            self._idle_timer = None

    async def _kill(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            await process.kill(wait_s=_EXIT_WAIT_S)
