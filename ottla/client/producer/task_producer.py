"""The producer of Celery's and Django's tasks, which also creates their queues."""

import asyncio
from collections.abc import Mapping
from contextlib import nullcontext, suppress
from typing import Any, Final

from ottla.client.admin.session import AdminSession
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.client.clock import monotonic_ms
from ottla.client.errors import DeliveryTimeoutError
from ottla.client.producer.delivery import RecordHandle, wait_for_outcome
from ottla.client.producer.producer import Producer
from ottla.common.runtime.futures import may_go_unretrieved, shield
from ottla.model.errors import OttlaError, StorageError

DISK_PATIENCE_MS: Final = 2_000
"""How long an optional record waits for a full disk. A single full broker hands over sooner."""


class TaskProducer(Producer):
    """A producer that does not linger, with an admin client on the same connections."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        super().__init__(**{**options, "linger_ms": 0})
        self._ledger.close()  # Each sender of a task waits for its handle.
        self.settings = self._settings
        self.admin = ShareGroupAdmin()
        """Usable after :meth:`start`."""
        self._starting: asyncio.Task[None] | None = None

    @property
    def is_started(self) -> bool:
        """Whether :meth:`start` has succeeded."""
        return self._session is not None

    async def start(self) -> None:
        """Connect, unless that is done. Concurrent calls share one attempt."""
        if self._session is None:
            if self._starting is None or self._starting.done():
                self._starting = may_go_unretrieved(asyncio.create_task(self._start()))
            await shield(self._starting)

    async def _stop(self, leaving: BaseException | None) -> None:
        """Also end an attempt to connect."""
        if self._starting is not None:
            self._starting.cancel()
            await asyncio.wait([self._starting])
        await super()._stop(leaving)

    async def timing(self, due_ms: int | None) -> dict[str, Any]:
        """Return the arguments of ``send`` for a task, which may be due at a local time.

        That time was most likely computed from the local clock, so only its distance counts if the
        brokers' clocks disagree.
        """
        session = self._usable()
        error_ms = await session.metadata.clock_error_ms()
        if not error_ms:
            return {"not_before": due_ms}
        now_ms = session.connections.wall_ms()
        if due_ms is None:
            return {"timestamp_ms": now_ms - error_ms}
        return {"delay": (due_ms - now_ms) / 1000}

    def send_soon(self, handle: RecordHandle) -> None:
        """Put a record into the next request, which saves an iteration of the event loop."""
        self._usable().send_soon(handle)

    def withdraw(self, handle: RecordHandle, error: OttlaError) -> None:
        """Fail a record and the others of its batch now, if they have never left the process."""
        if self._session is not None and not handle.done() and not handle.batch.was_sent:
            self._session.accumulator.fail_batch(handle.batch, error)

    async def wait_unless_disk_is_full(self, handle: RecordHandle) -> OttlaError | None:
        """Wait for a record as ``await handle`` does, or return why its leader's disk rejects it.

        The record may still be stored later.
        """
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(DISK_PATIENCE_MS / 1000):
                    await wait_for_outcome(handle)
            if handle.done():
                handle.result()
                return None
            hindrance = self._usable().accumulator.hindrance_of(handle.batch)
            if isinstance(hindrance, StorageError):
                return hindrance

    async def wait_for_disk(self, handle: RecordHandle, timeout_ms: float) -> None:
        """Wait for a record, but fail it if its leader's disk still rejects it after a time."""
        deadline_ms = monotonic_ms() + timeout_ms
        while hindrance := await self.wait_unless_disk_is_full(handle):
            if monotonic_ms() >= deadline_ms:
                error = DeliveryTimeoutError(f"the last error was {hindrance.name}: {hindrance}")
                error.__cause__, error.may_be_stored = hindrance, handle.batch.was_sent
                self._usable().accumulator.fail_batch(handle.batch, error)

    async def _start(self) -> None:
        await super().start()
        own = self._usable()
        # Only the loop appends, and on Python 3.14 a signal's exception can leave a lock taken.
        own.accumulator.lock = nullcontext()
        session = AdminSession(self.settings, own.connections)
        session.metadata.snapshot = own.metadata.snapshot
        self.admin._session = session  # noqa: SLF001
