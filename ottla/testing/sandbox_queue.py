"""A queue for tests, which retries at once, and can run a job function until nothing is left."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, Unpack

from ottla.client.admin.admin import Admin
from ottla.client.admin.dead_letters import DeadLetter
from ottla.client.admin.queue_state import QueueDescription
from ottla.client.clock import monotonic_ms
from ottla.client.loop_thread import call_once
from ottla.client.producer.producer import Producer
from ottla.client.serialization import GivenHeaders
from ottla.client.settings import WorkerOptions
from ottla.client.worker.handler import JobFunction
from ottla.client.worker.worker import Worker

CONFIGS: Final = {"share.delivery.count.limit": "3", "share.retry.backoff.ms": "0"}

WAIT_S: Final = 20.0
LETTERS_MAX: Final = 100_000
_POLL_INTERVAL_S: Final = 0.01


class OttlaQueue:
    """A queue that :meth:`~ottla.testing.sandbox.OttlaBroker.queue` has created.

    Its methods block. Faults affect the worker of :meth:`run`, but not the other methods.
    """

    def __init__(self, name: str, *, grpc: str, direct_grpc: str) -> None:
        self.name = name
        self.grpc = grpc
        """``bootstrap_servers`` for the application's own producers and workers."""
        self._direct_grpc = direct_grpc

    def create(self, partitions: int, configs: Mapping[str, str]) -> None:
        """Create the missing parts of the queue."""
        self._with_admin(
            lambda admin: admin.create_queue(
                self.name, partitions=partitions, configs={**CONFIGS, **configs}
            )
        )

    def send(self, *values: object, key: object = None, headers: GivenHeaders = ()) -> None:
        """Send a job for each value, and wait until all are stored."""

        async def send() -> None:
            async with Producer(self._direct_grpc, linger_ms=0, profile="") as producer:
                sent = [
                    await producer.send(self.name, each, key=key, headers=headers)
                    for each in values
                ]
                for handle in sent:
                    await handle

        call_once(send())

    def run(
        self, function: JobFunction, *, timeout_s: float = WAIT_S, **options: Unpack[WorkerOptions]
    ) -> list[DeadLetter]:
        """Run a worker until no job is unfinished, and return the dead letters.

        An ``async`` function runs on an event loop in another thread. Raises as :meth:`wait`.
        """
        options.setdefault("profile", "")
        worker = Worker(self.name, function, bootstrap_servers=self.grpc, **options)

        async def run(admin: Admin) -> list[DeadLetter]:
            async with worker:
                return await self._wait(admin, timeout_s)

        return self._with_admin(run)

    def wait(self, *, timeout_s: float = WAIT_S) -> list[DeadLetter]:
        """Wait until no job is unfinished, and return the dead letters.

        Scheduled records that are not due do not count. Raises :exc:`TimeoutError`.
        """
        return self._with_admin(lambda admin: self._wait(admin, timeout_s))

    def describe(self) -> QueueDescription:
        """Return the counts, members and settings."""
        return self._with_admin(lambda admin: admin.describe_queue(self.name))

    def __repr__(self) -> str:
        return f"<OttlaQueue {self.name}>"

    async def _wait(self, admin: Admin, timeout_s: float) -> list[DeadLetter]:
        deadline_ms = monotonic_ms() + timeout_s * 1000
        previous = None
        while True:
            queue = await admin.describe_queue(self.name)
            is_idle = not queue.unfinished and not queue.unavailable
            # Twice the same, because a job may send another one between two partitions' counts.
            if is_idle and queue.partitions == previous:
                break
            if not is_idle and monotonic_ms() >= deadline_ms:
                raise TimeoutError(
                    f"queue {self.name} is not finished after {timeout_s:g} s: {queue.waiting} "
                    f"waiting, {queue.locked} locked, {queue.retrying} retrying, "
                    f"{queue.archiving} becoming dead letters, {len(queue.unavailable)} "
                    "partitions unavailable"
                )
            previous = queue.partitions
            await asyncio.sleep(0 if is_idle else _POLL_INTERVAL_S)
        return (
            await admin.dead_letters(self.name, limit=LETTERS_MAX) if queue.dead_letter_ids else []
        )

    def _with_admin[T](self, work: Callable[[Admin], Awaitable[T]]) -> T:
        async def connected() -> T:
            async with Admin(self._direct_grpc, profile="") as admin:
                return await work(admin)

        return call_once(connected())
