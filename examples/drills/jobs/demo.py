"""10,000 jobs on three brokers and three workers. Workers and a broker are killed meanwhile.

    make demo-jobs

At the end, the workers' ledger and the dead letters must account for every job.
"""

import json
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

from worker import ATTEMPTS, QUEUE, Thumbnail

from ottla.client.blocking import Admin, Consumer, Producer
from ottla.testing.cluster_processes import ClusterProcesses

JOBS, WORKERS = 10_000, 3
DELAY_S = 5
PATIENCE_S = 180
SETTINGS = {
    "share.delivery.count.limit": str(ATTEMPTS),
    "share.retry.backoff.ms": "200",
    "share.retry.backoff.max.ms": "2000",
}
MUST_FAIL = {"broken", "poisonous"}


def job_of(number: int) -> Thumbnail:
    """Return one of the jobs: a few percent need a retry or a delay, and eleven never succeed."""
    if number == JOBS // 10:
        return Thumbnail(number, "poisonous")
    if number % 1000 == 1:
        return Thumbnail(number, "broken")
    if number % 20 == 0:
        return Thumbnail(number, "delayed", time.time() + DELAY_S)
    return Thumbnail(number, {3: "flaky", 5: "flaky", 7: "busy"}.get(number % 100, "plain"))


class Workers:
    """Worker processes that are restarted when they die, as a supervisor would do."""

    def __init__(self, ledger: Path, bootstrap: str) -> None:
        self.deaths = 0
        self._command = [sys.executable, Path(__file__).with_name("worker.py"), ledger, bootstrap]
        self._log = ledger.with_name("workers.log")
        self.processes = [self._start() for _ in range(WORKERS)]

    def revive(self) -> None:
        """Replace those that have died."""
        for place, process in enumerate(self.processes):
            if (status := process.poll()) is not None:
                if status >= 0:
                    sys.exit(f"a worker exited by itself:\n{self._log.read_text()[-2000:]}")
                self.deaths += 1
                self.processes[place] = self._start()

    def kill(self, place: int) -> None:
        """``kill -9``."""
        self.processes[place].kill()

    def close(self) -> None:
        """End all of them with SIGTERM."""
        for process in self.processes:
            process.terminate()
        for process in self.processes:
            process.wait()

    def _start(self) -> subprocess.Popen[bytes]:
        with self._log.open("ab") as log:
            return subprocess.Popen(self._command, stderr=log)


class Account:
    """What has become of the jobs so far."""

    def __init__(self, ledger: Path, dead_letters: Consumer) -> None:
        self.starts: Counter[int] = Counter()
        self.done: Counter[int] = Counter()
        self.first_start_s: dict[int, float] = {}
        self.causes: dict[int, str] = {}
        self._ledger, self._position = ledger, 0
        self._dead_letters = dead_letters

    def update(self) -> None:
        """Read the new lines of the ledger, and the new dead letters."""
        with self._ledger.open("rb") as ledger:
            ledger.seek(self._position)
            lines = [line for line in ledger if line.endswith(b"\n")]
        self._position += sum(map(len, lines))
        for number, event, at_s in map(bytes.split, lines):
            (self.done if event == b"done" else self.starts)[int(number)] += 1
            self.first_start_s.setdefault(int(number), float(at_s))
        for records in self._dead_letters.getmany(timeout_ms=100).values():
            for record in records:
                cause = dict(record.headers)["__dlq.errors.message"] or b""
                self.causes[json.loads(record.value)["number"]] = cause.decode()

    def report(self, jobs: list[Thumbnail], deaths: int) -> bool:
        """Print the account; return whether every job has ended as it should."""
        print(f"\n{'kind':<11}{'sent':>7}{'attempts':>10}{'done':>7}{'dead':>6}")
        for kind, sent in Counter(job.kind for job in jobs).most_common():
            numbers = {job.number for job in jobs if job.kind == kind}
            attempts = sum(self.starts[number] for number in numbers)
            done, dead = len(numbers & self.done.keys()), len(numbers & self.causes.keys())
            print(f"{kind:<11}{sent:>7,}{attempts:>10,}{done:>7,}{dead:>6,}")
        for kind, cause in {jobs[n].kind: cause for n, cause in self.causes.items()}.items():
            print(f"cause of a {kind} job's dead letter: {cause}")
        repeated = sum(count > 1 for count in self.done.values())
        print(f"{deaths} workers died; {repeated:,} jobs finished more than once (at least once)")
        must_fail = {job.number for job in jobs if job.kind in MUST_FAIL}
        print(f"healthy jobs that became dead letters: {len(self.causes.keys() - must_fail)}")
        faults = {
            "lost": JOBS - len(self.done.keys() | self.causes.keys()),
            "started before they were due": sum(
                at_s < jobs[number].due_s for number, at_s in self.first_start_s.items()
            ),
        }
        for fault, count in faults.items():
            print(f"jobs {fault}: {count}")
        return not any(faults.values())


def send_jobs(bootstrap: str) -> list[Thumbnail]:
    """Send all jobs, and wait until they are replicated."""
    jobs, handles = [], []
    with Producer(bootstrap, batch_size=4096) as producer:
        for number in range(JOBS):
            jobs.append(job := job_of(number))
            handles.append(producer.send(QUEUE, job, delay=DELAY_S if job.due_s else None))
        for handle in handles:
            handle.result()
    return jobs


def run(cluster: ClusterProcesses, ledger: Path) -> bool:
    """Run the jobs; return whether the account is right."""
    with Admin(cluster.bootstrap) as admin:
        admin.create_queue(QUEUE, partitions=3, configs=SETTINGS)
        (topic,) = admin.describe_topics([QUEUE])
    jobs = send_jobs(cluster.bootstrap)
    print(f"{JOBS:,} jobs are sent; starting {WORKERS} workers")
    ledger.touch()
    deadline_s = time.monotonic() + PATIENCE_S
    with (
        Consumer(
            f"dlq.{QUEUE}", bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest"
        ) as dead_letters,
        closing(Workers(ledger, cluster.bootstrap)) as workers,
    ):
        account = Account(ledger, dead_letters)

        def supervise(is_reached: Callable[[], bool]) -> None:
            while not is_reached() and time.monotonic() < deadline_s:
                workers.revive()
                account.update()

        for count, victim, kill in (
            (JOBS * 3 // 10, "a worker", partial(workers.kill, 0)),
            (JOBS * 5 // 10, "a broker", cluster.brokers[topic.partitions[0].leader].kill),
            (JOBS * 7 // 10, "another worker", partial(workers.kill, 1)),
        ):
            supervise(lambda count=count: len(account.done) >= count)
            print(f"{len(account.done):,} jobs are done; killing {victim}")
            kill()
        supervise(lambda: len(account.done.keys() | account.causes.keys()) == JOBS)
    return account.report(jobs, workers.deaths)


def main() -> int:
    """Run the demonstration; 1 if the account is wrong."""
    with tempfile.TemporaryDirectory(prefix="ottla-jobs-") as directory:
        path = Path(directory)
        with ClusterProcesses(data_directory=path) as cluster:
            return 0 if run(cluster, path / "ledger") else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("\ninterrupted; the brokers and their data are gone")
