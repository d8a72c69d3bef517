"""One run of workflows, on Redis or on three brokers. It needs a process of its own.

Many workflows are in flight, on few workers. Results are read when the record stops growing. The
run ends when the judge has no complaint and the queues are empty, or when nothing changes any more.
"""

import logging
import os
import signal
import sys
import time
from collections import defaultdict
from contextlib import ExitStack, closing, nullcontext
from importlib import import_module
from pathlib import Path

from kombu.exceptions import OperationalError
from msgspec import Struct

from ottla.client.blocking import Admin
from ottla.model.errors import OttlaError
from ottla.testing import forked_brokers
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.comparison import brokers
from tests.checks.task_results import record
from tests.checks.task_results.faults import Faults
from tests.checks.task_results.judge import FINAL, Outcome, complaints, visible_steps
from tests.checks.task_results.operating import LATE_QUEUES, Operator
from tests.checks.task_results.plans import steps_of
from tests.checks.task_results.workers import Keeper
from tests.support.polling import wait_until

REDIS, CALM, FAULTS = RUNS = ("redis", "calm", "faults")

_BACKLOG_MAX = 12
"""Workflows that were sent in the last ten seconds, and have not started."""
_SENDING_MIN_S = 40
"""With faults, so that a few workflows meet them too."""
_QUIET_S = 6
"""Celery looks for lost processes every five seconds."""
_PATIENCE_S = {REDIS: 12, CALM: 45, FAULTS: 60}
"""Longer than a lock, a terminated task that missed its revocation, or a member's session lasts."""
_ROUND_S = 1.5


class Run(Struct):
    outcomes: dict[str, Outcome]
    """By the name of each workflow that was sent."""
    entries: list[record.Entry]
    unfinished: dict[str, int]
    """The jobs that are left, by queue."""


class _Player:
    def __init__(self, kind, workflows, stack):
        self._kind, self._workflows, self._stack = kind, workflows, stack
        self._reader, self._outcomes = record.Reader(), defaultdict(Outcome)
        self._sent, self._unstarted_s = [], {}
        self._changed_s, self._round_due_s = time.monotonic(), 0
        self._applications, self._keepers = {}, []
        self._cluster = self._operator = None

    def set_up(self):
        admin = None
        if self._kind == REDIS:
            os.environ["URL"] = self._stack.enter_context(brokers.redis(Path.cwd())).url
        else:
            cluster = self._cluster = ClusterProcesses(
                data_directory=Path.cwd(), launcher=forked_brokers.launch, start_timeout_s=90
            )
            self._stack.enter_context(cluster)
            os.environ["BOOTSTRAP"] = cluster.bootstrap
            os.environ["URL"] = ";".join(f"ottla://{it.grpc_address}" for it in cluster.brokers)
            admin = self._stack.enter_context(Admin(cluster.bootstrap))
            self._applications["d"] = import_module("tests.checks.task_results.django_app")
        self._applications["c"] = import_module("tests.checks.task_results.celery_app")
        steps = {step.id: step for root in self._workflows.values() for step in steps_of(root)}
        self._operator = Operator(steps, self._applications["c"].app, admin)
        if admin:
            self._operator.create_queues()
        self._start(("celery", "one", "celery", "3"), ("celery", "two", "celery", "3"))
        self._start(("django", "default", "default", "4"), ("django", "risky", "risky", "2"))
        wait_until(lambda: all(it.has_started for it in self._keepers), "workers", timeout_s=120)

    def _start(self, *workers):
        kinds = {name[0] for name in self._workflows}
        for arguments in (each for each in workers if each[0][0] in kinds):
            self._keepers.append(self._stack.enter_context(closing(Keeper(*arguments))))

    def send_all(self, seed):
        faults = Faults(seed, self._cluster, self._keepers) if self._kind == FAULTS else None
        if faults:
            faults.start()
        for number, (name, root) in enumerate(self._workflows.items()):
            due_s = time.monotonic() + (_SENDING_MIN_S / len(self._workflows) if faults else 0)
            self._tick()
            while self._backlog() >= _BACKLOG_MAX or time.monotonic() < due_s:
                self._tick(0.05)
            with faults.availability if faults else nullcontext():
                self._send(name, root)
            if faults and 2 * (number + 1) >= len(self._workflows):
                faults.is_outage_due = True
        if faults:
            faults.end()
            while faults.is_alive():
                self._tick(0.2)
            assert not faults.has_failed
        self._changed_s = time.monotonic()

    def _send(self, name, root):
        try:
            self._applications[name[0]].send(root)
        except (OttlaError, OperationalError) as error:
            record.note(name, "unsent", str(error))
        else:
            self._sent.append(name)
            self._unstarted_s[name] = time.monotonic()

    def _backlog(self):
        return sum(time.monotonic() < since_s + 10 for since_s in self._unstarted_s.values())

    def _tick(self, pause_s=0):
        time.sleep(pause_s)
        if self._cluster and time.monotonic() >= self._round_due_s:
            self._operator.make_round()
            self._round_due_s = time.monotonic() + _ROUND_S
        self._operator.react(entries := self._reader.take())
        for entry in entries:
            name = entry.id.removeprefix("errback of ").partition(".")[0]
            self._outcomes[name].entries.append(entry)
            if entry.event != "sent":
                self._unstarted_s.pop(name, None)
            if self._outcomes[name].count(entry.event)[entry.id] <= 20:  # or else it is a loop
                self._changed_s = time.monotonic()

    def _wait_for_quiet(self, quiet_s):
        self._tick(1)
        while time.monotonic() < self._changed_s + quiet_s:
            self._tick(0.2)

    def settle(self):
        self._wait_for_quiet(_QUIET_S)
        if self._cluster:
            self._operator.may_delete = True
            late = {each: name for each, name in LATE_QUEUES.items() if name != "deleted"}
            queues = ",".join(each for each in late if "." not in each)
            of_django = ",".join(name for each, name in late.items() if "." in each)
            self._start(("celery", "late", queues, "1"), ("django", "default", of_django, "1"))
        doubtful = self._sent
        while True:
            is_last = time.monotonic() > self._changed_s + _PATIENCE_S[self._kind]
            is_whole = doubtful is self._sent
            doubtful = [name for name in doubtful if not self._is_right(name)]
            self._wait_for_quiet(2)
            unfinished = self._operator.unfinished() if self._cluster else {}
            if is_last or not (doubtful or unfinished):
                if is_whole:
                    outcomes = {name: self._outcomes[name] for name in self._sent}
                    return Run(outcomes, self._reader.entries, unfinished)
                doubtful = self._sent

    def _is_right(self, name):
        root, outcome = self._workflows[name], self._outcomes[name]
        for step in visible_steps(root):
            before, result = outcome.results.get(step), self._applications[name[0]].read(step)
            if result != before:
                outcome.results[step], self._changed_s = result, time.monotonic()
                if before and before.state in FINAL:
                    outcome.earlier.append((step, before))
        return not complaints(root, outcome, has_faults=self._kind != CALM)


def play(kind, seed, workflows, directory):
    """Leave the record, the workers' logs and the brokers' data in the directory."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    (directory / "marks").mkdir(parents=True)
    os.chdir(directory)
    os.environ.update(OTTLA_PROFILE="", C_FORCE_ROOT="1")
    logging.basicConfig(filename="sender.log", format="%(asctime)s %(name)s %(message)s")
    if kind == FAULTS:
        record.FAULTS.touch()
    with ExitStack() as stack:
        player = _Player(kind, workflows, stack)
        player.set_up()
        player.send_all(seed)
        return player.settle()
