"""Run a function for each job of a queue.

    async def send_email(email: Email) -> None: ...

    await Worker("emails", send_email, slots=8).run()

Every job runs at least once. It is finished when the function returns. If the function raises or
the worker dies, the job runs again after the queue's back-off, and becomes a dead letter after its
last attempt. While a job runs, its lock is renewed, however long it takes, and follows the
partition to a new leader. Renewing needs the GIL, so brokers keep a connected worker's locks for
``blocked_timeout_ms`` more; gRPC responds to their pings without Python.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable
from contextlib import nullcontext, suppress
from types import TracebackType
from typing import TYPE_CHECKING, Self, Unpack, overload

from ottla.client import forks, host_process
from ottla.client.errors import ClientClosedError
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    UntypedWorkerOptions,
    WorkerOptions,
    WorkerSettings,
    read_settings,
)
from ottla.client.worker.dispatcher import Dispatcher
from ottla.client.worker.handler import Handler, JobFunction
from ottla.client.worker.job import Job
from ottla.client.worker.signals import WAKE_INTERVAL_S, stop_on_signals
from ottla.client.worker.slots import current_slots
from ottla.common.runtime.futures import may_go_unretrieved, shield
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.topic_names import check_topic_name

if TYPE_CHECKING:
    from typing_extensions import TypeForm

    from ottla.client.record_types import ExactlyObject, Unspecified, Value

_log = logging.getLogger(__name__)


class Worker:
    """Runs the jobs of one queue; :mod:`ottla.client.worker.worker` describes its guarantees.

    Args:
        queue: the queue's name. It is created if it does not exist.
        function: called with each job's value, and with the :class:`~ottla.client.Job` if it has a
            second parameter. The annotation of its first parameter is the value's type; without
            one, it gets bytes. An ``async def`` function runs in tasks, any other in threads.
        bootstrap_servers: ``host:port`` of the gRPC port of one or more brokers.
        **options: the settings of :class:`~ottla.client.settings.WorkerSettings`.

    Raises:
        InvalidConfigError: a setting is invalid, or values cannot have the annotated type.
        InvalidTopicError: a queue cannot have that name.
        TypeError: there is no such setting, or the function has other parameters.

    Use :meth:`run` in a program that is only a worker. Inside another program, use ``async with``,
    or :meth:`start` and :meth:`stop`, which leave signals alone.
    """

    @overload
    def __init__(
        self,
        queue: str,
        function: JobFunction,
        *,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        value_type: Unspecified | ExactlyObject = None,
        **options: Unpack[UntypedWorkerOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        queue: str,
        function: Callable[[Value], object],
        *,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        value_type: TypeForm[Value],
        **options: Unpack[UntypedWorkerOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        queue: str,
        function: Callable[[Value, Job], object],
        *,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        value_type: TypeForm[Value],
        **options: Unpack[UntypedWorkerOptions],
    ) -> None: ...

    def __init__(
        self,
        queue: str,
        function: JobFunction,
        *,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[WorkerOptions],
    ) -> None:
        self._settings = read_settings(WorkerSettings, bootstrap_servers, options)
        check_topic_name(queue)
        self._queue = queue
        self._handler = Handler(function, queue, self._settings, self._crashed)
        self._is_stop_requested = False
        self._stopping = asyncio.Event()
        self._started = asyncio.Event()
        self._serving: asyncio.Task[None] | None = None
        self._dispatcher: Dispatcher | None = None
        self._failure: OttlaError | None = None
        forks.expect_lasting_connection()

    @property
    def is_async(self) -> bool:
        """Whether jobs run in tasks rather than in threads."""
        return self._handler.is_async

    @property
    def is_calling(self) -> bool:
        """Whether the calling code is one of this worker's jobs."""
        return self._dispatcher is not None and current_slots.get() is self._dispatcher.slots

    async def run(self, *, handle_signals: bool = True) -> None:
        """Run jobs until the worker is stopped or this call is cancelled; raises as :meth:`start`.

        In the main thread, SIGTERM and Ctrl-C stop the worker as :meth:`stop` does, and a second
        signal ends the process at once. ``handle_signals=False`` leaves signals alone.
        """
        with stop_on_signals(self.request_stop) if handle_signals else nullcontext():
            try:
                serving = self._serve_once()
                while not serving.done():
                    await asyncio.wait((serving,), timeout=WAKE_INTERVAL_S)
            finally:
                await self.stop()

    async def start(self) -> None:
        """Connect, and run jobs in the background. Does nothing if already started.

        Raises:
            NoBrokersAvailableError: no broker responded within ``connect_timeout_ms``.
            UnknownTopicOrPartitionError: the queue does not exist, and may not be created.
            TopicAuthorizationError, GroupAuthorizationError: a permission is missing.
            InvalidRequestError: jobs have expired before the topic became a queue.
            ClientClosedError: the worker was stopped; create a new one.
            OttlaError: another permanent error prevents creating or joining the queue.

        Later errors, such as unavailable brokers, are retried and logged.
        """
        if self._is_stop_requested:
            raise ClientClosedError("the worker was stopped; create a new one")
        serving = self._serve_once()
        try:
            await self._started.wait()
        except asyncio.CancelledError:
            self.request_stop()
            raise
        if serving.done():
            serving.result()

    def request_stop(self) -> None:
        """Begin to stop, without waiting. Safe in any thread, in a job and in a signal handler."""
        self._is_stop_requested = True
        if self._serving is not None and not self._handler.is_in_child:
            with suppress(RuntimeError):  # the loop is closed, so the worker has stopped
                self._serving.get_loop().call_soon_threadsafe(self._stopping.set)

    async def stop(self) -> None:
        """Take no more jobs, let the running ones finish, and disconnect. Safe to call twice.

        Jobs that have not started are returned without using an attempt. Jobs that still run after
        ``shutdown_timeout_ms`` are cancelled, or abandoned if they are threads, and run again.
        Called from a job, it returns at once.
        """
        self.request_stop()
        if self._serving is not None and not (self.is_calling or self._handler.is_in_child):
            await shield(self._serving)

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self.stop()

    def _serve_once(self) -> asyncio.Task[None]:
        forks.check_usable()
        if library := host_process.green_library():
            raise InvalidRequestError(
                f"a Worker needs native threads, which {library} has replaced in this process; run "
                "it as a separate program, without monkey patching"
            )
        if self._serving is None:
            self._handler.start()
            self._serving = may_go_unretrieved(
                asyncio.create_task(self._serve(), name=f"ottla-worker-{self._queue}")
            )
            self._serving.add_done_callback(lambda _: self._started.set())
        return self._serving

    async def _serve(self) -> None:
        if self._is_stop_requested:
            return
        dispatcher = self._dispatcher = Dispatcher(
            self._queue, self._handler, self._settings, self._crashed
        )
        starting = asyncio.create_task(dispatcher.start())
        stopping = asyncio.create_task(self._stopping.wait())
        try:
            await asyncio.wait((starting, stopping), return_when=asyncio.FIRST_COMPLETED)
            if starting.done():
                starting.result()
                self._started.set()
                await stopping
        finally:
            starting.cancel()
            stopping.cancel()
            await asyncio.gather(starting, stopping, return_exceptions=True)
            await dispatcher.stop()
            await self._handler.stop()
        if self._failure is not None:
            raise self._failure

    def _crashed(self, error: OttlaError) -> None:
        _log.error("the worker of queue %s stops", self._queue, exc_info=error)
        self._failure = self._failure or error
        self.request_stop()
