"""The worker for programs without an event loop. Each slot is a thread.

def send_email(email: Email) -> None: ...

Worker("emails", send_email, slots=8).run()
"""

import asyncio
import atexit
from collections.abc import Callable, Iterable
from contextlib import nullcontext
from typing import TYPE_CHECKING, Unpack, overload

from ottla.client import forks, host_process
from ottla.client.blocking.client import BlockingClient
from ottla.client.loop_thread import LoopThread
from ottla.client.settings import BOOTSTRAP_DEFAULT, UntypedWorkerOptions, WorkerOptions
from ottla.client.worker.handler import JobFunction
from ottla.client.worker.job import Job
from ottla.client.worker.signals import WAKE_INTERVAL_S, stop_on_signals
from ottla.client.worker.worker import Worker as AsyncioWorker
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.model.errors import InvalidRequestError

if TYPE_CHECKING:
    from typing_extensions import TypeForm

    from ottla.client.record_types import ExactlyObject, Unspecified, Value


class Worker(BlockingClient):
    """Runs the jobs of one queue; :class:`ottla.client.Worker` describes arguments and guarantees.

    Use :meth:`run` in a program that is only a worker. Inside another program, use ``with``, or
    :meth:`start` and :meth:`stop`, which run jobs in the background and leave signals alone. A
    worker that is still running when the interpreter exits is stopped.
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
        self._worker = AsyncioWorker(
            queue, function, bootstrap_servers=bootstrap_servers, **options
        )
        if self._worker.is_async:
            raise TypeError(
                "the job's function is 'async def', but this worker runs jobs in threads; use "
                "asyncio.run(ottla.client.Worker(...).run())"
            )
        super().__init__(start=self._open, stop=self._worker.stop)

    def run(self, *, handle_signals: bool = True) -> None:
        """Run jobs until the worker is stopped; see :meth:`ottla.client.Worker.run`."""
        forks.check_usable()
        if self._refusal is not None:
            raise self._refusal.with_traceback(None)
        with stop_on_signals(self.request_stop) if handle_signals else nullcontext():
            thread = LoopThread.acquire()
            try:
                running = thread.call(self._run_in_background())
                while not running.done():
                    thread.call(asyncio.wait((running,), timeout=WAKE_INTERVAL_S))
            finally:
                try:
                    thread.call(self._worker.stop())
                finally:
                    thread.release()
                    self.stop()

    def request_stop(self) -> None:
        """Begin to stop, without waiting. Safe in any thread, in a job and in a signal handler."""
        self._worker.request_stop()

    def stop(self) -> None:
        """Let running jobs finish, and disconnect; see :meth:`ottla.client.Worker.stop`."""
        if self._refusal is not None:
            return  # in the child of a fork; the worker belongs to the parent
        self.request_stop()
        if not self._worker.is_calling:
            atexit.unregister(self.stop)
            super().stop()

    async def _run_in_background(self) -> asyncio.Task[None]:
        """Run the asyncio worker as a task, whose error is raised by that worker's ``stop``."""
        return may_go_unretrieved(asyncio.create_task(self._worker.run(handle_signals=False)))

    async def _open(self) -> None:
        if not host_process.allows_threads():
            raise InvalidRequestError(
                "a Worker needs threads, which uWSGI does not run before it forks; start it "
                "after the fork, or run it as a separate program"
            )
        await self._worker.start()
        atexit.register(self.stop)
