"""Kafka Connect as ``ottla connect`` runs it, with Debezium and with MirrorMaker 2.

The worker is killed in the middle each time. Then the copy must be as the original: a table as its
topic, a topic as its copy, record by record.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

import confluent_kafka
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from compat.connect_jars import ensure_connect
from compat.installation import ROOT
from compat.polling import holds_within
from compat.results import CaseResult, Outcome
from compat.suites.suite import LAST_WORDS_MAX, Run, Suite, run_program, setup_result
from compat.targets import Shape, Start, kafka, ottla
from compat.verdict import NOT_RUN_STATUS, NotAvailableError
from ottla.testing.broker_process import free_port

OTTLA: Final = (sys.executable, "-m", "ottla", "connect")
PARTITIONS: Final = 4
RECORDS: Final = 40_000
LATER: Final = 1_000
"""Records that are written while there is no worker."""
GROUP: Final = "billing"
READ_AGAIN_MAX: Final = 200
"""Records of a partition that a group may read again in the copy: MirrorMaker notes an offset every
100 records."""
COPIED_WITHIN_S: Final = 120.0
DEMONSTRATED_WITHIN_S: Final = 900.0

Record = tuple[object, ...]
Records = dict[int, list[tuple[int, Record]]]
"""By partition, each with its offset."""


@contextmanager
def worker(bootstrap: str, directory: Path) -> Iterator[dict[str, str]]:
    """Run ``ottla connect up``; yield the environment for its other commands, with its process."""
    port = str(free_port())
    environment = {
        **os.environ,
        "XDG_DATA_HOME": str(directory / "data"),
        "OTTLA_CONNECT_WORKER": f"http://127.0.0.1:{port}",
    }
    command = [*OTTLA, "up", "--kafka", bootstrap, "--port", port, "--json"]
    with (
        (directory / "worker.log").open("wb") as log,
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, env=environment) as running,
    ):
        assert running.stdout is not None
        try:
            yield {**environment, "WORKER_PID": str(json.loads(running.stdout.readline())["pid"])}
        finally:
            running.terminate()


def _write(bootstrap: str, topic: str, numbers: range) -> None:
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 20}
    )
    now_ms = time.time_ns() // 1_000_000
    for number in numbers:
        headers = [("number", str(number).encode()), ("twice", None), ("twice", b"\x00\xff")]
        value = None if number % 1_000 == 0 else f"order {number}".encode() * 10
        producer.produce(
            topic, value, f"customer {number % 500}", headers=headers, timestamp=now_ms + number
        )
        producer.poll(0)
        if number % 10_000 == 0:
            producer.flush()
    producer.flush()


def _read(bootstrap: str, topic: str) -> Records:
    """Return the offset and the content of each record that is committed, by partition."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "check",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": "read_committed",
        }
    )
    consumer.assign([TopicPartition(topic, number, 0) for number in range(PARTITIONS)])
    found: Records = {number: [] for number in range(PARTITIONS)}
    left = set(found)
    deadline_s = time.monotonic() + COPIED_WITHIN_S
    while left and time.monotonic() < deadline_s:
        for message in consumer.consume(5_000, 1.0):
            partition, offset = message.partition(), message.offset()
            assert partition is not None, "it came from one"
            assert offset is not None, "it has one"
            if message.error() is not None:
                left.discard(partition)
                continue
            headers = tuple(message.headers() or ())
            content = (message.key(), message.value(), headers, message.timestamp())
            found[partition].append((offset, content))
    consumer.close()
    return found


def _group(bootstrap: str) -> closing[confluent_kafka.Consumer]:
    return closing(confluent_kafka.Consumer({"bootstrap.servers": bootstrap, "group.id": GROUP}))


def _commit(bootstrap: str, topic: str, offsets: Mapping[int, int]) -> bool:
    """Move the group; false while a new cluster has no coordinator for it."""
    with _group(bootstrap) as consumer, suppress(confluent_kafka.KafkaException):
        asked = [TopicPartition(topic, *each) for each in offsets.items()]
        return not any(each.error for each in consumer.commit(offsets=asked, asynchronous=False))
    return False


def _unread(bootstrap: str, topic: str, records: Records) -> list[int]:
    """Return how many records of each partition the group would read."""
    with _group(bootstrap) as consumer:
        asked = [TopicPartition(topic, number) for number in range(PARTITIONS)]
        found = consumer.committed(asked, COPIED_WITHIN_S)
    return [sum(place >= each.offset for place, _ in records[each.partition]) for each in found]


def _until(condition: Callable[[], bool]) -> None:
    holds_within(condition, COPIED_WITHIN_S, interval_s=3.0)  # a look reads a whole topic


def _is_there(bootstrap: str, topic: str) -> bool:
    return topic in AdminClient({"bootstrap.servers": bootstrap}).list_topics(timeout=10).topics


def _mirror(run: Run, directory: Path, start: Start) -> str:
    """Copy a topic and a group from another cluster; return what was wrong, or nothing."""
    target = run.target.bootstrap
    with start(Shape(brokers=1), directory) as source, worker(target, directory) as environment:
        topic = f"orders-of-{source.name}"
        admin = AdminClient({"bootstrap.servers": source.bootstrap})
        admin.create_topics([NewTopic(topic, PARTITIONS)])[topic].result()
        _write(source.bootstrap, topic, range(RECORDS))

        _until(lambda: _commit(source.bootstrap, topic, dict.fromkeys(range(PARTITIONS), 0)))

        def connect(*words: str) -> None:
            subprocess.run([*OTTLA, *words], env=environment, check=True, stdout=subprocess.DEVNULL)

        connect("add", "copy", "--from", f"kafka://{source.bootstrap}", "--topic", topic)
        connect("add", "copy-groups", "--from", f"kafka://{source.bootstrap}", "--group", GROUP)
        _until(lambda: _is_there(target, topic) and any(_read(target, topic).values()))
        os.kill(int(environment["WORKER_PID"]), signal.SIGKILL)
        _write(source.bootstrap, topic, range(RECORDS, RECORDS + LATER))
        wrong = _compare(source.bootstrap, target, topic)
        connect("wait", "copy-groups")
        connect("wait", "copy")
        connect("remove", "copy", "--yes")
        connect("remove", "copy-groups", "--yes")
    return wrong


def _compare(source: str, target: str, topic: str) -> str:
    """Wait for the copy of a topic, then of the group at its end; return what is wrong."""
    _until(lambda: sum(map(len, _read(target, topic).values())) >= RECORDS + LATER)
    original, copy = _read(source, topic), _read(target, topic)
    for partition, records in original.items():
        if [content for _, content in copy[partition]] != [content for _, content in records]:
            return f"partition {partition}: {len(copy[partition])} of {len(records)} records"
    ends = {partition: records[-1][0] + 1 for partition, records in original.items()}
    _until(lambda: _commit(source, topic, ends))
    _until(lambda: max(_unread(target, topic, copy)) <= READ_AGAIN_MAX)
    again = _unread(target, topic, copy)
    return f"the group would read {again} records again" if max(again) > READ_AGAIN_MAX else ""


def _capture(run: Run, directory: Path) -> str:
    """Run the demonstration of change data capture, which has a cluster of its own."""
    del run
    output = directory / "demo.out"
    program = (sys.executable, ROOT / "examples" / "drills" / "cdc" / "demo.py")
    ended = run_program(program, output=output, time_limit_s=DEMONSTRATED_WITHIN_S, cwd=ROOT)
    last_line = output.read_text().strip().rpartition("\n")[2]
    if ended.status == NOT_RUN_STATUS:
        raise NotAvailableError(last_line.removeprefix("not run: "))
    return f"exit status {ended.status}: {last_line}" if ended.status else ""


CASES: Final[dict[str, Callable[[Run, Path], str]]] = {
    "Debezium copies a table": _capture,
    "MirrorMaker copies from Ottla": lambda *of: _mirror(*of, ottla),
    "MirrorMaker copies from Apache Kafka": lambda *of: _mirror(*of, kafka),
}
"""By name: what runs it, and returns what was wrong, or nothing."""


def cases(run: Run) -> Iterator[CaseResult]:
    """Run one case after the other."""
    ensure_connect(os.environ, print)
    for number, (case, trial) in enumerate(CASES.items()):
        if not run.wants(case):
            continue
        directory = run.directory / f"connect-{number}"
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        began_s = time.monotonic()
        try:
            wrong = trial(run, directory)
        except NotAvailableError as error:
            yield setup_result(run.suite, error, case)
            continue
        yield CaseResult(
            suite=run.suite,
            case=case,
            outcome=Outcome.FAILED if wrong else Outcome.PASSED,
            seconds=time.monotonic() - began_s,
            detail=wrong[:LAST_WORDS_MAX],
        )


SUITE: Final = Suite(
    name="connect",
    title="Kafka Connect 4.4.0 with Debezium 3.8.0 and MirrorMaker 2, with kills",
    needs=("java-clients",),
    cases=cases,
    in_quick=False,
    targets=frozenset({"ottla"}),
)
