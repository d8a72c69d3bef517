"""A started worker: passes deliveries to the slots, and their outcomes to the share consumer."""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from math import inf

from ottla.client.clock import loop_time_ms
from ottla.client.settings import WorkerSettings
from ottla.client.worker.consumer import ShareConsumer
from ottla.client.worker.delivery import RETURNED, Delivery, Outcome, released
from ottla.client.worker.handler import Handler, name_of
from ottla.client.worker.prefetch import WAIT_MAX_MS, WINDOW_MS, Prefetch
from ottla.client.worker.slots import TaskSlots, ThreadSlots
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import OttlaError

_log = logging.getLogger(__name__)


class Dispatcher:
    """See above. It belongs to the running event loop."""

    consumer_type: type[ShareConsumer] = ShareConsumer

    def __init__(
        self,
        queue: str,
        handler: Handler,
        settings: WorkerSettings,
        crashed: Callable[[OttlaError], None],
    ) -> None:
        kind = TaskSlots if handler.is_async else ThreadSlots
        self.slots = kind(settings.slots, handler, self._collect)
        self._settings = settings
        self._consumer = self.consumer_type(
            queue,
            settings.group_id or queue,
            settings,
            received=self._received,
            crashed=crashed,
            waiting=lambda: len(self.slots.waiting),
            creates_queue=settings.allow_auto_create_topics,
            blocked_timeout_ms=int(min(settings.blocked_timeout_ms, settings.time_limit_ms or inf)),
        )
        self._prefetch = Prefetch(settings.slots)
        self._unsettled: set[Delivery] = set()
        self._is_stopping = False
        self._finished_ms = self._stalled_ms = 0.0
        self._idle = asyncio.Event()
        self._stall_check: asyncio.TimerHandle | None = None

    async def start(self) -> None:
        """Join the group and ask for jobs. Call :meth:`stop` even if this raises."""
        await self._consumer.start()
        self._consumer.set_capacity(self._settings.slots)

    async def stop(self) -> None:
        """Return the waiting jobs, let the running ones finish in time, and disconnect."""
        self._is_stopping = True
        self._return(len(self._unsettled))
        self._collect()
        timeout_ms = self._settings.shutdown_timeout_ms
        try:
            if self._unsettled:
                await wait_for_event(self._idle, timeout_ms)
        finally:
            if self._stall_check is not None:
                self._stall_check.cancel()
            await self.slots.close()
            self._collect()
            reason = f"the worker stopped, and the job did not finish within {timeout_ms} ms"
            for delivery in list(self._unsettled):
                _log.warning("%s: %s (shutdown_timeout_ms)", name_of(delivery), reason)
                self._settle(delivery, released(reason))
            await self._consumer.stop()

    def _received(self, deliveries: list[Delivery]) -> None:
        self._unsettled.update(deliveries)
        if self._is_stopping:
            for delivery in deliveries:
                self._settle(delivery, RETURNED)
            self._consumer.send()
            return
        self._take_finished()
        # Twice the prefetch, because it varies from job to job.
        room = self._settings.slots + 2 * self._prefetch.jobs - len(self._unsettled)
        kept = max(0, len(deliveries) + min(0, room))
        for delivery in deliveries[kept:]:
            self._settle(delivery, RETURNED)
        self.slots.submit(deliveries[:kept], len(self._unsettled))
        if kept < len(deliveries):
            self._consumer.send()
        self._watch_waiting_jobs()

    def _collect(self) -> None:
        self._take_finished()
        prefetch = self._prefetch.jobs
        self._consumer.set_capacity(0 if self._is_stopping else self._settings.slots + prefetch)
        self._consumer.send(may_linger=bool(self.slots.waiting))
        if self._is_stopping and not self._unsettled:
            self._idle.set()

    def _take_finished(self) -> None:
        finished = self.slots.finished
        if finished:
            self._finished_ms = loop_time_ms()
        while finished:
            delivery, outcome, duration_ms = finished.popleft()
            was_locked = self._settle(delivery, outcome)
            if outcome is not RETURNED:
                self._prefetch.finished(duration_ms, len(delivery.record.value or b""))
                if not was_locked:
                    _log.warning(
                        "%s lost its lock while it ran, so it runs again", name_of(delivery)
                    )

    def _settle(self, delivery: Delivery, outcome: Outcome) -> bool:
        self._unsettled.remove(delivery)
        return self._consumer.settle(delivery, outcome)

    def _return(self, count: int) -> None:
        for delivery in self.slots.take_back(count):
            self._settle(delivery, RETURNED)

    def _watch_waiting_jobs(self) -> None:
        if self._stall_check is None and (due_ms := self._stall_due_ms()) is not None:
            self._stall_check = asyncio.get_running_loop().call_later(
                max(1, due_ms - loop_time_ms()) / 1000, self._check_for_stall
            )

    def _stall_due_ms(self) -> float | None:
        if len(self._unsettled) > self._settings.slots:
            with suppress(IndexError):  # threads take jobs at any moment
                return max(self.slots.waiting[0].arrived_ms, self._stalled_ms) + WAIT_MAX_MS
        return None

    def _check_for_stall(self) -> None:
        self._stall_check = None
        self._take_finished()
        if (due_ms := self._stall_due_ms()) is not None and loop_time_ms() >= due_ms:
            self._stalled_ms = loop_time_ms()
            self._prefetch.stalled(is_moving=self._stalled_ms - self._finished_ms < WINDOW_MS)
            self._return(len(self._unsettled) - self._settings.slots - self._prefetch.jobs)
        self._collect()
        self._watch_waiting_jobs()
