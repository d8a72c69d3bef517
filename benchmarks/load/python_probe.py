"""Writes records at a fixed rate with ``ottla.client``, and reads them.

Latency counts from when a record was due. The output is that of ``applications/main.go``.
"""

import argparse
import asyncio
import json
import random
import struct
import time
from collections.abc import Callable, Sequence
from typing import Final

import uvloop

from benchmarks.load.tenants.target import PARTITIONS, PROBE, Target
from benchmarks.report import percentile
from ottla.client import Consumer, Producer, TopicPartition

_VALUE: Final = struct.Struct("d492x")
"""500 bytes, with the due time."""
_PATIENCE_S: Final = 120


async def _measure(
    options: argparse.Namespace, producer: Producer, consumer: Consumer
) -> dict[str, float]:
    start_s, lead_in = time.monotonic(), int(options.lead_in * options.rate)
    count = int(options.seconds * options.rate)
    schedule = [start_s + each / options.rate for each in range(lead_in + count)]
    written: dict[float, float] = {}
    read: dict[float, float] = {}

    async def write(due_s: float) -> None:
        await producer.send_and_wait(PROBE, _VALUE.pack(due_s), key=random.randbytes(8))
        written[due_s] = time.monotonic()

    async def read_all() -> None:
        while len(read) < len(schedule):
            (due_s,) = _VALUE.unpack((await consumer.getone()).value)
            read[due_s] = time.monotonic()

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(read_all())
        await _pace(schedule[:lead_in], lambda due_s: tasks.create_task(write(due_s)))
        print("begin", flush=True)
        before_s = time.process_time()
        await _pace(schedule[lead_in:], lambda due_s: tasks.create_task(write(due_s)))
        print("end", flush=True)
        cpu_s = time.process_time() - before_s
    figures = {"count": count, "seconds": options.seconds, "client s": cpu_s}
    for prefix, done in (("", written), ("end-to-end ", read)):
        latencies_ms = sorted((done[due_s] - due_s) * 1e3 for due_s in schedule[lead_in:])
        figures |= {f"{prefix}p{each}": percentile(latencies_ms, each) for each in (50, 99)}
    return figures


async def _pace(schedule: Sequence[float], send: Callable[[float], object]) -> None:
    """A thread keeps the time, because the loop's timers are only exact to a millisecond."""
    loop = asyncio.get_running_loop()

    def tick() -> None:
        for due_s in schedule:
            time.sleep(max(0.0, due_s - time.monotonic()))
            loop.call_soon_threadsafe(send, due_s)

    await asyncio.to_thread(tick)


async def _main(options: argparse.Namespace) -> None:
    async with (
        asyncio.timeout(options.lead_in + options.seconds + _PATIENCE_S),
        Producer(**options.target.ottla(), linger_ms=0) as producer,
        Consumer(**options.target.ottla()) as consumer,
    ):
        await producer.send_and_wait(PROBE, b"connected")
        partitions = [TopicPartition(PROBE, each) for each in range(PARTITIONS)]
        consumer.assign(partitions)
        for partition, offset in (await consumer.end_offsets(partitions)).items():
            consumer.seek(partition, offset)
        print(json.dumps(await _measure(options, producer, consumer)))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--target", type=Target.decode, required=True, help="the cluster, as JSON")
    parser.add_argument("--rate", type=int, required=True, help="records per second")
    parser.add_argument("--lead-in", type=float, required=True, help="seconds before the window")
    parser.add_argument("--seconds", type=float, required=True, help="length of the window")
    uvloop.run(_main(parser.parse_args()))
