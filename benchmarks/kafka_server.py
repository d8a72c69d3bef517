"""How fast records go in and out through Kafka's protocol, and what the client could do at best.

The client is librdkafka without a binding (:mod:`benchmarks.load.tool`). Beside each figure stands
what it reaches against a broker that does nothing (:mod:`benchmarks.kafka_sink`), on the same
machine and with the same settings: a client and a broker share its cores. The broker is a process
of its own with its data on a real disk, synced before every acknowledgement (``acks=all``, the
defaults of a new topic).
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

from benchmarks import kafka_sink
from benchmarks.load.tool import BULK, Load, build_for_kafka
from benchmarks.processes import cpu_s
from benchmarks.report import Figure, rounds
from compat.installation import NotAvailableError
from ottla.testing.broker_process import BrokerProcess

PARTITIONS: Final = 4
RECORDS: Final = 4_000_000
RECORD_BYTES: Final = 100
ROUNDS: Final = 4
MEGABYTES: Final = RECORDS * RECORD_BYTES / 1e6


def measure(directory: Path) -> list[Figure]:
    """Produce to topics of their own, read them back, and do the same with the sink."""
    try:
        client = build_for_kafka(directory)
    except NotAvailableError as error:
        print(error, file=sys.stderr)
        return []
    produced: list[float] = []
    consumed: list[float] = []
    produce_cpu: list[float] = []
    consume_cpu: list[float] = []
    arguments = ("--set", f"num.partitions={PARTITIONS}")
    with BrokerProcess(data_directory=directory / "kafka", arguments=arguments) as broker:
        address = f"127.0.0.1:{broker.kafka_port}"
        for number in range(1 + ROUNDS):  # the first warms up
            topic = f"round-{number}"
            began_s = cpu_s([broker.pid])
            produced.append(_rate(client, "produce", address, topic))
            between_s = cpu_s([broker.pid])
            consumed.append(_rate(client, "consume", address, topic))
            produce_cpu.append((between_s - began_s) * 1e3 / MEGABYTES)
            consume_cpu.append((cpu_s([broker.pid]) - between_s) * 1e3 / MEGABYTES)
    with kafka_sink.running(PARTITIONS, RECORD_BYTES) as address:
        sunk = rounds(lambda: _rate(client, "produce", address, "sink"), count=ROUNDS)
        given = rounds(lambda: _rate(client, "consume", address, "sink"), count=ROUNDS)
    return [
        Figure(
            name="Produce through Kafka's protocol, 100-byte records, acks=all, synced",
            unit="records/s",
            rounds=produced[1:],
            goal=1_500_000,
        ),
        Figure(name="... the client at best", unit="records/s", rounds=sunk),
        Figure(name="... CPU time of the broker", unit="ms/MB", rounds=produce_cpu[1:]),
        Figure(name="Fetch of the same", unit="records/s", rounds=consumed[1:], goal=3_000_000),
        Figure(name="... the client at best", unit="records/s", rounds=given),
        Figure(name="... CPU time of the broker", unit="ms/MB", rounds=consume_cpu[1:]),
    ]


def _rate(client: Path, action: str, address: str, topic: str) -> float:
    load = Load(
        program=client,
        addresses=address,
        topic=topic,
        partitions=PARTITIONS,
        record_bytes=RECORD_BYTES,
        settings=BULK,
    )
    move = load.produce if action == "produce" else load.consume
    return move(records=RECORDS).records_per_s
