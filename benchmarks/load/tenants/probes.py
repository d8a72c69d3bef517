"""Applications with default settings that make requests at a fixed rate, each on its own topic.

The output is that of the writers in :mod:`~benchmarks.load.tenants.observers`. A value names the
requests that it stands for, by their due times. An application that makes one call at a time serves
all waiting requests with its next call, so a stall counts for every request that it has delayed.
"""

import asyncio
import itertools
import os
import re
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from importlib import import_module
from pathlib import Path
from queue import SimpleQueue
from typing import Final

import confluent_kafka
from confluent_kafka import KafkaException

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import Target
from compat.installation import COMPONENTS
from ottla.client import Job, OttlaError, Producer, Worker, blocking

_PADDING: Final = b"x" * 2_000
"""So that a value is larger than a packet."""
_DUE: Final = re.compile(rb"<(\d+\.\d+)>")
_IDEMPOTENT: Final = {"enable.idempotence": True}


def requests_in(value: bytes) -> list[float]:
    """Return the due times that a value names."""
    return [float(each) for each in _DUE.findall(value)]


def _value(dues_s: Iterable[float]) -> bytes:
    return "".join(f"<{each}>" for each in dues_s).encode() + _PADDING


def _report(*times_s: float) -> None:
    """One write per line keeps the lines of different threads apart."""
    os.write(sys.stdout.fileno(), f"{' '.join(map(str, times_s))}\n".encode())


def _finish(value: bytes) -> None:
    for due_s in requests_in(value):
        _report(due_s, time.monotonic())


def _pace(target: Target, send: Callable[[float], object]) -> None:
    """Call ``send`` from a new thread whenever a request is due."""

    def run() -> None:
        for due_s in itertools.count(time.monotonic(), 1 / target.count):
            time.sleep(max(0.0, due_s - time.monotonic()))
            _report(due_s)
            send(due_s)

    threading.Thread(target=run, daemon=True).start()


def _one_at_a_time(target: Target) -> Iterator[bytes]:
    waiting: SimpleQueue[float] = SimpleQueue()
    _pace(target, waiting.put)
    while True:
        yield _value([waiting.get(), *(waiting.get() for _ in range(waiting.qsize()))])


def _kafka_producer(target: Target, **options: object) -> confluent_kafka.Producer:
    producer = confluent_kafka.Producer(target.librdkafka() | _IDEMPOTENT | options)
    _pace(target, lambda due_s: producer.produce(target.topic, _value([due_s]), str(due_s)))
    return producer


def kafka(target: Target, _: Tally) -> None:
    """Write with librdkafka."""
    producer = _kafka_producer(
        target, on_delivery=lambda error, sent: error or _finish(sent.value())
    )
    while True:
        producer.poll(1)


def java(target: Target, _: Tally) -> None:
    """Write with Apache Kafka's client, which replaces this process."""
    settings = {"bootstrap.servers": target.kafka}
    if login := target.login:
        user = f'username="{login["sasl.username"]}" password="{login["sasl.password"]}"'
        module = "org.apache.kafka.common.security.scram.ScramLoginModule"
        settings |= {key: login[key] for key in ("security.protocol", "sasl.mechanism")} | {
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": login["ssl.ca.location"],
            "sasl.jaas.config": f"{module} required {user};",
        }
    jars, source = (
        COMPONENTS["java-clients"].directory / "jars",
        Path(__file__).with_name("Probe.java"),
    )
    command = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*", source]
    job = (target.topic, target.count, len(_PADDING), *map("=".join, settings.items()))
    os.execvp(command[0], [*map(str, (*command, *job))])


def group(target: Target, _: Tally) -> None:
    """Write, read in a group and commit, with librdkafka. A request ends with its commit."""
    settings = {"group.id": target.topic, "enable.auto.commit": False}
    consumer = confluent_kafka.Consumer(target.librdkafka() | settings)
    consumer.subscribe([target.topic])
    producer = _kafka_producer(target)
    uncommitted = []
    while True:
        producer.poll(0)
        messages = consumer.consume(1, 1) + consumer.consume(1_000, 0)
        uncommitted += [each.value() for each in messages if not each.error()]
        if uncommitted:
            with suppress(KafkaException):
                if not any(each.error for each in consumer.commit(asynchronous=False)):
                    _finish(b"".join(uncommitted))
                    uncommitted = []


def transactions(target: Target, _: Tally) -> None:
    """Write in transactions with librdkafka, and repeat those that are aborted."""
    producer = confluent_kafka.Producer(target.librdkafka() | {"transactional.id": target.topic})
    _retry(producer.init_transactions)
    for value in _one_at_a_time(target):
        while True:
            producer.begin_transaction()
            try:
                producer.produce(target.topic, value, str(time.monotonic()))
                _retry(producer.commit_transaction)
                break
            except KafkaException:
                _retry(producer.abort_transaction)  # this raises a fatal error again
        _finish(value)


def _retry(call: Callable[[], None]) -> None:
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


async def _write_with_ottla(target: Target, on_acknowledged: Callable[[bytes], None]) -> None:
    async def write(due_s: float) -> None:
        with suppress(OttlaError):
            await producer.send_and_wait(target.topic, _value([due_s]), key=str(due_s).encode())
            on_acknowledged(_value([due_s]))

    async with Producer(**target.ottla()) as producer, asyncio.TaskGroup() as writes:
        due: asyncio.Queue[float] = asyncio.Queue()
        _pace(target, partial(asyncio.get_running_loop().call_soon_threadsafe, due.put_nowait))
        while True:
            writes.create_task(write(await due.get()))


async def ottla(target: Target, _: Tally) -> None:
    """Write with ``ottla.client``."""
    await _write_with_ottla(target, _finish)


async def queue(target: Target, _: Tally) -> None:
    """Send jobs to a worker. A request ends when its job runs."""

    async def run(value: bytes, _: Job) -> None:
        _finish(value)

    worker = Worker(target.topic, run, **target.ottla())
    await asyncio.gather(
        worker.run(handle_signals=False), _write_with_ottla(target, lambda _: None)
    )


def keys(target: Target, _: Tally) -> None:
    """Write a key, and read it back."""
    with blocking.Keys(target.topic, **target.ottla()) as table:
        for number, value in enumerate(_one_at_a_time(target)):
            with suppress(OttlaError):
                table.put(b"%d" % number, value)
                assert table.get(b"%d" % number).value == value, "a read missed a write"
                _finish(value)


def celery(target: Target, _: Tally) -> None:
    """Send tasks, which no worker runs."""
    import_module("ottla.celery")
    options = target.ottla()
    login = f"{options['username']}:{options['password']}@" if target.login else ""
    url = ";".join(f"ottla://{login}{each}" for each in target.grpc.split(","))
    app = import_module("celery").Celery(broker=url, task_default_queue=target.topic)
    if target.login:
        app.conf.broker_use_ssl = {"ca_certs": options["ssl_ca_location"]}
    for value in _one_at_a_time(target):
        with suppress(OttlaError, import_module("kombu.exceptions").OperationalError):
            app.send_task("probe", headers={"requests": value.decode()})  # a body is in Base64
            _finish(value)


PROBES: Final = {
    each.__name__: each for each in (kafka, java, group, transactions, ottla, celery, queue, keys)
}
"""By the names that ``CLIENTS=`` takes."""
OF_KAFKA_PROTOCOL: Final = ("kafka", "java", "group", "transactions")
