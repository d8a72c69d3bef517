"""Kafka's DumpLogSegments reads what the brokers have written: segments, indexes, snapshots.

One topic is plain, one is written in transactions, one is compacted. The tool reads all of their
files and those of the coordinators' topics after the broker has stopped. It must complain of none,
and show as many records as a client reads.

Version 4.3.1 of the tool calls the offsets of every segment non-consecutive that does not begin at
0, Kafka's own too: it takes -1 for the offset before. That is no complaint here, nor are the gaps
that compaction leaves.
"""

import re
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final
from uuid import uuid4

import confluent_kafka
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from compat.installation import CACHE
from compat.results import CaseResult, Outcome
from compat.suites.suite import LAST_WORDS_MAX, Run, Suite
from compat.targets import Shape
from ottla.testing.cluster_processes import ClusterProcesses

PAYLOAD: Final = b"x" * 1_000
RECORDS: Final = 4_000
"""So many fill several segments of the smallest size."""
PER_TRANSACTION: Final = 100
KEYS: Final = 50
COMPACTED_WITHIN_S: Final = 60.0
READ_WITHIN_S: Final = 60.0
DUMPED_WITHIN_S: Final = 120.0

SETTINGS: Final = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}
_SEGMENTS: Final = {"segment.bytes": "1048576", "index.interval.bytes": "1024"}
_COMPACTED: Final = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"}

_SUFFIXES: Final = (".log", ".index", ".timeindex", ".txnindex", ".snapshot")
_COMPLAINT: Final = re.compile(
    r"mismatch|not found in|out of order|invalid bytes|isvalid: false|exception|error"
    r"|ignoring|corrupt",
    re.IGNORECASE,
)
_GAP: Final = re.compile(r"^ +\d+ is followed by \d+$", re.MULTILINE)


def _write(bootstrap: str, topic: str) -> None:
    """Write records whose keys recur."""
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 5}
    )
    for number in range(RECORDS):
        producer.produce(topic, PAYLOAD, str(number % KEYS))
        if number % PER_TRANSACTION == 0:
            producer.flush()
    producer.flush()


def _write_in_transactions(bootstrap: str, topic: str) -> None:
    """Commit and abort in turn."""
    producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap, "transactional.id": topic})
    producer.init_transactions()
    for number in range(RECORDS // PER_TRANSACTION):
        producer.begin_transaction()
        for _ in range(PER_TRANSACTION):
            producer.produce(topic, PAYLOAD, str(number))
        if number % 2:
            producer.commit_transaction()
        else:
            producer.flush()
            producer.abort_transaction()


def _read(bootstrap: str, topic: str) -> int:
    """Return how many records a client reads, aborted ones included."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": topic,
            "isolation.level": "read_uncommitted",
            "enable.partition.eof": True,
        }
    )
    consumer.assign([TopicPartition(topic, 0, 0)])
    count = 0
    deadline_s = time.monotonic() + READ_WITHIN_S
    while time.monotonic() < deadline_s:
        for message in consumer.consume(1_000, 1.0):
            if message.error() is not None:
                consumer.commit(asynchronous=False)
                consumer.close()
                return count
            count += 1
    raise TimeoutError(f"{topic} was not read to its end")


def _wait_until_compacted(bootstrap: str, topic: str) -> None:
    deadline_s = time.monotonic() + COMPACTED_WITHIN_S
    while _read(bootstrap, topic) > RECORDS // 2:
        if time.monotonic() > deadline_s:
            raise TimeoutError(f"{topic} was not compacted")
        time.sleep(0.5)


def _dump(run: Run, directory: Path, *options: str) -> tuple[str, str]:
    """Run the tool on all files of a partition; return what it said, and its first complaint."""
    files = sorted(str(path) for path in directory.iterdir() if path.suffix in _SUFFIXES)
    classpath = f"{CACHE}/java-clients/jars/*"
    ended = subprocess.run(
        [
            "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", classpath,
            "org.apache.kafka.tools.DumpLogSegments", *options, "--files", ",".join(files),
        ],
        capture_output=True,
        text=True,
        timeout=DUMPED_WITHIN_S,
        check=False,
    )  # fmt: skip
    text = ended.stdout + ended.stderr
    (run.directory / f"log-files-{directory.name}.log").write_text(text)
    found = _COMPLAINT.search(text)
    complaint = text[found.start() :].splitlines()[0] if found else ""
    return text, complaint or (f"exit status {ended.returncode}" if ended.returncode else "")


def _check(run: Run, cluster: ClusterProcesses, topic: str, expected: int) -> str:
    """Return what is wrong with the files of a topic, or nothing."""
    directory = cluster.directory_of(0) / f"{topic}-0"
    text, complaint = _dump(run, directory, "--deep-iteration", "--print-data-log")
    records = [line for line in text.splitlines() if line.startswith("| offset: ")]
    found = sum("endTxnMarker" not in line for line in records)
    if not complaint and found != expected:
        return f"{found} records were shown, and {expected} were read"
    if not complaint and not topic.startswith("compacted") and (gap := _GAP.search(text)):
        return gap[0]
    return complaint


def cases(run: Run) -> Iterator[CaseResult]:
    """Write all topics, stop the broker, and read their files."""
    cluster, bootstrap = run.target.cluster, run.target.bootstrap
    assert cluster is not None, "only Ottla's files can be looked at here"
    plain, transactional, compacted = (
        f"{kind}-{uuid4()}" for kind in ("plain", "transactional", "compacted")
    )
    admin = AdminClient({"bootstrap.servers": bootstrap})
    topics = [
        NewTopic(plain, 1, config=_SEGMENTS),
        NewTopic(transactional, 1, config=_SEGMENTS),
        NewTopic(compacted, 1, config=_SEGMENTS | _COMPACTED),
    ]
    for created in admin.create_topics(topics).values():
        created.result()
    _write(bootstrap, plain)
    _write_in_transactions(bootstrap, transactional)
    _write(bootstrap, compacted)
    _wait_until_compacted(bootstrap, compacted)
    counts = {topic: _read(bootstrap, topic) for topic in (plain, transactional, compacted)}
    cluster.stop()

    def of(topic: str) -> Callable[[], str]:
        return lambda: _check(run, cluster, topic, counts[topic])

    def of_coordinator(topic: str, decoder: str, name: str) -> Callable[[], str]:
        return lambda: _check_coordinator(run, cluster, (topic, decoder, name))

    checks: dict[str, Callable[[], str]] = {
        "a plain topic": of(plain),
        "a topic that is written in transactions": of(transactional),
        "a compacted topic": of(compacted),
        "committed offsets": of_coordinator("__consumer_offsets", "--offsets-decoder", plain),
        "transactional ids": of_coordinator(
            "__transaction_state", "--transaction-log-decoder", transactional
        ),
    }
    for case, check in checks.items():
        if not run.wants(case):
            continue
        began_s = time.monotonic()
        wrong = check()
        yield CaseResult(
            suite=run.suite,
            case=case,
            outcome=Outcome.FAILED if wrong else Outcome.PASSED,
            seconds=time.monotonic() - began_s,
            detail=wrong[:LAST_WORDS_MAX],
        )


def _check_coordinator(run: Run, cluster: ClusterProcesses, what: Sequence[str]) -> str:
    """Return what is wrong with a coordinator's topic, which has one partition and this name."""
    topic, decoder, name = what
    text, complaint = _dump(run, cluster.directory_of(0) / f"{topic}-0", decoder)
    return complaint or ("" if name in text else f"{name} is not shown")


SUITE: Final = Suite(
    name="log-files",
    title="Files of brokers, read by Kafka's DumpLogSegments",
    needs=("java-clients",),
    cases=cases,
    shape=Shape(brokers=1, settings=tuple(SETTINGS.items())),
    in_quick=False,
    targets=frozenset({"ottla"}),
)
