"""Makes ``worker_disable_prefetch`` work, which Celery itself implements only for Redis."""

import logging
from typing import Any, Final

from celery import bootsteps
from celery.worker import state

_CHECK_S: Final = 0.05
"""A task that ends in a thread or a greenlet does not wake the worker's loop."""


class FetchWhenIdle(bootsteps.StartStopStep):
    """A step of a worker's consumer: it takes tasks only for idle processes of the pool."""

    requires = ("celery.worker.consumer.tasks:Tasks",)
    _timer: Any = None
    _channel: Any = None

    def start(self, parent: Any) -> None:
        """Limit the channel, if it is Ottla's."""
        channel = parent.task_consumer.channel
        if not hasattr(channel, "update_prefetch"):
            return

        def count_idle() -> int:
            size = getattr(parent.controller, "max_concurrency", None) or parent.pool.num_processes
            return int(size) - len(state.reserved_requests)

        self._channel = channel
        channel.count_idle = count_idle
        channel.update_prefetch()
        self._timer = parent.timer.call_repeatedly(_CHECK_S, channel.update_prefetch)
        if parent.hub is not None:
            parent.hub.on_tick.add(channel.update_prefetch)

    def stop(self, parent: Any) -> None:
        """End what :meth:`start` began."""
        if self._timer is not None:
            timer, self._timer = self._timer, None
            timer.cancel()
            if parent.hub is not None:
                parent.hub.on_tick.discard(self._channel.update_prefetch)

    shutdown = stop


def install(app: Any) -> None:
    """Add the step, and hide Celery's warning that the setting is ignored."""
    app.steps["consumer"].add(FetchWhenIdle)
    logging.getLogger("celery.worker.consumer.tasks").addFilter(
        lambda record: "transport: ottla. Ignoring disable_prefetch" not in str(record.msg)
    )
