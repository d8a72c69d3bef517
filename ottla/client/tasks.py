"""Runs the background tasks of a client and of its streams, so that no crash goes unreported.

A stream has one reader, and its helpers. It ends at its first stream-level error or when its owner
abandons it, and then keeps the reason. A helper that crashes ends the stream with its own
exception, so that a bug does not look like a broken connection.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any

from ottla.client.addresses import Address
from ottla.client.errors import BrokerUnavailableError, error_of_task
from ottla.client.rpc import call_errors, error_from_status, invalid_response
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.model.errors import OttlaError

if TYPE_CHECKING:
    import grpc

    type StreamCall[Request, Response] = grpc.aio.StreamStreamCall[Request, Response]
    type Answers[Request, Response] = (
        grpc.aio.StreamStreamCall[Request, Response] | grpc.aio.UnaryStreamCall[Request, Response]
    )

Helper = Callable[[], Coroutine[Any, Any, None]]


class ClientTasks:
    """The tasks of one ``client``, such as "producer"; ``failed`` gets the error that ends one."""

    def __init__(self, client: str, failed: Callable[[OttlaError], None]) -> None:
        self._client = client
        self._failed = failed
        self._loop = asyncio.get_running_loop()
        self._tasks: dict[asyncio.Task[Any], None] = {}
        """In the order of their start, so that a simulation is repeatable."""

    def spawn[T](self, work: Coroutine[Any, Any, T], *, name: str | None = None) -> asyncio.Task[T]:
        """Run ``work`` as a task."""
        task = self._loop.create_task(work, name=name)
        self._tasks[task] = None
        task.add_done_callback(self._ended)
        return task

    def cancel(self) -> None:
        """Cancel all tasks, without waiting for them."""
        for task in self._tasks:
            task.cancel()

    async def wait(self) -> None:
        """Wait until the current tasks have ended."""
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def stop(self) -> None:
        """Cancel all tasks and wait for them; their errors no longer go to ``failed``."""
        tasks, self._tasks = list(self._tasks), {}
        for task in tasks:
            task.remove_done_callback(self._ended)
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)

    def _ended(self, task: asyncio.Task[Any]) -> None:
        self._tasks.pop(task, None)
        if (error := error_of_task(task, self._client)) is not None:
            self._failed(error)


class StreamTasks:
    """One stream to ``address``."""

    def __init__(self, address: Address) -> None:
        self._address = address
        self._cancel: Callable[[], object] = _do_nothing
        self._reason: OttlaError | None = None

    def is_over(self) -> bool:
        """Whether the stream was given up."""
        return self._reason is not None

    def end(self, reason: OttlaError) -> None:
        """Give the stream up: :meth:`run` returns ``reason``. The first reason counts."""
        if self._reason is None:
            self._reason = reason
            self._cancel()

    async def run[Request, Response](
        self,
        call: Answers[Request, Response],
        receive: Callable[[Response], None],
        helpers: tuple[Helper, ...],
    ) -> OttlaError:
        """Pass each response to ``receive`` until the stream breaks; return why it did."""
        if self.is_over():
            call.cancel()
            return self._why()
        self._cancel = call.cancel
        loop = asyncio.get_running_loop()
        # In a task that only the call itself cancels: while gRPC sends a request, it suppresses the
        # cancellation of the task that waits for it.
        reader = may_go_unretrieved(loop.create_task(self._read(call, receive)))
        tasks = [loop.create_task(helper(), name=helper.__qualname__) for helper in helpers]
        for task in tasks:
            task.add_done_callback(self._stop_if_crashed)
        try:
            await asyncio.wait((reader,))
        finally:
            call.cancel()
            self._cancel = _do_nothing
            for task in tasks:
                task.cancel()
            await asyncio.wait((reader, *tasks))
            for task in tasks:
                if not task.cancelled():
                    task.result()
        return self._why() if self.is_over() else reader.result()

    async def _read[Request, Response](
        self, call: Answers[Request, Response], receive: Callable[[Response], None]
    ) -> OttlaError:
        try:
            async for response in call:
                if self.is_over():
                    return self._why()
                if response is None:
                    return invalid_response(self._address)
                receive(response)
        except call_errors() as error:
            return error_from_status(error, self._address)
        return BrokerUnavailableError(f"the broker at {self._address} closed the stream")

    def _why(self) -> OttlaError:
        assert self._reason is not None
        return self._reason

    def _stop_if_crashed(self, helper: asyncio.Task[None]) -> None:
        if not helper.cancelled() and helper.exception() is not None:
            self._cancel()


async def write[Request, Response](call: StreamCall[Request, Response], request: Request) -> bool:
    """Write to a stream; return whether it still takes anything.

    If not, it is over, and who reads from it learns why.
    """
    try:
        await call.write(request)
    except call_errors():
        return False
    except asyncio.InvalidStateError:
        return False
    return True


def _do_nothing() -> None:
    """There is no call yet."""
