"""The load that sends the inputs' values as objects, and reads them back as objects.

With ``--form bytes`` it converts nothing, which is the floor. The time includes connecting.
"""

import argparse
import json
import time
from collections import Counter
from itertools import chain, cycle, islice
from pathlib import Path
from typing import Any

import msgspec
import uvloop

from benchmarks.interfaces import inputs
from benchmarks.interfaces.inputs import Event
from benchmarks.load import logins, python_tasks
from ottla.client import Consumer, Producer


async def _send_and_read(options: argparse.Namespace) -> None:
    is_typed, topic = options.form != "bytes", options.topic
    records = list(islice(cycle(inputs.load(options.input)), options.records))
    values = [
        msgspec.json.decode(each.value, type=Event) if is_typed else each.value for each in records
    ]
    reach = {"bootstrap_servers": options.brokers, **logins.for_ottla(options.login)}
    writing: dict[str, Any] = {"value_schema": "avro"} if options.form == "avro" else {}
    reading: dict[str, Any] = {"value_type": Event} if is_typed else {}
    received: list[object] = []
    began_s = time.perf_counter()
    async with Producer(**reach, **writing) as producer:
        for record, value in zip(records, values, strict=True):
            await producer.send(topic, value, key=record.key, headers=record.headers)
    async with Consumer(topic, auto_offset_reset="earliest", **reach, **reading) as consumer:
        while len(received) < len(values):
            polled = await consumer.getmany(timeout_ms=1_000)
            received += [each.value for each in chain(*polled.values())]
        elapsed_s = time.perf_counter() - began_s
    if Counter(received) != Counter(values):
        raise SystemExit("the values that were read differ from those that were sent")
    print(json.dumps({"elapsed s": elapsed_s}))


def main() -> None:
    """Measure one round, on an empty topic."""
    parser = python_tasks.common_parser(__doc__)
    parser.add_argument("--form", choices=("json", "avro", "bytes"), required=True)
    parser.add_argument("--input", type=Path, required=True)
    parser.add_argument("--records", type=int, required=True)
    uvloop.run(_send_and_read(parser.parse_args()))


if __name__ == "__main__":
    main()
