"""The load that writes or reads the inputs with one of Python's clients.

``--work write`` reports as :mod:`benchmarks.load.python_tasks`, and then prints a line with its
tally. ``--work read`` prints one line, with its tally and a time that includes
connecting and the checksums.

Producers are idempotent, and so wait for all in-sync replicas. Other settings are the defaults.
"""

import argparse
import asyncio
import json
import multiprocessing
import random
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from itertools import accumulate, chain
from pathlib import Path
from typing import Any, Final

import aiokafka
import confluent_kafka
import uvloop

from benchmarks.interfaces import inputs
from benchmarks.interfaces.inputs import PARTITIONS, Record, Tally
from benchmarks.load import logins, python_tasks
from ottla.client import Consumer, blocking

Options = argparse.Namespace
Write = Callable[[Sequence[Record]], Awaitable[None]]
"""Returns when all records are acknowledged. One that fails is missed when they are read back."""

_WAIT_MS: Final = 1_000
_READ_TIMEOUT_S: Final = 120

# --- Writing ------------------------------------------------------------------------------------


@asynccontextmanager
async def _asyncio_writer(options: Options) -> AsyncIterator[Write]:
    """The two asyncio clients have the same methods."""
    producer = python_tasks.producer_for(options)

    async def write(records: Sequence[Record]) -> None:
        send = producer.send if options.batch > 1 else producer.send_and_wait
        for key, value, headers in records:
            await send(options.topic, value, key=key, headers=headers)
        if options.batch > 1:
            await producer.flush()

    async with producer:
        yield write


@asynccontextmanager
async def _blocking_writer(options: Options) -> AsyncIterator[Write]:
    async def write(records: Sequence[Record]) -> None:
        send = producer.send if options.batch > 1 else producer.send_and_wait
        for key, value, headers in records:
            send(options.topic, value, key=key, headers=headers)
        if options.batch > 1:
            producer.flush()

    with blocking.Producer(options.brokers, **logins.for_ottla(options.login)) as producer:
        yield write


@asynccontextmanager
async def _confluent_writer(options: Options) -> AsyncIterator[Write]:
    """One caller flushes, which ends the linger. Tasks have no linger, and a thread that polls."""
    settings = {"bootstrap.servers": options.brokers, "enable.idempotence": True, **options.login}
    producer = confluent_kafka.Producer(settings | ({"linger.ms": 0} if options.tasks > 1 else {}))
    producer.list_topics(options.topic)  # or the first write may wait a second for them
    loop, is_over = asyncio.get_running_loop(), threading.Event()

    def produce(records: Sequence[Record], on_delivery: Callable[..., object] | None) -> None:
        for key, value, headers in records:
            producer.produce(options.topic, value, key, headers=headers, on_delivery=on_delivery)

    async def write_and_flush(records: Sequence[Record]) -> None:
        produce(records, None)
        producer.flush()

    async def write_and_await(records: Sequence[Record]) -> None:
        delivered = loop.create_future()
        produce(records, lambda error, _: loop.call_soon_threadsafe(delivered.set_result, error))
        assert await delivered is None, delivered.result()

    def poll() -> None:
        while not is_over.is_set():
            producer.poll(0.1)

    if options.tasks == 1:
        yield write_and_flush
        return
    polling = asyncio.create_task(asyncio.to_thread(poll))
    try:
        yield write_and_await
    finally:
        is_over.set()
        await polling


_WRITERS: Final[dict[str, Callable[[Options], AbstractAsyncContextManager[Write]]]] = {
    "ottla": _asyncio_writer,
    "blocking": _blocking_writer,
    "aiokafka": _asyncio_writer,
    "confluent": _confluent_writer,
}


def _write(options: Options) -> None:
    records = inputs.load(options.input)
    sums = [0, *accumulate(inputs.checksum(*each) for each in records)]
    total = multiprocessing.get_context("fork").Array("Q", 2)

    @asynccontextmanager
    async def connect(_: Options) -> AsyncIterator[list[python_tasks.Operation]]:
        starts: list[int] = []

        async def write_some(write: Write) -> None:
            starts.append(start := random.randrange(len(records) - options.batch + 1))
            await write(records[start : start + options.batch])

        async with _WRITERS[options.client](options) as write:
            for _attempt in range(3):  # so that it has connected to the leaders
                await write_some(write)
            yield [partial(write_some, write)] * options.tasks
        with total:
            total[0] += len(starts) * options.batch
            total[1] += sum(sums[each + options.batch] - sums[each] for each in starts) % 2**32

    python_tasks.measure(options, connect)
    print(json.dumps(Tally(*total)._asdict()))


# --- Reading ------------------------------------------------------------------------------------


Poll = Callable[[], Awaitable[Iterable[Any]]]
"""Returns the next records, each with a key, a value and headers."""


@asynccontextmanager
async def _asyncio_reader(options: Options) -> AsyncIterator[Poll]:
    is_ottla = options.client == "ottla"
    consumer = (Consumer if is_ottla else aiokafka.AIOKafkaConsumer)(
        options.topic,
        bootstrap_servers=options.brokers,
        auto_offset_reset="earliest",
        **(logins.for_ottla if is_ottla else logins.for_aiokafka)(options.login),
    )

    async def poll() -> Iterable[Any]:
        return chain(*(await consumer.getmany(timeout_ms=_WAIT_MS)).values())

    async with consumer:
        yield poll


@asynccontextmanager
async def _blocking_reader(options: Options) -> AsyncIterator[Poll]:
    async def poll() -> Iterable[Any]:
        return chain(*consumer.getmany(timeout_ms=_WAIT_MS).values())

    login = logins.for_ottla(options.login)
    with blocking.Consumer(
        options.topic, bootstrap_servers=options.brokers, auto_offset_reset="earliest", **login
    ) as consumer:
        yield poll


@asynccontextmanager
async def _confluent_reader(options: Options) -> AsyncIterator[Poll]:
    """It requires a group, but does not join it. By default it pauses 1 s if its queue is full."""

    async def poll() -> Iterable[Any]:
        messages = consumer.consume(1_000, 0.005)
        return [Record(each.key(), each.value(), each.headers() or ()) for each in messages]

    settings = {"bootstrap.servers": options.brokers, "group.id": options.topic, **options.login}
    settings |= {"enable.auto.commit": False, "fetch.queue.backoff.ms": 10}
    with confluent_kafka.Consumer(settings) as consumer:
        consumer.list_topics(options.topic)
        consumer.assign(
            [confluent_kafka.TopicPartition(options.topic, each, 0) for each in range(PARTITIONS)]
        )
        yield poll


_READERS: Final[dict[str, Callable[[Options], AbstractAsyncContextManager[Poll]]]] = {
    "ottla": _asyncio_reader,
    "blocking": _blocking_reader,
    "aiokafka": _asyncio_reader,
    "confluent": _confluent_reader,
}


async def _read(options: Options) -> None:
    tally, began_s = Tally(), time.perf_counter()
    async with asyncio.timeout(_READ_TIMEOUT_S), _READERS[options.client](options) as poll:
        while tally.records < options.records:
            received = await poll()
            tally = tally.plus(Tally.of((each.key, each.value, each.headers) for each in received))
        print(json.dumps({"elapsed s": time.perf_counter() - began_s, **tally._asdict()}))


def main() -> None:
    """Write or read."""
    parser = python_tasks.common_parser(__doc__)
    add = parser.add_argument
    add("--work", choices=("write", "read"), required=True)
    add("--client", choices=_WRITERS, required=True)
    add("--input", type=Path, help="the records to write")
    add("--batch", type=int, default=1, help="how many records a task sends before it waits")
    add("--records", type=int, help="how many records to read")
    options = parser.parse_args()
    if options.work == "write":
        _write(options)
    else:
        uvloop.run(_read(options))


if __name__ == "__main__":
    main()
