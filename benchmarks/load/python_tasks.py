"""A load of asyncio tasks that each send a record and wait for its acknowledgement.

    python -m benchmarks.load.python_tasks --client ottla --brokers HOST:PORT --topic NAME

The tasks of a process share one producer. The output is that of ``applications/main.go``.
:func:`measure` also runs other operations in this way.
"""

import argparse
import asyncio
import json
import multiprocessing
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from multiprocessing.connection import Connection
from typing import NamedTuple

import uvloop
from aiokafka import AIOKafkaProducer

from benchmarks.load import logins
from benchmarks.report import percentile
from ottla.client import Producer

Operation = Callable[[], Awaitable[object]]
Connect = Callable[[argparse.Namespace], AbstractAsyncContextManager[list[Operation]]]
"""Connects one process, and provides the operation that each of its tasks repeats."""


class _Share(NamedTuple):
    """The result of one process."""

    in_window: int
    cpu_s: float
    latencies_ms: list[float]


def measure(options: argparse.Namespace, connect: Connect) -> None:
    """Start the processes, announce the window once all are connected, and print the figures."""
    context = multiprocessing.get_context("fork")  # so that the libraries are imported once
    pipes = []
    for _ in range(options.processes):
        ours, theirs = context.Pipe()
        context.Process(target=_process, args=(options, connect, theirs), daemon=True).start()
        theirs.close()
        pipes.append(ours)
    for pipe in pipes:
        pipe.recv()
    begin_s = time.monotonic() + options.lead_in
    for pipe in pipes:
        pipe.send(begin_s)
    for edge, at_s in (("begin", begin_s), ("end", begin_s + options.seconds)):
        time.sleep(max(0.0, at_s - time.monotonic()))
        print(edge, flush=True)
    shares: list[_Share] = [pipe.recv() for pipe in pipes]
    latencies_ms = sorted(each for share in shares for each in share.latencies_ms)
    figures = {
        "count": sum(share.in_window for share in shares),
        "seconds": options.seconds,
        "client s": sum(share.cpu_s for share in shares),
        "p50": percentile(latencies_ms, 50),
        "p99": percentile(latencies_ms, 99),
    }
    print(json.dumps(figures))


def _process(options: argparse.Namespace, connect: Connect, pipe: Connection) -> None:
    pipe.send(uvloop.run(_repeat(options, connect, pipe)))


async def _repeat(options: argparse.Namespace, connect: Connect, pipe: Connection) -> _Share:
    times_s: list[tuple[float, float]] = []

    async def repeat_until(operation: Operation, end_s: float) -> None:
        while (sent_s := time.monotonic()) < end_s:
            await operation()
            times_s.append((sent_s, time.monotonic()))

    async with connect(options) as operations:
        pipe.send("connected")
        begin_s = await asyncio.to_thread(pipe.recv)
        end_s = begin_s + options.seconds
        async with asyncio.TaskGroup() as tasks:
            for operation in operations:
                tasks.create_task(repeat_until(operation, end_s))
            cpu_s = -await _cpu_s_at(begin_s) + await _cpu_s_at(end_s)
    return _Share(
        in_window=sum(begin_s <= done_s < end_s for _, done_s in times_s),
        cpu_s=cpu_s,
        latencies_ms=[(done_s - sent_s) * 1e3 for sent_s, done_s in times_s if done_s >= begin_s],
    )


async def _cpu_s_at(at_s: float) -> float:
    await asyncio.sleep(at_s - time.monotonic())
    return time.process_time()


@asynccontextmanager
async def _senders(options: argparse.Namespace) -> AsyncIterator[list[Operation]]:
    value = bytes(options.bytes)

    def send() -> Awaitable[object]:
        return producer.send_and_wait(options.topic, value, key=random.randbytes(8))

    async with producer_for(options) as producer:
        await producer.send_and_wait(options.topic, value)
        yield [send] * options.tasks


def producer_for(options: argparse.Namespace) -> Producer | AIOKafkaProducer:
    """Return the asyncio producer that the flag ``--client`` names."""
    if options.client == "ottla":
        return Producer(options.brokers, **logins.for_ottla(options.login))
    # Idempotence implies acks=all; both are defaults of ottla.client, but not of aiokafka.
    login = logins.for_aiokafka(options.login)
    return AIOKafkaProducer(bootstrap_servers=options.brokers, enable_idempotence=True, **login)


def common_parser(description: str) -> argparse.ArgumentParser:
    """Return a parser with the options of every load that uses :func:`measure`."""
    parser = argparse.ArgumentParser(description=description)
    add = parser.add_argument
    add("--brokers", required=True, help="bootstrap addresses, separated by commas")
    add("--topic", required=True, help="an existing topic")
    add("--processes", type=int, default=1)
    add("--tasks", type=int, default=1, help="per process")
    add("--lead-in", type=float, default=1.0, help="seconds before the window")
    add("--seconds", type=float, default=3.0, help="length of the window")
    logins.add_flag(parser)
    return parser


def main() -> None:
    """Measure producers."""
    parser = common_parser(__doc__)
    parser.add_argument("--client", choices=("ottla", "aiokafka"), required=True)
    parser.add_argument("--bytes", type=int, default=500, help="size of a value")
    measure(parser.parse_args(), _senders)


if __name__ == "__main__":
    main()
