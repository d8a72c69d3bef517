"""Workers that do nothing, and the producer that feeds them. Prints one JSON object per round.

    python -m benchmarks.load.jobs --client ottla --brokers HOST:PORT --topic NAME --workers 16

Each worker is a client with its own connections. They are spread over two processes. A round has
two parts: workers are held while a backlog is written, and are timed as they drain it; then jobs
are sent at a fixed rate, each with the time at which it was due. The first part is the window of
:mod:`benchmarks.load.programs`.
"""

import argparse
import asyncio
import json
import multiprocessing
import struct
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from functools import partial
from typing import Final

import confluent_kafka
import nats
import uvloop

from benchmarks.load import logins
from benchmarks.processes import cpu_s
from benchmarks.report import percentile
from compat.polling import holds_within
from ottla.client import Worker, blocking

RATE: Final = 500
"""Jobs per second while latency is measured."""
BATCH_JOBS: Final = 100
"""The number of jobs in a batch of a backlog. It matters, as share groups deliver whole batches."""
DELAY_S: Final = 1.0

_PROCESSES: Final = 2
_VALUE: Final = struct.Struct("d92x")
"""100 bytes, with the due time, or 0 in a backlog."""
_BACKLOG_JOBS: Final = (20_000, 150_000)
_SAMPLES_MAX: Final = 100_000
_PATIENCE_S: Final = 60
_NATS_PULL: Final = 250
_NATS_PENDING: Final = 2_000
"""The limit of unacknowledged jobs in NATS, equal to a share group's locks in one partition."""

_FORK: Final = multiprocessing.get_context("fork")


class Tally:
    """What one worker process has done, in memory that it shares with the producer."""

    def __init__(self) -> None:
        self.is_open = _FORK.RawValue("b", 1)
        self.is_over = _FORK.RawValue("b", 0)
        self.ready = _FORK.RawValue("q")
        self.jobs = _FORK.RawValue("q")
        self.samples = _FORK.RawValue("q")
        self.latencies_ms = _FORK.RawArray("d", _SAMPLES_MAX)

    def count(self, value: bytes) -> None:
        """Run a job."""
        (due_s,) = _VALUE.unpack(value)
        if due_s and self.samples.value < _SAMPLES_MAX:
            self.latencies_ms[self.samples.value] = (time.time() - due_s) * 1000
            self.samples.value += 1
        self.jobs.value += 1

    async def run(self, value: bytes) -> None:
        """Run a job as soon as workers are not held."""
        while not self.is_open.value:  # noqa: ASYNC110 -- another process sets it
            await asyncio.sleep(0.005)
        self.count(value)

    async def wait_until_over(self) -> None:
        """Return when the load ends."""
        while not self.is_over.value:  # noqa: ASYNC110
            await asyncio.sleep(0.1)


# --- Workers ------------------------------------------------------------------------------------


async def _ottla_workers(options: argparse.Namespace, count: int, tally: Tally) -> None:
    async with AsyncExitStack() as stack:
        for _ in range(count):
            worker = Worker(
                options.topic,
                tally.run,
                bootstrap_servers=options.brokers,
                allow_auto_create_topics=False,
                **logins.for_ottla(options.login),
            )
            await stack.enter_async_context(worker)
            tally.ready.value += 1
        await tally.wait_until_over()


async def _librdkafka_workers(options: argparse.Namespace, count: int, tally: Tally) -> None:
    lock = threading.Lock()

    def work() -> None:
        settings = {"bootstrap.servers": options.brokers, "group.id": options.topic}
        with confluent_kafka.ShareConsumer(settings | options.login) as consumer:
            consumer.subscribe([options.topic])
            with lock:
                tally.ready.value += 1
            while not tally.is_over.value:
                messages = consumer.poll(0.5)  # it also accepts the previous ones
                while not tally.is_open.value:
                    time.sleep(0.005)
                with lock:
                    for message in messages:
                        if not message.error():
                            tally.count(message.value())

    threads = [threading.Thread(target=work) for _ in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


async def _nats_workers(options: argparse.Namespace, count: int, tally: Tally) -> None:
    async with AsyncExitStack() as stack:
        for _ in range(count):
            client = await stack.enter_async_context(await nats.connect(_nats_servers(options)))
            await _pull(client, f"{options.topic}-0", tally)
            tally.ready.value += 1
        await tally.wait_until_over()


async def _pull(client: nats.NATS, stream: str, tally: Tally) -> None:
    """Keep two pull requests open; nats-py's ``fetch`` would wait for a whole batch."""
    await client.jetstream().add_consumer(
        stream, durable_name="workers", max_ack_pending=_NATS_PENDING
    )
    inbox, received = client.new_inbox(), 0
    subject = f"$JS.API.CONSUMER.MSG.NEXT.{stream}.workers"
    request = partial(client.publish, subject, b"%d" % _NATS_PULL, reply=inbox)

    async def receive(message: nats.aio.msg.Msg) -> None:
        nonlocal received
        if message.data:
            await tally.run(message.data)
            await message.ack()
            received += 1
            if received % _NATS_PULL == 0:
                await request()

    await client.subscribe(inbox, cb=receive)
    await request()
    await request()


def _nats_servers(options: argparse.Namespace) -> list[str]:
    return [f"nats://{address}" for address in options.brokers.split(",")]


# --- Producers ----------------------------------------------------------------------------------


class _OttlaSender:
    def __init__(self, options: argparse.Namespace) -> None:
        self._topic, self._is_delayed = options.topic, options.delayed
        size = BATCH_JOBS * (_VALUE.size + 10)
        login = logins.for_ottla(options.login)
        self._producer = blocking.Producer(options.brokers, linger_ms=0, batch_size=size, **login)

    def send(self, due_s: float) -> None:
        due_ms = int((due_s + DELAY_S) * 1000) if self._is_delayed and due_s else None
        value = _VALUE.pack(due_s if due_ms is None else due_ms / 1000)
        self._producer.send(self._topic, value, not_before=due_ms)

    def flush(self) -> None:
        self._producer.flush()


class _LibrdkafkaSender:
    def __init__(self, options: argparse.Namespace) -> None:
        self._topic = options.topic
        self._producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": options.brokers,
                "enable.idempotence": True,
                "linger.ms": 0,
                "batch.num.messages": BATCH_JOBS,
                "queue.buffering.max.messages": 0,
                **options.login,
            }
        )

    def send(self, due_s: float) -> None:
        self._producer.produce(self._topic, _VALUE.pack(due_s))

    def flush(self) -> None:
        self._producer.flush(_PATIENCE_S)


class _NatsSender:
    """A NATS sender whose event loop has its own thread.

    So a send does not wait for the server, as with the other systems.
    """

    def __init__(self, options: argparse.Namespace) -> None:
        self._subject = f"{options.topic}.0"
        loop = uvloop.new_event_loop()
        threading.Thread(target=loop.run_forever, daemon=True).start()
        self._submit = partial(asyncio.run_coroutine_threadsafe, loop=loop)
        client = self._submit(nats.connect(_nats_servers(options), dont_randomize=True)).result()
        self._stream = client.jetstream()
        self._backlog = 0

    def send(self, due_s: float) -> None:
        if due_s:
            self._submit(self._stream.publish_async(self._subject, _VALUE.pack(due_s)))
        else:
            self._backlog += 1

    def flush(self) -> None:
        self._submit(self._publish_backlog()).result(_PATIENCE_S)

    async def _publish_backlog(self) -> None:
        for _ in range(self._backlog):
            await self._stream.publish_async(self._subject, _VALUE.pack(0))
        self._backlog = 0
        await self._stream.publish_async_completed()


_CLIENTS: Final = {
    "ottla": (_ottla_workers, _OttlaSender),
    "librdkafka": (_librdkafka_workers, _LibrdkafkaSender),
    "nats": (_nats_workers, _NatsSender),
}


class Rounds:
    """The producer's side."""

    def __init__(
        self, options: argparse.Namespace, tallies: Sequence[Tally], worker_pids: Sequence[int]
    ) -> None:
        self._sender = _CLIENTS[options.client][1](options)
        self._seconds = options.seconds
        self._tallies = tallies
        self._worker_pids = worker_pids
        self._backlog = _BACKLOG_JOBS[0]
        self._sent = 0

    def drain(self) -> dict[str, float]:
        """Time a backlog, and size the next one so that it takes the wanted time."""
        jobs = self._backlog
        self._hold(is_open=False)
        for _ in range(jobs):
            self._sender.send(0)
        self._sender.flush()
        print("begin", flush=True)
        began_s, before_s = time.monotonic(), cpu_s(self._worker_pids)
        self._hold(is_open=True)
        self._wait_for(jobs, "the backlog is drained")
        seconds, workers_s = time.monotonic() - began_s, cpu_s(self._worker_pids) - before_s
        print("end", flush=True)
        rate = jobs / seconds
        self._backlog = int(min(max(rate * self._seconds, _BACKLOG_JOBS[0]), _BACKLOG_JOBS[1]))
        return {"count": jobs, "seconds": seconds, "client s": workers_s}

    def paced(self) -> dict[str, float]:
        """Return the percentiles of the time from when a job was due until it started."""
        jobs = max(1, int(RATE * self._seconds))
        for tally in self._tallies:
            tally.samples.value = 0
        began_s = time.time()
        for number in range(jobs):
            due_s = began_s + number / RATE
            time.sleep(max(0.0, due_s - time.time()))
            self._sender.send(due_s)
        self._sender.flush()
        self._wait_for(jobs, "all jobs have run")
        found = sorted(
            ms for each in self._tallies for ms in each.latencies_ms[: each.samples.value]
        )
        return {"min": found[0], "p50": percentile(found, 50), "p99": percentile(found, 99)}

    def check_count(self) -> None:
        """Exit with a message if jobs ran twice, which would have inflated the rates."""
        if self._done() != self._sent:
            raise SystemExit(f"{self._sent} jobs were sent, but {self._done()} ran")

    def _wait_for(self, jobs: int, what: str) -> None:
        self._sent += jobs
        wait_until(lambda: self._done() >= self._sent, what)

    def _done(self) -> int:
        return sum(tally.jobs.value for tally in self._tallies)

    def _hold(self, *, is_open: bool) -> None:
        for tally in self._tallies:
            tally.is_open.value = is_open


def wait_until(condition: Callable[[], bool], what: str) -> None:
    """Exit with a message if the condition does not hold in time."""
    if not holds_within(condition, _PATIENCE_S, interval_s=0.002):
        raise SystemExit(f"timed out after {_PATIENCE_S} s waiting until {what}")


def main() -> None:
    """Start the workers, warm up, and run the rounds."""
    options = _options()
    shares = [len(range(first, options.workers, _PROCESSES)) for first in range(_PROCESSES)]
    tallies = {Tally(): count for count in shares if count}
    processes = [
        _FORK.Process(target=_work, args=(options, count, tally), daemon=True)
        for tally, count in tallies.items()
    ]
    for process in processes:
        process.start()
    wait_until(lambda: sum(each.ready.value for each in tallies) == options.workers, "all start")
    rounds = Rounds(options, list(tallies), [process.pid for process in processes])
    warm_s = time.monotonic() + options.warm
    rounds.drain()
    rounds.paced()
    while time.monotonic() < warm_s:
        rounds.drain()
    for _ in range(options.rounds):
        print(json.dumps(({} if options.delayed else rounds.drain()) | rounds.paced()), flush=True)
    for tally in tallies:
        tally.is_over.value = True
    for process in processes:
        process.join(5)
    rounds.check_count()


def _work(options: argparse.Namespace, count: int, tally: Tally) -> None:
    uvloop.run(_CLIENTS[options.client][0](options, count, tally))


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--client", choices=list(_CLIENTS), required=True)
    add("--brokers", required=True)
    add("--topic", required=True)
    add("--workers", type=int, default=1)
    add("--rounds", type=int, default=1)
    add("--seconds", type=float, default=1.5, help="of each part of a round")
    add("--warm", type=float, default=0, help="seconds of warm-up, at least")
    add("--delayed", type=int, default=0, help="1: schedule the jobs, and measure their lateness")
    logins.add_flag(parser)
    return parser.parse_args()


if __name__ == "__main__":
    main()
