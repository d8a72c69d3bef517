"""Topics as tables, beside confluent-kafka with ``json.loads`` and pandas.

make bench-tables ONLY=rates,formats,memory ROUNDS=3 SCALE=1

It prints the tables of docs/tables.md. A rate is per second of the reader's CPU, in all of its
threads, so it depends little on other load. The readers take turns in each round.
"""

import argparse
import asyncio
import gc
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sized
from dataclasses import dataclass
from functools import partial
from itertools import cycle, islice
from pathlib import Path
from typing import Any, Final

import confluent_kafka
import msgspec
import pandas as pd

from benchmarks.machine import caption
from compat.checkout import commit_if_clean
from compat.installation import ROOT
from ottla import tables
from ottla.client import NewTopic, SchemaRegistry
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.common.schemas.model import Schema, SchemaType
from ottla.testing.broker_process import BrokerProcess

PARTITIONS: Final = 4
DISTINCT: Final = 100_000
"""Different records; a topic repeats them."""

AGGREGATE: Final = "select country, count(*), sum(amount) from {} group by 1"

PROTO: Final = """syntax = "proto3";
message Order {
  int64 id = 1; string customer = 2; string country = 3; double amount = 4; bool paid = 5;
  int64 at = 6; string note = 7; Address address = 8; repeated string tags = 9;
}
message Address { string city = 1; string zip = 2; }"""


@dataclass
class Address:
    """Part of an order."""

    city: str
    zip: str


@dataclass
class Order:
    """About 190 bytes as JSON."""

    id: int
    customer: str
    country: str
    amount: float
    paid: bool
    at: int
    note: str
    address: Address
    tags: list[str]


def orders() -> Iterator[Order]:
    """Yield the same orders each time."""
    chance = random.Random(1)
    for number in range(DISTINCT):
        yield Order(
            number,
            f"customer-{chance.randrange(10**5)}",
            chance.choice(["DE", "FR", "US", "JP"]),
            chance.randrange(10**5) / 100,
            number % 3 > 0,
            1_700_000_000_000 + number,
            "x" * chance.randrange(5, 35),
            Address(chance.choice(["Oslo", "Lisbon", "Köln"]), str(chance.randrange(10**5))),
            ["web", "gift"][: number % 3],
        )


def fill(broker: BrokerProcess, kind: str, count: int, batch_records: int) -> str:
    """Create a topic of orders in a format, and return its name."""
    topic, values = f"{kind}_{count}_{batch_records}", list(map(msgspec.json.encode, orders()))
    with Admin(broker.grpc_address) as admin:
        if topic in admin.list_topics():
            return topic
        admin.create_topics([NewTopic(topic, PARTITIONS, 1)])
    if kind != "json":
        if kind == "protobuf":
            registry = SchemaRegistry.of_cluster(broker.grpc_address)
            asyncio.run(registry.register("protobuf-value", Schema(SchemaType.PROTOBUF, PROTO)))
        schema = "latest" if kind == "protobuf" else kind
        with Producer(broker.grpc_address, value_schema=schema) as writer:
            for order in orders():
                writer.send(kind, order)
        options = {"bootstrap_servers": broker.grpc_address, "auto_offset_reset": "earliest"}
        with Consumer(kind, **options) as reader:
            values = [record.value for record in islice(reader, DISTINCT)]
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": broker.kafka_address, "linger.ms": 50}
        | {"batch.num.messages": batch_records, "queue.buffering.max.messages": 2 * DISTINCT}
    )
    for number, value in enumerate(islice(cycle(values), count), 1):
        producer.produce(topic, value, b"customer-%d" % (number % DISTINCT))
        if number % DISTINCT == 0 or number == count:
            producer.flush()
    return topic


def baseline(broker: BrokerProcess, topic: str, count: int, *, is_tuned: bool) -> Sized:
    """Read as a hand-written consumer does."""
    parse = msgspec.json.decode if is_tuned else json.loads
    consumer = confluent_kafka.Consumer(
        {"bootstrap.servers": broker.kafka_address, "group.id": "none"}
        | {"enable.auto.commit": False, "fetch.queue.backoff.ms": 10}
    )
    consumer.assign([confluent_kafka.TopicPartition(topic, n, 0) for n in range(PARTITIONS)])
    rows: list[Any] = []
    if is_tuned:
        gc.disable()
    while len(rows) < count:
        rows += [
            parse(each.value()) for each in consumer.consume(min(10_000, count - len(rows)), 1)
        ]
    consumer.close()
    frame = pd.DataFrame(rows)
    del rows
    gc.enable()
    return frame


def rates(readers: dict[str, Callable[[], Sized]], count: int, rounds: int) -> dict[str, float]:
    """Return each reader's median of thousands of records per second of CPU."""
    found: dict[str, list[float]] = {name: [] for name in readers}
    for _ in range(rounds):
        for name, read in readers.items():
            gc.collect()
            began_s = time.process_time()
            result = read()
            found[name].append(count / 1e3 / (time.process_time() - began_s))
            assert len(result) == count, (name, len(result))
            del result
    return {name: statistics.median(each) for name, each in found.items()}


def print_rates(broker: BrokerProcess, million: int, rounds: int) -> None:
    """Compare with the baselines."""
    columns = {}
    for count, size in ((million, 300), (million // 5, 1)):
        topic = fill(broker, "json", count, size)
        read = partial(tables.read, topic, bootstrap_servers=broker.grpc_address)
        by_hand = partial(baseline, broker, topic, count)
        readers = {
            "confluent-kafka, `json.loads`, pandas": partial(by_hand, is_tuned=False),
            "the same with msgspec, and no garbage collection": partial(by_hand, is_tuned=True),
            "`tables.read`": read,
            "`tables.read(...).to_pandas()`": lambda read=read: read().to_pandas(),
        }
        columns[f"{count:,} in batches of {size}"] = rates(readers, count, rounds)
    print(f"| 1,000 records per second of CPU | {' | '.join(columns)} |\n| --- | --- | --- |")
    first = next(iter(readers))
    for name in readers:
        cells = (f"{each[name]:.0f} ({each[name] / each[first]:.1f}×)" for each in columns.values())
        print(f"| {name} | {' | '.join(cells)} |")


def print_formats(broker: BrokerProcess, million: int, rounds: int) -> None:
    """Compare the formats."""
    read = partial(tables.read, bootstrap_servers=broker.grpc_address)
    kinds = ("json", "avro", "protobuf")
    readers = {kind: partial(read, fill(broker, kind, million, 300)) for kind in kinds}
    for kind, rate in rates(readers, million, rounds).items():
        print(f"tables.read of {kind}: {rate:.0f} thousand records per second of CPU")


def print_memory(broker: BrokerProcess, million: int, _: int) -> None:
    """Run an aggregate in a process of its own."""
    for count in (million, 10 * million):
        query = AGGREGATE.format(fill(broker, "json", count, 300))
        # The kernel's figure for a child includes the memory of its parent before the exec.
        program = (
            "import atexit, sys; from ottla.cli.main import main; "
            "atexit.register(lambda: sys.stderr.write(open('/proc/self/status').read())); main()"
        )
        command = [sys.executable, "-c", program, "sql", query, "--bootstrap", broker.grpc_address]
        began_s = sum(os.times()[2:4])
        done = subprocess.run(command, capture_output=True, text=True, check=True)
        assert sum(int(line.split()[1]) for line in done.stdout.splitlines()) == count
        peak_kib = int(done.stderr.partition("VmHWM:")[2].split()[0])
        print(
            f"ottla sql, an aggregate of {count:,} records: at most {peak_kib // 1024} MiB, "
            f"{sum(os.times()[2:4]) - began_s:.1f} s of CPU"
        )


PARTS: Final = {"rates": print_rates, "formats": print_formats, "memory": print_memory}


def main() -> None:
    """Run the selected parts on one new broker."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default=",".join(PARTS), help="parts, separated by commas")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1, help="of the numbers of records")
    asked = parser.parse_args()
    if unknown := set(asked.only.split(",")) - PARTS.keys():
        parser.error(f"there is no part {min(unknown)!r}; the parts are {', '.join(PARTS)}")
    with (
        tempfile.TemporaryDirectory(prefix="ottla-tables-") as directory,
        BrokerProcess(
            data_directory=Path(directory), arguments=["--set", "log.write.caching=true"]
        ) as broker,
    ):
        for part in asked.only.split(","):
            PARTS[part](broker, int(1_000_000 * asked.scale), asked.rounds)
    print(caption(commit_if_clean(ROOT)))


if __name__ == "__main__":
    main()
