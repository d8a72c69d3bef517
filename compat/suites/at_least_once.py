"""Storm and Samza resume from their checkpoints, and carry on without a broker.

The records of each key have the values 1, 2, 3 and so on. Storm copies them, and Samza counts them,
so both must write exactly those numbers. These engines repeat what they did after their last
checkpoint. Therefore an engine is killed only once its checkpoint is current, and a repeated number
shows that a checkpoint or state was lost. The kill of a broker waits for no checkpoint.
"""

import json
import os
import shutil
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from compat.exactly_once.programs import Programs
from compat.exactly_once.words import PARTITIONS, Counts, create_topics, mistakes
from compat.installation import CACHE, SAMZA_VERSION, STORM_VERSION
from compat.results import CaseResult, Outcome
from compat.suites.engines import RESULT_WITHIN_S
from compat.suites.suite import LAST_WORDS_MAX, Run, Suite
from compat.targets import Target

KEYS: Final = 20
PER_ROUND: Final = 500
POLL_S: Final = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Engine:
    """An engine with its program in ``compat/clients``."""

    name: str
    """Also of its suite, component, application and source topic."""
    title: str
    program: str
    checkpoints: Callable[[Consumer, str], Iterator[int]]
    """Polls, and yields how many records of the source the engine would skip after a restart."""


def _group_offsets(consumer: Consumer, name: str) -> Iterator[int]:
    partitions = [TopicPartition(name, number) for number in range(PARTITIONS)]
    total = 0
    while True:
        with suppress(KafkaException):  # the coordinator may have been killed
            total = sum(max(0, each.offset) for each in consumer.committed(partitions, POLL_S))
        yield total


def _checkpoint_topic(consumer: Consumer, name: str) -> Iterator[int]:
    """Read Samza's checkpoints, which have the last processed offset of each partition."""
    consumer.assign([TopicPartition(f"__samza_checkpoint_ver_1_for_{name}_1", 0, 0)])
    processed: dict[str, int] = {}
    while True:
        for message in consumer.consume(1000, POLL_S):
            if message.error() is None and json.loads(message.key() or b"")["type"] == "checkpoint":
                for entry in json.loads(message.value() or b"").values():
                    if entry["stream"] == name:
                        processed[entry["partition"]] = int(entry["offset"]) + 1
        yield sum(processed.values())


def _process(engine: Engine, target: Target, programs: Programs, output: str) -> str:
    """Send records around the two kills; return what was wrong, or nothing."""
    assert target.cluster is not None, "these suites run only against Ottla"
    create_topics(target.bootstrap, engine.name, output)
    common = {"bootstrap.servers": target.bootstrap, "log_level": 0}
    producer = Producer(common | {"enable.idempotence": True})
    observer = Consumer(common | {"group.id": engine.name, "enable.auto.commit": False})
    checkpoints = engine.checkpoints(observer, engine.name)
    counts = Counts(bootstrap=target.bootstrap, topic=output)
    sent: Counter[str] = Counter()

    def send() -> None:
        for number in range(PER_ROUND):
            key = f"key-{number % KEYS}"
            sent[key] += 1
            producer.produce(engine.name, str(sent[key]), key)
        if left := producer.flush(RESULT_WITHIN_S):
            raise TimeoutError(f"{left} records were not acknowledged")

    def wait_for_checkpoint() -> None:
        deadline_s = time.monotonic() + RESULT_WITHIN_S
        while counts.records < sent.total() or next(checkpoints) < sent.total():
            if time.monotonic() > deadline_s:
                raise TimeoutError(
                    f"of {sent.total()} records, {counts.records} were written and "
                    f"{next(checkpoints)} checkpointed; see {programs.directory}"
                )
            counts.read(POLL_S)
        programs.tell(f"{sent.total()} records are checkpointed")

    with closing(observer), closing(counts), ExitStack() as cleanup:
        cleanup.callback(programs.stop)
        programs.start()
        send()
        wait_for_checkpoint()

        programs.kill(engine.name)
        send()
        wait_for_checkpoint()

        leader = producer.list_topics(output, RESULT_WITHIN_S).topics[output].partitions[0].leader
        broker = target.cluster.brokers[leader]
        send()
        broker.kill()
        cleanup.callback(broker.start)
        programs.tell(f"broker {leader} was killed")
        send()
        wait_for_checkpoint()

        programs.stop()
        while counts.read(2 * POLL_S):
            programs.tell(f"{counts.records} records were written")
    return mistakes(counts.by_word, sent)


def _cases(engine: Engine, run: Run) -> Iterator[CaseResult]:
    """Run the one case of an engine."""
    directory = run.directory / run.suite
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    installed, output = CACHE / engine.name, f"{engine.name}-output"
    command = (
        *("java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"),
        *(f"-Djava.io.tmpdir={directory}", "-cp", f"{installed}/jars/*{os.pathsep}{installed}"),
        *(engine.program, run.target.bootstrap, engine.name, engine.name, output),
    )
    began_s = time.monotonic()

    def tell(text: str) -> None:
        print(f"{time.monotonic() - began_s:6.1f} {text}", file=sys.stderr, flush=True)

    programs = Programs(commands={engine.name: command}, directory=directory, tell=tell)
    try:
        wrong = _process(engine, run.target, programs, output)
    except TimeoutError as error:
        wrong = str(error)
    yield CaseResult(
        suite=run.suite,
        case="counts are exact after kills of the engine and of a broker",
        outcome=Outcome.FAILED if wrong else Outcome.PASSED,
        seconds=time.monotonic() - began_s,
        detail=wrong[:LAST_WORDS_MAX],
    )


ENGINES: Final = (
    Engine(
        name="storm",
        title=f"Storm {STORM_VERSION}, with kills",
        program="Relay",
        checkpoints=_group_offsets,
    ),
    Engine(
        name="samza",
        title=f"Samza {SAMZA_VERSION}, with kills",
        program="RunningCount",
        checkpoints=_checkpoint_topic,
    ),
)

SUITES: Final = tuple(
    Suite(
        name=engine.name,
        title=engine.title,
        needs=(engine.name,),
        cases=partial(_cases, engine),
        in_quick=False,
        on_request=True,
        targets=frozenset({"ottla"}),
    )
    for engine in ENGINES
)
