"""Shippers of logs lose no line while they or brokers are stopped and killed.

The lines are numbered, and written all the time, as a web server does it.
"""

import shutil
import signal
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Final
from uuid import uuid4

from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from compat.log_shippers import Command, otelcol, rsyslog, syslog_ng
from compat.results import CaseResult, Outcome
from compat.suites.suite import LAST_WORDS_MAX, Run, Suite
from compat.targets import Shape
from ottla.testing.cluster_processes import ClusterProcesses

LINES_A_SECOND: Final = 1000
PAUSE_S: Final = 3.0
"""Between one thing that happens and the next."""
BACKLOG_LINES: Final = 25_000
"""More than a shipper keeps in memory."""
STOP_S: Final = 30.0
PATIENCE_S: Final = 60.0


Prepare = Callable[[Path, str, str], Command]
"""Returns the command for a directory, brokers and a topic."""


class AccessLog:
    """A file of numbered lines of JSON."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.written = Counter[bytes]()
        self._lock = threading.Lock()

    def write(self, count: int) -> None:
        """Append so many lines."""
        with self._lock, self.path.open("ab") as file:
            lines = [b'{"line":%d}' % (len(self.written) + each) for each in range(count)]
            file.write(b"\n".join(lines) + b"\n")
            self.written.update(lines)


class Shipper:
    """A process, the file that it reads, and the cluster that it sends to."""

    def __init__(self, command: Command, source: AccessLog, cluster: ClusterProcesses) -> None:
        self._command, self._log = command, source.path.with_name("shipper.log")
        self.source = source
        self.brokers = cluster.brokers
        self.start()

    def start(self) -> None:
        """Start it, for the first time or again."""
        with self._log.open("ab") as log:
            self._process = subprocess.Popen(self._command, stdout=log, stderr=log)

    def end(self, number: signal.Signals = signal.SIGTERM) -> None:
        """Send a signal, and wait for its end; kill it if that takes long, as systemd does."""
        self._process.send_signal(number)
        try:
            self._process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


def _restart(shipper: Shipper) -> None:
    shipper.end()
    time.sleep(1)
    shipper.start()


def _kill(shipper: Shipper) -> None:
    shipper.end(signal.SIGKILL)
    time.sleep(1)
    shipper.start()


def _kill_a_broker(shipper: Shipper) -> None:
    shipper.brokers[1].kill()
    time.sleep(2 * PAUSE_S)
    shipper.brokers[1].start()


def _restart_with_backlog(shipper: Shipper) -> None:
    shipper.brokers[1].kill()
    for lines in (2_000, 2_000, 2_000, BACKLOG_LINES):
        shipper.end()
        shipper.source.write(lines)
        shipper.start()
        time.sleep(PAUSE_S)
    shipper.brokers[1].start()


def _end_without_brokers(shipper: Shipper, number: signal.Signals) -> None:
    for broker in shipper.brokers:
        broker.kill()
    time.sleep(PAUSE_S)
    shipper.end(number)
    for broker in shipper.brokers:
        broker.launch()
    for broker in shipper.brokers:
        broker.wait_ready()
    shipper.start()


CASES: Final[dict[str, Callable[[Shipper], None]]] = {
    "is restarted": _restart,
    "is killed": _kill,
    "sends to a broker that is killed": _kill_a_broker,
    "is restarted while no broker runs": partial(_end_without_brokers, number=signal.SIGTERM),
    "is killed while no broker runs": partial(_end_without_brokers, number=signal.SIGKILL),
    "finds a backlog while a broker is down": _restart_with_backlog,
}


def _cases(run: Run, prepare: Prepare) -> Iterator[CaseResult]:
    """Run one case after the other."""
    assert run.target.cluster is not None, "only Ottla's brokers can be hurt here"
    for number, (case, fault) in enumerate(CASES.items()):
        if not run.wants(case):
            continue
        directory = run.directory / f"{run.suite}-{number}"
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        began_s = time.monotonic()
        lost, again = _ship(prepare, run.target.cluster, directory, fault)
        detail = f"{again} lines came again" if again else ""
        if lost:
            detail = f"{lost.total()} lines were lost: {b', '.join(sorted(lost)).decode()}"
        yield CaseResult(
            suite=run.suite,
            case=case,
            outcome=Outcome.FAILED if lost else Outcome.PASSED,
            seconds=time.monotonic() - began_s,
            detail=detail[:LAST_WORDS_MAX],
        )


def _ship(
    prepare: Prepare,
    cluster: ClusterProcesses,
    directory: Path,
    fault: Callable[[Shipper], None],
) -> tuple[Counter[bytes], int]:
    """Write a log while something happens; return what was lost, and how many lines came again."""
    topic = f"lines-{uuid4()}"
    admin = AdminClient({"bootstrap.servers": cluster.kafka_bootstrap})
    admin.create_topics([NewTopic(topic, 3)])[topic].result()
    source, done = AccessLog(directory / "access.log"), threading.Event()
    source.write(100)
    written = source.written

    def write() -> None:
        while not done.wait(0.05):
            source.write(LINES_A_SECOND // 20)

    writer = threading.Thread(target=write)
    command = prepare(directory, cluster.kafka_bootstrap, topic)
    shipper = Shipper(command, source, cluster)
    try:
        if lost := written - _read(cluster.kafka_bootstrap, topic, written):
            return lost, 0  # it does not work even without a fault
        writer.start()
        time.sleep(PAUSE_S)
        fault(shipper)
        time.sleep(PAUSE_S)
        done.set()
        writer.join()
        arrived = _read(cluster.kafka_bootstrap, topic, written)
    finally:
        done.set()
        shipper.end(signal.SIGKILL)
    return written - arrived, (arrived - written).total()


def _read(kafka: str, topic: str, expected: Counter[bytes]) -> Counter[bytes]:
    """Read until every line has come, or until patience ends."""
    consumer = Consumer({"bootstrap.servers": kafka, "group.id": "none"})
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(3)])
    arrived = Counter[bytes]()
    deadline_s = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline_s:
        records = consumer.consume(10_000, 1.0)
        arrived.update(record.value().rstrip(b"\n") for record in records if not record.error())
        if not records and arrived >= expected:
            break
    consumer.close()
    return arrived


def _suite(name: str, title: str, prepare: Prepare, *, on_request: bool = False) -> Suite:
    return Suite(
        name=name,
        title=f"{title}, which loses no line while it and brokers are killed",
        needs=(name,),
        cases=lambda run: _cases(run, prepare),
        shape=Shape(settings=(("broker.session.timeout.ms", "3000"),)),
        in_quick=False,
        on_request=on_request,
        targets=frozenset({"ottla"}),
    )


SUITES: Final = (
    _suite("rsyslog", "rsyslog 8.2302 of Debian", rsyslog),
    _suite("syslog-ng", "syslog-ng 3.38 of Debian", syslog_ng),
    _suite("otelcol", "The OpenTelemetry Collector 0.165", otelcol, on_request=True),
)
