"""The broker's handle on the process that parses and compares schemas.

The process starts at the first request, serves one at a time, and is stopped when idle. It is
killed if a request misses its deadline or is cancelled. If it exits during a request, a new one
gets the request once more, because the cause may have been unrelated to the schema.
"""

from __future__ import annotations

import asyncio
import math
import sys
from collections.abc import Sequence
from typing import Final

import msgspec

from ottla.model.limits import MIB
from ottla.runtime.child_process import ChildProcess
from ottla.schemas import worker
from ottla.schemas.errors import SchemaCheckerUnavailableError, SchemaLimitError
from ottla.schemas.model import (
    CompatibilityLevel,
    Identity,
    Incompatibility,
    ResolvedSchema,
    SchemaType,
    SchemaVersion,
)

SCHEMA_CHECK_TIMEOUT_MS: Final = 10_000
"""How long the process may take to parse one schema, or to compare it with one version."""

SCHEMA_CHECK_WAIT_MS: Final = 20_000
"""How long a request waits for its turn."""

SCHEMA_CHECKS_MAX: Final = 128
"""The requests that are running or waiting; more are rejected at once."""

SCHEMA_CHECKER_IDLE_MS: Final = 60_000
"""The process is stopped after this long without a request, to release its memory."""

SCHEMA_CHECKER_MEMORY_BYTES_MAX: Final = 512 * MIB
"""The address space of the process."""

_RESPONSE_BYTES_MAX: Final = 8 * MIB
_EXIT_WAIT_S: Final = 2
_ATTEMPTS: Final = 2


class ProcessSchemaChecker:
    """A ``SchemaChecker``; see the module. Used on the event loop."""

    def __init__(
        self,
        *,
        timeout_ms: int = SCHEMA_CHECK_TIMEOUT_MS,
        idle_ms: int = SCHEMA_CHECKER_IDLE_MS,
        checks_max: int = SCHEMA_CHECKS_MAX,
        memory_bytes_max: int = SCHEMA_CHECKER_MEMORY_BYTES_MAX,
    ) -> None:
        self._timeout_s = timeout_ms / 1000
        self._idle_s = idle_ms / 1000
        self._checks_max = checks_max
        self._memory_bytes_max = memory_bytes_max
        self._checks = 0
        self._turn = asyncio.Lock()
        self._process: ChildProcess | None = None
        self._idle_timer: asyncio.Task[None] | None = None
        self._is_stopped = False

    @property
    def pid(self) -> int | None:
        """The id of the process, if there is one."""
        return None if self._process is None else self._process.pid

    async def identify(self, schema: ResolvedSchema, *, normalize: bool = False) -> Identity:
        identity = (await self._call(worker.Identify(schema, normalize))).identity
        assert identity is not None
        return identity

    async def compare(
        self, schema: ResolvedSchema, earlier: Sequence[SchemaVersion], level: CompatibilityLevel
    ) -> tuple[Incompatibility, ...]:
        # One request per version keeps requests small, and lets other callers take turns.
        for version in reversed(level.versions_to_check(earlier)):
            response = await self._call(worker.Compare(schema, version, level))
            if response.incompatibilities:
                return response.incompatibilities
        return ()

    async def serialize(self, schema: ResolvedSchema) -> str:
        if schema.schema.type != SchemaType.PROTOBUF:
            return schema.schema.text
        return (await self._call(worker.Serialize(schema))).text

    async def stop(self) -> None:
        """Stop the process; running and later requests fail."""
        self._is_stopped = True
        self._cancel_idle_timer()
        await self._kill()

    async def _call(self, request: worker.Request) -> worker.Response:
        if self._checks >= self._checks_max:
            raise SchemaCheckerUnavailableError(
                f"{self._checks} schemas are already waiting to be checked; retry later"
            )
        self._checks += 1
        self._cancel_idle_timer()
        try:
            await self._wait_for_turn()
            try:
                response = await self._exchange(msgspec.json.encode(request) + b"\n")
            finally:
                self._turn.release()
        finally:
            self._checks -= 1
            if not self._checks and self._process is not None:
                self._idle_timer = asyncio.create_task(self._stop_when_idle())
        response.raise_error()
        return response

    async def _wait_for_turn(self) -> None:
        try:
            async with asyncio.timeout(SCHEMA_CHECK_WAIT_MS / 1000):
                await self._turn.acquire()
        except TimeoutError:
            raise SchemaCheckerUnavailableError(
                f"other schemas were being checked for {SCHEMA_CHECK_WAIT_MS // 1000} s; retry "
                "later"
            ) from None

    async def _exchange(self, request: bytes) -> worker.Response:
        for _ in range(_ATTEMPTS):
            process = await self._started()
            process.send(request)
            line = b""
            try:
                async with asyncio.timeout(self._timeout_s):
                    line = await process.read_line()
            except TimeoutError:
                raise SchemaLimitError(
                    f"checking the schema took more than {self._timeout_s:g} s; simplify it, or "
                    "split it into schemas that refer to each other"
                ) from None
            except ValueError:
                raise SchemaLimitError(
                    f"the schema expands to more than {_RESPONSE_BYTES_MAX} bytes; simplify it"
                ) from None
            finally:
                if not line.endswith(b"\n"):  # A late response must not reach the next request.
                    await self._kill()
            if line.endswith(b"\n"):
                return msgspec.json.decode(line, type=worker.Response)
        self._refuse_if_stopped()
        raise SchemaLimitError(
            f"the process that checks schemas exited twice on this schema, with status "
            f"{process.returncode}; it may need more than {self._memory_bytes_max // MIB} MiB of "
            "memory, so simplify it, or see the broker's log"
        )

    async def _started(self) -> ChildProcess:
        self._refuse_if_stopped()
        if self._process is None:
            alarm_s = math.ceil(2 * self._timeout_s)
            arguments = [worker.__name__, str(self._memory_bytes_max), str(alarm_s)]
            try:
                self._process = await ChildProcess.start(
                    [sys.executable, "-P", "-m", *arguments], line_bytes_max=_RESPONSE_BYTES_MAX
                )
            except OSError as error:
                raise SchemaCheckerUnavailableError(
                    f"the process that checks schemas could not be started: {error}; retry later"
                ) from None
            if self._is_stopped:
                await self._kill()
                self._refuse_if_stopped()
        return self._process

    def _refuse_if_stopped(self) -> None:
        if self._is_stopped:
            raise SchemaCheckerUnavailableError("the broker is stopping; retry at another broker")

    async def _stop_when_idle(self) -> None:
        await asyncio.sleep(self._idle_s)
        await self._kill()

    def _cancel_idle_timer(self) -> None:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
            self._idle_timer = None

    async def _kill(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            await process.kill(wait_s=_EXIT_WAIT_S)
