"""Writing and reading in bulk, from Python and by gRPC, with keys, headers and mixed sizes.

These are workloads of :mod:`benchmarks.interfaces`. Apache Kafka has no gRPC, so it gets the same
records from its fastest client in the same language.
"""

import random
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from typing import Final

from benchmarks.interfaces import inputs, records
from benchmarks.interfaces.catalogue import WORKLOADS
from benchmarks.interfaces.site import Run, Site
from benchmarks.peers.bench import WORK_WARM_UP_PART, Bench
from benchmarks.peers.ordinary import warm_up_once
from benchmarks.systems.kafka_protocol import KafkaProtocolSystem
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.system import System, with_variants


def _measure(workload: str, bench: Bench, *, on_ottla: str, on_kafka: str) -> None:
    input_file = bench.directory / "input.jsonl"
    inputs.draw(input_file, random.randrange(10**6))
    run = Run(directory=bench.directory, input_file=input_file, scale=bench.scale, warm_up_s=0)
    rounds: dict[System, records.Round] = {}
    with bench.attempt("reading back"), ExitStack() as topics:
        for system in with_variants(bench.systems(3, of=KafkaProtocolSystem)):
            with bench.attempt(system.name):
                warm_up_once(bench, system)
                via = on_ottla if isinstance(system, Ottla) else on_kafka
                work = topics.enter_context(WORKLOADS[workload].measure(Site(run, system), via))
                bench.warm_up(system, partial(_rate_of, work), WORK_WARM_UP_PART)
                rounds[system] = work
        for system in bench.turns(list(rounds)):
            with bench.attempt(system.name):
                meter = bench.quiet_meter(system)
                bench.record(bench.scenario, system, rounds[system](), meter.doubts())


def _rate_of(work: records.Round) -> float:
    return work()["records/s"]


WORKS: Final[Mapping[str, Callable[[Bench], None]]] = {
    "python-bulk": partial(_measure, "bulk", on_ottla="client", on_kafka="confluent"),
    "python-backlog": partial(_measure, "backlog", on_ottla="client", on_kafka="confluent"),
    "grpc-bulk": partial(_measure, "bulk", on_ottla="publish", on_kafka="kafka"),
    "grpc-backlog": partial(_measure, "backlog", on_ottla="subscribe", on_kafka="kafka"),
}
"""The function that measures each work, by the name of its scenario."""
