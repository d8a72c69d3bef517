"""The child process that consumes for a Celery worker. Its standard input is a socket to it.

Celery forks whenever it replaces a pool process, and gRPC does not survive a fork while it is
connected. So the share consumers run here, where nothing forks. They also keep renewing locks while
the worker's own loop is blocked, as during a warm shutdown.

The relay ignores signals, and ends with its worker. If the socket closes without a ``Close``, the
worker has died, and its tasks are released as failed attempts.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import signal
import socket
import sys
from contextlib import suppress
from functools import partial

from ottla.celery import frames
from ottla.client.settings import BOOTSTRAP_DEFAULT, ConnectionSettings, read_settings
from ottla.client.worker.consumer import ShareConsumer
from ottla.client.worker.delivery import ACCEPTED, RETURNED, Delivery, Outcome, rejected, released
from ottla.model.errors import OttlaError


class Relay(logging.Handler):
    """See above. As a logging handler, it passes the client's warnings to the worker."""

    def __init__(self, writer: asyncio.StreamWriter) -> None:
        super().__init__(logging.WARNING)
        self._writer = writer
        self._loop = asyncio.get_running_loop()
        self._consumers: dict[str, ShareConsumer] = {}
        self._active: set[str] = set()
        self._starting: list[asyncio.Task[None]] = []
        self._prefetch = 0
        self._tags = itertools.count(1)
        self._unsettled: dict[int, Delivery] = {}

    async def run(self, reader: asyncio.StreamReader) -> None:
        """Serve the worker until it closes the socket or dies."""
        outcome = released("the Celery worker died")
        assembler = frames.FrameReader()
        with suppress(ConnectionError):
            while outcome is not RETURNED and (piece := await reader.read(frames.READ_BYTES)):
                assembler.feed(piece)
                for frame in assembler.frames():
                    if isinstance(frame, frames.Close):
                        outcome = RETURNED
                    else:
                        self._handle(frame)
        self._active.clear()
        for task in self._starting:
            task.cancel()
        for tag in list(self._unsettled):
            self._settle(tag, outcome)
        self._set_capacities()
        await asyncio.gather(*self._starting, return_exceptions=True)
        await asyncio.gather(*(consumer.stop() for consumer in self._consumers.values()))

    def emit(self, record: logging.LogRecord) -> None:
        """Send a log record; any thread may call this."""
        with suppress(RuntimeError):
            line = frames.Log(record.levelno, self.format(record))
            self._loop.call_soon_threadsafe(self._send, line)

    def _handle(self, frame: frames.Frame) -> None:
        match frame:
            case frames.Settle(tag, outcome, reason):
                fixed = {"accept": ACCEPTED, "return": RETURNED}.get(outcome)
                self._settle(tag, fixed or (released if outcome == "release" else rejected)(reason))
                return
            case frames.Consume(queue):
                self._active.add(queue)
                if queue not in self._consumers:
                    self._open(frame)
            case frames.Cancel(queue):
                self._active.discard(queue)
            case frames.Prefetch(count):
                self._prefetch = count
        self._set_capacities()

    def _open(self, frame: frames.Consume) -> None:
        settings = read_settings(ConnectionSettings, BOOTSTRAP_DEFAULT, frame.options)
        consumer = self._consumers[frame.queue] = ShareConsumer(
            frame.queue,
            frame.queue,
            settings,
            received=partial(self._received, frame.queue),
            crashed=self._failed,
            creates_queue=frame.creates_queue,
        )

        async def start() -> None:
            try:
                await consumer.start()
            except OttlaError as error:
                self._failed(error)

        self._starting.append(asyncio.create_task(start()))

    def _set_capacities(self) -> None:
        for queue, consumer in self._consumers.items():
            consumer.set_capacity(self._prefetch if queue in self._active else 0)
            consumer.send()

    def _received(self, queue: str, deliveries: list[Delivery]) -> None:
        consumer = self._consumers[queue]
        capacity = self._prefetch if queue in self._active else 0
        while deliveries and consumer.unsettled > capacity:
            consumer.settle(deliveries.pop(), RETURNED)
            consumer.send()
        tasks = []
        for delivery in deliveries:
            tag = next(self._tags)
            self._unsettled[tag] = delivery
            tasks.append(frames.Task(tag, queue, delivery.record.value or b"", delivery.attempt))
        self._send(*tasks)

    def _settle(self, tag: int, outcome: Outcome) -> None:
        if (delivery := self._unsettled.pop(tag, None)) is not None:
            consumer = self._consumers[delivery.partition.topic]
            if not consumer.settle(delivery, outcome) and outcome is not RETURNED:
                text = f"a task of {delivery.partition} lost its lock, so it runs again"
                self._send(frames.Log(logging.WARNING, text))
            consumer.send()

    def _failed(self, error: OttlaError) -> None:
        self._send(frames.Failed(str(error), error.retriable))

    def _send(self, *sent: frames.Frame) -> None:
        if sent and not self._writer.is_closing():
            self._writer.write(b"".join(map(frames.encode, sent)))


async def _serve() -> None:
    reader, writer = await asyncio.open_connection(sock=socket.socket(fileno=sys.stdin.fileno()))
    relay = Relay(writer)
    logging.getLogger().addHandler(relay)
    await relay.run(reader)


def main() -> None:
    """Run the relay."""
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, signal.SIG_IGN)  # systemd sends them to every process of a service
    asyncio.run(_serve())


if __name__ == "__main__":
    main()
