"""The child process that connects to the brokers for a process that consumes.

Celery forks whenever it replaces a pool process, and gRPC survives neither a fork while it is
connected nor gevent's patches. So the clients run here. They also keep renewing locks while the
worker's own loop is blocked, as during a warm shutdown.

The relay's standard input is a socket to its parent. Its argument is the descriptor of another, on
which the parent passes further sockets: one for each consuming channel and each concurrent call.

The relay ignores signals, and ends with its parent. If a socket closes without a ``Close``, the
worker has died, and its tasks count as failed attempts; see also ``running``.
"""

import asyncio
import logging
import re
import signal
import socket
import sys
from contextlib import suppress
from typing import Final, NamedTuple

import msgspec

from ottla.celery import frames
from ottla.celery._internal import requests
from ottla.celery._internal.envelopes import revoked_ids
from ottla.celery._internal.intake import Intake
from ottla.celery._internal.names import Layout
from ottla.celery._internal.operations import Operations
from ottla.celery._internal.options import warn_once
from ottla.celery._internal.running import RunningTasks
from ottla.celery._internal.streams import Replies, follow
from ottla.client.worker.delivery import ACCEPTED, RETURNED, rejected, released
from ottla.model.errors import OttlaError

_UNREAD_BYTES_MAX: Final = 32 * 1024 * 1024
"""Broadcasts are dropped while a channel has not read this much, which is also Redis's limit."""


class _Cluster(NamedTuple):
    operations: Operations
    replies: Replies


_clusters: Final[dict[bytes, _Cluster]] = {}
_running: Final = RunningTasks()


class Relay(logging.Handler):
    """Serves one socket. As a logging handler, it passes the client's warnings to a worker."""

    def __init__(self, writer: asyncio.StreamWriter) -> None:
        super().__init__(logging.WARNING)
        self._writer = writer
        self._loop = asyncio.get_running_loop()
        self._intake: Intake | None = None
        self._prefetch = 0
        self._subscriptions: dict[str, asyncio.Task[None]] = {}

    async def run(self, reader: asyncio.StreamReader) -> None:
        """Serve the socket until the parent closes it or dies, and then its running tasks."""
        outcome = released("the Celery worker died")
        assembler = frames.FrameReader()
        with suppress(ConnectionError):
            while outcome is not RETURNED and (piece := await reader.read(frames.READ_BYTES)):
                assembler.feed(piece)
                for frame in assembler.frames():
                    if isinstance(frame, frames.Call):
                        await self._call(frame)
                    elif isinstance(frame, frames.Close):
                        outcome = RETURNED
                    else:
                        self._handle(frame)
        logging.getLogger().removeHandler(self)
        for task in self._subscriptions.values():
            task.cancel()
        if self._intake is not None:
            if self._intake.keep_only_runs(outcome):
                self._writer.transport.abort()  # the parent waits for that
            await self._intake.stop(outcome)
        await asyncio.gather(*self._subscriptions.values(), return_exceptions=True)

    def emit(self, record: logging.LogRecord) -> None:
        """Send a log record; any thread may call this."""
        with suppress(RuntimeError):
            line = frames.Log(record.levelno, self.format(record))
            self._loop.call_soon_threadsafe(self._send, line)

    async def _call(self, call: frames.Call) -> None:
        request = call.request
        try:
            operations, replies = _cluster(call.options)
            if isinstance(request, requests.Post):
                operations.post(request.message)
                return
            if isinstance(request, requests.ReplyRequest):
                result = frames.Result(await replies.perform(request))
            else:
                result = frames.Result(await operations.perform(request))
        except OttlaError as error:
            result = frames.Result(error=(type(error).__name__, str(error)))
        if not isinstance(request, requests.Post):
            self._send(result)

    def _handle(self, frame: frames.Frame) -> None:  # noqa: C901, PLR0912
        match frame:
            case frames.RunStarted(tag, run_id) if self._intake is not None:
                _running.start(run_id, self._intake, tag)
            case frames.RunEnded(run_id, is_lost):
                _running.end(run_id, is_lost=is_lost)
            case frames.Settle(tag, outcome, reason, traceback) if self._intake is not None:
                fixed = {"accept": ACCEPTED, "return": RETURNED}.get(outcome)
                failed = released if outcome == "release" else rejected
                self._intake.settle(tag, fixed or failed(reason).with_traceback(traceback))
            case frames.Consume(queue, options, creates_queue):
                options = options | {"allow_auto_create_topics": creates_queue}
                self._intake_for(msgspec.msgpack.encode(options)).consume(queue)
            case frames.Get(encoded, queue):
                self._intake_for(encoded).get(queue)
            case frames.Cancel(queue):
                if queue in self._subscriptions:
                    self._subscriptions.pop(queue).cancel()
                if self._intake is not None:
                    self._intake.cancel(queue)
            case frames.Prefetch(count):
                self._prefetch = count
                if self._intake is not None:
                    self._intake.set_prefetch(count)
            case frames.Wake():
                self._send(frame)
            case frames.Subscribe():
                self._subscribe(frame)
            case frames.Listen(encoded, queue, stream, key):
                notice = frames.Notice(queue)
                _cluster(encoded).replies.listen(stream, key, lambda: self._send(notice))

    def _intake_for(self, options: bytes) -> Intake:
        if self._intake is None:
            self._intake = Intake(_cluster(options).operations, self._send)
            self._intake.set_prefetch(self._prefetch)
            logging.getLogger().addHandler(self)
        return self._intake

    def _subscribe(self, frame: frames.Subscribe) -> None:
        operations, pattern = _cluster(frame.options).operations, re.compile(frame.pattern)

        def received(key: str, value: bytes) -> None:
            if not pattern.match(key):
                return
            if self._writer.transport.get_write_buffer_size() > _UNREAD_BYTES_MAX:
                warn_once(f"messages for {frame.queue} are dropped, because they are not read")
            else:
                self._send(frames.Broadcast(frame.queue, value))
                if frame.stream == "control":
                    operations.revocations.deliver_now(revoked_ids(value))

        if frame.queue not in self._subscriptions:
            work = follow(operations, frame.stream, frame.offset, received)
            self._subscriptions[frame.queue] = asyncio.create_task(work)

    def _send(self, *sent: frames.Frame) -> None:
        if sent and not self._writer.is_closing():
            self._writer.write(b"".join(map(frames.encode, sent)))


def _cluster(encoded: bytes) -> _Cluster:
    if encoded not in _clusters:
        options = msgspec.msgpack.decode(encoded)
        layout = msgspec.convert(options.pop("layout", {}), Layout)
        operations = Operations(options, layout)
        _clusters[encoded] = _Cluster(operations, Replies(operations))
    return _clusters[encoded]


async def _serve_socket(descriptor: int) -> None:
    reader, writer = await asyncio.open_connection(sock=socket.socket(fileno=descriptor))
    try:
        await Relay(writer).run(reader)
    finally:
        writer.transport.abort()


async def _serve(new_links: socket.socket) -> None:
    """A failed assertion ends the relay, so that its parent starts another."""
    loop = asyncio.get_running_loop()

    def accept() -> None:
        marker, descriptors, _, _ = socket.recv_fds(new_links, 1, 1)
        if not marker:
            loop.remove_reader(new_links)
        for descriptor in descriptors:
            links.create_task(_serve_socket(descriptor))

    try:
        async with asyncio.TaskGroup() as links:
            loop.add_reader(new_links, accept)
            try:
                await _serve_socket(sys.stdin.fileno())
            finally:
                loop.remove_reader(new_links)
                _running.lose_all()
    finally:
        for operations, replies in _clusters.values():
            await replies.stop()
            await operations.stop()


def main() -> None:
    """Run the relay."""
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, signal.SIG_IGN)  # systemd sends them to every process of a service
    with socket.socket(fileno=int(sys.argv[1])) as new_links:
        asyncio.run(_serve(new_links))


if __name__ == "__main__":
    main()
